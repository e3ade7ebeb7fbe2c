// The connections and UDP flows that a portable host relays. Each has a socket of the process, so their number is limited: for each
// sandbox, and for all hosts of the process together. Incoming and outgoing ones count separately, so neither can crowd out the other.
import type { Clock } from "../../base/clock.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { descriptorLimit } from "../../system/limits.ts";

/** For each direction. */
const FLOWS_MAX = 4096;
/** A gateway's stack needs room for both directions, and for connections that are still closing after their flows have ended. */
export const GATEWAY_CONNECTIONS_MAX = 3 * FLOWS_MAX;
/** How long the warning stays after the last refusal. */
export const WARNING_MS = 60_000;

export interface Flow {
  /** The sandbox's address on the gateway's network, or the service's. */
  readonly address: string;
  /** Reports whether it may go on. `own`: the addresses of the machine's NICs. */
  lasts(own: ReadonlySet<string>): boolean;
  /** Closes its socket, and resets its connections. */
  end(): void;
  /** For UDP: when it last had traffic. It gives way to new flows of its sandbox. */
  readonly activeMs?: number;
}

/** Whose flows count together. */
export interface Owner {
  readonly id: string;
  /** For messages: "sandbox web". */
  readonly name: string;
}

/** What the hosts of a process share. */
export interface Budget {
  readonly most: number;
  used: number;
}

/** Returns a budget of at most this fraction of the process's file descriptors. */
export const budgetOf = (fraction: number): Budget => ({ most: Math.min(FLOWS_MAX, Math.floor(descriptorLimit() * fraction)), used: 0 });

export class Flows {
  readonly #budget: Budget;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #byOwner = new Map<string, Set<Flow>>();
  readonly #owners = new Map<Flow, string>();
  #refused: { readonly owner: Owner; readonly limit: string; readonly atMs: number } | undefined;

  constructor(budget: Budget, clock: Pick<Clock, "monotonicMs">) {
    this.#budget = budget;
    this.#clock = clock;
  }

  get size(): number {
    return this.#owners.size;
  }

  get #mostForOne(): number {
    return Math.floor(this.#budget.most / 4);
  }

  /** Reports whether there is room for the flow. If so, the caller removes it when its socket is closed. */
  add(owner: Owner, flow: Flow): boolean {
    const own = this.#byOwner.get(owner.id) ?? new Set();
    const isFull = (): boolean => own.size >= this.#mostForOne || this.#budget.used >= this.#budget.most;
    if (isFull()) this.#end(longestIdle(own));
    if (isFull()) {
      const limit = own.size >= this.#mostForOne ? `it may have ${this.#mostForOne}` : `this process may have ${this.#budget.most}`;
      this.#refused = { owner, limit, atMs: this.#clock.monotonicMs() };
      return false;
    }
    this.#byOwner.set(owner.id, own.add(flow));
    this.#owners.set(flow, owner.id);
    this.#budget.used++;
    return true;
  }

  /** Does nothing for a flow that has already been removed. */
  remove(flow: Flow): void {
    const id = this.#owners.get(flow);
    if (id === undefined) return;
    const own = this.#byOwner.get(id)!;
    own.delete(flow);
    this.#owners.delete(flow);
    this.#budget.used--;
    if (own.size > 0) return;
    this.#byOwner.delete(id);
    if (this.#refused?.owner.id === id) this.#refused = undefined;
  }

  /** Ends the flows for which `isOver` is true. */
  endAll(isOver: (flow: Flow) => boolean): void {
    for (const flow of [...this.#owners.keys()]) if (isOver(flow)) this.#end(flow);
  }

  #end(flow: Flow | undefined): void {
    if (flow === undefined) return;
    this.remove(flow);
    flow.end();
  }

  get warning(): Diagnostic | null {
    if (this.#refused === undefined || this.#clock.monotonicMs() - this.#refused.atMs > WARNING_MS) return null;
    const { owner, limit } = this.#refused;
    const advice = remedy`close some of them${this.#budget.most < FLOWS_MAX ? ", or raise the process's limit of open files" : ""}`;
    return diagnostic("portable-socket-limit")`connections of ${owner.name} were refused, because ${limit} at a time: ${advice}`;
  }
}

function longestIdle(flows: Iterable<Flow>): Flow | undefined {
  let found: Flow | undefined;
  for (const flow of flows) if ((flow.activeMs ?? Infinity) < (found?.activeMs ?? Infinity)) found = flow;
  return found;
}
