// Faults between hosts of a cluster: on all kinds of networks that hosts share, and when hosts or the ways between them fail.
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { clusterHosts, deafen, join } from "../support/topologies/cluster-hosts.ts";

const KILLS = 20;
const lab = new Lab();
let hosts: readonly Host[];
let daemons: readonly Daemon[];

beforeAll(async () => {
  const cluster = await clusterHosts(lab, 2, ["--set", "faults.allowed=true"]);
  ({ hosts, daemons } = cluster);
  await join(cluster);
});
afterAll(async () => {
  for (const daemon of daemons ?? []) await daemon.law();
  await lab.dispose();
});

const listed = async (at: number): Promise<number> => (await daemons[at]!.api.call("fault", "List", {})).faults.length;

async function fault(...args: string[]): Promise<Background> {
  const command = lab.background(hosts[0]!, [WEFT, "--socket", daemons[0]!.socket, "fault", ...args]);
  await command.until(/^\d+\n/);
  return command;
}

interface Box {
  readonly inside: Host;
  readonly addresses: readonly string[];
}

async function box(at: number, network: string, name: string): Promise<Box> {
  await eventually("the host knows the network", async () => (await daemons[at]!.cli(["network", "inspect", network])).code === 0);
  await daemons[at]!.must("sandbox", "create", "--network", network, name);
  const { GlobalIPv6Address, IPAddress } = (await daemons[at]!.json("inspect", name))[0].NetworkSettings.Networks[network];
  return { inside: await daemons[at]!.enter(name), addresses: [IPAddress, GlobalIPv6Address].filter(Boolean) };
}

const reaches = ({ inside }: Box, { addresses }: Box): Promise<boolean[]> =>
  Promise.all(addresses.map((address) => inside.reaches(address, [], 1)));
const meets = (one: Box, other: Box): Promise<unknown> =>
  eventually("they reach each other", async () => (await reaches(one, other)).every(Boolean));

test.each([
  ["overlay", ["-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.89.0.0/24", "--ipv6", "--subnet", "fd89::/64"]],
  ["encrypted", ["-d", "overlay", "--opt", "encrypted", "--subnet", "10.90.0.0/24", "--ipv6", "--subnet", "fd90::/64"]],
  ["routed", ["-d", "routed", "--subnet", "10.92.0.0/16", "--ipv6", "--subnet", "fd92::/56"]],
  ["wrapped", ["-d", "routed", "--encapsulate", "always", "--subnet", "10.93.0.0/16", "--ipv6", "--subnet", "fd93::/56"]],
])("hit sandboxes on a network of kind %s, and no others", { timeout: 120_000 }, async (network, options) => {
  await daemons[0]!.must("network", "create", ...options, network);
  const [api, web, db] = [await box(0, network, "api"), await box(0, network, "web"), await box(1, network, "db")];
  await meets(api, db);
  await meets(web, db);
  const command = await fault("partition", "api", "db");
  const byFault = "(fault ";
  expect(await daemons[0]!.must("trace", "api", "db")).toContain(`and host b drops it ${byFault}`);
  expect(await daemons[1]!.must("trace", "db", "api")).toContain("and host a drops it (fault a/");
  expect(await daemons[0]!.must("trace", "web", "db")).not.toContain(byFault);
  expect([await reaches(api, db), await reaches(db, api), await reaches(web, db)]).toEqual([
    [false, false],
    [false, false],
    [true, true],
  ]);
  // Its name counts, whatever addresses it has.
  await daemons[1]!.must("rm", "db");
  const again = await box(1, network, "db");
  await meets(web, again);
  expect([await reaches(api, again), await reaches(again, api)]).toEqual([
    [false, false],
    [false, false],
  ]);
  await command.end("SIGINT");
  expect([await reaches(api, again), await reaches(again, api)]).toEqual([
    [true, true],
    [true, true],
  ]);
  // Each packet is judged once, also where the sender's host leads it out.
  const late = await fault("add", "--from", "api", "--to", "db", "--delay", "300ms");
  const { stdout } = await api.inside.execute(["ping", "-n", "-c", "3", "-W", "5", again.addresses[0]!]);
  const times = [...stdout.matchAll(/time=([\d.]+)/g)].map(([, ms]) => Number(ms));
  expect(times).toHaveLength(3);
  expect(Math.min(...times)).toBeGreaterThanOrEqual(300);
  expect(Math.min(...times)).toBeLessThan(500);
  await late.end("SIGINT");
  await daemons[0]!.must("rm", "api", "web");
  await daemons[1]!.must("rm", "db");
});

test("no fault outlives its command, however early that is killed", { timeout: 300_000 }, async () => {
  await daemons[0]!.must("network", "create", "-d", "overlay", "--subnet", "10.95.0.0/24", "kills");
  const [a, b] = [await box(0, "kills", "a2"), await box(1, "kills", "b2")];
  await meets(a, b);
  for (let kill = 0; kill < KILLS; kill++) {
    const killed = lab.background(hosts[0]!, [WEFT, "--socket", daemons[0]!.socket, "fault", "partition", "a2", "b2"]);
    // From before the fault begins until after that.
    await Promise.race([killed.ended, new Promise((resolve) => setTimeout(resolve, (kill * 900) / KILLS))]);
    process.kill(killed.pid, "SIGKILL");
    await killed.ended;
    const killedAt = performance.now();
    await eventually("no fault is left", async () => (await listed(0)) + (await listed(1)) === 0);
    expect(performance.now() - killedAt).toBeLessThan(2000);
    expect(await reaches(a, b)).toEqual([true]);
  }
});

test("hosts that lose each other end the fault after some seconds", { timeout: 120_000 }, async () => {
  await daemons[0]!.must("network", "create", "-d", "overlay", "--subnet", "10.94.0.0/24", "lab");
  const [a, b] = [await box(0, "lab", "a1"), await box(1, "lab", "b1")];
  await meets(a, b);
  const command = await fault("partition", "a1", "b1");
  const heal = await deafen(hosts[1]!, 0);
  const cutAt = performance.now();
  const ends = Promise.all([
    command.ended.then(() => performance.now() - cutAt),
    eventually("b has ended it", async () => (await listed(1)) === 0).then(() => performance.now() - cutAt),
  ]);
  const took = await ends;
  for (const ms of took) expect(ms).toBeLessThan(8000);
  expect([await command.ended, command.stderr]).toEqual([1, expect.stringContaining("host b hasn't answered for 5 s")]);
  const refused = await daemons[0]!.cli(["fault", "partition", "a1", "b1", "--for", "1m"]);
  expect(refused.stderr).toContain("host b refuses it or can't be reached");
  await heal();
  await meets(a, b);
});
