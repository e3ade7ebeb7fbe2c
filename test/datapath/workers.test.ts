// Several workers of one host: each has an engine with the same tables. They tell each other where MACs are, and hand datagrams over to the
// first one, if only that can handle their network.
import { describe, expect, it } from "vitest";
import { learnedMemory, ShardLearned } from "../../src/datapath/shard/shard-learned.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { ARGUMENTS, ARGUMENTS_LENGTH, LEARNED_LOG_LENGTH } from "../../wasm/shared/layout.ts";
import { frame as oracleFrame, type Segment, vnetHeader } from "../support/engine/oracle.ts";
import { concat, ethernet, ipv4, mappedAddress, pattern, udp, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine, type Input, type TapInput } from "../support/engine/wasm.ts";

const A = "02:00:00:00:00:0a";
const B = "02:00:00:00:00:0b";
const PEER = "10.9.0.2";
const [UNDERLAY, HANDOVER] = [8, 9];
const [OPEN, HELD] = [100, 200]; // VNIs; the first worker has the second one's network

interface Worker {
  readonly engine: Engine;
  /** What the host does after a poll and before a flush. */
  readonly hear: () => void;
  readonly tell: () => void;
}

function workers(build: Build, count = 2): Worker[] {
  const memory = learnedMemory(count);
  return Array.from({ length: count }, (_, number) => {
    const engine = new Engine(build);
    engine.exports.workerSet(number, count);
    engine.domain(0, { vni: OPEN });
    engine.domain(1, { vni: HELD, flags: abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_FIRST_WORKER });
    for (const [port, domain] of [
      [1, 0],
      [2, 0],
      [3, 1],
    ] as const)
      engine.tap(port, domain);
    engine.underlay(UNDERLAY);
    expect(engine.exports.portSet(HANDOVER, abi.PORT_HANDOVER, 0, 0)).toBe(0);
    engine.vtep(1, PEER, UNDERLAY, [0, 1]);
    const learned = new ShardLearned(memory, number, count);
    const argumentBytes = engine.bytes.subarray(ARGUMENTS, ARGUMENTS + ARGUMENTS_LENGTH);
    return {
      engine,
      hear: () => learned.hear(engine.exports, { argumentBytes }),
      tell: () => learned.tell(engine.exports, { bytes: engine.bytes, data: engine.view }),
    };
  });
}

const frame = (source: string, destination: string, length = 20): Uint8Array =>
  ethernet(
    { source, destination },
    ipv4({ source: "10.0.0.1", destination: "10.0.0.2" }, udp({ source: 1, destination: 2 }, pattern(length))),
  );

