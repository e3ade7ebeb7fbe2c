// Laptops behind NATs reach each other on an encrypted network: by a manager that both reach and that can't read what it passes on, and directly as soon
// as their NATs allow it. test/nightly/relay-*.test.ts have all kinds of NATs, what happens when something fails, and for how long.
import { readFileSync } from "node:fs";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { answeredAfter, NETWORK, pathTo, type RoamingMember, roamingMembers } from "../support/topologies/roaming-pairs.ts";
import { LinkCapture } from "../support/traffic/link-capture.ts";

/** What a busy machine needs. */
const SOON_MS = 10_000;
/** In the form of ping -p: "weft" in hexadecimal. */
const PATTERN = "77656674";
const TEXT = "weftweftweft";

const lab = new Lab();
let cluster: ClusterHosts;
let manager: Daemon;
let one: RoamingMember;
let two: RoamingMember;

beforeAll(async () => {
  cluster = await joined(lab, 1);
  manager = cluster.daemons[0]!;
  await manager.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  ({ one, two } = await roamingMembers(lab, cluster, { one: "changes", two: "changes" }));
});
afterEach(async () => {
  for (const daemon of [manager, one.daemon, two.daemon]) await daemon.law();
});
afterAll(() => lab.dispose());

it("reach each other by the manager as soon as both have joined, and say why", async () => {
  expect(await answeredAfter(one, two)).toBeLessThan(SOON_MS);
  expect(await answeredAfter(two, one)).toBeLessThan(SOON_MS);
  for (const [from, to] of [
    [one, two],
    [two, one],
  ] as const) {
    expect(await pathTo(from, to)).toBe("by a");
    const [{ Way }] = await from.daemon.json("node", "inspect", to.name);
    expect(Way).toMatchObject({ Kind: "relayed", By: "a", Reason: expect.stringMatching(/NAT|direct path/) });
  }
});

it("show the manager neither bytes nor addresses of what they say", async () => {
  const captures = [await LinkCapture.start(lab, cluster.hosts[0]!, "up0", "udp"), await LinkCapture.start(lab, two.sandbox, "eth0")];
  expect(await one.sandbox.reaches(two.address, ["-p", PATTERN, "-s", "1000", "-i", "0.05"])).toBe(true);
  const [passed, received] = await Promise.all(captures.map(async (capture) => readFileSync(await capture.stop())));
  // Requests and answers come in and leave again.
  expect(passed!.length).toBeGreaterThan(3 * 2 * 2 * 1000);
  const addresses = Buffer.from([one.address, two.address].flatMap((address) => address.split(".").map(Number)));
  for (const readable of [Buffer.from(TEXT), addresses]) {
    expect(received!.includes(readable)).toBe(true);
    expect(passed!.includes(readable)).toBe(false);
  }
});

it("are told which packets fit when the manager's link gets narrower", async () => {
  const host = cluster.hosts[0]!;
  const [{ mtu }] = JSON.parse(await host.must(["ip", "-json", "link", "show", "up0"]));
  const ping = async (bytes: number): Promise<string> =>
    (await one.sandbox.execute(["ping", "-n", "-c", "2", "-i", "0.2", "-W", "1", "-M", "do", "-s", String(bytes - 28), two.address]))
      .stdout;
  const { mtu: most } = await one.sandbox.link("eth0");
  expect(await one.sandbox.reaches(two.address, ["-M", "do", "-s", String(most - 28)])).toBe(true);
  await host.ip(`link set up0 mtu ${mtu - 100}`);
  const [, fits] = await eventually("the sender is told", async () => /mtu ?= ?(\d+)/.exec(await ping(most)));
  await eventually("what fits passes", async () => (await ping(Number(fits))).includes("2 received"));
  await host.ip(`link set up0 mtu ${mtu}`);
  await eventually("all packets pass again", async () => {
    await one.sandbox.ip("route flush cache"); // its kernel remembers for ten minutes what it was told
    return (await ping(most)).includes("2 received");
  });
});

it("go directly when they come to NATs that keep their ports", async () => {
  await Promise.all([one, two].map(({ laptop }) => laptop.rebind(undefined, "keeps")));
  await Promise.all([answeredAfter(one, two), answeredAfter(two, one)]);
  lab.background(one.sandbox, ["ping", "-n", "-i", "0.2", two.address]);
  for (const [from, to] of [
    [one, two],
    [two, one],
  ] as const)
    await eventually(`${from.name} goes to ${to.name} directly`, async () => (await pathTo(from, to)) === "direct", 2 * SOON_MS);
});
