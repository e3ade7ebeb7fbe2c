// Congestion marks across tunnels: decapsulation by the table of RFC 6040, figure 4, and the outer header's field at encapsulation.
import { describe, expect, it } from "vitest";
import { VNET_FLAG_NEEDS_CHECKSUM, VNET_GSO_TCPV4 } from "../../wasm/shared/abi.ts";
import { arp, checksumFault, ethernet, ipv4, ipv6, pattern, tcp, udp, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, Engine } from "../support/engine/wasm.ts";

const LOCAL = "02:00:00:00:00:0a";
const REMOTE = "02:00:00:00:99:01";
const VNI = 100;
const [NOT_ECT, ECT_1, ECT_0, CE] = [0, 1, 2, 3];
const NAMES = ["Not-ECT", "ECT(1)", "ECT(0)", "CE"];

/** The inner field after decapsulation, by inner and outer field. Null: the packet is dropped. */
const FIGURE_4: readonly (readonly [number, number, number | null])[] = [
  [NOT_ECT, NOT_ECT, NOT_ECT],
  [NOT_ECT, ECT_0, NOT_ECT],
  [NOT_ECT, ECT_1, NOT_ECT],
  [NOT_ECT, CE, null],
  [ECT_0, NOT_ECT, ECT_0],
  [ECT_0, ECT_0, ECT_0],
  [ECT_0, ECT_1, ECT_1],
  [ECT_0, CE, CE],
  [ECT_1, NOT_ECT, ECT_1],
  [ECT_1, ECT_0, ECT_1],
  [ECT_1, ECT_1, ECT_1],
  [ECT_1, CE, CE],
  [CE, NOT_ECT, CE],
  [CE, ECT_0, CE],
  [CE, ECT_1, CE],
  [CE, CE, CE],
];

/** With DSCP 10, which must not change. */
const FAMILIES = {
  IPv4: (ecn: number, l4 = udp({ source: 1, destination: 2 }, pattern(20))) =>
    ipv4({ source: "10.0.0.1", destination: "10.0.0.2", tos: 40 | ecn }, l4),
  IPv6: (ecn: number, l4 = udp({ source: 1, destination: 2 }, pattern(20))) =>
    ipv6({ source: "fd00::1", destination: "fd00::2", trafficClass: 40 | ecn }, l4),
};

function network(build: "debug" | "release"): Engine {
  const engine = new Engine(build);
  engine.domain(0, { vni: VNI });
  engine.tap(1, 0);
  engine.underlay(8);
  engine.vtep(1, "10.9.0.2", 8, [0]);
  engine.pin(0, LOCAL, { port: 1 });
  engine.pin(0, REMOTE, { vtep: 1 });
  return engine;
}

describe.each(BUILDS)("congestion marks (%s)", (build) => {
  describe.each(["IPv4", "IPv6"] as const)("of %s", (family) => {
    const packet = FAMILIES[family];

    it.each(FIGURE_4.map((row) => [NAMES[row[0]], NAMES[row[1]], ...row] as const))("%s in %s", (_i, _o, inner, outer, expected) => {
      const engine = network(build);
      const frame = (ecn: number): Uint8Array => ethernet({ source: REMOTE, destination: LOCAL }, packet(ecn));
      const sent = engine.run([{ port: 8, datagrams: [vxlan(VNI, frame(inner))], from: "10.9.0.2", tos: outer }]);
      expect(sent.map((one) => one.frame)).toEqual(expected === null ? [] : [frame(expected)]);
      expect(engine.drops()).toEqual(expected === null ? { "ecn-not-capable": 1 } : {});
      expect(engine.lawDifference()).toBe(0);
    });

    it("go out as they came, each datagram with its own, in order", () => {
      const engine = network(build);
      const fields = [ECT_0, ECT_0, CE, NOT_ECT, ECT_1, ECT_0];
      const frames = fields.map((ecn) => ethernet({ source: LOCAL, destination: REMOTE }, packet(ecn)));
      const sent = engine.run(frames.map((frame) => ({ port: 1, frame })));
      expect(sent.flatMap((one) => one.datagrams.map(() => one.tos))).toEqual(fields);
      expect(sent.flatMap((one) => one.datagrams.map((bytes) => bytes.slice(8)))).toEqual(frames);
    });
  });

  it("leave frames without an IP header alone", () => {
    const engine = network(build);
    const question = arp({ operation: 2, senderMac: REMOTE, senderIp: "10.0.0.1", targetMac: LOCAL, targetIp: "10.0.0.2" });
    const frame = ethernet({ source: REMOTE, destination: LOCAL }, question);
    const sent = engine.run([{ port: 8, datagrams: [vxlan(VNI, frame)], from: "10.9.0.2", tos: CE }]);
    expect(sent.map((one) => one.frame)).toEqual([frame]);
  });

  it("keep segments apart that GRO would join: one that was marked, and those that were not", () => {
    const engine = network(build);
    const segment = (i: number): Uint8Array =>
      ethernet(
        { source: REMOTE, destination: LOCAL },
        ipv4(
          { source: "10.0.0.1", destination: "10.0.0.2", tos: ECT_0, id: i },
          tcp({ source: 1, destination: 2, sequence: 1000 + 100 * i, flags: 16 }, pattern(100)),
        ),
      );
    const from = (tos: number, ...numbers: number[]) => {
      return { port: 8, datagrams: numbers.map((i) => vxlan(VNI, segment(i))), from: "10.9.0.2", tos };
    };
    const sent = engine.run([from(ECT_0, 0, 1), from(CE, 2), from(ECT_0, 3, 4)]);
    expect(sent.map((one) => [one.frame[15]! & 3, one.packets])).toEqual([
      [ECT_0, 2],
      [CE, 1],
      [ECT_0, 2],
    ]);
  });

  it("of a super-frame are on each of its segments, inside and outside", () => {
    const engine = network(build);
    const frame = ethernet(
      { source: LOCAL, destination: REMOTE },
      FAMILIES.IPv4(ECT_0, tcp({ source: 1, destination: 2, flags: 16, checksum: "partial" }, pattern(5000))),
    );
    const vnet = {
      flags: VNET_FLAG_NEEDS_CHECKSUM,
      gsoType: VNET_GSO_TCPV4,
      gsoSize: 1000,
      headerLength: 54,
      checksumStart: 34,
      checksumOffset: 16,
    };
    const [sent] = engine.run([{ port: 1, frame, vnet }]);
    expect(sent?.tos).toBe(ECT_0);
    expect(sent?.datagrams.map((bytes) => bytes[8 + 15]! & 3)).toEqual(new Array(5).fill(ECT_0));
    for (const bytes of sent?.datagrams ?? []) expect(checksumFault(bytes.subarray(8))).toBe("");
  });
});
