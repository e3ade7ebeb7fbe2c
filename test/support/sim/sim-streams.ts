// The TCP streams between the hosts of key-world.ts. A host's number is its place in the order of creation, from 1.
import { streamAddress } from "../../../src/net/stream-address.ts";
import type { SimHost, World } from "./key-world.ts";

export const LEASE_MS = 60_000;

export class SimStreams {
  /** Whether a connection can be made, and keeps working. */
  connects: (from: SimHost, to: SimHost) => boolean = (_, to) => !this.#world.routers.has(to.address);
  /** How many connections were made. */
  opened = 0;
  readonly #world: World;
  #open: { readonly from: SimHost; readonly to: SimHost; readyMs: number; neededMs: number }[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  numberOf(host: SimHost): number {
    return [...this.#world.hosts.values()].indexOf(host) + 1;
  }

  #between(one: SimHost, other: SimHost | undefined) {
    this.#open = this.#open.filter(({ from, to, neededMs }) => this.connects(from, to) && this.#world.nowMs - neededMs < LEASE_MS);
    return this.#open.find(({ from, to }) => (from === one && to === other) || (from === other && to === one));
  }

  isOpen(one: SimHost, other: SimHost): boolean {
    return this.#between(one, other) !== undefined;
  }

  /** A host that has to ask for the connection loses what it sends in that second. */
  need(host: SimHost, member: number): void {
    const other = [...this.#world.hosts.values()][member - 1]!;
    const { nowMs } = this.#world;
    const known = this.#between(host, other);
    if (known !== undefined) known.neededMs = nowMs;
    if (known?.from === host) known.readyMs = nowMs;
    if (known !== undefined || other.keys === null || !(this.connects(host, other) || this.connects(other, host))) return;
    const ends = this.connects(host, other) ? { from: host, to: other, readyMs: nowMs } : { from: other, to: host, readyMs: nowMs + 1 };
    this.#open.push({ ...ends, neededMs: nowMs });
    this.opened++;
  }

  /** The host that gets what this one sends to the address. */
  endAt(host: SimHost, address: string): SimHost | undefined {
    const other = [...this.#world.hosts.values()].find((one) => streamAddress(this.numberOf(one)).address === address);
    const stream = this.#between(host, other);
    return stream !== undefined && stream.readyMs <= this.#world.nowMs ? other : undefined;
  }

  close(host: SimHost): void {
    this.#open = this.#open.filter(({ from, to }) => from !== host && to !== host);
  }
}
