// Finds members of services that are idle, and has them put to sleep.
//
//   the engine's connections, once a second ─> a client has exchanged data with a member ─> its idle time starts again
//   idle for long enough, and owes no answer ─> gets no new connections ─ still idle when all hosts know that ─> falls asleep
//
// Only payload counts, on connections that clients have opened. So idle connections of pools and TCP's keepalives keep nobody awake. Health
// checks don't either, because they run inside the member's namespace. While all members are stopped, nothing is watched and no timer runs.
import { IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6 } from "../../wasm/shared/protocol.ts";
import { type Clock, pause, systemTimers } from "../base/clock.ts";
import type { CnmController } from "../controller/controller.ts";
import type { SleepyMember } from "../controller/views/sleep.ts";
import type { DatapathService, WatchedChanges } from "../datapath/datapath-api.ts";
import type { Id, SandboxRecord } from "../records/records.ts";
import { CountedClients, type Use } from "./counted.ts";

/** A member's sleep is pending until the next reading, which shows the connections that it got at the last moment. */
const PENDING_MS = 500;
/** Other hosts hear of it within a second. */
const SHARED_PENDING_MS = 2500;
const GATHER_MS = 100;
/** Who wakes a member whose service doesn't sleep any more. */
const NO_CLIENT = "Weft";
/** A client of a container that doesn't come through the engine (counted.ts). */
const UNNAMED_CLIENT = "another network";
/** The engine and the kernel may report the same packet in different readings. */
const NAMED_MS = 2500;

export interface IdleOptions {
  readonly controller: CnmController["sleep"];
  readonly datapath: Pick<DatapathService, "watchConnections">;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly failed: (error: Error) => void;
}

interface Times {
  /** When a client last exchanged data with the member, or when it last didn't serve. */
  activeMs: number;
  /** Null: it isn't about to sleep. */
  pendingSinceMs: number | null;
  /** When the engine last saw a client. */
  readonly namedMs?: number;
}

export class IdleMembers {
  readonly #options: IdleOptions;
  readonly #ending = new AbortController();
  /** Null: they have to be listed again. */
  #members: readonly SleepyMember[] | null = null;
  /** The same by "DOMAIN ADDRESS". */
  #byPlace = new Map<string, SleepyMember>();
  readonly #times = new Map<Id, Times>();
  /** The payload of open connections at the last reading, by their numbers. Those to other servers count, because they may sleep later. */
  readonly #bytes = new Map<number, number>();
  #watching: Promise<void> | null = null;

  constructor(options: IdleOptions) {
    this.#options = options;
  }

  /** Finishes what an earlier daemon has begun. */
  start(): void {
    const { controller, failed } = this.#options;
    // A container that is still running counts as woken by its engine.
    const own = this.#list().filter(({ sandbox }) => sandbox.asleep !== undefined && (sandbox.program ?? sandbox.machine));
    for (const { sandbox } of own) controller.finishSleep(sandbox.id).catch(failed);
    this.changed();
  }

