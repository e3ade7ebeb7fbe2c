// Captures: copies of frames go from the engine's capture ring to subscribers, each of which gets a pcapng file.
//
//   ring ─> records ─> hub ─┬─> subscriber: filter, interface blocks when ports first appear, packet blocks ─> iterator
//                           └─> ...
//
// The engine copies everything that any subscriber wants, and each subscriber filters. A slow subscriber loses packets from its own file.
// Other files and the traffic aren't affected.
//
// An underlay port appears in two forms: a capture of the port has its datagrams as IP packets, a capture of a bridge domain has the frames
// inside them. These are two interfaces in the file, because an interface has one link type. A capture with `opened` has the frames of
// encrypted domains at the underlay, without the ESP that carried them.
import { DIRECTION_RX } from "../../../wasm/shared/abi.ts";
import { IP_PROTOCOL_ESP } from "../../../wasm/shared/protocol.ts";
import { onAbort } from "../../base/waiting.ts";
import { addressBytes } from "../address-codec.ts";
import type { CaptureOptions } from "../datapath-api.ts";
import type { CaptureSelection } from "../tables/table.ts";
import type { HostPort } from "../tables/underlay-ports.ts";
import type { EngineNames } from "../trace/trace.ts";
import { type CaptureRecord, captureRecords, type DatagramRecord } from "./capture-records.ts";
import { ipHeader, isMapped, outerHeaders } from "./outer-headers.ts";
import {
  concat,
  enhancedPacket,
  INBOUND,
  interfaceDescription,
  LINKTYPE_ETHERNET,
  LINKTYPE_RAW,
  OUTBOUND,
  sectionHeader,
} from "./pcapng.ts";

const SNAP_LENGTH_DEFAULT = 262144;
/** How many bytes can wait for a subscriber's reader. */
const QUEUE_BYTES_MAX = 64 * 1024 * 1024;

export interface CaptureNames extends EngineNames {
  /** "eth0" for a TAP; empty for the host's ports. */
  readonly interfaceName: (port: string) => string;
  /** The host's own port with this name, if it is one. */
  readonly hostPort: (port: string) => HostPort | undefined;
}

const REBUILT = "outer addresses, ports and lengths are those on the wire; hop limit, identification and UDP checksum are placeholders";
const UNKNOWN_ADDRESS = new Uint8Array(16);

/** Reports whether a datagram from a raw socket starts with its IP header, not with the SPI of ESP. */
const hasIpv4Header = ({ direction, bytes }: CaptureRecord, remote: Uint8Array): boolean =>
  direction === DIRECTION_RX && isMapped(remote) && (bytes[0] ?? 0) >> 4 === 4;

const NONE = new Uint8Array(0);

function outerHeadersOf(record: CaptureRecord, datagram: DatagramRecord, hostPort: HostPort | undefined): Uint8Array {
  const known = datagram.localAddress.some((byte) => byte !== 0);
  const local = known ? datagram.localAddress : hostPort === undefined ? UNKNOWN_ADDRESS : addressBytes(hostPort.address);
  const remote = datagram.remoteAddress;
  if (hostPort?.framing === "raw-esp") {
    // Raw sockets return the received header for IPv4 (raw(7)), but not for IPv6.
    if (hasIpv4Header(record, remote)) return NONE;
    const ends = record.direction === DIRECTION_RX ? { source: remote, destination: local } : { source: local, destination: remote };
    return ipHeader({ ...ends, protocol: IP_PROTOCOL_ESP, payloadLength: record.originalLength });
  }
  const { remotePort, socket, sum: payloadSum } = datagram;
  const payload = { payloadLength: record.originalLength, payloadSum };
  if (record.direction === DIRECTION_RX) {
    return outerHeaders({
      source: remote,
      sourcePort: remotePort,
      destination: local,
      destinationPort: hostPort?.udpPort ?? 0,
      ...payload,
    });
  }
  const sourcePorts = hostPort?.sourcePorts ?? [];
  const sourcePort = sourcePorts[socket % sourcePorts.length] ?? 0;
  return outerHeaders({ source: local, sourcePort, destination: remote, destinationPort: remotePort, ...payload });
}

