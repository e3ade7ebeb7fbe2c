// Key services on paths that drop large datagrams: when packets shrink or move to TCP, when they grow again, and that they don't flap.
import { describe, expect, it } from "vitest";
import { outerLength } from "../../src/net/tunnel-length.ts";
import { random } from "../support/random.ts";
import { sample } from "../support/sample.ts";
import { type Sent, SimHost, type SimPacket, seedSecret, World } from "../support/sim/key-world.ts";
import { Cluster, KEEPS, type Member, SHIFTS } from "../support/sim/relay-cluster.ts";

const MOVE_S = 10;
/** Larger sizes are tried every ten seconds, and UDP has to answer for five. */
const GROW_S = 20;
const FULL = 1408;
const IPV6: SimPacket = { bytes: 1280, isIpv6: true };

const lengthOf = ({ packetBytes, bytes, to }: Sent): number =>
  packetBytes === undefined ? bytes.length : outerLength(packetBytes, { ipv6: to.includes(":"), encrypted: true });

/** A link of this host that drops longer datagrams. */
const narrowAt =
  (host: SimHost, mtuBytes: number): World["udpPasses"] =>
  (from, to, sent) =>
    (from !== host && to !== host) || lengthOf(sent) <= mtuBytes;

/** The MTU with which the host sends to the peer. */
const mtuOf = (host: SimHost, peer: string): number =>
  Math.min(FULL, host.entries().find((entry) => entry.current && entry.peer === peer)?.mtuBytes ?? FULL);

class Pair {
  readonly cluster: Cluster;
  readonly one: Member;
  readonly other: Member;

  constructor(cluster: Cluster, one: Member, other: Member) {
    this.cluster = cluster;
    this.one = one;
    this.other = other;
  }

  get mtu(): number {
    return mtuOf(this.one.host, this.cluster.nameOf(this.other));
  }

  get paths(): string[] {
    const { cluster, one, other } = this;
    return [cluster.pathOf(one, other), cluster.pathOf(other, one)].map((path) => `${path.kind}${"overTcp" in path ? " over TCP" : ""}`);
  }

  /** Sends a packet in each second, by default the longest that the MTU allows. Returns in how many seconds it was lost. */
  async send(seconds: number, packet?: SimPacket): Promise<number> {
    const { cluster, one, other } = this;
    const before = other.host.received.length;
    for (let second = 0; second < seconds; second++) {
      one.host.send(cluster.nameOf(other), packet ?? { bytes: this.mtu });
      await cluster.world.second();
    }
    return seconds - (other.host.received.length - before);
  }
}

const LAYOUTS = {
  "two servers": async (cluster: Cluster) => [await cluster.server(false), await cluster.server(false)],
  "a server and a laptop": async (cluster: Cluster) => [await cluster.server(false), await cluster.laptop(KEEPS)],
  "two laptops": async (cluster: Cluster) => [await cluster.laptop(KEEPS), await cluster.laptop(KEEPS)],
  "a relayed pair": async (cluster: Cluster) => [await cluster.laptop(SHIFTS), await cluster.laptop(SHIFTS)],
};
type Layout = keyof typeof LAYOUTS;

async function busyPair(layout: Layout, seed = 1): Promise<Pair> {
  const cluster = new Cluster(seed);
  cluster.hasTcpFallback = () => true;
  await cluster.server();
  const [one, other] = await LAYOUTS[layout](cluster);
  await cluster.meet();
  await cluster.pass(20, [one!, other!]);
  return new Pair(cluster, one!, other!);
}

const TOO_NARROW: readonly [string, number, SimPacket][] = [
  ["handshakes need", 1124, { bytes: FULL }],
  ["any padded probe needs", 500, { bytes: FULL }],
  ["IPv6 needs", 1300, IPV6],
];

