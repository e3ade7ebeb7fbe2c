// A few hosts with gossip, and what a user of it sees: states, lives, addresses, recordings that are played back, members that are removed.
import { describe, expect, it } from "vitest";
import type { Claim } from "../../../src/gossip/claims.ts";
import { DROPS } from "../../../src/gossip/datagrams.ts";
import type { GossipMember } from "../../../src/gossip/members.ts";
import { Seal } from "../../../src/gossip/seal.ts";
import { encodeMessage } from "../../../src/gossip/wire.ts";
import { random } from "../../support/random.ts";
import { addressOf, GossipWorld, ringAt, type Sent, type WorldOptions } from "../../support/sim/gossip-world.ts";

async function settled(size: number, options: WorldOptions = {}): Promise<GossipWorld> {
  const world = new GossipWorld(random(size), size, options);
  await world.run(3000);
  return world;
}

const view = (world: GossipWorld, observer: number, number: number) =>
  world
    .host(observer)
    .gossip!.members()
    .find((member) => member.number === number)!;

const play = (world: GossipWorld, { from, datagram }: Sent, to: number): void => world.host(to).arrive(datagram, addressOf(from));

describe("a host", () => {
  it("costs next to nothing in a quiet cluster: a ping a second, its answer, and four ticks", async () => {
    const world = await settled(10);
    const [bytes, wakes] = [world.bytes, world.host(1).wakes];
    await world.run(100_000);
    expect((world.bytes - bytes) / 10 / 100).toBeLessThan(160);
    expect((world.host(1).wakes - wakes) / 100).toBeLessThan(4);
    expect(world.seen).toEqual([]);
  });

  it("that died is dead for all, for ever, and alive for all when it has started again", async () => {
    const world = await settled(5);
    world.host(2).crash();
    await world.run(120_000);
    expect(world.mistakes()).toEqual([]);
    world.host(2).start(2);
    await world.run(2000);
    expect(world.mistakes()).toEqual([]);
    expect(view(world, 1, 2)).toMatchObject({ state: "alive", life: 2 });
  });

  it("that is behind a NAT is answered where it is, and known by others that are behind one", async () => {
    for (const listsLives of [true, false]) {
      const world = new GossipWorld(random(4), 5, { roaming: [4, 5], listsLives });
      await world.run(60_000);
      expect([world.seen, world.mistakes()]).toEqual([[], []]);
      expect(view(world, 1, 4).heardMs).toBeGreaterThan(50_000);
      expect(view(world, 5, 4)).toMatchObject({ state: "alive", heardMs: null });
      world.host(4).crash();
      await world.run(60_000);
      expect(view(world, 5, 4).state).toBe("dead");
      world.host(4).start(2);
      await world.run(10_000);
      expect(world.mistakes()).toEqual([]);
    }
  });

  it("takes a new life when its state was rolled back", async () => {
    const world = await settled(5);
    world.host(2).crash();
    world.host(2).start(4);
    await world.run(10_000);
    world.host(2).crash();
    world.host(2).start(1);
    await world.run(40_000);
    expect(world.host(2).lives).toEqual([5]);
    expect(view(world, 1, 2)).toMatchObject({ state: "alive", life: 5 });
    expect(world.mistakes()).toEqual([]);
  });

  it("believes others whose lives the list doesn't tell, with and without TCP", async () => {
    for (const hasTcp of [true, false]) {
      const world = new GossipWorld(random(1), 4, { hasTcp, listsLives: false });
      await world.run(20_000);
      for (const { number, life, heardMs } of world.host(1).gossip!.members()) {
        expect({ number, life, isHeard: heardMs !== null }).toEqual({ number, life: 1, isHeard: true });
      }
    }
  });

  it("that was stopped holds it against itself, not against others", async () => {
    const world = await settled(5);
    world.host(1).stop(3000);
    await world.run(3500);
    expect(world.host(1).gossip!.health()).toBeGreaterThan(0);
    await world.run(30_000);
    expect(world.host(1).gossip!.health()).toBe(0);
    expect(world.seen.filter(({ number }) => number !== 1)).toEqual([]);
    expect(world.mistakes()).toEqual([]);
  });

  it("knows how far the others are, and the newest revision of those that live", async () => {
    const world = await settled(4, { delayMs: (from, to) => 5 * Math.abs(from - to) });
    for (const host of world.hosts) host.gossip!.setRevision(100 + host.number);
    await world.run(20_000);
    const distances = world
      .host(1)
      .gossip!.members()
      .map(({ roundTripMs }) => Math.round(roundTripMs!));
    expect(distances).toEqual([10, 20, 30]);
    expect(world.host(1).gossip!.newestRevision()).toEqual({ revision: 104, member: 4 });
    world.host(4).crash();
    await world.run(60_000);
    expect(world.host(1).gossip!.newestRevision()).toEqual({ revision: 103, member: 3 });
  });
});

