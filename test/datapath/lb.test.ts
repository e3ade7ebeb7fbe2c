// Load balancing in the engine. A frame to a VIP must be the frame that the independent builder makes for the member's address, checksums
// included, and the answer the one that it makes for the VIP's.
//
//   client 10.0.0.1 (port 1)    VIP 10.0.0.100, fd00::100    members 10.0.0.2 to .4 (ports 2 to 4)    gateway (port 9)
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { BACKEND_LENGTH, BACKEND_OPEN, FLOW_RECORD_LENGTH, VIP_FLAG_AFFINITY, WEIGHT_OF_SPARE } from "../../wasm/shared/abi.ts";
import { ARGUMENTS, BACKENDS, FLOW_LOG } from "../../wasm/shared/layout.ts";
import { FLOW_DATAGRAM_S, FLOW_TCP_S, MEMBER_SILENT_FLOWS } from "../../wasm/shared/limits.ts";
import {
  ACK,
  arp,
  arpRequest,
  type ChecksumKind,
  checksumFault,
  concat,
  ethernet,
  fragmentExtension,
  icmp,
  icmpv6,
  ipv4,
  ipv6,
  type L4,
  type Layer3,
  neighborSolicitation,
  pattern,
  rawL4,
  SYN,
  tcp,
  u16,
  u32,
  udp,
} from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine, type Sent, type VnetHeader } from "../support/engine/wasm.ts";

const mac = (port: number): string => `02:00:00:00:00:0${port}`;
const VIP = 100;
const MEMBERS = [2, 3, 4];
const FIN = 1;
const RST = 4;
const SCTP = 132;

type Family = 4 | 6;
const FAMILIES = [4, 6] as const;
const addressOf = (family: Family, host: number): string => (family === 4 ? `10.0.0.${host}` : `fd00::${host}`);

function packet(family: Family, from: number, to: number, payload: L4, rest: object = {}): Layer3 {
  const ends = { source: addressOf(family, from), destination: addressOf(family, to), ...rest };
  return family === 4 ? ipv4(ends, payload) : ipv6(ends, payload);
}

/** Backend `n` of the IPv4 VIP is member n, that of the IPv6 one has 10 more. */
const backendOf = (family: Family, member: number): number => (family === 4 ? member : member + 10);

function network(build: Build, members: readonly number[] = MEMBERS, flags = 0): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  for (const port of [1, ...MEMBERS, 9]) {
    engine.tap(port, 0);
    engine.pin(0, mac(port), { port });
  }
  for (const family of FAMILIES) {
    engine.vip(family, 0, addressOf(family, VIP), flags);
    engine.neighbor(0, addressOf(family, VIP), VIP_MAC);
    for (const member of members) engine.backend(backendOf(family, member), family, addressOf(family, member), mac(member));
  }
  return engine;
}

const toVip = (family: Family, payload: L4, rest: object = {}, from = 1): Uint8Array =>
  ethernet({ source: mac(from), destination: VIP_MAC }, packet(family, from, VIP, payload, rest));
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const frames = (sent: readonly Sent[]): [number, string][] => sent.map(({ port, frame }) => [port, hex(frame)]);

/** Sends a packet to the VIP and returns which member got it. */
function member(engine: Engine, family: Family, payload: L4, from = 1): number {
  const sent = engine.run([{ port: from, frame: toVip(family, payload, {}, from) }]);
  expect(sent).toHaveLength(1);
  return sent[0]!.port;
}

const open = (engine: Engine, backend: number): number => engine.view.getUint32(BACKENDS + backend * BACKEND_LENGTH + BACKEND_OPEN, true);

interface Case {
  readonly name: string;
  /** From port `source` to port `destination`. */
  readonly payload: (source: number, destination: number) => L4;
  readonly vnet?: (family: Family) => Partial<VnetHeader>;
}

const partial = (offset: number) => (family: Family) => ({
  flags: 1,
  checksumStart: family === 4 ? 34 : 54,
  checksumOffset: offset,
});
const tcpOf =
  (checksum: ChecksumKind, length: number) =>
  (source: number, destination: number): L4 =>
    tcp({ source, destination, checksum, sequence: 7 }, pattern(length));
const udpOf =
  (checksum: ChecksumKind, length: number) =>
  (source: number, destination: number): L4 =>
    udp({ source, destination, checksum }, pattern(length));

