// The messages between the main thread and a worker. Each request has an id and gets one reply; notices need no answer. Messages are
// plain data and transferable buffers.
import type { PollerStats } from "../ports/native.ts";
import type { AddressWords } from "./address-codec.ts";
import type { HandshakeSender } from "./handshakes/envelope.ts";
import type { Admitted } from "./handshakes/filter.ts";

/** Descriptors for the poller to poll as `port`. The main thread keeps ownership, whatever happens to the worker. */
export interface PortHandover {
  readonly port: number;
  /**
   * "raw": IP protocol 50. "icmp": errors about packets that were too big. "handover": datagrams that other workers pass on. "streams": ESP
   * in TCP streams, without a descriptor.
   */
  readonly kind: "tap" | "udp" | "raw" | "packet" | "icmp" | "machine" | "handover" | "streams";
  readonly fds: number[];
  /** The worker that reads the port, if it isn't the first. Others only send through it (placement.ts). */
  readonly worker?: number;
  /** The index of the veth to the port's sandbox, if it has one. */
  readonly veth?: number;
  /** Whether the worker that gets this only sends. */
  readonly sendsOnly?: true;
}

/** A key for the AEAD slot of a security association. The worker overwrites `material` when the key is in place. */
export interface SlotKey {
  readonly slot: number;
  /** AEAD_ALGORITHM_* */
  readonly algorithm: number;
  /** Key and salt. */
  readonly material: Uint8Array<ArrayBuffer>;
}

/** One change of tables and descriptors, carried out between two batches. */
export interface ApplyRequest {
  readonly kind: "apply";
  /** The engine that the rows were computed for. Any other answers `stale` and does nothing. */
  readonly generation: number;
  readonly rows: Uint32Array<ArrayBuffer>;
  /** Set before the rows. Keys of associations that the rows delete are removed with them. */
  readonly keys?: readonly SlotKey[];
  /** Ports whose descriptors the poller releases, after the rows. */
  readonly release: readonly number[];
  /** Ports that the poller gets, after `release`. */
  readonly attach: readonly PortHandover[];
}

export interface ApplyReply {
  readonly generation: number;
  /** The rows were for another engine: nothing was done. */
  readonly stale: boolean;
  /** Rows that took effect. */
  readonly done: number;
  /** REFUSED_* of row `done`, or 0. */
  readonly refused: number;
  /** Why the poller refused a descriptor. In that case it has attached none, and the caller attaches `released` again. */
  readonly error: string | null;
  readonly released: readonly PortHandover[];
}

export interface StatsReply {
  readonly generation: number;
  /** Counters and drops, as in the engine's memory. */
  readonly counters: BigUint64Array<ArrayBuffer>;
  /** For each requested port: rx packets, rx bytes, tx packets, tx bytes, drops. */
  readonly ports: BigUint64Array<ArrayBuffer>;
  readonly poller: PollerStats;
}

/** Asks for a part of a table that has a dump call. */
export interface DumpRequest {
  readonly kind: "dump";
  /** Name of the engine's table. */
  readonly table: string;
  /** 0, or that of the last reply. */
  readonly cursor: number;
  readonly declaredOnly: boolean;
}

export interface DumpReply {
  readonly generation: number;
  readonly entries: Uint8Array<ArrayBuffer>;
  /** For the next request; 0: the table is complete. */
  readonly cursor: number;
}

/** Asks for copies of the engine's memory. */
export interface MemoryRequest {
  readonly kind: "memory";
  readonly ranges: readonly { readonly start: number; readonly length: number }[];
}

export interface MemoryReply {
  readonly generation: number;
  readonly copies: readonly Uint8Array<ArrayBuffer>[];
}

export interface TraceRequest {
  readonly kind: "trace";
  /** 0xffff: any. */
  readonly port: number;
  readonly address: Uint8Array | null;
  /** Packets to trace; 0 ends the trace. */
  readonly budget: number;
  /** A frame to inject as if `port` had received it. */
  readonly probe: { readonly port: number; readonly frame: Uint8Array } | null;
}

export interface TraceReply {
  /** Lines written since the engine's start. */
  readonly count: number;
  readonly ring: Uint8Array<ArrayBuffer>;
}

/** Where a note or a message of a handshake goes. */
export interface NoteDestination {
  /** The ESP port that sends it. */
  readonly port: number;
  /** 16 bytes. */
  readonly address: Uint8Array;
  readonly udpPort: number;
}

