// Known flows: which packets get a record for the kernel, and what it says. The sandboxes 1 and 2 are plain ones, and each row of STAYS
// changes one thing that the kernel couldn't repeat.
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { DOMAINS, WATCHED_DOMAINS_LENGTH } from "../../wasm/shared/layout.ts";
import { CONNECTION_DATAGRAM_S, CONNECTION_ENDED_S, FAST_LOG_MAX, FAST_MAX } from "../../wasm/shared/limits.ts";
import {
  ACK,
  BROADCAST,
  concat,
  ethernet,
  extension,
  fragmentExtension,
  icmp,
  icmpv6,
  ipv4,
  ipv6,
  type L4,
  type Layer3,
  mappedAddress,
  mssOption,
  pattern,
  rawL4,
  SYN,
  tcp,
  u32,
  udp,
} from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type TapInput } from "../support/engine/wasm.ts";
import { type FastFlow, takeKnown } from "../support/fast-path/fast-path.ts";

const [FIN, RST, PSH] = [1, 4, 8];
const MACS = ["", "02:00:00:00:00:01", "02:00:00:00:00:02", "02:00:00:00:00:03"];

/** The protocol in a record that is for all connections between two addresses. */
const ANY_TCP = 6 | abi.FAST_ANY_PORTS;
const SERVICE = "10.0.0.100";

const v4 = (payload: L4, rest: object = {}): Layer3 => ipv4({ source: "10.0.0.1", destination: "10.0.0.2", ...rest }, payload);
const v6 = (payload: L4, rest: object = {}): Layer3 => ipv6({ source: "fd00::1", destination: "fd00::2", ...rest }, payload);
const segment = (flags: number, options: Uint8Array = new Uint8Array(0)): L4 =>
  tcp({ source: 40000, destination: 80, flags, options }, pattern(20));
const datagram = udp({ source: 40000, destination: 53 }, pattern(20));
const from1 = (payload: Layer3, fields: object = {}): TapInput => ({
  port: 1,
  frame: ethernet({ source: MACS[1]!, destination: MACS[2]!, ...fields }, payload),
});

/** From 1 to the service. */
function call(l4: L4): TapInput {
  return from1(v4(l4, { destination: SERVICE }), { destination: VIP_MAC });
}

function network(build: "debug" | "release"): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  for (const port of [1, 2]) {
    engine.tap(port, 0, abi.PORT_FLAG_NO_FLOOD);
    engine.pin(0, MACS[port]!, { port });
  }
  engine.exports.fastPathSet(1);
  return engine;
}

const LEAVES: readonly (readonly [what: string, payload: Layer3])[] = [
  ["a SYN over IPv4", v4(segment(SYN))],
  ["a SYN over IPv6", v6(segment(SYN))],
  ["the answer to a SYN", v4(segment(SYN | ACK))],
  ["a segment with data", v4(segment(ACK | PSH))],
  ["a datagram over IPv4", v4(datagram)],
  ["a datagram over IPv6", v6(datagram)],
  ["an echo request", v4(icmp(8, 0, pattern(20)))],
  ["an echo reply over IPv6", v6(icmpv6(129, 0, pattern(20)))],
  ["a datagram that must not be fragmented", v4(datagram, { dontFragment: true })],
];

