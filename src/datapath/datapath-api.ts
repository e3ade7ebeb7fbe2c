// The data path's interface for the daemon, the API and the CLI, apart from declarations: life cycle, statistics, the engine's tables,
// traces and captures. Ports, domains and VTEPs have the names of the declarations ("<network id>", "<endpoint id>", "10.9.0.2"); engine
// indexes never leave the data path. All values are plain data.
//
// Counters are bigint, because the engine has 64 bits for them, and a host with 100 Gbit/s exceeds 2^53 bytes within days.

import type { SocketAddress } from "../net/socket-address.ts";
import type { EspTransport } from "../ports/esp.ts";
import type { AddressText, AssociationDeclaration, BackendDeclaration, Datapath, MacText, RelayDeclaration } from "./declarations.ts";
import type { HandshakeMessage, HandshakeSender } from "./handshakes/envelope.ts";
import type { CipherInfo, CryptoChoice } from "./messages.ts";

export type { EspTransport } from "../ports/esp.ts";

/** Receives messages for the administrator. */
export type DatapathLog = (level: "debug" | "info" | "warn" | "error", message: string, fields?: Readonly<Record<string, unknown>>) => void;

export interface DatapathOptions {
  /** The addresses of this host that VXLAN uses: at most one IPv4 and one IPv6 address; none: only local bridges. */
  readonly underlayAddresses?: readonly AddressText[];
  /** The UDP port that receives VXLAN; default: 4789. */
  readonly vxlanPort?: number;
  /** The network namespace of the underlay's sockets; default: the daemon's own. */
  readonly underlayNamespacePath?: string | null;
  /** The size of the forwarding database: a power of two up to FDB_SLOTS_MAX. */
  readonly fdbSlots?: number;
  /** How long the worker polls before it sleeps, if there was traffic recently. 0: it sleeps immediately. */
  readonly spinUs?: number;
  /** How many workers forward; default: one. */
  readonly workers?: number;
  /** Whether TCP to other Wefts can use whole frames (wasm/offload/whole.ts); the default is true. */
  readonly wholeFrames?: boolean;
  /** Whether the kernel forwards known flows between sandboxes of this host, if it can; the default is false. */
  readonly kernel?: boolean;
  /** For how many seconds the kernel goes on forwarding without the engine, also after `stop`; the default is 0. */
  readonly outageS?: number;
  /** Whether an earlier daemon's programs go on forwarding in the kernel until `takeOver`; the default is false. */
  readonly keepsPrograms?: boolean;
  /** Whether known TCP between hosts can use a second UDP port (wasm/tables/second-port.ts); the default is false. */
  readonly secondPort?: boolean;
  /** How many Mbit/s of ESP this host relays for others, shared equally among those that are busy. 0 or absent: none. */
  readonly relayMbit?: number;
  /** How many MiB of frames a fault can hold back. */
  readonly delayedMib?: number;
  /** The cipher for ESP; default: "auto". */
  readonly crypto?: CryptoChoice;
  /** The parent of the folder `traps/`, which stores the batches that trapped the engine. */
  readonly stateDir: string;
  /** False: those batches aren't stored. */
  readonly savesTraps?: boolean;
  /** The file that keeps flows to VIPs across a restart, on an in-memory file system. Absent: they are lost with the process. */
  readonly flowsPath?: string;
  readonly log?: DatapathLog;
  /** The time between audits of the tables; default: 60. 0: only on demand. */
  readonly auditIntervalS?: number;
}

export interface StopOptions {
  /** The TAPs remain in their namespaces, for the next daemon. */
  readonly keepInterfaces: boolean;
}

// ── statistics ───────────────────────────────────────────────────────────────────────────────────────────────────────

export interface CounterStats {
  readonly name: string;
  readonly value: bigint;
}

export interface DropStats {
  /** "vni-unknown" */
  readonly name: string;
  /** What happened to such a packet, in one sentence. */
  readonly text: string;
  readonly value: bigint;
}

export interface PortStats {
  /**
   * The declaration's id. The host's own ports are "underlay/<address>", and with encrypted networks "esp/<address>" or
   * "esp-raw/<address>".
   */
  readonly port: string;
  readonly kind: "tap" | "underlay" | "packet" | "uplink" | "memory" | "machine";
  /** Empty for underlay ports and packet ports. */
  readonly domain: string;
  /** Empty for underlay ports. */
  readonly interfaceName: string;
  /** From the engine's view: rx is what the sandbox sent. */
  readonly rxPackets: bigint;
  readonly rxBytes: bigint;
  readonly txPackets: bigint;
  readonly txBytes: bigint;
  readonly drops: bigint;
}

