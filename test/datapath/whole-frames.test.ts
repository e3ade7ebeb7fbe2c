// TCP between two Wefts, whose super-frames aren't cut into VXLAN datagrams. The underlay between them is a list of datagrams here: it joins
// and separates them as NICs do, and loses some. What a sandbox gets is compared with what was sent, byte by byte.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import * as abi from "../../wasm/shared/abi.ts";
import { CAPTURE_DATAGRAM_HEADER_LENGTH } from "../../wasm/shared/abi.ts";
import { CAPTURE_RING } from "../../wasm/shared/layout.ts";
import { ACK, CWR, concat, cut, expand, FIN, frame, layout, PSH, pattern, type Segment, vnetHeader } from "../support/engine/oracle.ts";
import { icmp, ipv4, u16, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine, type Sent, type TapInput, type UnderlayInput } from "../support/engine/wasm.ts";

const RUNS = Number(process.env.WEFT_PROPERTY_RUNS ?? 60);
const [DOMAIN, VNI] = [1, 0xabcdef];
const [UNDERLAY, TAP, MACHINE, SERVICE, ERRORS] = [1, 2, 3, 4, 5];
const ADDRESSES = ["192.0.2.1", "192.0.2.2"] as const;
/** Last bytes of MACs, by host. */
const TAPS = [2, 0x20] as const;
const MACHINES = [4, 0x40] as const;
const SIZE = 1398;
const VXLAN_FLAG = 0x08;

const macOf = (last: number): string => `02:00:00:00:00:${last.toString(16).padStart(2, "0")}`;
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const isVxlan = (datagram: Uint8Array): boolean => datagram[0] === VXLAN_FLAG;
const isAllVxlan = (datagrams: readonly Uint8Array[]): boolean => datagrams.length > 0 && datagrams.every(isVxlan);

/** Returns the forms in which the datagrams carry traffic, each once. Questions and answers don't count. */
const formsOf = (datagrams: readonly Uint8Array[]): string[] => [
  ...new Set(datagrams.filter((one) => one.length !== 16).map((one) => (isVxlan(one) ? "VXLAN" : "whole"))),
];

type Side = 0 | 1;

class Host {
  readonly engine: Engine;
  readonly at: Side;
  #second = 0;

  constructor(build: Build, at: Side, wholeFrames = true) {
    this.at = at;
    const engine = new Engine(build);
    this.engine = engine;
    engine.exports.wholeFramesSet(wholeFrames ? 1 : 0);
    engine.domain(DOMAIN, { vni: VNI, flags: abi.DOMAIN_FLAG_LEARNING, mtuBytes: 1500 });
    engine.underlay(UNDERLAY);
    engine.pathMtu(ERRORS, abi.PORT_FLAG_IPV4_HEADER);
    engine.tap(TAP, DOMAIN);
    engine.machine(MACHINE, DOMAIN, SERVICE, 1450);
    engine.vtep(1, ADDRESSES[1 - at]!, UNDERLAY, [DOMAIN]);
    engine.pin(DOMAIN, macOf(TAPS[at]), { port: TAP });
    engine.pin(DOMAIN, macOf(MACHINES[at]), { port: MACHINE });
    for (const macs of [TAPS, MACHINES]) engine.pin(DOMAIN, macOf(macs[1 - at]!), { vtep: 1 });
  }

