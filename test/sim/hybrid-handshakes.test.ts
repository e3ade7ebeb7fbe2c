// What only hosts of a cluster have: messages in two parts, and rows that choose the kind of handshake.
import { describe, expect, it } from "vitest";
import { kindOf } from "../../src/datapath/handshakes/envelope.ts";
import { HandshakePair, SEED } from "../support/sim/handshake-pair.ts";
import { isHandshake, type Sent, seedSecret } from "../support/sim/key-world.ts";
import { Cluster, idOf, KEEPS, type Member, SHIFTS } from "../support/sim/relay-cluster.ts";

const HYBRID = ["hybrid", "hybrid"];
const CLASSIC = ["classic", "classic"];
const STRANGER = "203.0.113.9";

const isOfKind = (kind: string) => (sent: Sent) => isHandshake(sent) && kindOf(sent.bytes) === kind;

/** Lets the datagrams that `isLost` selects disappear. */
function lose({ world }: Pick<HandshakePair, "world">, isLost: (sent: Sent) => boolean): void {
  const deliver = world.deliver.bind(world);
  world.deliver = (sent) => {
    if (!isLost(sent)) deliver(sent);
  };
}

/** Expects that a datagram in each direction arrives in each of the seconds. */
async function expectNoLoss(pair: HandshakePair, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    expect(await pair.talks(), `in second ${second}`).toBe(true);
    await pair.pass(1);
  }
}

/** Each gets a part while it is the oldest datagram on the wire, and the datagrams of the handshake before. */
const PART_FAULTS: Readonly<Record<string, (pair: HandshakePair, part: Sent, former: readonly Sent[]) => Promise<unknown>>> = {
  "is lost": async () => {},
  "comes after the next datagram": async ({ world }, part) => world.wire.splice(1, 0, part),
  async "comes a second late"(pair, part) {
    await pair.pass(1);
    await pair.deliver(part);
  },
  async "is replayed by a stranger"(pair, part) {
    await pair.deliver(part);
    for (let count = 0; count < 100; count++) await pair.deliver({ ...part, from: STRANGER });
  },
  async "comes after replays of former parts"(pair, part, former) {
    for (const sent of [...former, part]) await pair.deliver(sent);
  },
  async "comes after a forgery"(pair, part) {
    await pair.deliver({ ...part, bytes: Buffer.from(part.bytes).fill(0, 100, 200) });
    await pair.deliver(part);
  },
};

describe.each(["initiation's first", "initiation's second", "response's first", "response's second"].map((name, at) => ({ name, at })))(
  "if the $name part",
  ({ at }) => {
    it.each(Object.entries(PART_FAULTS))("%s, a rekey takes a second at most, and loses no data", async (_, fault) => {
      const pair = await HandshakePair.working(1, "hybrid");
      const former = pair.recordedHandshakes;
      const keys = pair.hosts.map((host) => pair.keyOf(host));
      await pair.a.keys!.rotate();
      for (let step = 0; step < at; step++) await pair.deliverOne();
      const part = pair.world.wire.shift()!;
      expect([part.bytes[9], part.bytes[11]], "its type and number").toEqual([1 + (at >> 1), at & 1]);
      await fault(pair, part, former);
      await expectNoLoss(pair, 1);
      for (const host of pair.hosts) expect(keys).not.toContain(pair.keyOf(host));
      await expectNoLoss(pair, 12);
      expect(pair.kinds).toEqual(HYBRID);
      pair.expectSafe();
    });
  },
);

it("answers replays with no more bytes than they have", async () => {
  const pair = await HandshakePair.begin(1, "hybrid");
  const [first, second] = pair.world.wire.splice(0) as [Sent, Sent];
  for (const sent of [first, second, second, second]) await pair.deliver({ ...sent, from: STRANGER });
  expect(pair.world.wire.map(({ bytes }) => bytes.length)).toEqual([first.bytes.length, second.bytes.length]);
});

it("makes no classic handshake, however long hybrid ones are lost", async () => {
  const pair = await HandshakePair.begin(1, "hybrid");
  lose(pair, isOfKind("hybrid"));
  for (let minute = 0; minute < 30; minute++) {
    pair.world.nowMs += 59_000;
    await pair.pass(1);
  }
  expect(pair.world.recorded.filter(isOfKind("classic"))).toEqual([]);
  expect(pair.kinds).toEqual([undefined, undefined]);
});

