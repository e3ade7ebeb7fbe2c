// The engine without a daemon: loads the debug or release module and does the poller's work. Frames are written to the receive arena, `run`
// and `resume` are called until the batch is done, and the content of the transmit ring is copied before the next call overwrites it.
// @needs engine
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ENGINE_RELEASE_PATH, ROOT } from "../../../src/base/paths.ts";
import type { EngineExports } from "../../../src/datapath/engine.ts";
import * as abi from "../../../wasm/shared/abi.ts";
import { COUNTER_COUNT, DROP_BASE, DROP_COUNT } from "../../../wasm/shared/counters.ts";
import {
  ARGUMENTS,
  COUNTERS,
  ESP_EVENTS,
  IOVECS,
  MEMORY_PAGES,
  OPEN_OPS,
  POLLED_MS,
  PORTS,
  RX_ARENA,
  RX_ARENA_LENGTH,
  RX_RING,
  SEAL_OPS,
  TX_RING,
  UNKNOWN_SPIS,
  VTEPS,
} from "../../../wasm/shared/layout.ts";
import { FDB_AGE_S_DEFAULT, FDB_DOMAIN_LIMIT_DEFAULT, HEADROOM, RX_BATCH_MAX, TAILROOM } from "../../../wasm/shared/limits.ts";
import { COUNTER_NAMES, DROP_NAMES } from "../../../wasm/shared/names.ts";
import { ESP_UDP_PORT, VXLAN_PORT } from "../../../wasm/shared/protocol.ts";
import { concat, mac, mappedAddress } from "./packet-builder.ts";

export type Build = "debug" | "release";

export const enginePath = (build: Build): string =>
  build === "debug" ? join(ROOT, "build", "wasm", "engine.debug.wasm") : ENGINE_RELEASE_PATH;
/**
 * For `describe.each`. `npm test` only has the build with assertions, because its daemons run the other build. The nightly run has both.
 */
export const BUILDS: readonly Build[] = process.env.WEFT_TEST_LENGTH === "short" ? ["debug"] : ["debug", "release"];

export interface VnetHeader {
  readonly flags: number;
  readonly gsoType: number;
  readonly headerLength: number;
  readonly gsoSize: number;
  readonly checksumStart: number;
  readonly checksumOffset: number;
}

const PLAIN: VnetHeader = { flags: 0, gsoType: 0, headerLength: 0, gsoSize: 0, checksumStart: 0, checksumOffset: 0 };

export interface TapInput {
  readonly port: number;
  readonly frame: Uint8Array;
  readonly vnet?: Partial<VnetHeader>;
  /** RX_FLAG_* */
  readonly flags?: number;
  /** At a packet port: the TCI of the tag that the kernel removed from the frame. `flags` report whether there was a tag. */
  readonly tci?: number;
  /** Bytes to write instead of the vnet_hdr and the frame. */
  readonly bytes?: Uint8Array;
}

/** Datagrams from an underlay port. Several datagrams of equal size (the last may be shorter) arrive in one UDP_GRO buffer. */
export interface UnderlayInput {
  readonly port: number;
  readonly datagrams: readonly Uint8Array[];
  readonly from: string;
  readonly fromPort?: number;
  readonly local?: string;
  readonly flags?: number;
  /** TOS or traffic class of the outer header. */
  readonly tos?: number;
  /** The size of each datagram in the descriptor, correct or not. */
  readonly segment?: number;
}

export type Input = TapInput | UnderlayInput;

export interface Sent {
  readonly port: number;
  readonly socket: number;
  /** The bytes of all iovecs. */
  readonly bytes: Uint8Array;
  /** The vnet_hdr, for a TAP. */
  readonly vnet: VnetHeader;
  /** The frame, for a TAP. Empty for an underlay port. */
  readonly frame: Uint8Array;
  /** UDP_SEGMENT size, 0 for one datagram. */
  readonly segment: number;
  /** For an underlay port: the datagrams that the kernel would send. Empty for a TAP. */
  readonly datagrams: readonly Uint8Array[];
  /** The destination: 16 bytes as text of `mappedAddress`'s hex. "" for a TAP. */
  readonly destination: string;
  readonly destinationPort: number;
  /** TOS or traffic class of the outer header. */
  readonly tos: number;
  readonly packets: number;
}