export interface PollerFigures {
  readonly polls: number;
  readonly sleeps: number;
  readonly spinUs: number;
  readonly wakes: number;
  readonly receiveCalls: number;
  readonly sendCalls: number;
  /** By errno name. */
  readonly receiveErrors: Readonly<Record<string, number>>;
  readonly sendErrors: Readonly<Record<string, number>>;
}

export interface DatapathStats {
  readonly counters: readonly CounterStats[];
  /** All reasons, including those at 0. */
  readonly drops: readonly DropStats[];
  readonly ports: readonly PortStats[];
  readonly poller: PollerFigures;
  /** rx + cloned + originated - tx - sum(drops): anything but 0 is a bug. */
  readonly lawDifference: bigint;
  /** How often the engine was replaced after a trap. */
  readonly rebuilds: number;
  readonly audits: number;
  /** How many table entries audits have repaired since the start. */
  readonly mended: number;
}

// ── the engine's tables ──────────────────────────────────────────────────────────────────────────────────────────────

export interface FdbEntry {
  readonly domain: string;
  readonly mac: MacText;
  /** Set if `to` wants a multicast group: its address, or "all IPv4" and "all IPv6". The VTEP may then be "all". */
  readonly group?: string;
  readonly to: { readonly port: string } | { readonly vtep: AddressText };
  readonly static: boolean;
  /** The time since the MAC last sent a frame; 0 for static entries. */
  readonly ageS: number;
}

export interface NeighborEntry {
  readonly domain: string;
  readonly address: AddressText;
  readonly mac: MacText;
}

export interface VtepEntry {
  readonly domain: string;
  readonly vni: number | null;
  readonly address: AddressText;
  readonly port: number;
}

/** A member of a VIP, with what the engine counts for it. */
export interface BackendEntry extends BackendDeclaration {
  /** Whether it gets new flows, if only as a spare, according to the declaration, or still did in the engine when `open` was read. */
  readonly takesNew: boolean;
  /** Flows that haven't ended. */
  readonly open: number;
  /** Flows that it got since it was declared. */
  readonly flows: bigint;
  readonly toPackets: bigint;
  readonly toBytes: bigint;
  readonly fromPackets: bigint;
  readonly fromBytes: bigint;
}

/** How far a security association was used, and what it refused. */
export interface AssociationFigures {
  /** The last sequence number that was sent, or the highest that was received. */
  readonly sequence: bigint;
  readonly packets: bigint;
  /** The length of the frames, not counting ESP. */
  readonly bytes: bigint;
  readonly replayed: bigint;
  readonly late: bigint;
  readonly forged: bigint;
  readonly malformed: bigint;
  /** Outbound: the longest IP packet that fits the path to the peer, if a router has recently reported a smaller MTU. */
  readonly pathMtuBytes: number | null;
}

/** A security association without its key. */
export interface AssociationEntry extends Omit<AssociationDeclaration, "key">, AssociationFigures {
  /** Outbound: the longest IPv6 packet that networks had for the peer, also if it didn't fit the path. */
  readonly longestIpv6Bytes: number;
}

/** What limits the packets that are encrypted for a peer, according to the declarations. */
export interface DeclaredMtus {
  /** The largest MTU of the encrypted networks that have the peer. 0: none has. */
  readonly networkBytes: number;
  /** The longest outer packet that the links allow. */
  readonly linkBytes: number;
}

/** A session between two other hosts, with what was relayed since it was declared, or since the engine was replaced. */
export interface RelayEntry extends RelayDeclaration {
  readonly packets: bigint;
  /** Without IP and UDP headers. */
  readonly bytes: bigint;
}

