// ARP and neighbour discovery: answers for the stack's addresses, and finds the MACs of next hops. smoltcp's own asks for only one
// neighbour a second, and never reports that one is missing. Timers run only while a question is open.
import type { Clock, Timers } from "../base/clock.ts";
import { type Address, addressBytes } from "../net/address.ts";
import { composeFrame, ETHER_TYPE, fillChecksum, ICMP, isUnicast, type Packet, readAddress, sourceOf } from "./packets.ts";
import type { Routes } from "./routes.ts";

export const SOLICITATION = 135;
export const ADVERTISEMENT = 136;

const MOST_NEIGHBOURS = 1024;
const MOST_WAITING_BYTES = 1 << 20;
/** After this time, a MAC is still used, but also asked for again. */
const FRESH_MS = 30_000;
/** How long each question waits for its answer. Together they take three seconds, as in Linux. */
const WAITS_MS = [250, 750, 1000, 1000];
const BROADCAST = Buffer.alloc(6, 0xff);
/** Ethernet, IPv4, and the lengths of their addresses. */
const ARP_START = Buffer.from([0, 1, 8, 0, 6, 4]);
const ALL_NODES: Address = { family: 6, value: (0xff02n << 112n) | 1n };
const SOLICITED_NODES = (0xff02n << 112n) | 0x1ff000000n;

interface Neighbour {
  readonly address: Address;
  mac: Buffer | undefined;
  confirmedMs: number;
  waiting: Buffer[];
  /** Set while a question is open. */
  stopAsking: (() => void) | undefined;
}

export interface NeighboursOptions {
  readonly mac: Buffer;
  readonly isRouter: boolean;
  readonly clock: Clock;
  readonly timers: Timers;
  routes(): Routes;
  send(frame: Buffer): void;
  unreachable(address: Address): void;
}

const keyOf = ({ family, value }: Address): bigint => (family === 4 ? -value : value);
const multicastMac = (address: Address): Buffer => Buffer.from([0x33, 0x33, ...addressBytes(address).subarray(12)]);

/** Returns the MAC in an option of a solicitation or an advertisement. */
function macOption(message: Buffer, type: number): Buffer | undefined {
  for (let at = 24; at + 8 <= message.length && message[at + 1] !== 0; at += message[at + 1]! * 8) {
    if (message[at] === type) return message.subarray(at + 2, at + 8);
  }
  return undefined;
}

export class Neighbours {
  readonly #options: NeighboursOptions;
  readonly #known = new Map<bigint, Neighbour>();
  #waitingBytes = 0;

  constructor(options: NeighboursOptions) {
    this.#options = options;
  }

  /** Fills in the frames' Ethernet headers and sends them, as soon as the MAC is known. */
  send(nextHop: Address, frames: readonly Buffer[]): void {
    const neighbour = this.#known.get(keyOf(nextHop)) ?? this.#add(nextHop);
    for (const frame of frames) {
      if (neighbour.mac !== undefined) {
        this.#emit(neighbour.mac, ETHER_TYPE[nextHop.family], frame);
      } else if (this.#waitingBytes + frame.length <= MOST_WAITING_BYTES) {
        this.#waitingBytes += frame.length;
        neighbour.waiting.push(frame);
      }
    }
    const isStale = this.#options.clock.monotonicMs() - neighbour.confirmedMs > FRESH_MS;
    if (isStale && neighbour.stopAsking === undefined) this.#ask(neighbour, 0);
  }

  receiveArp(message: Buffer): void {
    if (message.length < 28 || !message.subarray(0, 6).equals(ARP_START)) return;
    const mac = message.subarray(8, 14);
    const sender = readAddress(4, message, 14);
    const target = readAddress(4, message, 24);
    const isQuestion = message.readUInt16BE(6) === 1 && this.#options.routes().isOwn(target);
    this.#learn(sender, mac, isQuestion);
    if (isQuestion) this.#sendArp(2, mac, target, sender);
  }

