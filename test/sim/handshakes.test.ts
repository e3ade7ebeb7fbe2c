// Handshakes on a network that loses, replays, reflects and crosses them, between hosts that restart or get an old disk. No key and nonce
// occur twice, no replay is delivered, and the pair recovers. test/sim/paths.test.ts adds NATs and relays, and
// hybrid-handshakes.test.ts what only hosts of a cluster have.
import { describe, expect, it } from "vitest";
import type { HandshakeKind } from "../../src/datapath/handshakes/envelope.ts";
import { random } from "../support/random.ts";
import { sample } from "../support/sample.ts";
import { HandshakePair, SEED } from "../support/sim/handshake-pair.ts";
import { isHandshake, type Sent, SimHost, seedSecret, World } from "../support/sim/key-world.ts";

const DAY_MS = 86_400_000;
const STRANGER = "203.0.113.9";
const SEEDS = Array.from({ length: 3 * Number(process.env.WEFT_SIMULATIONS ?? 4) }, (_, n) => n + 1);

/** Each kind gets half of the seeds. */
const kindFor = (seed: number): HandshakeKind => (seed % 2 === 1 ? "hybrid" : "classic");

type Step = (pair: HandshakePair) => Promise<unknown>;

const FAULTS: Readonly<Record<string, Step>> = {
  "a datagram is lost": async ({ world }) => world.wire.shift(),
  "all datagrams are lost": async ({ world }) => world.wire.splice(0),
  "the order is reversed": async ({ world }) => world.wire.reverse(),
  async "everything is replayed"(pair) {
    for (const sent of [...pair.world.recorded]) await pair.deliver(sent);
  },
  async "everything is reflected"(pair) {
    for (const sent of [...pair.world.recorded]) await pair.reflect(sent);
  },
  "a initiates": ({ a }) => a.keys!.rotate(),
  "b initiates": ({ b }) => b.keys!.rotate(),
  "a restarts": (pair) => pair.restart(pair.a),
  "b restarts": (pair) => pair.restart(pair.b),
  "a is restored": (pair) => pair.restart(pair.a, true),
  "b is restored": (pair) => pair.restart(pair.b, true),
  "a's worker dies": async ({ a }) => a.loseWorker(),
  "b's worker dies": async ({ b }) => b.loseWorker(),
};

const OPENINGS: Readonly<Record<string, () => Promise<HandshakePair>>> = {
  "the first, crossed handshakes": () => HandshakePair.begin(),
  "a rekey by a": () => workingAnd("a initiates"),
  "a rekey by b": () => workingAnd("b initiates"),
  "a restart of a": () => workingAnd("a restarts"),
  "a restart of b": () => workingAnd("b restarts"),
  "the first, crossed hybrid handshakes": () => HandshakePair.begin(1, "hybrid"),
  "a hybrid rekey by b": () => workingAnd("b initiates", "hybrid"),
};

async function workingAnd(fault: string, kind: HandshakeKind = "classic"): Promise<HandshakePair> {
  const pair = await HandshakePair.working(1, kind);
  await FAULTS[fault]!(pair);
  return pair;
}

/** It stays usable for longer than retired keys last, and refuses all that was recorded. */
async function expectRecovered(pair: HandshakePair, withinS: number, story: string): Promise<void> {
  expect(await pair.secondsToTalk(), story).toBeLessThanOrEqual(withinS);
  for (let second = 0; second < 15; second++) {
    await pair.pass(1);
    expect(await pair.talks(), story).toBe(true);
  }
  await FAULTS["everything is replayed"]!(pair);
  expect(await pair.talks(), story).toBe(true);
  pair.expectSafe();
}

describe.each(Object.entries(OPENINGS))("at each step of %s", (_, open) => {
  it.each(Object.entries(FAULTS))("%s", async (_, fault) => {
    for (let steps = 0; steps <= 5; steps++) {
      const pair = await open();
      for (let step = 0; step < steps; step++) await pair.deliverOne();
      pair.send();
      await fault(pair);
      await expectRecovered(pair, 6, `after ${steps} datagrams`);
    }
  });
});

