// Faults of other hosts that affect sandboxes here, because a manager of the cluster wants it (across-hosts.ts). Each ends some seconds
// after the last message from its home.
import { notFound } from "../base/errors.ts";
import type { Selector } from "../records/policies.ts";
import { type FaultOrder, SILENCE_MS } from "./across-hosts.ts";
import type { Faults } from "./faults.ts";
import type { Found } from "./labels.ts";

export class ForeignFaults {
  readonly #faults: Faults;
  readonly #ends = new Map<string, NodeJS.Timeout>();

  constructor(faults: Faults) {
    this.#faults = faults;
  }

  /** Returns the names of this host's sandboxes that are selected. */
  find(selectors: readonly Selector[]): Found {
    return this.#faults.find(selectors);
  }

  /** `isTrial`: only checks whether it may start. */
  async begin(order: FaultOrder, isTrial: boolean): Promise<void> {
    if (isTrial) {
      this.#faults.plan(order.request, order.home);
      return;
    }
    // Its home may have restarted, and counts from 1 again.
    await this.end(order.id, "its host has restarted");
    await this.#faults.accept(order);
    this.#wait(order.id, order.home);
  }

  /** Returns how many delayed packets were dropped for lack of room since the fault started. */
  async renew(id: string): Promise<bigint> {
    const home = this.#faults.homeOf(id);
    if (home === null) {
      this.#forget(id);
      throw notFound("it was removed there, or the daemon has restarted");
    }
    this.#faults.resetConnections(id);
    const full = await this.#faults.fullHere(id);
    this.#wait(id, home);
    return full;
  }

  /** Ends the fault, unless it has ended. */
  async end(id: string, reason = "its host ended it"): Promise<void> {
    this.#forget(id);
    if (this.#faults.homeOf(id) !== null) await this.#faults.remove([id], reason);
  }

  /** For a host that stops while its process goes on. */
  async endAll(): Promise<void> {
    for (const id of [...this.#ends.keys()]) await this.end(id, "this host stopped");
  }

  #wait(id: string, home: string): void {
    this.#forget(id);
    const end = (): void => void this.end(id, `host ${home} was silent for ${SILENCE_MS / 1000} s`);
    this.#ends.set(id, setTimeout(end, SILENCE_MS).unref());
  }

  #forget(id: string): void {
    clearTimeout(this.#ends.get(id));
    this.#ends.delete(id);
  }
}
