// Virtual machines: they get finished frames, and each reaches one interface that serves it and nobody else.
//
//   domain 0:  port 1 (TAP, A)   port 2 (machine, M) ── 12 (its service)   port 3 (machine, N) ── 13 (its service)
import { describe, expect, it } from "vitest";
import { SERVICE_IPV4, SERVICE_MAC_HIGH, SERVICE_MAC_LOW, VNET_GSO_TCPV4, VNET_GSO_TCPV6, VNET_GSO_UDP_L4 } from "../../wasm/shared/abi.ts";
import { cut, frame, pattern, type Segment, vnetHeader } from "../support/engine/oracle.ts";
import * as build from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type RunOptions, type Sent, type TapInput } from "../support/engine/wasm.ts";

const A = "02:00:00:00:00:01";
const M = "02:00:00:00:00:02";
const N = "02:00:00:00:00:03";
const SERVICE = "0a:57:53:56:43:00";
const [TAP, MACHINE, OTHER, OF_MACHINE, OF_OTHER] = [1, 2, 3, 12, 13];

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const from = (port: number, bytes: Uint8Array): TapInput => ({ port, frame: bytes });
/** What each port got, as single frames. */
const got = (sent: readonly Sent[]): [number, string][] =>
  sent.flatMap(({ port, datagrams, frame: whole }) =>
    (datagrams.length > 0 ? datagrams : [whole]).map((bytes): [number, string] => [port, hex(bytes)]),
  );
const sorted = (list: [number, string][]): [number, string][] => list.sort(([a], [b]) => a - b);

const udpFrame = (source: string, destination: string, to: string, port: number, length = 40): Uint8Array =>
  build.ethernet(
    { source, destination },
    build.ipv4({ source: "10.0.0.2", destination: to }, build.udp({ source: 1000, destination: port }, build.pattern(length))),
  );

