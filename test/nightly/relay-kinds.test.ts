// Laptops behind routers of all kinds (nat-kinds.ts) reach each other: directly wherever ICE finds a direct path, and by a manager otherwise.
import { isDeepStrictEqual } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";
import { NAT_KINDS, type NatKind, type NatKindName } from "../support/topologies/nat-kinds.ts";
import { answeredAfter, memberOn, NETWORK, pathTo, type RoamingMember, roamingMembers } from "../support/topologies/roaming-pairs.ts";
import { iceFindsPath, kindSeenFrom, stunServer } from "../support/topologies/traversal.ts";

const KINDS = Object.entries(NAT_KINDS) as [NatKindName, NatKind][];
/** Those with which a host can join. */
const OPEN = KINDS.map(([name]) => name).filter((name) => name !== "shut");
/** Each kind with each, and with itself. */
const PAIRS = OPEN.flatMap((one) => OPEN.map((other) => [`${one}-1`, `${other}-2`] as const));
const SERVERS = ["10.79.0.250", "10.79.0.251"] as const;
const [STUN_PORT, ESP_PORT] = [3478, 4500];

/** Gives the link two addresses, where STUN is served. */
async function serveStun(lab: Lab, link: Host): Promise<void> {
  await link.ip(SERVERS.map((address) => `address add ${address}/24 dev br0`).join("\n"));
  for (const port of [STUN_PORT, ESP_PORT]) await stunServer(lab, link, SERVERS, port);
}

describe("a client for STUN", () => {
  const lab = new Lab();
  const laptops = new Map<NatKindName, Laptop>();
  beforeAll(async () => {
    const link = await lab.host("link");
    await link.ip("link add br0 type bridge forward_delay 0\nlink set br0 up");
    for (const [index, [kind]] of KINDS.entries()) laptops.set(kind, await Laptop.on(lab, { link }, kind, `10.79.0.${20 + index}`, kind));
    await serveStun(lab, link);
  });
  afterAll(() => lab.dispose());

  it.each(KINDS)("finds the router '%s' to be what it is here", async (name, kind) => {
    const { host } = laptops.get(name)!;
    expect(await kindSeenFrom(host, `${SERVERS[0]}:${STUN_PORT}`)).toBe(kind.stun);
    expect(await kindSeenFrom(host, `${SERVERS[0]}:${ESP_PORT}`)).toBe(kind.stunAtEspPort ?? kind.stun);
  });
});

describe("laptops behind two routers of each kind", () => {
  const lab = new Lab();
  let cluster: ClusterHosts;
  let manager: Daemon;
  let members: Record<string, RoamingMember>;

  beforeAll(async () => {
    cluster = await joined(lab, 1);
    manager = cluster.daemons[0]!;
    await serveStun(lab, cluster.link);
    await manager.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
    members = await roamingMembers(
      lab,
      cluster,
      Object.fromEntries([1, 2].flatMap((side) => OPEN.map((kind) => [`${kind}-${side}`, kind]))),
    );
  });
  afterAll(() => lab.dispose());

  /** What each laptop of the first side says about those of the second. */
  const paths = async (): Promise<string[][]> =>
    (
      await Promise.all(
        OPEN.map(async (kind) => {
          const lines = await members[`${kind}-1`]!.daemon.must("node", "ls", "--format", "{{.Hostname}} {{.Way}}");
          return OPEN.map((other) => [`${kind}-1`, `${other}-2`, new RegExp(`^${other}-2 (.*)$`, "m").exec(lines)?.[1] ?? "isn't listed"]);
        }),
      )
    ).flat();

  it("go directly within ten seconds exactly where ICE finds a direct path, and by the manager otherwise", async () => {
    const direct = new Set<string>();
    // Each laptop is in one pair at a time, since so many programs at once would miss their deadlines.
    for (const shift of OPEN.keys()) {
      const round = PAIRS.filter((_, index) => (index - Math.floor(index / OPEN.length) + OPEN.length) % OPEN.length === shift);
      await Promise.all(
        round.map(async ([one, other]) => {
          if (await iceFindsPath(lab, [members[one]!.laptop.host, members[other]!.laptop.host], SERVERS[0])) direct.add(`${one} ${other}`);
        }),
      );
    }
    const expected = PAIRS.map(([one, other]) => [one, other, direct.has(`${one} ${other}`) ? "direct" : "by a"]);
    // Both a table of which each column is the same would be nothing to compare with.
    expect(new Set(expected.map(([, , path]) => path)).size).toBe(2);
    for (const [one, other] of PAIRS) lab.background(members[one]!.sandbox, ["ping", "-n", "-i", "0.5", members[other]!.address]);
    let found: string[][] = [];
    await eventually(
      "all take the expected path",
      async () => {
        found = await paths();
        return isDeepStrictEqual(found, expected);
      },
      10_000,
    ).catch(() => expect(found).toEqual(expected));
    await Promise.all(PAIRS.map(([one, other]) => answeredAfter(members[one]!, members[other]!)));
  });

  it("need the manager only where they say so", async () => {
    const said = await paths();
    await manager.killWeft();
    const answered = await Promise.all(
      PAIRS.map(async ([one, other]) => [
        one,
        other,
        (await members[one]!.sandbox.reaches(members[other]!.address, ["-w", "2"], 1)) ? "direct" : "by a",
      ]),
    );
    await manager.start();
    expect(answered).toEqual(said);
  });

  it("go directly to a neighbor behind the same router, whichever that is", async () => {
    const one = members["changes-1"]!;
    const neighbor = await memberOn(lab, cluster, await one.laptop.neighbor(lab, "neighbor"), "neighbor");
    lab.background(one.sandbox, ["ping", "-n", "-i", "0.5", neighbor.address]);
    for (const [from, to] of [
      [one, neighbor],
      [neighbor, one],
    ] as const)
      await eventually(`${from.name} goes to ${to.name} directly`, async () => (await pathTo(from, to)) === "direct");
  });
});
