// Tracks which members of services can serve: those whose program is running, whose health check succeeds, and which aren't about to be
// stopped.
//
//   starting ─ program runs, first check succeeds ─> serving ─ checks fail ─> unhealthy
//                                                      │  ^────── checks succeed ─┘
//                                                      ├─ stop, rm, drain of it or its host ─> draining
//                                                      ├─ idle, with --sleep ─> asleep ─ a client calls ─> starting
//                                                      └─ program ends ─> ended
//
// A container engine may report that a member isn't ready, such as after a failure of its own health check. Then the member doesn't serve
// either.
//
// This state is only kept in memory. After the daemon starts, members with a running program count as healthy until their first check,
// because otherwise services would have no members for a moment. The first result then decides. When a service gets a different check, its
// members keep serving until that check has failed as often as the service allows.

import { isDeepStrictEqual } from "node:util";
import { nextGeneration } from "../../base/generation.ts";
import { KeyedInputs } from "../../base/tracked.ts";
import type { HealthProbe } from "../../netns/health-probe.ts";
import type { MemberCheck } from "../../records/domains.ts";
import { laptopOf } from "../../records/laptops.ts";
import type { Asleep, HealthCheck, Id, MemberState, ProcessId, SandboxRecord } from "../../records/records.ts";
import type { SleepStatus } from "../types.ts";

/** What `follow` needs to know about a member. */
export interface Followed {
  readonly sandbox: SandboxRecord;
  readonly program: "starting" | "running" | "ended";
  readonly check: MemberCheck | null;
  /** The member's address on a network of the service. Null: it has none. */
  readonly address: string | null;
  /** Whether the daemon has just started. */
  readonly restored?: boolean;
}

/** Why a container can't serve, as reported by its engine. */
export interface NotReady {
  readonly state: Extract<MemberState, "starting" | "unhealthy">;
  readonly reason: string;
}

/** A member that hasn't succeeded yet is checked more often, so it serves soon after its program is ready. */
const START_INTERVAL_MS = 250;

interface Member {
  service: Id | undefined;
  program: Followed["program"];
  /** Whether it is about to be stopped or removed. */
  leaving: boolean;
  check: Check | null;
  /** The process that is being watched. */
  watched: ProcessId | null;
  /** Whether it is on a network of the service. */
  hasAddress: boolean;
  /** Whether it serves without a health check, even if its service has one. */
  isLaptop?: boolean;
  /** As stored. */
  asleep?: Asleep | undefined;
  /** Set while it counts as asleep, but its program hasn't been touched. `isFinal`: a call can't stop that any more. */
  pendingSleep?: { readonly since: string; readonly isFinal: boolean } | undefined;
  /** Set for a while after it has failed to wake. */
  failedWake?: { readonly reason: string } | undefined;
  wokenBy?: string;
  keptAwakeBy?: string;
}

export interface MemberWatchOptions {
  /** Absent: checks aren't possible, and members with a check never serve. */
  readonly probe?: HealthProbe;
  /** Calls the function once when the process has ended. Returns false if it had already ended. */
  readonly watch?: (process: ProcessId, onEnd: () => void) => boolean;
  /** Reports whether a member that could serve leaves that to others, because its host is draining. Absent: no member does. */
  readonly yields?: (sandbox: Pick<SandboxRecord, "id" | "service">) => boolean;
  /**
   * Called when a member's state changes, and when it is still starting after as many failed checks as the service allows. `reason`: why a
   * check failed; null: no reason.
   */
  readonly changed: (sandbox: Id, state: MemberState, reason: string | null) => void;
}

export class MemberWatch {
  /** Increases whenever the state of a member may have changed. */
  generation = 0;
  /** Called whenever `generation` increases. */
  onChange: () => void = () => {};
  readonly #members = new Map<Id, Member>();
  /** Includes containers that aren't members of a service yet. */
  readonly #notReady = new Map<Id, NotReady>();
  readonly #since = new Map<Id, { readonly state: MemberState; readonly since: number }>();
  readonly #inputs = new KeyedInputs<Id>();
  readonly #options: MemberWatchOptions;

  constructor(options: MemberWatchOptions) {
    this.#options = options;
  }

  /** Reports whether this host can check the health of members. */
  get canCheck(): boolean {
    return this.#options.probe !== undefined;
  }

