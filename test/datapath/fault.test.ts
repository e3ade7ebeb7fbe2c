// Faults between sandboxes: whom they hit, and whom not. Ports 1 and 2 have faults between them, port 3 has none.
import { describe, expect, it } from "vitest";
import * as abi from "../../wasm/shared/abi.ts";
import { FAULT_MAX } from "../../wasm/shared/limits.ts";
import {
  arp,
  BROADCAST,
  ethernet,
  extension,
  fragmentExtension,
  icmp,
  ipv4,
  ipv6,
  type L4,
  type Layer3,
  neighborSolicitation,
  pattern,
  rawL4,
  tcp,
  udp,
} from "../support/engine/packet-builder.ts";
import { BUILDS, Engine } from "../support/engine/wasm.ts";

const UDP = 17;
const MACS = ["", "02:00:00:00:00:01", "02:00:00:00:00:02", "02:00:00:00:00:03"];
const ALL_PORTS = 65535;
const REFUSED_RANGE = 1;
const REFUSED_UNKNOWN = 3;

const v4 = (from: number, to: number, payload: L4, rest: object = {}): Layer3 =>
  ipv4({ source: `10.0.0.${from}`, destination: `10.0.0.${to}`, ...rest }, payload);
const v6 = (from: number, to: number, payload: L4, rest: object = {}): Layer3 =>
  ipv6({ source: `fd00::${from}`, destination: `fd00::${to}`, ...rest }, payload);

/** From port 1 to port 2, for an hour. `range`: ports of the server. */
function network(build: "debug" | "release", kind = abi.FAULT_FLAG_CUT, range = ALL_PORTS): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  for (const port of [1, 2, 3]) engine.tap(port, 0);
  for (const port of [1, 2, 3]) engine.pin(0, MACS[port]!, { port });
  const { faultSet, faultSideSet } = engine.exports;
  expect(faultSet(1, kind, range, 3_600_000, 0, 0, 0)).toBe(0);
  expect([faultSideSet(1, 1, abi.FAULT_SIDE_SENDS, 11), faultSideSet(2, 1, abi.FAULT_SIDE_RECEIVES, 12)]).toEqual([0, 0]);
  return engine;
}

/** Reports whether the frame arrives, and checks the counters. */
function arrives(engine: Engine, from: number, to: number, payload: Layer3): boolean {
  const before = engine.drops()["fault-cut"] ?? 0;
  const sent = engine.run([{ port: from, frame: ethernet({ source: MACS[from]!, destination: MACS[to]! }, payload) }]);
  expect(engine.lawDifference()).toBe(0);
  expect((engine.drops()["fault-cut"] ?? 0) - before).toBe(1 - sent.length);
  return sent.length === 1;
}

const datagram = (port: number, source = 40000): L4 => udp({ source, destination: port }, pattern(20));

