// Random frames between seven sandboxes, and changes of tables between them, for hosts whose kernel forwards known flows. Each story has only
// a few kinds of changes and oddities, so that they meet each other.
import * as fc from "fast-check";
import { expect } from "vitest";
import { gatewayMac, VIP_MAC } from "../../../src/datapath/declarations.ts";
import * as abi from "../../../wasm/shared/abi.ts";
import { PORTS as PORT_TABLE } from "../../../wasm/shared/layout.ts";
import {
  ACK,
  ethernet,
  extension,
  fragmentExtension,
  icmp,
  icmpv6,
  ipv4,
  ipv6,
  type L4,
  mappedAddress,
  mssOption,
  pattern,
  SYN,
  tcp,
  udp,
} from "../engine/packet-builder.ts";
import { type Engine, macWords, type TapInput } from "../engine/wasm.ts";

const [FIN, RST, PSH] = [1, 4, 8];
const [PING, TCP, UDP] = [1, 6, 17];
/** Sandboxes 1 and 2 are in a network of this host, whose gateway is 3. Sandboxes 4 and 5 are in a network between hosts. */
export const PORTS = [1, 2, 3, 4, 5];
export const DOMAINS = [0, 1];
const domainOf = (port: number): number => (port < 4 ? 0 : 1);
const MTU = 1400;
const FAULT = 1;
const SERVICE = 9;
const GATEWAY = 3;
/** Behind the gateway. */
const OUTSIDE = 8;
/** Nobody has this MAC. */
const NOBODY = 6;

/** In stories of the routing mesh, ports 4 and 5 are gateways of two hosts. The client outside comes through either, and calls MESH. */
const [BY_4, BY_5, MESH] = [14, 15, 19];
const isEntry = (sandbox: number): boolean => sandbox === BY_4 || sandbox === BY_5;

const portOf = (sandbox: number): number => (sandbox === OUTSIDE ? GATEWAY : sandbox % 10);
export function macOf(sandbox: number): string {
  if (isEntry(sandbox)) return gatewayMac(portOf(sandbox));
  return sandbox === SERVICE || sandbox === MESH ? VIP_MAC : `02:00:00:00:00:0${portOf(sandbox)}`;
}
export const addressOf = (family: 4 | 6, sandbox: number): string =>
  `${family === 4 ? "10.0.0." : "fd00::"}${isEntry(sandbox) ? OUTSIDE : sandbox}`;

// ── frames ──

export interface Flow {
  readonly ends: readonly [from: number, to: number];
  readonly family: 4 | 6;
  readonly protocol: number;
  readonly isAnswer: boolean;
}

/** Flows of one sandbox, most of them with its neighbours or their service. */
export const flows = fc
  .record({ from: fc.constantFrom(1, 2, 4), family: fc.constantFrom<4 | 6>(4, 4, 6), protocol: fc.constantFrom(TCP, TCP, UDP, UDP, PING) })
  .chain(({ from, ...common }) => {
    const neighbours = PORTS.filter((to) => to !== from && domainOf(to) === domainOf(from));
    const to = fc.constantFrom(...neighbours, ...neighbours, ...neighbours, SERVICE, SERVICE, SERVICE, OUTSIDE, OUTSIDE, from, NOBODY, 5);
    const one = fc
      .tuple(to, fc.constantFrom(false, false, false, true))
      .map(([to, isAnswer]): Flow => ({ ...common, ends: [from, to], isAnswer }));
    return fc.array(one, { minLength: 2, maxLength: 5 });
  });

export const ODDITIES = [
  ...["flags", "options", "extension", "first fragment", "later fragment", "tag", "padding", "cut", "long", "total length"],
  ...["transport length", "destination", "source", "source", "address", "bytes", "super-frame"],
  ...["client's port", "server's port"],
] as const;
type Oddity = (typeof ODDITIES)[number];

export interface Frame {
  readonly flow: number;
  readonly backwards: boolean;
  readonly flags: number;
  readonly odd: Oddity | null;
  readonly size: number;
  readonly number: number;
  /** What "bytes" replaces. */
  readonly changed: readonly (readonly [at: number, value: number])[];
  readonly isFinished: boolean;
}

