// The TCP segments of a train from an encrypted network are merged without a look at most of their headers (wasm/offload/merge-train.ts).
// The sandbox must get the same bytes as from an engine with a capture (of no port), which makes no trains and so checks each segment.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { PORT_LENGTH } from "../../wasm/shared/abi.ts";
import { PORTS } from "../../wasm/shared/layout.ts";
import { DOMAIN, greet, Host, input, macOf, TAP, TAPS, tcp } from "../support/engine/esp-engines.ts";
import { ACK, ECE, PSH, pattern, type Segment, SYN } from "../support/engine/oracle.ts";
import { BUILDS, type Build, type Sent, type TapInput } from "../support/engine/wasm.ts";

const RUNS = Number(process.env.WEFT_PROPERTY_RUNS ?? 60);
const VIP = 9;
/** Positions in a frame with its virtio-net header. */
const [DESTINATION_MAC, IPV4_CHECKSUM] = [10, 34];
const OPTIONS = Uint8Array.of(1, 1, 8, 10, 0, 0, 0, 1, 0, 0, 0, 2);

/** What may be different in one segment of a train. */
const ODD = {
  nothing: () => ({}),
  sequence: ({ sequence = 0 }) => ({ sequence: (sequence + 1) >>> 0 }),
  acknowledgment: () => ({ acknowledgment: 78 }),
  window: () => ({ window: 502 }),
  urgent: () => ({ urgent: 1 }),
  push: () => ({ flags: ACK | PSH }),
  congestion: () => ({ flags: ACK | ECE }),
  "first option": ({ options }) => ({ options: options?.with(0, 0) ?? OPTIONS }),
  "last option": ({ options }) => ({ options: options?.with(11, 3) ?? OPTIONS }),
  identification: ({ identification = 0 }) => ({ identification: (identification + 1) & 0xffff }),
  length: ({ payload }) => ({ payload: payload.subarray(1) }),
  ttl: () => ({ ttl: 9 }),
  "TCP checksum": () => ({ checksum: "wrong" }),
  "IP checksum": () => ({}),
} satisfies Record<string, (segment: Segment) => Partial<Segment>>;

interface Train {
  readonly to: "IPv4" | "IPv6" | "service";
  readonly size: number;
  readonly segments: number;
  readonly hasOptions: boolean;
  /** Of IPv4's identification. */
  readonly step: number;
  readonly odd: keyof typeof ODD;
  readonly oddAt: number;
  /** How many segments in a row are odd in the same way. */
  readonly odds: number;
}

const ODDS = Object.keys(ODD) as Train["odd"][];
const trains = fc.array(
  fc.record<Train>({
    to: fc.constantFrom("IPv4", "IPv6", "service"),
    size: fc.constantFrom(1, 128, 129, 1300),
    segments: fc.integer({ min: 1, max: 80 }),
    hasOptions: fc.boolean(),
    step: fc.constantFrom(0, 1, 1, 2),
    odd: fc.constantFrom(...ODDS),
    oddAt: fc.oneof(fc.nat(8), fc.nat(66)),
    odds: fc.constantFrom(1, 1, 2, 5),
  }),
  { minLength: 1, maxLength: 3 },
);

function toService(segment: Segment): TapInput {
  const bytes = input(0, { ...segment, destination: VIP }).bytes!;
  bytes.set(Buffer.from(VIP_MAC.replaceAll(":", ""), "hex"), DESTINATION_MAC);
  return { port: TAP, frame: bytes.subarray(DESTINATION_MAC), bytes };
}

/** Sequence numbers and identifications wrap within the train. */
function segmentsOf({ to, size, segments, hasOptions, step, odd, oddAt, odds }: Train): TapInput[] {
  return Array.from({ length: segments }, (_, n) => {
    const usual = tcp(0, {
      ...{ family: to === "IPv6" ? 6 : 4, sourcePort: to === "service" ? 40001 : 40000, payload: pattern(size, n + 1) },
      ...{ sequence: ((n - 4) * size) >>> 0, identification: ((n - 4) * step) & 0xffff, ...(hasOptions ? { options: OPTIONS } : {}) },
    });
    const isOdd = n >= oddAt && n < oddAt + odds;
    const segment = isOdd ? { ...usual, ...ODD[odd](usual) } : usual;
    const one = to === "service" ? toService(segment) : input(0, segment);
    if (isOdd && odd === "IP checksum" && to !== "IPv6") one.bytes![IPV4_CHECKSUM]! ^= 1;
    return one;
  });
}

/** Returns a function that sends trains to an engine and its model, and checks that both do the same. That returns what was delivered. */
function comparison(build: Build): (batch: readonly Train[]) => Sent[] {
  const [sender, engine, model] = [new Host(build, 0), new Host(build, 1), new Host(build, 1)] as const;
  model.engine.exports.captureSet(0, 64);
  sender.engine.pin(DOMAIN, VIP_MAC, { vtep: 1 });
  greet(sender, engine);
  model.send([input(1, tcp(10))]);
  const opening = sender.send([toService(tcp(0, { sourcePort: 40001, flags: SYN }))]);
  for (const host of [engine, model]) {
    host.engine.vip(1, DOMAIN, `10.0.0.${VIP}`);
    host.engine.neighbor(DOMAIN, `10.0.0.${VIP}`, VIP_MAC);
    host.engine.backend(1, 1, "10.0.0.2", macOf(TAPS[1]));
    host.receive(opening);
  }
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
  const result = ({ engine }: Host, sent: readonly Sent[]): unknown => ({
    frames: sent.map(({ port, packets, bytes }) => [port, packets, hex(bytes)]),
    counters: hex(engine.bytes.subarray(PORTS + TAP * PORT_LENGTH, PORTS + (TAP + 1) * PORT_LENGTH)),
    drops: engine.drops(),
  });
  return (batch) => {
    const encrypted = sender.send(batch.flatMap(segmentsOf));
    const delivered = engine.receive(encrypted);
    expect(result(engine, delivered)).toEqual(result(model, model.receive(encrypted)));
    expect(engine.engine.lawDifference()).toBe(0);
    return delivered;
  };
}

describe.each(BUILDS)("trains from an encrypted network (%s)", (build) => {
  const usual: Train = { to: "IPv4", size: 1300, segments: 12, hasOptions: true, step: 1, odd: "nothing", oddAt: 6, odds: 3 };
  const lengths = (sent: readonly Sent[]): number[] => sent.map(({ packets }) => packets);

  it("become super-frames of at most 64 segments and 64 KB", () => {
    const send = comparison(build);
    for (const to of ["IPv4", "IPv6", "service"] as const) {
      expect(lengths(send([{ ...usual, to, segments: 80 }]))).toEqual([50, 30]);
      expect(lengths(send([{ ...usual, to, segments: 80, size: 129 }]))).toEqual([64, 16]);
    }
  });

  it("are split at a segment that differs", () => {
    const send = comparison(build);
    const first = Object.fromEntries(ODDS.map((odd) => [odd, lengths(send([{ ...usual, odd }]))[0]]));
    // A segment with PSH, or a shorter one, is the last of its super-frame.
    expect(first).toEqual({ ...Object.fromEntries(ODDS.map((odd) => [odd, 6])), nothing: 12, push: 7, length: 7 });
  });

  it("arrive as if each segment had been alone", async () => {
    const send = comparison(build);
    await fc.assert(
      fc.property(trains, (batch) => void send(batch)),
      { numRuns: RUNS },
    );
  });
});