/** Events of ESP, with the ids of declarations. A sender's address may be that of a NAT. */
export type EspEvent =
  | {
      /** ESP arrived with an unknown SPI. `datagram` starts with the ESP header. */
      readonly kind: "unknown-spi";
      readonly spi: number;
      readonly sender: AddressText;
      /** 0: IP protocol 50. */
      readonly senderPort: number;
      readonly local: AddressText;
      readonly datagram: Uint8Array;
    }
  /** A message of a handshake with a valid MAC, from a peer that `expectHandshakes` has named. It may be a replay. */
  | {
      readonly kind: "handshake";
      readonly peer: AddressText;
      readonly message: HandshakeMessage;
      readonly sender: AddressText;
      /** 0: IP protocol 50. */
      readonly senderPort: number;
    }
  /** The first authentic datagram of an association with `notify` arrived. */
  | { readonly kind: "first-use"; readonly association: string }
  /** Seven eighths of one of the association's limits are used up. */
  | { readonly kind: "nearly-exhausted"; readonly association: string }
  /** The newest authentic datagram over UDP is the first, or came from a different address than the previous one. */
  | { readonly kind: "moved"; readonly association: string; readonly sender: AddressText; readonly senderPort: number }
  /** The peer sent a note: an authentic dummy packet with a payload. */
  | {
      readonly kind: "told";
      readonly association: string;
      readonly text: Uint8Array;
      readonly sender: AddressText;
      readonly senderPort: number;
    }
  /** `router` reports that the path to an outbound association's peer only carries IP packets of up to `bytes`. */
  | { readonly kind: "path-mtu"; readonly association: string; readonly router: AddressText; readonly bytes: number }
  /** The worker died with the keys of all associations. None of these keys can be declared again. */
  | { readonly kind: "lost" };

export type EspListener = (event: EspEvent) => void;

/** A packet that its sandbox isn't allowed to send. Repeated ones are reported again, at most 100 in a second. */
export interface Refusal {
  /** The sandbox's port. */
  readonly port: string;
  /** The destination that isn't allowed, or the client that isn't. */
  readonly address: AddressText;
  readonly isCaller: boolean;
  /** Set if it has passed, because the list is only audited. */
  readonly isAudit?: true;
  /** IP protocol number; 0: it couldn't be read. */
  readonly protocol: number;
  /** 0: the protocol has none. */
  readonly destinationPort: number;
}

/** A connection of a sandbox with limits, or a flow of datagrams. */
export interface LimitedConnection {
  /** The sandbox's port. */
  readonly port: string;
  /** IP protocol number. */
  readonly protocol: number;
  readonly local: AddressText;
  readonly localPort: number;
  readonly remote: AddressText;
  readonly remotePort: number;
  /** Whether the other side opened it. */
  readonly isCallers: boolean;
}

// ── watched connections ──────────────────────────────────────────────────────────────────────────────────────────────

export interface WatchedConnection {
  /** Unique within this data path. */
  readonly number: number;
  readonly domain: string;
  /** IP protocol number. */
  readonly protocol: number;
  /** Which end opened it. Ports are 0 if the protocol has none. */
  readonly client: SocketAddress;
  readonly server: SocketAddress;
  /** The address of the service to which the client connected. Null: it connected to the server itself. */
  readonly vip: AddressText | null;
  /** What programs have sent, without headers. */
  readonly clientBytes: number;
  readonly clientPackets: number;
  readonly serverBytes: number;
  readonly serverPackets: number;
  /** Milliseconds since 1970. */
  readonly beganMs: number;
  /** It started before the watching did, according to TCP. */
  readonly isOlder: boolean;
  /** Set if the client has repeated its SYN before the watching began, and has no answer yet. */
  readonly isUnanswered?: true;
  readonly hasEnded: boolean;
}

/** Payload that the kernel has forwarded for a connection older than the watching. The end with the lower port counts as the server. */
export type UnnamedTraffic = Pick<WatchedConnection, "domain" | "client" | "server">;

/** Identical packets that were dropped. */
export interface WatchedDrop {
  readonly number: number;
  readonly domain: string;
  /** The port that received them. Empty: it was removed. */
  readonly port: string;
  readonly source: AddressText;
  readonly destination: AddressText;
  readonly protocol: number;
  /** The destination's port, or the source's port for answers. 0: the protocol has none. */
  readonly serverPort: number;
  readonly isAnswer: boolean;
  /** As in DropStats. */
  readonly reason: string;
  readonly text: string;
  readonly packets: number;
  /** Milliseconds since 1970. */
  readonly lastMs: number;
}