export const frames = (oddities: readonly Oddity[]): fc.Arbitrary<Frame> =>
  fc.record({
    flow: fc.nat(4),
    backwards: fc.boolean(),
    // Connections have to last for a while, because the kernel doesn't get flows of services that have ended.
    flags: fc.oneof(
      { weight: 3, arbitrary: fc.constantFrom(ACK, ACK, ACK | PSH) },
      { weight: 1, arbitrary: fc.constantFrom(SYN, SYN, SYN | ACK, ACK | FIN, RST) },
    ),
    odd: fc.option(fc.constantFrom(...oddities), { freq: 2 }),
    size: fc.constantFrom(0, 1, 20, 700, 1300),
    number: fc.nat(255),
    changed: fc.array(fc.tuple(fc.nat(80), fc.nat(255)), { minLength: 1, maxLength: 3 }),
    isFinished: fc.boolean(),
  });

function transport({ family, protocol, isAnswer }: Flow, { flags, odd, size, number, isFinished }: Frame): L4 {
  const [client, server] = [odd === "client's port" ? 40001 + (number % 16) : 40000, odd === "server's port" ? 81 : 80];
  const ports = isAnswer ? { source: server, destination: client } : { source: client, destination: server };
  const isSuper = odd === "super-frame";
  const checksum = isFinished && !isSuper ? ("full" as const) : ("partial" as const);
  const payload = pattern(isSuper ? 3000 + size : odd === "long" ? 1480 : size, number);
  if (protocol === PING) {
    // Requests and replies of two pings, and with "flags" any type.
    const type = odd === "flags" ? number : (family === 4 ? [8, 0] : [128, 129])[Number(isAnswer !== (flags === RST))]!;
    return (family === 4 ? icmp : icmpv6)(type, 0, Uint8Array.of(0, Number(flags === SYN), 0, number, ...payload.subarray(0, 1480)));
  }
  if (protocol === UDP) return udp({ ...ports, checksum, ...(odd === "transport length" ? { length: number } : {}) }, payload);
  const options = (flags & SYN) !== 0 ? mssOption([1460, MTU - 60, MTU - 59, MTU - 40, MTU - 39][number % 5]!) : new Uint8Array(0);
  const dataOffset = odd === "transport length" ? { dataOffset: number & 15 } : {};
  return tcp({ ...ports, checksum, options, flags: odd === "flags" ? number : isSuper ? ACK : flags, ...dataOffset }, payload);
}

/** The frame as the engine gets it. */
function built(flow: Flow, frame: Frame): TapInput {
  const { family, protocol } = flow;
  const [from, to] = flow.ends;
  const { odd, number, isFinished } = frame;
  const l4 = transport(flow, frame);
  const other = 1 + (number % PORTS.length);
  const addresses = { source: addressOf(family, odd === "address" ? other : from), destination: addressOf(family, to) };
  const length = odd === "total length" ? number * 8 : undefined;
  const extensions =
    odd === "extension"
      ? [extension(60)]
      : odd === "first fragment" || odd === "later fragment"
        ? [fragmentExtension(odd === "first fragment" ? 0 : 64, true)]
        : [];
  const packet =
    family === 4
      ? ipv4(
          {
            ...addresses,
            options: new Uint8Array(odd === "options" ? 4 : 0).fill(1),
            moreFragments: odd === "first fragment",
            fragmentOffset: odd === "later fragment" ? 64 : 0,
            dontFragment: number % 2 === 0,
            ...(length === undefined ? {} : { totalLength: length }),
          },
          l4,
        )
      : ipv6({ ...addresses, extensions, ...(length === undefined ? {} : { payloadLength: length }) }, l4);
  const bytes = ethernet(
    {
      source: macOf(odd === "source" ? other : from),
      destination: macOf(odd === "destination" ? other : to),
      tags: odd === "tag" ? [{ vid: number }] : [],
      padding: odd === "padding" ? number : 0,
    },
    packet,
  );
  if (odd === "bytes") for (const [at, value] of frame.changed) if (at < bytes.length) bytes[at] = value;
  const cut = odd === "cut" ? bytes.slice(0, Math.max(14, bytes.length - number)) : bytes;
  const start = bytes.length - packet.bytes.length + (family === 4 ? 20 : 40);
  // Only plain frames have an unfinished checksum. What the kernel's own check of offloads refuses never gets here.
  const isPlain = odd === null || odd === "super-frame" || odd === "long";
  if (!isPlain || protocol === PING || (isFinished && odd !== "super-frame")) return { port: portOf(from), frame: cut };
  const checksum = { flags: abi.VNET_FLAG_NEEDS_CHECKSUM, checksumStart: start, checksumOffset: protocol === TCP ? 16 : 6 };
  if (odd !== "super-frame") return { port: portOf(from), frame: cut, vnet: checksum };
  const gsoType = protocol === UDP ? abi.VNET_GSO_UDP_L4 : family === 4 ? abi.VNET_GSO_TCPV4 : abi.VNET_GSO_TCPV6;
  const gsoSize = number % 4 === 0 ? 1448 : 1000;
  return { port: portOf(from), frame: cut, vnet: { ...checksum, gsoType, gsoSize, headerLength: start + (protocol === TCP ? 20 : 8) } };
}

