// A neighbour that writes addresses of others, and knows the ports of their connections with a sandbox that has rules about callers.
//
//   port 1   db, which only web and the clients in 203.0.113.0/24 may call      port 3   guest
//   port 2   web                                                                port 4   a router, or a second member
//   port 9   the host, or the uplink                                            VTEP 1   another host
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { ARGUMENTS, CONNECTION_LOG } from "../../wasm/shared/layout.ts";
import {
  ACK,
  address,
  arp,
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
  pattern,
  rawL4,
  SYN,
  tcp,
  u16,
  udp,
  vxlan,
} from "../support/engine/packet-builder.ts";
import { BUILDS, Engine } from "../support/engine/wasm.ts";

const [DB, WEB, GUEST, ROUTER, UNDERLAY, HOST] = [1, 2, 3, 4, 8, 9];
/** Sandboxes of the other host. */
const [FAR_WEB, FAR_GUEST] = [5, 6];
const [VNI, OTHER_HOST] = [4097, "192.0.2.2"];
const [UDP, RST] = [17, 4];
const mac = (station: number): string => `02:00:00:00:00:0${station}`;
const datagram = (source: number, destination: number): L4 => udp({ source, destination }, pattern(12));
const segment = (source: number, destination: number, flags: number): L4 =>
  tcp({ source, destination, flags, sequence: 1, acknowledgment: 2 });

