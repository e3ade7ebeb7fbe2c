// Everything of a stack below TCP and UDP: Ethernet, IP, fragments, ping, ICMP errors and the MTUs of paths. Frames come in, and whole
// packets go to the handlers. smoltcp ignores ICMP errors for TCP, so they are read here.
import type { Clock, Timers } from "../base/clock.ts";
import { type Address, type Family, formatAddress } from "../net/address.ts";
import { type NeighbourMessage, readNeighbourMessage } from "../net/neighbour-messages.ts";
import {
  destinationOf,
  ETHER_TYPE,
  ETHERNET_BYTES,
  familyOf,
  fillChecksum,
  type Header,
  hasValidChecksum,
  hasValidHeader,
  ICMP,
  type Packet,
  packetOf,
  parsePacket,
  readAddress,
  replyHeader,
  sourceOf,
  TCP,
  UDP,
} from "../net/packets.ts";
import { answerNeighbour, answerPing, type Station } from "../net/responder.ts";
import type { Errno } from "./errors.ts";
import { framesOf, Reassembly } from "./fragments.ts";
import type { Frame } from "./frame.ts";
import { Neighbours } from "./neighbours.ts";
import type { Routes } from "./routes.ts";
import type { Flow } from "./segments.ts";

export const SMALLEST_MTU_BYTES = { 4: 576, 6: 1280 } as const;
const MOST_PATHS = 1024;
const PATH_LIFETIME_MS = 600_000;
const UNREACHABLE = { 4: 3, 6: 1 } as const;
const PORT_UNREACHABLE = { 4: 3, 6: 4 } as const;
const TIME_EXCEEDED = { 4: 11, 6: 3 } as const;
/** By the code of "destination unreachable". The others mean EHOSTUNREACH. */
const ERRNOS: Record<Family, Record<number, Errno>> = {
  4: { 0: "ENETUNREACH", 2: "ECONNREFUSED", 3: "ECONNREFUSED", 6: "ENETUNREACH", 9: "ENETUNREACH", 11: "ENETUNREACH" },
  6: { 0: "ENETUNREACH", 4: "ECONNREFUSED" },
};

/** The code "administratively prohibited", with which the engine refuses a connection. */
const PROHIBITED = { 4: 13, 6: 1 } as const;

/** The packet of this stack that an ICMP error is about. */
export interface Quote {
  readonly protocol: number;
  readonly flow: Flow;
  /** For TCP. */
  readonly seq: number;
}

export interface LinkOptions {
  readonly mac: Buffer;
  readonly isRouter: boolean;
  readonly hasTso: boolean;
  readonly clock: Clock;
  readonly timers: Timers;
  send(frame: Buffer): void;
  /** Takes a frame that the stack has sent to itself. */
  loopBack(frame: Buffer): void;
  /** These get packets with a whole header, to any destination. Their checksums aren't verified yet. */
  tcp(packet: Packet): void;
  udp(packet: Packet): void;
  /** Reports whether the stack may have sent this packet. */
  hasSent(quote: Quote): boolean;
  refused(quote: Quote, code: Errno, reason?: string): void;
  unreachable(nextHop: Address): void;
}

export class Link {
  routes: Routes;
  mtuBytes: number;
  readonly neighbours: Neighbours;
  readonly #options: LinkOptions;
  readonly #station: Station;
  readonly #reassembly: Reassembly;
  /** Destinations whose path has a smaller MTU than the link. */
  readonly #paths = new Map<string, { readonly mtuBytes: number; readonly learnedMs: number }>();

  constructor(routes: Routes, mtuBytes: number, options: LinkOptions) {
    this.routes = routes;
    this.mtuBytes = mtuBytes;
    this.#options = options;
    this.#station = { mac: options.mac, isRouter: options.isRouter, has: (address) => this.routes.isOwn(readAddress(address)) };
    this.neighbours = new Neighbours({ ...options, routes: () => this.routes });
    this.#reassembly = new Reassembly(options.clock);
  }

  get hasTso(): boolean {
    return this.#options.hasTso;
  }

  receive(frame: Frame): void {
    if (frame.length < ETHERNET_BYTES) return;
    const { mac } = this.#options;
    const isMulticast = (frame[0]! & 1) === 1;
    if (!isMulticast && (frame.readUInt32BE(2) !== mac.readUInt32BE(2) || frame.readUInt16BE(0) !== mac.readUInt16BE(0))) return;
    const part = packetOf(frame);
    if (part === undefined) this.#receiveNeighbour(readNeighbourMessage(frame, undefined));
    if (part === undefined || !hasValidHeader(part)) return;
    const packet = isMulticast ? part : this.#reassembly.add(part);
    if (packet === undefined || packet.fragment !== undefined || packet.payload.length < 8) return;
    if (frame.segmentBytes !== undefined && packet === part) (packet.payload as Frame).segmentBytes = frame.segmentBytes;
    if (packet.protocol === ICMP[packet.family]) this.#receiveIcmp(frame, packet);
    else if (isMulticast) return;
    else if (packet.protocol === TCP && packet.payload.length >= 20) this.#options.tcp(packet);
    else if (packet.protocol === UDP) this.#options.udp(packet);
  }

