// No datagram is lost when two laptops leave a far manager for the direct path, although those on the old path arrive much later than those on the new one.
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { answeredAfter, NETWORK, pathTo, type RoamingMember, roamingMembers } from "../support/topologies/roaming-pairs.ts";
import { slowDown } from "../support/topologies/slow-link.ts";

const NUMBERED = ["/usr/bin/python3", fileURLToPath(new URL("../support/traffic/numbered.py", import.meta.url))];
const PORT = "5009";
/** On a slow machine, the search for a direct path can end while that is blocked. The next one starts 60 s later. */
const DIRECT_MS = 90_000;
/** Only a limit: the test ends the sender. */
const SECONDS = 180;
const ROUNDS = Number(process.env.WEFT_PATH_CHANGES ?? 5);
/** Of each direction. */
const DELAY_MS = 100;

const lab = new Lab();
let cluster: ClusterHosts;
let members: Record<"near" | "far", RoamingMember>;

beforeAll(async () => {
  cluster = await clusterHosts(lab, 1, ["--set", "relay.mbit=1000"]);
  await join(cluster);
  await cluster.daemons[0]!.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  await slowDown(lab, cluster.link, "port0", DELAY_MS);
  members = await roamingMembers(lab, cluster, { near: "keeps", far: "keeps" });
});
afterAll(() => lab.dispose());

const withoutZeros = (_: string, value: unknown): unknown => (value === 0 ? undefined : value);

/** Makes the laptop's router drop UDP to and from an address. Returns the function that lifts the block. */
async function block({ laptop: { router } }: RoamingMember, address: string): Promise<() => Promise<unknown>> {
  const rules = [
    "add table ip blocked",
    "add chain ip blocked forward { type filter hook forward priority 0; }",
    ...["saddr", "daddr"].map((field) => `add rule ip blocked forward ip ${field} ${address} meta l4proto udp drop`),
  ];
  await router.must(["nft", rules.join("; ")]);
  return () => router.must(["nft", "delete table ip blocked"]);
}

it(`loses nothing in ${ROUNDS} changes of path`, { timeout: ROUNDS * 60_000 }, async () => {
  const { near, far } = members;
  for (let round = 0; round < ROUNDS; round++) {
    const receiver = lab.background(far.sandbox, [...NUMBERED, "receive", PORT]);
    await receiver.until(/listening/);
    // In another café, it begins by the manager again. The block keeps it there until datagrams flow.
    const outside = addressOf(70 + round);
    const lift = await block(far, outside);
    await near.laptop.rebind(outside);
    await eventually("they go by the manager", async () => (await pathTo(near, far)) === "by a", 60_000);
    await answeredAfter(near, far);
    const sender = lab.background(near.sandbox, [...NUMBERED, "send", far.address, PORT, String(SECONDS)]);
    await receiver.until(/receiving/);
    expect(await pathTo(near, far)).toBe("by a");
    await lift();
    await eventually("they go directly", async () => (await pathTo(near, far)) === "direct", DIRECT_MS);
    expect(sender.over).toBe(false);
    // It sends for another second, which is longer than the old path's delay.
    process.kill(sender.pid, "SIGUSR1");
    const [, sent] = await sender.until(/sent (\d+)\n/);
    expect(Number(sent)).toBeGreaterThan(2000);
    const [account] = await receiver.until(/received .*/);
    const drops = await Promise.all([near.daemon, cluster.daemons[0]!, far.daemon].map((daemon) => daemon.drops()));
    const clues = `round ${round}, ${receiver.stderr.trim()}, drops of near, manager and far: ${JSON.stringify(drops, withoutZeros)}`;
    expect(account, clues).toBe(`received ${sent} lost 0 doubled 0`);
  }
});