// ── changes of tables ──

export interface Change {
  readonly name: string;
  /** The domains whose generation the control plane raises first. */
  readonly domains: readonly number[];
  apply(engine: Engine): void;
}

const FLAGS = [
  0,
  0,
  abi.PORT_FLAG_NO_FLOOD,
  abi.PORT_FLAG_ISOLATED,
  abi.PORT_FLAG_ISOLATED,
  abi.PORT_FLAG_HOST,
  abi.PORT_FLAG_VEPA,
  abi.PORT_FLAG_PRIVATE,
];
const port = fc.constantFrom(...PORTS);

const isSet = ({ view }: Engine, port: number): boolean =>
  view.getUint8(PORT_TABLE + port * abi.PORT_LENGTH + abi.PORT_KIND) !== abi.PORT_NONE;

function setDomain(engine: Engine, number: number, mtuBytes = MTU, flags = 0): void {
  const own = abi.DOMAIN_FLAG_LEARNING | (number === 1 ? abi.DOMAIN_FLAG_CLAMP_MSS : 0);
  engine.domain(number, { flags: own | flags, mtuBytes, ...(number === 1 ? { vni: 9 } : {}) });
}

function add(engine: Engine, port: number): void {
  if (isSet(engine, port)) return;
  engine.tap(port, domainOf(port), port === GATEWAY ? abi.PORT_FLAG_HOST : 0);
  engine.pin(domainOf(port), macOf(port), { port });
  for (const family of [4, 6] as const) engine.neighbor(domainOf(port), addressOf(family, port), macOf(port));
}

const unpin = (engine: Engine, port: number): void => engine.exports.fdbDelete(domainOf(port), ...macWords(macOf(port)));

function remove(engine: Engine, port: number): void {
  engine.exports.portDelete(port);
  unpin(engine, port);
  for (const family of [4, 6] as const) {
    engine.argument(mappedAddress(addressOf(family, port)));
    engine.exports.neighborDelete(domainOf(port));
  }
}

/** By their limits, sandboxes may use port 80 of their neighbours, and of everybody outside. */
const RULES = [
  { prefix: "10.0.0.0/29", options: { first: 80 } },
  { prefix: "fd00::/64", options: { first: 80 } },
  { prefix: "10.0.0.0/8", options: { first: 80, outside: true } },
];

function limit(engine: Engine, port: number, lists: readonly number[]): void {
  if (!isSet(engine, port)) return;
  engine.limit(port, lists);
  for (const list of lists) for (const { prefix, options } of RULES) engine.rule(port, prefix, { ...options, list });
}

const LINK = { protocol: TCP, first: 80 };

const FAMILIES = [4, 6] as const;

/** Makes the sandbox a member of the service, which is in domain 0. */
function serve(engine: Engine, member: number): void {
  for (const family of FAMILIES) {
    engine.vip(family, 0, addressOf(family, SERVICE));
    engine.backend(10 * family + member, family, addressOf(family, member), macOf(member), 1, domainOf(member));
  }
}

/** Makes the sandbox of domain 0 a member of the service in the routing mesh, which is domain 1. */
function serveMesh(engine: Engine, member: number): void {
  for (const family of FAMILIES) {
    engine.vip(10 + family, 1, addressOf(family, MESH));
    engine.backend(10 * family + 5 + member, 10 + family, addressOf(family, member), macOf(member), 1, 0);
  }
}

