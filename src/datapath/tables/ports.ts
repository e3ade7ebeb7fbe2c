// Ports: where frames enter and leave the engine. Owners declare TAPs of sandboxes and gateways, NICs of virtual machines, and for
// macvlan networks parent interfaces with one uplink for each VLAN. The host's own ports (host-ports.ts) have rows here as well.
import { release } from "node:os";
import * as abi from "../../../wasm/shared/abi.ts";
import { PORTS } from "../../../wasm/shared/layout.ts";
import { MTU_MAX, MTU_MIN, PORT_MAX } from "../../../wasm/shared/limits.ts";
import { VID_MAX } from "../../../wasm/shared/protocol.ts";
import { addressInUse, invalidArgument } from "../../base/errors.ts";
import { breaksEqualTrains } from "../../base/kernel.ts";
import { versionNumber } from "../../base/versions.ts";
import { macWords } from "../address-codec.ts";
import { checkName, checkRange, checkUnicast } from "./checks.ts";
import { DOMAIN_INDEXES, domains } from "./domains.ts";
import type { Row } from "./row.ts";
import type { EngineTable, IndexRange, Region, Table } from "./table.ts";

export const PORT_SET = 3;
export const PORT_DELETE = 4;
export const UNDERLAY_SET = 5;
const UPLINK_SET = 14;
const MACHINE_SET = 25;
const SHARED_MAC_SET = 49;

const INTERFACE_NAME_BYTES_MAX = 15;

export const PORT_INDEXES: IndexRange = { plural: "ports", limit: PORT_MAX };

export interface TapPortDeclaration {
  readonly kind: "tap";
  /** Unique on the host: the endpoint's id, or `<network id>/gateway`. */
  readonly id: string;
  readonly domain: string;
  /** The network namespace of the TAP (`/run/netns/a`); null: the daemon's own. */
  readonly namespacePath: string | null;
  /** 15 bytes at most. */
  readonly interfaceName: string;
  readonly mac: string;
  readonly mtuBytes: number;
  /** The port reaches only ports that aren't isolated. */
  readonly isolated: boolean;
  /** Its name in the daemon's own namespace, before a container engine moved it into the container. */
  readonly movedFrom?: string;
  /** Whether the kernel may forward its flows, if the sandbox is connected by a veth (ports/veths.ts). */
  readonly veth?: true;
  /** Whether the interface is created after the sandbox's others, because it only leads out of the host. */
  readonly isLast?: true;
  /** Set for a station of a macvlan network: the mode determines which neighbours it reaches, and through which switch. */
  readonly macvlan?: MacvlanMode;
  /** Its other MACs there, for which the parent's socket accepts frames too. */
  readonly furtherMacs?: readonly string[];
  /** Set for a station of an ipvlan network: the addresses for which the parent's socket accepts frames. */
  readonly addresses?: readonly string[];
  /**
   * Whether the host itself is behind it. Such a port also sends what others sent to the host, and gets no frames from other hosts with
   * addresses of stations here.
   */
  readonly isHost?: true;
  /** Whether the host routes to other hosts through it. */
  readonly isTransit?: true;
  /** Whether it serves a virtual machine, whose port names it. No other port reaches it. */
  readonly isService?: true;
}

/** The NIC of a virtual machine that another program runs. */
export interface MachinePortDeclaration {
  readonly kind: "machine";
  readonly id: string;
  readonly domain: string;
  /** The socket for its frames: "/run/weft/vm/db/eth0.datagram". The machine may use the stream socket next to it instead. */
  readonly path: string;
  /** The host's TAP that the machine uses instead. Its frames have virtio-net headers. */
  readonly tap?: string;
  /** Its frames have virtio-net headers without a TAP. Only a portable daemon has such NICs. */
  readonly hasOffloads?: true;
  readonly ownerUid: number;
  /** The namespace of its service interface. */
  readonly namespacePath: string;
  /** The port of its service interface. */
  readonly service: string;
  readonly mac: string;
  readonly mtuBytes: number;
  readonly isolated: boolean;
  readonly macvlan?: MacvlanMode;
  readonly addresses?: readonly string[];
}