  /** Reports whether the stack may answer this packet. A router ends traffic to any host. */
  accepts(packet: Packet): boolean {
    return this.routes.nextHop(sourceOf(packet)) !== undefined && this.maySendFrom(destinationOf(packet));
  }

  maySendFrom(source: Address): boolean {
    return this.#options.isRouter ? this.routes.isHost(source) : this.routes.isOwn(source);
  }

  mtuTo(destination: Address): number {
    const path = this.#paths.size === 0 ? undefined : this.#paths.get(formatAddress(destination));
    const isValid = path !== undefined && this.#options.clock.monotonicMs() - path.learnedMs < PATH_LIFETIME_MS;
    return isValid ? Math.min(path.mtuBytes, this.mtuBytes) : this.mtuBytes;
  }

  /** Sends a payload of TCP, UDP or ICMP, whose checksum it fills in. Reports whether there is a route. */
  send(header: Header, payload: Buffer): boolean {
    fillChecksum(header, payload);
    const destination = readAddress(header.destination);
    return this.sendFrames(readAddress(header.source), destination, framesOf(header, payload, this.mtuTo(destination)));
  }

  /** Sends complete IP packets. Reports whether there is a route. Without one they are lost, and TCP sends them again later. */
  sendFrames(source: Address, destination: Address, frames: readonly Buffer[]): boolean {
    const nextHop = this.routes.nextHop(destination);
    if (nextHop === undefined || !this.maySendFrom(source)) return false;
    if (!this.routes.isOwn(destination)) {
      this.neighbours.send(nextHop, frames);
      return true;
    }
    for (const frame of frames) {
      frame.set(this.#options.mac, 0);
      frame.writeUInt16BE(ETHER_TYPE[destination.family], 12);
      this.#options.loopBack(frame);
    }
    return true;
  }

  /** Answers a packet with "port unreachable". */
  refuse(packet: Packet): void {
    const { family } = packet;
    const start = Buffer.from([UNREACHABLE[family], PORT_UNREACHABLE[family], 0, 0, 0, 0, 0, 0]);
    this.send(replyHeader(packet, ICMP[family]), Buffer.concat([start, packet.bytes.subarray(0, 128)]));
  }

  close(): void {
    this.neighbours.close();
  }

  #receiveNeighbour(message: NeighbourMessage | undefined): void {
    if (message === undefined) return;
    const answer = answerNeighbour(message, this.#station);
    // A solicitation for another station changes no entry (RFC 4861 section 7.2.3).
    if (answer === undefined && message.isQuestion && familyOf(message.target) === 6) return;
    this.neighbours.learn(readAddress(message.sender), message.senderMac, answer !== undefined);
    if (answer !== undefined) this.#options.send(answer);
  }

  #receiveIcmp(frame: Buffer, packet: Packet): void {
    if (!hasValidChecksum(packet)) return;
    this.#receiveNeighbour(readNeighbourMessage(frame, packet));
    this.#receiveError(packet);
    const echo = answerPing(packet, this.#station);
    if (echo !== undefined) this.send(replyHeader(packet, packet.protocol), echo);
  }

  #receiveError({ family, payload }: Packet): void {
    const [type, code = 0] = payload;
    const isTooBig = family === 4 ? type === UNREACHABLE[4] && code === 4 : type === 2;
    if (!isTooBig && type !== UNREACHABLE[family] && type !== TIME_EXCEEDED[family]) return;
    const sent = parsePacket(family, payload.subarray(8), true);
    if (sent === undefined || sent.payload.length < 8 || (sent.fragment?.offset ?? 0) !== 0) return;
    const flow = {
      local: sourceOf(sent),
      localPort: sent.payload.readUInt16BE(0),
      remote: destinationOf(sent),
      remotePort: sent.payload.readUInt16BE(2),
    };
    const quote = { protocol: sent.protocol, flow, seq: sent.payload.readInt32BE(4) };
    if (!this.#options.hasSent(quote)) return;
    if (isTooBig) this.#learnMtu(flow.remote, family === 4 ? payload.readUInt16BE(6) : payload.readUInt32BE(4));
    else if (type === UNREACHABLE[family] && code === PROHIBITED[family])
      this.#options.refused(quote, "EHOSTUNREACH", "an allowlist, a policy, a firewall or an injected fault forbids the connection");
    else this.#options.refused(quote, (type === UNREACHABLE[family] ? ERRNOS[family][code] : undefined) ?? "EHOSTUNREACH");
  }

  #learnMtu(destination: Address, reportedBytes: number): void {
    const mtuBytes = Math.max(reportedBytes, SMALLEST_MTU_BYTES[destination.family]);
    if (mtuBytes >= this.mtuTo(destination)) return;
    const key = formatAddress(destination);
    this.#paths.delete(key);
    const [oldest] = this.#paths.keys();
    if (oldest !== undefined && this.#paths.size >= MOST_PATHS) this.#paths.delete(oldest);
    this.#paths.set(key, { mtuBytes, learnedMs: this.#options.clock.monotonicMs() });
  }
}
