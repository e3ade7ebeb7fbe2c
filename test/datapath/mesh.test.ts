// The routing mesh: a client comes by any host, and a member on any host serves it. Frames must be those that the independent builder makes,
// on both hosts, and the law holds on each.
import { afterEach, describe, expect, it } from "vitest";
import { gatewayMac, VIP_MAC } from "../../src/datapath/declarations.ts";
import { FLOW_RECORD_LENGTH } from "../../wasm/shared/abi.ts";
import { ARGUMENTS, FLOW_LOG, VTEPS } from "../../wasm/shared/layout.ts";
import {
  type Arrived,
  atGateway,
  atMember,
  CLIENT,
  type Family,
  G,
  GATEWAY,
  hex,
  I,
  Mesh,
  MTU,
  memberAddress,
  memberMac,
  packet,
  toBridge,
  toldMember,
  VIP,
} from "../support/engine/mesh.ts";
import {
  ACK,
  type ChecksumKind,
  concat,
  ethernet,
  fragmentExtension,
  icmp,
  icmpv6,
  type L4,
  type Layer3,
  mssOption,
  pattern,
  rawL4,
  SYN,
  tcp,
  u16,
  u32,
  udp,
  vxlan,
} from "../support/engine/packet-builder.ts";
import { BUILDS, macWords, type VnetHeader } from "../support/engine/wasm.ts";

const FIN = 1;
const RST = 4;
const SCTP = 132;
/** Where the path MTU of plaintext VXLAN is in an entry of VTEPS. */
const PLAIN_MTU = 36;

const places = (arrived: readonly Arrived[]): [number, number, string][] => arrived.map(({ host, port, frame }) => [host, port, frame]);
const syn = (source: number, flags = SYN): L4 => tcp({ source, destination: 80, flags });
const answer = (source: number, flags = SYN | ACK): L4 => tcp({ source: 80, destination: source, flags });

interface Case {
  readonly name: string;
  readonly payload: (source: number, destination: number) => L4;
  readonly vnet?: (family: Family) => Partial<VnetHeader>;
}

const partial = (offset: number) => (family: Family) => ({ flags: 1, checksumStart: family === 4 ? 34 : 54, checksumOffset: offset });
const tcpOf =
  (checksum: ChecksumKind, length: number) =>
  (source: number, destination: number): L4 =>
    tcp({ source, destination, checksum, sequence: 7 }, pattern(length));

const CASES: readonly Case[] = [
  { name: "TCP", payload: tcpOf("full", 101) },
  { name: "UDP", payload: (source, destination) => udp({ source, destination }, pattern(33)) },
  { name: "SCTP", payload: (source, destination) => rawL4(SCTP, concat(u16(source), u16(destination), pattern(40))) },
  {
    name: "a super-frame of TCP",
    payload: tcpOf("partial", 60000),
    vnet: (family) => ({ ...partial(16)(family), gsoType: family === 4 ? 1 : 4, headerLength: family === 4 ? 54 : 74, gsoSize: 1300 }),
  },
];