export type MacvlanMode = "bridge" | "private" | "vepa" | "passthru";

/** A packet socket on a host interface that is the parent of macvlan networks. Its uplinks are in bridge domains. */
export interface PacketPortDeclaration {
  readonly kind: "packet";
  /** `parent/<interface>`: all networks with this parent declare the same port. */
  readonly id: string;
  readonly interfaceName: string;
}

/** One VLAN of a packet port, as a port of a bridge domain. A domain has at most one uplink. */
export interface UplinkPortDeclaration {
  readonly kind: "uplink";
  /** `parent/<interface>.<VID>` */
  readonly id: string;
  readonly domain: string;
  /** The packet port's id. */
  readonly parent: string;
  /** 1..4094; 0: untagged frames. */
  readonly vid: number;
  /** The uplink also receives frames for stations that aren't here, and keeps the VLAN tags of the frames it sends. */
  readonly passthru: boolean;
  /** The MAC with which all stations appear outside, for ipvlan. Absent: each has its own. */
  readonly sharedMac?: string;
}

export type PortDeclaration = TapPortDeclaration | MachinePortDeclaration | PacketPortDeclaration | UplinkPortDeclaration;

/** Ports that have a descriptor. */
export type OpenPortDeclaration = TapPortDeclaration | MachinePortDeclaration | PacketPortDeclaration;

/** The port's bridge domain, or null for a packet port. */
export const domainOf = (port: PortDeclaration): string | null => (port.kind === "packet" ? null : port.domain);

/** Identifies something that only one port can have: an interface has one TAP, a parent one socket, a parent's VLAN one uplink. */
export function interfaceKey(port: PortDeclaration): string {
  switch (port.kind) {
    case "tap":
      return `${port.interfaceName} ${port.namespacePath ?? ""}`;
    case "machine":
      return port.tap === undefined ? `machine ${port.path}` : `${port.tap} `;
    case "packet":
      return `packet ${port.interfaceName}`;
    case "uplink":
      return `vlan ${port.vid} ${port.parent}`;
  }
}

function interfaceText(port: PortDeclaration): string {
  switch (port.kind) {
    case "tap":
      return `interface ${port.interfaceName} in ${port.namespacePath ?? "the host's namespace"}`;
    case "machine":
      return port.tap === undefined ? `socket ${port.path}` : `interface ${port.tap} in the host's namespace`;
    case "packet":
      return `the packet socket on ${port.interfaceName}`;
    case "uplink":
      return `VLAN ${port.vid} of ${port.parent}`;
  }
}

function checkInterfaceName(name: string): void {
  const bytes = Buffer.byteLength(name);
  if (bytes > INTERFACE_NAME_BYTES_MAX) {
    throw invalidArgument(`interface name "${name}" has ${bytes} bytes, but the kernel accepts at most ${INTERFACE_NAME_BYTES_MAX}`);
  }
  if (bytes === 0 || name === "." || name === ".." || /[\s/:%\0]/.test(name)) {
    throw invalidArgument(`"${name}" can't name an interface: no spaces, "/", ":" or "%", and not "." or ".."`);
  }
}

// ── flags ──

/**
 * Before Linux 6.2, a TAP refuses UDP super-frames (EINVAL), so the engine must not build any. The host doesn't get any either while its
 * kernel would break them, because its frames may leave through a NIC.
 */
export function takesUdpGso(kernelRelease: string, isHost: boolean): boolean {
  return versionNumber(kernelRelease) >= 6_002_000 && !(isHost && breaksEqualTrains(kernelRelease));
}

const KERNEL = release();
const [HOST_TAKES_UDP_GSO, SANDBOXES_TAKE_UDP_GSO] = [takesUdpGso(KERNEL, true), takesUdpGso(KERNEL, false)];

/** All MACs of a macvlan's stations are declared, except in passthru mode, whose only station receives all unknown MACs. */
const MACVLAN_FLAGS: Readonly<Record<MacvlanMode, number>> = {
  bridge: abi.PORT_FLAG_NO_FLOOD,
  vepa: abi.PORT_FLAG_NO_FLOOD | abi.PORT_FLAG_VEPA,
  private: abi.PORT_FLAG_NO_FLOOD | abi.PORT_FLAG_PRIVATE,
  passthru: 0,
};