const meshMember = fc.constantFrom(1, 2);
const MESH_CHANGES: readonly fc.Arbitrary<Change>[] = [
  meshMember.map((port) => everywhere(`member ${port} in the mesh`, (engine) => serveMesh(engine, port))),
  meshMember.map((port) =>
    everywhere(`no member ${port} in the mesh`, ({ exports }) => {
      for (const family of FAMILIES) exports.backendDelete(10 * family + 5 + port);
    }),
  ),
  // Each of these raises the generation of only one domain.
  fc.constantFrom(700, MTU).map((mtuBytes) => about(4, `MTU ${mtuBytes}`, (engine) => setDomain(engine, 1, mtuBytes))),
  fc.constantFrom(4, 5).map((port) => about(port, "no gateway", ({ exports }) => exports.fdbDelete(1, ...macWords(gatewayMac(port))))),
  fc.tuple(meshMember, fc.constantFrom([8], [0, 8])).map(([port, lists]) => about(port, "closing", (engine) => engine.limit(port, lists))),
  meshMember.map((port) => about(port, "limits", (engine) => limit(engine, port, [0, 8]))),
  meshMember.map((port) => added(`no limits of ${port}`, ({ exports }) => exports.limitDelete(port))),
];

/** Some of what 1 sends to 2 and 3 is lost or late. */
function disturb(engine: Engine, loss: number, delayMs: number): void {
  expect(engine.exports.faultSet(FAULT, 0, 0xffff, 0x7fffffff, loss, delayMs, 1)).toBe(0);
  for (const port of [1, 2, 3]) if (isSet(engine, port)) engine.exports.faultSideSet(port, FAULT, port === 1 ? 1 : 2, port);
}

/** What is only added raises nothing. */
const added = (name: string, apply: Change["apply"]): Change => ({ name, domains: [], apply });
const about = (port: number, name: string, apply: Change["apply"]): Change => ({
  name: `${name} of ${port}`,
  domains: [domainOf(port)],
  apply,
});
const everywhere = (name: string, apply: Change["apply"]): Change => ({ name, domains: DOMAINS, apply });

/** By themes: each story has one or two. */
const CHANGES: readonly (readonly fc.Arbitrary<Change>[])[] = [
  [
    port.map((port) => about(port, "the port and the addresses", (engine) => remove(engine, port))),
    port.map((port) => added(`sandbox ${port}`, (engine) => add(engine, port))),
    fc.constant(about(GATEWAY, "guarded addresses", (engine) => setDomain(engine, 0, MTU, abi.DOMAIN_FLAG_OWN_SOURCES))),
  ],
  [
    port.map((port) => about(port, "the pinned MAC", (engine) => unpin(engine, port))),
    fc.tuple(port, port).map(([sandbox, port]) =>
      about(sandbox, `another port, ${port}, for the MAC`, (engine) => {
        if (isSet(engine, sandbox) && isSet(engine, port)) engine.pin(domainOf(sandbox), macOf(sandbox), { port });
      }),
    ),
  ],
  [
    fc
      .tuple(port, fc.constantFrom(...FLAGS))
      .map(([port, flags]) => about(port, `flags ${flags}`, (engine) => engine.tap(port, domainOf(port), flags))),
    port.map((port) => about(port, "another kind", ({ exports }) => void exports.portSet(port, abi.PORT_MEMORY, domainOf(port), 0))),
  ],
  [
    port.map((port) => about(port, "isolation", (engine) => engine.tap(port, domainOf(port), abi.PORT_FLAG_ISOLATED))),
    fc.tuple(port, port).map(([a, b]) =>
      added(`link ${a} to ${b}`, (engine) => {
        if (isSet(engine, a) && isSet(engine, b)) engine.link(a, b, LINK);
      }),
    ),
    fc.tuple(port, port).map(([a, b]) => about(a, `no link to ${b}`, (engine) => engine.unlink(a, b, LINK))),
  ],
  [
    fc
      .tuple(port, fc.constantFrom([0], [8], [0, 8]))
      .map(([port, lists]) => about(port, `limits ${lists}`, (engine) => limit(engine, port, lists))),
    port.map((port) => added(`no limits of ${port}`, ({ exports }) => exports.limitDelete(port))),
    fc.tuple(port, fc.constantFrom(0, 8), fc.constantFrom(...RULES)).map(([port, list, { prefix, options }]) =>
      about(port, `no rule for ${prefix} in list ${list}`, (engine) => {
        if (isSet(engine, port)) engine.removeRule(port, prefix, { ...options, list });
      }),
    ),
    fc.tuple(port, fc.constantFrom(0, 8), fc.constantFrom(...RULES)).map(([port, list, { prefix, options }]) =>
      added(`a rule of ${port} for ${prefix} in list ${list}`, (engine) => {
        if (isSet(engine, port)) engine.rule(port, prefix, { ...options, list });
      }),
    ),
    fc.constant(everywhere("an address that isn't outside", (engine) => engine.rule(null, `${addressOf(4, OUTSIDE)}/32`))),
  ],
  [
    fc
      .tuple(port, fc.constantFrom(700, MTU), fc.constantFrom(0, abi.DOMAIN_FLAG_OWN_SOURCES))
      .map(([port, mtuBytes, flags]) =>
        about(port, `MTU ${mtuBytes} and flags ${flags} of the domain`, (engine) => setDomain(engine, domainOf(port), mtuBytes, flags)),
      ),
  ],
  [
    fc.constant(about(2, "a service", (engine) => serve(engine, 2))),
    port.map((port) => everywhere(`member ${port} of the service`, (engine) => serve(engine, port))),
    port.map((port) =>
      everywhere(`no member ${port} of the service`, ({ exports }) => {
        for (const family of FAMILIES) exports.backendDelete(10 * family + port);
      }),
    ),
    fc.constant(
      everywhere("no service", ({ exports }) => {
        for (const family of FAMILIES) exports.vipDelete(family);
      }),
    ),
  ],
  [
    fc.constant(
      about(1, "an uplink beside that", (engine) => {
        engine.packetPort(20);
        engine.uplink(21, 0, 20, 0);
      }),
    ),
  ],
  [
    fc
      .tuple(fc.constantFrom(0, 2 ** 31), fc.constantFrom(0, 5))
      .map(([loss, ms]) => everywhere("a fault", (engine) => disturb(engine, loss, ms))),
    fc.constant(
      about(GATEWAY, "a fault of somebody outside", (engine) => {
        engine.exports.faultSet(FAULT, 0, 0xffff, 0x7fffffff, 0, 5, 1);
        if (isSet(engine, 1)) engine.exports.faultSideSet(1, FAULT, 1, 1);
        engine.argument(mappedAddress(addressOf(4, OUTSIDE)));
        engine.exports.faultRemoteSet(abi.FAULT_REMOTE_OUTSIDE, 0, 0, 1 << FAULT, 0, 1);
      }),
    ),
    fc.constant(added("no fault", ({ exports }) => exports.faultDelete(FAULT))),
  ],
  [
    fc.boolean().map((all) => everywhere("a capture", ({ exports }) => exports.captureSet(all ? 1 : 0, 64))),
    port.map((port) => about(port, "a capture", (engine) => engine.tap(port, domainOf(port), abi.PORT_FLAG_CAPTURE))),
    fc.constant(added("no capture", ({ exports }) => exports.captureSet(0, 0))),
  ],
  [
    fc
      .tuple(fc.constantFrom(...PORTS, 0xffff), fc.integer({ min: 1, max: 5 }))
      .map(([port, packets]) => everywhere(`a trace of ${port}`, ({ exports }) => exports.traceSet(port, 0, packets))),
  ],
];

