// Sandboxes that may send only where their rules allow it. Frames come from the independent builder; what passes has to arrive unchanged.
//
//   port 1   the sandbox with limits, 10.0.0.1
//   port 2   a neighbour, 10.0.0.2
//   port 9   the gateway, behind which all other addresses are
//
//   rules    203.0.113.0/24 all; 198.51.100.7 TCP 443; 10.0.0.2 UDP 5000 to 5010; the same for IPv6 under 2001:db8
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { ARGUMENTS, CONNECTION_LOG, REFUSALS } from "../../wasm/shared/layout.ts";
import { CONNECTION_DATAGRAM_S, CONNECTION_ENDED_S, CONNECTION_TCP_S, ICMP_ERRORS_PER_SECOND, RULE_MAX } from "../../wasm/shared/limits.ts";
import { refusalsOf } from "../support/engine/engine-verdict.ts";
import {
  ACK,
  arpRequest,
  BROADCAST,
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
  udp,
} from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine } from "../support/engine/wasm.ts";

const [TCP, UDP, ICMP, ICMPV6] = [6, 17, 1, 58];
const [FIN, RST] = [1, 4];
const REFUSED_RANGE = 1;
const REFUSED_FULL = 2;
const REFUSED_UNKNOWN = 3;

type Family = 4 | 6;
const FAMILIES = [4, 6] as const;
const mac = (port: number): string => `02:00:00:00:00:0${port}`;

/** The same host in both families. */
const HOSTS = {
  box: ["10.0.0.1", "fd00::1"],
  neighbor: ["10.0.0.2", "fd00::2"],
  allowed: ["203.0.113.5", "2001:db8:1::5"],
  server: ["198.51.100.7", "2001:db8:2::7"],
  other: ["198.51.100.8", "2001:db8:2::8"],
} as const;
type HostName = keyof typeof HOSTS;
const addressOf = (family: Family, host: HostName): string => HOSTS[host][family === 4 ? 0 : 1];
const macOf = (host: HostName): string => (host === "box" ? mac(1) : host === "neighbor" ? mac(2) : mac(9));
const portOf = (host: HostName): number => (host === "box" ? 1 : host === "neighbor" ? 2 : 9);

function network(build: Build): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  for (const port of [1, 2, 9]) {
    engine.tap(port, 0);
    engine.pin(0, mac(port), { port });
  }
  for (const host of ["box", "neighbor"] as const) for (const address of HOSTS[host]) engine.neighbor(0, address, macOf(host));
  engine.limit(1);
  engine.rule(1, "203.0.113.0/24");
  engine.rule(1, "2001:db8:1::/48");
  engine.rule(1, "198.51.100.7/32", { protocol: TCP, first: 443 });
  engine.rule(1, "2001:db8:2::7/128", { protocol: TCP, first: 443 });
  engine.rule(1, "10.0.0.2/32", { protocol: UDP, first: 5000, last: 5010 });
  engine.rule(1, "fd00::2/128", { protocol: UDP, first: 5000, last: 5010 });
  return engine;
}

function packet(family: Family, from: HostName, to: HostName, payload: L4, rest: object = {}): Layer3 {
  const ends = { source: addressOf(family, from), destination: addressOf(family, to), ...rest };
  return family === 4 ? ipv4(ends, payload) : ipv6(ends, payload);
}
const frameOf = (from: HostName, to: HostName, layer3: Layer3): Uint8Array =>
  ethernet({ source: macOf(from), destination: macOf(to) }, layer3);
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

/** Reports whether the packet arrives, unchanged and nowhere else. */
function passes(engine: Engine, from: HostName, to: HostName, layer3: Layer3): boolean {
  const frame = frameOf(from, to, layer3);
  const sent = engine.run([{ port: portOf(from), frame }]);
  expect(engine.lawDifference()).toBe(0);
  const arrived = sent.filter(({ port }) => port === portOf(to));
  if (arrived.length > 0) expect(arrived.map((one) => hex(one.frame))).toEqual([hex(frame)]);
  return arrived.length > 0;
}

/** A TCP segment from a port to a port. */
const segment = (source: number, destination: number, flags = SYN): L4 =>
  tcp({ source, destination, flags, sequence: 1 }, pattern(flags === ACK ? 30 : 0));
const datagram = (source: number, destination: number): L4 => udp({ source, destination }, pattern(12));