  pass(seconds: number): void {
    for (let i = 0; i < seconds; i++) this.engine.exports.tick(++this.#second * 1000);
  }

  /** Sends from the sandbox. Returns the datagrams on the underlay. */
  send(segment: Segment, size = SIZE): Uint8Array[] {
    return this.engine.run([input(this.at, segment, size)]).flatMap(({ datagrams }) => datagrams.map((one) => one.slice()));
  }

  /** Receives datagrams that the kernel has joined to these groups. */
  receive(groups: readonly (readonly Uint8Array[])[], fromPort = 50_000): Sent[] {
    return this.engine.run(
      groups.map((datagrams): UnderlayInput => ({ port: UNDERLAY, from: ADDRESSES[1 - this.at]!, fromPort, datagrams })),
    );
  }

  get state(): unknown {
    return [this.engine.lawDifference(), this.engine.drops()];
  }
}

const outgoing = (from: Side, segment: Segment): Segment => ({
  sourceMac: TAPS[from],
  destinationMac: TAPS[1 - from]!,
  checksum: "partial",
  ...segment,
});

function input(from: Side, segment: Segment, size = 0): TapInput {
  const whole = outgoing(from, segment);
  return { port: TAP, frame: frame(whole), bytes: concat(vnetHeader(whole, size), frame(whole)) };
}

const tcp = (payload: number, more: Partial<Segment> = {}): Segment => ({
  family: 4,
  protocol: "tcp",
  payload: pattern(payload),
  ...more,
});

/** Groups of datagrams as UDP_GRO makes them: all of one length, but for a shorter last one. */
function joined(datagrams: readonly Uint8Array[]): Uint8Array[][] {
  const groups: Uint8Array[][] = [];
  for (const one of datagrams) {
    const group = groups.at(-1);
    const last = group?.at(-1);
    const fits = last !== undefined && group!.length < 64 && last.length === group![0]!.length && one.length <= last.length;
    if (fits) group!.push(one);
    else groups.push([one]);
  }
  return groups;
}

/** Two hosts that have agreed on whole frames. */
function agreed(build: Build): [Host, Host] {
  const [a, b] = [new Host(build, 0), new Host(build, 1)];
  const answers = b.receive(joined(a.send(tcp(5000)))).flatMap(({ datagrams }) => datagrams);
  a.receive(answers.map((one) => [one.slice()]));
  return [a, b];
}

describe.each(BUILDS)("whole frames (%s)", (build) => {
  it("are sent once the other host has said that it accepts them, and only for some seconds after that", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    const large = tcp(40_000);
    const before = a.send(large);
    const questions = before.filter((one) => !isVxlan(one));
    expect(questions.map((one) => one.length)).toEqual([16]);
    expect(before.filter(isVxlan).map((one) => hex(one.subarray(8)))).toEqual(cut(outgoing(0, large), SIZE).map(hex));

    const sent = b.receive(joined(before));
    const answers = sent.flatMap(({ datagrams }) => datagrams);
    expect(answers.map((one) => one.length)).toEqual([16]);
    expect(sent.filter(({ port }) => port === UNDERLAY).map(({ destinationPort }) => destinationPort)).toEqual([4789]);
    a.receive([answers]);
    const after = a.send(large);
    expect(formsOf(after)).toEqual(["whole"]);
    expect(after.map((one) => one.length).slice(0, -1)).toEqual(Array.from({ length: after.length - 1 }, () => 8 + 54 + SIZE));
    expect(b.receive(joined(after)).map(({ bytes }) => hex(bytes))).toEqual([hex(input(0, large, SIZE).bytes!)]);
    expect(a.engine.counter("whole-frames")).toBe(1);

    // The next question gets no answer.
    a.pass(1);
    const now = a.send(large);
    expect(now.filter((one) => one.length === 16)).toHaveLength(1);
    expect(formsOf(now)).toEqual(["whole"]);
    a.pass(1);
    expect(formsOf(a.send(large))).toEqual(["VXLAN"]);
    expect([a.state, b.state]).toEqual([
      [0, { agreement: 1 }],
      [0, { agreement: 1 }],
    ]);
  });

  it("are asked for each second, and each ten seconds without an answer", () => {
    const a = new Host(build, 0);
    const asked: number[] = [];
    for (let second = 0; second <= 35; second++) {
      if (a.send(tcp(5000)).some((one) => one.length === 16)) asked.push(second);
      a.pass(1);
    }
    expect(asked).toEqual([0, 1, 11, 21, 31]);
  });

  it.each([
    ["the sender", false, true],
    ["the receiver", true, false],
  ])("are never used if %s has them switched off", (_, aHas, bHas) => {
    const [a, b] = [new Host(build, 0, aHas), new Host(build, 1, bHas)];
    for (let second = 0; second < 3; second++) {
      const sent = a.send(tcp(5000));
      expect(formsOf(sent)).toEqual(["VXLAN"]);
      const answers = b.receive(joined(sent)).filter(({ port }) => port === UNDERLAY);
      expect(answers).toEqual([]);
      a.pass(1);
    }
  });

  it("need an answer to the last question, from the host that was asked", () => {
    const [a, b] = [new Host(build, 0), new Host(build, 1)];
    const [answer] = b.receive(joined(a.send(tcp(5000)))).flatMap(({ datagrams }) => datagrams);
    const forged = answer!.slice();
    forged[15]! ^= 1;
    a.receive([[forged]]);
    // What a program in the sandbox knows: its segment's sequence number and acknowledgement.
    const segment = frame(outgoing(0, tcp(5000)));
    a.receive([[concat(answer!.subarray(0, 8), segment.subarray(14 + 20 + 4, 14 + 20 + 12))]]);
    a.engine.run([{ port: UNDERLAY, from: "192.0.2.77", datagrams: [answer!] }]);
    expect(isAllVxlan(a.send(tcp(5000)))).toBe(true);
    a.receive([[answer!]]);
    expect(formsOf(a.send(tcp(5000)))).toEqual(["whole"]);
    // Another host has got the address.
    a.engine.vtep(1, "192.0.2.3", UNDERLAY, [DOMAIN]);
    expect(formsOf(a.send(tcp(5000)))).toEqual(["VXLAN"]);
  });

  const frames = fc.record({
    family: fc.constantFrom(4 as const, 6 as const),
    vlan: fc.option(fc.nat(0xfff)),
    size: fc.integer({ min: 512, max: 1398 }),
    payload: fc.integer({ min: 1400, max: 65_300 }),
    sequence: fc.nat(0xffffffff),
    options: fc.nat(10),
    flags: fc.constantFrom(ACK, ACK | PSH, ACK | FIN, ACK | CWR | PSH),
  });

  /** How many bytes of payload are in pieces that can't be used: lost ones, and all pieces of a message whose first one is lost. */
  function unusable(datagrams: readonly Uint8Array[], lost: ReadonlySet<Uint8Array>, headers: number): number {
    let bytes = 0;
    let isWhole = true;
    for (const one of datagrams) {
      const isFirst = one[3] === 0;
      if (isFirst) isWhole = !lost.has(one);
      if (!isWhole || lost.has(one)) bytes += one.length - (isFirst ? 8 + 8 * one[7]! + headers : 0);
    }
    return bytes;
  }

  it("arrive as they were sent, however the kernel joins their datagrams, and but for those that are lost", async () => {
    const [a, b] = agreed(build);
    await fc.assert(
      fc.property(
        fc.array(frames, { minLength: 1, maxLength: 3 }),
        fc.iterator(fc.nat(99), { minLength: Infinity }),
        fc.constantFrom(0, 0, 5, 30),
        (plans, dice, lossPercent) => {
          const roll = (): number => dice.next().value ?? 0;
          const sent = plans.map(({ vlan, options, payload, size, ...rest }, i) => {
            const segment = tcp(payload, {
              ...rest,
              ...(vlan === null ? {} : { vlan }),
              options: Uint8Array.from({ length: options * 4 }, () => 1),
              payload: pattern(payload, i + 1),
              sourcePort: 1000 + i,
            });
            return { segment, size, datagrams: a.send(segment, size) };
          });
          const all = sent.flatMap(({ datagrams }) => datagrams);
          const lost = new Set(all.filter(() => roll() < lossPercent));
          const groups = joined(all.filter((one) => !lost.has(one))).flatMap((group) => {
            const at = 1 + (roll() % group.length);
            return roll() < 50 || at === group.length ? [group] : [group.slice(0, at), group.slice(at)];
          });
          const received = b.receive(groups);
          for (const { segment, size, datagrams } of sent) {
            const { l4, payload: headers } = layout(segment);
            const portOf = (frame: Uint8Array): number => new DataView(frame.buffer, frame.byteOffset).getUint16(l4);
            const isTagged = (frame: Uint8Array): boolean => frame[12] === 0x81;
            const own = received.filter(
              ({ frame }) =>
                isTagged(frame) === (segment.vlan !== undefined) &&
                frame[l4 - (segment.family === 4 ? 20 : 40)]! >> 4 === segment.family &&
                portOf(frame) === segment.sourcePort,
            );
            // More than 63 segments go in two messages.
            if (!datagrams.some((one) => lost.has(one)) && datagrams.length === datagrams[0]![7]) {
              expect(own.map((one) => hex(one.bytes))).toEqual([hex(input(0, segment, size).bytes!)]);
            }
            const arrived = new Uint8Array(segment.payload.length);
            for (const one of own.flatMap(({ bytes }) => expand(bytes))) {
              const from = (new DataView(one.buffer, one.byteOffset).getUint32(l4 + 4) - segment.sequence!) >>> 0;
              const bytes = one.subarray(headers);
              expect(hex(bytes)).toBe(hex(segment.payload.subarray(from, from + bytes.length)));
              expect(bytes.length).toBeLessThanOrEqual(size);
              const ends = (from === 0 ? CWR : 0) | (from + bytes.length === arrived.length ? FIN | PSH : 0);
              expect(one[l4 + 13]).toBe(segment.flags! & (ACK | ends));
              arrived.fill(1, from, from + bytes.length);
            }
            expect(arrived.filter((one) => one === 0)).toHaveLength(unusable(datagrams, lost, headers));
          }
          expect([a.engine.lawDifference(), b.engine.lawDifference(), a.engine.drops()]).toEqual([0, 0, { agreement: 1 }]);
          expect(Object.keys(b.engine.drops()).filter((name) => name !== "agreement" && name !== "beginning-lost")).toEqual([]);
        },
      ),
      { numRuns: RUNS },
    );
  });

  it("are not completed after another one has begun", () => {
    const [a, b] = agreed(build);
    const [first, ...rest] = a.send(tcp(20_000));
    expect(b.receive([[first!]])).toHaveLength(1);
    const whole = a.send(tcp(20_000, { payload: pattern(20_000, 9) }));
    expect(b.receive(joined(whole))).toHaveLength(1);
    expect(b.receive(joined(rest))).toEqual([]);
    expect(b.engine.drops()).toEqual({ agreement: 1, "beginning-lost": 1 });
  });

  it("reach a virtual machine as segments with checksums", () => {
    const [a, b] = agreed(build);
    for (const family of [4, 6] as const) {
      const segment = tcp(20_000, { family, destinationMac: MACHINES[1] });
      const frames = b.receive(joined(a.send(segment, 1300))).flatMap(({ datagrams }) => datagrams);
      expect(frames.map(hex)).toEqual(cut(outgoing(0, segment), 1300).map(hex));
    }
  });

  it("aren't used for what they don't fit: UDP, small segments, IPv4 options, extension headers", () => {
    const [a, b] = agreed(build);
    const others: [Segment, number][] = [
      [tcp(5000, { protocol: "udp" }), 1300],
      [tcp(5000), 511],
      [tcp(5000, { ipOptions: Uint8Array.of(1, 1, 1, 1) }), 1300],
      [tcp(5000, { family: 6, extension: new Uint8Array(8) }), 1300],
    ];
    for (const [segment, size] of others) {
      const sent = a.send(segment, size);
      expect(isAllVxlan(sent)).toBe(true);
      expect(b.receive(joined(sent)).length).toBeGreaterThan(0);
    }
  });

  it("end while either host captures its underlay", () => {
    const [a, b] = agreed(build);
    a.engine.exports.captureSet(1, 2000);
    expect(isAllVxlan(a.send(tcp(5000)))).toBe(true);
    a.engine.exports.captureSet(0, 0);
    b.engine.exports.captureClear();
    b.engine.exports.captureSet(1, 2000);
    const pieces = a.send(tcp(5000));
    expect(formsOf(pieces)).toEqual(["whole"]);
    b.receive(joined(pieces));
    // What arrives until then is captured as it is on the wire.
    const record = b.engine.bytes.subarray(CAPTURE_RING + CAPTURE_DATAGRAM_HEADER_LENGTH);
    expect(hex(record.subarray(0, pieces[0]!.length))).toBe(hex(pieces[0]!));
    for (let second = 0; second < 2; second++) {
      a.pass(1);
      expect(b.receive(joined(a.send(tcp(5000)))).filter(({ port }) => port === UNDERLAY)).toEqual([]);
    }
    expect(isAllVxlan(a.send(tcp(5000)))).toBe(true);
  });

  /** A router can't forward the datagram. */
  function tooBig(a: Host, datagram: Uint8Array): void {
    const quoted = ipv4({ source: ADDRESSES[0], destination: ADDRESSES[1] }, udp({ source: 50_000, destination: 4789 }, datagram)).bytes;
    const message = icmp(3, 4, concat(u16(0), u16(1400), quoted.subarray(0, 500)));
    const { bytes } = ipv4({ source: "198.51.100.1", destination: ADDRESSES[0] }, message);
    a.engine.run([{ port: ERRORS, datagrams: [bytes], from: "198.51.100.1", fromPort: 0 }]);
  }

  it("end for some seconds if nothing proves that a path is narrow", () => {
    const [a, b] = agreed(build);
    const large = tcp(20_000);
    tooBig(a, a.send(large)[0]!);
    expect(isAllVxlan(a.send(large))).toBe(true);
    a.pass(11);
    a.receive(b.receive(joined(a.send(large))).flatMap(({ port, datagrams }) => (port === UNDERLAY ? [datagrams] : [])));
    expect(formsOf(a.send(large))).toEqual(["whole"]);
  });

  it("end when a router calls the path narrow, so that its next error can be believed", () => {
    const [a] = agreed(build);
    const large = tcp(20_000);
    tooBig(a, a.send(large)[0]!);
    expect(a.engine.drops()).toEqual({ agreement: 1, "path-mtu-unproven": 1 });
    const next = a.send(large);
    expect(isAllVxlan(next)).toBe(true);
    tooBig(a, next[0]!);
    expect(a.engine.drops()).toEqual({ agreement: 1, "path-mtu-unproven": 1, "path-mtu-learned": 1 });
  });

  it("survive any damage to their datagrams", async () => {
    const [a, b] = agreed(build);
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(63), fc.nat(40), fc.nat(255)), { minLength: 1, maxLength: 8 }),
        fc.nat(1480),
        (damage, cutAt) => {
          const datagrams = a.send(tcp(40_000));
          for (const [at, byte, value] of damage) datagrams[at % datagrams.length]![byte] = value;
          b.receive(joined(datagrams));
          b.receive(datagrams.slice(0, 3).map((one) => [one.subarray(0, cutAt)]));
          expect(b.engine.lawDifference()).toBe(0);
        },
      ),
      { numRuns: RUNS * 5 },
    );
  });
});