const STAYS: readonly (readonly [what: string, input: TapInput, change?: (engine: Engine) => void])[] = [
  ["the end of a connection", from1(v4(segment(FIN | ACK)))],
  ["a reset", from1(v4(segment(RST)))],
  ["an ICMP error", from1(v4(icmp(3, 3, concat(u32(0), v4(datagram).bytes))))],
  ["another ICMP request", from1(v4(icmp(13, 0, pattern(16))))],
  ["a ping of IPv6 inside IPv4", from1(v4(rawL4(58, concat(Uint8Array.of(128, 0), pattern(20)))))],
  ["a ping of a service", call(icmp(8, 0, pattern(20))), (engine) => serve(engine, 2)],
  ["another protocol", from1(v4(rawL4(132, pattern(20))))],
  ["IP options", from1(v4(datagram, { options: new Uint8Array(4).fill(1) }))],
  ["an extension header", from1(v6(datagram, { extensions: [extension(60)] }))],
  ["a first fragment", from1(v4(datagram, { moreFragments: true }))],
  ["a later fragment", from1(v4(datagram, { fragmentOffset: 64 }))],
  ["a fragment over IPv6", from1(v6(datagram, { extensions: [fragmentExtension(0, true)] }))],
  ["a fragment header without fragments", from1(v6(datagram, { extensions: [fragmentExtension(0, false)] }))],
  ["a wrong length in the UDP header", from1(v4(udp({ source: 1, destination: 2, length: 100 }, pattern(20))))],
  ["a VLAN tag", from1(v4(datagram), { tags: [{ vid: 7 }] })],
  ["a broadcast", from1(v4(datagram), { destination: BROADCAST })],
  ["an injected frame", { ...from1(v4(datagram)), flags: abi.RX_FLAG_INJECTED }],
  ["a sender with another kind of port", from1(v4(datagram)), (engine) => engine.exports.portSet(1, abi.PORT_MEMORY, 0, 0)],
  ["a receiver with another kind of port", from1(v4(datagram)), (engine) => engine.exports.portSet(2, abi.PORT_MEMORY, 0, 0)],
  [
    "a virtual machine",
    from1(v4(datagram)),
    (engine) => {
      engine.machine(5, 0, 6);
      engine.pin(0, MACS[2]!, { port: 5 });
    },
  ],
  ["a receiver that was learned", from1(v4(datagram)), (engine) => forgetPinned(engine, 2)],
  ["a sender that was learned", from1(v4(datagram)), (engine) => forgetPinned(engine, 1)],
  ["a member whose address isn't known", from1(v4(segment(ACK))), (engine) => serve(engine, 1)],
  ["a datagram to a member, from an address that isn't known", from1(v4(datagram)), (engine) => serve(engine, 2)],
  ["a call to a service, from an address that isn't known", call(segment(SYN)), (engine) => serve(engine, 2)],
  [
    "a call of a member to its own service",
    call(segment(SYN)),
    (engine) => {
      for (const member of [1, 2]) addNeighbor(engine, member);
      serve(engine, 2);
      engine.backend(2, 1, "10.0.0.1", MACS[1]!, 0);
    },
  ],
  ["a network with an uplink", from1(v4(datagram)), addUplink],
  ["a trace", from1(v4(datagram)), (engine) => engine.exports.traceSet(9, 0, 1)],
  ["a capture of everything", from1(v4(datagram)), (engine) => engine.exports.captureSet(1, 64)],
  ["a capture of the sender", from1(v4(datagram)), (engine) => capture(engine, 1)],
  ["a capture of the receiver", from1(v4(datagram)), (engine) => capture(engine, 2)],
  ["a fault between the two", from1(v4(datagram)), (engine) => addFault(engine, 2)],
  ["a fault of somebody behind the host", from1(v4(datagram)), addFaultBehindHost],
  ["nothing if the kernel forwards no flows", from1(v4(datagram)), (engine) => engine.exports.fastPathSet(0)],
];

/** The MAC is then learned from a frame of its sandbox. */
function forgetPinned(engine: Engine, port: number): void {
  engine.exports.fdbDelete(0, 0x0200, port);
  engine.tap(port, 0);
  const frame = ethernet({ source: MACS[port]!, destination: BROADCAST }, v4(datagram));
  engine.run([{ port, frame }]);
}

/** The sandbox may use port 53 of others, and they may use its. */
function limit(engine: Engine, port: number): void {
  engine.limit(port, [0, 8]);
  for (const list of [0, 8]) engine.rule(port, "0.0.0.0/0", { list, first: 53 });
  for (const sandbox of [1, 2]) engine.neighbor(0, `10.0.0.${sandbox}`, MACS[sandbox]!);
}

const addNeighbor = (engine: Engine, sandbox: number): void => engine.neighbor(0, `10.0.0.${sandbox}`, MACS[sandbox]!);

function serve(engine: Engine, member: number): void {
  engine.vip(1, 0, SERVICE);
  engine.backend(1, 1, `10.0.0.${member}`, MACS[member]!);
}

function addUplink(engine: Engine): void {
  engine.packetPort(7);
  engine.uplink(8, 0, 7, 0);
}