describe("a member", () => {
  it("that only TCP reaches is alive, and marked", async () => {
    const world = await settled(5);
    world.udpPasses = (from, to) => from !== 2 && to !== 2;
    await world.run(60_000);
    expect(world.mistakes()).toEqual([]);
    expect([2, 3].map((number) => view(world, 1, number).viaTcpOnly)).toEqual([true, false]);
    world.udpPasses = () => true;
    await world.run(20_000);
    expect(view(world, 1, 2).viaTcpOnly).toBe(false);
  });

  it("that only others reach is alive, and known to be unreachable from here", async () => {
    const world = await settled(5, { hasTcp: false });
    const isPair = (from: number, to: number): boolean => [from, to].sort().join() === "1,2";
    world.udpPasses = (from, to) => !isPair(from, to);
    await world.run(60_000);
    expect(world.mistakes()).toEqual([]);
    expect([2, 3].map((number) => view(world, 1, number).viaOthersOnly)).toEqual([true, false]);
    world.udpPasses = () => true;
    await world.run(20_000);
    expect(view(world, 1, 2).viaOthersOnly).toBe(false);
  });

  it("is found at its second address, and stays there", async () => {
    const world = await settled(3, { hasTcp: false });
    const moved = world.members.map((one) => (one.number === 2 ? { ...one, addresses: ["10.255.0.0", addressOf(2)] } : one));
    for (const host of world.hosts) host.gossip!.setMembers(moved);
    await world.run(20_000);
    expect(view(world, 1, 2).state).toBe("alive");
    const places: number[] = [];
    world.tap = ({ from, to }) => void (from === 1 && places.push(to));
    await world.run(20_000);
    expect(new Set(places)).toEqual(new Set([2, 3]));
  });

  it("that was removed is neither heard nor answered", async () => {
    const world = await settled(4);
    const left = world.members.filter(({ number }) => number !== 3);
    for (const host of world.hosts) if (host.number !== 3) host.gossip!.setMembers(left);
    const sent: Sent[] = [];
    world.tap = (one) => sent.push(one);
    await world.run(60_000);
    expect(sent.filter(({ from, to }) => from !== 3 && to === 3)).toEqual([]);
    expect(sent.filter(({ from }) => from === 3).length).toBeGreaterThan(50);
    const { gossip } = world.host(1);
    expect(gossip!.drops().stranger).toBeGreaterThan(0);
    expect(gossip!.answerSync(3, world.host(2).gossip!.answerSync(1, new Uint8Array())).length).toBe(0);
    expect(gossip!.members().map(({ number }) => number)).toEqual([2, 4]);
    expect(world.seen.filter(({ observer }) => observer !== 3)).toEqual([]);
  });

  it.each<[Partial<GossipMember>, string]>([
    [{ number: 0 }, "invalid member 0 of the cluster: its number must be 1 to 4294967295"],
    [{ number: 2 }, "invalid member 2 of the cluster: another member has this number; use a different number for each"],
    [{ addresses: [] }, "invalid member 1 of the cluster: it has no address; set an IPv4 or IPv6 address at which the others reach it"],
    [{ port: 65_536 }, "invalid member 1 of the cluster: its port is 65536; use 1 to 65535"],
  ])("with %j is refused", async (wrong, message) => {
    const world = await settled(2);
    const [first, second] = world.members;
    expect(() => world.host(1).gossip!.setMembers([{ ...first!, ...wrong }, second!])).toThrow(message);
    expect(
      world
        .host(1)
        .gossip!.members()
        .map(({ number }) => number),
    ).toEqual([2]);
  });
});