/** A single event. */
async function randomStep(pair: HandshakePair): Promise<void> {
  const { world } = pair;
  const dice = world.random;
  const host = dice.pick(pair.hosts);
  const what = dice.below(100);
  if (what < 25) {
    host.send(pair.otherThan(host).address);
  } else if (what < 65) {
    for (const sent of world.wire.splice(dice.below(Math.max(1, world.wire.length)), 1)) {
      if (!dice.chance(0.15)) world.deliver(sent);
      if (dice.chance(0.1)) world.wire.push(sent);
    }
  } else if (what < 77) {
    const old = dice.pick(dice.chance(0.5) ? pair.recordedHandshakes : world.recorded);
    if (dice.chance(0.3)) await pair.reflect(old);
    else world.deliver(dice.chance(0.3) ? { ...old, from: STRANGER } : old);
  } else if (what < 86) {
    world.nowMs += dice.pick([100, 1000, 1000, 1000, 20_000, 4_000_000]);
    for (const one of pair.hosts) await one.keys!.tick();
  } else if (what < 93) {
    for (const one of dice.chance(0.5) ? pair.hosts : [host]) await one.keys!.rotate().catch(() => {});
  } else if (what < 94) {
    host.ahead.wallMs = dice.below(3000) * DAY_MS;
  } else if (what < 96) {
    host.loseWorker();
  } else if (what < 99) {
    await pair.restart(host, dice.chance(0.5));
  } else {
    const isBad = dice.chance(0.5);
    host.store.isFull = () => isBad && dice.chance(0.5);
    host.declareFails = () => isBad && dice.chance(0.3);
    host.diesDeclaring = () => isBad && dice.chance(0.1);
  }
  // Otherwise the next event happens while the key service still works on this one.
  if (dice.chance(0.8)) await world.settle();
}

describe("whatever happens", () => {
  it.each(sample(3, SEEDS))("the pair is safe, and recovers (seed %i)", { timeout: 120_000 }, async (seed) => {
    const pair = await HandshakePair.begin(seed, kindFor(seed));
    for (let round = 0; round < 4; round++) {
      for (let step = 0; step < 200; step++) await randomStep(pair);
      for (const host of pair.hosts) {
        host.store.isFull = () => false;
        host.declareFails = () => false;
        host.diesDeclaring = () => false;
      }
      // The service waits up to a minute before it repeats a failed declaration.
      await pair.pass(65);
      await expectRecovered(pair, 10, `round ${round}`);
    }
    expect(pair.world.sealedBy.size).toBeGreaterThan(150);
  });
});

describe("a rekey", () => {
  it("happens once an hour, whatever the setting allows", async () => {
    const pair = await HandshakePair.working();
    const keys = [pair.keyOf(pair.a)];
    for (let minute = 0; minute < 125; minute++) {
      pair.world.nowMs += 59_000;
      await pair.pass(1);
      expect(await pair.talks()).toBe(true);
      keys.push(pair.keyOf(pair.a));
    }
    expect(keys.flatMap((key, minute) => (minute > 0 && key !== keys[minute - 1] ? minute : []))).toEqual([60, 120]);
  });

  it.each(sample(3, SEEDS))("loses no data if handshakes are lost, replayed or crossed (seed %i)", async (seed) => {
    const pair = await HandshakePair.working(seed, kindFor(seed));
    const { world } = pair;
    const dice = world.random;
    const keys = new Set<string | undefined>();
    for (let second = 0; second < 200; second++) {
      if (second % 15 === 0) for (const host of dice.pick([[pair.a], [pair.b], pair.hosts])) await host.keys!.rotate();
      for (let round = 0; round < 4; round++) {
        pair.send();
        await pair.deliver(dice.pick(pair.recordedHandshakes));
        const inFlight = world.wire.splice(0);
        while (inFlight.length > 0) {
          const [sent] = inFlight.splice(dice.below(inFlight.length), 1) as [Sent];
          if (sent.payload !== null || !dice.chance(0.3)) await pair.deliver(sent);
        }
      }
      world.nowMs += 1000;
      for (const host of pair.hosts) await host.keys!.tick();
      keys.add(pair.keyOf(pair.a));
    }
    expect(pair.receivedCount).toBe(200 * 4 * 2);
    expect(keys.size).toBeGreaterThan(10);
    pair.expectSafe();
  });

  it("erases the former keys after ten seconds", async () => {
    const pair = await HandshakePair.working();
    const former = pair.a.standing().map(({ declared }) => declared.key);
    await pair.a.keys!.rotate();
    await pair.pass(9);
    expect(pair.a.standing()).toHaveLength(3);
    await pair.pass(3);
    expect(pair.a.standing()).toHaveLength(2);
    for (const key of former) expect(() => key.copy()).toThrow("the key is gone");
  });

  it("that can't succeed ends the keys after three hours", async () => {
    const pair = await HandshakePair.working();
    pair.b.crash();
    pair.world.nowMs += 3 * 3_600_000 - 60_000;
    await pair.pass(1);
    expect(pair.a.standing()).toHaveLength(2);
    await pair.pass(60);
    expect(pair.a.standing()).toEqual([]);
    await pair.b.start();
    expect(await pair.secondsToTalk()).toBe(0);
  });
});