// ── stories ──

export type Step =
  | { readonly frame: Frame }
  /** Frames arrive between the raised generation and the change, too. */
  | { readonly change: Change; readonly between: readonly Frame[] }
  | { readonly seconds: number };

export interface Story {
  /** The service's members from the beginning. */
  readonly members: readonly number[];
  /** Those of the service in the routing mesh. Absent: there is no mesh. */
  readonly meshMembers?: readonly number[];
  readonly flows: readonly Flow[];
  readonly steps: readonly Step[];
}

/** The service has other members. */
const MEMBER_CHANGES = CHANGES[6]!;

function storiesOf(
  flows: fc.Arbitrary<Flow[]>,
  changes: readonly fc.Arbitrary<Change>[],
  oddities: readonly Oddity[],
): fc.Arbitrary<Story> {
  const frame = frames(oddities);
  const step: fc.Arbitrary<Step> = fc.oneof(
    { weight: 40, arbitrary: fc.record({ frame }) },
    { weight: 3, arbitrary: fc.record({ change: fc.oneof(...changes), between: fc.array(frame, { maxLength: 3 }) }) },
    { weight: 2, arbitrary: fc.record({ seconds: fc.constantFrom(1, 11, 11, 31, 61, 400) }) },
  );
  const members = fc.constantFrom([], [2], [2], [2, 3], [2, 1], [3]);
  return fc.record({ members, flows, steps: fc.array(step, { minLength: 20, maxLength: 150, size: "max" }) });
}

export const stories: fc.Arbitrary<Story> = fc
  .tuple(fc.subarray([...CHANGES], { minLength: 1, maxLength: 2 }), fc.subarray([...ODDITIES], { minLength: 1, maxLength: 3 }))
  .chain(([themes, oddities]) => storiesOf(flows, themes.flat(), oddities));