  #touch(id: Id): void {
    this.generation = nextGeneration(this.generation);
    this.#inputs.changed(id);
    this.onChange();
  }

  /** Starts tracking a member, or notes that its program, its addresses or the service's health check have changed. */
  follow({ sandbox, program, check, address, restored = false }: Followed): void {
    const { id, namespacePath } = sandbox;
    this.#touch(id);
    const service = sandbox.service?.id;
    const before = this.#members.get(id);
    // Without a check, a member is healthy as long as its program is running.
    const wasHealthy =
      before?.service === service &&
      before?.program === "running" &&
      before.hasAddress &&
      before.asleep === undefined &&
      (before.check === null || before.check.healthy === true);
    const member: Member = before ?? { service, program, leaving: false, check: null, watched: null, hasAddress: true };
    if (program === "running" && member.program !== "running") member.leaving = false;
    member.service = service;
    member.program = program;
    member.hasAddress = address !== null;
    member.isLaptop = laptopOf(sandbox) !== null;
    member.asleep = sandbox.asleep;
    if (sandbox.asleep !== undefined) member.pendingSleep = undefined;
    if (sandbox.asleep?.wokenBy !== undefined) member.wokenBy = sandbox.asleep.wokenBy;
    if (sandbox.asleep === undefined || sandbox.asleep.wokenBy !== undefined) member.failedWake = undefined;
    this.#members.set(id, member);
    const probe = this.#options.probe;
    const isChecked =
      check !== null && !member.isLaptop && address !== null && probe !== undefined && program === "running" && !sandbox.asleep;
    if (!isChecked || !member.check?.isFor(namespacePath, address, check)) {
      const presumed = restored ? "until-first-result" : wasHealthy ? "until-failures" : null;
      member.check?.end();
      member.check = isChecked
        ? new Check({ namespacePath, address, settings: check, probe, presumed }, (reason) => this.#changed(id, reason))
        : null;
    }
    if (program === "running") this.#watch(id, member, sandbox.program?.process ?? null);
  }

  #watch(id: Id, member: Member, process: ProcessId | null): void {
    if (process === null || (member.watched?.pid === process.pid && member.watched.start === process.start)) return;
    member.watched = process;
    if (this.#options.watch?.(process, () => this.#ended(id, process)) === false) this.#ended(id, process);
  }

  forget(id: Id): void {
    this.#touch(id);
    this.#members.get(id)?.check?.end();
    this.#members.delete(id);
    this.#since.delete(id);
  }

  /** The member gets no new connections until its program is restarted. */
  leave(id: Id): void {
    this.#touch(id);
    const member = this.#members.get(id);
    if (member !== undefined) member.leaving = true;
  }

  /** The member serves again, because it couldn't be stopped or removed. */
  stay(id: Id): void {
    this.#touch(id);
    const member = this.#members.get(id);
    if (member !== undefined) member.leaving = false;
  }

  /** The member gets no new connections, because it is about to sleep. */
  beginSleep(id: Id, since: string): void {
    this.#touch(id);
    const member = this.#members.get(id);
    if (member !== undefined) member.pendingSleep = { since, isFinal: false };
  }

  /** Makes a pending sleep final. Returns since when it is pending, or null if it was cancelled or the member is leaving. */
  commitSleep(id: Id): string | null {
    const member = this.#members.get(id);
    if (member?.pendingSleep === undefined || member.leaving || member.program !== "running") return null;
    member.pendingSleep = { ...member.pendingSleep, isFinal: true };
    return member.pendingSleep.since;
  }

  /** Reports whether the member's pending sleep is final. */
  isFallingAsleep(id: Id): boolean {
    return this.#members.get(id)?.pendingSleep?.isFinal === true;
  }

  /** Lets a member that is about to sleep serve again, unless that is too late and `isForced` isn't set. Reports whether it does. */
  cancelSleep(id: Id, isForced = false): boolean {
    const member = this.#members.get(id);
    if (member?.pendingSleep === undefined || (member.pendingSleep.isFinal && !isForced)) return false;
    this.#touch(id);
    member.pendingSleep = undefined;
    return true;
  }

  /** The sleeping member counts as unhealthy until the returned function is called, which reports whether it still did. */
  failedToWake(id: Id, reason: string): () => boolean {
    const [member, failedWake] = [this.#members.get(id), { reason }];
    this.#touch(id);
    if (member !== undefined) member.failedWake = failedWake;
    return () => {
      if (this.#members.get(id)?.failedWake !== failedWake) return false;
      this.#touch(id);
      member!.failedWake = undefined;
      return true;
    };
  }

  /** Notes the client for which a member was started that has a new sandbox. */
  woken(id: Id, by: string): void {
    this.#touch(id);
    const member = this.#members.get(id);
    if (member !== undefined) member.wokenBy = by;
  }

  /** Notes the client that has exchanged data with the member. */
  keptAwake(id: Id, by: string): void {
    const member = this.#members.get(id);
    if (member !== undefined) member.keptAwakeBy = by;
  }

  sleep(id: Id): SleepStatus {
    const { asleep, pendingSleep, wokenBy, keptAwakeBy } = this.#members.get(id) ?? {};
    const asleepSince = asleep?.wokenBy === undefined ? (asleep ?? pendingSleep)?.since : undefined;
    return { ...(asleepSince === undefined ? wokenBy && { wokenBy } : { asleepSince }), ...(keptAwakeBy && { keptAwakeBy }) };
  }

  /** Notes the state reported by a container's engine; null: nothing keeps it from serving. Reports whether that is new. */
  setNotReady(id: Id, notReady: NotReady | null): boolean {
    if (isDeepStrictEqual(this.#notReady.get(id) ?? null, notReady)) return false;
    this.#touch(id);
    if (notReady === null) this.#notReady.delete(id);
    else this.#notReady.set(id, notReady);
    return true;
  }

  state(sandbox: Pick<SandboxRecord, "id" | "service">, check: HealthCheck | null): MemberState {
    const { id, service } = sandbox;
    this.#inputs.read(id);
    const member = this.#members.get(id);
    if (member === undefined || member.program === "starting") return "starting";
    if (member.asleep !== undefined || member.pendingSleep !== undefined) {
      if (member.leaving || service?.draining) return "draining";
      if (member.failedWake !== undefined) return "unhealthy";
      return member.asleep?.wokenBy === undefined ? "asleep" : "starting";
    }
    if (member.program === "ended") return "ended";
    if (member.leaving || service?.draining) return "draining";
    if (!member.hasAddress) return "unhealthy";
    const notReady = this.#notReady.get(id);
    if (notReady !== undefined) return notReady.state;
    if (check === null || member.isLaptop || member.check?.healthy) return this.#options.yields?.(sandbox) ? "draining" : "serving";
    return member.check?.healthy === false ? "unhealthy" : "starting";
  }

  /** Increases with each change of the state, even from one daemon to the next. */
  since(sandbox: Pick<SandboxRecord, "id" | "service">, check: HealthCheck | null): number {
    const state = this.state(sandbox, check);
    const before = this.#since.get(sandbox.id);
    if (before?.state === state) return before.since;
    const since = Math.max(Date.now(), (before?.since ?? 0) + 1);
    this.#since.set(sandbox.id, { state, since });
    return since;
  }

  /** Why the member doesn't serve, if its state doesn't show it. */
  failure(id: Id): string | null {
    const member = this.#members.get(id);
    if (member?.asleep !== undefined) return member.failedWake?.reason ?? null;
    return member?.hasAddress === false
      ? "it isn't on any network of the service"
      : (this.#notReady.get(id)?.reason ?? member?.check?.failure ?? null);
  }

  /** Stops all checks. */
  close(): void {
    for (const { check } of this.#members.values()) check?.end();
    this.#members.clear();
  }

  #ended(id: Id, process: ProcessId): void {
    const member = this.#members.get(id);
    if (member === undefined || member.program !== "running" || member.watched !== process) return;
    this.#touch(id);
    member.program = "ended";
    member.check?.end();
    member.check = null;
    if (member.asleep === undefined) this.#options.changed(id, "ended", `process ${process.pid} has exited`);
  }

  #changed(id: Id, reason: string | null): void {
    this.#touch(id);
    const isStarting = this.#members.get(id)?.check?.healthy === null;
    this.#options.changed(id, reason === null ? "serving" : isStarting ? "starting" : "unhealthy", reason);
  }
}

interface CheckOptions {
  readonly namespacePath: string;
  readonly address: string;
  readonly settings: MemberCheck;
  readonly probe: HealthProbe;
  /** Whether the member counts as healthy until the first result, or until enough checks have failed. Null: it doesn't. */
  readonly presumed: "until-first-result" | "until-failures" | null;
}

/** The periodic health check of one member. */
class Check {
  /** Null: no check has succeeded yet. */
  healthy: boolean | null;
  failure: string | null = null;
  readonly #options: CheckOptions;
  readonly #changed: (reason: string | null) => void;
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;
  #failures = 0;
  #successes = 0;
  /** Whether the next result is enough to decide. */
  #isDecisive: boolean;

  /** `changed` receives the reason if the member has become unhealthy or fails to start, and null if it has become healthy. */
  constructor(options: CheckOptions, changed: (reason: string | null) => void) {
    this.#options = options;
    this.#changed = changed;
    this.healthy = options.presumed === null ? null : true;
    this.#isDecisive = options.presumed === "until-first-result";
    void this.#run();
  }

  isFor(namespacePath: string, address: string, settings: MemberCheck): boolean {
    const own = this.#options;
    return own.namespacePath === namespacePath && own.address === address && isDeepStrictEqual(own.settings, settings);
  }

  end(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
  }

  async #run(): Promise<void> {
    const { probe, namespacePath, address, settings } = this.#options;
    let failure: string | null = null;
    try {
      await probe(namespacePath, address, settings);
    } catch (error) {
      failure = (error as Error).message;
    }
    if (this.#isOver) return;
    this.#note(failure);
    const isStarting = this.healthy === null;
    this.#timer = setTimeout(() => void this.#run(), isStarting ? Math.min(START_INTERVAL_MS, settings.intervalMs) : settings.intervalMs);
    this.#timer.unref();
  }

  #note(failure: string | null): void {
    const { failures, successes } = this.#options.settings;
    this.failure = failure;
    this.#failures = failure === null ? 0 : this.#failures + 1;
    this.#successes = failure === null ? this.#successes + 1 : 0;
    const before = this.healthy;
    if (failure === null && (before === null || this.#successes >= successes)) this.healthy = true;
    if (failure !== null && before === true && (this.#isDecisive || this.#failures >= failures)) this.healthy = false;
    this.#isDecisive = false;
    if (this.healthy !== before || (before === null && this.#failures === failures)) this.#changed(failure);
  }
}