describe("after a restart", () => {
  it.each(["a", "b"] as const)("of %s, that host sends after one round trip, and its peer after one and a half", async (name) => {
    const pair = await HandshakePair.working();
    const host = pair[name];
    const peer = pair.otherThan(host);
    const peerKey = pair.keyOf(peer);
    await pair.restart(host);
    await pair.deliverOne();
    await pair.deliverOne();
    expect(pair.keyOf(host)).toBeDefined();
    expect(pair.keyOf(peer)).toBe(peerKey);
    await pair.deliverOne();
    expect(pair.keyOf(peer)).not.toBe(peerKey);
  });

  it("the peer's traffic repeats a lost initiation at once", async () => {
    const pair = await workingAnd("a restarts");
    pair.world.wire.splice(0);
    pair.b.send(pair.a.address);
    expect(await pair.talks()).toBe(true);
  });

  describe.each(["a", "b"] as const)("of %s, replays of all former handshakes", (name) => {
    it.each([
      ["don't delay the pair", 0, 0],
      ["nor if its clock has gone back", -100 * DAY_MS, 0],
    ])("%s", async (_, clockStepMs, withinS) => {
      const pair = await HandshakePair.working();
      for (const host of pair.hosts) host.ahead.wallMs = 200 * DAY_MS;
      await pair.pass(2);
      for (let turn = 0; turn < 12; turn++) {
        await FAULTS[["a initiates", "b restarts", "b initiates", "a restarts"][turn % 4]!]!(pair);
        await pair.pass(12);
      }
      const old = pair.recordedHandshakes;
      const replayAll = async (): Promise<void> => {
        for (const sent of old) await pair.deliver({ ...sent, from: STRANGER });
      };
      await replayAll();
      pair[name].ahead.wallMs += clockStepMs;
      await pair.restart(pair[name]);
      expect(await pair.secondsToTalk(replayAll)).toBeLessThanOrEqual(withinS);
      expect(pair.world.recorded.filter((sent) => sent.to === STRANGER && !isHandshake(sent))).toEqual([]);
      pair.expectSafe();
    });
  });
});

it.each(["classic", "hybrid"] as const)("sends nothing to a stranger who replays %s messages while the keys work", async (kind) => {
  const pair = await workingAnd("a initiates", kind);
  await pair.pass(15);
  await pair.b.keys!.rotate();
  await pair.pass(15);
  for (const sent of pair.recordedHandshakes) await pair.deliver({ ...sent, from: STRANGER });
  expect(pair.world.recorded.filter(({ to }) => to === STRANGER)).toEqual([]);
});

