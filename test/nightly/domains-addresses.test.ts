// An app only sees the addresses that `weft domain addresses` prints: through upgrades of Caddy, and with doors on two hosts.
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, serving, startMember } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf } from "../support/topologies/cluster-hosts.ts";

const SHOP = "https://shop.internal";
const CREATE = ["service", "create", "--network", "shop", "--domain", "shop.internal,port=5000", "web"];
const SOON = { timeout: 60_000, interval: 300 };

let lab: Lab;
let doors: DoorHosts;
let a: Daemon;
let b: Daemon;

beforeEach(async () => {
  lab = new Lab();
  doors = await DoorHosts.start(lab, 2);
  [a, b] = doors.daemons as [Daemon, Daemon];
});
afterEach(() => lab.dispose());

/** The address that the app sees for a visitor of the host with this index. */
const peerAt = (index: number): Promise<string> =>
  eventually("the app answers", async () => (await doors.curl(addressOf(index), `${SHOP}/peer`, "-kf")).stdout || null, SOON.timeout);

/** Waits until the command has no warning. */
async function printedBy(daemon: Daemon): Promise<string[]> {
  await expect
    .poll(async () => (await daemon.json("domain", "addresses")).map((row: { Warnings: string[] }) => row.Warnings), SOON)
    .toEqual([[]]);
  return (await daemon.must("domain", "addresses", "-q", "shop")).trim().split(",");
}

it("keeps two addresses through upgrades of Caddy and restarts", async () => {
  await b.must("network", "create", "shop");
  await b.must(...CREATE);
  await startMember(b, "web-1", "web");
  const first = await peerAt(1);
  // It keeps the first door running through both upgrades.
  const download = doors.curl(addressOf(1), `${SHOP}/bytes/${2 ** 30}?ms=500`, "-k", "--max-time", "200", "-o", "/dev/null");
  doors.installCaddy(1);
  await serving(b, "door", "door-b-2");
  const printed = await printedBy(b);
  const second = await peerAt(1);
  expect(second).not.toBe(first);
  expect(printed.toSorted()).toEqual([first, second].sort());
  expect(await b.must("sandbox", "ls", "--format", "{{.Names}}")).toMatch(/^door-b$/m);

  doors.installCaddy(1);
  await serving(b, "door", "door-b");
  expect(await peerAt(1)).toBe(first);
  expect((await download).stderr).not.toContain("timed out");
  await eventually("the second door is gone", async () => !(await b.must("sandbox", "ls", "-a")).includes("door-b-2"));

  await b.killWeft();
  await b.start();
  expect((await b.cli(["sandbox", "create", "--network", "shop", "--ip", second, "other"])).stderr).toContain(
    "is reserved for the front door",
  );
  doors.installCaddy(1);
  await serving(b, "door", "door-b-2");
  expect(await peerAt(1)).toBe(second);
  expect(await printedBy(b)).toEqual(printed);
}, 240_000);

it("prints those of all doors for an overlay", async () => {
  await a.must("cluster", "init", "--advertise-address", addressOf(0));
  await b.must("cluster", "join", "--token", await a.must("cluster", "token", "manager", "-q"), addressOf(0));
  await a.must("network", "create", "-d", "overlay", "shop");
  await a.must(...CREATE);
  await startMember(a, "web-1", "web");
  await serving(a, "door", "door-a", "door-b");
  const first = [await peerAt(0), await peerAt(1)];

  doors.installCaddy(1);
  await serving(a, "door", "door-a", "door-b-2");
  const printed = await printedBy(a);
  expect(printed).toEqual(expect.arrayContaining([...first, await peerAt(1)]));
  doors.installCaddy(0);
  await serving(a, "door", "door-a-2", "door-b-2");
  expect(printed).toContain(await peerAt(0));
  expect(await printedBy(b)).toEqual(printed);
}, 240_000);