export interface DomainOptions {
  readonly vni?: number;
  readonly flags?: number;
  readonly mtuBytes?: number;
  readonly fdbLimit?: number;
  readonly fdbAgeS?: number;
}

export interface SaOptions {
  readonly spi: number;
  readonly vtep: number;
  /** The ESP port that sends. */
  readonly port: number;
  readonly flags?: number;
  readonly icvBytes?: number;
  readonly udpPort?: number;
  readonly pseudo?: number;
  /** The last sequence number used. */
  readonly first?: bigint;
  readonly packetLimit?: bigint;
  readonly byteLimit?: bigint;
  /** The destination, if it isn't the VTEP's own address. */
  readonly remote?: string;
}

export interface RuleOptions {
  readonly list?: number;
  /** 0: any. */
  readonly protocol?: number;
  readonly first?: number;
  readonly last?: number;
  readonly outside?: boolean;
}

export interface RunOptions {
  /** Returns the errno for a descriptor that can't be sent, or 0. */
  readonly refuse?: (sent: Sent) => number;
  /** Leaves floods in the queue until the test calls `flood`. */
  readonly holdFloods?: boolean;
  /** Descriptors per batch; default: 256. */
  readonly batch?: number;
}

const modules = new Map<string, WebAssembly.Module>();

function compiled(path: string): WebAssembly.Module {
  let module = modules.get(path);
  if (module === undefined) {
    module = new WebAssembly.Module(readFileSync(path));
    modules.set(path, module);
  }
  return module;
}

/** Instantiates a module from build/wasm with its own memory, for example the testing module. */
export function instantiate<T>(path: string): { exports: T; memory: WebAssembly.Memory } {
  const memory = new WebAssembly.Memory({ initial: MEMORY_PAGES, maximum: MEMORY_PAGES });
  const instance = new WebAssembly.Instance(compiled(path), { env: { memory } });
  return { exports: instance.exports as T, memory };
}

/** `wasm/testing/index.ts`'s module. */
export function instantiateTesting<T>(build: Build): { exports: T; memory: WebAssembly.Memory } {
  return instantiate<T>(ENGINE_RELEASE_PATH.replace("engine.release", `testing.${build}`));
}

/** "::ffff:10.0.0.1" and "10.0.0.1" are the same destination. Returns the same text for both. */
export function destinationOf(address: string): string {
  return Buffer.from(mappedAddress(address)).toString("hex");
}

/** Runs AEAD operations as the daemon's cipher would. Returns how many failed. */
export type Cipher = (memory: DataView, ring: number, count: number) => number;

export class Engine {
  /** For engines with ESP ports. */
  cipher: Cipher | undefined;
  readonly exports: EngineExports;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly view: DataView;
  #arena = 0;

  constructor(build: Build, fdbSlots = 1024) {
    const { exports, memory } = instantiate<EngineExports>(enginePath(build));
    this.exports = exports;
    this.bytes = new Uint8Array(memory.buffer);
    this.view = new DataView(memory.buffer);
    if (exports.abiVersion() !== abi.ABI_VERSION)
      throw new Error(`the built engine has ABI ${exports.abiVersion()}, the sources ${abi.ABI_VERSION}`);
    this.reset(fdbSlots);
  }

  /** Resets the engine and its clock, for tests that need many engines. */
  reset(fdbSlots = 1024): void {
    this.exports.reset(fdbSlots);
    this.exports.tick(0);
  }

  // ── tables ──

  domain(domain: number, options: DomainOptions = {}): void {
    const { vni = abi.VNI_NONE, flags = 1, mtuBytes = 1450, fdbLimit = FDB_DOMAIN_LIMIT_DEFAULT, fdbAgeS = FDB_AGE_S_DEFAULT } = options;
    done(this.exports.domainSet(domain, vni, flags, mtuBytes, fdbLimit, fdbAgeS));
  }

  tap(port: number, domain: number, flags = 0): void {
    done(this.exports.portSet(port, abi.PORT_TAP, domain, flags));
  }

