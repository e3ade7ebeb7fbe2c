// Invalid frames: templates of everything that the engine parses, with flipped bytes, extreme values in fields, cut ends and random
// offload headers. Nothing may trap, read outside the memory or break the law of packets.
//
// WEFT_FUZZ is the number of frames (10 million in the nightly run), and WEFT_FUZZ_SEED selects them.
import { describe, expect, it } from "vitest";
import { gatewayMac, hostBackend, VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { CAPTURE_RING_LENGTH } from "../../wasm/shared/layout.ts";
import { NODE_COUNT } from "../../wasm/shared/nodes.ts";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { concat, icmp, ipv4, mac, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type Input } from "../support/engine/wasm.ts";
import { type Random, random } from "../support/random.ts";
import { A, B, mutate, REMOTE, sourceOf, TEMPLATES, targetOf, VNI, vnet } from "./templates.ts";

const FRAMES = Number(process.env.WEFT_FUZZ ?? 100_000);
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);

/** A virtual machine, and the interface that serves it. */
const [MACHINE, OF_MACHINE] = [5, 6];

/** The headers of a "too big", by the port that takes them. */
const ICMP_TOO_BIG: Readonly<Record<number, Uint8Array>> = {
  10: ipv4({ source: "10.9.0.254", destination: "10.9.0.1" }, icmp(3, 4, Uint8Array.of(0, 0, 5, 0))).bytes,
  11: Uint8Array.of(2, 0, 0, 0, 0, 0, 5, 0),
};

function network(engine: Engine, r: Random): void {
  engine.reset(1024);
  const flags = abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_PROXY_NEIGHBORS | abi.DOMAIN_FLAG_CLAMP_MSS;
  engine.domain(0, { vni: VNI, flags, mtuBytes: r.pick([68, 1280, 1450, 9000]), fdbLimit: 100 });
  engine.domain(1, { flags });
  for (const port of [1, 2, 3]) engine.tap(port, 0, r.pick([0, 0, abi.PORT_FLAG_ISOLATED, abi.PORT_FLAG_NO_FLOOD]));
  engine.tap(4, 1);
  engine.machine(MACHINE, 0, OF_MACHINE);
  engine.underlay(8);
  engine.underlay(9);
  engine.pathMtu(10, abi.PORT_FLAG_IPV4_HEADER);
  engine.pathMtu(11);
  engine.vtep(1, "10.9.0.2", 8, [0]);
  engine.vtep(2, "fd09::3", 9, [0]);
  engine.vtep(3, "10.9.0.4", 77, [0]); // by a port that is not there
  // Two VLANs and the untagged frames of a macvlan parent.
  engine.packetPort(20);
  for (const [i, vid] of [0, 5, 4094].entries()) {
    engine.domain(10 + i, { flags: 0 });
    engine.uplink(21 + i, 10 + i, 20, vid, vid === 0 ? r.pick([0, abi.PORT_FLAG_PASSTHRU]) : 0);
    for (const station of [0, 1]) {
      const port = 30 + 2 * i + station;
      engine.tap(
        port,
        10 + i,
        r.pick([0, abi.PORT_FLAG_NO_FLOOD, abi.PORT_FLAG_NO_FLOOD | abi.PORT_FLAG_VEPA, abi.PORT_FLAG_NO_FLOOD | abi.PORT_FLAG_PRIVATE]),
      );
      engine.pin(10 + i, station === 0 ? A : B, { port });
    }
  }
  engine.pin(0, B, { port: 2 });
  engine.pin(0, REMOTE, { vtep: 1 + r.below(3) });
  engine.pin(1, A, { port: 4 });
  engine.pin(0, gatewayMac(1), { port: 2 });
  engine.pin(0, gatewayMac(2), { vtep: 1 });
  for (const isIpv6 of [false, true]) {
    engine.neighbor(0, targetOf(isIpv6), B);
    engine.neighbor(0, sourceOf(isIpv6), A);
    // The target is a VIP for frames with the VIPs' MAC. The sender is a member of it, too.
    const vip = isIpv6 ? 2 : 1;
    engine.vip(vip, 0, targetOf(isIpv6), r.pick([0, abi.VIP_FLAG_AFFINITY]));
    engine.backend(vip, vip, sourceOf(isIpv6), A, r.below(3));
    engine.backend(2 + vip, vip, isIpv6 ? "fd00::9" : "10.0.0.9", r.pick([B, REMOTE]), 1);
    // As in a routing mesh: a member in another domain, and another host.
    if (r.chance(0.5)) engine.backend(4 + vip, vip, isIpv6 ? "fd00::8" : "10.0.0.8", r.pick([A, B]), r.below(3), 1);
    const { address, mac: gateway } = hostBackend(2, targetOf(isIpv6));
    if (r.chance(0.5)) engine.backend(6 + vip, vip, address, gateway, r.below(3), abi.BACKEND_ON_HOST);
  }
  if (r.chance(0.3)) {
    const port = r.pick([1, 4, MACHINE]);
    engine.limit(port);
    for (const isIpv6 of [false, true]) if (r.chance(0.5)) engine.rule(port, isIpv6 ? "::/0" : "0.0.0.0/0", { first: r.pick([0, 80]) });
  }
  if (r.chance(0.3)) engine.exports.captureSet(1, r.pick([1, 64, 65536]));
  if (r.chance(0.3)) engine.exports.traceSet(0xffff, 0, 50);
}

