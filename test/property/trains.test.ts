// A train of packets with the same headers crosses the graph as one, and each of them must leave as if it had been alone. Captures and traces
// see each packet by itself, so an engine with a capture (of no port) is the model: both get the same random trains, to members of a service, to
// sandboxes, to nobody.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { gatewayMac } from "../../src/datapath/declarations.ts";
import { BACKEND_LENGTH, PORT_LENGTH } from "../../wasm/shared/abi.ts";
import { BACKENDS, PORTS } from "../../wasm/shared/layout.ts";
import { CLIENT, type Family, GATEWAY, I, Mesh, memberAddress, memberMac, packet, VIP } from "../support/engine/mesh.ts";
import { ACK, ethernet, pattern, SYN, tcp, udp, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, type Engine, type Input, type Sent } from "../support/engine/wasm.ts";

const RUNS = Number(process.env.WEFT_PROPERTY_RUNS ?? 60);
const [FIN, RST, PSH, ECE] = [1, 4, 8, 64];
/** The host under test, and the other one. */
const [HERE, THERE] = [2, 1];
const UNDERLAY = 3;
const MEMBER = 20;
/** A sandbox in the VIP's network, which has no MAC of its own there: everything unknown is flooded to it. */
const STATION = 30;
const OTHER_VNI = 8;

const trains = fc.array(
  fc.record({
    family: fc.constantFrom<Family>(4, 6),
    to: fc.constantFrom("member", "member", "member", "client", "station", "nobody", "everybody", "no network"),
    protocol: fc.constantFrom("tcp", "tcp", "udp"),
    port: fc.integer({ min: 1000, max: 1100 }),
    size: fc.constantFrom(0, 5, 40, 1200),
    packets: fc.integer({ min: 1, max: 9 }),
    /** What is different in one of the packets. */
    odd: fc.constantFrom(...["nothing", "nothing", "length", "sequence", "checksum", "unfinished", "tos", "ttl", "port", "MAC", "options"]),
    oddAt: fc.nat(8),
    flags: fc.constantFrom(ACK, ACK, ACK, ACK | PSH, ACK | FIN, ACK | ECE, SYN, RST),
    oddFlags: fc.constantFrom(ACK, ACK | PSH, ACK | FIN, SYN, RST, RST),
    ecn: fc.nat(3),
    outerEcn: fc.nat(3),
  }),
  { minLength: 1, maxLength: 12 },
);
type Train = typeof trains extends fc.Arbitrary<(infer T)[]> ? T : never;

function datagram(train: Train, n: number): Uint8Array {
  const { family, to, size, flags, oddFlags } = train;
  const odd = n === train.oddAt ? train.odd : "nothing";
  const isAnswer = to === "client";
  const [source, destination] = [train.port + (odd === "port" ? 1 : 0), 80];
  const ports = isAnswer ? { source: destination, destination: source } : { source, destination };
  const checksum = odd === "checksum" ? ("wrong" as const) : odd === "unfinished" ? ("partial" as const) : ("full" as const);
  const payload = pattern(odd === "length" ? size >> 1 : size, n);
  const sequence = 1 + n * size + (odd === "sequence" ? 9 : 0);
  const options = new Uint8Array(odd === "options" ? 4 : 0).fill(1);
  const l4 =
    train.protocol === "udp"
      ? udp({ ...ports, checksum }, payload)
      : tcp({ ...ports, checksum, sequence, options, flags: n === train.oddAt ? oddFlags : flags }, payload);
  const tos = train.ecn | (odd === "tos" ? 8 : 0);
  const life = odd === "ttl" ? 9 : 64;
  const fields = family === 4 ? { tos, ttl: life, id: n } : { trafficClass: tos, hopLimit: life };
  const from = isAnswer ? VIP[family] : CLIENT[family];
  const at = to === "member" ? VIP[family] : isAnswer ? CLIENT[family] : memberAddress(family, STATION);
  const macs: Record<string, string> = { station: memberMac(STATION), nobody: memberMac(99), everybody: "ff:ff:ff:ff:ff:ff" };
  const sender = odd === "MAC" ? memberMac(98) : gatewayMac(THERE);
  const frame = ethernet({ source: sender, destination: macs[to] ?? gatewayMac(HERE) }, packet(family, from, at, l4, fields));
  return vxlan(to === "no network" ? OTHER_VNI : 7, frame);
}

/** The datagrams of a train as the kernel hands them over: those of one length in one buffer. */
function inputs(train: Train): Input[] {
  const datagrams = Array.from({ length: train.packets }, (_, n) => datagram(train, n));
  const rest = { port: UNDERLAY, from: `192.0.2.${THERE}`, tos: train.outerEcn };
  const isEven = datagrams.every(({ length }) => length === datagrams[0]!.length);
  return isEven ? [{ ...rest, datagrams }] : datagrams.map((one) => ({ ...rest, datagrams: [one] }));
}

function host(build: (typeof BUILDS)[number]): Engine {
  const engine = new Mesh(build, { [THERE]: [21], [HERE]: [MEMBER] }).engine(HERE);
  engine.tap(STATION, I);
  engine.pin(I, memberMac(STATION), { port: STATION });
  return engine;
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
/** What reached sandboxes and the kernel, in order. Senders are told of a dropped train once, so what goes back to them may differ. */
const arrived = (sent: readonly Sent[]): unknown[] =>
  sent.filter(({ port }) => port !== UNDERLAY).map(({ port, packets, bytes }) => [port, packets, hex(bytes)]);
/** What the members and the TAPs have got. */
const counts = ({ bytes }: Engine): string[] => [
  hex(bytes.slice(BACKENDS, BACKENDS + 256 * BACKEND_LENGTH)),
  ...[GATEWAY, MEMBER, STATION].map((port) => hex(bytes.slice(PORTS + port * PORT_LENGTH, PORTS + (port + 1) * PORT_LENGTH))),
];

describe.each(BUILDS)("trains (%s)", (build) => {
  it("leave as if each packet had been alone", async () => {
    const [engine, model] = [host(build), host(build)];
    model.exports.captureSet(0, 64);
    await fc.assert(
      fc.property(trains, (batch) => {
        const all = batch.flatMap(inputs);
        const [sent, expected] = [engine.run(all), model.run(all)];
        expect(arrived(sent)).toEqual(arrived(expected));
        expect(engine.drops()).toEqual(model.drops());
        expect(counts(engine)).toEqual(counts(model));
        expect(engine.lawDifference()).toBe(0);
      }),
      { numRuns: RUNS },
    );
  });
});
