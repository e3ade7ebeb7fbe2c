// Leases of the API's clients: sandboxes and networks that name one are removed when it ends (proto/weft/v1/lease.proto).
//
//   held by a call ── the call ends ──> waiting ── the grace period is over ──> ended ── its objects are gone ──> deleted
//         ^───────── a call resumes it ────┘
//
// `release` and the end of the client's process lead to "ended" at once. A lease is stored before any object names it, and deleted after
// the last one, so a crash in between leaks nothing. An object whose lease is unknown stays: the lease is another host's, or can't be read.
import { readlinkSync } from "node:fs";
import { z } from "zod";
import { systemTimers, type Timers } from "../../base/clock.ts";
import { invalidArgument, notFound, orNull, unavailable } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import { bootId } from "../../base/lifetime.ts";
import { shortId } from "../../base/text.ts";
import { processId } from "../../records/read.ts";
import type { Id, ProcessId } from "../../records/records.ts";
import { CLIENT_LEASE_PREFIX } from "../../store/keys.ts";
import { type Context, newId } from "../state/context.ts";

const GRACE_MS_DEFAULT = 10_000;
const GRACE_MS_MAX = 24 * 3600 * 1000;
/** After a long outage, gRPC's clients pause for up to 144 s between attempts to connect (doc/connection-backoff.md). */
const RECONNECT_MS = 150_000;
/** How often networks that others still use are checked. */
const RECHECK_MS = 2000;

const pidNamespace = (): string => orNull(() => readlinkSync("/proc/self/ns/pid")) ?? "";

const stored = z.object({
  graceMs: z.int().min(1).max(GRACE_MS_MAX),
  /** Null: the client is elsewhere, or unknown. Its pid and start time only identify it in this boot and this PID namespace. */
  client: z.object({ process: processId, boot: z.string(), namespace: z.string() }).nullable(),
  isEnded: z.boolean(),
});

interface Lease {
  readonly id: Id;
  record: z.infer<typeof stored>;
  /** Whether the store knows that it has ended. */
  isEndStored: boolean;
  /** Aborts when the call no longer holds it. Null: no call does. */
  call: AbortController | null;
  cancelTimer(): void;
  /** How many of its objects are being created. */
  creating: number;
}

export interface Hold {
  /** Aborts with the reason when the lease ends, or another call resumes it. */
  readonly lost: AbortSignal;
  /** Starts the grace period. Call this when the call has ended. */
  drop(): void;
}

type Needs = Pick<Context, "store" | "programs" | "randomBytes" | "log">;

export class ClientLeases {
  readonly #context: Needs;
  readonly #removeObjects: (lease: Id) => Promise<string[]>;
  readonly #timers: Timers;
  readonly #leases = new Map<Id, Lease>();
  /** A watch lasts as long as its process, which may start thousands of leases. */
  readonly #watched = new Set<string>();
  readonly #cleaning: Job;
  #cancelRecheck = (): void => {};
  #isClosed = false;
  #isPaused = false;

  /** `removeObjects` returns the names of the networks that are still in use. */
  constructor(context: Needs, removeObjects: (lease: Id) => Promise<string[]>, timers: Timers = systemTimers) {
    this.#context = context;
    this.#removeObjects = removeObjects;
    this.#timers = timers;
    this.#cleaning = job("ended-leases", () => this.#cleanAll(), { timers });
  }