const CASES: readonly Case[] = [
  { name: "TCP", payload: tcpOf("full", 100) },
  { name: "TCP of odd length", payload: tcpOf("full", 101) },
  { name: "TCP with a partial checksum", payload: tcpOf("partial", 100), vnet: partial(16) },
  {
    name: "a super-frame of TCP",
    payload: tcpOf("partial", 60000),
    vnet: (family) => ({ ...partial(16)(family), gsoType: family === 4 ? 1 : 4, headerLength: family === 4 ? 54 : 74, gsoSize: 1400 }),
  },
  { name: "UDP", payload: udpOf("full", 33) },
  { name: "UDP with a partial checksum", payload: udpOf("partial", 33), vnet: partial(6) },
  { name: "UDP without a checksum", payload: udpOf("zero", 33) },
  { name: "SCTP", payload: (source, destination) => rawL4(SCTP, concat(u16(source), u16(destination), pattern(40))) },
  { name: "a protocol without ports", payload: () => rawL4(47, pattern(40)) },
];

describe.each(BUILDS)("lb (%s)", (build) => {
  describe.each(FAMILIES)("over IPv%i", (family) => {
    it.each(CASES)("translates $name there and back", ({ payload, vnet }) => {
      const engine = network(build);
      const header = vnet === undefined ? {} : { vnet: vnet(family) };
      const there = engine.run([{ port: 1, frame: toVip(family, payload(40000, 80)), ...header }]);
      const chosen = there[0]!.port;
      expect(MEMBERS).toContain(chosen);
      const expected = ethernet({ source: mac(1), destination: mac(chosen) }, packet(family, 1, chosen, payload(40000, 80)));
      expect(frames(there)).toEqual([[chosen, hex(expected)]]);

      const answer = ethernet({ source: mac(chosen), destination: mac(1) }, packet(family, chosen, 1, payload(80, 40000)));
      const back = engine.run([{ port: chosen, frame: answer, ...header }]);
      const fromVip = ethernet({ source: VIP_MAC, destination: mac(1) }, packet(family, VIP, 1, payload(80, 40000)));
      expect(frames(back)).toEqual([[1, hex(fromVip)]]);
      if (vnet !== undefined) expect([there[0]!.vnet, back[0]!.vnet]).toEqual([there[0]!.vnet, there[0]!.vnet]);
      expect(engine.drops()).toEqual({});
      expect(engine.lawDifference()).toBe(0);
    });

    it("keeps a wrong checksum wrong", () => {
      const engine = network(build);
      const [sent] = engine.run([{ port: 1, frame: toVip(family, tcpOf("wrong", 100)(40000, 80)) }]);
      expect(checksumFault(sent!.frame)).toBe("protocol 6 checksum");
    });

    it("sends all packets of a flow to one member, whatever happens to the others", () => {
      const engine = network(build);
      const flows = Array.from({ length: 50 }, (_, n) => tcp({ source: 1000 + n, destination: 80 }));
      const before = flows.map((flow) => member(engine, family, flow));
      expect(new Set(before)).toEqual(new Set(MEMBERS));
      engine.backend(backendOf(family, 2), family, addressOf(family, 2), mac(2), 0);
      engine.tap(5, 0);
      engine.pin(0, mac(5), { port: 5 });
      engine.backend(backendOf(family, 5), family, addressOf(family, 5), mac(5));
      expect(flows.map((flow) => member(engine, family, flow))).toEqual(before);
      const later = Array.from({ length: 50 }, (_, n) => member(engine, family, tcp({ source: 2000 + n, destination: 80, flags: SYN })));
      expect(new Set(later)).toEqual(new Set([3, 4, 5]));
    });

    it("gives the flows of a member that is deleted to others", () => {
      const engine = network(build);
      const flows = Array.from({ length: 30 }, (_, n) => tcp({ source: 1000 + n, destination: 80 }));
      const before = flows.map((flow) => member(engine, family, flow));
      engine.exports.backendDelete(backendOf(family, 2));
      const after = flows.map((flow) => member(engine, family, flow));
      expect(after.filter((port, n) => before[n] !== 2 && port !== before[n])).toEqual([]);
      expect(after).not.toContain(2);
    });

    it("refuses what no member can take, and tells the client", () => {
      const engine = network(build, []);
      const frame = toVip(family, tcp({ source: 40000, destination: 80, flags: SYN }));
      const sent = engine.run([{ port: 1, frame }]);
      const quoted = concat(new Uint8Array(4), frame.subarray(14));
      const unreachable = family === 4 ? icmp(3, 3, quoted) : icmpv6(1, 4, quoted);
      const expected = ethernet(
        { source: VIP_MAC, destination: mac(1) },
        packet(family, VIP, 1, unreachable, family === 4 ? { dontFragment: true } : {}),
      );
      expect(frames(sent)).toEqual([[1, hex(expected)]]);
      expect(engine.drops()).toEqual({ "vip-without-members": 1 });
      expect(engine.lawDifference()).toBe(0);
    });

    it("resets connections whose service has no members any longer, or is gone", () => {
      const engine = network(build, [2]);
      const segment = tcp({ source: 40000, destination: 80, flags: ACK, sequence: 7, acknowledgment: 0x12345678 }, pattern(99));
      expect(member(engine, family, segment)).toBe(2);
      const reset = tcp({ source: 80, destination: 40000, flags: RST, sequence: 0x12345678, window: 0 });
      const expected = ethernet(
        { source: VIP_MAC, destination: mac(1) },
        packet(family, VIP, 1, reset, family === 4 ? { dontFragment: true } : {}),
      );
      engine.exports.backendDelete(backendOf(family, 2));
      expect(frames(engine.run([{ port: 1, frame: toVip(family, segment) }]))).toEqual([[1, hex(expected)]]);
      engine.exports.vipDelete(4);
      engine.exports.vipDelete(6);
      expect(frames(engine.run([{ port: 1, frame: toVip(family, segment) }]))).toEqual([[1, hex(expected)]]);
      // A reset causes none.
      expect(engine.run([{ port: 1, frame: toVip(family, tcp({ source: 40000, destination: 80, flags: RST | ACK })) }])).toEqual([]);
      expect(engine.drops()).toEqual({ "vip-without-members": 1, "vip-unknown": 2 });
      expect(engine.lawDifference()).toBe(0);
    });

    it("gives a datagram flow to another member when the first refuses it", () => {
      const engine = network(build);
      const request = udp({ source: 40000, destination: 53 }, pattern(20));
      const first = member(engine, family, request);
      const answer = packet(family, first, 1, udp({ source: 53, destination: 40000 }, pattern(20)));
      engine.run([{ port: first, frame: ethernet({ source: mac(first), destination: mac(1) }, answer) }]);
      engine.backend(backendOf(family, first), family, addressOf(family, first), mac(first), 0);
      // It may still answer, since it only gets no new flows.
      expect(member(engine, family, request)).toBe(first);
      const quoted = concat(u32(0), packet(family, 1, first, request).bytes);
      const refusal = packet(family, first, 1, family === 4 ? icmp(3, 3, quoted) : icmpv6(1, 4, quoted));
      engine.run([{ port: first, frame: ethernet({ source: mac(first), destination: mac(1) }, refusal) }]);
      expect(member(engine, family, request)).not.toBe(first);
    });

    it("answers a ping of the VIP itself, also without members", () => {
      const engine = network(build, []);
      const ping = (reply: boolean): L4 => (family === 4 ? icmp(reply ? 0 : 8, 0, pattern(60)) : icmpv6(reply ? 129 : 128, 0, pattern(60)));
      const sent = engine.run([{ port: 1, frame: toVip(family, ping(false)) }]);
      expect(frames(sent)).toEqual([[1, hex(ethernet({ source: VIP_MAC, destination: mac(1) }, packet(family, VIP, 1, ping(true))))]]);
      expect(engine.drops()).toEqual({});
    });

    it("lets a member call its own service and get itself", () => {
      const engine = network(build, [2]);
      const call = engine.run([{ port: 2, frame: toVip(family, tcp({ source: 40000, destination: 80, flags: SYN }), {}, 2) }]);
      const received = ethernet(
        { source: VIP_MAC, destination: mac(2) },
        packet(family, VIP, 2, tcp({ source: 40000, destination: 80, flags: SYN })),
      );
      expect(frames(call)).toEqual([[2, hex(received)]]);
      const answer = engine.run([{ port: 2, frame: toVip(family, tcp({ source: 80, destination: 40000 }), {}, 2) }]);
      const back = ethernet({ source: VIP_MAC, destination: mac(2) }, packet(family, VIP, 2, tcp({ source: 80, destination: 40000 })));
      expect(frames(answer)).toEqual([[2, hex(back)]]);
      expect(engine.drops()).toEqual({});
    });

    it("leaves answers to clients that talk to the member itself as they are", () => {
      const engine = network(build, [2]);
      const direct = (payload: L4): Sent[] =>
        engine.run([{ port: 1, frame: ethernet({ source: mac(1), destination: mac(2) }, packet(family, 1, 2, payload)) }]);
      const answer = (payload: L4): string => {
        const [sent] = engine.run([{ port: 2, frame: ethernet({ source: mac(2), destination: mac(1) }, packet(family, 2, 1, payload)) }]);
        return hex(sent!.frame);
      };
      const fromVip = (payload: L4): string => hex(ethernet({ source: VIP_MAC, destination: mac(1) }, packet(family, VIP, 1, payload)));
      const fromMember = (payload: L4): string => hex(ethernet({ source: mac(2), destination: mac(1) }, packet(family, 2, 1, payload)));

      // By UDP, an answer belongs to the last request.
      const [question, reply] = [udp({ source: 40000, destination: 53 }, pattern(9)), udp({ source: 53, destination: 40000 }, pattern(9))];
      member(engine, family, question);
      expect(answer(reply)).toBe(fromVip(reply));
      direct(question);
      expect(answer(reply)).toBe(fromMember(reply));
      member(engine, family, question);
      expect(answer(reply)).toBe(fromVip(reply));

      // By TCP, the member has one connection with these ports at a time.
      const toServer = (flags: number): L4 => tcp({ source: 40000, destination: 80, flags });
      const toClient = (flags: number): L4 => tcp({ source: 80, destination: 40000, flags });
      member(engine, family, toServer(SYN));
      expect(answer(toClient(SYN | ACK))).toBe(fromVip(toClient(SYN | ACK)));
      const [refusal] = direct(toServer(SYN));
      expect(refusal!.port).toBe(1);
      expect(engine.drops()).toEqual({ "vip-port-in-use": 1 });
      member(engine, family, toServer(FIN | ACK));
      expect(answer(toClient(FIN | ACK))).toBe(fromVip(toClient(FIN | ACK)));
      expect(direct(toServer(SYN)).map(({ port }) => port)).toEqual([2]);
      expect(answer(toClient(SYN | ACK))).toBe(fromMember(toClient(SYN | ACK)));
      expect(engine.lawDifference()).toBe(0);
    });

    it("translates errors with what they quote, in both directions", () => {
      const engine = network(build, [2]);
      const request = udp({ source: 40000, destination: 53 }, pattern(20));
      const response = udp({ source: 53, destination: 40000 }, pattern(20));
      const error = (quoted: Layer3): L4 =>
        family === 4 ? icmp(3, 3, concat(u32(0), quoted.bytes)) : icmpv6(1, 4, concat(u32(0), quoted.bytes));
      expect(member(engine, family, request)).toBe(2);

      const toClient = engine.run([
        { port: 2, frame: ethernet({ source: mac(2), destination: mac(1) }, packet(family, 2, 1, error(packet(family, 1, 2, request)))) },
      ]);
      const seen = ethernet({ source: VIP_MAC, destination: mac(1) }, packet(family, VIP, 1, error(packet(family, 1, VIP, request))));
      expect(frames(toClient)).toEqual([[1, hex(seen)]]);

      const toMember = engine.run([{ port: 1, frame: toVip(family, error(packet(family, VIP, 1, response))) }]);
      const got = ethernet({ source: mac(1), destination: mac(2) }, packet(family, 1, 2, error(packet(family, 2, 1, response))));
      expect(frames(toMember)).toEqual([[2, hex(got)]]);

      // A router on the way to the member keeps its own address.
      const router = ethernet({ source: mac(9), destination: mac(1) }, packet(family, 9, 1, error(packet(family, 1, 2, request))));
      const routed = ethernet({ source: mac(9), destination: mac(1) }, packet(family, 9, 1, error(packet(family, 1, VIP, request))));
      expect(frames(engine.run([{ port: 9, frame: router }]))).toEqual([[1, hex(routed)]]);
      expect(engine.drops()).toEqual({});
    });

    it("translates later fragments like their first one", () => {
      const engine = network(build);
      const whole = udp({ source: 40000, destination: 53 }, pattern(300));
      const parts = (from: number, to: number, payload: L4): Layer3[] => {
        const ends = { source: addressOf(family, from), destination: addressOf(family, to) };
        const pseudo = packet(family, from, to, payload).bytes.subarray(family === 4 ? 20 : 40);
        return [0, 160].map((at) => {
          const piece = rawL4(17, pseudo.subarray(at, at + 160));
          return family === 4
            ? ipv4({ ...ends, id: 77, moreFragments: at === 0, fragmentOffset: at }, piece)
            : ipv6({ ...ends, extensions: [fragmentExtension(at, at === 0, 77)] }, piece);
        });
      };
      const sent = engine.run(
        parts(1, VIP, whole).map((part) => ({ port: 1, frame: ethernet({ source: mac(1), destination: VIP_MAC }, part) })),
      );
      const chosen = sent[0]!.port;
      const expected = parts(1, chosen, whole).map((part) => hex(ethernet({ source: mac(1), destination: mac(chosen) }, part)));
      expect(frames(sent)).toEqual(expected.map((frame) => [chosen, frame]));

      const answer = udp({ source: 53, destination: 40000 }, pattern(300, 1));
      const back = engine.run(
        parts(chosen, 1, answer).map((part) => ({ port: chosen, frame: ethernet({ source: mac(chosen), destination: mac(1) }, part) })),
      );
      expect(frames(back)).toEqual(parts(VIP, 1, answer).map((part) => [1, hex(ethernet({ source: VIP_MAC, destination: mac(1) }, part))]));

      const lone = ethernet({ source: mac(1), destination: VIP_MAC }, parts(1, VIP, whole)[1]!);
      const stranger = network(build);
      expect(stranger.run([{ port: 1, frame: lone }])).toEqual([]);
      expect(stranger.drops()).toEqual({ "vip-fragment": 1 });
    });

    it("gives a client that repeats its SYN after a second to the next member, until one answers", () => {
      const engine = network(build);
      const syn = tcp({ source: 40000, destination: 80, flags: SYN });
      const first = member(engine, family, syn);
      engine.exports.tick(500);
      expect(member(engine, family, syn)).toBe(first);
      const seen = [first];
      for (const nowMs of [1000, 2000, 4000]) {
        engine.exports.tick(nowMs);
        seen.push(member(engine, family, syn));
      }
      expect(new Set(seen.slice(0, 3))).toEqual(new Set(MEMBERS));
      expect(seen[3]).toBe(first);
      const answer = packet(family, first, 1, tcp({ source: 80, destination: 40000, flags: SYN | ACK }));
      engine.run([{ port: first, frame: ethernet({ source: mac(first), destination: mac(1) }, answer) }]);
      engine.exports.tick(9000);
      expect(member(engine, family, syn)).toBe(first);
      expect(engine.counter("flow-begun")).toBe(4);
    });

    it.each(["full", "partial"] as const)("sends a SYN with a %s checksum to the next member if one refuses it", (checksum) => {
      const engine = network(build);
      const options = concat(Uint8Array.of(2, 4, 5, 180, 4, 2, 1, 3, 3, 7), u16(0x101));
      const syn = tcp({ source: 40000, destination: 80, flags: SYN, sequence: 0xffffffff, checksum, options });
      const vnet = checksum === "partial" ? { vnet: partial(16)(family) } : {};
      const reset = tcp({ source: 80, destination: 40000, flags: RST | ACK, acknowledgment: 0, window: 0 });
      const refuse = (by: number): Sent[] =>
        engine.run([{ port: by, frame: ethernet({ source: mac(by), destination: mac(1) }, packet(family, by, 1, reset)) }]);
      const got: number[] = [];
      let [sent] = engine.run([{ port: 1, frame: toVip(family, syn), ...vnet }]);
      while (sent!.port !== 1) {
        const { port } = sent!;
        got.push(port);
        expect(hex(sent!.frame)).toBe(hex(ethernet({ source: mac(1), destination: mac(port) }, packet(family, 1, port, syn))));
        expect(sent!.vnet.flags).toBe(checksum === "partial" ? 1 : 0);
        [sent] = refuse(port);
      }
      expect([...got].sort()).toEqual(MEMBERS);
      expect(frames([sent!])).toEqual([[1, hex(ethernet({ source: VIP_MAC, destination: mac(1) }, packet(family, VIP, 1, reset)))]]);
      expect(MEMBERS.map((one) => open(engine, backendOf(family, one)))).toEqual([0, 0, 0]);
      expect(engine.drops()).toEqual({ "vip-refused": 2 });
      expect(engine.lawDifference()).toBe(0);
    });

    it("passes over a member that refuses its own connection", () => {
      const engine = network(build, [2, 3]);
      engine.backend(backendOf(family, 2), family, addressOf(family, 2), mac(2), 65_535);
      const syn = tcp({ source: 40000, destination: 80, flags: SYN, sequence: 7 });
      expect(engine.run([{ port: 2, frame: toVip(family, syn, {}, 2) }]).map(({ port }) => port)).toEqual([2]);
      const reset = tcp({ source: 80, destination: 40000, flags: RST | ACK, acknowledgment: 8 });
      const sent = engine.run([{ port: 2, frame: toVip(family, reset, {}, 2) }]);
      expect(frames(sent)).toEqual([[3, hex(ethernet({ source: mac(2), destination: mac(3) }, packet(family, 2, 3, syn)))]]);
      expect(engine.drops()).toEqual({ "vip-refused": 1 });
      expect(engine.lawDifference()).toBe(0);
    });

    it("gives spares only the connections that all others refuse", () => {
      const engine = network(build);
      const weigh = (one: number, weight: number): void =>
        engine.backend(backendOf(family, one), family, addressOf(family, one), mac(one), weight);
      /** The members that get the client's SYN, if each refuses it. */
      const tried = (source: number): number[] => {
        const reset = tcp({ source: 80, destination: source, flags: RST | ACK, acknowledgment: 8 });
        const got: number[] = [];
        for (let port = member(engine, family, tcp({ source, destination: 80, flags: SYN, sequence: 7 })); port !== 1;) {
          got.push(port);
          port = engine.run([{ port, frame: ethernet({ source: mac(port), destination: mac(1) }, packet(family, port, 1, reset)) }])[0]!
            .port;
        }
        return got;
      };
      const orders = (first: number): Set<string> => new Set(Array.from({ length: 20 }, (_, n) => tried(first + n).join()));
      for (const one of [3, 4]) weigh(one, WEIGHT_OF_SPARE);
      expect(orders(40000)).toEqual(new Set(["2,3,4", "2,4,3"]));
      weigh(3, 1);
      expect(orders(41000)).toEqual(new Set(["2,3,4", "3,2,4"]));
      weigh(3, 0);
      expect(orders(42000)).toEqual(new Set(["2,4"]));
      weigh(4, 0);
      expect(orders(43000)).toEqual(new Set(["2"]));
      expect(engine.lawDifference()).toBe(0);
    });

    it("leaves a SYN with a spare until that is silent, and then passes over it", () => {
      const engine = network(build);
      for (const one of [3, 4]) engine.backend(backendOf(family, one), family, addressOf(family, one), mac(one), WEIGHT_OF_SPARE);
      const syn = tcp({ source: 40000, destination: 80, flags: SYN, sequence: 7 });
      const reset = packet(family, 2, 1, tcp({ source: 80, destination: 40000, flags: RST | ACK, acknowledgment: 8 }));
      const spares = Array.from({ length: MEMBER_SILENT_FLOWS + 1 }, (_, second) => {
        engine.exports.tick(1000 * (second + 1));
        expect(member(engine, family, syn)).toBe(2);
        const { port } = engine.run([{ port: 2, frame: ethernet({ source: mac(2), destination: mac(1) }, reset) }])[0]!;
        expect(member(engine, family, syn)).toBe(port);
        return port;
      });
      expect(new Set(spares.slice(0, -1)).size).toBe(1);
      expect(new Set(spares)).toEqual(new Set([3, 4]));
    });

    it("moves datagrams that have no answer away from a member that becomes a spare", () => {
      const engine = network(build, [3]);
      const log = udp({ source: 40000, destination: 514 }, pattern(20));
      expect(member(engine, family, log)).toBe(3);
      engine.backend(backendOf(family, 2), family, addressOf(family, 2), mac(2));
      engine.backend(backendOf(family, 3), family, addressOf(family, 3), mac(3), WEIGHT_OF_SPARE);
      expect(member(engine, family, log)).toBe(2);
    });

    it("tells a client of a refusal that belongs to another SYN, or to a connection", () => {
      const engine = network(build);
      const reset = (by: number, acknowledgment: number): [number, string][] => {
        const refusal = tcp({ source: 80, destination: 40000, flags: RST | ACK, acknowledgment });
        return frames(
          engine.run([{ port: by, frame: ethernet({ source: mac(by), destination: mac(1) }, packet(family, by, 1, refusal)) }]),
        );
      };
      const first = member(engine, family, tcp({ source: 40000, destination: 80, flags: SYN, sequence: 7 }));
      expect(reset(first, 7)[0]![0]).toBe(1);
      const second = member(engine, family, tcp({ source: 40000, destination: 80, flags: SYN, sequence: 9 }));
      const answer = packet(family, second, 1, tcp({ source: 80, destination: 40000, flags: SYN | ACK, acknowledgment: 10 }));
      engine.run([{ port: second, frame: ethernet({ source: mac(second), destination: mac(1) }, answer) }]);
      expect(reset(second, 10)[0]![0]).toBe(1);
      expect(engine.drops()).toEqual({});
    });

    it("leaves out a member that three clients had no answer from, for ten seconds or until it says something", () => {
      const engine = network(build);
      const client = (source: number): L4 => tcp({ source, destination: 80, flags: SYN });
      const sources = Array.from({ length: 60 }, (_, n) => 20000 + n);
      const at = new Map(sources.map((source) => [source, member(engine, family, client(source))]));
      const ofSilent = sources.filter((source) => at.get(source) === 2);
      const chosen = (from: number): Set<number> => new Set(Array.from({ length: 60 }, (_, n) => member(engine, family, client(from + n))));
      engine.exports.tick(1000);
      for (const source of ofSilent.slice(0, 2)) expect(member(engine, family, client(source))).not.toBe(2);
      expect(chosen(21000)).toEqual(new Set(MEMBERS));
      expect(member(engine, family, client(ofSilent[2]!))).not.toBe(2);
      expect(chosen(22000)).toEqual(new Set([3, 4]));
      engine.exports.tick(11_000);
      expect(chosen(23000)).toEqual(new Set(MEMBERS));
      engine.exports.tick(12_000);
      expect(member(engine, family, client(ofSilent[3]!))).not.toBe(2);
      expect(chosen(24000)).toEqual(new Set([3, 4]));
      const answer = packet(family, 2, 1, tcp({ source: 80, destination: ofSilent[4]!, flags: SYN | ACK }));
      engine.run([{ port: 2, frame: ethernet({ source: mac(2), destination: mac(1) }, answer) }]);
      expect(chosen(25000)).toEqual(new Set(MEMBERS));
    });

    it("leaves a client at a silent member if there is no other, or if it sends datagrams", () => {
      const engine = network(build);
      const log = udp({ source: 40000, destination: 514 }, pattern(20));
      const first = member(engine, family, log);
      const alone = network(build, [3]);
      const syn = tcp({ source: 40000, destination: 80, flags: SYN });
      for (let second = 1; second < 9; second++) {
        engine.exports.tick(second * 1000);
        alone.exports.tick(second * 1000);
        expect(member(engine, family, log)).toBe(first);
        expect(member(alone, family, syn)).toBe(3);
      }
      expect([engine.counter("flow-begun"), alone.counter("flow-begun")]).toEqual([1, 1]);
    });

    it("counts a flow as open until both sides have finished or one has reset it", () => {
      const engine = network(build, [2]);
      const backend = backendOf(family, 2);
      const answer = (source: number, flags: number): void => {
        const payload = tcp({ source: 80, destination: source, flags });
        engine.run([{ port: 2, frame: ethernet({ source: mac(2), destination: mac(1) }, packet(family, 2, 1, payload)) }]);
      };
      member(engine, family, tcp({ source: 1, destination: 80, flags: SYN }));
      member(engine, family, tcp({ source: 2, destination: 80, flags: SYN }));
      expect(open(engine, backend)).toBe(2);
      member(engine, family, tcp({ source: 1, destination: 80, flags: FIN | ACK }));
      expect(open(engine, backend)).toBe(2);
      answer(1, FIN | ACK);
      expect(open(engine, backend)).toBe(1);
      answer(2, RST);
      expect(open(engine, backend)).toBe(0);
    });

    it("forgets silent flows", () => {
      const engine = network(build, [2]);
      const backend = backendOf(family, 2);
      member(engine, family, udp({ source: 1, destination: 53 }, pattern(9)));
      member(engine, family, tcp({ source: 1, destination: 80 }));
      const answers = [udp({ source: 53, destination: 1 }, pattern(9)), tcp({ source: 80, destination: 1 })];
      for (const payload of answers) {
        engine.run([{ port: 2, frame: ethernet({ source: mac(2), destination: mac(1) }, packet(family, 2, 1, payload)) }]);
      }
      const passes = (seconds: number): number => {
        for (let second = 0; second < seconds; second += 8) {
          now += 8000;
          engine.exports.tick(now);
        }
        return open(engine, backend);
      };
      let now = 0;
      expect(passes(FLOW_DATAGRAM_S - 8)).toBe(2);
      expect(passes(24)).toBe(1);
      // When a kernel asks at the latest whether the connection lives.
      expect(passes(7200 + 328 - now / 1000)).toBe(1);
      expect(passes(FLOW_TCP_S - 7200)).toBe(0);
    });

    it("keeps a client at one member with affinity", () => {
      const engine = network(build, MEMBERS, VIP_FLAG_AFFINITY);
      const seen = Array.from({ length: 30 }, (_, n) => member(engine, family, tcp({ source: 1000 + n, destination: 80, flags: SYN })));
      expect(new Set(seen).size).toBe(1);
    });

    it("gives its flows to the next engine", () => {
      const engine = network(build);
      const flows = Array.from({ length: 40 }, (_, n) => tcp({ source: 1000 + n, destination: 80 }));
      const before = flows.map((flow) => member(engine, family, flow));
      member(engine, family, tcp({ source: 999, destination: 80 }));
      member(engine, family, tcp({ source: 999, destination: 80, flags: RST }));
      const count = engine.exports.flowsLogged();
      expect(count).toBe(42);
      const records = engine.bytes.slice(FLOW_LOG, FLOW_LOG + count * FLOW_RECORD_LENGTH);
      let dumped = 0;
      let bucket = 0;
      do {
        dumped += engine.exports.flowDump(bucket);
        bucket = engine.exports.flowCursor();
      } while (bucket !== 0);
      expect(dumped).toBe(40);

      const next = network(build, [...MEMBERS].reverse());
      // Without the flows, most would be where they were, but an answer that comes first could not be translated.
      next.bytes.set(records, ARGUMENTS);
      next.exports.flowRestore(count);
      expect(MEMBERS.reduce((sum, one) => sum + open(next, backendOf(family, one)), 0)).toBe(40);
      before.forEach((port, n) => {
        const payload = tcp({ source: 80, destination: 1000 + n });
        const sent = next.run([{ port, frame: ethernet({ source: mac(port), destination: mac(1) }, packet(family, port, 1, payload)) }]);
        expect(frames(sent)).toEqual([[1, hex(ethernet({ source: VIP_MAC, destination: mac(1) }, packet(family, VIP, 1, payload)))]]);
      });
    });
  });

  it("answers ARP and solicitations for the VIP, also unicast ones, and for nobody else", () => {
    const engine = network(build);
    engine.neighbor(0, "10.0.0.2", mac(2));
    const question = arpRequest(mac(1), "10.0.0.1", "10.0.0.100");
    const reply = ethernet(
      { source: VIP_MAC, destination: mac(1) },
      arp({ operation: 2, senderMac: VIP_MAC, senderIp: "10.0.0.100", targetMac: mac(1), targetIp: "10.0.0.1" }),
    );
    expect(frames(engine.run([{ port: 1, frame: question }]))).toEqual([[1, hex(reply)]]);
    const probe = ethernet(
      { source: mac(1), destination: VIP_MAC },
      arp({ operation: 1, senderMac: mac(1), senderIp: "10.0.0.1", targetIp: "10.0.0.100" }),
    );
    expect(frames(engine.run([{ port: 1, frame: probe }]))).toEqual([[1, hex(reply)]]);
    expect(engine.run([{ port: 1, frame: neighborSolicitation(mac(1), "fd00::1", "fd00::100") }]).map(({ port }) => port)).toEqual([1]);
    const other = engine.run([{ port: 1, frame: arpRequest(mac(1), "10.0.0.1", "10.0.0.2") }]);
    expect(other.map(({ port }) => port).sort()).toEqual([2, 3, 4, 9]);
  });

  it("spreads flows by weight", () => {
    const engine = network(build);
    const weights = [1, 2, 5];
    MEMBERS.forEach((one, n) => {
      engine.backend(one, 4, addressOf(4, one), mac(one), weights[n]!);
    });
    const count = 4000;
    const got = new Map<number, number>();
    for (let n = 0; n < count; n++) {
      const port = member(engine, 4, udp({ source: 1024 + n, destination: 53 }, pattern(4)));
      got.set(port, (got.get(port) ?? 0) + 1);
    }
    MEMBERS.forEach((one, n) => {
      const expected = (count * weights[n]!) / 8;
      expect(Math.abs(got.get(one)! - expected)).toBeLessThan(5 * Math.sqrt(expected));
    });
  });

  it("tells the client the MTU of the path to a member, about the packet that it sent", () => {
    const engine = new Engine(build);
    engine.domain(0, { vni: 5, flags: 1, mtuBytes: 1450 });
    engine.tap(1, 0);
    engine.underlay(8);
    engine.vtep(1, "192.0.2.2", 8, [0]);
    engine.pin(0, mac(1), { port: 1 });
    engine.pin(0, mac(2), { vtep: 1 });
    engine.vip(1, 0, "10.0.0.100");
    engine.backend(1, 1, "10.0.0.2", mac(2));
    const frame = toVip(4, tcp({ source: 40000, destination: 80 }, pattern(1400)));
    const sent = engine.run([{ port: 1, frame }]);
    expect(sent.map(({ port }) => port)).toEqual([8]);
    const inner = sent[0]!.datagrams[0]!.subarray(8);
    expect(checksumFault(inner)).toBe("");
    expect(hex(inner)).toBe(
      hex(ethernet({ source: mac(1), destination: mac(2) }, packet(4, 1, 2, tcp({ source: 40000, destination: 80 }, pattern(1400))))),
    );
  });
});