const toVip = (frame: Uint8Array): Uint8Array => (frame.length < 6 ? frame : concat(mac(VIP_MAC), frame.subarray(6)));

/** The frame as another host's gateway sends it to this one's. */
const toGateway = (frame: Uint8Array): Uint8Array =>
  frame.length < 12 ? frame : concat(mac(gatewayMac(1)), mac(gatewayMac(2)), frame.subarray(12));

function input(r: Random): Input {
  const mutated = mutate(r, r.pick(TEMPLATES));
  const frame = r.chance(0.2) ? toVip(mutated) : r.chance(0.2) ? toGateway(mutated) : mutated;
  const flags = r.chance(0.01) ? r.below(4) : 0;
  if (r.chance(0.25)) {
    const isParent = r.chance(0.6);
    const bytes = r.chance(0.05) ? r.bytes(r.below(60)) : undefined;
    return {
      port: isParent ? 20 : r.pick([30, 31, 32, 33, 34, 35, 21]),
      frame,
      vnet: r.chance(0.1) ? { ...vnet(r), flags: 2 } : vnet(r),
      flags: flags | (isParent ? r.pick([0, abi.RX_FLAG_VLAN, abi.RX_FLAG_VLAN, abi.RX_FLAG_VLAN | abi.RX_FLAG_VLAN_SERVICE]) : 0),
      tci: r.pick([0, 5, 4094, 4095, r.below(0x10000)]),
      ...(bytes && { bytes }),
    };
  }
  if (r.chance(0.6)) {
    const bytes = r.chance(0.02) ? r.bytes(r.below(200)) : undefined;
    return {
      port: r.chance(0.97) ? r.pick([1, 1, 2, 3, 4, MACHINE, OF_MACHINE]) : r.below(0x10000),
      frame,
      vnet: vnet(r),
      flags,
      ...(bytes && { bytes }),
    };
  }
  const datagrams = Array.from({ length: r.chance(0.7) ? 1 : 1 + r.below(20) }, (_, i) => {
    const inner = i === 0 ? frame : r.chance(0.5) ? frame : mutate(r, frame);
    const header = r.chance(0.9) ? vxlan(VNI, inner) : mutate(r, vxlan(r.pick([VNI, 5]), inner));
    return header;
  });
  // UDP_GRO buffers have one size: cut or pad to the first's.
  const size = Math.max(1, datagrams[0]!.length);
  const equal = datagrams.map((one) => concat(one.subarray(0, size), new Uint8Array(Math.max(0, size - one.length))));
  return {
    port: r.pick([8, 9]),
    datagrams: equal.slice(0, Math.max(1, Math.floor(65000 / size))),
    from: r.pick(["10.9.0.2", "fd09::3", "10.9.0.4", "10.9.0.99"]),
    flags,
  };
}