it("lets in an idle peer that has moved while its clock and its disk went back", async () => {
  const pair = await HandshakePair.working(1, "hybrid");
  pair.a.ahead.wallMs = DAY_MS;
  await pair.pass(15);
  pair.a.ahead.wallMs = 0;
  pair.world.nat.set(pair.a.address, { address: "198.51.100.1", port: 61000 });
  await pair.restart(pair.a, true);
  await pair.pass(8);
  expect(await pair.talks()).toBe(true);
});

describe("a hundred replays a second", () => {
  const flood = (pair: HandshakePair, sent: Sent) => async (): Promise<void> => {
    for (let count = 0; count < 100; count++) await pair.deliver({ ...sent, from: STRANGER });
  };
  const fromA = (pair: HandshakePair): Sent[] => pair.recordedHandshakes.filter(({ from }) => from === pair.a.address);

  it("don't keep out a host whose clock goes back while it runs", async () => {
    const pair = await workingAnd("a initiates");
    pair.a.ahead.wallMs = DAY_MS;
    await pair.pass(2);
    const replay = flood(pair, fromA(pair)[0]!);
    pair.a.ahead.wallMs = 0;
    await replay();
    await pair.a.keys!.tick();
    expect(await pair.secondsToTalk(replay)).toBe(0);
  });

  it("of a pending initiation don't keep out its next copy", async () => {
    const pair = await HandshakePair.working();
    pair.b.crash();
    await pair.a.keys!.rotate();
    await pair.pass(700);
    const replay = flood(pair, fromA(pair).at(-1)!);
    // Only a can reach b from now on.
    pair.world.nat.set(pair.a.address, { address: pair.a.address, port: 61000 });
    await pair.b.start();
    expect(await pair.secondsToTalk(replay)).toBeLessThanOrEqual(5);
  });
});

it("stores no key, and no counter that a restored disk could repeat", async () => {
  const pair = await HandshakePair.working();
  const before = await pair.a.store.list("");
  for (const fault of ["a initiates", "b restarts", "a restarts"]) {
    await FAULTS[fault]!(pair);
    expect(await pair.talks()).toBe(true);
  }
  expect(await pair.a.store.list("")).toEqual(before);
});

it("gets new keys after a start on a disk that can't be written", async () => {
  const pair = await HandshakePair.working();
  pair.a.store.isFull = () => true;
  await pair.restart(pair.a);
  await expect(pair.a.store.commit({ puts: [{ key: "any", value: 1 }] })).rejects.toThrow();
  await expectRecovered(pair, 1, "a has started without a disk");
});

it("lets a peer in whose SPI another peer has, and leaves that one alone", async () => {
  const world = new World(random(1));
  const [server, first, second] = [1, 2, 3].map((n) => new SimHost(world, `10.9.0.${n}`)) as [SimHost, SimHost, SimHost];
  await server.start();
  for (const host of [first, second]) {
    // The same bytes at the same time give the same SPI.
    host.randomBytes = (count) => new Uint8Array(count).fill(7);
    await host.start();
    await server.keys!.setPeer(host.address, 4789, seedSecret(SEED));
    world.wire.splice(0);
    await host.keys!.setPeer(server.address, 4789, seedSecret(SEED));
    host.randomBytes = (count) => world.random.bytes(count);
    await world.exchange();
  }
  expect(server.keys!.peers().map(({ heard }) => heard)).toEqual([true, false]);
  for (let seconds = 1; seconds <= 10; seconds++) {
    await server.keys!.rotate();
    await world.exchange();
    first.send(server.address);
    await world.second();
    expect(server.received).toHaveLength(seconds);
  }
  expect(server.keys!.peers().map(({ heard }) => heard)).toEqual([true, true]);
});

it("refuses a peer with this host's own name", async () => {
  const { a } = await HandshakePair.begin();
  const adding = a.keys!.setPeer("10.9.0.3", 4789, seedSecret(SEED, null, a.address));
  await expect(adding).rejects.toThrow("are both called 10.9.0.1");
  expect(a.keys!.hasPeer("10.9.0.3")).toBe(false);
});
