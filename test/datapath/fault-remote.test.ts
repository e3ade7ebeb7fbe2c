// Faults between sandboxes of two hosts, at the host of the receiver. The sandbox at port 1 has faults with one behind VTEP 1, whose MAC ends in
// 20, and none with its neighbour there.
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import {
  BROADCAST,
  concat,
  ethernet,
  ipv4,
  ipv6,
  type L4,
  type Layer3,
  mac,
  mappedAddress,
  pattern,
  tcp,
  udp,
  vxlan,
} from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, destinationOf, Engine } from "../support/engine/wasm.ts";

const VNI = 7;
const UNDERLAY = 8;
const GATEWAY = 9;
const HOST = "192.0.2.2";
const ALL_PORTS = 65535;
const HOUR_MS = 3_600_000;
const REFUSED_RANGE = 1;
const REFUSED_UNKNOWN = 3;
const macOf = (number: number): string => `02:00:00:00:00:${String(number).padStart(2, "0")}`;

type Family = 4 | 6;
const FAMILIES = [4, 6] as const;
const addressOf = (family: Family, host: number): string => (family === 4 ? `10.0.0.${host}` : `fd00::${host}`);
const packet = (family: Family, from: number, to: number, payload: L4): Layer3 =>
  (family === 4 ? ipv4 : ipv6)({ source: addressOf(family, from), destination: addressOf(family, to) }, payload);
const datagram = (port = 53, source = 40000): L4 => udp({ source, destination: port }, pattern(20));

/** `fault`: its flags. `bits`: which faults hit what the other host's sandbox sends, and what it receives. */
function remote(engine: Engine, address: string, [sends, receives] = [2, 0], domain = 0, ipKind = abi.FAULT_REMOTE_BY_IP): number {
  const isMac = address.length === 17;
  engine.argument(isMac ? concat(mac(address), new Uint8Array(10)) : mappedAddress(address));
  const key = domain | (isMac ? abi.FAULT_REMOTE_BY_MAC : ipKind);
  return engine.exports.faultRemoteSet(key, sends!, 0, receives!, 0, 11);
}

function network(build: Build, flags = abi.FAULT_FLAG_CUT, loss = 0): Engine {
  const engine = new Engine(build);
  engine.domain(0, { vni: VNI });
  engine.underlay(UNDERLAY);
  engine.vtep(1, HOST, UNDERLAY, [0]);
  for (const port of [1, 2]) {
    engine.tap(port, 0);
    engine.pin(0, macOf(port), { port });
  }
  for (const station of [20, 21]) engine.pin(0, macOf(station), { vtep: 1 });
  expect(engine.exports.faultSet(1, flags, ALL_PORTS, HOUR_MS, loss, 0, 7)).toBe(0);
  return engine;
}

/** The ports at which frames from the other host arrive. */
function fromHost(engine: Engine, from: number, to: string, payloads: readonly Layer3[]): number[] {
  const datagrams = payloads.map((payload) => vxlan(VNI, ethernet({ source: macOf(from), destination: to }, payload)));
  const sent = engine.run([{ port: UNDERLAY, from: HOST, datagrams }]);
  expect(engine.lawDifference()).toBe(0);
  return sent.map(({ port }) => port).sort();
}