it("keeps static peers on the classic handshake, also with ids like those of a cluster", async () => {
  const pair = await HandshakePair.begin();
  for (const [at, host] of pair.hosts.entries()) {
    const { address } = pair.otherThan(host);
    await host.keys!.removePeer(address);
    await host.keys!.setPeer(address, 4789, seedSecret(SEED, idOf(at), idOf(1 - at)));
  }
  await pair.restart(pair.a);
  await pair.pass(2);
  expect(pair.kinds).toEqual(CLASSIC);
  expect(pair.world.recorded.filter(isOfKind("hybrid"))).toEqual([]);
});

/** Both hosts are upgraded, but each still has the other's row from before. */
async function withOldRows(): Promise<HandshakePair> {
  const pair = await HandshakePair.begin(1, "hybrid");
  pair.world.wire.splice(0);
  for (const host of pair.hosts) {
    host.awaited.add(pair.otherThan(host).address);
    await pair.restart(host);
  }
  await pair.pass(15);
  expect(pair.kinds).toEqual(CLASSIC);
  return pair;
}

describe.each(["a", "b"] as const)("if only %s has learned of the other's upgrade", (name) => {
  it("the pair gets hybrid keys at once, and loses no data", async () => {
    const pair = await withOldRows();
    pair[name].awaited.clear();
    await expectNoLoss(pair, 1);
    expect(pair.kinds).toEqual(HYBRID);
  });

  it("the other's rekeys and restarts give hybrid keys without a delay", async () => {
    const pair = await withOldRows();
    const other = pair.otherThan(pair[name]);
    pair[name].awaited.clear();
    await pair.pass(15);
    for (const event of [() => other.keys!.rotate(), () => pair.restart(other), () => pair.restart(pair[name])]) {
      const key = pair.keyOf(other);
      await event();
      expect(await pair.talks()).toBe(true);
      expect(pair.keyOf(other)).not.toBe(key);
      expect(pair.kinds).toEqual(HYBRID);
      await expectNoLoss(pair, 12);
    }
  });

  it("it refuses classic handshakes, and the former keys carry the traffic while hybrid ones are lost", async () => {
    const pair = await withOldRows();
    const keys = pair.hosts.map((host) => pair.keyOf(host));
    lose(pair, isOfKind("hybrid"));
    pair[name].awaited.clear();
    await pair.otherThan(pair[name]).keys!.rotate();
    await expectNoLoss(pair, 30);
    expect(pair.hosts.map((host) => pair.keyOf(host))).toEqual(keys);
  });

  it("it ignores the response to its classic initiation from before", async () => {
    const pair = await withOldRows();
    const key = pair.keyOf(pair[name]);
    await pair[name].keys!.rotate();
    pair[name].awaited.clear();
    await pair.world.exchange();
    expect(pair.keyOf(pair[name])).toBe(key);
    await expectNoLoss(pair, 1);
    expect(pair.kinds).toEqual(HYBRID);
  });
});

/** Each returns the two hosts of a pair. The cluster's first host relays. */
const PATHS: Readonly<Record<string, (cluster: Cluster) => Promise<[Member, Member]>>> = {
  "through a NAT": async (cluster) => [await cluster.server(false), await cluster.laptop(KEEPS)],
  "through a relay": async (cluster) => [await cluster.laptop(SHIFTS), await cluster.laptop(SHIFTS)],
  async "over TCP"(cluster) {
    cluster.hasTcpFallback = () => true;
    cluster.world.udpPasses = () => false;
    return [await cluster.server(false), await cluster.laptop(KEEPS)];
  },
};

describe.each(Object.entries(PATHS))("%s, on paths that drop more than 1,000 bytes,", (_, add) => {
  it.each([0, 1])("host %i restarts with old rows, and gets hybrid keys within seconds", async (at) => {
    const cluster = new Cluster(1);
    lose(cluster, ({ bytes }) => bytes.length > 1000);
    await cluster.server();
    const pair = await add(cluster);
    await cluster.meet();
    await cluster.pass(15, pair);
    const member = pair[at]!;
    for (const { number } of cluster.members) member.host.awaited.add(idOf(number));
    member.host.crash();
    await cluster.world.settle();
    await cluster.start(member);
    expect(await cluster.talk(...pair, 20)).toBeLessThanOrEqual(5);
    await cluster.pass(5, pair);
    expect(member.host.keys!.peers().map(({ handshake }) => handshake)).toEqual(HYBRID);
    expect(cluster.world.violations).toEqual([]);
  });
});