describe.each(BUILDS)("limits (%s)", (build) => {
  describe.each(FAMILIES)("IPv%i", (family) => {
    const to = (host: HostName, payload: L4, rest: object = {}): Layer3 => packet(family, "box", host, payload, rest);
    const from = (host: HostName, payload: L4, rest: object = {}): Layer3 => packet(family, host, "box", payload, rest);
    const echo = (type: "request" | "reply", id: number): L4 => {
      const rest = concat(u16(id), u16(1), pattern(8));
      return family === 4 ? icmp(type === "request" ? 8 : 0, 0, rest) : icmpv6(type === "request" ? 128 : 129, 0, rest);
    };
    const unreachable = (quoted: Layer3): L4 => {
      const rest = concat(new Uint8Array(4), quoted.bytes);
      return family === 4 ? icmp(3, 3, rest) : icmpv6(1, 4, rest);
    };

    describe("in audit mode", () => {
      const AUDITS = abi.LIMIT_AUDITS_SENDER | abi.LIMIT_AUDITS_CALLERS;
      const noted = (engine: Engine): unknown[] => refusalsOf(engine).map((one) => [one.isAudit, one.isCaller, one.destinationPort]);

      it("drops nothing, and notes only the first packet of what the lists lack", () => {
        const engine = network(build);
        engine.exports.limitSet(1, AUDITS, 0, 1);
        const [out, back] = [
          (one: L4) => passes(engine, "box", "server", to("server", one)),
          (one: L4) => passes(engine, "server", "box", from("server", one)),
        ];
        const outcomes = [
          ...[443, 444].flatMap((port) => [
            out(segment(40000, port)),
            back(segment(port, 40000, SYN | ACK)),
            out(segment(40000, port, ACK)),
          ]),
          out(datagram(40000, 123)),
          back(datagram(123, 40000)),
          out(datagram(40000, 123)),
          back(datagram(50000, 53)),
          out(datagram(53, 50000)),
          back(segment(50000, 22)),
          out(unreachable(from("server", datagram(1, 2)))),
          passes(engine, "box", "allowed", packet(family, "other", "allowed", datagram(1, 2))),
        ];
        expect([outcomes.every(Boolean), engine.drops()]).toEqual([true, {}]);
        expect(noted(engine)).toEqual([
          [true, false, 444],
          [true, false, 123],
          [true, true, 53],
          [true, true, 22],
        ]);
      });

      it("notes a rare connection among hundreds to a busy server", () => {
        const engine = network(build);
        engine.exports.limitSet(1, AUDITS, 0, 1);
        for (let at = 0; at < 3 * ICMP_ERRORS_PER_SECOND; at++) passes(engine, "box", "server", to("server", segment(40000 + at, 5432)));
        passes(engine, "box", "server", to("server", segment(50000, 25)));
        const all = noted(engine);
        expect(all.length).toBeLessThanOrEqual(ICMP_ERRORS_PER_SECOND);
        expect(all.at(0)).toEqual([true, false, 5432]);
        expect(all.at(-1)).toEqual([true, false, 25]);
      });

      it("opens nothing that another list refuses", () => {
        const engine = network(build);
        engine.exports.limitSet(1, AUDITS | (2 << abi.RULE_LIST_CALLERS) | 2, 0, 1);
        for (let round = 0; round < 2; round++) {
          expect(passes(engine, "box", "other", to("other", datagram(40000, 123)))).toBe(false);
          expect(passes(engine, "other", "box", from("other", datagram(123, 40000)))).toBe(false);
        }
        expect(refusalsOf(engine).filter(({ isAudit }) => isAudit)).toEqual([]);
      });
    });

    it.each<[string, HostName, () => L4, boolean]>([
      ["TCP to an allowed prefix", "allowed", () => segment(40000, 22), true],
      ["UDP there", "allowed", () => datagram(40000, 22), true],
      ["a ping there", "allowed", () => echo("request", 7), true],
      ["a protocol without ports there", "allowed", () => rawL4(47, pattern(20)), true],
      ["TCP to an allowed port", "server", () => segment(40000, 443), true],
      ["TCP to another port", "server", () => segment(40000, 444), false],
      ["UDP to a port that is TCP's", "server", () => datagram(40000, 443), false],
      ["a ping where only a port is allowed", "server", () => echo("request", 7), false],
      ["the address beside it", "other", () => segment(40000, 443), false],
      ["the first port of a range at a neighbour", "neighbor", () => datagram(1, 5000), true],
      ["the last one", "neighbor", () => datagram(1, 5010), true],
      ["the one behind", "neighbor", () => datagram(1, 5011), false],
      ["from the allowed port to another", "neighbor", () => datagram(5000, 1), false],
      ["a segment of no known connection, where one may begin", "server", () => segment(40000, 443, ACK), true],
      ["a segment of no known connection, where none may", "other", () => segment(443, 40000, ACK), false],
      ["an answer to a ping that nobody has sent", "other", () => echo("reply", 7), false],
      ["an ICMP error about nothing", "other", () => unreachable(from("other", datagram(1, 2))), false],
    ])("%s", (_, host, payload, isAllowed) => {
      const engine = network(build);
      expect(passes(engine, "box", host, to(host, payload()))).toBe(isAllowed);
      expect(engine.drops()).toEqual(isAllowed ? {} : { "egress-denied": 1 });
    });

    it("lets answers in, and those of others out", () => {
      const engine = network(build);
      expect(passes(engine, "box", "server", to("server", segment(40000, 443)))).toBe(true);
      expect(passes(engine, "server", "box", from("server", segment(443, 40000, SYN | ACK)))).toBe(true);
      expect(passes(engine, "box", "server", to("server", segment(40000, 443, ACK)))).toBe(true);
      // Somebody calls the sandbox, which may answer by these ports and no others.
      for (const [host, ask, answer, another] of [
        ["other", segment(5555, 80), segment(80, 5555, SYN | ACK), segment(80, 5556, SYN | ACK)],
        ["neighbor", datagram(6000, 53), datagram(53, 6000), datagram(54, 6000)],
        ["other", echo("request", 9), echo("reply", 9), echo("reply", 10)],
      ] as const) {
        expect(passes(engine, "box", host, to(host, answer))).toBe(false);
        expect(passes(engine, host, "box", from(host, ask))).toBe(true);
        expect(passes(engine, "box", host, to(host, answer))).toBe(true);
        expect(passes(engine, "box", host, to(host, another))).toBe(false);
      }
      // It may also say that nobody serves there.
      expect(passes(engine, "other", "box", from("other", datagram(7000, 1)))).toBe(true);
      expect(passes(engine, "box", "other", to("other", unreachable(from("other", datagram(7000, 1)))))).toBe(true);
      expect(passes(engine, "box", "other", to("other", unreachable(from("other", datagram(7000, 2)))))).toBe(false);
    });

    it("doesn't let it call back by the ports of a connection, nor answer a segment of none", () => {
      const engine = network(build);
      expect(passes(engine, "other", "box", from("other", segment(5555, 80)))).toBe(true);
      expect(passes(engine, "box", "other", to("other", segment(80, 5555)))).toBe(false);
      expect(passes(engine, "other", "box", from("other", segment(5556, 80, ACK)))).toBe(true);
      expect(passes(engine, "box", "other", to("other", segment(80, 5556, ACK)))).toBe(false);
    });

    it("forgets silent connections", () => {
      const engine = network(build);
      const answers = (ask: L4, answer: L4, silentS: number): boolean => {
        engine.reset();
        const fresh = network(build);
        expect(passes(fresh, "other", "box", from("other", ask))).toBe(true);
        fresh.exports.tick(silentS * 1000);
        return passes(fresh, "box", "other", to("other", answer));
      };
      expect(answers(datagram(1, 2), datagram(2, 1), CONNECTION_DATAGRAM_S)).toBe(true);
      expect(answers(datagram(1, 2), datagram(2, 1), CONNECTION_DATAGRAM_S + 1)).toBe(false);
      expect(answers(segment(1, 2), segment(2, 1, ACK), CONNECTION_TCP_S)).toBe(true);
      expect(answers(segment(1, 2), segment(2, 1, ACK), CONNECTION_TCP_S + 1)).toBe(false);
    });

    it("forgets ended connections soon", () => {
      const engine = network(build);
      expect(passes(engine, "other", "box", from("other", segment(1, 2)))).toBe(true);
      expect(passes(engine, "box", "other", to("other", segment(2, 1, FIN | ACK)))).toBe(true);
      expect(passes(engine, "other", "box", from("other", segment(1, 2, FIN | ACK)))).toBe(true);
      expect(passes(engine, "box", "other", to("other", segment(2, 1, ACK)))).toBe(true);
      engine.exports.tick((CONNECTION_ENDED_S + 1) * 1000);
      expect(passes(engine, "box", "other", to("other", segment(2, 1, ACK)))).toBe(false);
    });

    it("passes fragments whose first one was allowed", () => {
      const body = concat(u16(40000), u16(5005), pattern(60));
      const first = (id: number, port = 5005): Layer3 => {
        const payload = rawL4(UDP, concat(u16(40000), u16(port), pattern(60)));
        return family === 4
          ? to("neighbor", payload, { moreFragments: true, id })
          : to("neighbor", payload, { extensions: [fragmentExtension(0, true, id)] });
      };
      const later = (id: number): Layer3 =>
        family === 4
          ? to("neighbor", rawL4(UDP, body), { fragmentOffset: 64, id })
          : to("neighbor", rawL4(UDP, body), { extensions: [fragmentExtension(64, false, id)] });
      const engine = network(build);
      expect(passes(engine, "box", "neighbor", later(1))).toBe(false);
      expect(engine.drops()).toEqual({ "egress-fragment": 1 });
      expect(passes(engine, "box", "neighbor", first(1))).toBe(true);
      expect(passes(engine, "box", "neighbor", later(1))).toBe(true);
      expect(passes(engine, "box", "neighbor", first(2, 6000))).toBe(false);
      expect(passes(engine, "box", "neighbor", later(2))).toBe(false);
    });

    it("tells nobody while the sender or the receiver is silent, and again afterwards", () => {
      const engine = guarded(build);
      const errors = (): number =>
        engine.run([{ port: 2, frame: frameOf("neighbor", "box", from("neighbor", segment(40000, 81))) }]).length;
      const callers = 1 << abi.RULE_LIST_CALLERS;
      const set = (port: number, bits: number): void => expect(engine.exports.limitSet(port, bits, 0, port)).toBe(0);
      set(1, callers | abi.LIMIT_SILENT);
      expect(errors()).toBe(0);
      set(1, callers);
      for (const lists of [1, 0]) {
        set(2, lists | abi.LIMIT_SILENT);
        expect(errors()).toBe(0);
      }
      expect(passes(engine, "neighbor", "box", from("neighbor", segment(40000, 80)))).toBe(true);
      engine.exports.limitDelete(2);
      expect(errors()).toBe(1);
      expect(engine.drops()).toEqual({ "ingress-denied": 3, "egress-denied": 1 });
    });

    it("tells a program at once that it may not", () => {
      const engine = network(build);
      const frame = frameOf("box", "other", to("other", segment(40000, 443)));
      const [error, ...others] = engine.run([{ port: 1, frame }]);
      expect(others).toEqual([]);
      expect(error!.port).toBe(1);
      const ip = error!.frame.subarray(14);
      const message = ip.subarray(family === 4 ? 20 : 40);
      // RFC 1812: code 13; RFC 4443: code 1.
      expect([...message.subarray(0, 2)]).toEqual(family === 4 ? [3, 13] : [1, 1]);
      expect(hex(message.subarray(8))).toBe(hex(frame.subarray(14)));
      // An established connection ends only by a reset.
      const [reset] = engine.run([{ port: 1, frame: frameOf("box", "other", to("other", segment(40000, 443, ACK))) }]);
      expect(reset!.frame[14 + (family === 4 ? 20 : 40) + 13]! & RST).toBe(RST);
    });

    it("lets it send from its own addresses alone, so that it can't call itself in the name of others", () => {
      const engine = network(build);
      for (const address of HOSTS.box) engine.rule(1, `${address}/${address.includes(":") ? 128 : 32}`);
      const sent = (source: HostName, to: HostName, payload: L4): number =>
        engine.run([{ port: 1, frame: ethernet({ source: mac(1), destination: macOf(to) }, packet(family, source, to, payload)) }]).length;
      expect([sent("other", "box", datagram(443, 5000)), sent("box", "other", datagram(5000, 443))]).toEqual([0, 1]);
      expect([sent("other", "allowed", datagram(443, 5000)), sent("neighbor", "allowed", datagram(443, 5000))]).toEqual([0, 0]);
      expect(engine.drops()).toEqual({ "egress-denied": 4 });
      expect(sent("box", "allowed", datagram(443, 5000))).toBe(1);
    });

    describe("after a segment of a connection that the sandbox has forgotten", () => {
      const RESET = { source: 5432, destination: 40000, flags: RST, sequence: 7000 };
      const afterStray = (): Engine => {
        const engine = network(build);
        const stray = tcp({ source: 40000, destination: 5432, flags: ACK, sequence: 1, acknowledgment: 7000 }, pattern(30));
        expect(passes(engine, "other", "box", from("other", stray))).toBe(true);
        return engine;
      };

      it("lets its reset out, once, and nothing after it", () => {
        const engine = afterStray();
        expect(passes(engine, "box", "other", to("other", tcp(RESET)))).toBe(true);
        expect(passes(engine, "box", "other", to("other", tcp(RESET)))).toBe(false);
        expect(passes(engine, "box", "other", to("other", segment(5432, 40000, ACK)))).toBe(false);
      });

      it.each([
        ["another sequence number", "other", tcp({ ...RESET, sequence: 7001 })],
        ["another port", "other", tcp({ ...RESET, destination: 40001 })],
        ["another address", "neighbor", tcp(RESET)],
        ["data", "other", tcp(RESET, pattern(4))],
        ["an acknowledgement", "other", tcp({ ...RESET, flags: RST | ACK })],
      ] as const)("drops a reset with %s, and notes no attempt", (_, host, reset) => {
        const engine = afterStray();
        expect(passes(engine, "box", host, to(host, reset))).toBe(false);
        expect(engine.exports.refusalCount()).toBe(0);
      });
    });

    it("notes what was refused", () => {
      const engine = network(build);
      engine.run([
        { port: 1, frame: frameOf("box", "other", to("other", segment(40000, 443))) },
        { port: 1, frame: frameOf("box", "allowed", to("allowed", segment(40000, 443))) },
        { port: 1, frame: frameOf("box", "server", to("server", echo("request", 1))) },
      ]);
      expect(engine.exports.refusalCount()).toBe(2);
      const notes = [0, 1].map((n) => {
        const at = REFUSALS + n * abi.REFUSAL_LENGTH;
        const word = (field: number): number => engine.view.getUint16(at + field, true);
        return [word(abi.REFUSAL_PORT), word(abi.REFUSAL_DESTINATION_PORT), engine.view.getUint8(at + abi.REFUSAL_PROTOCOL)];
      });
      expect(notes).toEqual([
        [1, 443, TCP],
        [1, 0, family === 4 ? ICMP : ICMPV6],
      ]);
      engine.exports.refusalsTold();
      expect(engine.exports.refusalCount()).toBe(0);
    });

    it("gives the next engine its connections", () => {
      const engine = network(build);
      passes(engine, "other", "box", from("other", segment(5555, 80)));
      passes(engine, "neighbor", "box", from("neighbor", datagram(6000, 53)));
      const count = engine.exports.connectionsLogged();
      expect(count).toBe(2);
      const records = engine.bytes.slice(CONNECTION_LOG, CONNECTION_LOG + count * abi.CONNECTION_RECORD_LENGTH);
      engine.exports.connectionsSaved();
      let dumped = 0;
      for (let bucket = 0, isFirst = true; isFirst || bucket !== 0; isFirst = false) {
        dumped += engine.exports.connectionDump(bucket);
        bucket = engine.exports.connectionCursor();
      }
      expect(dumped).toBe(2);
      const next = new Engine(build);
      next.domain(0);
      // The sandbox's port has another number by now, and another sandbox has the old one.
      for (const [port, address] of [
        [4, 1],
        [1, 3],
        [2, 2],
        [9, 9],
      ] as const) {
        next.tap(port, 0);
        next.pin(0, mac(address), { port });
      }
      next.neighbor(0, addressOf(family, "box"), mac(1));
      next.limit(4, [0], 1);
      next.limit(1, [0], 3);
      next.bytes.set(records, ARGUMENTS);
      next.exports.connectionRestore(count);
      const reaches = (port: number, payload: L4, host: HostName): number[] =>
        next.run([{ port, frame: frameOf("box", host, to(host, payload)) }]).map((one) => one.port);
      expect(reaches(4, segment(80, 5555, ACK), "other")).toEqual([9]);
      expect(reaches(4, datagram(53, 6000), "neighbor")).toEqual([2]);
      expect(reaches(4, datagram(54, 6000), "neighbor")).toEqual([4]); // an error
      expect(next.exports.connectionsLogged()).toBe(0);
    });

    it("treats the address of a service as others, and lets the answers of members back", () => {
      const engine = network(build);
      const vip = family === 4 ? "10.0.0.100" : "fd00::100";
      engine.vip(1, 0, vip);
      engine.neighbor(0, vip, VIP_MAC);
      engine.backend(1, 1, addressOf(family, "neighbor"), mac(2));
      const call = (client: HostName, payload: L4): number[] => {
        const ends = { source: addressOf(family, client), destination: vip };
        const frame = ethernet({ source: macOf(client), destination: VIP_MAC }, family === 4 ? ipv4(ends, payload) : ipv6(ends, payload));
        return engine.run([{ port: portOf(client), frame }]).map(({ port }) => port);
      };
      const answer = (member: HostName, client: HostName, payload: L4): number[] =>
        engine
          .run([{ port: portOf(member), frame: frameOf(member, client, packet(family, member, client, payload)) }])
          .map(({ port }) => port);
      expect(call("box", datagram(40000, 7000))).toEqual([1]); // an error
      engine.rule(1, family === 4 ? "10.0.0.100/32" : "fd00::100/128", { protocol: UDP, first: 7000 });
      expect(call("box", datagram(40000, 7000))).toEqual([2]);
      expect(answer("neighbor", "box", datagram(7000, 40000))).toEqual([1]);
      // As a member it answers whoever comes by the VIP.
      engine.exports.backendDelete(1);
      engine.backend(1, 1, addressOf(family, "box"), mac(1));
      expect(call("neighbor", datagram(41000, 7000))).toEqual([1]);
      expect(answer("box", "neighbor", datagram(7000, 41000))).toEqual([2]);
      expect(answer("box", "neighbor", datagram(7000, 41001))).toEqual([1]);
      expect(engine.lawDifference()).toBe(0);
    });
  });

  it("takes who sends by the port, whatever addresses it writes", () => {
    const engine = network(build);
    // The neighbour has a connection with an address that the sandbox may not reach.
    engine.limit(2);
    passes(engine, "other", "neighbor", packet(4, "other", "neighbor", segment(5555, 80)));
    expect(passes(engine, "neighbor", "other", packet(4, "neighbor", "other", segment(80, 5555, ACK)))).toBe(true);
    const forged = packet(4, "neighbor", "other", segment(80, 5555, ACK));
    expect(engine.run([{ port: 1, frame: frameOf("box", "other", forged) }]).filter(({ port }) => port === 9)).toEqual([]);
  });

  it("floods nothing of it but questions for neighbours", () => {
    const engine = network(build);
    const reached = (frame: Uint8Array): number[] =>
      engine
        .run([{ port: 1, frame }])
        .map(({ port }) => port)
        .sort();
    expect(reached(arpRequest(mac(1), "10.0.0.1", "10.0.0.2"))).toEqual([2, 9]);
    expect(reached(neighborSolicitation(mac(1), "fd00::1", "fd00::2"))).toEqual([2, 9]);
    const solicitation = ipv6({ source: "fe80::1", destination: "ff02::2", hopLimit: 255 }, icmpv6(133, 0, new Uint8Array(4)));
    expect(reached(ethernet({ source: mac(1), destination: "33:33:00:00:00:02" }, solicitation))).toEqual([2, 9]);
    const shout = packet(4, "box", "allowed", datagram(1, 2));
    expect(reached(ethernet({ source: mac(1), destination: BROADCAST }, shout))).toEqual([]);
    // An allowed address by an unknown MAC is flooded as anybody's.
    expect(reached(ethernet({ source: mac(1), destination: mac(7) }, shout))).toEqual([2, 9]);
    expect(engine.drops()).toEqual({ "egress-denied": 1 });
  });

  it("needs each of its lists to allow an address", () => {
    const engine = network(build);
    engine.limit(1, [0, 1]);
    const call = (host: HostName): boolean => passes(engine, "box", host, packet(4, "box", host, segment(40000, 443)));
    expect([call("allowed"), call("server")]).toEqual([false, false]);
    engine.rule(1, "198.51.100.0/24", { list: 1 });
    expect([call("allowed"), call("server"), call("other")]).toEqual([false, true, false]);
  });

  it("leaves out of the internet what isn't there", () => {
    const engine = network(build);
    engine.rule(1, "0.0.0.0/0", { outside: true, protocol: TCP, first: 80 });
    engine.rule(1, "::/0", { outside: true, protocol: TCP, first: 80 });
    const call = (host: HostName, family: Family = 4): boolean =>
      passes(engine, "box", host, packet(family, "box", host, segment(40000, 80)));
    expect([call("other"), call("other", 6), call("neighbor"), call("neighbor", 6)]).toEqual([true, true, true, true]);
    // Among them is a prefix of IPv6 in which mapped IPv4 addresses would be.
    for (const prefix of ["10.0.0.0/8", "fd00::/8", "::/8", "198.51.100.8/32"]) engine.rule(null, prefix);
    const next = (host: HostName, family: Family = 4): boolean =>
      passes(engine, "box", host, packet(family, "box", host, segment(40001, 80)));
    expect([next("other"), next("other", 6), next("neighbor"), next("neighbor", 6)]).toEqual([false, true, false, false]);
    expect(next("server")).toBe(true);
  });

  it("takes an address that a NAT64 translates for the IPv4 address in it", () => {
    const engine = network(build);
    engine.rule(1, "::/0", { outside: true });
    for (const prefix of ["10.0.0.0/8", "::/3"]) engine.rule(null, prefix);
    const call = (destination: string): boolean =>
      passes(engine, "box", "other", ipv6({ source: addressOf(6, "box"), destination }, segment(40000, 443)));
    // 93.184.215.14, 10.0.0.9, and the same behind prefixes that RFC 8215 keeps for local use, and that nobody has.
    const ends = ["5db8:d70e", "a00:9"];
    const places = ["64:ff9b::", "64:ff9b:1::", "64:ff9b::1:0:"].flatMap((prefix) => ends.map((end) => `${prefix}${end}`));
    expect(places.map(call)).toEqual([true, false, false, false, false, false]);
  });

  it("ends with the limit, with the port and with the domain", () => {
    const call = (engine: Engine): boolean => passes(engine, "box", "other", packet(4, "box", "other", segment(40000, 443)));
    const engine = network(build);
    expect(call(engine)).toBe(false);
    engine.exports.limitDelete(1);
    expect(call(engine)).toBe(true);
    const other = network(build);
    other.exports.portDelete(1);
    other.tap(1, 0); // another sandbox gets the number
    expect(call(other)).toBe(true);
    expect(other.dump("ruleDump", abi.RULE_ENTRY_LENGTH)).toEqual([]);
    const gone = network(build);
    gone.exports.domainDelete(0);
    expect(gone.dump("ruleDump", abi.RULE_ENTRY_LENGTH)).toEqual([]);
    // A port that moves keeps its limit.
    const moved = network(build);
    moved.domain(1);
    for (const port of [1, 9]) {
      moved.tap(port, 1);
      moved.pin(1, mac(port), { port });
    }
    expect(call(moved)).toBe(false);
  });

  it("refuses rules that are none, and more than it has room for", () => {
    const { exports, view } = network(build);
    const any = 65535;
    expect(exports.limitSet(1, 0, 0, 1)).toBe(REFUSED_RANGE);
    expect(exports.limitSet(8, 1, 0, 1)).toBe(REFUSED_UNKNOWN);
    expect(exports.ruleSet(1, 129 << 8, 0, any)).toBe(REFUSED_RANGE);
    expect(exports.limitSet(1, 1 << abi.RULE_LISTS, 0, 1)).toBe(REFUSED_RANGE);
    expect(exports.ruleSet(1, abi.RULE_LIST_UNREACHABLE + 1, 0, any)).toBe(REFUSED_RANGE);
    expect(exports.ruleSet(1, 0, 0, (2 << 16) | 1)).toBe(REFUSED_RANGE);
    expect(exports.ruleSet(8, 0, 0, any)).toBe(REFUSED_UNKNOWN);
    let code = 0;
    let count = 6;
    while (code === 0 && count <= RULE_MAX) {
      view.setUint32(ARGUMENTS + 8, count);
      code = exports.ruleSet(1 + (count & 1), 128 << 8, 0, any);
      if (code === 0) count++;
    }
    expect([count, code]).toEqual([RULE_MAX, REFUSED_FULL]);
  });
});

