// Who currently talks to whom: reads the data, each time with what has changed, and adds rates.

import type { Connection__Output } from "../api/generated/weft/v1/Connection.ts";
import type { ConnectionEnd__Output } from "../api/generated/weft/v1/ConnectionEnd.ts";
import type { Fault__Output } from "../api/generated/weft/v1/Fault.ts";
import { type Drop, Unanswered } from "./drops.ts";
import type { MapDoor, MapHistory, MapLine, MapProblem, Reading } from "./line.ts";

/** How long a line remains after its last connection, and how long a drop counts as current. */
export const RECENT_MS = 60_000;
/** A server on the internet may have thousands of clients per minute. */
const LEFT_MAX = 1000;

export type End = ConnectionEnd__Output;

export interface Flow {
  connection: Connection__Output;
  /** Bytes per second, from the client and from the server. */
  up: number;
  down: number;
  bytes: number;
}

export type Fault = Fault__Output;

export class Traffic {
  readonly ends = new Map<number, End>();
  readonly flows = new Map<number, Flow>();
  readonly drops = new Map<number, Drop>();
  readonly unanswered = new Unanswered();
  faults: readonly Fault[] = [];
  problems: readonly MapProblem[] = [];
  /** Undefined: there are no domains. */
  door: MapDoor | undefined;
  host = "";
  isCluster = false;
  /** "7d": there are no connections, but only the history of that period. Empty: it is live. */
  period = "";
  /** Undefined: the daemon keeps none. */
  history: MapHistory | undefined;
  /** The registered domain of each server's name. */
  readonly domainOf = new Map<string, string>();
  /** Hosts of the cluster that currently report nothing. */
  missingHosts: Reading["missingHosts"] = [];
  /** Whose traffic Weft can't see, and why. */
  unseen: readonly string[] = [];
  /** When the last reading was made, by the host's clock. */
  atMs = 0;
  /** What the last reading left out. */
  unlistedDrops = 0;
  unlistedConnections = 0;
  /** External ends without connections, by the time of the last one. Their lines stay for a moment. */
  readonly #left = new Map<number, number>();
  /** Connections that have sent something since the last reading. */
  #busy = new Set<Flow>();
  #next = new Set<Flow>();
  /** Ended connections are shown once more, with their last bytes. */
  #ended: number[] = [];
  #endedBefore: number[] = [];

  /** Applies one line, and reports whether it completes a reading. */
  take({ host, cluster = false, period = "", faults, problems, door, history, domainOf = [], reading }: MapLine): boolean {
    if (host !== undefined) [this.host, this.isCluster, this.period] = [host, cluster, period];
    if (door !== undefined) this.door = door.domains.length > 0 ? door : undefined;
    this.faults = faults ?? this.faults;
    this.problems = problems ?? this.problems;
    this.history = history ?? this.history;
    for (const [name, domain] of domainOf) this.domainOf.set(name, domain);
    return reading !== undefined && this.apply(reading);
  }

  /** Applies one message, and reports whether the reading is complete. */
  apply(reading: Reading): boolean {
    const seconds = this.atMs === 0 ? 0 : Math.max(0.2, (Date.parse(reading.at) - this.atMs) / 1000);
    for (const end of reading.ends) this.ends.set(end.number, end);
    const atMs = Date.parse(reading.at);
    for (const one of reading.connections) {
      this.#count(one, seconds);
      this.unanswered.take(one, atMs);
    }
    for (const one of reading.drops)
      this.drops.set(one.number, {
        ...one,
        reason: one.diagnosis?.cause ?? one.reason,
        text: one.diagnosis?.text ?? one.text,
        count: Number(one.packets),
        unit: "packet",
        lastMs: Date.parse(one.lastAt),
      });
    if (reading.more) return false;
    this.#finish(reading);
    return true;
  }

  /** Sentences on what isn't shown. */
  gaps(): string[] {
    return [
      ...this.missingHosts.map(({ name, reason }) => `host ${name} is missing: ${reason}`),
      ...(this.period === "" ? this.unseen : []),
      ...(this.history?.limits ?? []),
      ...(this.unlistedDrops > 0 ? [`${this.unlistedDrops} more packets were dropped, too many to list`] : []),
      ...(this.unlistedConnections > 0 ? [`${this.unlistedConnections} connections are missing, because there were too many`] : []),
    ];
  }

  #count(connection: Connection__Output, readingSeconds: number): void {
    // Each host has its own interval between two readings.
    const seconds = readingSeconds === 0 || connection.intervalMs === 0 ? readingSeconds : connection.intervalMs / 1000;
    const id = Number(connection.number);
    const [up, down] = [Number(connection.clientBytes), Number(connection.serverBytes)];
    let flow = this.flows.get(id);
    if (flow === undefined) {
      flow = { connection, up: 0, down: 0, bytes: 0 };
      this.flows.set(id, flow);
      if (seconds > 0) [flow.up, flow.down] = [up / seconds, down / seconds];
    } else if (seconds > 0) {
      const { clientBytes, serverBytes } = flow.connection;
      [flow.up, flow.down] = [(up - Number(clientBytes)) / seconds, (down - Number(serverBytes)) / seconds];
    }
    flow.connection = connection;
    flow.bytes = up + down;
    this.#next.add(flow);
    this.#busy.delete(flow);
    if (connection.ended) this.#ended.push(id);
  }

  #finish({ at, goneEnds, missingHosts, unseen, unlistedDrops, unlistedConnections }: Reading): void {
    for (const number of this.#endedBefore) this.flows.delete(number);
    this.#endedBefore = this.#ended;
    this.#ended = [];
    // Anything missing from a reading has sent nothing since the last one.
    for (const flow of this.#busy) flow.up = flow.down = 0;
    this.#busy = this.#next;
    this.#next = new Set();
    this.#forgetEnds(goneEnds, Date.parse(at));
    for (const [number, { from, to }] of this.drops)
      if (!this.ends.has(from) || (to !== 0 && !this.ends.has(to))) this.drops.delete(number);
    for (const [number, { connection }] of this.flows)
      if (!this.ends.has(connection.client) || !this.ends.has(connection.server)) this.flows.delete(number);
    this.atMs = Date.parse(at);
    this.missingHosts = missingHosts;
    this.unseen = unseen ?? [];
    this.unlistedDrops = Number(unlistedDrops);
    this.unlistedConnections = Number(unlistedConnections);
  }

  #forgetEnds(gone: readonly number[], atMs: number): void {
    for (const number of gone) {
      if (this.ends.get(number)?.kind === "outside") this.#left.set(number, atMs);
      else this.ends.delete(number);
    }
    for (const [number, leftMs] of this.#left) {
      if (atMs - leftMs <= RECENT_MS && this.#left.size <= LEFT_MAX) break; // the others left later
      this.#left.delete(number);
      this.ends.delete(number);
    }
  }
}