export interface ExpectedSender {
  readonly peer: string;
  /** Null: the peer's handshakes are no longer expected. */
  readonly sender: HandshakeSender | null;
}

/** A message of a handshake that has passed the filter, with its source. */
export interface ReceivedHandshake extends Admitted {
  readonly address: AddressWords;
  /** 0: IP protocol 50. */
  readonly port: number;
}

/** How much a TCP stream takes, in memory that both threads share. */
export interface StreamRoom {
  /** The number of the host at its other end. */
  readonly member: number;
  /** Null: there is no stream. */
  readonly counters: Int32Array | null;
}

/** Indexes of its counters: the bytes that it takes, and those of them that are already on their way to the main thread. */
export const STREAM_ROOM = 0;
export const STREAM_HANDED = 1;

/** Which cipher the user wants for ESP. "auto" is native code, or the engine's own cipher if native code is missing or wrong. */
export type CryptoChoice = "auto" | "native" | "wasm";

/** The cipher that a worker uses for ESP, and why. */
export interface CipherInfo {
  readonly by: "native" | "wasm" | "none";
  readonly reason: string;
  /** Whether it uses the CPU's instructions for AES-GCM. */
  readonly hasFastAes?: boolean;
}

export interface WatchReply {
  /** Connections that have changed: records as in wasm/shared/abi.ts. */
  readonly records: Uint8Array<ArrayBuffer>;
  /** There are more. */
  readonly more: boolean;
  readonly missedConnections: number;
  /** Records of DROP_LOG. */
  readonly drops: Uint8Array<ArrayBuffer>;
  readonly missedDrops: number;
}

/** For each kind of request, what it contains and what the worker answers. */
export interface Protocol {
  apply: { request: ApplyRequest; reply: ApplyReply };
  stats: { request: { kind: "stats"; ports: readonly number[] }; reply: StatsReply };
  dump: { request: DumpRequest; reply: DumpReply };
  memory: { request: MemoryRequest; reply: MemoryReply };
  /** Reads connections of sandboxes with limits. `cursor`: as for dumps. */
  connections: { request: { kind: "connections"; cursor: number }; reply: { records: Uint8Array<ArrayBuffer>; cursor: number } };
  /** Stores connections whose start the engine hasn't seen. */
  adopt: { request: { kind: "adopt"; records: Uint8Array<ArrayBuffer> }; reply: null };
  /** Whether forbidden connections wait before they are ended. Their packets are refused in either case. */
  deferResets: { request: { kind: "deferResets"; isDeferred: boolean }; reply: null };
  /** Sets the filter, then injects the probe if there is one. `count`: lines written before that. */
  trace: { request: TraceRequest; reply: { count: number } };
  traceRead: { request: { kind: "traceRead" }; reply: TraceReply };
  capture: { request: { kind: "capture"; all: boolean; snapLength: number }; reply: null };
  /** Sends a PROBE_* to a VTEP with its current security association. Returns how many datagrams were sent, 0 or 1. */
  probe: { request: { kind: "probe"; vtep: number; what: number }; reply: { sent: number } };
  /** Sends a note to a VTEP: to `place`, or where its other ESP goes. The reply is as for `probe`. */
  tell: { request: { kind: "tell"; vtep: number; text: Uint8Array; place: NoteDestination | null }; reply: { sent: number } };
  /** Sends a datagram unencrypted. The reply is as for `probe`. */
  sendHandshake: { request: { kind: "sendHandshake"; datagram: Uint8Array; place: NoteDestination }; reply: { sent: number } };
  /** Changes whose handshakes the worker reports. Other peers stay as they are. */
  expectHandshakes: { request: { kind: "expectHandshakes"; senders: readonly ExpectedSender[] }; reply: null };
  /** Changes which TCP streams exist. The others stay as they are. */
  streamRooms: { request: { kind: "streamRooms"; rooms: readonly StreamRoom[] }; reply: null };
  /** Receives ESP that has come through a TCP stream (src/net/stream-records.ts). */
  receiveRecords: { request: { kind: "receiveRecords"; member: number; records: Uint8Array }; reply: null };
  /** Watches connections on some bridge domains, a bit for each, and reads what has changed. `all`: returns all connections. */
  watch: { request: { kind: "watch"; domains: Uint8Array; all: boolean }; reply: WatchReply };
  /** Refuses the packets with which a client waits for a sleeping service. `addresses`: 16 bytes of the VIP, and 16 of the client. */
  dismiss: { request: { kind: "dismiss"; domain: number; addresses: Uint8Array }; reply: null };
  /** Receives a frame again that has waited in an earlier engine. It starts with its virtio-net header. */
  replay: { request: { kind: "replay"; port: number; frame: Uint8Array }; reply: null };
  groups: { request: { kind: "groups" } & GroupChanges; reply: null };
  /** Floods a query for multicast groups. */
  query: { request: { kind: "query"; domain: number; frame: Uint8Array }; reply: null };
  /** Makes the engine trap, for tests. */
  trap: { request: { kind: "trap" }; reply: null };
  /** Ends the loop; the poller releases all descriptors. */
  stop: { request: { kind: "stop" }; reply: { released: readonly PortHandover[] } };
}