class Subscriber implements AsyncIterableIterator<Uint8Array> {
  readonly options: CaptureOptions;
  readonly everything: boolean;
  readonly snapLength: number;
  lost = 0;
  readonly #names: CaptureNames;
  readonly #leave: (subscriber: Subscriber) => void;
  readonly #ports: ReadonlySet<string>;
  readonly #domains: ReadonlySet<string>;
  readonly #opened: ReadonlySet<string>;
  readonly #interfaces = new Map<string, number>();
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #begun = false;
  #ended = false;
  #waiting: ((result: IteratorResult<Uint8Array>) => void) | null = null;

  constructor(options: CaptureOptions, names: CaptureNames, leave: (subscriber: Subscriber) => void) {
    this.options = options;
    this.everything = options.ports === undefined && options.domains === undefined && options.underlay !== true;
    this.snapLength = options.snapLengthBytes ?? SNAP_LENGTH_DEFAULT;
    this.#ports = new Set(options.ports);
    this.#domains = new Set(options.domains);
    this.#opened = new Set(options.opened);
    this.#names = names;
    this.#leave = leave;
  }

  /** Starts the file once the engine copies what this subscriber wants. A reader can wait for the file's first bytes. */
  begin(): void {
    if (this.#begun) return;
    this.#begun = true;
    this.#push(sectionHeader("weft"));
    this.flush();
  }

  offer(record: CaptureRecord): void {
    if (!this.#begun) return;
    const port = this.#names.port(record.port) ?? `#${record.port}`;
    const hostPort = this.#names.hostPort(port);
    if (!this.#wants(port, hostPort, record)) return;
    if (this.#queuedBytes > QUEUE_BYTES_MAX) {
      this.lost++;
      return;
    }
    const { datagram } = record;
    const headers = datagram === null ? null : outerHeadersOf(record, datagram, hostPort);
    this.#push(
      enhancedPacket({
        interfaceId: this.#interface(port, datagram === null ? LINKTYPE_ETHERNET : LINKTYPE_RAW),
        timeNs: record.timeNs,
        bytes: (headers === null ? record.bytes : concat([headers, record.bytes])).subarray(0, this.snapLength),
        originalLength: (headers?.length ?? 0) + record.originalLength,
        direction: record.direction === DIRECTION_RX ? INBOUND : OUTBOUND,
      }),
    );
  }

  #interface(port: string, linkType: number): number {
    const key = `${linkType} ${port}`;
    let id = this.#interfaces.get(key);
    if (id === undefined) {
      id = this.#interfaces.size;
      this.#interfaces.set(key, id);
      const name = this.#names.interfaceName(port);
      const description = linkType === LINKTYPE_RAW ? `${port}: ${REBUILT}` : port;
      this.#push(interfaceDescription(name === "" ? port : name, linkType, this.snapLength, description));
    }
    return id;
  }

  #wants(port: string, hostPort: HostPort | undefined, { domain, datagram }: CaptureRecord): boolean {
    if (datagram !== null) {
      if (this.options.opened !== undefined && hostPort !== undefined && hostPort.framing !== "vxlan") return false;
      return this.everything || this.options.underlay === true || this.#ports.has(port);
    }
    const name = this.#names.domain(domain);
    if (name !== undefined && (this.#domains.has(name) || (hostPort !== undefined && this.#opened.has(name)))) return true;
    return hostPort === undefined && (this.everything || this.#ports.has(port));
  }

  #push(chunk: Uint8Array): void {
    this.#queue.push(chunk);
    this.#queuedBytes += chunk.length;
  }

  /** Passes queued bytes to the reader, if it is waiting. */
  flush(): void {
    if (this.#waiting === null || this.#queue.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = null;
    waiting({ done: false, value: this.#take() });
  }

  #take(): Uint8Array {
    const chunk = concat(this.#queue);
    this.#queue = [];
    this.#queuedBytes = 0;
    return chunk;
  }

  end(): void {
    this.#ended = true;
    this.#waiting?.({ done: true, value: undefined });
    this.#waiting = null;
  }

  next(): Promise<IteratorResult<Uint8Array>> {
    if (this.#queue.length > 0) return Promise.resolve({ done: false, value: this.#take() });
    if (this.#ended) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve) => {
      this.#waiting = resolve;
    });
  }

  return(): Promise<IteratorResult<Uint8Array>> {
    this.#queue = [];
    this.#leave(this);
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** How long records wait for earlier ones from other workers. */
const ORDERING_MS = 20;

export class CaptureHub {
  readonly #names: CaptureNames;
  /** Reports whether several workers send records. */
  readonly #areMixed: () => boolean;
  /** Records waiting to be sorted. */
  #waiting: Uint8Array[] = [];
  #ordering: NodeJS.Timeout | null = null;
  /** Called when the subscribers' wishes change; resolves when the engine copies what they want. */
  readonly #changed: () => Promise<void>;
  readonly #subscribers = new Set<Subscriber>();

  constructor(names: CaptureNames, changed: () => Promise<void>, areMixed: () => boolean = () => false) {
    this.#names = names;
    this.#changed = changed;
    this.#areMixed = areMixed;
  }

  subscribe(options: CaptureOptions): AsyncIterableIterator<Uint8Array> {
    const subscriber = new Subscriber(options, this.#names, (gone) => this.#leave(gone));
    if (options.signal?.aborted) {
      subscriber.end();
      return subscriber;
    }
    this.#subscribers.add(subscriber);
    void onAbort(options.signal, () => this.#leave(subscriber));
    this.#changed().then(
      () => subscriber.begin(),
      () => this.#leave(subscriber),
    );
    return subscriber;
  }

  #leave(subscriber: Subscriber): void {
    this.deliver();
    if (!this.#subscribers.delete(subscriber)) return;
    subscriber.end();
    this.#changed().catch(() => undefined); // captures.ts logs it; at worst the engine copies frames that are dropped here
  }

  endAll(): void {
    for (const subscriber of [...this.#subscribers]) this.#leave(subscriber);
  }

  /** Whether subscribers want all frames, and how many bytes of each; 0: no capture. */
  get wanted(): { readonly all: boolean; readonly snapLength: number } {
    const subscribers = [...this.#subscribers];
    return { all: subscribers.some((one) => one.everything), snapLength: Math.max(0, ...subscribers.map((one) => one.snapLength)) };
  }

  /** Whose frames the engine copies if it doesn't copy everything. */
  get selection(): CaptureSelection {
    const subscribers = [...this.#subscribers];
    return {
      ports: new Set(subscribers.flatMap((one) => one.options.ports ?? [])),
      domains: new Set(subscribers.flatMap((one) => [...(one.options.domains ?? []), ...(one.options.opened ?? [])])),
      underlay: subscribers.some((one) => one.options.underlay === true),
    };
  }

  /** Passes a ring's records on to subscribers, ordered by time. */
  take(records: Uint8Array): void {
    this.#waiting.push(records);
    if (!this.#areMixed()) this.deliver();
    else this.#ordering ??= setTimeout(() => this.deliver(), ORDERING_MS);
  }

  /** Passes on the records that are waiting to be sorted. */
  deliver(): void {
    if (this.#ordering !== null) clearTimeout(this.#ordering);
    this.#ordering = null;
    const [first, ...others] = this.#waiting;
    if (first === undefined) return;
    this.#waiting = [];
    // A single ring is already in order.
    const records =
      others.length === 0
        ? captureRecords(first)
        : [first, ...others].flatMap((ring) => [...captureRecords(ring)]).sort((a, b) => Number(a.timeNs - b.timeNs));
    for (const record of records) for (const subscriber of this.#subscribers) subscriber.offer(record);
    for (const subscriber of this.#subscribers) subscriber.flush();
  }
}