/** TCP over several ports between the same sandboxes, for which the kernel may reuse a verdict. */
export const reuseStories: fc.Arbitrary<Story> = fc.subarray([...CHANGES], { minLength: 1, maxLength: 2 }).chain((themes) => {
  const tcpFlows = fc.tuple(flows, fc.constantFrom<Flow["ends"]>([1, 2], [1, 3], [4, 5])).map(([[one], ends]) => [
    { ...one!, protocol: TCP },
    { ...one!, protocol: TCP, ends },
  ]);
  const story = storiesOf(tcpFlows, themes.flat(), ["client's port", "client's port", "client's port", "server's port", "address"]);
  return fc.tuple(story, fc.boolean()).map(([one, hasService]) => (hasService ? one : { ...one, members: [] }));
});

/** Clients of the service, which also call its members directly over the same ports. */
export const serviceStories: fc.Arbitrary<Story> = fc
  .record({ family: fc.constantFrom<4 | 6>(4, 6), protocol: fc.constantFrom(TCP, UDP) })
  .chain((common) => {
    const ends = fc.constantFrom<Flow["ends"]>(
      [1, SERVICE],
      [1, SERVICE],
      [2, SERVICE],
      [OUTSIDE, SERVICE],
      [OUTSIDE, 2],
      [1, 2],
      [1, 3],
      [2, 3],
    );
    const one = fc.tuple(ends, fc.constantFrom(false, false, false, true)).map(([ends, isAnswer]): Flow => ({ ...common, ends, isAnswer }));
    return storiesOf(fc.array(one, { minLength: 2, maxLength: 4 }), MEMBER_CHANGES, ["flags", "super-frame", "address", "client's port"]);
  });

/** A client outside, which uses the same ports through two hosts of the mesh, for the other service, and for the members themselves. */
export const meshStories: fc.Arbitrary<Story> = fc
  .record({ family: fc.constantFrom<4 | 6>(4, 6), protocol: fc.constantFrom(TCP, TCP, TCP, UDP) })
  .chain((common) => {
    const ends = fc.constantFrom<Flow["ends"]>([BY_4, MESH], [BY_5, MESH], [OUTSIDE, SERVICE], [OUTSIDE, 1], [OUTSIDE, 2]);
    const others = fc.array(ends, { maxLength: 2 });
    const flows = others.map((more) => [[BY_4, MESH] as const, ...more].map((ends): Flow => ({ ...common, ends, isAnswer: false })));
    const story = storiesOf(flows, MESH_CHANGES, ["flags", "super-frame", "long", "destination", "source"]);
    return fc.tuple(story, fc.constantFrom([1], [2], [1, 2])).map(([one, meshMembers]) => ({ ...one, meshMembers }));
  });

/** The host of each story: all sandboxes are there, and nothing is special about them. */
export function prepare(engine: Engine, members: readonly number[], meshMembers: readonly number[] = []): void {
  engine.reset();
  for (const domain of DOMAINS) setDomain(engine, domain);
  for (const port of PORTS) add(engine, port);
  for (const member of members) serve(engine, member);
  for (const port of meshMembers.length === 0 ? [] : [4, 5]) {
    engine.tap(port, 1, abi.PORT_FLAG_HOST);
    engine.pin(1, gatewayMac(port), { port });
  }
  for (const member of meshMembers) serveMesh(engine, member);
}

/** The engine's numbers of all members that the services may have. */
export const MEMBERS = FAMILIES.flatMap((family) => [...PORTS, 6, 7].map((number) => 10 * family + number));

/** A frame of the story. Those that go backwards are of the flow's other direction. */
export function inputOf(flows: readonly Flow[], frame: Frame): TapInput {
  const one = flows[frame.flow % flows.length]!;
  const from = one.ends[0];
  // A member answers for the service. In the mesh, it sends that to its own gateway.
  if (one.ends[1] === MESH && frame.backwards) return built({ ...one, ends: [1 + (frame.number % 2), OUTSIDE], isAnswer: true }, frame);
  const to = one.ends[1] === SERVICE && frame.backwards ? 2 + (frame.number % 2) : one.ends[1];
  const isBack = frame.backwards && portOf(to) <= PORTS.length;
  return built(isBack ? { ...one, ends: [to, from], isAnswer: !one.isAnswer } : one, frame);
}
