// Follows the connections of one host of the cluster, until it is stopped. A host that can't be reached, falls silent or doesn't know the
// call is tried again and again, so it comes back by itself.
import { setTimeout as wait } from "node:timers/promises";
import { unavailable } from "../../base/errors.ts";
import type { CalledHost } from "../../cluster/admin.ts";
import type { FollowConnectionsResponse__Output } from "../generated/weft/v1/FollowConnectionsResponse.ts";
import type { Merger } from "./merger.ts";

/** A host takes a reading every second. If nothing comes for this long, the connection to it may be broken. */
const SILENT_MS = 5000;
const AGAIN_MS = 2000;
/** How many readings wait for a slow client. Further readings wait on their host, which merges them. */
const AHEAD_MAX = 3;

const OUT_OF_REACH =
  "it is behind a NAT or a firewall that blocks incoming connections, so only `weft connections` on the host itself shows them";

/** Connects to a host. The stream ends with an error, or when the signal aborts. */
export type Listen = (signal: AbortSignal) => AsyncIterable<FollowConnectionsResponse__Output>;

export class Follower {
  readonly host: CalledHost;
  readonly #listen: Listen;
  readonly #merger: Merger;
  readonly #heard: () => void;
  readonly #stop = new AbortController();
  #attempt = new AbortController();
  #resume = (): void => {};
  /** How many readings of this host the next list contains. */
  readings = 0;
  /** Why nothing arrives; null: something does, or nothing is known yet. */
  lastError: string | null = null;
  /** The references that the host doesn't know. Null: it hasn't answered yet. */
  unknown: readonly string[] | null = null;
  /** Whether the next list waits for this host. */
  isAwaited: boolean;

  /** `heard`: called after each reading and each failure. */
  constructor(host: CalledHost, listen: Listen, merger: Merger, heard: () => void) {
    this.host = host;
    this.#listen = listen;
    this.#merger = merger;
    this.#heard = heard;
    this.isAwaited = !host.isAway;
    if (host.isSelf || host.place !== null) void this.#follow();
    else this.lastError = OUT_OF_REACH;
  }

  /** The list contains what was received. */
  listed(): void {
    // A host that was late is named, and awaited again once it answers.
    this.isAwaited = this.readings > 0;
    this.readings = 0;
    this.#resume();
  }

  stop(): void {
    this.#stop.abort();
    this.#attempt.abort();
    this.#resume();
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await this.#hear().catch((error: Error) => {
        this.lastError = error.message;
      });
      await this.#merger.ready;
      // Once it is stopped, another follower may connect to the same host.
      if (!signal.aborted) this.#merger.lose(this.host);
      this.#heard();
      await wait(AGAIN_MS, undefined, { signal }).catch(() => {});
    }
  }

  async #hear(): Promise<void> {
    const attempt = new AbortController();
    this.#attempt = attempt;
    const watchdog = (): NodeJS.Timeout => setTimeout(() => attempt.abort(), SILENT_MS);
    let silence = watchdog();
    try {
      for await (const { news, unknown } of this.#listen(attempt.signal)) {
        clearTimeout(silence);
        await this.#merger.ready;
        if (this.#stop.signal.aborted) return;
        this.#merger.take(this.host, news!, Date.now());
        this.unknown = unknown;
        if (!news!.more) {
          this.readings++;
          this.lastError = null;
          this.#heard();
          if (this.readings >= AHEAD_MAX) await this.#nextList();
        }
        silence = watchdog();
      }
    } finally {
      clearTimeout(silence);
    }
    const seconds = SILENT_MS / 1000;
    throw unavailable(`it has sent nothing for ${seconds} s: check that it is running, and that firewalls allow TCP to ${this.host.place}`);
  }

  #nextList(): Promise<void> {
    return new Promise((done) => {
      this.#resume = done;
    });
  }
}