describe.each(BUILDS)("faults between hosts (%s)", (build) => {
  it.each(FAMILIES)("hit what one sandbox there sends to one here (IPv%i)", (family) => {
    const engine = network(build);
    expect(engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12)).toBe(0);
    expect(remote(engine, macOf(20))).toBe(0);
    const arrives = (from: number, to: number): boolean =>
      fromHost(engine, from, macOf(to), [packet(family, from, to, datagram())])[0] === to;
    expect([arrives(20, 1), arrives(21, 1), arrives(20, 2), arrives(21, 2)]).toEqual([false, true, true, true]);
    expect(engine.drops()).toEqual({ "fault-cut": 1 });
    // What leaves for the other host is judged there.
    const frame = ethernet({ source: macOf(1), destination: macOf(20) }, packet(family, 1, 20, datagram()));
    expect(engine.run([{ port: 1, frame }]).map(({ port }) => port)).toEqual([UNDERLAY]);
  });

  it("lose each of many equal packets by itself", () => {
    const engine = network(build, 0, 2 ** 31);
    engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
    remote(engine, macOf(20));
    fromHost(engine, 20, macOf(1), Array(60).fill(packet(4, 20, 1, datagram())));
    const lost = engine.drops()["fault-loss"];
    expect(lost).toBeGreaterThan(10);
    expect(lost).toBeLessThan(50);
  });

  it("hit the way back if they hit both directions", () => {
    for (const flags of [abi.FAULT_FLAG_CUT, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_BOTH]) {
      const engine = network(build, flags);
      engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_SENDS, 12);
      expect(remote(engine, macOf(20), [0, 2])).toBe(0);
      expect(fromHost(engine, 20, macOf(1), [packet(4, 20, 1, datagram())])).toEqual(flags & abi.FAULT_FLAG_BOTH ? [] : [1]);
    }
  });

  it("take single copies of a broadcast", () => {
    const engine = network(build);
    engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
    remote(engine, macOf(20));
    expect(fromHost(engine, 20, BROADCAST, [packet(4, 20, 255, datagram())])).toEqual([2]);
    expect(fromHost(engine, 21, BROADCAST, [packet(4, 21, 255, datagram())])).toEqual([1, 2]);
  });

  it("lose the same packets again, and count senders of one host apart", () => {
    const lost = (others: boolean): boolean[] => {
      const engine = network(build, 0, 2 ** 31);
      engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
      remote(engine, macOf(20));
      return Array.from({ length: 64 }, () => {
        if (others) fromHost(engine, 21, macOf(1), [packet(4, 21, 1, datagram())]);
        return fromHost(engine, 20, macOf(1), [packet(4, 20, 1, datagram())]).length === 0;
      });
    };
    const first = lost(false);
    expect(first.filter(Boolean).length).toBeGreaterThan(16);
    expect(first.filter((one) => !one).length).toBeGreaterThan(16);
    expect(lost(true)).toEqual(first);
  });

  it.each(FAMILIES)("hit answers of a service's member that is there (IPv%i)", (family) => {
    const engine = network(build);
    engine.vip(1, 0, addressOf(family, 99));
    engine.backend(1, 1, addressOf(family, 20), macOf(20));
    engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
    for (const [station, arrived] of [
      [21, [1]],
      [20, []],
    ] as const) {
      remote(engine, macOf(station));
      const call = packet(family, 1, 99, tcp({ source: 40000, destination: 80 }));
      expect(engine.run([{ port: 1, frame: ethernet({ source: macOf(1), destination: VIP_MAC }, call) }])).toHaveLength(1);
      expect(fromHost(engine, 20, macOf(1), [packet(family, 20, 1, tcp({ source: 80, destination: 40000 }))])).toEqual(arrived);
    }
    expect(engine.drops()).toEqual({ "fault-cut": 1 });
  });

  it.each(FAMILIES)("hit what the host routes here from there (IPv%i)", (family) => {
    const engine = network(build);
    engine.tap(GATEWAY, 0, abi.PORT_FLAG_HOST);
    engine.pin(0, macOf(GATEWAY), { port: GATEWAY });
    engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
    expect(remote(engine, addressOf(family, 20))).toBe(0);
    const arrives = (port: number, from: number): boolean => {
      const frame = ethernet({ source: macOf(port), destination: macOf(1) }, packet(family, from, 1, datagram()));
      return engine.run([{ port, frame }]).length === 1;
    };
    // A sandbox here is nobody else, whatever address it uses.
    expect([arrives(GATEWAY, 20), arrives(GATEWAY, 21), arrives(2, 20)]).toEqual([false, true, true]);
  });

  it.each(FAMILIES)("add to those of the host, and hit single addresses behind it (IPv%i)", (family) => {
    const engine = network(build);
    const { faultSet, faultSideSet } = engine.exports;
    engine.tap(GATEWAY, 0, abi.PORT_FLAG_HOST);
    engine.pin(0, macOf(GATEWAY), { port: GATEWAY });
    const passes = (from: number, to: number, [source, destination]: readonly [number, number]): boolean => {
      const frame = ethernet({ source: macOf(from), destination: macOf(to) }, packet(family, source, destination, datagram()));
      return engine.run([{ port: from, frame }]).length === 1;
    };
    /** To 50 and 51 behind the host, and from there. */
    const paths = (): boolean[] => [
      ...[50, 51].map((outside) => passes(1, GATEWAY, [1, outside])),
      ...[50, 51].map((outside) => passes(GATEWAY, 1, [outside, 1])),
    ];
    faultSideSet(1, 1, abi.FAULT_SIDE_SENDS, 12);
    // Sandboxes of other hosts are judged there.
    remote(engine, addressOf(family, 50), [0, 2]);
    expect(paths()).toEqual([true, true, true, true]);
    remote(engine, addressOf(family, 50), [0, 2], 0, abi.FAULT_REMOTE_OUTSIDE);
    expect(paths()).toEqual([false, true, true, true]);
    // The second fault hits what the host sends to port 1, and the first one goes on.
    faultSet(2, abi.FAULT_FLAG_CUT, ALL_PORTS, HOUR_MS, 0, 0, 0);
    faultSideSet(GATEWAY, 2, abi.FAULT_SIDE_SENDS, 13);
    faultSideSet(1, 2, abi.FAULT_SIDE_RECEIVES, 12);
    expect(paths()).toEqual([false, true, false, false]);
    expect(engine.lawDifference()).toBe(0);
  });

  it.each(FAMILIES)("tell the sender there if they shall (IPv%i)", (family) => {
    const engine = network(build, abi.FAULT_FLAG_CUT | abi.FAULT_FLAG_REJECT | abi.FAULT_FLAG_BOTH);
    engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
    remote(engine, macOf(20));
    const [protocolAt, l4] = family === 4 ? [23, 34] : [20, 54];
    const answered = (payload: L4): unknown => {
      const frame = ethernet({ source: macOf(20), destination: macOf(1) }, packet(family, 20, 1, payload));
      return engine.run([{ port: UNDERLAY, from: HOST, datagrams: [vxlan(VNI, frame)] }]).map(({ port, destination, datagrams }) => {
        const inner = datagrams[0]!.subarray(8);
        const macs = [...inner.subarray(5, 6), ...inner.subarray(11, 12)];
        return [port, destination === destinationOf(HOST), macs, inner[protocolAt], inner[l4]];
      });
    };
    const [icmp, prohibited] = family === 4 ? [1, 3] : [58, 1];
    expect(answered(datagram())).toEqual([[UNDERLAY, true, [0x20, 1], icmp, prohibited]]);
    expect(answered(tcp({ source: 40000, destination: 80, flags: 16 }))).toEqual([[UNDERLAY, true, [0x20, 1], 6, 0]]);
    expect(engine.drops()).toEqual({ "fault-cut": 2 });
    // What the host there tells a sender here arrives.
    expect(fromHost(engine, 20, macOf(1), [packet(family, 20, 1, tcp({ source: 80, destination: 40000, flags: 4 }))])).toEqual([1]);
    expect(engine.lawDifference()).toBe(0);
  });

  it("end with the fault, and with the sandbox", () => {
    const engine = network(build);
    const passes = (): boolean => fromHost(engine, 20, macOf(1), [packet(4, 20, 1, datagram())]).length === 1;
    const begin = (): void => {
      engine.exports.faultSet(1, abi.FAULT_FLAG_CUT, ALL_PORTS, HOUR_MS, 0, 0, 0);
      engine.exports.faultSideSet(1, 1, abi.FAULT_SIDE_RECEIVES, 12);
    };
    begin();
    remote(engine, macOf(20));
    expect(passes()).toBe(false);
    engine.exports.faultDelete(1);
    begin();
    expect(passes()).toBe(true);
    remote(engine, macOf(20));
    expect(passes()).toBe(false);
    engine.argument(concat(mac(macOf(20)), new Uint8Array(10)));
    engine.exports.faultRemoteDelete(abi.FAULT_REMOTE_BY_MAC);
    expect(passes()).toBe(true);
    expect(engine.dump("faultRemoteDump", abi.FAULT_REMOTE_LENGTH)).toEqual([]);
  });

  it("refuse what is none", () => {
    const engine = network(build);
    expect([remote(engine, macOf(20), [0, 0]), remote(engine, macOf(20), [4, 0]), remote(engine, macOf(20), [2, 0], 5)]).toEqual([
      REFUSED_RANGE,
      REFUSED_UNKNOWN,
      REFUSED_UNKNOWN,
    ]);
    expect(engine.exports.faultRemoteSet(0, 2, 0, 0, 0, 0)).toBe(REFUSED_RANGE);
  });
});