describe.each(BUILDS)("%s", (build) => {
  it("what one worker has learned, the other needs not flood", () => {
    const [first, second] = workers(build) as [Worker, Worker];
    first.engine.run([{ port: 1, frame: frame(A, B) }]);
    first.tell();
    second.hear();
    expect(second.engine.run([{ port: 2, frame: frame(B, A) }]).map(({ port }) => port)).toEqual([1]);
    expect(second.engine.counter("flooded")).toBe(0);
    // The worker that has learned it counts it.
    expect([first, second].map(({ engine }) => engine.counter("fdb-learned"))).toEqual([1, 1]);
  });

  it("an entry is told again while it is in use, and forgotten by both otherwise", () => {
    const [first, second] = workers(build) as [Worker, Worker];
    const ageOfA = (): number | undefined => second.engine.dump("fdbDump", abi.FDB_ENTRY_LENGTH)[0]?.getUint16(abi.FDB_AGE_S, true);
    for (let second_ = 0; second_ <= 400; second_ += 10) {
      for (const { engine } of [first, second]) engine.exports.tick(second_ * 1000);
      first.engine.run([{ port: 1, frame: frame(A, B) }]);
      first.tell();
      second.hear();
      expect(ageOfA()).toBeLessThan(70);
    }
    for (const { engine } of [first, second]) for (let s = 400; s <= 800; s++) engine.exports.tick(s * 1000);
    expect(ageOfA()).toBeUndefined();
    expect([first, second].map(({ engine }) => engine.counter("fdb-aged"))).toEqual([1, 0]);
  });

  it("a worker that was away for long hears the last entries only, and no damaged ones", () => {
    const [first, second] = workers(build) as [Worker, Worker];
    const most = (4 * LEARNED_LOG_LENGTH) / abi.FDB_ENTRY_LENGTH;
    const macOf = (n: number): string => `02:00:00:00:${(n >> 8).toString(16).padStart(2, "0")}:${(n & 255).toString(16).padStart(2, "0")}`;
    for (let n = 0; n < most + 1000; n += 100) {
      const frames = Array.from({ length: 100 }, (_, i) => ({ port: 1 + ((n + i) % 2), frame: frame(macOf((n + i) % 500), A) }));
      first.engine.run(frames);
      first.tell();
    }
    second.hear();
    const known = second.engine
      .dump("fdbDump", abi.FDB_ENTRY_LENGTH)
      .map((entry) => Buffer.from(entry.buffer, entry.byteOffset, 8).toString("hex"));
    const origin = first.engine
      .dump("fdbDump", abi.FDB_ENTRY_LENGTH)
      .map((entry) => Buffer.from(entry.buffer, entry.byteOffset, 8).toString("hex"));
    expect(known.length).toBeGreaterThan(0);
    expect(origin).toEqual(expect.arrayContaining(known));
  });

  it("datagrams that only the first worker can handle are handed over with their outer headers, and all others stay", () => {
    const [first, second] = workers(build) as [Worker, Worker];
    const inner = [frame(A, B, 30), frame(A, B, 30), frame(B, A, 30), frame(A, B, 30)];
    const vnis = [HELD, HELD, OPEN, HELD];
    const datagrams = inner.map((one, i) => vxlan(vnis[i]!, one));
    const sent = second.engine.run([{ port: UNDERLAY, datagrams, from: PEER, fromPort: 51_000, local: "10.9.0.1" }]);
    const handed = sent.filter(({ port }) => port === HANDOVER);
    expect(handed.map(({ bytes }) => Buffer.from(bytes.subarray(abi.HANDOVER_HEADER_LENGTH)))).toEqual([
      Buffer.from(concat(datagrams[0]!, datagrams[1]!)),
      Buffer.from(datagrams[3]!),
    ]);
    const header = new DataView(handed[0]!.bytes.slice(0, abi.HANDOVER_HEADER_LENGTH).buffer);
    const field = (at: number): number => header.getUint16(abi.HANDOVER_HEADER_LENGTH + at, true);
    expect([field(abi.RX_HANDED_PORT), field(abi.RX_HANDED_SEGMENT)]).toEqual([UNDERLAY, datagrams[0]!.length]);
    const address = (at: number): Buffer => Buffer.from(header.buffer, abi.HANDOVER_HEADER_LENGTH + at, 16);
    expect([address(abi.RX_SENDER_ADDRESS), address(abi.RX_LOCAL_ADDRESS)]).toEqual(
      [PEER, "10.9.0.1"].map((one) => Buffer.from(mappedAddress(one))),
    );
    // The open network's datagram is flooded to its two sandboxes.
    expect(
      sent
        .filter(({ port }) => port !== HANDOVER)
        .map(({ port }) => port)
        .sort(),
    ).toEqual([1, 2]);
    expect([second.engine.counter("handed-over"), second.engine.lawDifference()]).toEqual([3, 0]);

    expect(first.engine.run([{ port: UNDERLAY, datagrams, from: PEER }]).some(({ port }) => port === HANDOVER)).toBe(false);
    expect(first.engine.counter("handed-over")).toBe(0);
  });

  describe("whole frames", () => {
    /** A super-frame of TCP from a sandbox of this network, and the engine at its other end. */
    const segment = (source: number, destination: number, payload = 20_000): Segment => ({
      ...{ family: 4, protocol: "tcp", payload: pattern(payload), checksum: "partial" },
      ...{ sourceMac: source, destinationMac: destination },
    });
    const superFrame = (port: number, one: Segment): TapInput => ({
      port,
      frame: oracleFrame(one),
      bytes: concat(vnetHeader(one, 1300), oracleFrame(one)),
    });
    const [OWN, OTHER] = [0x0a, 0x0b];

    function peer(vni: number): Engine {
      const engine = new Engine(build);
      engine.exports.wholeFramesSet(1);
      engine.domain(0, { vni });
      engine.tap(1, 0);
      engine.underlay(UNDERLAY);
      engine.vtep(1, "10.9.0.1", UNDERLAY, [0]);
      engine.pin(0, B, { port: 1 });
      engine.pin(0, A, { vtep: 1 });
      return engine;
    }
    const wire = (engine: Engine, inputs: readonly Input[]): Uint8Array[] =>
      engine.run(inputs).flatMap(({ datagrams }) => datagrams.map((one) => one.slice()));
    const singly = (datagrams: readonly Uint8Array[], from: string): Input[] =>
      datagrams.map((one) => ({ port: UNDERLAY, datagrams: [one], from }));

    it("the worker that has asked hears an answer that arrives at another one", () => {
      const [first, second] = workers(build) as [Worker, Worker];
      for (const { engine } of [first, second]) {
        engine.exports.wholeFramesSet(1);
        engine.pin(0, B, { vtep: 1 });
      }
      const large = superFrame(1, segment(OWN, OTHER));
      const question = wire(first.engine, [large]).filter(({ length }) => length === 16);
      expect(question).toHaveLength(1);
      const answer = wire(peer(OPEN), singly(question, "10.9.0.1"));
      second.engine.run(singly(answer, PEER));
      second.tell();
      first.hear();
      expect(wire(first.engine, [large])[0]![0]).not.toBe(0x08);
      // The other one asks for itself.
      expect(wire(second.engine, [large]).filter(({ length }) => length === 16)).toHaveLength(1);
      expect(second.engine.dump("fdbDump", abi.FDB_ENTRY_LENGTH)).toHaveLength(2);
    });

    it("are handed over in one piece", () => {
      const [first, second] = workers(build) as [Worker, Worker];
      for (const { engine } of [first, second]) engine.exports.wholeFramesSet(1);
      const other = peer(HELD);
      const large = superFrame(1, segment(OTHER, OWN));
      other.run(singly(wire(first.engine, singly(wire(other, [large]), PEER)), "10.9.0.1"));
      const pieces = wire(other, [large]);
      const handed = second.engine.run([{ port: UNDERLAY, datagrams: pieces, from: PEER }]);
      expect(handed.map(({ port, bytes }) => [port, Buffer.from(bytes.subarray(abi.HANDOVER_HEADER_LENGTH))])).toEqual([
        [HANDOVER, Buffer.from(concat(...pieces))],
      ]);
      const sent = first.engine.run([{ port: UNDERLAY, datagrams: pieces, from: PEER }]);
      expect(sent.map(({ port, bytes }) => [port, Buffer.from(bytes)])).toEqual([[3, Buffer.from(large.bytes!)]]);
    });
  });

  it("a handover that the kernel refuses is a drop", () => {
    const [, second] = workers(build) as [Worker, Worker];
    const datagrams = [vxlan(HELD, frame(A, B)), vxlan(HELD, frame(A, B))];
    second.engine.run([{ port: UNDERLAY, datagrams, from: PEER }], { refuse: ({ port }) => (port === HANDOVER ? 11 : 0) });
    expect(second.engine.drops()).toEqual({ "send-queue-full": 2 });
    expect([second.engine.counter("handed-over"), second.engine.counter("tx"), second.engine.lawDifference()]).toEqual([0, 0, 0]);
  });
});