/** Port 1 may be called by the neighbour at TCP port 80, by 203.0.113.0/24 at all, and by the same for IPv6. The gateway is the host. */
function guarded(build: Build): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  for (const port of [1, 2, 9]) {
    engine.tap(port, 0, port === 9 ? abi.PORT_FLAG_HOST : 0);
    engine.pin(0, mac(port), { port });
  }
  for (const host of ["box", "neighbor"] as const) for (const address of HOSTS[host]) engine.neighbor(0, address, macOf(host));
  engine.limit(1, [abi.RULE_LIST_CALLERS]);
  const list = abi.RULE_LIST_CALLERS;
  for (const prefix of ["10.0.0.2/32", "fd00::2/128"]) engine.rule(1, prefix, { list, protocol: TCP, first: 80 });
  for (const prefix of ["203.0.113.0/24", "2001:db8:1::/48"]) engine.rule(1, prefix, { list });
  return engine;
}

describe.each(BUILDS)("callers (%s)", (build) => {
  describe.each(FAMILIES)("IPv%i", (family) => {
    const to = (host: HostName, payload: L4): Layer3 => packet(family, "box", host, payload);
    const from = (host: HostName, payload: L4, rest: object = {}): Layer3 => packet(family, host, "box", payload, rest);
    const unreachable = (quoted: Layer3): L4 => {
      const rest = concat(new Uint8Array(4), quoted.bytes);
      return family === 4 ? icmp(3, 3, rest) : icmpv6(1, 4, rest);
    };

    it.each<[string, HostName, () => L4, boolean]>([
      ["a neighbour at the allowed port", "neighbor", () => segment(40000, 80), true],
      ["the same at another one", "neighbor", () => segment(40000, 81), false],
      ["the same by UDP", "neighbor", () => datagram(40000, 80), false],
      ["an allowed address behind the host", "allowed", () => datagram(40000, 7), true],
      ["another one there", "other", () => segment(40000, 80), false],
      ["a segment without a connection, where one may begin", "neighbor", () => segment(40000, 80, ACK), true],
      ["a segment without a connection, where none may", "other", () => segment(443, 40000, ACK), false],
      ["an ICMP error about nothing", "other", () => unreachable(to("other", datagram(1, 2))), false],
    ])("%s", (_, host, payload, isAllowed) => {
      const engine = guarded(build);
      expect(passes(engine, host, "box", from(host, payload()))).toBe(isAllowed);
      expect(engine.drops()).toEqual(isAllowed ? {} : { "ingress-denied": 1 });
    });

    it("lets answers and errors in, and not calls by the same ports", () => {
      const engine = guarded(build);
      expect(passes(engine, "box", "other", to("other", segment(40000, 443)))).toBe(true);
      expect(passes(engine, "other", "box", from("other", segment(443, 40000, SYN | ACK)))).toBe(true);
      expect(passes(engine, "other", "box", from("other", segment(443, 40000)))).toBe(false);
      const sent = to("other", datagram(5000, 53));
      expect(passes(engine, "box", "other", sent)).toBe(true);
      expect(passes(engine, "other", "box", from("other", unreachable(sent)))).toBe(true);
      expect(passes(engine, "other", "box", from("other", datagram(53, 5000)))).toBe(true);
      expect(passes(engine, "other", "box", from("other", datagram(53, 5001)))).toBe(false);
    });

    it("lets the answers of services in", () => {
      const engine = guarded(build);
      const vip = family === 4 ? "10.0.0.100" : "fd00::100";
      engine.vip(1, 0, vip);
      engine.neighbor(0, vip, VIP_MAC);
      engine.backend(1, 1, addressOf(family, "neighbor"), mac(2));
      const ends = { source: addressOf(family, "box"), destination: vip };
      const call = family === 4 ? ipv4(ends, segment(40000, 80)) : ipv6(ends, segment(40000, 80));
      const reached = (port: number, frame: Uint8Array): number[] => engine.run([{ port, frame }]).map((one) => one.port);
      expect(reached(1, ethernet({ source: mac(1), destination: VIP_MAC }, call))).toEqual([2]);
      expect(reached(2, frameOf("neighbor", "box", from("neighbor", segment(80, 40000, SYN | ACK))))).toEqual([1]);
      expect(reached(2, frameOf("neighbor", "box", from("neighbor", segment(80, 40001, SYN | ACK))))).toEqual([2]); // an error
      expect(passes(engine, "neighbor", "box", from("neighbor", segment(40000, 80)))).toBe(true);
    });

    it("believes no address that the sender doesn't have", () => {
      const engine = guarded(build);
      const call = (sender: number, source: string): number => {
        const payload = segment(40000, 80);
        const ends = { source, destination: addressOf(family, "box") };
        const frame = ethernet({ source: mac(sender), destination: mac(1) }, family === 4 ? ipv4(ends, payload) : ipv6(ends, payload));
        return engine.run([{ port: sender, frame }]).filter(({ port }) => port === 1).length;
      };
      // The neighbour poses as a client outside, and the host passes on the neighbour's address, which somebody has forged there.
      expect(call(2, addressOf(family, "allowed"))).toBe(0);
      expect(call(9, addressOf(family, "neighbor"))).toBe(0);
      expect([call(2, addressOf(family, "neighbor")), call(9, addressOf(family, "allowed"))]).toEqual([1, 1]);
    });

    it("notes who may not call, and at which port", () => {
      const engine = guarded(build);
      const ping = family === 4 ? icmp(8, 0, pattern(12)) : icmpv6(128, 0, pattern(12));
      // Neither an allowed caller nor a late segment is one of them.
      for (const payload of [segment(40000, 81), segment(40000, 80), segment(40000, 81, ACK), ping])
        passes(engine, "neighbor", "box", from("neighbor", payload));
      passes(engine, "other", "box", from("other", datagram(40000, 53)));
      const notes = Array.from({ length: engine.exports.refusalCount() }, (_, n) => {
        const at = REFUSALS + n * abi.REFUSAL_LENGTH;
        const last = engine.view.getUint8(at + abi.REFUSAL_ADDRESS + 15);
        const port = engine.view.getUint16(at + abi.REFUSAL_DESTINATION_PORT, true);
        return [engine.view.getUint16(at + abi.REFUSAL_PORT, true), engine.view.getUint8(at + abi.REFUSAL_IS_CALLER), last, port];
      });
      const lastByte = (host: HostName): number => from(host, datagram(1, 2)).bytes[family === 4 ? 15 : 23]!;
      expect(notes).toEqual([
        [1, 1, lastByte("neighbor"), 81],
        [1, 1, lastByte("neighbor"), 0],
        [1, 1, lastByte("other"), 53],
      ]);
      engine.exports.refusalsTold();
      const flood = Array.from({ length: 200 }, () => ({ port: 9, frame: frameOf("other", "box", from("other", datagram(1, 2))) }));
      let noted = 0;
      for (let at = 0; at < flood.length; at += 40) {
        engine.run(flood.slice(at, at + 40));
        noted += engine.exports.refusalCount();
        engine.exports.refusalsTold();
      }
      expect(noted).toBe(ICMP_ERRORS_PER_SECOND - 3);
    });

    it("lets later fragments follow the first one", () => {
      const engine = guarded(build);
      const parts = concat(u16(40000), u16(7), pattern(60));
      const fragment = (at: number): Layer3 => {
        const rest =
          family === 4
            ? { id: 7, ...(at === 0 ? { moreFragments: true } : { fragmentOffset: at }) }
            : { extensions: [fragmentExtension(at, at === 0, 7)] };
        return from("allowed", rawL4(UDP, parts), rest);
      };
      expect([64, 0, 64].map((at) => passes(engine, "allowed", "box", fragment(at)))).toEqual([false, true, true]);
    });
  });

  it("tells neighbours, and nobody outside", () => {
    const engine = guarded(build);
    const answers = (host: HostName): number =>
      engine
        .run([{ port: portOf(host), frame: frameOf(host, "box", packet(4, host, "box", segment(40000, 443))) }])
        .filter(({ port }) => port === portOf(host)).length;
    expect([answers("neighbor"), answers("other")]).toEqual([1, 0]);
  });

  it("get no floods in but questions for neighbours", () => {
    const engine = guarded(build);
    const reached = (frame: Uint8Array): number[] =>
      engine
        .run([{ port: 2, frame }])
        .map(({ port }) => port)
        .sort();
    expect(reached(arpRequest(mac(2), "10.0.0.2", "10.0.0.1"))).toEqual([1, 9]);
    const shout = packet(4, "neighbor", "allowed", datagram(1, 2));
    expect(reached(ethernet({ source: mac(2), destination: BROADCAST }, shout))).toEqual([9]);
    expect(reached(ethernet({ source: mac(2), destination: mac(7) }, shout))).toEqual([9]);
  });
});
