// Connections and drops on watched networks, as the engine notes them and the host reads them. Frames come from the independent builder.
//
//   10.0.0.1 to .3 (ports 1 to 3)    VIP 10.0.0.100, whose member is 10.0.0.3    gateway (port 9), behind which all other addresses are
import { describe, expect, it } from "vitest";
import type { WatchedConnection } from "../../src/datapath/datapath-api.ts";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { ShardWatch } from "../../src/datapath/shard/shard-watch.ts";
import { Book } from "../../src/datapath/watched/book.ts";
import { PORT_FLAG_ISOLATED } from "../../wasm/shared/abi.ts";
import { ARGUMENTS, ARGUMENTS_LENGTH, POLLED_MS, WATCHED_DOMAINS_LENGTH } from "../../wasm/shared/layout.ts";
import { DROP_LOG_MAX, WATCH_S, WATCHED_DATAGRAM_S } from "../../wasm/shared/limits.ts";
import {
  ACK,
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
  vxlan,
} from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine } from "../support/engine/wasm.ts";

const [TCP, UDP, ICMP, ICMPV6] = [6, 17, 1, 58];
const [FIN, RST, PSH] = [1, 4, 8];
const VIP = 100;
const OUTSIDE = 200;
type Family = 4 | 6;
const FAMILIES = [4, 6] as const;
const mac = (port: number): string => `02:00:00:00:00:0${port}`;
const addressOf = (family: Family, host: number): string => (family === 4 ? `10.0.0.${host}` : `fd00::${host}`);
const portOf = (host: number): number => (host === OUTSIDE ? 9 : host);
const macOf = (host: number): string => (host === VIP ? VIP_MAC : mac(portOf(host)));

/** An engine with a reader. */
class Watched {
  readonly engine: Engine;
  readonly watch = new ShardWatch();
  readonly book = new Book({
    domain: (index) => (index === 0 ? "net" : index === 1 ? "other" : undefined),
    port: (index) => `port ${index}`,
  });
  readonly family: Family;
  nowMs = 1000;

  constructor(build: Build, family: Family, flags = 0) {
    this.family = family;
    this.engine = new Engine(build);
    this.engine.domain(0);
    for (const port of [1, 2, 3, 9]) {
      this.engine.tap(port, 0, port === 9 ? 0 : flags);
      this.engine.pin(0, mac(port), { port });
    }
    this.engine.vip(1, 0, addressOf(family, VIP));
    this.engine.backend(1, 1, addressOf(family, 3), mac(3));
    this.at(this.nowMs);
  }

  at(ms: number): void {
    this.nowMs = ms;
    this.engine.view.setFloat64(POLLED_MS, ms, true);
    this.engine.exports.tick(ms);
  }

  read(domains = new Uint8Array(WATCHED_DOMAINS_LENGTH).fill(0xff), all = false) {
    const { bytes, exports } = this.engine;
    const views = { bytes, argumentBytes: bytes.subarray(ARGUMENTS, ARGUMENTS + ARGUMENTS_LENGTH) };
    let missed = { missedConnections: 0, missedDrops: 0 };
    for (let more = true, first = all; more; first = false) {
      const reply = this.watch.read(exports, views as never, { kind: "watch", domains, all: first }, []);
      this.book.take(0, reply.records, this.nowMs);
      this.book.takeDrops(reply.drops, this.nowMs, this.nowMs);
      missed = {
        missedConnections: missed.missedConnections + reply.missedConnections,
        missedDrops: missed.missedDrops + reply.missedDrops,
      };
      more = reply.more;
    }
    const { connections, drops, goneDrops } = this.book.settle(this.nowMs);
    return { connections: [...connections].map((one) => one.view(0, 0)), drops: [...drops], goneDrops, ...missed };
  }

  packet(from: number, to: number, payload: L4, rest: object = {}): Layer3 {
    const ends = { source: addressOf(this.family, from), destination: addressOf(this.family, to), ...rest };
    return this.family === 4 ? ipv4(ends, payload) : ipv6(ends, payload);
  }