function flagsOf(port: PortDeclaration): number {
  if (port.kind === "packet") return 0;
  if (port.kind === "uplink") return port.passthru ? abi.PORT_FLAG_PASSTHRU : 0;
  const isHost = port.kind === "tap" && port.isHost === true;
  return (
    (port.isolated ? abi.PORT_FLAG_ISOLATED : 0) |
    (isHost ? abi.PORT_FLAG_HOST : 0) |
    (port.macvlan === undefined ? 0 : MACVLAN_FLAGS[port.macvlan]) |
    ((isHost ? HOST_TAKES_UDP_GSO : SANDBOXES_TAKE_UDP_GSO) ? 0 : abi.PORT_FLAG_NO_UDP_GSO)
  );
}

// ── the engine's tables ──

export interface PortCalls {
  /** `kind`: PORT_*; `flags`: PORT_FLAG_*. A port that moves to another domain loses its learned entries. */
  portSet(port: number, kind: number, domain: number, flags: number): number;
  /** Deletes what was learned on the port. Static entries remain until `fdbDelete`; their frames are dropped as port-down. */
  portDelete(port: number): void;
  /** The UDP port that an underlay port listens on. The engine uses it to recognise VXLAN in VXLAN. */
  underlaySet(port: number, udpPort: number, socketCount: number): number;
  /** Binds an uplink to a VLAN of a packet port; VID 0: untagged frames. */
  uplinkSet(port: number, parent: number, vid: number): number;
  /** Has an uplink exchange the MACs of its stations for this one. */
  sharedMacSet(port: number, macHigh: number, macLow: number): number;
  /** Connects a virtual machine with its service interface, and sets how long its packets can be. */
  machineSet(port: number, service: number, mtuBytes: number): number;
}

const REGION: Region = { start: PORTS, entryBytes: abi.PORT_LENGTH, indexes: PORT_INDEXES };

const portTable: EngineTable<PortCalls> = {
  name: "port",
  setCode: PORT_SET,
  deleteCode: PORT_DELETE,
  keyWords: 1,
  set: (engine, a, b, c, d) => engine.portSet(a, b, c, d),
  delete: (engine, a) => engine.portDelete(a),
  readBack: {
    regions: [REGION],
    rowsAt(ports, at, index) {
      const kind = ports.getUint8(at + abi.PORT_KIND);
      if (kind === abi.PORT_NONE) return [];
      return [[PORT_SET, index, kind, ports.getUint16(at + abi.PORT_DOMAIN, true), ports.getUint8(at + abi.PORT_FLAGS)]];
    },
  },
};

const underlayTable: EngineTable<PortCalls> = {
  name: "underlay",
  setCode: UNDERLAY_SET,
  deleteCode: null,
  keyWords: 1,
  set: (engine, a, b, c) => engine.underlaySet(a, b, c),
  readBack: {
    regions: [REGION],
    rowsAt(ports, at, index) {
      const kind = ports.getUint8(at + abi.PORT_KIND);
      if (kind !== abi.PORT_UNDERLAY && kind !== abi.PORT_ESP) return [];
      return [[UNDERLAY_SET, index, ports.getUint16(at + abi.PORT_UDP_PORT, true), ports.getUint16(at + abi.PORT_SOCKETS, true)]];
    },
  },
};

const uplinkTable: EngineTable<PortCalls> = {
  name: "uplink",
  setCode: UPLINK_SET,
  deleteCode: null,
  keyWords: 1,
  set: (engine, a, b, c) => engine.uplinkSet(a, b, c),
  readBack: {
    regions: [REGION],
    rowsAt(ports, at, index) {
      if (ports.getUint8(at + abi.PORT_KIND) !== abi.PORT_UPLINK) return [];
      return [[UPLINK_SET, index, ports.getUint16(at + abi.PORT_PARENT, true), ports.getUint16(at + abi.PORT_VID, true)]];
    },
  },
};