describe.each(BUILDS)("the routing mesh (%s)", (build) => {
  let mesh: Mesh;
  const start = (members: Readonly<Record<number, readonly number[]>>): Mesh => {
    mesh = new Mesh(build, members);
    return mesh;
  };
  const drops = (host: number): Record<string, number> => mesh.engine(host).drops();
  afterEach(() => {
    for (const engine of mesh.hosts.values()) expect(engine.lawDifference()).toBe(0);
  });

  describe.each([4, 6] as const)("over IPv%i", (family) => {
    describe.each([
      ["on another host", 2],
      ["on the host by which the client comes", 1],
    ])("with the member %s", (_where, home) => {
      const world = (): Mesh => start(home === 1 ? { 1: [20], 2: [] } : { 1: [], 2: [20] });

      it.each(CASES)("carries $name there and back", ({ payload, vnet }) => {
        world();
        const rest = vnet === undefined ? {} : { vnet: vnet(family) };
        const there = mesh.fromClient(1, family, payload(40000, 80), rest);
        expect(places(there)).toEqual([[home, 20, atMember(1, 20, family, payload(40000, 80))]]);
        const back = mesh.fromMember(home, 20, family, payload(80, 40000), rest);
        expect(places(back)).toEqual([[1, GATEWAY, atGateway(1, family, payload(80, 40000))]]);
        expect([drops(1), drops(2)]).toEqual([{}, {}]);
      });

      it("carries fragments there and back", () => {
        world();
        const whole = (seed: number, source: number, destination: number): L4 => udp({ source, destination }, pattern(300, seed));
        const pieces = (from: string, to: string, payload: L4): [L4, object][] => {
          const { bytes } = packet(family, from, to, payload);
          const body = bytes.subarray(family === 4 ? 20 : 40);
          return [0, 160].map((at) => [
            rawL4(17, body.subarray(at, at + 160)),
            family === 4 ? { id: 77, moreFragments: at === 0, fragmentOffset: at } : { extensions: [fragmentExtension(at, at === 0, 77)] },
          ]);
        };
        const member = memberAddress(family, 20);
        const there = pieces(CLIENT[family], VIP[family], whole(0, 40000, 53)).flatMap(([piece, fields]) =>
          mesh.fromClient(1, family, piece, {}, fields),
        );
        const expected = pieces(CLIENT[family], member, whole(0, 40000, 53)).map(([piece, fields]) =>
          atMember(1, 20, family, piece, fields),
        );
        expect(places(there)).toEqual(expected.map((frame) => [home, 20, frame]));
        const back = pieces(member, CLIENT[family], whole(1, 53, 40000)).flatMap(([piece, fields]) =>
          mesh.fromMember(home, 20, family, piece, {}, fields),
        );
        const returned = pieces(VIP[family], CLIENT[family], whole(1, 53, 40000)).map(([piece, fields]) =>
          atGateway(1, family, piece, fields),
        );
        expect(places(back)).toEqual(returned.map((frame) => [1, GATEWAY, frame]));
      });

      it("carries ICMP errors to the client and to the member, about their own packets", () => {
        world();
        const [request, response] = [
          udp({ source: 40000, destination: 53 }, pattern(20)),
          udp({ source: 53, destination: 40000 }, pattern(20)),
        ];
        const member = memberAddress(family, 20);
        const unreachable = (quoted: Layer3): L4 =>
          family === 4 ? icmp(3, 3, concat(u32(0), quoted.bytes)) : icmpv6(1, 4, concat(u32(0), quoted.bytes));
        const tooBig = (quoted: Layer3): L4 =>
          family === 4 ? icmp(3, 4, concat(u32(1300), quoted.bytes)) : icmpv6(2, 0, concat(u32(1300), quoted.bytes));
        mesh.fromClient(1, family, request);

        // A router that the client's kernel can't tell from the client: its address stays.
        const router = family === 4 ? "203.0.113.1" : "2001:db8:1::1";
        const about = (source: string): L4 => tooBig(packet(family, source, CLIENT[family], response));
        const toVip = ethernet({ source: gatewayMac(1), destination: VIP_MAC }, packet(family, router, VIP[family], about(VIP[family])));
        const seen = packet(family, router, member, about(member));
        expect(places(mesh.send(1, [{ port: GATEWAY, frame: toVip }]))).toEqual([
          [home, 20, hex(ethernet({ source: gatewayMac(1), destination: memberMac(20) }, seen))],
        ]);

        const refusal = unreachable(packet(family, CLIENT[family], member, request));
        const told = mesh.fromMember(home, 20, family, refusal);
        expect(places(told)).toEqual([
          [1, GATEWAY, atGateway(1, family, unreachable(packet(family, CLIENT[family], VIP[family], request)))],
        ]);
        const behind = family === 4 ? "172.18.0.99" : "fd18::99";
        const routed = toBridge(20, packet(family, behind, CLIENT[family], refusal));
        const [passed] = mesh.send(home, [{ port: 20, frame: routed }]);
        expect(passed).toMatchObject({ host: 1, port: GATEWAY });
        expect([drops(1), drops(2)]).toEqual([{}, {}]);
      });

      it("tells the member the MTU if its answer doesn't fit into the VIP's domain", () => {
        world();
        mesh.fromClient(1, family, udp({ source: 40000, destination: 53 }, pattern(20)));
        const headers = family === 4 ? 28 : 48;
        const response = (length: number): L4 => udp({ source: 53, destination: 40000 }, pattern(length - headers));
        expect(places(mesh.fromMember(home, 20, family, response(MTU)))).toEqual([[1, GATEWAY, atGateway(1, family, response(MTU))]]);
        const member = memberAddress(family, 20);
        const offender = packet(family, member, CLIENT[family], response(MTU + 1)).bytes;
        const quoted = offender.subarray(0, family === 4 ? 576 - 28 : 1280 - 48);
        const error = family === 4 ? icmp(3, 4, concat(u16(0), u16(MTU), quoted)) : icmpv6(2, 0, concat(u32(MTU), quoted));
        const rest = family === 4 ? { dontFragment: true } : {};
        expect(places(mesh.fromMember(home, 20, family, response(MTU + 1)))).toEqual([
          [home, 20, toldMember(20, packet(family, CLIENT[family], member, error, rest))],
        ]);
        expect(drops(home)).toEqual({ "mtu-exceeded": 1 });
        expect(mesh.engine(home).counter("icmp-too-big")).toBe(1);
      });

      it("tells the member the MTU if fragments of its answer don't fit", () => {
        world();
        mesh.fromClient(1, family, udp({ source: 40000, destination: 53 }, pattern(20)));
        const first = concat(
          udp({ source: 53, destination: 40000 }, pattern(1432)).build({ source: new Uint8Array(4), destination: new Uint8Array(4) }),
        );
        const fields = (at: number): object =>
          family === 4 ? { id: 5, moreFragments: at === 0, fragmentOffset: at } : { extensions: [fragmentExtension(at, at === 0, 5)] };
        const sent = mesh.fromMember(home, 20, family, rawL4(17, first), {}, fields(0));
        expect(sent.map(({ host, port }) => [host, port])).toEqual([[home, 20]]);
        expect(mesh.engine(home).counter("icmp-too-big")).toBe(1);
        // The last one fits, and goes the same way.
        expect(mesh.fromMember(home, 20, family, rawL4(17, pattern(50)), {}, fields(1440))).toMatchObject([{ host: 1, port: GATEWAY }]);
        expect(drops(home)).toEqual({ "mtu-exceeded": 1 });
      });

      it("lowers the MSS of both sides to what the VIP's domain carries", () => {
        world();
        const most = MTU - (family === 4 ? 40 : 60);
        const withMss = (mss: number, source: number, destination: number, flags: number): L4 =>
          tcp({ source, destination, flags, options: mssOption(mss) });
        expect(places(mesh.fromClient(1, family, withMss(8960, 40000, 80, SYN)))).toEqual([
          [home, 20, atMember(1, 20, family, withMss(most, 40000, 80, SYN))],
        ]);
        expect(places(mesh.fromMember(home, 20, family, withMss(1460, 80, 40000, SYN | ACK)))).toEqual([
          [1, GATEWAY, atGateway(1, family, withMss(most, 80, 40000, SYN | ACK))],
        ]);
      });
    });

    it("tells the member the MTU of a narrow path to the host by which the client came", () => {
      start({ 1: [], 2: [20] });
      const longest = 1400 - 28 - 8 - 14;
      mesh.fromClient(1, family, udp({ source: 40000, destination: 53 }, pattern(20)));
      mesh.engine(2).view.setUint32(VTEPS + 64 + PLAIN_MTU, 1400, true);
      mesh.engine(2).view.setUint32(VTEPS + 64 + PLAIN_MTU + 4, 600, true);
      const headers = family === 4 ? 28 : 48;
      const response = (length: number): L4 => udp({ source: 53, destination: 40000 }, pattern(length - headers));
      expect(mesh.fromMember(2, 20, family, response(longest))).toMatchObject([{ host: 1, port: GATEWAY }]);
      const member = memberAddress(family, 20);
      const quoted = packet(family, member, CLIENT[family], response(longest + 1)).bytes.subarray(0, family === 4 ? 576 - 28 : 1280 - 48);
      const error = family === 4 ? icmp(3, 4, concat(u16(0), u16(longest), quoted)) : icmpv6(2, 0, concat(u32(longest), quoted));
      const content = packet(family, CLIENT[family], member, error, family === 4 ? { dontFragment: true } : {});
      const told = ethernet({ source: gatewayMac(1), destination: memberMac(20) }, content);
      expect(places(mesh.fromMember(2, 20, family, response(longest + 1)))).toEqual([[2, 20, hex(told)]]);
    });

    it("answers pings of the VIP on the host by which they come", () => {
      start({ 1: [], 2: [20] });
      const ping = (reply: boolean): L4 => (family === 4 ? icmp(reply ? 0 : 8, 0, pattern(60)) : icmpv6(reply ? 129 : 128, 0, pattern(60)));
      expect(places(mesh.fromClient(1, family, ping(false)))).toEqual([[1, GATEWAY, atGateway(1, family, ping(true))]]);
    });

    it("says nothing to a client that begins a flow where no member is any longer, and resets a connection", () => {
      start({ 1: [], 2: [20] });
      mesh.fromClient(1, family, syn(40000));
      mesh.engine(2).exports.backendDelete(mesh.backendOf(family, 20));
      expect(mesh.fromClient(1, family, syn(40001))).toEqual([]);
      expect(mesh.fromClient(1, family, udp({ source: 1, destination: 53 }, pattern(9)))).toEqual([]);
      expect(drops(2)).toEqual({ "vip-without-members": 2 });
      expect(drops(1)).toEqual({ "vip-without-members": 1 }); // host 2 has told of the SYN, and no other host has a member
      const segment = tcp({ source: 40000, destination: 80, flags: ACK, sequence: 7, acknowledgment: 0x12345678 }, pattern(99));
      const reset = tcp({ source: 80, destination: 40000, flags: RST, sequence: 0x12345678, window: 0 });
      const frame = ethernet(
        { source: gatewayMac(2), destination: gatewayMac(1) },
        packet(family, VIP[family], CLIENT[family], reset, family === 4 ? { dontFragment: true } : {}),
      );
      expect(places(mesh.fromClient(1, family, segment))).toEqual([[1, GATEWAY, hex(frame)]]);
    });

    it("gives a client at once to another host, if the chosen one has no member any longer", () => {
      start({ 1: [], 2: [20], 3: [21] });
      mesh.engine(2).exports.backendDelete(mesh.backendOf(family, 20));
      for (let n = 0; n < 20; n++) expect(mesh.fromClient(1, family, syn(1000 + n))).toMatchObject([{ host: 3, port: 21 }]);
      expect(drops(2)["vip-without-members"]).toBeGreaterThan(0);
      expect(drops(1)).toEqual({ "vip-refused": drops(2)["vip-without-members"] });
    });

    it("drops what is for a VIP that only the other host knows", () => {
      start({ 1: [], 2: [20] });
      mesh.engine(2).exports.vipDelete(family);
      expect(mesh.fromClient(1, family, syn(40000))).toEqual([]);
      expect(mesh.fromClient(1, family, udp({ source: 1, destination: 53 }, pattern(9)))).toEqual([]);
      expect(mesh.fromClient(1, family, tcp({ source: 40000, destination: 80, flags: ACK }))).toMatchObject([{ host: 1, port: GATEWAY }]);
      expect(drops(2)).toEqual({ "vip-unknown": 3 });
    });

    it("uses members that leave for clients of other hosts, if there are no others", () => {
      start({ 1: [], 2: [20, 21] });
      const got = (count: number, from: number): Set<number> =>
        new Set(Array.from({ length: count }, (_, n) => mesh.fromClient(1, family, syn(from + n))[0]!.port));
      mesh.member(2, 20, 0);
      expect(got(30, 1000)).toEqual(new Set([21]));
      mesh.member(2, 21, 0);
      expect(got(30, 2000)).toEqual(new Set([20, 21]));
      // Its own clients are refused, as far as host 2 knows.
      expect(mesh.fromClient(2, family, syn(3000))).toMatchObject([{ host: 2, port: GATEWAY }]);
      expect(drops(2)).toEqual({ "vip-without-members": 1 });
      // An unanswered flow stays with its member and isn't begun again with each packet.
      const begun = mesh.engine(2).counter("flow-begun");
      const question = udp({ source: 5, destination: 53 }, pattern(9));
      const ports = Array.from({ length: 5 }, () => mesh.fromClient(1, family, question)[0]!.port);
      expect(new Set(ports).size).toBe(1);
      expect(mesh.engine(2).counter("flow-begun")).toBe(begun + 1);
    });

    it("gives a client whose SYN a member refuses to the others on its host, then to another host", () => {
      start({ 1: [], 2: [21, 22], 3: [23] });
      const reset = tcp({ source: 80, destination: 40000, flags: RST | ACK, acknowledgment: 8, window: 0 });
      const got: number[] = [];
      let [arrived] = mesh.fromClient(1, family, tcp({ source: 40000, destination: 80, flags: SYN, sequence: 7 }));
      while (arrived!.host !== 1) {
        const { host, port } = arrived!;
        got.push(port);
        expect(arrived!.frame).toBe(atMember(1, port, family, tcp({ source: 40000, destination: 80, flags: SYN, sequence: 7 })));
        [arrived] = mesh.fromMember(host, port, family, reset);
      }
      expect([...got].sort()).toEqual([21, 22, 23]);
      expect(Math.abs(got.indexOf(21) - got.indexOf(22))).toBe(1);
      expect(arrived!.frame).toBe(atGateway(1, family, reset));
    });

    it("gives a client whose SYN nobody answered to another host", () => {
      start({ 1: [], 2: [20], 3: [30] });
      const first = mesh.fromClient(1, family, syn(40000))[0]!;
      mesh.tick(500);
      expect(mesh.fromClient(1, family, syn(40000))).toEqual([first]);
      mesh.tick(1000);
      const [second] = mesh.fromClient(1, family, syn(40000));
      expect(second!.host).toBe(first.host === 2 ? 3 : 2);
      // The first member wakes up: the client must not connect to both.
      expect(mesh.fromMember(first.host, first.port, family, answer(40000))).toEqual([]);
      expect(drops(1)).toEqual({ "vip-late": 1 });
      const expected = [[1, GATEWAY, atGateway(1, family, answer(40000))]];
      expect(places(mesh.fromMember(second!.host, second!.port, family, answer(40000)))).toEqual(expected);
      mesh.tick(3000);
      expect(mesh.fromClient(1, family, syn(40000))).toEqual([second]);
    });

    it("sends answers to the host by which the client came, also if it has the same port by two", () => {
      start({ 1: [], 2: [20, 21], 3: [] });
      const [first] = mesh.fromClient(1, family, syn(40000));
      const [second] = mesh.fromClient(3, family, syn(40000));
      expect([first!.port, second!.port].sort()).toEqual([20, 21]);
      expect(places(mesh.fromMember(2, first!.port, family, answer(40000)))).toEqual([[1, GATEWAY, atGateway(1, family, answer(40000))]]);
      expect(places(mesh.fromMember(2, second!.port, family, answer(40000)))).toEqual([[3, GATEWAY, atGateway(3, family, answer(40000))]]);
      // A third one would be the same connection for either member.
      expect(mesh.fromClient(2, family, syn(40000))).toHaveLength(1);
      expect(drops(2)).toEqual({ "vip-port-in-use": 1 });
      // When one has ended, its member takes the port again.
      mesh.fromMember(2, first!.port, family, answer(40000, RST));
      expect(mesh.fromClient(2, family, syn(40000))).toMatchObject([{ host: 2, port: first!.port }]);
      expect(mesh.fromMember(2, first!.port, family, answer(40000))).toMatchObject([{ host: 2, port: GATEWAY }]);
      // A client that has vanished doesn't keep it for ever.
      mesh.tick(62_000);
      expect(mesh.fromClient(1, family, syn(40000))).toHaveLength(1);
      expect(drops(2)).toEqual({ "vip-port-in-use": 1 });
    });

    it("translates answers after a restart of the member's host", () => {
      start({ 1: [], 2: [20] });
      mesh.fromClient(1, family, syn(40000));
      const before = mesh.engine(2);
      const count = before.exports.flowsLogged();
      const records = before.bytes.slice(FLOW_LOG, FLOW_LOG + count * FLOW_RECORD_LENGTH);
      start({ 1: [], 2: [20] });
      mesh.engine(2).bytes.set(records, ARGUMENTS);
      mesh.engine(2).exports.flowRestore(count);
      expect(places(mesh.fromMember(2, 20, family, answer(40000)))).toEqual([[1, GATEWAY, atGateway(1, family, answer(40000))]]);
    });

    it("counts a flow as open on both hosts until it has ended", () => {
      start({ 1: [], 2: [20] });
      mesh.fromClient(1, family, syn(40000));
      mesh.fromMember(2, 20, family, answer(40000));
      const begun = (): number[] => [1, 2].map((host) => mesh.engine(host).counter("flow-begun"));
      expect(begun()).toEqual([1, 1]);
      mesh.fromClient(1, family, syn(40000)); // both know the connection
      expect(begun()).toEqual([1, 1]);
      mesh.fromClient(1, family, syn(40000, FIN | ACK));
      mesh.fromMember(2, 20, family, answer(40000, FIN | ACK));
      mesh.fromClient(1, family, syn(40000));
      expect(begun()).toEqual([2, 2]);
    });
  });

  it("forgets the members of a domain that is deleted", () => {
    start({ 1: [20], 2: [] });
    mesh.fromClient(1, 4, syn(40000));
    mesh.engine(1).exports.domainDelete(G);
    expect(mesh.fromClient(1, 4, syn(40001))).toMatchObject([{ host: 1, port: GATEWAY }]);
    expect(drops(1)).toEqual({ "vip-without-members": 1 });
  });

  it("floods nothing when the way to a member or to another host is gone", () => {
    start({ 1: [20, 21], 2: [22] });
    const { exports } = mesh.engine(1);
    for (const port of [20, 21]) exports.fdbDelete(G, ...macWords(memberMac(port)));
    exports.fdbDelete(I, ...macWords(gatewayMac(2)));
    for (let n = 0; n < 30; n++) expect(mesh.fromClient(1, 4, syn(1000 + n))).toEqual([]);
    expect(drops(1)).toEqual({ "port-down": 30 });
    expect(mesh.engine(1).counter("flooded")).toBe(0);
  });

  it("leaves packets alone that were flooded because a host didn't know the gateway", () => {
    start({ 1: [], 2: [20], 3: [30] });
    const frame = ethernet({ source: gatewayMac(1), destination: gatewayMac(3) }, packet(4, CLIENT[4], VIP[4], syn(40000)));
    const datagram = { port: 3, datagrams: [vxlan(7, frame)], from: "192.0.2.1" };
    expect(mesh.engine(2).run([datagram])).toEqual([]);
    expect(drops(2)).toEqual({ "split-horizon": 1 });
    expect(
      mesh
        .engine(3)
        .run([datagram])
        .map(({ port }) => port),
    ).toEqual([30]);
  });

  it("has a domain that is no cluster's: stations may have MACs like gateways'", () => {
    start({ 1: [] });
    const engine = mesh.engine(1);
    engine.tap(9, I);
    engine.pin(I, gatewayMac(77), { port: 9 });
    engine.vtep(2, "192.0.2.2", 3, [I]);
    const frame = ethernet({ source: "02:00:00:00:00:05", destination: gatewayMac(77) }, packet(4, "10.8.0.5", "10.8.0.9", syn(40000)));
    const sent = engine.run([{ port: 3, datagrams: [vxlan(7, frame)], from: "192.0.2.2" }]);
    expect(sent.map(({ port, frame: got }) => [port, hex(got)])).toEqual([[9, hex(frame)]]);
  });
});
