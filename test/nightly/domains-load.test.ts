// The front door under load, while everything behind and around it is replaced: three managers, each with a door and a member.
// The figures that the tests print depend on the machine, and none is asserted.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, openShop, pidOf, serving, startMember, type Visits } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, join as joinCluster } from "../support/topologies/cluster-hosts.ts";

const NAME = "shop.example.com";
const SHOP = `https://${NAME}`;
const [A, B, C] = [0, 1, 2].map(addressOf) as [string, string, string];
const MB = 2 ** 20;

const lab = new Lab();
let doors: DoorHosts;
let [a, b, c] = [] as unknown as [Daemon, Daemon, Daemon];

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3);
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  await joinCluster(doors.cluster);
  await a.must("node", "promote", "b", "c");
  await openShop(doors);
});
afterAll(() => lab.dispose());

function expectNoneLost(what: string, { answered, slowestMs, failures }: Visits): void {
  console.log(`${what}: ${failures.length} of ${answered + failures.length} lost, the slowest took ${slowestMs} ms`);
  expect(failures).toEqual([]);
}

it("opens a new domain on all hosts, with one order", async () => {
  await doors.point(NAME, A, B, C);
  const startedMs = performance.now();
  await b.must("service", "update", "--domain-add", NAME, "web");
  await Promise.all([A, B, C].map((address) => doors.opened(address, SHOP)));
  console.log(`from a new domain to answers at three hosts: ${Math.round(performance.now() - startedMs)} ms`);
  expect(doors.orders).toBe(1);
});

/** The CPU time of processes in milliseconds (proc_pid_stat(5), with 100 ticks a second). */
const processorMs = (pids: readonly number[]): number =>
  pids.reduce((sum, pid) => {
    const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8")
      .replace(/^.*\) /s, "")
      .split(" ")
      .slice(11, 13);
    return sum + 10 * (Number(user) + Number(system));
  }, 0);

it("answers many requests", async () => {
  const groups = [[await pidOf(a, "door-a")], doors.daemons.map(({ pid }) => pid)];
  const before = groups.map(processorMs);
  const stop = await doors.visitors(NAME, [A], Array(32).fill("GET"));
  await pause(3000); // the length of the measurement
  const visits = await stop();
  const [caddy, daemons] = groups.map((pids, at) => ((processorMs(pids) - before[at]!) / visits.answered).toFixed(2));
  expectNoneLost(`a request takes Caddy ${caddy} ms and the daemons ${daemons} ms`, visits);
});

it("passes large uploads and downloads", async () => {
  const file = join(doors.folder, "upload");
  writeFileSync(file, Buffer.alloc(50 * MB));
  expect((await doors.visit(B, SHOP, "-T", file)).bytes).toBe(50 * MB);
  expect((await doors.curl(C, `${SHOP}/bytes/${50 * MB}`, "-o", "/dev/null", "-w", "%{size_download}")).stdout).toBe(`${50 * MB}`);
});

it("loses no request while all members are replaced", async () => {
  const stop = await doors.visitors(NAME, [A, B, C], ["GET", "POST", "NEW"]);
  for (const [at, daemon] of doors.daemons.entries()) {
    await startMember(daemon, `web-${at + 3}`, "web");
    await eventually("the new one serves", async () =>
      /serving/.test(await daemon.must("service", "ps", "-f", `name=web-${at + 3}`, "web")),
    );
    await daemon.must("stop", `web-${at}`);
    await daemon.must("rm", `web-${at}`);
  }
  expectNoneLost("members replaced", await stop());
});

it("loses no request and no download while Caddy is upgraded", async () => {
  const stop = await doors.visitors(NAME, [A, B], ["GET", "POST", "NEW"]);
  const download = doors.curl(B, `${SHOP}/bytes/${25 * MB}?ms=60`, "--max-time", "90", "-o", "/dev/null", "-w", "%{size_download}");
  doors.installCaddy(1);
  await serving(b, "door", "door-a", "door-b-2", "door-c");
  expect((await download).stdout).toBe(`${25 * MB}`);
  await eventually("the old door is gone", async () => !/^door-b$/m.test(await b.must("sandbox", "ls", "-a", "--format", "{{.Names}}")));
  expectNoneLost("Caddy upgraded", await stop());
});

it("loses no request when a host stops being a door, nor when its daemon is replaced", async () => {
  const stop = await doors.visitors(NAME, [B, C], ["GET", "POST", "NEW"]);
  await a.must("node", "update", "--door", "off", "c");
  await eventually("the door is gone", async () => !(await c.must("sandbox", "ls", "-a")).includes("door-c"));
  await a.must("node", "update", "--door", "on", "c");
  await serving(c, "door", "door-a", "door-b-2", "door-c");
  const caddy = await pidOf(b, "door-b-2");
  await b.replace();
  await doors.opened(B, SHOP);
  expect(await pidOf(b, "door-b-2")).toBe(caddy);
  expectNoneLost("door off and on, daemon replaced", await stop());
});

it("refuses no new connection when a door dies", async () => {
  const stop = await doors.visitors(NAME, [C], ["NEW"]);
  const killed = await pidOf(c, "door-c");
  process.kill(killed, "SIGKILL");
  await eventually("another one runs", async () => ![0, killed].includes(await pidOf(c, "door-c")));
  await serving(c, "door", "door-a", "door-b-2", "door-c");
  const { answered, failures } = await stop();
  console.log(`a door dies: ${failures.length} of ${answered + failures.length} lost`);
  // The request that it was answering.
  expect(failures.length).toBeLessThanOrEqual(1);
});

it("has 200 names, and keeps websockets while they change", async () => {
  const names = Array.from({ length: 200 }, (_, at) => `site-${at}.internal`);
  await a.must("service", "update", "--domain-add", names.join(), "web");
  await doors.opened(C, "https://site-199.internal", "-k");
  const stop = await doors.visitors(NAME, [A, B, C], ["SOCKET", "NEW"]);
  for (const round of [1, 2, 3]) {
    const startedMs = performance.now();
    await a.must("service", "update", "--domain-add", `site-0.internal/${round},port=5001,h2c`, "web");
    console.log(`one change with 200 names: ${Math.round(performance.now() - startedMs)} ms`);
    expect((await doors.visit(A, `https://site-0.internal/${round}`, "-k")).httpVersion).toBe("2.0");
  }
  const { answered, failures } = await stop();
  // Caddy drops a request that arrives at its old configuration while that ends: docs/domains.md, "Limits".
  console.log(`three changes at three doors: ${failures.length} of ${answered + failures.length} lost`);
  expect(failures.filter(({ kind }) => kind === "SOCKET")).toEqual([]);
});
