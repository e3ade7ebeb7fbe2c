// Finds the MACs of next hops, by ARP and neighbour discovery. smoltcp's own cache asks for only one neighbour a second, and never reports
// that one is missing. Timers run only while a question is open.
import type { Clock, Timers } from "../base/clock.ts";
import { type Address, addressBytes, isUnicast } from "../net/address.ts";
import { questionFrame } from "../net/neighbour-messages.ts";
import { ETHER_TYPE, fillEthernet } from "../net/packets.ts";
import type { Routes } from "./routes.ts";

const MOST_NEIGHBOURS = 1024;
const MOST_WAITING_BYTES = 1 << 20;
/** After this time, a MAC is still used, but also asked for again. */
const FRESH_MS = 30_000;
/** How long each question waits for its answer. Together they take three seconds, as in Linux. */
const WAITS_MS = [250, 750, 1000, 1000];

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
  readonly clock: Clock;
  readonly timers: Timers;
  routes(): Routes;
  send(frame: Buffer): void;
  unreachable(address: Address): void;
}

const keyOf = ({ family, value }: Address): bigint => (family === 4 ? -value : value);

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
        this.#options.send(fillEthernet(frame, neighbour.mac, this.#options.mac, ETHER_TYPE[nextHop.family]));
      } else if (this.#waitingBytes + frame.length <= MOST_WAITING_BYTES) {
        this.#waitingBytes += frame.length;
        neighbour.waiting.push(frame);
      }
    }
    const isStale = this.#options.clock.monotonicMs() - neighbour.confirmedMs > FRESH_MS;
    if (isStale && neighbour.stopAsking === undefined) this.#ask(neighbour, 0);
  }

  /** Without `mayAdd`, it only corrects a neighbour that the stack has used. */
  learn(address: Address, mac: Buffer, mayAdd: boolean): void {
    if (mac[0]! & 1 || !isUnicast(address)) return;
    const neighbour = this.#known.get(keyOf(address)) ?? (mayAdd ? this.#add(address) : undefined);
    if (neighbour === undefined) return;
    neighbour.mac = Buffer.from(mac);
    neighbour.confirmedMs = this.#options.clock.monotonicMs();
    this.send(address, this.#endQuestion(neighbour));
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
    this.#options.send(questionFrame(this.#options.mac, addressBytes(source), addressBytes(address)));
  }
}