describe.each(BUILDS.flatMap((build) => ([4, 6] as const).map((family) => [build, family] as const)))("%s, IPv%i", (build, family) => {
  const own = (station: number): string => (family === 4 ? `10.0.0.${station}` : `fd00::${station}`);
  const [VIP, FLOATING] = [own(100), own(200)];
  const OUTSIDE = family === 4 ? "203.0.113.5" : "2001:db8::5";
  const whole = (text: string): string => `${text}/${family === 4 ? 32 : 128}`;
  const ip = (source: string, destination: string, payload: L4, rest: object = {}): Layer3 =>
    (family === 4 ? ipv4 : ipv6)({ source, destination, ...rest }, payload);
  const unreachable = (quoted: Layer3): L4 => {
    const rest = concat(new Uint8Array(4), quoted.bytes);
    return family === 4 ? icmp(3, 3, rest) : icmpv6(1, 4, rest);
  };
  const fragment = (source: string, at: number, from: number, to: number): Layer3 => {
    const rest =
      family === 4
        ? { id: 7, ...(at === 0 ? { moreFragments: true } : { fragmentOffset: at }) }
        : { extensions: [fragmentExtension(at, at === 0, 7)] };
    return ip(source, own(DB), rawL4(UDP, concat(u16(from), u16(to), u16(128), u16(0), pattern(56))), rest);
  };

  function network(flags = 0, hasUplink = false): Engine {
    const engine = new Engine(build);
    engine.domain(0, { flags: abi.DOMAIN_FLAG_LEARNING | flags, ...(hasUplink ? { flags } : { vni: VNI }) });
    for (const port of [DB, WEB, GUEST, ROUTER, ...(hasUplink ? [] : [HOST])]) {
      engine.tap(port, 0, port === HOST ? abi.PORT_FLAG_HOST : 0);
      engine.pin(0, mac(port), { port });
      engine.neighbor(0, own(port), mac(port));
    }
    if (hasUplink) {
      engine.packetPort(UNDERLAY);
      engine.uplink(HOST, 0, UNDERLAY, 0);
    } else {
      engine.underlay(UNDERLAY);
      engine.vtep(1, OTHER_HOST, UNDERLAY, [0]);
      for (const station of [FAR_WEB, FAR_GUEST]) {
        engine.pin(0, mac(station), { vtep: 1 });
        engine.neighbor(0, own(station), mac(station));
      }
    }
    engine.limit(DB, [abi.RULE_LIST_CALLERS]);
    for (const caller of [own(WEB), own(FAR_WEB), OUTSIDE]) engine.rule(DB, whole(caller), { list: abi.RULE_LIST_CALLERS });
    return engine;
  }

  /** The ports at which the station's packet arrives. */
  function send(engine: Engine, station: number, layer3: Layer3, destination = mac(DB), source = mac(station)): number[] {
    const frame = ethernet({ source, destination }, layer3);
    const isFar = station === FAR_WEB || station === FAR_GUEST;
    const sent = engine.run([isFar ? { port: UNDERLAY, datagrams: [vxlan(VNI, frame)], from: OTHER_HOST } : { port: station, frame }]);
    expect(engine.lawDifference()).toBe(0);
    return sent.map(({ port }) => port);
  }
  const reaches = (engine: Engine, station: number, layer3: Layer3, source?: string): boolean =>
    send(engine, station, layer3, mac(DB), source).includes(DB);

  it.each([
    ["a neighbour", WEB, own(WEB)],
    ["a sandbox of another host", FAR_WEB, own(FAR_WEB)],
    ["a client outside", HOST, OUTSIDE],
  ])("can't send into the flow of %s", (_, client, source) => {
    const engine = network();
    const error = unreachable(ip(own(DB), source, datagram(9000, 40000)));
    const packets = [ip(source, own(DB), datagram(40000, 9000)), ip(source, own(DB), error), fragment(source, 64, 40000, 9000)];
    expect(reaches(engine, client, fragment(source, 0, 40000, 9000))).toBe(true);
    for (const guest of [GUEST, FAR_GUEST]) {
      for (const from of [mac(guest), "02:00:00:00:00:77"])
        expect(packets.map((one) => reaches(engine, guest, one, from))).toEqual([false, false, false]);
      expect(reaches(engine, guest, ip(own(guest), own(DB), error))).toBe(false);
    }
    expect(packets.map((one) => reaches(engine, client, one))).toEqual([true, true, true]);
  });

  it("believes the addresses of a peer whose sandboxes aren't known", () => {
    const engine = network();
    engine.vtep(2, "192.0.2.3", UNDERLAY, [0]);
    const frame = ethernet({ source: "02:00:00:00:00:77", destination: mac(DB) }, ip(OUTSIDE, own(DB), datagram(40000, 9000)));
    const arrives = (from: string): boolean =>
      engine.run([{ port: UNDERLAY, datagrams: [vxlan(VNI, frame)], from }]).some(({ port }) => port === DB);
    expect([OTHER_HOST, "192.0.2.3", "192.0.2.3"].map(arrives)).toEqual([false, true, true]);
  });

  it("can't reset a connection, nor make the engine forget it", () => {
    const engine = network();
    send(engine, DB, ip(own(DB), own(ROUTER), segment(40000, 80, SYN)), mac(ROUTER));
    expect(reaches(engine, GUEST, ip(own(ROUTER), own(DB), segment(80, 40000, RST)))).toBe(false);
    engine.exports.tick(600_000);
    expect(reaches(engine, ROUTER, ip(own(ROUTER), own(DB), segment(80, 40000, SYN | ACK)))).toBe(true);
  });

  it.each([
    ["a server outside", HOST, OUTSIDE],
    ["a neighbour", ROUTER, own(ROUTER)],
    ["a server behind a router in a sandbox", ROUTER, OUTSIDE],
    ["a neighbour that is reached by such a router", ROUTER, own(WEB)],
    ["an address that keepalived has added", ROUTER, FLOATING],
    ["the same on another host", FAR_WEB, FLOATING],
  ])("can't answer for %s, which can", (_, station, server) => {
    const engine = network();
    const question = ip(own(DB), server, datagram(5000, 53));
    const packets = [ip(server, own(DB), datagram(53, 5000)), ip(own(station), own(DB), unreachable(question))];
    send(engine, DB, question, mac(station));
    for (const guest of [GUEST, FAR_GUEST]) {
      for (const source of [mac(guest), "02:00:00:00:00:77", VIP_MAC])
        expect(packets.map((one) => reaches(engine, guest, one, source))).toEqual([false, false]);
    }
    expect(packets.map((one) => reaches(engine, station, one))).toEqual([true, true]);
  });

  it("follows an address that moves, also in the next engine", () => {
    const engine = network();
    const answer = ip(FLOATING, own(DB), datagram(53, 5000));
    for (const master of [WEB, ROUTER]) send(engine, DB, ip(own(DB), FLOATING, datagram(5000, 53)), mac(master));
    const count = engine.exports.connectionsLogged();
    const records = engine.bytes.slice(CONNECTION_LOG, CONNECTION_LOG + count * abi.CONNECTION_RECORD_LENGTH);
    const restored = (): Engine => {
      const next = network();
      next.bytes.set(records, ARGUMENTS);
      next.exports.connectionRestore(count);
      return next;
    };
    for (const one of [engine, restored()]) expect([WEB, ROUTER].map((master) => reaches(one, master, answer))).toEqual([false, true]);
    // A connection that began in audit mode has no MAC.
    for (let at = 0; at < records.length; at += abi.CONNECTION_RECORD_LENGTH) records.fill(0, at + abi.CONNECTION_ASKED, at + 56);
    expect(reaches(restored(), ROUTER, answer)).toBe(true);
  });

  it("lets a sandbox use its own address with another MAC", () => {
    const engine = network();
    for (const source of [mac(WEB), "02:00:00:00:00:77"])
      expect(reaches(engine, WEB, ip(own(WEB), own(DB), datagram(40000, 9000)), source)).toBe(true);
  });

  it("can't answer with the MAC of the LAN's router", () => {
    const engine = network(0, true);
    const answer = ip(OUTSIDE, own(DB), datagram(53, 5000));
    send(engine, DB, ip(own(DB), OUTSIDE, datagram(5000, 53)), mac(HOST));
    expect([GUEST, UNDERLAY].map((port) => reaches(engine, port, answer, mac(HOST)))).toEqual([false, true]);
  });

  it("can't answer for a service or its member", () => {
    const engine = network();
    engine.vip(1, 0, VIP);
    engine.neighbor(0, VIP, VIP_MAC);
    engine.backend(1, 1, own(ROUTER), mac(ROUTER));
    expect(send(engine, DB, ip(own(DB), VIP, datagram(5000, 53)), VIP_MAC)).toEqual([ROUTER]);
    expect(reaches(engine, ROUTER, fragment(own(ROUTER), 0, 53, 5000))).toBe(true);
    const packetsOf = (server: string): Layer3[] => [
      ip(server, own(DB), datagram(53, 5000)),
      fragment(server, 64, 53, 5000),
      ip(server, own(DB), unreachable(ip(own(DB), server, datagram(5000, 53)))),
    ];
    for (const one of [...packetsOf(own(ROUTER)), ...packetsOf(VIP)])
      expect([mac(GUEST), VIP_MAC].map((source) => reaches(engine, GUEST, one, source))).toEqual([false, false]);
    expect(packetsOf(own(ROUTER)).map((one) => reaches(engine, ROUTER, one))).toEqual([true, true, true]);
  });

  it("doesn't reach db through a service whose other member refuses", () => {
    const engine = network();
    engine.vip(1, 0, VIP);
    engine.backend(1, 1, own(ROUTER), mac(ROUTER));
    const clients = [GUEST, WEB];
    for (const client of clients) expect(send(engine, client, ip(own(client), VIP, segment(40000, 80, SYN)), VIP_MAC)).toEqual([ROUTER]);
    engine.backend(2, 1, own(DB), mac(DB));
    const refusal = (client: number): number[] =>
      send(engine, ROUTER, ip(own(ROUTER), own(client), segment(80, 40000, RST | ACK)), mac(client));
    expect(clients.map(refusal)).toEqual([[], [DB]]);
  });

  it.each([
    ["to db", mac(DB)],
    ["to all", family === 4 ? BROADCAST : "33:33:00:00:00:01"],
  ])("can't lead db's packets to itself by announcing the address of another %s", (_, destination) => {
    const engine = network();
    const announces = (station: number, claimed: string): boolean => {
      const advertisement = icmpv6(136, 0, concat(Uint8Array.of(0x20, 0, 0, 0), address(claimed)));
      const layer3 =
        family === 4
          ? arp({ operation: 2, senderMac: mac(station), senderIp: claimed, targetMac: mac(DB), targetIp: own(DB) })
          : ip(own(station), own(DB), advertisement);
      return send(engine, station, layer3, destination).includes(DB);
    };
    for (const guest of [GUEST, FAR_GUEST]) {
      const claims = [own(HOST), own(WEB), own(FAR_WEB), own(guest), FLOATING];
      expect(claims.map((claimed) => announces(guest, claimed))).toEqual([false, false, false, true, true]);
    }
  });

  it.each([
    ["to a group", family === 4 ? "01:00:5e:00:00:fb" : "33:33:00:00:00:fb"],
    ["to the host's MAC", mac(HOST)],
    ["to an unknown MAC", "02:00:00:00:00:77"],
  ])("isn't heard by a host that listens with another's address, %s", (_, destination) => {
    const isHeard = (engine: Engine, source: string): boolean =>
      send(engine, GUEST, ip(source, family === 4 ? "224.0.0.251" : "ff02::fb", datagram(5353, 5353)), destination).includes(HOST);
    const [engine, plain] = [network(abi.DOMAIN_FLAG_HOST_LISTENS), network()];
    for (const one of [engine, plain]) one.exports.limitDelete(DB);
    expect([own(WEB), own(GUEST), FLOATING].map((source) => isHeard(engine, source))).toEqual([false, true, true]);
    expect([engine.drops(), isHeard(plain, own(WEB))]).toEqual([{ "source-forged": 1 }, true]);
  });

  it("gains nothing through a host that only listens", () => {
    expect(reaches(network(abi.DOMAIN_FLAG_HOST_LISTENS), HOST, ip(own(WEB), own(DB), datagram(40000, 9000)))).toBe(false);
  });
});