  /** Reads the stored leases, and waits for their clients. Called once, just before the API serves. */
  async restore(): Promise<void> {
    const { entries } = await this.#context.store.survey(CLIENT_LEASE_PREFIX);
    for (const { key, value } of entries) {
      const record = stored.safeParse(value).data;
      if (record === undefined) continue;
      const lease = this.#add(key.slice(CLIENT_LEASE_PREFIX.length), record);
      const { client } = record;
      if (record.isEnded) this.#cleaning.cause();
      else if (client !== null && client.boot !== bootId()) this.#end(lease, "its client's host has rebooted");
      else if (client === null || client.namespace !== pidNamespace()) this.#expire(lease, Math.max(record.graceMs, RECONNECT_MS));
      else if (!this.#watch(client.process)) this.#end(lease, "its client's process has ended");
    }
  }

  /** Stores a new lease, and returns its id. Call `hold` next. `graceMs` 0: the default. */
  async start(graceMs: number, process: ProcessId | null): Promise<Id> {
    if (graceMs > GRACE_MS_MAX) throw invalidArgument(`invalid grace_ms ${graceMs}: use at most ${GRACE_MS_MAX}, which is 24 hours`);
    const id = newId(this.#context);
    const client =
      process !== null && this.#context.programs?.alive(process) ? { process, boot: bootId(), namespace: pidNamespace() } : null;
    const record = { graceMs: graceMs || GRACE_MS_DEFAULT, client, isEnded: false };
    await this.#store(id, record);
    this.#add(id, record);
    if (client !== null) this.#watch(client.process);
    return id;
  }

  /** Holds a lease for a call. It replaces an earlier call, whose connection may be dead without the daemon knowing. */
  hold(id: Id): Hold {
    const lease = this.#live(id);
    const call = new AbortController();
    lease.cancelTimer();
    lease.call?.abort("another call has resumed it");
    lease.call = call;
    const drop = (): void => {
      if (lease.call !== call) return;
      lease.call = null;
      this.#expire(lease, lease.record.graceMs);
    };
    return { lost: call.signal, drop };
  }

  /** Runs the creation of an object that names this lease, or none (""). If the lease ends meanwhile, the object is removed afterwards. */
  async creating<T>(id: Id, create: () => Promise<T>): Promise<T> {
    if (id === "") return await create();
    const lease = this.#live(id);
    lease.creating++;
    try {
      return await create();
    } finally {
      lease.creating--;
      if (lease.record.isEnded) this.#cleaning.cause();
    }
  }

  /** Ends a lease, and removes its objects. Returns the names of the networks that are still in use. */
  async release(id: Id): Promise<string[]> {
    if (this.#isClosed) throw unavailable("the daemon is stopping: release the lease when it is back");
    const lease = this.#leases.get(id) ?? this.#live(id);
    this.#end(lease, "it was released");
    return await this.#cleaning.between(() => this.#clean(lease));
  }

  /** Keeps the objects of ended leases until the returned function is called. */
  pauseRemovals(): () => void {
    this.#isPaused = true;
    return () => {
      this.#isPaused = false;
      this.#cleaning.cause();
    };
  }

  /** From now on, no lease ends. The next daemon continues. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelRecheck();
    for (const lease of this.#leases.values()) lease.cancelTimer();
    await this.#cleaning.end();
  }

  #add(id: Id, record: Lease["record"]): Lease {
    const lease: Lease = { id, record, isEndStored: record.isEnded, call: null, cancelTimer: () => {}, creating: 0 };
    this.#leases.set(id, lease);
    return lease;
  }

  #live(id: Id): Lease {
    const lease = this.#leases.get(id);
    if (lease !== undefined && !lease.record.isEnded) return lease;
    throw notFound(`lease ${id || '""'} not found: it has ended, or belongs to another host; start a new one on this host`);
  }

  async #store(id: Id, record: Lease["record"]): Promise<void> {
    await this.#context.store.commit({ puts: [{ key: CLIENT_LEASE_PREFIX + id, value: record }] });
  }

  #expire(lease: Lease, afterMs: number): void {
    if (!this.#isClosed) lease.cancelTimer = this.#timers.after(afterMs, () => this.#end(lease, "its client hasn't come back"));
  }

  /** Ends the leases of the process when it ends. Returns false if it already has. */
  #watch(process: ProcessId): boolean {
    const key = `${process.pid} ${process.start}`;
    if (this.#watched.has(key)) return true;
    const ended = (): void => {
      this.#watched.delete(key);
      for (const lease of this.#leases.values()) {
        const other = lease.record.client?.process;
        if (other?.pid === process.pid && other.start === process.start) this.#end(lease, "its client's process has ended");
      }
    };
    try {
      if (!this.#context.programs?.watch(process, ended)) return false;
      this.#watched.add(key);
    } catch (error) {
      // For example, there are no free file descriptors. The end of the client's call still counts.
      this.#context.log("error", "cannot watch the client of a lease", { pid: process.pid, error: (error as Error).message });
    }
    return true;
  }

  #end(lease: Lease, reason: string): void {
    if (lease.record.isEnded || this.#isClosed) return;
    lease.record = { ...lease.record, isEnded: true };
    lease.cancelTimer();
    lease.call?.abort(reason);
    lease.call = null;
    this.#context.log("info", "a client's lease has ended", { lease: shortId(lease.id), reason });
    this.#cleaning.cause();
  }

  async #cleanAll(): Promise<void> {
    if (this.#isPaused) return;
    this.#cancelRecheck();
    const ended = [...this.#leases.values()].filter(({ record }) => record.isEnded);
    const results = await Promise.allSettled(ended.map((lease) => this.#clean(lease)));
    for (const result of results) if (result.status === "rejected") throw result.reason;
    if (ended.some(({ id }) => this.#leases.has(id))) this.#cancelRecheck = this.#timers.after(RECHECK_MS, this.#cleaning.cause);
  }

  async #clean(lease: Lease): Promise<string[]> {
    if (!this.#leases.has(lease.id)) return [];
    // Otherwise a client could resume it after a crash, and find half of its objects.
    if (!lease.isEndStored) await this.#store(lease.id, lease.record);
    lease.isEndStored = true;
    const isComplete = lease.creating === 0;
    const inUse = await this.#removeObjects(lease.id);
    if (!isComplete || inUse.length > 0) return inUse;
    await this.#context.store.commit({ deletes: [CLIENT_LEASE_PREFIX + lease.id] });
    this.#leases.delete(lease.id);
    return [];
  }
}