  underlay(port: number, udpPort = VXLAN_PORT, sockets = 4): void {
    done(this.exports.portSet(port, abi.PORT_UNDERLAY, 0, 0));
    done(this.exports.underlaySet(port, udpPort, sockets));
  }

  /** A packet port, the parent of uplinks. */
  packetPort(port: number): void {
    done(this.exports.portSet(port, abi.PORT_PACKET, 0, 0));
  }

  /** A domain's uplink: VLAN `vid` of a packet port, or untagged frames if `vid` is 0. */
  uplink(port: number, domain: number, parent: number, vid: number, flags = 0): void {
    done(this.exports.portSet(port, abi.PORT_UPLINK, domain, flags));
    done(this.exports.uplinkSet(port, parent, vid));
  }

  /** A virtual machine, with the interface that serves it. */
  machine(port: number, domain: number, service: number, mtuBytes = 1500, flags = 0): void {
    done(this.exports.portSet(port, abi.PORT_MACHINE, domain, flags));
    done(this.exports.portSet(service, abi.PORT_SERVICE, domain, 0));
    done(this.exports.machineSet(port, service, mtuBytes));
  }

  /** Sets the VTEP and adds it to the domains. */
  vtep(vtep: number, address: string, underlayPort: number, domains: readonly number[] = [], udpPort = VXLAN_PORT): void {
    this.argument(mappedAddress(address));
    done(this.exports.vtepSet(vtep, udpPort, underlayPort));
    for (const domain of domains) done(this.exports.memberSet(domain, vtep));
  }

  /** A port for ESP on the underlay. `vxlanPort` is the UDP port inside the tunnel. */
  esp(port: number, flags = 0, vxlanPort = VXLAN_PORT): void {
    done(this.exports.portSet(port, abi.PORT_ESP, 0, flags));
    done(this.exports.underlaySet(port, vxlanPort, 1));
  }

  /** A port for ICMP "too big" errors. With PORT_FLAG_IPV4_HEADER they start with the IPv4 header, as from raw sockets. */
  pathMtu(port: number, flags = 0): void {
    done(this.exports.portSet(port, abi.PORT_PATH_MTU, 0, flags));
  }

  /** A security association. An outbound association is used for its VTEP from then on. */
  sa(sa: number, options: SaOptions): void {
    const {
      spi,
      vtep,
      port,
      flags = 0,
      icvBytes = 16,
      udpPort = ESP_UDP_PORT,
      packetLimit = 2n ** 32n - 1n,
      byteLimit = 2n ** 38n,
      first = 0n,
    } = options;
    this.view.setBigUint64(ARGUMENTS, packetLimit);
    this.view.setBigUint64(ARGUMENTS + 8, byteLimit);
    done(
      this.exports.saSet(
        sa,
        spi,
        flags | (icvBytes << 16),
        vtep | (port << 16),
        udpPort | ((options.pseudo ?? 0) << 16),
        Number(first & 0xffffffffn),
        Number(first >> 32n),
      ),
    );
    if ((flags & abi.SA_FLAG_OUTBOUND) === 0) return;
    const own = VTEPS + vtep * abi.VTEP_LENGTH + abi.VTEP_ADDRESS;
    this.argument(options.remote === undefined ? this.bytes.slice(own, own + 16) : mappedAddress(options.remote));
    done(this.exports.spdSet(vtep, sa, 0));
  }

  /** Relays datagrams with this SPI from one VTEP to another. Returns 0, or the engine's reason for refusing. */
  relay(relay: number, spi: number, sender: string, receiver: string): number {
    const words = new DataView(Uint8Array.from(mappedAddress(receiver)).buffer);
    this.argument(mappedAddress(sender));
    return this.exports.relaySet(relay, spi, words.getUint32(0), words.getUint32(4), words.getUint32(8), words.getUint32(12));
  }

  /** The arrival time of the next batch. */
  polledAt(ms: number): void {
    this.view.setFloat64(POLLED_MS, ms, true);
  }

  pin(domain: number, macText: string, to: { port: number } | { vtep: number }): void {
    const [high, low] = macWords(macText);
    done(this.exports.fdbSet(domain, high, low, "port" in to ? to.port : 0, "vtep" in to ? to.vtep : 0));
  }