describe.each(BUILDS)("virtual machines (%s)", (target) => {
  function network(): Engine {
    const engine = new Engine(target);
    engine.domain(0, { flags: 0 });
    engine.tap(TAP, 0);
    engine.machine(MACHINE, 0, OF_MACHINE);
    engine.machine(OTHER, 0, OF_OTHER);
    engine.pin(0, A, { port: TAP });
    engine.pin(0, M, { port: MACHINE });
    engine.pin(0, N, { port: OTHER });
    return engine;
  }

  function check(engine: Engine, drops: Record<string, number> = {}): void {
    expect(engine.drops()).toEqual(drops);
    expect(engine.lawDifference()).toBe(0);
  }

  it("has the service's addresses as the host writes them", () => {
    expect(Buffer.from(Uint32Array.of(SERVICE_IPV4).buffer).join(".")).toBe("169.254.53.53");
    expect(SERVICE_MAC_HIGH.toString(16) + SERVICE_MAC_LOW.toString(16)).toBe(SERVICE.replaceAll(":", "").replace(/^0/, ""));
  });

  // ── finished frames ──

  it.each([
    ["TCP/IPv4", { family: 4, protocol: "tcp" }, VNET_GSO_TCPV4, 1400],
    ["TCP/IPv6", { family: 6, protocol: "tcp" }, VNET_GSO_TCPV6, 1400],
    ["UDP/IPv4, small", { family: 4, protocol: "udp" }, VNET_GSO_UDP_L4, 33],
  ] as const)("cuts super-frames: %s", (_, kind, gsoType, size) => {
    const engine = network();
    const segment: Segment = { ...kind, sourceMac: 1, destinationMac: 2, payload: pattern(9999), checksum: "partial" };
    const header = vnetHeader(segment, size);
    const bytes = frame(segment);
    bytes.set(build.mac(M), 0);
    bytes.set(build.mac(A), 6);
    const expected = cut(segment, size).map((one) => {
      const own = one.slice();
      own.set(bytes.subarray(0, 12));
      return [MACHINE, hex(own)];
    });
    const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
    expect(view.getUint8(1)).toBe(gsoType);
    const sent = engine.run([{ port: TAP, frame: bytes, bytes: build.concat(header, bytes) }]);
    expect(got(sent)).toEqual(expected);
    expect(sent.reduce((sum, one) => sum + one.packets, 0)).toBe(1);
    check(engine);
  });

  it("finishes checksums, also of frames that others get as they are", () => {
    const engine = network();
    const packet = (destination: string, checksum: build.ChecksumKind): Uint8Array =>
      build.ethernet(
        { source: A, destination },
        build.ipv4({ source: "10.0.0.1", destination: "10.0.0.2" }, build.udp({ source: 5, destination: 6, checksum }, build.pattern(300))),
      );
    const vnet = { flags: 1, gsoType: 0, headerLength: 0, gsoSize: 0, checksumStart: 34, checksumOffset: 6 };
    const one = engine.run([{ port: TAP, frame: packet(M, "partial"), vnet }]);
    expect(got(one)).toEqual([[MACHINE, hex(packet(M, "full"))]]);
    engine.tap(4, 0);
    const all = engine.run([{ port: TAP, frame: packet(build.BROADCAST, "partial"), vnet }]);
    expect(sorted(got(all))).toEqual([
      [MACHINE, hex(packet(build.BROADCAST, "full"))],
      [OTHER, hex(packet(build.BROADCAST, "full"))],
      [4, hex(packet(build.BROADCAST, "partial"))],
    ]);
    expect(all.find(({ port }) => port === 4)?.vnet).toMatchObject({ flags: 1, checksumStart: 34, checksumOffset: 6 });
    check(engine);
  });

  it("sends frames of one length by one descriptor, and counts them and their bytes", () => {
    const engine = network();
    const bytes = udpFrame(A, M, "10.0.0.2", 7, 1000);
    const sent = engine.run(Array.from({ length: 10 }, () => from(TAP, bytes)));
    expect(sent).toHaveLength(1);
    expect(sent[0]).toMatchObject({ port: MACHINE, packets: 10, segment: bytes.length });
    expect(got(sent)).toEqual(Array.from({ length: 10 }, () => [MACHINE, hex(bytes)]));
    expect(engine.portCounters(MACHINE)).toMatchObject({ tx: 10, txBytes: 10 * bytes.length });
    check(engine);
  });

  it("tells senders what a machine's MTU is", () => {
    const engine = network();
    const sent = engine.run([from(TAP, udpFrame(A, M, "10.0.0.9", 7, 1473))]);
    expect(sent).toHaveLength(1);
    expect(sent[0]).toMatchObject({ port: TAP });
    // ICMP 3, 4 with the MTU
    expect(hex(sent[0]!.frame.subarray(34, 42))).toMatch(/^0304.{8}05dc$/);
    check(engine, { "mtu-exceeded": 1 });
  });

  it.each([
    [11, "machine-full"],
    [105, "machine-full"],
    [107, "machine-away"],
  ])("says why frames were lost: errno %i, %s", (errno, reason) => {
    const engine = network();
    const refuse: RunOptions["refuse"] = ({ port }) => (port === MACHINE ? errno : 0);
    expect(engine.run([from(TAP, udpFrame(A, M, "10.0.0.2", 7))], { refuse })).toEqual([]);
    expect(engine.portCounters(MACHINE)).toMatchObject({ tx: 0, txBytes: 0 });
    check(engine, { [reason]: 1 });
  });

  // ── the service ──

  it.each([
    ["DHCP", udpFrame(M, build.BROADCAST, "255.255.255.255", 67)],
    ["what has its MAC", udpFrame(M, SERVICE, "192.0.2.1", 443)],
    [
      "DHCPv6",
      build.ethernet(
        { source: M, destination: "33:33:00:01:00:02" },
        build.ipv6({ source: "fe80::2", destination: "ff02::1:2" }, build.udp({ source: 546, destination: 547 }, build.pattern(9))),
      ),
    ],
    [
      "router solicitations",
      build.ethernet(
        { source: M, destination: "33:33:00:00:00:02" },
        build.ipv6({ source: "fe80::2", destination: "ff02::2", hopLimit: 255 }, build.icmpv6(133, 0, new Uint8Array(4))),
      ),
    ],
  ])("leads %s to the machine's own service only", (_, bytes) => {
    const engine = network();
    expect(got(engine.run([from(MACHINE, bytes)]))).toEqual([[OF_MACHINE, hex(bytes)]]);
    check(engine);
  });

  it("leads its IPv4 address there, whatever MAC the machine's routes give", () => {
    const engine = network();
    const sent = engine.run([from(OTHER, udpFrame(N, A, "169.254.53.53", 53))]);
    expect(got(sent)).toEqual([[OF_OTHER, hex(udpFrame(N, SERVICE, "169.254.53.53", 53))]]);
    check(engine);
  });

  it("copies questions for neighbours to the service, and floods them too", () => {
    const engine = network();
    const question = build.arpRequest(M, "10.0.0.2", "10.0.0.1");
    expect(sorted(got(engine.run([from(MACHINE, question)])))).toEqual([
      [TAP, hex(question)],
      [OTHER, hex(question)],
      [OF_MACHINE, hex(question)],
    ]);
    check(engine);
  });

  it("leads all frames of a service to its machine, and none of others to a service", () => {
    const engine = network();
    const answer = udpFrame(SERVICE, build.BROADCAST, "255.255.255.255", 68);
    expect(got(engine.run([from(OF_OTHER, answer)]))).toEqual([[OTHER, hex(answer)]]);
    const toService = udpFrame(A, SERVICE, "169.254.53.53", 53);
    // For others the MAC is unknown, and the service isn't among the receivers of a flood.
    expect(sorted(got(engine.run([from(TAP, toService)]))).map(([port]) => port)).toEqual([MACHINE, OTHER]);
    check(engine);
  });

  it("separates both when one of them is removed", () => {
    const engine = network();
    engine.exports.portDelete(OF_MACHINE);
    const dhcp = udpFrame(M, build.BROADCAST, "255.255.255.255", 67);
    expect(sorted(got(engine.run([from(MACHINE, dhcp)]))).map(([port]) => port)).toEqual([TAP, OTHER]);
    engine.exports.portDelete(OTHER);
    expect(engine.run([from(OF_OTHER, udpFrame(SERVICE, N, "10.0.0.3", 1))])).toEqual([]);
    expect(engine.lawDifference()).toBe(0);
    expect(engine.exports.machineSet(TAP, TAP, 1500)).not.toBe(0);
    expect(engine.exports.machineSet(MACHINE, OF_OTHER, 10)).not.toBe(0);
  });
});
