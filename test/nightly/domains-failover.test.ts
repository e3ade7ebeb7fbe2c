// A host dies that has a door, a member and the issuer. The three managers have their own etcd, so the other two can change the cluster.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, domainRow, openShop } from "../support/domains/door-hosts.ts";
import { cutPower, endEtcd, voters } from "../support/etcd/managed-etcd.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, join } from "../support/topologies/cluster-hosts.ts";

const NAME = "shop.example.com";
const SHOP = `https://${NAME}`;
const [A, B, C] = [0, 1, 2].map(addressOf) as [string, string, string];

const lab = new Lab();
let doors: DoorHosts;
let [a, b, c] = [] as unknown as [Daemon, Daemon, Daemon];

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3);
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  lab.defer(() => endEtcd(doors.daemons));
  await join(doors.cluster, "--store", "managed-etcd");
  await a.must("node", "promote", "b", "c");
  await eventually("all managers vote", async () => (await voters(a)) === 3, 90_000);
  await openShop(doors);
});
afterAll(() => lab.dispose());

it("serves and renews on the other hosts when the issuer's host dies", { timeout: 240_000 }, async () => {
  await doors.point(NAME, B, C);
  await a.must("service", "update", "--domain-add", NAME, "web");
  await Promise.all([B, C].map((address) => doors.opened(address, SHOP)));
  const serial = async (): Promise<string | undefined> => (await domainRow(b, NAME))?.Serial;
  const [before, orders] = [await serial(), doors.orders];
  const stop = await doors.visitors(NAME, [B, C], ["GET", "GET", "GET", "POST", "POST"]);
  await pause(1000); // all visitors are under way
  await doors.cluster.link.ip("link set port0 down");
  await cutPower(a);
  const diedAt = Date.now();
  await eventually("a is down", async () => /down/i.test(await b.must("node", "ls")));
  const downAt = Date.now();
  await pause(8000); // what hangs would hang for 15 s
  const { answered, slowestMs, failures } = await stop();
  const lastMs = Math.max(diedAt, ...failures.map(({ endedAt }) => endedAt)) - diedAt;
  console.log(`a host dies, and is down after ${downAt - diedAt} ms: ${failures.length} of ${answered} lost, the last after ${lastMs} ms`);
  console.log(`the slowest took ${slowestMs} ms`);
  // A request that the dead member may have received isn't repeated. Each of the ten visitors has one at a time.
  expect(failures.filter(({ startedAt, reason }) => startedAt > downAt || !/502/.test(reason))).toEqual([]);
  expect(failures.length).toBeLessThanOrEqual(10);
  expect([await serial(), doors.orders]).toEqual([before, orders]);
  await b.must("domain", "renew", NAME);
  await eventually("b has renewed it", async () => (await serial()) !== before, 60_000);
  expect(doors.orders).toBe(orders + 1);
  await doors.opened(C, SHOP);
  await doors.point("new.example.com", A, B);
  await b.must("service", "update", "--domain-add", "new.example.com", "web");
  await expect.poll(async () => (await domainRow(c, "new.example.com"))?.Problem, { timeout: 30_000 }).toContain("host a is down, and");
  await doors.cluster.link.ip("link set port0 up");
  await a.start();
  await doors.opened(A, "https://new.example.com");
});