  /** Call this when services, sandboxes or their endpoints have changed. */
  changed(): void {
    this.#members = null;
    if (this.#ending.signal.aborted) return;
    this.#watching ??= this.#watch()
      .catch(this.#options.failed)
      .finally(() => {
        this.#watching = null;
        if (this.#members === null) this.changed();
      });
  }

  /** A reading that is in progress isn't waited for. */
  end(): void {
    this.#ending.abort();
  }

  #list(): readonly SleepyMember[] {
    if (this.#members !== null) return this.#members;
    const members = this.#options.controller.members();
    this.#byPlace = new Map(members.flatMap((one) => one.places.map(({ domain, address }) => [`${domain} ${address}`, one] as const)));
    const ids = new Set(members.map(({ sandbox }) => sandbox.id));
    for (const id of this.#times.keys()) if (!ids.has(id)) this.#times.delete(id);
    this.#members = members;
    return members;
  }

  /** The members that may need something. A paused one may get data on a connection that is still open. */
  #watched(): SleepyMember[] {
    return this.#list().filter(({ sandbox, settings }) => {
      const { asleep } = sandbox;
      if (asleep === undefined) return this.#options.controller.state(sandbox) !== "ended";
      return asleep.way === "pause" || asleep.wokenBy !== undefined || settings === null;
    });
  }

  async #watch(): Promise<void> {
    const { signal } = this.#ending;
    // Several changes often come together.
    await pause(systemTimers, GATHER_MS, signal);
    if (this.#watched().length === 0 || signal.aborted) return;
    const domains = (): string[] => this.#watched().flatMap(({ places }) => places.map(({ domain }) => domain));
    const counted = new CountedClients(this.#options.controller);
    try {
      for await (const changes of this.#options.datapath.watchConnections({ domains, signal })) {
        const uses = await counted.read(this.#watched().map(({ sandbox }) => sandbox));
        await Promise.all(this.#watched().map((member) => this.#noteUnanswered(member)));
        const watched = this.#watched();
        if (watched.length === 0 || signal.aborted) return;
        this.#note(changes);
        for (const member of watched) this.#noteCounted(member, uses.get(member.sandbox.id) ?? "none");
        for (const member of watched) this.#step(member);
      }
    } finally {
      this.#bytes.clear();
      this.#times.clear();
    }
  }

  #note({ connections, unnamed = [] }: WatchedChanges): void {
    const { controller } = this.#options;
    const clients = new Map<SleepyMember, string>();
    for (const { number, domain, protocol, client, server, clientBytes, serverBytes, hasEnded } of connections) {
      const member = this.#byPlace.get(`${domain} ${server.address}`);
      const [before, bytes] = [this.#bytes.get(number), clientBytes + serverBytes];
      if (hasEnded) this.#bytes.delete(number);
      else this.#bytes.set(number, bytes);
      if (member === undefined || protocol === IP_PROTOCOL_ICMP || protocol === IP_PROTOCOL_ICMPV6) continue;
      // A client that has connected at the last moment is about to send.
      const isLate = before === undefined && !hasEnded && (this.#times.get(member.sandbox.id)?.pendingSinceMs ?? null) !== null;
      if (bytes > (before ?? 0) || isLate) clients.set(member, client.address);
    }
    for (const { domain, client, server } of unnamed) {
      const member = this.#byPlace.get(`${domain} ${server.address}`);
      if (member !== undefined) clients.set(member, client.address);
    }
    for (const [{ sandbox }, address] of clients) {
      // A program may say goodbye to its clients when it stops.
      if (sandbox.asleep?.way === "stop") continue;
      this.#used(sandbox, controller.clientName(address));
    }
  }

  #noteCounted({ sandbox }: SleepyMember, use: Use): void {
    const { controller, clock } = this.#options;
    const isAsleep = controller.state(sandbox) === "asleep";
    if (use === "none" || (use === "call" && !isAsleep) || (use === "unknown" && sandbox.asleep !== undefined)) return;
    const times = this.#times.get(sandbox.id);
    // The kernel also counts the clients that the engine has named.
    if (!isAsleep && times?.namedMs !== undefined && clock.monotonicMs() - times.namedMs < NAMED_MS) times.activeMs = clock.monotonicMs();
    else this.#used(sandbox, null);
  }

  /** A member that works on a request or a command is silent, but not idle. That is only checked while the member is about to sleep. */
  async #noteUnanswered(member: SleepyMember): Promise<void> {
    const { controller } = this.#options;
    const times = this.#times.get(member.sandbox.id);
    if (times === undefined || !this.#isDue(member, times)) return;
    const client = await controller.unansweredClient(member.sandbox);
    const by = client === null ? await controller.runningCommand(member.sandbox) : controller.clientName(client);
    if (by !== null) this.#used(member.sandbox, by);
  }

  /** Reports whether the member has been idle for long enough, and may sleep. */
  #isDue(member: SleepyMember, { activeMs }: Times): boolean {
    const { controller, clock } = this.#options;
    const { sandbox, settings } = member;
    if (settings === null || sandbox.asleep !== undefined) return false;
    return clock.monotonicMs() - activeMs >= settings.afterMs && controller.maySleep(member);
  }

  /** `client` null: its name isn't known. */
  #used(sandbox: SandboxRecord, client: string | null): void {
    const { controller, clock } = this.#options;
    const [by, nowMs] = [client ?? UNNAMED_CLIENT, clock.monotonicMs()];
    this.#times.set(sandbox.id, { activeMs: nowMs, pendingSinceMs: null, ...(client !== null && { namedMs: nowMs }) });
    controller.keptAwake(sandbox.id, by);
    if (controller.state(sandbox) === "asleep") void controller.wake(sandbox.id, { by, ports: [] });
  }

  #step(member: SleepyMember): void {
    const { controller, clock, failed } = this.#options;
    const { sandbox, settings, isShared } = member;
    const { id, asleep } = sandbox;
    const nowMs = clock.monotonicMs();
    const times = this.#times.getOrInsert(id, { activeMs: nowMs, pendingSinceMs: null });
    const state = controller.state(sandbox);
    if (asleep !== undefined && (asleep.wokenBy !== undefined || settings === null)) void controller.wake(id, { by: NO_CLIENT, ports: [] });
    if (times.pendingSinceMs !== null) {
      if (nowMs - times.pendingSinceMs < (isShared ? SHARED_PENDING_MS : PENDING_MS)) return;
      this.#times.delete(id);
      if (controller.maySleep(member)) controller.fallAsleep(id).catch(failed);
      else void controller.wake(id, { by: NO_CLIENT, ports: [] });
    } else if (state !== "serving" || settings === null) times.activeMs = nowMs;
    else if (this.#isDue(member, times)) {
      times.pendingSinceMs = nowMs;
      controller.beginSleep(id).catch(failed);
    }
  }
}