describe.each(BUILDS)("frames that no sane host sends (%s)", (build) => {
  it(`${FRAMES} of them, seed ${SEED}`, { timeout: 60_000 + FRAMES }, () => {
    const r = random(SEED);
    const engine = new Engine(build);
    for (let done = 0, turn = 0; done < FRAMES; turn++) {
      // A new network now and then: other MTUs, other flags, empty tables.
      if (turn % 40 === 0) network(engine, r);
      const inputs = Array.from({ length: Math.min(1 + r.below(256), FRAMES - done) }, () => input(r));
      done += inputs.length;
      engine.exports.tick(turn * r.pick([1, 1000, 100_000]));
      for (const one of engine.run(inputs, { refuse: () => (r.chance(0.05) ? r.pick([11, 105, 22]) : 0) })) {
        if (one.bytes.length === 0) throw new Error("an empty descriptor");
        // Machines get the segments of a super-frame like datagrams, but as frames.
        const isForHosts = one.destination !== "";
        const shortest = isForHosts ? 8 + 14 : 14;
        for (const datagram of one.datagrams) if (datagram.length < shortest) throw new Error(`a datagram of ${datagram.length} bytes`);
        if (!isForHosts && one.datagrams.length === 0 && one.frame.length < 14) throw new Error(`a frame of ${one.frame.length} bytes`);
      }
      if (engine.lawDifference() !== 0) throw new Error(`turn ${turn}: the law of packets is off by ${engine.lawDifference()}`);
      if (engine.exports.captureLength() > CAPTURE_RING_LENGTH) throw new Error("the capture ring overflowed");
      engine.exports.captureClear();
    }
    expect(engine.counter("rx")).toBeGreaterThan(0);
  });
});

/** Has the engine pass on ESP between two hosts, at this port. Returns how its datagrams begin. */
function relay(engine: Engine, port: number): Uint8Array {
  const spi = Uint8Array.of(0x80, 0x12, 0x34, 0x56);
  engine.cipher = () => 0;
  engine.esp(port);
  engine.exports.relayLimitSet(1e9);
  for (const [vtep, remote] of [
    [1, "10.9.0.2"],
    [2, "10.9.0.3"],
  ] as const)
    engine.sa(vtep, { spi: 5000 + vtep, vtep, port, flags: abi.SA_FLAG_OUTBOUND, udpPort: ESP_UDP_PORT, remote });
  expect(engine.relay(1, new DataView(spi.buffer).getUint32(0), "10.9.0.2", "fd09::3")).toBe(0);
  return spi;
}

describe.each(BUILDS)("every truncation of every header (%s)", (build) => {
  it("is carried or dropped by name, from a TAP and from a tunnel", () => {
    const engine = new Engine(build);
    network(engine, random(SEED));
    const spi = relay(engine, 12);
    for (const template of TEMPLATES) {
      const inputs: Input[] = [];
      for (let length = 0; length <= Math.min(template.length, 150); length++) {
        inputs.push({ port: 1, frame: template.subarray(0, length) });
        inputs.push({ port: 1, frame: new Uint8Array(0), bytes: concat(new Uint8Array(10), template).subarray(0, length) });
        inputs.push({ port: 20, frame: template.subarray(0, length), flags: abi.RX_FLAG_VLAN, tci: length % 2 === 0 ? 5 : 9 });
        inputs.push({ port: 20, frame: new Uint8Array(0), bytes: concat(new Uint8Array(10), template).subarray(0, length) });
        inputs.push({ port: 30, frame: template.subarray(0, length) });
        for (const port of [MACHINE, OF_MACHINE]) inputs.push({ port, frame: template.subarray(0, length) });
        inputs.push({ port: 1, frame: toVip(template.subarray(0, length)) });
        inputs.push({ port: 8, datagrams: [vxlan(VNI, template).subarray(0, length)], from: "10.9.0.2" });
        inputs.push({ port: 8, datagrams: [vxlan(VNI, toGateway(template.subarray(0, length)))], from: "10.9.0.2" });
        inputs.push({ port: 12, datagrams: [concat(spi, template).subarray(0, length)], from: "10.9.0.2", fromPort: ESP_UDP_PORT });
        // As if the frame's packet were ICMP, or quoted by ICMP. esp.test.ts has errors that are almost valid.
        for (const port of [10, 11]) {
          inputs.push({ port, datagrams: [template.subarray(14, 14 + length)], from: "10.9.0.2" });
          inputs.push({ port, datagrams: [concat(ICMP_TOO_BIG[port]!, template.subarray(14, 14 + length))], from: "10.9.0.2" });
        }
      }
      engine.run(inputs);
      expect(engine.lawDifference()).toBe(0);
    }
    expect(engine.counter("relayed")).toBeGreaterThan(0);
    expect(NODE_COUNT).toBe(23); // a new node wants its header among the templates
  });
});
