// A host's session with a manager: its copy of the rows follows the manager's, and its requests go there. If the manager falls silent, the
// session moves to another one. In the meantime, the copy stays in force.
//
//   joining ─ first batch ─> following ⇄ cut-off        a manager says that the host was removed ─> removed
import { backOff } from "../../base/backoff.ts";
import { pause, type Timers, within } from "../../base/clock.ts";
import { unavailable, WeftError } from "../../base/errors.ts";
import { linkedController, onAbort, race, unlessAborted } from "../../base/waiting.ts";
import { NO_MANAGER } from "../../diagnostics/sentences.ts";
import { isUnknownHost } from "../manager/nodes.ts";
import { type Batch, type FollowRequest, type ManagerLink, SILENCE_MS } from "../protocol.ts";
import type { Replica, ReplicaChanges } from "../replica.ts";
import { expired } from "../short-lived.ts";
import type { Connection } from "../wire.ts";
import { type LostRow, lostRows, olderList } from "./lost-rows.ts";

export interface SessionOptions {
  readonly replica: Replica;
  /** Where managers can be reached, the preferred place first: "192.0.2.1:7946". */
  readonly managers: () => readonly string[];
  /** Reports whether a place in `managers` is only this host's old one. That nothing answers there says nothing about the managers. */
  readonly isGuess?: (place: string) => boolean;
  readonly connect: (manager: string) => Promise<Connection>;
  /** This host's current description. */
  readonly describe: () => Omit<FollowRequest, "store" | "revision" | "isWhole" | "wantsPart" | "part">;
  /** Throws if this host mustn't follow the manager that has sent this first batch. */
  readonly check: (manager: string, batch: Batch) => void;
  /** Called after each applied batch. */
  readonly applied: (batch: Batch, changes: ReplicaChanges) => void;
  /** Called when a manager has sent everything that the copy lacked. */
  readonly connected: () => void;
  /** Called when none of the managers accepts this host. Others may be found before they are tried again. */
  readonly lost: () => Promise<void>;
  /**
   * Reports whether the manager's rows are older than this host's copy, or can't be compared with it. Such a manager may not know this
   * host, which doesn't mean that the host was removed.
   */
  readonly isOutdated: (manager: string) => Promise<boolean>;
  /** Called when a manager reports that this host was removed from the cluster. */
  readonly removed: () => void;
  /** Called whenever a manager reports that this machine needs an administrator's command to be this host. */
  readonly held?: () => void;
  /** Managers keep no record of removed short-lived hosts. So such a host is removed as soon as they don't know it. */
  readonly isShortLived?: boolean;
  readonly nowIso: () => string;
  readonly timers: Timers;
  readonly random: () => number;
  readonly log: (level: "info" | "warn", message: string, fields: Readonly<Record<string, unknown>>) => void;
}

export type SessionState = "joining" | "following" | "cut-off" | "removed";

const RETRY_FIRST_MS = 200;
/**
 * The longest pause between two attempts, each of which costs TLS connections. From 500 hosts on, a manager that comes back gets a hundred
 * sessions a second.
 */
const retryLastMs = (hosts: number): number => Math.max(500, Math.min(5000, 100 * hosts), 10 * hosts);
const IMPATIENT_MS = 1000;
const LAST_ANSWERS_MS = 1000;
/** How long a request waits for a manager while the session is moving to another. */
const PATIENCE_MS = 5000;

export class Session {
  readonly #options: SessionOptions;
  readonly #ended = new AbortController();
  #following: AbortController | null = null;
  /** Ends the wait for the next attempt. */
  #hurry = new AbortController();
  #connection: Connection | null = null;
  /** Ends the wait of each request that needs a manager. */
  readonly #waiting = new Set<() => void>();
  #running: Promise<void> | null = null;
  /** Why each manager was last left, so that the log reports it only once. */
  readonly #reasons = new Map<string, string>();
  /** What is missing from the rows of the manager that was asked last. */
  #lost: readonly LostRow[] = [];
  /** Requests that aren't answered yet, each with the function that gives it up. */
  readonly #calls = new Map<Promise<unknown>, (reason: WeftError) => void>();
  /** Whether this host has asked to be removed, and won't look for a manager again. */
  #isLeaving = false;
  state: SessionState = "joining";
  /** The manager that this host follows or is about to follow; empty: none. */
  #tried = "";
  /** The manager that this host follows, as written in `managers`; empty: none. */
  follows = "";
  /** When a manager last confirmed the copy, in this session or the one before it; empty: not since the daemon started. */
  currentAt = "";
  /** Whether a manager has confirmed the copy in this session. */
  isConfirmed = false;
  /** Why this host left the last manager; null: it didn't. */
  lastError: WeftError | null = null;
  #lastErrorFrom = "";