function capture(engine: Engine, port: number): void {
  engine.exports.captureSet(0, 64);
  engine.tap(port, 0, abi.PORT_FLAG_CAPTURE);
}

/** Delays what 1 sends to `port`. */
function addFault(engine: Engine, port: number): void {
  engine.exports.faultSet(1, 0, 0xffff, 1_000_000, 0, 5, 0);
  expect([engine.exports.faultSideSet(1, 1, 1, 1), engine.exports.faultSideSet(port, 1, 2, 2)]).toEqual([0, 0]);
}

/** Delays what 1 sends to 10.0.0.2, which is behind the host. */
function addFaultBehindHost(engine: Engine): void {
  engine.tap(2, 0, abi.PORT_FLAG_HOST);
  engine.exports.faultSet(1, 0, 0xffff, 1_000_000, 0, 5, 0);
  engine.exports.faultSideSet(1, 1, 1, 1);
  engine.argument(mappedAddress("10.0.0.2"));
  expect(engine.exports.faultRemoteSet(abi.FAULT_REMOTE_OUTSIDE, 0, 0, 2, 0, 1)).toBe(0);
}

const isHandedOver = ({ change }: FastFlow): boolean => change !== abi.FAST_TAKEN_BACK;

describe.each(BUILDS)("known flows in the %s build", (build) => {
  it.each(LEAVES)("hands over %s", (_, payload) => {
    const engine = network(build);
    expect(engine.run([from1(payload)])).toHaveLength(1);
    expect(takeKnown(engine)).toHaveLength(1);
  });

  it.each(STAYS.map(([what, input, change = () => {}]) => [what, input, change] as const))("keeps %s", (_, input, change) => {
    const engine = network(build);
    change(engine);
    takeKnown(engine);
    expect(engine.run([input]).length).toBeGreaterThan(0);
    expect(takeKnown(engine).filter(isHandedOver)).toEqual([]);
    expect(engine.lawDifference()).toBe(0);
  });

  it("writes what the kernel compares", () => {
    const engine = network(build);
    engine.run([from1(v4(segment(SYN))), from1(v6(datagram))]);
    const common = {
      port: 1,
      toPort: 2,
      domain: 0,
      mtuBytes: 0,
      generation: 0,
      macs: "020000000002020000000001",
      change: abi.FAST_AS_IT_IS,
    };
    expect(takeKnown(engine)).toMatchObject([
      { ...common, protocol: ANY_TCP, ports: "00000000", source: "0a000001".padEnd(32, "0"), destination: "0a000002".padEnd(32, "0") },
      {
        ...common,
        protocol: 17,
        ports: "9c400035",
        source: "fd000000000000000000000000000001",
        destination: "fd000000000000000000000000000002",
      },
    ]);
  });

  it("tells pings apart by their identifier, and requests from replies", () => {
    const engine = network(build);
    const known = [icmp(8, 0, u32(0x12340001)), icmp(0, 0, u32(0x56780002))].flatMap((message) => {
      engine.run([from1(v4(message))]);
      return takeKnown(engine);
    });
    expect(known).toMatchObject([
      { protocol: 0x801, ports: "12341234" },
      { protocol: 1, ports: "56785678" },
    ]);
  });

  it("writes the MTU of networks between hosts", () => {
    const engine = network(build);
    engine.domain(0, { vni: 5, mtuBytes: 1400 });
    engine.run([from1(v4(datagram))]);
    expect(takeKnown(engine)).toMatchObject([{ mtuBytes: 1400 }]);
  });

  it("hands over a SYN whose MSS it has lowered", () => {
    const engine = network(build);
    engine.domain(0, { vni: 5, mtuBytes: 1400, flags: abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_CLAMP_MSS });
    engine.run([from1(v4(segment(SYN, mssOption(1460))))]);
    expect(engine.counter("mss-clamped")).toBe(1);
    expect(takeKnown(engine)).toHaveLength(1);
  });

  it("writes the generation that the control plane has set", () => {
    const engine = network(build);
    const { domainGenerationSet } = engine.exports;
    expect([domainGenerationSet(0, 0xfffffffe), domainGenerationSet(1, 1), domainGenerationSet(4096, 1)]).toEqual([
      0,
      abi.REFUSED_UNKNOWN,
      abi.REFUSED_UNKNOWN,
    ]);
    engine.domain(0, { mtuBytes: 1300 });
    expect(engine.view.getUint32(DOMAINS + abi.DOMAIN_GENERATION, true)).toBe(0xfffffffe);
    engine.run([from1(v4(datagram))]);
    expect(takeKnown(engine)).toMatchObject([{ generation: 0xfffffffe }]);
    engine.exports.domainDelete(0);
    engine.domain(0);
    expect(engine.view.getUint32(DOMAINS + abi.DOMAIN_GENERATION, true)).toBe(0);
    expect(abi.DOMAIN_GENERATION + 4).toBeLessThanOrEqual(abi.DOMAIN_LENGTH);
  });

  it("writes one record for each flow and batch", () => {
    const engine = network(build);
    const frames = [v4(datagram), v4(segment(ACK)), v4(datagram), v4(segment(ACK)), v6(datagram)].map((payload) => from1(payload));
    engine.run(frames);
    expect(takeKnown(engine).map(({ protocol }) => protocol)).toEqual([17, ANY_TCP, 17]);
    engine.run(frames);
    expect(takeKnown(engine)).toHaveLength(3);
  });

  it.each([
    ["the client's egress list", 1, abi.LIMIT_AUDITS_SENDER],
    ["the server's ingress list", 2, abi.LIMIT_AUDITS_CALLERS],
  ])("hands over single connections while %s is audited, so the engine sees the next one", (_, port, bits) => {
    const engine = network(build);
    expect(engine.exports.limitSet(port, bits, 0, 1)).toBe(abi.DONE);
    engine.run([from1(v4(segment(SYN))), from1(v6(segment(SYN)))]);
    const single = { protocol: 6, ports: "9c400050" };
    expect(takeKnown(engine)).toMatchObject([single, single]);
  });

  it("drops records that don't fit, and packets never", () => {
    const engine = network(build);
    const frames = Array.from({ length: 400 }, (_, i) => from1(v4(udp({ source: 1000 + i, destination: 53 }, pattern(4)))));
    expect(engine.run(frames)).toHaveLength(400);
    expect(takeKnown(engine)).toHaveLength(FAST_MAX);
  });

  it("hands over flows of isolated sandboxes that a link allows", () => {
    const engine = network(build);
    for (const port of [1, 2]) engine.tap(port, 0, abi.PORT_FLAG_ISOLATED);
    engine.link(1, 2, { protocol: 17, first: 53 });
    expect(engine.run([from1(v4(datagram)), from1(v4(segment(SYN)))])).toHaveLength(1);
    expect(takeKnown(engine)).toMatchObject([{ protocol: 17 }]);
  });

  it("hands over flows to the host, and from guarded addresses only if their owner is known", () => {
    const engine = network(build);
    engine.tap(2, 0, abi.PORT_FLAG_HOST);
    const leaves = (): boolean => {
      expect(engine.run([from1(v4(datagram))])).toHaveLength(1);
      return takeKnown(engine).length === 1;
    };
    expect(leaves()).toBe(true);
    engine.domain(0, { flags: abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_OWN_SOURCES });
    expect(leaves()).toBe(false);
    engine.neighbor(0, "10.0.0.1", MACS[1]!);
    expect(leaves()).toBe(true);
  });

  it.each([1, 2])("hands over what the limits of sandbox %i allow, and the answers", (port) => {
    const engine = network(build);
    limit(engine, port);
    const answer = ethernet(
      { source: MACS[2]!, destination: MACS[1]! },
      ipv4({ source: "10.0.0.2", destination: "10.0.0.1" }, udp({ source: 53, destination: 40000 }, pattern(20))),
    );
    expect(engine.run([from1(v4(datagram)), from1(v4(segment(SYN))), { port: 2, frame: answer }])).toHaveLength(3); // one is an ICMP error
    expect(takeKnown(engine)).toMatchObject([
      { port: 1, protocol: 17 },
      { port: 2, protocol: 17 },
    ]);
  });

  it("lets no ping go on whose reply is the first packet after the receiver's first rules", () => {
    const engine = network(build);
    const request = from1(v4(icmp(8, 0, u32(0x12340001))));
    const reply = ipv4({ source: "10.0.0.2", destination: "10.0.0.1" }, icmp(0, 0, u32(0x12340001)));
    expect(engine.run([request])).toMatchObject([{ port: 2 }]);
    for (const sandbox of [1, 2]) addNeighbor(engine, sandbox);
    engine.limit(2, [8]);
    takeKnown(engine);
    engine.run([{ port: 2, frame: ethernet({ source: MACS[2]!, destination: MACS[1]! }, reply) }]);
    expect(engine.run([request]).filter(({ port }) => port === 2)).toEqual([]);
    expect(takeKnown(engine)).toEqual([]);
  });

  it("hands over flows beside a service, and to and from its members", () => {
    const engine = network(build);
    const leaving = (): number[] => {
      engine.run([from1(v4(datagram)), from1(v4(segment(ACK)))]);
      return takeKnown(engine).map(({ protocol }) => protocol);
    };
    engine.vip(1, 0, SERVICE);
    engine.backend(1, 1, "10.0.0.3", MACS[3]!);
    expect(leaving()).toEqual([17, ANY_TCP]);
    engine.backend(1, 1, "10.0.0.2", MACS[2]!);
    expect(leaving()).toEqual([6]);
    addNeighbor(engine, 1);
    expect(leaving()).toEqual([17, 6]);
    engine.backend(1, 1, "10.0.0.1", MACS[1]!);
    expect(leaving()).toEqual([17, 6]);
    engine.exports.backendDelete(1);
    expect(leaving()).toEqual([17, ANY_TCP]);
  });

  it.each([4, 6])("takes back a member's flow when a client begins one to the service over the same ports, by IPv%i", (family) => {
    const engine = network(build);
    const address = (last: number): string => (family === 4 ? `10.0.0.${last}` : `fd00::${last}`);
    engine.vip(1, 0, address(100));
    engine.backend(1, 1, address(1), MACS[1]!);
    engine.neighbor(0, address(1), MACS[1]!);
    const packet = (source: number, destination: number, l4: L4): Layer3 =>
      (family === 4 ? ipv4 : ipv6)({ source: address(source), destination: address(destination) }, l4);
    const answer = from1(packet(1, 2, tcp({ source: 80, destination: 40000, flags: ACK }, pattern(20))));
    engine.run([answer]);
    const [known] = takeKnown(engine);
    const call = ethernet({ source: MACS[2]!, destination: VIP_MAC }, packet(2, 100, segment(SYN)));
    // The answer comes first, and leaves after the flow has begun.
    expect(engine.run([answer, { port: 2, frame: call }])).toHaveLength(2);
    const { port, ports, source, destination, protocol } = known!;
    const taken = takeKnown(engine);
    expect(taken).toMatchObject([{ change: abi.FAST_TAKEN_BACK, port, ports, source, destination, protocol }]);
    engine.run([answer]);
    expect(takeKnown(engine)).toMatchObject([
      { change: abi.FAST_FROM_MEMBER, port, ports, source, destination, newMacs: "0200000000020a5745465400" },
    ]);
  });

  it("says how packets to a service and its answers are translated", () => {
    const engine = network(build);
    for (const sandbox of [1, 2]) addNeighbor(engine, sandbox);
    serve(engine, 2);
    engine.run([call(segment(SYN))]);
    const address = (last: string): string => `0a0000${last}`.padEnd(32, "0");
    const common = { protocol: 6, member: 1 };
    expect(takeKnown(engine).filter(isHandedOver)).toEqual([
      expect.objectContaining({
        ...{ ...common, port: 1, toPort: 2, change: abi.FAST_TO_MEMBER, macs: "0a5745465400020000000001", source: address("01") },
        ...{ destination: address("64"), newAddress: address("02"), newMacs: "020000000002020000000001" },
      }),
    ]);
    const answer = v4(tcp({ source: 80, destination: 40000, flags: SYN | ACK }, pattern(0)), {
      source: "10.0.0.2",
      destination: "10.0.0.1",
    });
    engine.run([{ port: 2, frame: ethernet({ source: MACS[2]!, destination: MACS[1]! }, answer) }]);
    expect(takeKnown(engine)).toEqual([
      expect.objectContaining({
        ...{ ...common, port: 2, toPort: 1, change: abi.FAST_FROM_MEMBER, macs: "020000000001020000000002", source: address("02") },
        ...{ destination: address("01"), newAddress: address("64"), newMacs: "0200000000010a5745465400" },
      }),
    ]);
  });

  it("takes a client's datagrams to a service back when the member refuses one, or gets one directly", () => {
    const engine = network(build);
    for (const sandbox of [1, 2]) addNeighbor(engine, sandbox);
    serve(engine, 2);
    const [service, client] = ["0a000064", "0a000001"];
    const refusal = icmp(3, 3, concat(u32(0), v4(datagram).bytes));
    for (const [port, payload] of [
      [1, v4(datagram)],
      [2, v4(refusal, { source: "10.0.0.2", destination: "10.0.0.1" })],
    ] as const) {
      engine.run([call(datagram)]);
      expect(takeKnown(engine).filter(isHandedOver)).toMatchObject([{ change: abi.FAST_TO_MEMBER }]);
      engine.run([{ port, frame: ethernet({ source: MACS[port]!, destination: MACS[3 - port]! }, payload) }]);
      const taken = takeKnown(engine);
      expect(taken.map(({ change }) => change)).toEqual([abi.FAST_TAKEN_BACK, abi.FAST_TAKEN_BACK]);
      expect(taken.map(({ destination }) => destination.slice(0, 8))).toEqual([service, client]);
    }
  });

  it("refuses a client if it can't take back what the kernel may know", () => {
    const engine = network(build);
    serve(engine, 1);
    engine.neighbor(0, "10.0.0.1", MACS[1]!);
    const call = (source: number): TapInput => {
      const l4 = tcp({ source, destination: 80, flags: SYN }, pattern(0));
      return {
        port: 2,
        frame: ethernet({ source: MACS[2]!, destination: VIP_MAC }, ipv4({ source: "10.0.0.2", destination: SERVICE }, l4)),
      };
    };
    const calls = (first: number): number => engine.run(Array.from({ length: 256 }, (_, i) => call(first + i))).length;
    const times = FAST_LOG_MAX / 256;
    expect(Array.from({ length: times + 1 }, (_, i) => calls(1000 * i))).toEqual([...Array(times).fill(256), 0]);
    expect(takeKnown(engine)).toHaveLength(FAST_LOG_MAX);
    expect(calls(5000)).toBe(256);
    expect(engine.lawDifference()).toBe(0);
  });

  it("remembers connections for longer than the kernel does", () => {
    expect(Math.min(CONNECTION_DATAGRAM_S, CONNECTION_ENDED_S)).toBeGreaterThan(120);
  });

  it("keeps stations of macvlan networks", () => {
    const engine = network(build);
    engine.tap(1, 0, abi.PORT_FLAG_PRIVATE);
    engine.run([from1(v4(datagram))]);
    expect(takeKnown(engine)).toEqual([]);
  });

  it("hands over flows beside a capture and a fault", () => {
    const engine = network(build);
    engine.tap(3, 0);
    capture(engine, 3);
    addFault(engine, 3);
    engine.run([from1(v4(datagram))]);
    expect(takeKnown(engine)).toHaveLength(1);
  });

  it("hands over flows while somebody watches connections", () => {
    const engine = network(build);
    engine.argument(new Uint8Array(WATCHED_DOMAINS_LENGTH).fill(0xff));
    engine.exports.watchSet(0);
    engine.run([from1(v4(datagram))]);
    expect(takeKnown(engine)).toHaveLength(1);
  });

  it("leaves nothing after a reset", () => {
    const engine = network(build);
    engine.run([from1(v4(datagram))]);
    engine.reset();
    expect(takeKnown(engine)).toEqual([]);
    engine.domain(0);
    for (const port of [1, 2]) {
      engine.tap(port, 0);
      engine.pin(0, MACS[port]!, { port });
    }
    expect(engine.run([from1(v4(datagram))])).toHaveLength(1);
    expect(takeKnown(engine)).toEqual([]);
  });
});