  neighbor(domain: number, address: string, macText: string): void {
    this.argument(mappedAddress(address));
    const [high, low] = macWords(macText);
    done(this.exports.neighborSet(domain, high, low));
  }

  vip(vip: number, domain: number, address: string, flags = 0): void {
    this.argument(mappedAddress(address));
    done(this.exports.vipSet(vip, domain, flags));
  }

  /** `place`: the member's domain, if that isn't the VIP's, or BACKEND_ON_HOST. */
  backend(backend: number, vip: number, address: string, macText: string, weight = 1, place = 0): void {
    this.argument(mappedAddress(address));
    const [high, low] = macWords(macText);
    done(this.exports.backendSet(backend, vip, high, low, weight, place));
  }

  /** Applies these lists of rules to a port. */
  limit(port: number, lists: readonly number[] = [0], owner = port): void {
    const bits = lists.reduce((sum, list) => sum | (1 << list), 0);
    done(this.exports.limitSet(port, bits, 0, owner));
  }

  /** `port` null: the prefix isn't outside. */
  rule(port: number | null, prefix: string, options: RuleOptions = {}): void {
    done(this.exports.ruleSet(...this.#rule(port, prefix, options)));
  }

  removeRule(port: number | null, prefix: string, options: RuleOptions = {}): void {
    this.exports.ruleDelete(...this.#rule(port, prefix, options));
  }

  #rule(port: number | null, prefix: string, options: RuleOptions): [number, number, number, number] {
    const { list = 0, protocol = 0, first = 0, last = first === 0 ? 65535 : first, outside = false } = options;
    const [address = "", length] = prefix.split("/");
    this.argument(mappedAddress(address));
    const place = list | ((Number(length) + (address.includes(":") ? 0 : 96)) << 8);
    return [port ?? abi.RULE_PORT_INSIDE, place, protocol | (outside ? abi.RULE_FLAG_OUTSIDE << 8 : 0), (first << 16) | last];
  }

  /** Judges open connections against changed rules, as the host does after each change. Returns what is sent to end some of them. */
  revise(): Sent[] {
    const sent: Sent[] = [];
    while (this.exports.connectionsRevise() !== 0) this.#collect(this.exports.connectionsAsk(), sent, {});
    return sent;
  }

  /** Adds the prefix to the group. */
  member(group: number, prefix: string): void {
    this.rule(abi.RULE_PORT_GROUPS + group, prefix);
  }

  memberDelete(group: number, prefix: string): void {
    this.removeRule(abi.RULE_PORT_GROUPS + group, prefix);
  }

  /** A rule for all addresses of the group. */
  groupRule(port: number, group: number, options: RuleOptions = {}): void {
    done(this.exports.ruleSet(...this.#naming(port, abi.RULE_LENGTH_GROUP, abi.RULE_PORT_GROUPS + group, options)));
  }

  groupRuleDelete(port: number, group: number, options: RuleOptions = {}): void {
    this.exports.ruleDelete(...this.#naming(port, abi.RULE_LENGTH_GROUP, abi.RULE_PORT_GROUPS + group, options));
  }

  /** Lets the sandbox behind `client` connect to these ports of the one behind `server`, although both are isolated. */
  link(client: number, server: number, options: RuleOptions): void {
    done(this.exports.ruleSet(...this.#naming(server, abi.RULE_LENGTH_PORT, client, { list: abi.RULE_LIST_CALLERS, ...options })));
  }

  unlink(client: number, server: number, options: RuleOptions): void {
    this.exports.ruleDelete(...this.#naming(server, abi.RULE_LENGTH_PORT, client, { list: abi.RULE_LIST_CALLERS, ...options }));
  }

  /** A rule that names a group or a port. */
  #naming(port: number, length: number, named: number, options: RuleOptions): [number, number, number, number] {
    const { list = 0, protocol = 0, first = 0, last = first === 0 ? 65535 : first } = options;
    const number = new Uint8Array(16);
    new DataView(number.buffer).setUint32(0, named);
    this.argument(number);
    return [port, list | (length << 8), protocol, (first << 16) | last];
  }

  argument(bytes: Uint8Array): void {
    this.bytes.set(bytes, ARGUMENTS);
  }

  /** All entries of a table, read with its dump call. Each has `length` bytes. */
  dump(call: "fdbDump" | "neighborDump" | "memberDump" | "ruleDump" | "faultRemoteDump", length: number): DataView[] {
    const entries: DataView[] = [];
    let cursor = 0;
    do {
      const count = this.exports[call](cursor);
      cursor = this.exports.nextCursor();
      const copy = this.bytes.slice(ARGUMENTS, ARGUMENTS + count * length);
      for (let i = 0; i < count; i++) entries.push(new DataView(copy.buffer, i * length, length));
    } while (cursor !== 0);
    return entries;
  }

  // ── the batch ──

  /** Receives everything, in batches. Returns what was sent, in order. */
  run(inputs: readonly Input[], options: RunOptions = {}): Sent[] {
    const sent: Sent[] = [];
    const batch = options.batch ?? RX_BATCH_MAX;
    let from = 0;
    while (from < inputs.length) {
      this.#arena = RX_ARENA;
      let count = 0;
      while (count < batch && from + count < inputs.length && this.#write(count, inputs[from + count]!)) count++;
      if (count === 0) throw new Error("an input is longer than the receive arena");
      const opens = this.exports.espPrepare(count);
      if (opens !== 0) this.#cipher(OPEN_OPS, opens);
      this.#collect(this.exports.run(count), sent, options);
      for (let turns = 0; this.exports.pending() !== 0; turns++) {
        if (turns === 100_000) throw new Error(`the engine makes no progress: ${this.exports.pending()} descriptors pending`);
        this.#collect(this.exports.resume(), sent, options);
      }
      while (options.holdFloods !== true && this.exports.floodsWaiting() !== 0) sent.push(...this.flood(options));
      from += count;
    }
    return sent;
  }

  /** Sends some of the queued floods, as the host does when it is their turn. */
  flood(options: RunOptions = {}): Sent[] {
    const sent: Sent[] = [];
    this.#collect(this.exports.flood(), sent, options);
    while (this.exports.pending() !== 0) this.#collect(this.exports.resume(), sent, options);
    return sent;
  }

  /** Writes one input to the arena and the ring. Reports whether there was room. */
  /** Passes on the packets whose wait for a sleeping service is over, as a worker does. */
  release(): Sent[] {
    const sent: Sent[] = [];
    for (this.exports.heldReview(); this.exports.heldReviewed() === 0;) this.#collect(this.exports.release(), sent, {});
    return sent;
  }

  #write(index: number, input: Input): boolean {
    const isTap = "frame" in input;
    const body = isTap ? (input.bytes ?? concat(vnetBytes({ ...PLAIN, ...input.vnet }), input.frame)) : concat(...input.datagrams);
    const offset = this.#arena + HEADROOM;
    const end = offset + body.length + TAILROOM;
    if (end > RX_ARENA + RX_ARENA_LENGTH) return false;
    // Headroom and tailroom have no meaning. These bytes break code that reads them as part of the frame.
    this.bytes.fill(0xa5, this.#arena, end);
    this.bytes.set(body, offset);
    this.#arena = (end + 15) & ~15;
    const descriptor = RX_RING + index * abi.RX_DESCRIPTOR_LENGTH;
    this.view.setUint32(descriptor + abi.RX_OFFSET, offset, true);
    this.view.setUint32(descriptor + abi.RX_LENGTH, body.length, true);
    this.view.setUint16(descriptor + abi.RX_PORT, input.port, true);
    this.view.setUint16(descriptor + abi.RX_SEGMENT, 0, true);
    this.view.setUint32(descriptor + abi.RX_FLAGS, input.flags ?? 0, true);
    if (isTap) this.view.setUint16(descriptor + abi.RX_VLAN_TCI, input.tci ?? 0, true);
    if (!isTap) {
      if (input.datagrams.length > 1) this.view.setUint16(descriptor + abi.RX_SEGMENT, input.datagrams[0]!.length, true);
      if (input.segment !== undefined) this.view.setUint16(descriptor + abi.RX_SEGMENT, input.segment, true);
      this.bytes.set(mappedAddress(input.from), offset + abi.RX_SENDER_ADDRESS);
      this.view.setUint16(offset + abi.RX_SENDER_PORT, input.fromPort ?? 50000, true);
      this.view.setUint8(offset + abi.RX_TOS, input.tos ?? 0);
      this.bytes.set(input.local === undefined ? new Uint8Array(16) : mappedAddress(input.local), offset + abi.RX_LOCAL_ADDRESS);
    }
    return true;
  }

  /** Returns the probes that the engine sends: PROBE_*. */
  probe(vtep: number, kind: number): Sent[] {
    const sent: Sent[] = [];
    this.#collect(this.exports.espProbe(vtep, kind), sent, {});
    return sent;
  }

  /** Returns the notes that the engine sends: to `place`, or where the VTEP's other ESP goes. */
  tell(vtep: number, text: Uint8Array, place?: { readonly port: number; readonly address: string; readonly udpPort: number }): Sent[] {
    const sent: Sent[] = [];
    this.argument(concat(place === undefined ? new Uint8Array(16) : mappedAddress(place.address), text));
    this.#collect(this.exports.espTell(vtep, text.length, place?.port ?? 0, place?.udpPort ?? 0), sent, {});
    return sent;
  }

  /** Returns what the engine sends for a message of a handshake. */
  sendHandshake(datagram: Uint8Array, place: { readonly port: number; readonly address: string; readonly udpPort: number }): Sent[] {
    const sent: Sent[] = [];
    this.argument(concat(mappedAddress(place.address), datagram));
    this.#collect(this.exports.espSendHandshake(datagram.length, place.port, place.udpPort), sent, {});
    return sent;
  }

  /** Empties the regions of events, as the host does. */
  clearEspEvents(): void {
    for (const region of [ESP_EVENTS, UNKNOWN_SPIS]) this.view.setBigUint64(region, 8n, true);
  }

  #cipher(ring: number, count: number): number {
    if (this.cipher === undefined) throw new Error("the engine wants ciphers, and the test gave none");
    return this.cipher(this.view, ring, count);
  }

  #collect(count: number, sent: Sent[], options: RunOptions): void {
    const seals = this.exports.sealCount();
    if (seals !== 0) {
      if (this.#cipher(SEAL_OPS, seals) !== 0) throw new Error("an operation that seals did not succeed");
      this.exports.sealed();
    }
    let refused = 0;
    for (let i = 0; i < count; i++) {
      const descriptor = TX_RING + i * abi.TX_DESCRIPTOR_LENGTH;
      const one = this.#read(descriptor);
      if (one === undefined) continue;
      const errno = options.refuse?.(one) ?? 0;
      if (errno !== 0) {
        this.view.setUint16(descriptor + abi.TX_ERRNO, errno, true);
        refused++;
      } else {
        sent.push(one);
      }
    }
    if (refused !== 0) this.exports.settle(count);
  }

  #read(descriptor: number): Sent | undefined {
    const iovecs = this.view.getUint32(descriptor + abi.TX_IOVECS, true);
    if (iovecs === 0) return undefined;
    const first = this.view.getUint32(descriptor + abi.TX_IOVEC, true);
    const pieces: Uint8Array[] = [];
    for (let i = first; i < first + iovecs; i++) {
      const offset = this.view.getUint32(IOVECS + i * abi.IOVEC_LENGTH + abi.IOVEC_OFFSET, true);
      const length = this.view.getUint32(IOVECS + i * abi.IOVEC_LENGTH + abi.IOVEC_BYTES, true);
      if (offset + length > this.bytes.length) throw new Error(`iovec ${i} points outside the memory: ${offset} + ${length}`);
      pieces.push(this.bytes.subarray(offset, offset + length));
    }
    const bytes = concat(...pieces);
    const claimed = this.view.getUint32(descriptor + abi.TX_LENGTH, true);
    if (claimed !== bytes.length) throw new Error(`a descriptor claims ${claimed} bytes, its iovecs have ${bytes.length}`);
    const destination = this.view.getUint32(descriptor + abi.TX_DESTINATION, true);
    const segment = this.view.getUint32(descriptor + abi.TX_SEGMENT, true);
    const port = this.view.getUint16(descriptor + abi.TX_PORT, true);
    const isTap = destination === 0 && this.view.getUint8(PORTS + port * abi.PORT_LENGTH + abi.PORT_KIND) !== abi.PORT_MACHINE;
    const datagrams: Uint8Array[] = [];
    if (!isTap) {
      const step = segment === 0 ? bytes.length : segment;
      for (let at = 0; at < bytes.length; at += step) datagrams.push(bytes.subarray(at, at + step));
    }
    return {
      port,
      socket: this.view.getUint16(descriptor + abi.TX_SOCKET, true),
      bytes,
      vnet: isTap ? readVnet(bytes) : PLAIN,
      frame: isTap ? bytes.subarray(abi.VNET_HEADER_LENGTH) : new Uint8Array(0),
      segment,
      datagrams,
      destination: destination === 0 ? "" : Buffer.from(this.bytes.subarray(destination, destination + 16)).toString("hex"),
      destinationPort: this.view.getUint16(descriptor + abi.TX_DESTINATION_PORT, true),
      tos: this.view.getUint8(descriptor + abi.TX_TOS),
      packets: this.view.getUint16(descriptor + abi.TX_PACKETS, true),
    };
  }

  // ── counters ──

  counter(name: string): number {
    const index = COUNTER_NAMES.indexOf(name);
    if (index < 0) throw new Error(`no counter is called ${name}`);
    return Number(this.#counter(index));
  }

  /** The reasons with drops, for example { hairpin: 1 }. */
  drops(): Record<string, number> {
    const out: Record<string, number> = {};
    for (let reason = 0; reason < DROP_COUNT; reason++) {
      const value = this.#counter(DROP_BASE + reason);
      if (value !== 0n) out[DROP_NAMES[reason]!] = Number(value);
    }
    return out;
  }

  /** rx + cloned + originated - tx - drops. It is 0 unless packets were lost or duplicated. */
  lawDifference(): number {
    let dropped = 0n;
    for (let reason = 0; reason < DROP_COUNT; reason++) dropped += this.#counter(DROP_BASE + reason);
    const value = (name: string): bigint => this.#counter(COUNTER_NAMES.indexOf(name));
    return Number(value("rx") + value("cloned") + value("originated") - value("tx") - dropped);
  }

  portCounters(port: number): { rx: number; tx: number; txBytes: number; drops: number } {
    const at = (field: number): number => Number(this.view.getBigUint64(PORTS + port * abi.PORT_LENGTH + field, true));
    return { rx: at(abi.PORT_RX_PACKETS), tx: at(abi.PORT_TX_PACKETS), txBytes: at(abi.PORT_TX_BYTES), drops: at(abi.PORT_DROPS) };
  }

  #counter(index: number): bigint {
    return this.view.getBigUint64(COUNTERS + 8 * index, true);
  }
}

if (COUNTER_NAMES.length !== COUNTER_COUNT) throw new Error("COUNTER_NAMES and COUNTER_COUNT disagree");
if (DROP_NAMES.length !== DROP_COUNT) throw new Error("DROP_NAMES and DROP_COUNT disagree");

function done(answer: number): void {
  if (answer !== 0) throw new Error(`the engine refused a table entry: REFUSED code ${answer}`);
}

/** A MAC as the two numbers that calls take. */
export function macWords(text: string): [number, number] {
  const bytes = mac(text);
  const view = new DataView(bytes.buffer);
  return [view.getUint16(0), view.getUint32(2)];
}

function vnetBytes(header: VnetHeader): Uint8Array {
  const bytes = new Uint8Array(abi.VNET_HEADER_LENGTH);
  const view = new DataView(bytes.buffer);
  view.setUint8(0, header.flags);
  view.setUint8(1, header.gsoType);
  view.setUint16(2, header.headerLength, true);
  view.setUint16(4, header.gsoSize, true);
  view.setUint16(6, header.checksumStart, true);
  view.setUint16(8, header.checksumOffset, true);
  return bytes;
}

function readVnet(bytes: Uint8Array): VnetHeader {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return {
    flags: view.getUint8(0),
    gsoType: view.getUint8(1),
    headerLength: view.getUint16(2, true),
    gsoSize: view.getUint16(4, true),
    checksumStart: view.getUint16(6, true),
    checksumOffset: view.getUint16(8, true),
  };
}