  /** Takes a solicitation or an advertisement whose checksum is right. */
  receiveDiscovery(packet: Packet, senderMac: Buffer): void {
    const message = packet.payload;
    if (packet.hopLimit !== 255 || message.length < 24 || message[1] !== 0) return;
    const target = readAddress(6, message, 8);
    if (message[0] === ADVERTISEMENT) {
      this.#learn(target, macOption(message, 2) ?? senderMac, false);
    } else if (this.#options.routes().isOwn(target)) {
      const source = sourceOf(packet);
      const mac = macOption(message, 1) ?? senderMac;
      const routerAndOverride = this.#options.isRouter ? 0xa0 : 0x20;
      this.#learn(source, mac, true);
      // Without a source, the sender checks whether the address is free.
      if (source.value === 0n) this.#sendDiscovery(ADVERTISEMENT, routerAndOverride, target, target, ALL_NODES, multicastMac(ALL_NODES));
      else this.#sendDiscovery(ADVERTISEMENT, routerAndOverride | 0x40, target, target, source, mac);
    }
  }

  close(): void {
    for (const neighbour of this.#known.values()) this.#remove(neighbour);
  }

  #add(address: Address): Neighbour {
    const [oldest] = this.#known.values();
    if (oldest !== undefined && this.#known.size >= MOST_NEIGHBOURS) this.#remove(oldest);
    const neighbour = { address, mac: undefined, confirmedMs: -Infinity, waiting: [], stopAsking: undefined };
    this.#known.set(keyOf(address), neighbour);
    return neighbour;
  }

  #remove(neighbour: Neighbour): void {
    this.#endQuestion(neighbour);
    this.#known.delete(keyOf(neighbour.address));
  }

  /** Returns the frames that have waited. */
  #endQuestion(neighbour: Neighbour): Buffer[] {
    neighbour.stopAsking?.();
    neighbour.stopAsking = undefined;
    for (const frame of neighbour.waiting) this.#waitingBytes -= frame.length;
    return neighbour.waiting.splice(0);
  }

  #learn(address: Address, mac: Buffer, mayAdd: boolean): void {
    if (mac[0]! & 1 || !isUnicast(address)) return;
    const neighbour = this.#known.get(keyOf(address)) ?? (mayAdd ? this.#add(address) : undefined);
    if (neighbour === undefined) return;
    neighbour.mac = Buffer.from(mac);
    neighbour.confirmedMs = this.#options.clock.monotonicMs();
    this.send(address, this.#endQuestion(neighbour));
  }

  #ask(neighbour: Neighbour, attempt: number): void {
    const { address } = neighbour;
    const waitMs = WAITS_MS[attempt];
    const source = this.#options.routes().sourceOnLink(address);
    if (waitMs === undefined || source === undefined) {
      this.#remove(neighbour);
      if (waitMs === undefined) this.#options.unreachable(address);
      return;
    }
    neighbour.stopAsking = this.#options.timers.after(waitMs, () => this.#ask(neighbour, attempt + 1));
    if (address.family === 4) {
      this.#sendArp(1, BROADCAST, source, address);
    } else {
      const group: Address = { family: 6, value: SOLICITED_NODES | (address.value & 0xffffffn) };
      this.#sendDiscovery(SOLICITATION, 0, address, source, group, multicastMac(group));
    }
  }

  #sendArp(operation: 1 | 2, mac: Buffer, sender: Address, target: Address): void {
    const frame = Buffer.alloc(42);
    frame.set(ARP_START, 14);
    frame[21] = operation;
    frame.set(this.#options.mac, 22);
    frame.set(addressBytes(sender), 28);
    if (operation === 2) frame.set(mac, 32);
    frame.set(addressBytes(target), 38);
    this.#emit(mac, ETHER_TYPE.arp, frame);
  }

  #sendDiscovery(type: number, flags: number, target: Address, source: Address, destination: Address, mac: Buffer): void {
    const option = [type === SOLICITATION ? 1 : 2, 1, ...this.#options.mac];
    const message = Buffer.from([type, 0, 0, 0, flags, 0, 0, 0, ...addressBytes(target), ...option]);
    const header = { source, destination, protocol: ICMP[6], hopLimit: 255 };
    fillChecksum(header, message);
    this.#emit(mac, ETHER_TYPE[6], composeFrame(header, message));
  }

  #emit(mac: Buffer, etherType: number, frame: Buffer): void {
    frame.set(mac, 0);
    frame.set(this.#options.mac, 6);
    frame.writeUInt16BE(etherType, 12);
    this.#options.send(frame);
  }
}
