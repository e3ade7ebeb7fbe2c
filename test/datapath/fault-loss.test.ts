// Faults that lose some packets, and those that let them arrive later. Port 2 sends to port 3. What remains of a super-frame is compared with
// a simple model of its segments.
import { describe, expect, it } from "vitest";
import * as abi from "../../wasm/shared/abi.ts";
import * as counters from "../../wasm/shared/counters.ts";
import { TX_RING } from "../../wasm/shared/layout.ts";
import { Batch } from "../support/engine/batch.ts";
import { ACK, type Bytes, CWR, cut, expand, FIN, frame, PSH, pattern, type Segment, vnetHeader } from "../support/engine/oracle.ts";
import { BUILDS } from "../support/engine/wasm.ts";

const ALL_PORTS = 65535;
const ends = { sourceMac: 2, destinationMac: 3 };
const lossOf = (share: number): number => Math.round(share * 2 ** 32);

interface Harm {
  readonly loss?: number;
  readonly delayMs?: number;
  readonly seed?: number;
}

function network(build: "debug" | "release", { loss = 0, delayMs = 0, seed = 7 }: Harm, fault = 1, engine = new Batch(build)): Batch {
  const { faultSet, faultSideSet } = engine.exports;
  expect(faultSet(fault, 0, ALL_PORTS, 3_600_000, lossOf(loss), delayMs, seed)).toBe(0);
  expect([faultSideSet(2, fault, abi.FAULT_SIDE_SENDS, 22), faultSideSet(3, fault, abi.FAULT_SIDE_RECEIVES, 33)]).toEqual([0, 0]);
  return engine;
}

const lostIn = (engine: Batch): number => engine.counter(counters.DROP_BASE + counters.DROP_FAULT_LOSS);

/** Sends numbered datagrams of several connections, and returns the numbers of those that arrive. */
function arriving(engine: Batch, count: number, firstPort: number): number[] {
  const arrived: number[] = [];
  for (let from = 0; from < count; from += 200) {
    for (let n = from; n < Math.min(count, from + 200); n++) {
      const payload = new Uint8Array(new Uint32Array([n, 0, 0, 0, 0]).buffer);
      engine.fromTap(2, frame({ family: 4, protocol: "udp", ...ends, sourcePort: firstPort + (n % 4), payload }));
    }
    for (const { bytes } of engine.run())
      for (const wire of expand(bytes)) arrived.push(new DataView(wire.buffer, wire.byteOffset).getUint32(42, true));
  }
  expect([engine.lost(), lostIn(engine)]).toEqual([0, count - arrived.length]);
  return arrived.sort((a, b) => a - b);
}

const CASES: readonly (readonly [name: string, segment: Partial<Segment>, size: number, length: number])[] = [
  ["TCP/IPv4", { family: 4, protocol: "tcp", flags: ACK | PSH | FIN | CWR }, 1400, 1400 * 20 + 7],
  ["TCP/IPv6", { family: 6, protocol: "tcp", flags: ACK | PSH }, 1380, 1380 * 20],
  ["TCP/IPv4 in a VLAN", { family: 4, protocol: "tcp", vlan: 5 }, 1000, 1000 * 20],
  ["TCP/IPv4 with short segments", { family: 4, protocol: "tcp" }, 40, 40 * 30 + 1],
  ["UDP/IPv4", { family: 4, protocol: "udp" }, 1200, 1200 * 20 + 100],
  ["UDP/IPv6", { family: 6, protocol: "udp" }, 20, 20 * 30],
];

describe.each(BUILDS)("lossy faults (%s)", (build) => {
  it.each(CASES)("lose single segments of %s, and change nothing else", (_, kind, size, length) => {
    const engine = network(build, { loss: 0.2 });
    let lost = 0;
    for (let round = 0; round < 20; round++) {
      const whole = { ...kind, ...ends, payload: pattern(length, round + 1), checksum: "partial" } as Segment;
      engine.fromTap(2, frame(whole), vnetHeader(whole, size));
      const arrived = engine.run().flatMap(({ port, bytes }) => (port === 3 ? expand(bytes) : []));
      const segments = cut(whole, size);
      // Those that arrive are among the segments, in their order.
      let at = 0;
      const isNext = (wire: Bytes): boolean => {
        while (at < segments.length && Buffer.compare(segments[at]!, wire) !== 0) at++;
        return at++ < segments.length;
      };
      expect(arrived.every(isNext)).toBe(true);
      lost += segments.length - arrived.length;
      expect([lostIn(engine), engine.lost()]).toEqual([lost, 0]);
    }
    expect(lost).toBeGreaterThan(0);
    expect(lost, "some arrive").toBeLessThan(20 * Math.ceil(length / size));
  });

  it("lose as many as they shall, and the same ones with the same seed, whatever ports the clients have", () => {
    const count = 20_000;
    const first = arriving(network(build, { loss: 0.1 }), count, 40_000);
    expect(Math.abs(1 - first.length / count - 0.1)).toBeLessThan(0.01);
    expect(arriving(network(build, { loss: 0.1 }), count, 51_234)).toEqual(first);
    expect(arriving(network(build, { loss: 0.1, seed: 8 }), count, 40_000)).not.toEqual(first);
  });

  it("add up: each fault loses its share, and delays are summed", () => {
    const engine = network(build, { loss: 0.5, delayMs: 30 });
    network(build, { loss: 0.5, delayMs: 12, seed: 9 }, 2, engine);
    const share = arriving(engine, 10_000, 40_000).length / 10_000;
    expect(Math.abs(share - 0.25)).toBeLessThan(0.03);
    expect(engine.view.getUint16(TX_RING + abi.TX_DELAY_MS, true)).toBe(42);
  });

  it("let super-frames whole if they only delay them, and say whose they are", () => {
    const engine = network(build, { delayMs: 200 });
    const whole: Segment = { family: 4, protocol: "tcp", ...ends, payload: pattern(30_000), checksum: "partial" };
    engine.fromTap(2, frame(whole), vnetHeader(whole, 1400));
    engine.fromTap(4, frame({ ...whole, sourceMac: 4 }), vnetHeader(whole, 1400));
    const sent = engine.run();
    expect(sent.map(({ port, bytes }) => [port, bytes.length])).toEqual(Array(2).fill([3, 30_064]));
    const delays = [0, 1].map((at) => {
      const descriptor = TX_RING + at * abi.TX_DESCRIPTOR_LENGTH;
      return [abi.TX_SOCKET, abi.TX_DELAY_MS].map((field) => engine.view.getUint16(descriptor + field, true));
    });
    expect(delays).toEqual([
      [2, 200],
      [0, 0],
    ]);
  });

  it("count what found no room to wait", () => {
    const engine = network(build, { delayMs: 200 });
    engine.fromTap(2, frame({ family: 4, protocol: "udp", ...ends, payload: pattern(100) }));
    expect(engine.run()).toHaveLength(1);
    engine.view.setUint16(TX_RING + abi.TX_ERRNO, 122, true); // EDQUOT
    engine.exports.settle(1);
    expect([engine.counter(counters.DROP_BASE + counters.DROP_FAULT_FULL), engine.lost()]).toEqual([1, 0]);
  });
});