describe.each(Object.keys(LAYOUTS) as Layout[])("%s", (layout) => {
  describe.each(["one", "other"] as const)("with a narrow link at the %s host", (side) => {
    it("shrink their packets within ten seconds, stay on their path, and grow again", async () => {
      const pair = await busyPair(layout);
      const { world } = pair.cluster;
      const { paths } = pair;
      world.udpPasses = narrowAt(pair[side].host, 1300);
      await pair.send(MOVE_S - 1);
      expect(pair.mtu).toBe(1208);
      expect(await pair.send(30)).toBe(0);
      expect(pair.paths).toEqual(paths);
      world.udpPasses = () => true;
      expect(await pair.send(GROW_S)).toBe(0);
      expect(pair.mtu).toBe(FULL);
    });

    it.each(sample(3, TOO_NARROW))("use TCP while the path has less than %s", async (_, mtuBytes, packet) => {
      const pair = await busyPair(layout);
      const { world } = pair.cluster;
      const { paths } = pair;
      world.udpPasses = narrowAt(pair[side].host, mtuBytes);
      // Hosts without a stream between them first find out about their own path, and then about the one to their relay.
      await pair.send(layout.includes("server") ? MOVE_S - 1 : 2 * MOVE_S, packet);
      expect(await pair.send(40, packet)).toBe(0);
      expect(pair.paths.join()).toContain("over TCP");
      await pair.cluster.pass(100);
      expect(await pair.send(3, packet), "after a pause").toBe(0);
      world.udpPasses = () => true;
      // A relay only accepts a host's datagrams from where it sends to, and the relayed pair follows that a tick later.
      expect(await pair.send(2 * GROW_S, packet)).toBeLessThanOrEqual(layout === "a relayed pair" ? 2 : 0);
      expect(pair.paths).toEqual(paths);
      expect(pair.mtu).toBe(FULL);
      expect(world.violations).toEqual([]);
    });
  });
});