/** What is new or has changed since the last reading. */
export interface WatchedChanges {
  readonly atMs: number;
  readonly connections: readonly WatchedConnection[];
  readonly drops: readonly WatchedDrop[];
  /** Numbers of drops that haven't recurred for a few minutes and are forgotten. Absent: none. */
  readonly goneDrops?: readonly number[];
  /** Absent: there was none. */
  readonly unnamed?: readonly UnnamedTraffic[];
  /** How many connections and dropped packets are missing, because there were too many. */
  readonly missedConnections: number;
  readonly missedDrops: number;
}

/** Who forwards flows between sandboxes of this host that the engine has judged. */
export interface FastPathInfo {
  readonly by: "kernel" | "engine";
  /** Why it is the engine, or for the kernel, why it forwards no flows between hosts. Empty: it forwards these, too. */
  readonly reason: string;
}

/** Flows that stay with the engine, although the kernel forwards others. */
export interface FastPathException {
  /** "host 192.0.2.2", or "gateway weft0". */
  readonly to: string;
  readonly reason: string;
}

export interface DatapathInfo {
  readonly abiVersion: number;
  readonly underlay: readonly { readonly address: AddressText; readonly port: number; readonly sourcePorts: readonly number[] }[];
  readonly vxlanPort: number;
  readonly fdbSlots: number;
  readonly spinUs: number;
  readonly workers: number;
  readonly domains: number;
  readonly ports: number;
  readonly vteps: number;
  readonly startedAt: string; // ISO 8601
  /** Names the interfaces that ports are waiting for, because they were deleted or don't exist yet. */
  readonly missing: readonly string[];
  readonly engineBytes: number;
  readonly cipher: CipherInfo;
  readonly fastPath: FastPathInfo;
  readonly fastPathExceptions: readonly FastPathException[];
  /** Hosts that don't answer on their second port. */
  readonly secondPortUnanswered: readonly string[];
}

export interface AuditReport {
  /** How many entries were compared. */
  readonly checked: number;
  /** How many entries were missing, wrong or left over, and were repaired. */
  readonly mended: number;
}

// ── trace ────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** An echo request that the data path composes and injects as if the port had received it. */
export interface EchoProbe {
  readonly kind: "echo";
  readonly sourceMac: MacText;
  readonly destinationMac: MacText;
  readonly source: AddressText;
  readonly destination: AddressText;
}

/** An Ethernet frame that is injected as if the port had received it. */
export interface FrameProbe {
  readonly kind: "frame";
  readonly frame: Uint8Array;
}

export interface TraceOptions {
  /** The port whose frames are traced; absent: any port. A probe needs one. */
  readonly port?: string;
  /** Restricts the trace to frames to or from this address. */
  readonly address?: AddressText;
  /** How many frames to trace: 1..64; default: 1. */
  readonly packets?: number;
  /** Absent: the trace waits for real traffic. */
  readonly probe?: EchoProbe | FrameProbe;
  /** After this time, the trace ends with what was seen; default: 1000 with a probe, 10000 without. */
  readonly timeoutMs?: number;
  /** Ends the trace early with what was seen. */
  readonly signal?: AbortSignal;
}

export interface TraceLine {
  /** Numbers the packets of this trace from 1. A clone has the number of its original. */
  readonly packet: number;
  /** The graph node, for example "l2-forward". */
  readonly node: string;
  /** "enter", "next", "drop", "fdb-hit", ... */
  readonly event: string;
  /** The bridge domain; empty before it is known. */
  readonly domain: string;
  /** Describes the event with the names of declarations: "to port 3f2a...". */
  readonly text: string;
}

export interface TraceResult {
  readonly lines: readonly TraceLine[];
  /** How many lines were overwritten before they could be read. */
  readonly lost: number;
}

// ── capture ──────────────────────────────────────────────────────────────────────────────────────────────────────────

/** Without any option, a capture contains everything: frames at TAPs and datagrams at the underlay. */
export interface CaptureOptions {
  /** Ids of ports. */
  readonly ports?: readonly string[];
  /** Ids of bridge domains. */
  readonly domains?: readonly string[];
  /** The datagrams of the underlay, VXLAN and ESP, as IP packets without link headers. */
  readonly underlay?: boolean;
  /** With `underlay`: ids of encrypted bridge domains. The capture then has their frames from inside ESP, instead of the ESP. */
  readonly opened?: readonly string[];
  /** The bytes kept of each frame, or of each datagram with its outer headers; default: 262144, which is everything. */
  readonly snapLengthBytes?: number;
  /** Ends the capture, and with it the iterator. */
  readonly signal?: AbortSignal;
}

