// Pairs of a cluster through upgrades and downgrades, with the real key service of version 0.6.0: when they change between seeded keys and
// handshakes, and what never makes them.
import { describe, expect, it } from "vitest";
import type { KeyedPeer } from "../../src/keys/key-service.ts";
import { Keys } from "../../src/keys/service.ts";
import { espChoiceKey } from "../../src/store/keys.ts";
import { earlierVersion } from "../support/sim/earlier-hosts.ts";
import { isHandshake } from "../support/sim/key-world.ts";
import { Cluster, type Member, SHIFTS } from "../support/sim/relay-cluster.ts";

const { Keys: ReleasedKeys } = await earlierVersion("0.6.0");

async function install(cluster: Cluster, member: Member, version: typeof Keys): Promise<void> {
  member.host.crash();
  await cluster.world.settle();
  member.host.version = version;
  await cluster.start(member);
}

/** Changes what a manager tells these hosts. */
async function announce(cluster: Cluster, keying: Cluster["keying"], ...members: readonly Member[]): Promise<void> {
  cluster.keying = keying;
  for (const member of members) await cluster.tell(member);
}

const viewOf = (cluster: Cluster, from: Member, to: Member): KeyedPeer =>
  from.host.keys!.peers().find(({ address }) => address === cluster.nameOf(to))!;

describe.each([
  ["two servers", false, 2],
  ["two laptops with a relay of 0.6.0", true, 4],
])("%s", (_, isRelayed, withinS) => {
  async function released(): Promise<{ cluster: Cluster; a: Member; b: Member }> {
    const cluster = new Cluster(1, "seeds");
    if (isRelayed) await cluster.server();
    const add = (): Promise<Member> => (isRelayed ? cluster.laptop(SHIFTS) : cluster.server(false));
    const a = await add();
    const b = await add();
    for (const member of cluster.members) await install(cluster, member, ReleasedKeys);
    await cluster.meet();
    await cluster.pass(10, [a, b]);
    return { cluster, a, b };
  }

  async function upgraded(): Promise<{ cluster: Cluster; a: Member; b: Member }> {
    const { cluster, a, b } = await released();
    for (const member of [a, b]) await install(cluster, member, Keys);
    await announce(cluster, "handshakes", a, b);
    await cluster.pass(20, [a, b]);
    expect(viewOf(cluster, a, b)).toMatchObject({ hasForwardSecrecy: true, heard: true });
    return { cluster, a, b };
  }

  it("keep seeded keys until both are upgraded, and change once one of them knows that", async () => {
    const { cluster, a, b } = await released();
    for (const member of [a, b]) {
      await install(cluster, member, Keys);
      expect(await cluster.talk(a, b, 10)).toBeLessThanOrEqual(withinS);
      expect(viewOf(cluster, a, b).hasForwardSecrecy).toBe(false);
    }
    await announce(cluster, "unknown", a);
    await announce(cluster, "handshakes", b);
    await cluster.pass(1);
    expect(await cluster.talk(a, b, 10)).toBeLessThanOrEqual(withinS);
    expect([viewOf(cluster, a, b).hasForwardSecrecy, viewOf(cluster, b, a).hasForwardSecrecy]).toEqual([true, true]);
    expect(cluster.world.violations).toEqual([]);
  });

  it.each([
    ["its stored choice", false],
    ["a damaged one", true],
  ])("make handshakes after a restart without a manager, by %s", async (_, isDamaged) => {
    const { cluster, a, b } = await upgraded();
    await announce(cluster, "unknown", a, b);
    if (isDamaged) await a.host.store.commit({ puts: [{ key: espChoiceKey(cluster.nameOf(b)), value: "garbage" }] });
    await install(cluster, a, Keys);
    expect(viewOf(cluster, a, b).hasForwardSecrecy).toBe(true);
    expect(await cluster.talk(a, b, 10)).toBeLessThanOrEqual(withinS);
  });

  it.each(["handshakes", "unknown"] as const)("never fall back because of silence or seeded datagrams (rows: %s)", async (rows) => {
    const { cluster, a, b } = await upgraded();
    await announce(cluster, rows, a);
    const before = a.host.received.length;
    await install(cluster, b, ReleasedKeys);
    await cluster.pass(120, [a, b]);
    expect(viewOf(cluster, a, b).hasForwardSecrecy).toBe(true);
    expect(a.host.received).toHaveLength(before);
  });

  it("don't fall back because of a row that a handshake has shown to be out of date", async () => {
    const { cluster, a, b } = await upgraded();
    await announce(cluster, "seeds", a, b);
    await cluster.pass(5, [a, b]);
    b.host.hang(0);
    await cluster.pass(60, [a, b]);
    expect([viewOf(cluster, a, b).hasForwardSecrecy, viewOf(cluster, b, a).hasForwardSecrecy]).toEqual([true, true]);
  });

  it("fall back after a downgrade, ignore replayed initiations, and change again after the next upgrade", async () => {
    const { cluster, a, b } = await upgraded();
    for (let turn = 0; turn < 3; turn++) {
      await announce(cluster, "handshakes", a, b);
      await b.host.keys!.rotate();
      await cluster.pass(2, [a, b]);
      await announce(cluster, "seeds", a);
      await install(cluster, b, ReleasedKeys);
      expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(4 + withinS);
      const recorded = [...cluster.world.recorded];
      if (turn === 1) await install(cluster, a, Keys);
      for (const sent of recorded) cluster.world.deliver(sent);
      await cluster.world.exchange();
      expect(recorded.some(isHandshake)).toBe(true);
      expect(viewOf(cluster, a, b)).toMatchObject({ hasForwardSecrecy: false, hasFallenBack: true });
      expect(await cluster.talk(a, b, 20)).toBeLessThanOrEqual(4 + withinS);

      await announce(cluster, "unknown", a);
      await cluster.pass(1);
      await install(cluster, b, Keys);
      await cluster.pass(10, [a, b]);
      expect(viewOf(cluster, a, b)).toMatchObject({ hasForwardSecrecy: true, heard: true });
      expect(viewOf(cluster, a, b).hasFallenBack).toBeUndefined();
    }
    expect(cluster.world.violations).toEqual([]);
    for (const { host } of [a, b]) expect(new Set(host.received).size).toBe(host.received.length);
  });
});