  constructor(options: SessionOptions) {
    this.#options = options;
    if (options.replica.store !== "") this.state = "cut-off";
  }

  start(): void {
    this.#running ??= this.#run();
  }

  /** Leaves the manager that this host follows for another. */
  leaveManager(): void {
    this.#following?.abort();
  }

  /** Tries all managers again immediately, because one of them is at these places, which come first in `managers` from now on. */
  seekManager(places: readonly string[]): void {
    if (places.includes(this.#tried)) return;
    this.#hurry.abort();
    this.leaveManager();
  }

  /** Asks the manager to remove this host, as the last request of the session. */
  async leave(): Promise<void> {
    await this.call((link) => {
      // Until now, the session may have had to try several managers.
      this.#isLeaving = true;
      return link.leave();
    });
  }

  async stop(): Promise<void> {
    this.#ended.abort();
    this.#connection?.close();
    for (const go of [...this.#waiting]) go();
    await this.#running;
    // After a change of this host's address no answer will come, and the next session has to wait for this one.
    await this.#lastAnswers();
    for (const giveUp of this.#calls.values()) giveUp(unavailable("this host's connection to the manager has ended: try again"));
  }

  async #lastAnswers(): Promise<void> {
    if (this.#calls.size > 0) await within(this.#options.timers, LAST_ANSWERS_MS, Promise.allSettled(this.#calls.keys()));
  }

  /** Makes a request to the manager. Rejects with UNAVAILABLE if none can be reached. */
  async call<T>(request: (link: ManagerLink) => Promise<T>): Promise<T> {
    if (this.#connection === null && !this.#isRemoved && !this.#ended.signal.aborted) await this.#nextConnection();
    if (this.#connection === null) throw this.#isRemoved ? this.lastError! : this.#unreachable();
    const call = request(this.#connection);
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#calls.set(call, reject);
        call.then(resolve, reject);
      });
    } finally {
      this.#calls.delete(call);
    }
  }

  /** Whether this host and the last manager can't work together. `lastError` has the remedy. */
  get isRefused(): boolean {
    return this.lastError?.code === "FORBIDDEN";
  }

  get #isRemoved(): boolean {
    return this.state === "removed";
  }

  #nextConnection(): Promise<void> {
    return new Promise((resolve) => {
      const go = (): void => {
        this.#waiting.delete(go);
        cancel();
        resolve();
      };
      const cancel = this.#options.timers.after(PATIENCE_MS, go);
      this.#waiting.add(go);
    });
  }

  #unreachable(): WeftError {
    const all = this.#options.managers();
    const known = all.filter((place) => !this.#options.isGuess?.(place));
    const names = (known.length > 0 ? known : all).join(", ");
    const since = this.currentAt === "" ? "" : ` since ${this.currentAt}`;
    const reason = this.lastError === null ? "" : ` (${this.lastError.message})`;
    if (this.isRefused) return unavailable(`${NO_MANAGER}${since}${reason}`);
    return unavailable(`${NO_MANAGER}${since}${reason}: check that one of ${names} is running, and that this host reaches it over TCP`);
  }

  async #run(): Promise<void> {
    const { random, managers } = this.#options;
    const { signal } = this.#ended;
    let retryMs = RETRY_FIRST_MS;
    while (!signal.aborted) {
      for (const manager of managers()) {
        if (signal.aborted) return;
        if (this.#hurry.signal.aborted) break;
        const wasFollowing = this.state === "following";
        try {
          await this.#follow(manager);
        } catch (thrown) {
          if (signal.aborted || this.#isLeaving) return;
          const error = this.#hasExpired(thrown) ? expired() : thrown;
          if (this.state === "following") {
            this.state = "cut-off";
            retryMs = RETRY_FIRST_MS;
          }
          const isStranger = isRemoval(error) && this.state !== "removed" && (await this.#options.isOutdated(manager));
          this.#explain(isStranger ? unavailable(`${manager} doesn't know this host yet`) : (error as Error), manager, wasFollowing);
        } finally {
          this.#connection = null;
          this.#tried = "";
          this.follows = "";
        }
      }
      const over = linkedController(signal, this.#hurry.signal);
      if (!over.signal.aborted) await unlessAborted(this.#options.lost(), over.signal);
      // Hosts that lost a manager don't all return at the same time.
      await this.#rest(retryMs * (0.5 + random()), over.signal);
      over.abort();
      if (this.#hurry.signal.aborted) this.#hurry = new AbortController();
      retryMs = backOff(retryMs, retryLastMs(this.#options.replica.nodes.size));
    }
  }

  #hasExpired(error: unknown): boolean {
    return this.#options.isShortLived === true && this.#options.replica.store !== "" && isUnknownHost(error);
  }

  /** Waits for the next attempt, but only briefly while a request waits for a manager. */
  async #rest(ms: number, over: AbortSignal): Promise<void> {
    for (let leftMs = ms; leftMs > 0 && !over.aborted; leftMs -= IMPATIENT_MS) {
      await pause(this.#options.timers, Math.min(leftMs, IMPATIENT_MS), over);
      if (this.#waiting.size > 0) return;
    }
  }

  /** A host that was removed stays so until a manager accepts it again, as a manager whose rows were restored may do. */
  #explain(error: Error, manager: string, wasFollowing: boolean): void {
    const { log, removed, held } = this.#options;
    if (error instanceof WeftError && error.code === "ALREADY_EXISTS") held?.();
    const isRemoved = isRemoval(error);
    if (this.state === "removed" && !isRemoved) return;
    const isNew = this.#reasons.get(manager) !== error.message;
    this.#reasons.set(manager, error.message);
    if (isUnavailable(error) && this.#options.isGuess?.(manager)) {
      if (isNew) log("info", "no manager accepts this host at its old address", { place: manager, error: error.message });
      return;
    }
    // A refusal has the remedy, so it outweighs that other managers only stand by.
    if (!this.isRefused || !isUnavailable(error) || manager === this.#lastErrorFrom) {
      this.lastError = error instanceof WeftError ? error : unavailable(error.message);
      this.#lastErrorFrom = manager;
    }
    if (isRemoved && this.state !== "removed") {
      this.state = "removed";
      for (const go of [...this.#waiting]) go();
      removed();
    }
    if (isNew || wasFollowing) log("warn", "the manager is lost", { manager, error: error.message });
  }

  /** Follows until the manager fails or is silent, and throws the reason. */
  async #follow(manager: string): Promise<never> {
    const { replica, connect, describe, check, applied, connected, nowIso, timers, log } = this.#options;
    const over = new AbortController();
    this.#following = over;
    this.#tried = manager;
    const connection = await connect(manager);
    const detach = onAbort(this.#ended.signal, () => over.abort());
    try {
      const { store, revision } = replica;
      const part = replica.part && [...replica.part];
      const request = {
        store,
        revision,
        isWhole: replica.isWhole,
        wantsPart: true,
        part,
        missing: this.#lost.map(({ key }) => key),
        ...describe(),
      };
      const batches = connection.follow(request, over.signal)[Symbol.asyncIterator]();
      for (;;) {
        const next = await beforeSilence(batches.next(), manager, timers);
        if (next.done) throw unavailable(`${manager} closed the connection`);
        if (this.#connection === null) check(manager, next.value);
        this.#lost = next.value.isSetBack ? lostRows(next.value, replica) : [];
        if (this.#lost.length > 0) throw olderList(manager, this.#lost);
        const changes = replica.apply(next.value);
        this.currentAt = nowIso();
        this.isConfirmed = true;
        applied(next.value, changes);
        if (this.#connection !== null) continue;
        this.#connection = connection;
        this.follows = manager;
        this.state = "following";
        this.lastError = null;
        this.#reasons.clear();
        log("info", "this host follows a manager", { manager, revision: replica.revision });
        connected();
        for (const go of [...this.#waiting]) go();
      }
    } catch (error) {
      // A host that leaves may see its stream end before it receives the confirmation.
      if (isRemoval(error) || isUnknownHost(error)) await this.#lastAnswers();
      const isOlder = this.#lost.length > 0 && error instanceof WeftError && error.code === "DATA_LOSS";
      throw isOlder ? olderList(manager, this.#lost) : error;
    } finally {
      detach();
      over.abort();
      connection.close();
    }
  }
}

const isUnavailable = (error: unknown): boolean => !(error instanceof WeftError) || error.code === "UNAVAILABLE";
const isRemoval = (error: unknown): boolean => error instanceof WeftError && error.code === "PERMISSION_DENIED";

async function beforeSilence<T>(next: Promise<T>, manager: string, timers: Timers): Promise<T> {
  let cancel = (): void => {};
  const silence = new Promise<never>((_, reject) => {
    cancel = timers.after(SILENCE_MS, () => reject(unavailable(`${manager} has been silent for ${SILENCE_MS / 1000} s`)));
  });
  try {
    return await race([next, silence]);
  } finally {
    cancel();
    next.catch(() => {}); // it may still fail when the connection is closed
  }
}