describe.each(BUILDS)("faults (%s)", (build) => {
  it("hit packets from one sandbox to another, and no others", () => {
    const engine = network(build);
    for (const packet of [v4, v6]) {
      const passes = (from: number, to: number): boolean => arrives(engine, from, to, packet(from, to, datagram(53)));
      expect([passes(1, 2), passes(2, 1), passes(1, 3), passes(3, 1), passes(3, 2), passes(2, 3)]).toEqual([
        false,
        ...[true, true, true, true, true],
      ]);
    }
    expect(arrives(engine, 1, 2, v4(1, 2, icmp(8, 0, pattern(8))))).toBe(false);
    expect(arrives(engine, 1, 2, v4(1, 2, rawL4(UDP, pattern(64)), { fragmentOffset: 64 }))).toBe(false);
    // It goes by the ports, whatever addresses there are.
    expect(arrives(engine, 1, 2, v4(3, 3, datagram(53)))).toBe(false);
  });

  it("hit both directions if they shall", () => {
    const engine = network(build, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_BOTH);
    for (const [from, to] of [
      [1, 2],
      [2, 1],
    ] as const)
      expect(arrives(engine, from, to, v4(from, to, datagram(53)))).toBe(false);
    expect(arrives(engine, 3, 2, v4(3, 2, datagram(53)))).toBe(true);
  });

  it("let ARP and neighbour discovery pass", () => {
    const engine = network(build, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_BOTH);
    const answer = arp({ operation: 2, senderMac: MACS[1]!, senderIp: "10.0.0.1", targetMac: MACS[2]!, targetIp: "10.0.0.2" });
    expect(arrives(engine, 1, 2, answer)).toBe(true);
    const asked = engine.run([{ port: 1, frame: neighborSolicitation(MACS[1]!, "fd00::1", "fd00::2") }]);
    expect(asked.map(({ port }) => port).sort()).toEqual([2, 3]);
  });

  it("take single copies of a broadcast", () => {
    const engine = network(build);
    const frame = ethernet({ source: MACS[1]!, destination: BROADCAST }, v4(1, 255, datagram(53)));
    expect(engine.run([{ port: 1, frame }]).map(({ port }) => port)).toEqual([3]);
    expect(engine.drops()).toEqual({ "fault-cut": 1 });
    expect(engine.lawDifference()).toBe(0);
  });

  it("hit packets to ports of the server, and answers from them", () => {
    const range = (5432 << 16) | 5433;
    for (const packet of [v4, v6]) {
      const engine = network(build, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_BOTH, range);
      const [to, back] = [
        (payload: L4) => arrives(engine, 1, 2, packet(1, 2, payload)),
        (payload: L4) => arrives(engine, 2, 1, packet(2, 1, payload)),
      ];
      expect([to(datagram(5432)), to(datagram(5433)), to(tcp({ source: 40000, destination: 5432 }))]).toEqual([false, false, false]);
      expect([to(datagram(5431)), to(datagram(5434)), to(datagram(80, 5432))]).toEqual([true, true, true]);
      expect([back(datagram(40000, 5432)), back(datagram(5432, 40000))]).toEqual([false, true]);
      expect(to(rawL4(47, pattern(20)))).toBe(true);
    }
    const one = network(build, abi.FAULT_FLAG_CUT | (UDP << 8), range);
    expect([datagram(5432), tcp({ source: 40000, destination: 5432 })].map((payload) => arrives(one, 1, 2, v4(1, 2, payload)))).toEqual([
      false,
      true,
    ]);
    const behind = v6(1, 2, datagram(5432), { extensions: [extension(0), extension(60, 2)] });
    expect(arrives(one, 1, 2, behind)).toBe(false);
    // The first fragment has the port. Without it the rest is useless.
    expect(arrives(one, 1, 2, v6(1, 2, rawL4(UDP, pattern(64)), { extensions: [fragmentExtension(64, false)] }))).toBe(true);
  });

  it("end at their time", () => {
    const engine = network(build);
    const passes = (ms: number): boolean => {
      engine.exports.tick(ms);
      return arrives(engine, 1, 2, v4(1, 2, datagram(53)));
    };
    expect([passes(3_599_999), passes(3_600_000), passes(3_700_000)]).toEqual([false, true, true]);
    // The host's milliseconds have 32 bits.
    engine.exports.tick(0xffffff00);
    engine.exports.faultSet(1, abi.FAULT_FLAG_CUT, ALL_PORTS, 0x100, 0, 0, 0);
    expect([passes(0xffffffff), passes(0xff), passes(0x100)]).toEqual([false, false, true]);
  });

  it("end when they are deleted, and with either port", () => {
    const packet = v4(1, 2, datagram(53));
    const deleted = network(build);
    deleted.exports.faultDelete(1);
    expect(arrives(deleted, 1, 2, packet)).toBe(true);
    // The next fault of this number hits nobody yet.
    deleted.exports.faultSet(1, abi.FAULT_FLAG_CUT, ALL_PORTS, 3_600_000, 0, 0, 0);
    expect(arrives(deleted, 1, 2, packet)).toBe(true);
    for (const port of [1, 2]) {
      const engine = network(build);
      engine.exports.portDelete(port);
      engine.tap(port, 0);
      expect(arrives(engine, 1, 2, packet)).toBe(true);
    }
    const side = network(build);
    side.exports.faultSideDelete(2, 1);
    expect(arrives(side, 1, 2, packet)).toBe(true);
  });

  it("keep whom they hit when they change, and hit moved ports", () => {
    const engine = network(build);
    engine.exports.faultSet(1, abi.FAULT_FLAG_CUT, (80 << 16) | 80, 3_600_000, 0, 0, 0);
    expect([80, 81].map((port) => arrives(engine, 1, 2, v4(1, 2, datagram(port))))).toEqual([false, true]);
    engine.tap(1, 0, abi.PORT_FLAG_ISOLATED);
    expect(arrives(engine, 1, 2, v4(1, 2, datagram(80)))).toBe(false);
  });

  it("tell the sender of a cut if they shall", () => {
    const engine = network(build, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_REJECT | abi.FAULT_FLAG_BOTH);
    const answers = (payload: Layer3): { port: number; protocol: number | undefined; type: number | undefined }[] =>
      engine
        .run([{ port: 1, frame: ethernet({ source: MACS[1]!, destination: MACS[2]! }, payload) }])
        .map(({ port, frame }) => ({ port, protocol: frame[23], type: frame[34] }));
    expect(answers(v4(1, 2, datagram(53)))).toEqual([{ port: 1, protocol: 1, type: 3 }]);
    expect(answers(v4(1, 2, tcp({ source: 40000, destination: 80, flags: 16 })))).toEqual([{ port: 1, protocol: 6, type: 0 }]);
    expect(engine.drops()).toEqual({ "fault-cut": 2 });
    expect(engine.lawDifference()).toBe(0);
  });

  it.each([
    { flag: 0, arrivesAt: [] },
    { flag: abi.FAULT_FLAG_RESET, arrivesAt: [2] },
  ])("let a reset pass a cut only if they shall (flag $flag)", ({ flag, arrivesAt }) => {
    const engine = network(build, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_REJECT | flag);
    const portsAfter = (flags: number): number[] => {
      const frame = ethernet({ source: MACS[1]!, destination: MACS[2]! }, v4(1, 2, tcp({ source: 40000, destination: 80, flags })));
      return engine.run([{ port: 1, frame }]).map(({ port }) => port);
    };
    expect(portsAfter(4)).toEqual(arrivesAt);
    expect(portsAfter(16)).toEqual([1]);
    expect(engine.lawDifference()).toBe(0);
  });

  it("refuse what is none", () => {
    const { faultSet, faultSideSet } = network(build).exports;
    expect([
      faultSet(0, 4, ALL_PORTS, 1, 0, 0, 0),
      faultSet(FAULT_MAX, 4, ALL_PORTS, 1, 0, 0, 0),
      faultSet(1, 128, ALL_PORTS, 1, 0, 0, 0),
      faultSet(1, 4, 1 << 16, 1, 0, 0, 0),
      faultSet(1, 4, ALL_PORTS, 1, 0, 60_001, 0),
    ]).toEqual(Array(5).fill(REFUSED_RANGE));
    expect([faultSideSet(1, 1, 0, 0), faultSideSet(1, 1, 4, 0)]).toEqual([REFUSED_RANGE, REFUSED_RANGE]);
    expect([faultSideSet(9, 1, 1, 0), faultSideSet(1, 2, 1, 0), faultSideSet(1, 99, 1, 0)]).toEqual([
      REFUSED_UNKNOWN,
      REFUSED_UNKNOWN,
      REFUSED_UNKNOWN,
    ]);
  });
});