// ── the service ──────────────────────────────────────────────────────────────────────────────────────────────────────

export interface DatapathService extends Datapath {
  /** Loads the engine, opens the underlay and starts the worker. Rejects with a WeftError that names the problem on this host. */
  start(options: DatapathOptions): Promise<void>;
  stop(options: StopOptions): Promise<void>;
  info(): DatapathInfo;
  stats(): Promise<DatapathStats>;
  /** Reads the entries of one domain (NOT_FOUND if it is unknown) or of all. */
  dumpFdb(domain?: string): Promise<readonly FdbEntry[]>;
  dumpNeighbors(domain?: string): Promise<readonly NeighborEntry[]>;
  dumpVteps(domain?: string): Promise<readonly VtepEntry[]>;
  dumpAssociations(): Promise<readonly AssociationEntry[]>;
  dumpRelays(): Promise<readonly RelayEntry[]>;
  dumpBackends(): Promise<readonly BackendEntry[]>;
  /** Reports whether the port's sandbox has limits. */
  isLimited(port: string): boolean;
  /** How many rules the engine has room for. */
  freeRules(): number;
  /** The remote addresses to which sandboxes with limits have connections, by the sandboxes' ports. */
  dumpRemotes(): Promise<ReadonlyMap<string, ReadonlySet<string>>>;
  /** Sends the engine connections that a sandbox had before it had limits. */
  adoptConnections(connections: readonly LimitedConnection[]): Promise<void>;
  /** Sets the only listener. It declares the associations. */
  onEspEvent(listener: EspListener): void;
  /** Sets the only listener for traffic that sandboxes with limits were refused. */
  onRefused(listener: (refusals: readonly Refusal[]) => void): void;
  /** Resolves once that listener has received everything that was refused before the call. */
  refusalsHeard(): Promise<void>;
  /** Listens for a peer that has no association yet. The default transport is UDP. */
  awaitPeer(peer: AddressText, transport?: EspTransport): Promise<void>;
  /** Reports the handshakes of this sender as the peer's, also after a worker has died. Null: no longer. Others are dropped. */
  expectHandshakes(peer: AddressText, sender: HandshakeSender | null): Promise<void>;
  /**
   * Sends a datagram from ESP's port as it is, and needs no association. Port 0 stands for IP protocol 50. Returns false if this host has
   * no address of the place's family.
   */
  sendHandshake(datagram: Uint8Array, place: SocketAddress): Promise<boolean>;
  /** Sends an ESP dummy or a NAT keepalive to a peer. Returns false if the peer has no current association. */
  probe(peer: AddressText, what: "dummy" | "keepalive"): Promise<boolean>;
  /**
   * Sends a peer a note: the payload of a dummy packet, which other programs ignore. The peer reads its first 200 bytes, and the rest is
   * padding. It goes to `place`, or to where the peer's ESP goes. Returns false if the peer has no current association, or if this host has
   * no address of the place's family.
   */
  tell(peer: AddressText, text: Uint8Array, place?: SocketAddress): Promise<boolean>;
  trace(options: TraceOptions): Promise<TraceResult>;
  /**
   * Returns who talks to whom: first everything known, then once a second whatever has changed. `domains`: on these bridge domains; absent:
   * on all. The engine only records connections while this is being read. It ends with `signal`, with return() or when the data path stops.
   */
  watchConnections(options: {
    readonly domains?: () => readonly string[];
    readonly signal?: AbortSignal;
  }): AsyncIterableIterator<WatchedChanges>;
  /** Returns the parts of a pcapng file. It ends with `signal`, with return() or when the data path stops. */
  capture(options: CaptureOptions): AsyncIterableIterator<Uint8Array>;
  /** Reads all tables back and repairs what differs from the declarations. Retries creating missing interfaces. */
  audit(): Promise<AuditReport>;
  /**
   * Calls the listener with the port's id when a deleted interface was created again. The interface is down and has no addresses or routes,
   * because the data path doesn't know them.
   */
  onInterfaceRecreated(listener: (port: string) => void): void;
}