export type Kind = keyof Protocol;
export type Request = { [K in Kind]: Protocol[K]["request"] }[Kind];

/** A request without an id gets no reply. */
export type ToWorker = { readonly id: number | null; readonly request: Request } | { readonly captured: number };

/** ESP for a TCP stream. */
export interface RecordsNotice {
  readonly notice: "stream-records";
  readonly member: number;
  readonly records: Uint8Array;
}

export type Notice =
  | { readonly notice: "ready"; readonly wakeFd: number; readonly abiVersion: number; readonly cipher: CipherInfo }
  /** The engine trapped and was replaced. The new one is empty until its tables are sent. */
  | { readonly notice: "rebuilt"; readonly generation: number; readonly reason: string; readonly file: string | null }
  /** The contents of ESP_EVENTS or UNKNOWN_SPIS, header included. */
  | { readonly notice: "esp-events"; readonly events: Uint8Array<ArrayBuffer> }
  | { readonly notice: "handshakes"; readonly handshakes: readonly ReceivedHandshake[] }
  | RecordsNotice
  /** Records of REFUSALS. */
  | { readonly notice: "refused"; readonly refusals: Uint8Array<ArrayBuffer> }
  /** Records of CALLS. */
  | { readonly notice: "called"; readonly calls: Uint8Array<ArrayBuffer> }
  | { readonly notice: "waiting"; readonly changes: readonly WaitingChange[] }
  | { readonly notice: "heard"; readonly heard: readonly Heard[] }
  | { readonly notice: "port-failed"; readonly port: number; readonly error: string }
  /** Records of the capture ring. The main thread acknowledges them with `captured`. */
  | { readonly notice: "captured"; readonly records: Uint8Array<ArrayBuffer>; readonly lost: number };

/** Sends a notice to the main thread. */
export type Notify = (notice: Notice, transfer?: readonly ArrayBuffer[]) => void;

/** A place of the engine that has got a datagram for a sleeping service, or has lost it. Then `frame` is empty. */
export interface WaitingChange {
  readonly slot: number;
  readonly port: number;
  readonly holdS: number;
  /** With its virtio-net header. */
  readonly frame: Uint8Array;
}

/** A record of GROUP_LOG. */
export interface Heard {
  readonly domain: number;
  readonly station: number;
  /** HEARD_* */
  readonly kind: number;
  readonly isIpv6: boolean;
  readonly frame: Uint8Array;
}

export interface GroupChanges {
  /** The arguments of `groupSet`, one call after the other. */
  readonly keys: Uint32Array;
  /** The arguments of `groupsSnoop`, which is called last. */
  readonly snooped: readonly (readonly [domain: number, isIpv6: number])[];
}

export type FromWorker = { readonly id: number; readonly reply: unknown } | { readonly id: number; readonly failure: string } | Notice;

export interface WorkerStart {
  readonly module: WebAssembly.Module;
  readonly fdbSlots: number;
  readonly spinUs: number;
  /** For frames delayed by faults. */
  readonly delayedBytes: number;
  readonly wholeFrames: boolean;
  /** Whether the engine hands over known flows to the kernel. */
  readonly fastPath: boolean;
  readonly secondPort: boolean;
  readonly relayMbit: number;
  readonly crypto: CryptoChoice;
  readonly trapsFolder: string | null;
  /** The file for flows to VIPs; null: they aren't saved. */
  readonly flowsPath: string | null;
  /** The worker's number, from 0. */
  readonly number: number;
  /** How many workers there are, and the memory through which they exchange what they learn (shard/shard-learned.ts). */
  readonly workers: number;
  readonly learned: SharedArrayBuffer | null;
  /** The same for all workers: see threadsOriginMs. */
  readonly clockOriginMs: number;
  /** One 32-bit word, incremented and notified with each message, to wait outside the poller. */
  readonly bell: SharedArrayBuffer;
}
