// Checksums of frames inside ESP, which two Wefts leave unfinished. Whatever version the peer has, sandboxes get the same frames, and a peer
// that hasn't said that it understands unfinished checksums gets none. The cipher is node:crypto's.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { AEAD_OFFSET } from "../../wasm/shared/aead.ts";
import { CAPTURE_RING } from "../../wasm/shared/layout.ts";
import {
  DOMAIN,
  ESP,
  greet,
  Host,
  input,
  KEY,
  MACHINES,
  macOf,
  NETWORK,
  NEXT_IN,
  OUT,
  outgoing,
  TAP,
  TAPS,
  tcp,
} from "../support/engine/esp-engines.ts";
import { nodeCipher } from "../support/engine/node-cipher.ts";
import { ACK, concat, cut, expand, frame, layout, PSH, pattern, type Segment } from "../support/engine/oracle.ts";
import { BUILDS, type Sent, type TapInput } from "../support/engine/wasm.ts";

const RUNS = Number(process.env.WEFT_PROPERTY_RUNS ?? 60);
const [UNDERSTANDS, UNFINISHED] = [1, 2];
const SIZE = 1300;

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

/** The frame that a NIC sends for one with an unfinished checksum: it adds the sum of all bytes to what is in the field. */
function finished({ vnet, frame: bytes }: Sent): Uint8Array {
  const out = bytes.slice();
  if (vnet.flags === 0) return out;
  let sum = 0;
  for (let i = vnet.checksumStart; i < out.length; i += 2) sum += (out[i]! << 8) | (out[i + 1] ?? 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  const field = ~sum & 0xffff;
  new DataView(out.buffer).setUint16(vnet.checksumStart + vnet.checksumOffset, field === 0 && vnet.checksumOffset === 6 ? 0xffff : field);
  return out;
}

describe.each(BUILDS)("checksums inside ESP (%s)", (build) => {
  it("stay unfinished as soon as the peer has said that it understands that", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    const large = tcp(40_000);
    const before = b.receive(a.send([input(0, large, SIZE)]));
    expect(a.marks).toEqual([UNDERSTANDS]);
    expect(a.plain.map((one) => hex(one.subarray(8)))).toEqual(cut(outgoing(0, large), SIZE).map(hex));
    greet(a, b);
    expect(b.marks).toEqual([UNDERSTANDS | UNFINISHED]);
    const after = b.receive(a.send([input(0, large, SIZE)]));
    expect(a.marks).toEqual([UNDERSTANDS | UNFINISHED]);
    const segments = cut(outgoing(0, large), SIZE).map((one) => expand(concat(new Uint8Array(10), one))[0]!);
    expect(a.plain.map((one) => hex(one.subarray(8 + 54)))).toEqual(segments.map((one) => hex(one.subarray(54))));
    for (const received of [before, after]) {
      expect(received.map(({ bytes }) => hex(bytes))).toEqual([hex(input(0, large, SIZE).bytes!)]);
    }
    expect([a.engine.lawDifference(), b.engine.lawDifference(), a.engine.drops(), b.engine.drops()]).toEqual([0, 0, {}, {}]);
  });

  it.each([
    ["a sender", false, true],
    ["a receiver", true, false],
  ])("are finished if %s doesn't know marks", (_, aMarks, bMarks) => {
    const [a, b] = [new Host(build, 0, aMarks), new Host(build, 1, bMarks)];
    for (let turn = 0; turn < 3; turn++) {
      const large = tcp(20_000, { sequence: turn * 20_000 });
      const [there, back] = [a.send([input(0, large, SIZE), input(0, tcp(7))]), b.send([input(1, large, SIZE), input(1, tcp(7))])];
      expect([a.marks, b.marks]).toEqual([[aMarks ? UNDERSTANDS : 0], [bMarks ? UNDERSTANDS : 0]]);
      for (const [host, sent] of [
        [b, there],
        [a, back],
      ] as const) {
        const received = host.receive(sent);
        expect(received).toHaveLength(2);
        expect(received[0]!.frame.subarray(-20_000)).toEqual(large.payload);
      }
    }
    for (const { plain } of [a, b]) {
      expect(plain).not.toHaveLength(0);
      for (const one of plain) expect(hex(expand(concat(new Uint8Array(10), one.subarray(8)))[0]!)).toBe(hex(one.subarray(8)));
    }
    expect([a.engine.drops(), b.engine.drops()]).toEqual([{}, {}]);
  });

  it("are finished again after the peer has begun a new session, or says nothing more", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    greet(a, b);
    a.send([input(0, tcp(500))]);
    expect(a.marks).toEqual([UNDERSTANDS | UNFINISHED]);
    a.engine.sa(NEXT_IN, { spi: 2000, vtep: 1, port: ESP, flags: abi.SA_FLAG_MARKS });
    a.send([input(0, tcp(500))]);
    expect(a.marks).toEqual([UNDERSTANDS]);
    greet(a, b);
    a.send([input(0, tcp(500))]);
    expect(a.marks).toEqual([UNDERSTANDS | UNFINISHED]);
    const old = new Host(build, 1, false);
    old.engine.sa(OUT + 8, { spi: 2000, vtep: 1, port: ESP, flags: abi.SA_FLAG_OUTBOUND });
    old.engine.cipher = nodeCipher(new Map([[OUT + 8, KEY]]));
    expect(a.receive(old.send([input(1, tcp(10))]))).toHaveLength(1);
    a.send([input(0, tcp(500))]);
    expect(a.marks).toEqual([UNDERSTANDS]);
  });

  it("reach a sandbox's kernel unfinished, and a virtual machine finished", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    greet(a, b);
    for (const family of [4, 6] as const) {
      for (const protocol of ["tcp", "udp"] as const) {
        for (const payload of [1, 100, 1200, 5000]) {
          const size = payload > SIZE ? SIZE : 0;
          const segment: Segment = { family, protocol, payload: pattern(payload, payload) };
          const [tap] = b.receive(a.send([input(0, segment, size)]));
          expect(hex(tap!.bytes)).toBe(hex(input(0, segment, size).bytes!));
          const toMachine = { ...segment, destinationMac: MACHINES[1] };
          const frames = b.receive(a.send([input(0, toMachine, size)])).flatMap(({ bytes, segment: each }) => {
            const length = each === 0 ? bytes.length : each;
            return Array.from({ length: Math.ceil(bytes.length / length) }, (_, i) => hex(bytes.subarray(i * length, (i + 1) * length)));
          });
          expect(frames).toEqual(cut(outgoing(0, toMachine), size === 0 ? payload : size).map(hex));
        }
      }
    }
    expect([a.engine.drops(), b.engine.drops()]).toEqual([{}, {}]);
  });

  it("are finished in captures, on both hosts", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    greet(a, b);
    const segment = tcp(700);
    for (const { engine } of [a, b]) {
      engine.domain(DOMAIN, { ...NETWORK, flags: NETWORK.flags | abi.DOMAIN_FLAG_CAPTURE });
      engine.exports.captureSet(0, 2000);
    }
    b.receive(a.send([input(0, segment)]));
    const expected = hex(frame({ ...outgoing(0, segment), checksum: "full" }));
    for (const { engine } of [a, b]) {
      const ring = hex(engine.bytes.slice(CAPTURE_RING, CAPTURE_RING + engine.exports.captureLength()));
      expect(ring.split(expected).length - 1).toBe(2); // at the sandbox's port, and at the tunnel's
    }
  });

  it("follow an address that the balancer replaces", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    greet(a, b);
    a.engine.pin(DOMAIN, VIP_MAC, { vtep: 1 });
    b.engine.vip(1, DOMAIN, "10.0.0.9");
    b.engine.neighbor(DOMAIN, "10.0.0.9", VIP_MAC);
    b.engine.backend(1, 1, "10.0.0.2", macOf(TAPS[1]));
    const toVip = (segment: Segment, size = 0): TapInput => {
      const bytes = input(0, { ...segment, destination: 9 }, size).bytes!;
      bytes.set(Buffer.from(VIP_MAC.replaceAll(":", ""), "hex"), 10);
      return { port: TAP, frame: bytes.subarray(10), bytes };
    };
    b.receive(a.send([toVip(tcp(0, { flags: 2 }))]));
    const one = tcp(900, { sequence: 1001 });
    const [received] = b.receive(a.send([toVip(one)]));
    expect(received!.vnet.flags).toBe(1);
    expect(hex(finished(received!))).toBe(hex(frame({ ...outgoing(0, one), checksum: "full" })));
    const many = tcp(20_000, { sequence: 1901 });
    const [merged] = b.receive(a.send([toVip(many, SIZE)]));
    expect(hex(merged!.bytes)).toBe(hex(input(0, many, SIZE).bytes!));
    // An aggregate is composed anew, so single segments show what followers of a train get.
    const each = Array.from({ length: 5 }, (_, i) => tcp(900, { sequence: 30_000 + i * 2000 }));
    const apart = b.receive(a.send(each.map((segment) => toVip(segment))));
    expect(apart.map((sent) => hex(finished(sent)))).toEqual(
      each.map((segment) => hex(frame({ ...outgoing(0, segment), checksum: "full" }))),
    );
    expect(b.engine.drops()).toEqual({});
  });

  it("are believed only of TCP and UDP", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    const cipher = a.engine.cipher!;
    a.engine.cipher = (memory, ring, count) => {
      const content = memory.getUint32(ring + AEAD_OFFSET, true);
      memory.setUint8(content + 8 + 7, UNDERSTANDS | UNFINISHED);
      return cipher(memory, ring, count);
    };
    const icmp = frame({ ...outgoing(0, tcp(30)), checksum: "full" });
    icmp[14 + 9] = 1;
    const fragment = frame({ ...outgoing(0, tcp(30)), checksum: "full" });
    fragment[14 + 7] = 9;
    for (const bytes of [icmp, fragment]) {
      new DataView(bytes.buffer).setUint16(24, 0);
      const [received] = b.receive(a.send([{ port: TAP, frame: bytes }]));
      expect([received!.vnet.flags, hex(received!.frame)]).toEqual([0, hex(bytes)]);
    }
  });

  const traffic = fc.array(
    fc.record({
      flow: fc.nat(3),
      size: fc.constantFrom(0, 1, 40, 40, 700, 700, 700, 1300),
      segments: fc.constantFrom(1, 1, 1, 2, 9, 40),
      isPushed: fc.boolean(),
      /** A sandbox may write finished checksums, right and wrong ones, and UDP without one. */
      checksum: fc.constantFrom("partial", "partial", "partial", "partial", "full", "none", "wrong"),
      isGap: fc.boolean(),
      tos: fc.constantFrom(0, 0, 0, 2, 3),
    }),
    { minLength: 1, maxLength: 40 },
  );

  it("change nothing of what sandboxes get, with any traffic", async () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    const [oldA, oldB] = [new Host(build, 0, false), new Host(build, 1, false)];
    greet(a, b);
    greet(oldA, oldB);
    const sequences = [1, 1, 1, 1];
    await fc.assert(
      fc.property(traffic, (plan) => {
        const inputs = plan.map(({ flow, size, segments, isPushed, checksum, isGap, tos }, i) => {
          const isSuper = size > 1 && segments > 1;
          const length = isSuper ? size * segments - (i % 2) : size;
          if (isGap) sequences[flow]! += 11;
          const segment: Segment = {
            ...({ family: flow < 2 ? 4 : 6, protocol: flow % 2 === 0 ? "tcp" : "udp", sourcePort: 3000 + flow, tos } as const),
            ...{ sequence: sequences[flow]! >>> 0, identification: i, flags: isPushed ? ACK | PSH : ACK, payload: pattern(length, i + 1) },
            checksum: isSuper ? "partial" : checksum === "none" && flow % 2 === 0 ? "full" : checksum,
          };
          sequences[flow]! += length;
          return input(0, segment, isSuper ? size : 0);
        });
        // Merging may differ, because a wrong or missing checksum ends an aggregate. What a kernel makes of the frames may not.
        const flows = (sent: readonly Sent[]): string[][] =>
          [0, 1, 2, 3].map((flow) =>
            sent
              .flatMap(({ bytes }) => expand(bytes))
              .filter((one) => portOf(one) === 3000 + flow)
              .map(hex),
          );
        const [received, expected] = [b.receive(a.send(inputs)), oldB.receive(oldA.send(inputs))];
        expect(flows(received)).toEqual(flows(expected));
        expect(flows(received).flat().length).toBeGreaterThanOrEqual(plan.length);
        for (const one of received)
          if (one.vnet.gsoType === 0) expect([one.vnet.flags, hex(finished(one))]).toEqual([one.vnet.flags, hex(expand(one.bytes)[0]!)]);
        expect([a, b, oldA, oldB].map(({ engine }) => engine.lawDifference())).toEqual([0, 0, 0, 0]);
        expect(b.engine.drops()).toEqual({});
      }),
      { numRuns: RUNS },
    );
  });
});

/** The source port of a TCP or UDP frame. */
function portOf(bytes: Uint8Array): number {
  const { l4 } = layout({ family: bytes[14]! >> 4 === 4 ? 4 : 6, protocol: "udp", payload: new Uint8Array() });
  return (bytes[l4]! << 8) | bytes[l4 + 1]!;
}