describe("recordings", () => {
  /** A cluster in which host 3 was held for dead once, with all that was sent. */
  async function recorded(): Promise<{ readonly world: GossipWorld; readonly sent: readonly Sent[] }> {
    const world = new GossipWorld(random(9), 5);
    const sent: Sent[] = [];
    world.tap = (one) => sent.push(one);
    await world.run(3000);
    world.passes = (from, to) => from !== 3 && to !== 3;
    await world.run(30_000);
    expect(view(world, 1, 3).state).toBe("dead");
    world.passes = () => true;
    await world.run(60_000);
    expect(world.mistakes()).toEqual([]);
    world.tap = () => {};
    return { world, sent };
  }

  it("change nothing, wherever they are played to", async () => {
    const { world, sent } = await recorded();
    const before = world.seen.length;
    for (const one of sent) for (const { number } of world.hosts) play(world, one, number);
    const drops = world.host(1).gossip!.drops();
    expect(drops.replayed).toBeGreaterThan(100);
    expect(drops.misdirected).toBeGreaterThan(100);
    expect(drops.reflected).toBeGreaterThan(100);
    await world.run(10_000);
    expect(world.seen.slice(before)).toEqual([]);
  });

  it("of its former life are not believed by a host that has just started", async () => {
    const { world, sent } = await recorded();
    world.host(1).crash();
    world.host(1).start(2);
    const before = world.seen.length;
    for (const one of sent) if (one.to === 1) play(world, one, 1);
    const members = world.host(1).gossip!.members();
    expect(members.map(({ state, heardMs }) => [state, heardMs])).toEqual(members.map(() => ["alive", null]));
    expect(world.host(1).gossip!.drops().outdated).toBeGreaterThan(100);
    await world.run(10_000);
    expect(world.seen.slice(before)).toEqual([]);
    expect(world.mistakes()).toEqual([]);
  });
});

it("garbage is dropped, with its reason", async () => {
  const world = await settled(2);
  const { gossip } = world.host(1);
  const receive = (...bytes: number[]): void => gossip!.receive(Uint8Array.from(bytes), { address: addressOf(2), port: 7946 });
  const rest = new Array<number>(40).fill(7);
  receive();
  receive(2, 1, 0, 0, 0, 2, ...rest);
  receive(1, 1, 0, 0, 0, 1, ...rest);
  receive(1, 1, 0, 0, 0, 3, ...rest);
  receive(1, 1, 0, 0, 0, 2, ...rest);
  receive(1, 9, 0, 0, 0, 2, ...rest);
  const once = ["malformed", "version", "reflected", "stranger", "forged", "position"];
  expect(gossip!.drops()).toEqual(Object.fromEntries(DROPS.map((reason) => [reason, once.includes(reason) ? 1 : 0])));
});

it("whatever a member with a key says, a host goes on", async () => {
  const world = await settled(4);
  const { random: dice } = world;
  const seal = new Seal(ringAt(1));
  const number = (): number => dice.pick([0, 1, 2, 3, 4, 2 ** 32 - 1, dice.below(2 ** 32)]);
  const claim = (): Claim => ({
    member: number(),
    life: number(),
    refutations: number(),
    state: dice.pick(["alive", "suspect", "dead"]),
    accuser: number(),
  });
  for (let count = 1000; count < 6000; count++) {
    const text = encodeMessage({
      kind: dice.pick(["ping", "ack", "ask", "nack", "news"]),
      health: dice.below(256),
      count,
      life: 1,
      refutations: number(),
      to: 1,
      toLife: dice.chance(0.8) ? world.host(2).gossip!.members()[0]!.life : number(),
      sequence: dice.below(10),
      target: number(),
      revision: number(),
      claims: Array.from({ length: dice.below(4) }, claim),
    });
    world.host(1).arrive(seal.seal(2, text), addressOf(2));
    await world.run(10);
  }
  expect(world.host(1).gossip!.members().length).toBe(3);
  const ticks = world.host(1).wakes;
  await world.run(5000);
  expect(world.host(1).wakes).toBeGreaterThan(ticks);
});

it("a life of zero is refused", () => {
  const world = new GossipWorld(random(1), 1);
  expect(() => world.host(1).start(0)).toThrow("invalid life 0 of member 1: start with 1, and add one at each start");
});