  send(from: number, to: number, payload: L4, rest: object = {}): number[] {
    const frame = ethernet({ source: macOf(from), destination: macOf(to) }, this.packet(from, to, payload, rest));
    const sent = this.engine.run([{ port: portOf(from), frame }]);
    expect(this.engine.lawDifference()).toBe(0);
    return sent.map(({ port }) => port);
  }
}

const segment = (source: number, destination: number, flags: number, bytes = 0): L4 =>
  tcp({ source, destination, flags, sequence: 1 }, pattern(bytes));
const datagram = (source: number, destination: number, bytes: number): L4 => udp({ source, destination }, pattern(bytes));

/** Who has called whom, and what both have sent. */
const brief = ({ client, server, ...one }: WatchedConnection) => [
  `${client.address} ${client.port}`,
  `${server.address} ${server.port}`,
  [one.clientBytes, one.clientPackets],
  [one.serverBytes, one.serverPackets],
];

describe.each(BUILDS)("watched networks (%s)", (build) => {
  describe.each(FAMILIES)("IPv%i", (family) => {
    const a = (host: number, port = 0): string => `${addressOf(family, host)} ${port}`;

    it("count each of many equal segments from another host", () => {
      const net = new Watched(build, family);
      net.engine.domain(0, { vni: 7 });
      net.engine.underlay(8);
      net.engine.vtep(1, "192.0.2.2", 8, [0]);
      net.read();
      const frame = ethernet({ source: mac(5), destination: mac(1) }, net.packet(5, 1, segment(40000, 80, ACK, 100)));
      net.engine.run([{ port: 8, from: "192.0.2.2", datagrams: Array(6).fill(vxlan(7, frame)) }]);
      expect(net.read().connections.map(brief)).toEqual([[a(5, 40000), a(1, 80), [600, 6], [0, 0]]]);
    });

    it("note how a TCP connection begins, what it carries and that it ends", () => {
      const net = new Watched(build, family);
      net.read();
      net.send(2, 1, segment(40000, 80, SYN));
      net.send(1, 2, segment(80, 40000, SYN | ACK));
      net.send(2, 1, segment(40000, 80, ACK | PSH, 100));
      net.at(1500);
      const [begun, ...others] = net.read().connections;
      expect(others).toEqual([]);
      expect(brief(begun!)).toEqual([a(2, 40000), a(1, 80), [100, 2], [0, 1]]);
      expect(begun).toMatchObject({ domain: "net", protocol: TCP, vip: null, isOlder: false, hasEnded: false, beganMs: 1000 });
      expect(net.read().connections).toEqual([]);
      net.send(1, 2, segment(80, 40000, ACK | PSH, 900));
      net.send(1, 2, segment(80, 40000, ACK | FIN));
      expect(net.read().connections.map((one) => [...brief(one), one.hasEnded])).toEqual([
        [a(2, 40000), a(1, 80), [100, 2], [900, 3], false],
      ]);
      net.send(2, 1, segment(40000, 80, ACK | FIN));
      net.send(1, 2, segment(80, 40000, ACK));
      const ended = net.read().connections;
      expect(ended.map(({ number, hasEnded }) => [number, hasEnded])).toEqual([[begun!.number, true]]);
      net.send(1, 2, segment(80, 40000, ACK));
      expect(net.read().connections).toEqual([]);
    });

    it("tell a connection from the next one with the same ports", () => {
      const net = new Watched(build, family);
      net.read();
      net.send(1, 2, segment(40000, 80, SYN));
      net.send(2, 1, segment(80, 40000, ACK | RST));
      const [refused] = net.read().connections;
      expect(refused!.hasEnded).toBe(true);
      net.at(1200);
      net.send(1, 2, segment(40000, 80, SYN));
      net.send(1, 2, segment(40000, 80, SYN));
      const [next] = net.read().connections;
      expect([next!.hasEnded, next!.clientPackets, next!.beganMs]).toEqual([false, 2, 1200]);
      expect(next!.number).not.toBe(refused!.number);
    });

    it("guess who has begun what is older than the watching", () => {
      const net = new Watched(build, family);
      net.send(1, 2, segment(40000, 80, SYN));
      net.read();
      net.send(2, 1, segment(80, 40000, ACK));
      expect(net.read().connections).toEqual([]); // nothing but an acknowledgement, as after the end of a connection
      net.send(2, 1, segment(80, 40000, ACK | PSH, 10));
      const [one] = net.read().connections;
      expect([...brief(one!), one!.isOlder]).toEqual([a(1, 40000), a(2, 80), [0, 0], [10, 1], true]);
    });

    it("note datagrams and pings by who has begun, and forget them when they are silent", () => {
      const net = new Watched(build, family);
      const echo = (type: "request" | "reply"): L4 => {
        const rest = concat(u16(7), u16(1), pattern(8));
        return family === 4 ? icmp(type === "request" ? 8 : 0, 0, rest) : icmpv6(type === "request" ? 128 : 129, 0, rest);
      };
      net.read();
      net.send(1, OUTSIDE, datagram(5000, 53, 30));
      net.send(OUTSIDE, 1, datagram(53, 5000, 60));
      net.send(2, 1, echo("request"));
      net.send(1, 2, echo("reply"));
      const connections = net.read().connections.sort((one, other) => other.server.port - one.server.port);
      expect(connections.map((one) => [one.protocol, ...brief(one)])).toEqual([
        [UDP, a(1, 5000), a(OUTSIDE, 53), [30, 1], [60, 1]],
        [family === 4 ? ICMP : ICMPV6, a(2), a(1), [8, 1], [8, 1]],
      ]);
      net.at(1000 + (WATCHED_DATAGRAM_S + 1) * 1000);
      const ended = net.read().connections.filter(({ hasEnded }) => hasEnded);
      expect(new Set(ended.map(({ number }) => number))).toEqual(new Set(connections.map(({ number }) => number)));
      net.at(net.nowMs + 100);
      net.send(OUTSIDE, 1, datagram(53, 5000, 60));
      expect(net.read().connections.map(brief)).toEqual([[a(OUTSIDE, 53), a(1, 5000), [60, 1], [0, 0]]]);
    });

    it("count the later fragments of a datagram", () => {
      const net = new Watched(build, family);
      net.read();
      const part = (offset: number, more: boolean): object =>
        family === 4 ? { moreFragments: more, fragmentOffset: offset, id: 5 } : { extensions: [fragmentExtension(offset, more, 5)] };
      net.send(1, 2, rawL4(UDP, concat(u16(4000), u16(5000), pattern(60))), part(0, true));
      net.send(1, 2, rawL4(UDP, pattern(64)), part(64, false));
      const [one, ...others] = net.read().connections;
      expect(others).toEqual([]);
      expect([one!.client.port, one!.server.port, one!.clientPackets, one!.clientBytes]).toEqual([4000, 5000, 2, 128]);
    });

    it("show the member behind a service, and whom the client has called", () => {
      const net = new Watched(build, family);
      net.read();
      expect(net.send(1, VIP, segment(40000, 80, SYN))).toEqual([3]);
      expect(net.send(3, 1, segment(80, 40000, SYN | ACK))).toEqual([1]);
      net.send(1, VIP, segment(40000, 80, ACK, 50));
      const [one, ...others] = net.read().connections;
      expect(others).toEqual([]);
      expect([...brief(one!), one!.vip]).toEqual([a(1, 40000), a(3, 80), [50, 2], [0, 1], addressOf(family, VIP)]);
      // The member calls its own service.
      expect(net.send(3, VIP, segment(40001, 80, SYN))).toEqual([3]);
      const [itself, ...rest] = net.read().connections;
      expect(rest).toEqual([]);
      expect([...brief(itself!), itself!.vip]).toEqual([a(3, 40001), a(3, 80), [0, 1], [0, 0], addressOf(family, VIP)]);
    });

    it("log who was dropped and why, equal packets together", () => {
      const net = new Watched(build, family, PORT_FLAG_ISOLATED);
      net.send(1, 2, segment(40000, 80, SYN));
      net.read();
      for (const port of [40000, 40001]) net.send(1, 2, segment(port, 80, SYN));
      net.send(1, 2, segment(80, 40000, ACK));
      net.send(1, 2, datagram(1, 80, 5));
      const { drops, connections } = net.read();
      expect(connections).toEqual([]);
      const pair = { domain: "net", port: "port 1", source: addressOf(family, 1), destination: addressOf(family, 2), reason: "isolated" };
      expect(drops).toMatchObject([
        { ...pair, protocol: TCP, serverPort: 80, isAnswer: false, packets: 2 },
        { ...pair, protocol: TCP, serverPort: 80, isAnswer: true, packets: 1 },
        { ...pair, protocol: UDP, serverPort: 80, isAnswer: false, packets: 1 },
      ]);
      expect(drops[0]!.text).toContain("both ports are isolated");
      net.send(1, 2, segment(40002, 80, SYN));
      expect(net.read().drops).toMatchObject([{ number: 1, packets: 3 }]);
      net.at(net.nowMs + 200_000);
      net.read();
      net.send(1, 2, datagram(1, 80, 5));
      net.read();
      net.at(net.nowMs + 200_000);
      expect(net.read().goneDrops).toEqual([1, 2]);
      net.send(1, 2, segment(40002, 80, SYN));
      net.read();
      net.send(1, 2, segment(40003, 80, SYN));
      expect(net.read().drops).toMatchObject([{ number: 4, packets: 2 }]);
    });

    it("count the drops for which the log has no room", () => {
      const net = new Watched(build, family, PORT_FLAG_ISOLATED);
      net.read();
      for (let port = 1; port <= DROP_LOG_MAX + 3; port++) net.send(1, 2, datagram(1, port, 5));
      net.send(1, 2, datagram(1, 1, 5));
      expect(net.read()).toMatchObject({ missedDrops: 3 });
      expect(net.book.drops).toHaveLength(DROP_LOG_MAX);
      expect(net.book.drops[0]!.packets).toBe(2);
    });
  });

  it("are those that the reader names, and none without a reader", () => {
    const net = new Watched(build, 4);
    const none = new Uint8Array(WATCHED_DOMAINS_LENGTH);
    net.send(1, 2, datagram(1, 2, 3));
    net.read(none);
    net.send(1, 2, datagram(1, 2, 3));
    expect(net.read().connections).toEqual([]);
    net.send(1, 2, datagram(1, 2, 3));
    expect(net.read().connections).toHaveLength(1);
    // A second reader gets all.
    expect(net.read(undefined, true).connections).toHaveLength(1);
    net.at((WATCH_S + 3) * 1000);
    net.send(1, 2, datagram(3, 4, 5));
    expect(net.read(undefined, true).connections.map(({ client, hasEnded }) => [client.port, hasEnded])).toEqual([[1, true]]);
  });

  it("leave out neighbour discovery", () => {
    const net = new Watched(build, 6);
    net.read();
    net.engine.run([{ port: 1, frame: neighborSolicitation(mac(1), "fd00::1", "fd00::2") }]);
    expect(net.read()).toMatchObject({ connections: [], drops: [] });
  });

  it("note tens of thousands of connections between two readings", () => {
    const net = new Watched(build, 4);
    net.read();
    const count = 40_000;
    for (let from = 0; from < count; from += 200) {
      net.engine.run(
        Array.from({ length: 200 }, (_, i) => {
          const port = 1 + ((from + i) % 20_000);
          const server = 80 + Math.floor((from + i) / 20_000);
          return { port: 1, frame: ethernet({ source: mac(1), destination: mac(2) }, net.packet(1, 2, segment(port, server, SYN))) };
        }),
      );
    }
    const { connections, missedConnections } = net.read();
    expect([connections.length, missedConnections]).toEqual([count, 0]);
  });
});