describe("two servers", () => {
  it("only shrink the direction that is narrow", async () => {
    const pair = await busyPair("two servers");
    const { cluster, one, other } = pair;
    cluster.world.udpPasses = (from, _, sent) => from !== one.host || lengthOf(sent) <= 1400;
    await cluster.pass(MOVE_S, [one, other]);
    expect(pair.mtu).toBe(1308);
    expect(mtuOf(other.host, cluster.nameOf(one))).toBe(FULL);
  });

  it("decide after a single lost packet, whose sender then waits", async () => {
    const pair = await busyPair("two servers");
    await pair.cluster.pass(30);
    pair.cluster.world.udpPasses = narrowAt(pair.one.host, 1400);
    await pair.send(1);
    await pair.cluster.pass(MOVE_S - 1);
    expect(pair.mtu).toBe(1308);
  });

  it("both name the narrow path as the cause of TCP", async () => {
    const pair = await busyPair("two servers");
    const { cluster, one, other } = pair;
    cluster.world.udpPasses = narrowAt(one.host, 1300);
    await pair.send(MOVE_S, IPV6);
    expect(cluster.pathOf(one, other)).toMatchObject({ tcpCause: "narrow" });
    expect(cluster.pathOf(other, one)).toMatchObject({ tcpCause: "narrow" });
  });

  it("keep their MTU through new keys", async () => {
    const pair = await busyPair("two servers");
    pair.cluster.world.udpPasses = narrowAt(pair.one.host, 1400);
    await pair.send(MOVE_S);
    await pair.one.host.keys!.rotate();
    expect(await pair.send(5)).toBe(0);
  });

  it("shrink, and report lost IPv6, if TCP is blocked too", async () => {
    const pair = await busyPair("two servers");
    const { cluster, one, other } = pair;
    cluster.world.udpPasses = narrowAt(one.host, 1300);
    await pair.send(MOVE_S, IPV6);
    cluster.world.streams.connects = () => false;
    await pair.send(2 * MOVE_S + 5, IPV6);
    expect(await pair.send(5)).toBe(0);
    const { mtu } = one.host.keys!.peers().find(({ address }) => address === cluster.nameOf(other))!;
    expect(mtu).toEqual({ kind: "known", mtuBytes: 1208, isShrunk: true, losesIpv6: true });
  });

  it("send one padded probe a second while they are busy, and none while they are idle", async () => {
    const pair = await busyPair("two servers");
    const { cluster, one } = pair;
    let padded = 0;
    cluster.world.udpPasses = (from, _, sent) => {
      if (from === one.host && sent.payload === null && sent.packetBytes === FULL) padded++;
      return true;
    };
    await pair.send(10);
    expect(padded).toBe(10);
    await cluster.pass(60);
    expect(padded).toBe(10);
  });

  it("don't shrink while a full queue drops their probes, but large packets of the networks arrive", async () => {
    const pair = await busyPair("two servers");
    await pair.send(2);
    pair.cluster.world.udpPasses = (_, __, sent) => sent.payload !== null || lengthOf(sent) < 300;
    for (let second = 0; second < 30; second++) {
      for (let packet = 0; packet < 20; packet++) pair.one.host.send(pair.cluster.nameOf(pair.other), { bytes: FULL });
      await pair.cluster.world.second();
      expect(pair.mtu).toBe(FULL);
    }
  });

  it("grow less and less often on a path that keeps narrowing again", async () => {
    const pair = await busyPair("two servers");
    let growths = 0;
    for (let second = 0; second < 300; second++) {
      const wasFull = pair.mtu === FULL;
      pair.cluster.world.udpPasses = wasFull ? narrowAt(pair.one.host, 1400) : () => true;
      await pair.send(1);
      if (!wasFull && pair.mtu === FULL) growths++;
    }
    expect(growths).toBeLessThanOrEqual(5);
  });

  const seeds = Array.from({ length: 4 * Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => n + 1);

  describe.each(sample(4, seeds))("with random loss (seed %i)", (seed) => {
    it.each([0.05, 0.2, 0.4])("never shrink if %f of all datagrams are lost", async (loss) => {
      const pair = await busyPair("two servers", seed);
      const { world } = pair.cluster;
      world.udpPasses = () => !world.random.chance(loss);
      for (let second = 0; second < 300; second++) {
        await pair.send(1, { bytes: 100 });
        expect(pair.mtu).toBe(FULL);
      }
    });

    it("find a narrow path that also loses a tenth, and then stay with their result", async () => {
      const pair = await busyPair("two servers", seed);
      const { world } = pair.cluster;
      world.udpPasses = (_, __, sent) => lengthOf(sent) <= 1400 && !world.random.chance(0.1);
      await pair.send(MOVE_S);
      expect(pair.mtu).toBeLessThanOrEqual(1308);
      await pair.send(2 * GROW_S);
      for (let second = 0; second < 100; second++) {
        await pair.send(1);
        expect(pair.mtu).toBe(1308);
      }
    });
  });
});

describe.each([
  ["IPv4", "192.0.2.1", "192.0.2.2", 1208],
  ["IPv6", "2001:db8::1", "2001:db8::2", 1188],
])("static peers over %s", (_, own, peer, shrunkBytes) => {
  async function staticPeers(): Promise<{ world: World; host: SimHost; send(seconds: number, packet?: SimPacket): Promise<void> }> {
    const world = new World(random(1));
    const [host, other] = [new SimHost(world, own), new SimHost(world, peer)];
    for (const one of [host, other]) {
      await one.start();
      await one.keys!.setPeer(one === host ? peer : own, 4789, seedSecret(new Uint8Array(32).fill(7)));
    }
    for (let second = 0; second < 3; second++) await world.second();
    const send = async (seconds: number, packet?: SimPacket): Promise<void> => {
      for (let second = 0; second < seconds; second++) {
        host.send(peer, packet);
        await world.second();
      }
    };
    return { world, host, send };
  }

  it("shrink within ten seconds, also below what IPv6 needs, and grow again", async () => {
    const { world, host, send } = await staticPeers();
    world.udpPasses = narrowAt(host, 1300);
    await send(MOVE_S - 1);
    expect(mtuOf(host, peer)).toBe(shrunkBytes);
    await send(MOVE_S + 5, IPV6);
    await send(1);
    expect(host.keys!.peers()[0]!.mtu).toMatchObject({ mtuBytes: shrunkBytes, losesIpv6: true });
    expect(world.streams.opened).toBe(0);
    world.udpPasses = () => true;
    await send(GROW_S);
    expect(mtuOf(host, peer)).toBe(FULL);
  });

  it("aren't judged before they have answered a padded probe", async () => {
    const { world, host, send } = await staticPeers();
    world.udpPasses = (_, __, sent) => sent.payload !== null || lengthOf(sent) < 300;
    await send(30);
    expect(mtuOf(host, peer)).toBe(FULL);
  });
});