const sharedMacTable: EngineTable<PortCalls> = {
  name: "shared MAC",
  setCode: SHARED_MAC_SET,
  deleteCode: null,
  keyWords: 1,
  set: (engine, a, b, c) => engine.sharedMacSet(a, b, c),
  readBack: {
    regions: [REGION],
    rowsAt(ports, at, index) {
      const [low, high] = [ports.getUint32(at + abi.PORT_SHARED_MAC, true), ports.getUint32(at + abi.PORT_SHARED_MAC + 4, true)];
      return ports.getUint8(at + abi.PORT_KIND) === abi.PORT_UPLINK && low + high !== 0 ? [[SHARED_MAC_SET, index, high, low]] : [];
    },
  },
};

const machineTable: EngineTable<PortCalls> = {
  name: "machine",
  setCode: MACHINE_SET,
  deleteCode: null,
  keyWords: 1,
  set: (engine, a, b, c) => engine.machineSet(a, b, c),
  readBack: {
    regions: [REGION],
    rowsAt(ports, at, index) {
      const serves = ports.getUint16(at + abi.PORT_SERVES, true);
      if (serves === 0 || ports.getUint8(at + abi.PORT_KIND) === abi.PORT_SERVICE) return [];
      return [[MACHINE_SET, index, serves - 1, ports.getUint16(at + abi.PORT_MTU, true)]];
    },
  },
};

export const ports: Table<"ports", PortDeclaration, PortCalls> = {
  name: "ports",
  noun: "port",
  indexes: PORT_INDEXES,
  check(port) {
    checkName(port.id, "port");
    if (port.kind === "uplink") {
      checkRange(port.vid, 0, VID_MAX, "VLAN id");
      return;
    }
    if (port.kind !== "machine") checkInterfaceName(port.interfaceName);
    if (port.kind === "packet") return;
    checkUnicast(port.mac);
    checkRange(port.mtuBytes, MTU_MIN, MTU_MAX, "MTU");
  },
  key: ({ id }) => id,
  references(port) {
    if (port.kind === "packet") return [];
    const domain = [domains, port.domain] as const;
    if (port.kind === "tap") return [domain];
    return [domain, [ports, port.kind === "machine" ? port.service : port.parent]];
  },
  fits(port, entries) {
    if (port.kind === "uplink" && entries.get(ports, port.parent)!.kind !== "packet")
      throw invalidArgument(`uplink ${port.id} needs a packet port; ${port.parent} is a port of another kind`);
  },
  unique: [
    {
      value: interfaceKey,
      taken: (port, holder) => addressInUse(`${interfaceText(port)} belongs to port ${holder}; use another for ${port.id}`),
    },
    {
      value: (port) => (port.kind === "uplink" ? port.domain : null),
      taken: (port, holder) => addressInUse(`bridge domain ${domainOf(port)} has uplink ${holder}; it can't have ${port.id} as well`),
    },
  ],
  rows(port, { index, captured }) {
    const number = index(PORT_INDEXES, port.id);
    const flags = flagsOf(port) | (captured.ports.has(port.id) ? abi.PORT_FLAG_CAPTURE : 0);
    if (port.kind === "packet") return [[PORT_SET, number, abi.PORT_PACKET, 0, flags]];
    const domain = index(DOMAIN_INDEXES, port.domain);
    if (port.kind === "tap") return [[PORT_SET, number, port.isService ? abi.PORT_SERVICE : abi.PORT_TAP, domain, flags]];
    if (port.kind === "machine") {
      const set: Row = [PORT_SET, number, port.tap === undefined && !port.hasOffloads ? abi.PORT_MACHINE : abi.PORT_TAP, domain, flags];
      return [set, [MACHINE_SET, number, index(PORT_INDEXES, port.service), port.mtuBytes]];
    }
    return [
      [PORT_SET, number, abi.PORT_UPLINK, domain, flags],
      [UPLINK_SET, number, index(PORT_INDEXES, port.parent), port.vid],
      ...(port.sharedMac === undefined ? [] : [[SHARED_MAC_SET, number, ...macWords(port.sharedMac)]]),
    ];
  },
  engineTables: [portTable, underlayTable, uplinkTable, sharedMacTable, machineTable],
};
