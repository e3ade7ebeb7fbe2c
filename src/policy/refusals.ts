// Remembers which connections from and to each sandbox its lists have refused, to show users what a program needs in these lists.
import type { Clock } from "../base/clock.ts";
import type { Id } from "../records/records.ts";

/**
 * How many refusals are kept per sandbox, and for how many sandboxes. Removed sandboxes are kept too, because users ask after the program
 * has ended.
 */
const KEPT = 1000;

export interface Destination {
  /** "registry.example.org", "192.0.2.7:22", "192.0.2.7" */
  readonly destination: string;
  /** The list or policy that refuses it: "--egress", "policy web-db". Empty: it is no longer refused. */
  readonly by: string;
}

export interface Caller {
  readonly address: string;
  /** "sandbox web", "web on host b". Empty: unknown. */
  readonly holder: string;
  /** Of the sandbox: "5432", "53/udp". Empty: the protocol has none. */
  readonly port: string;
  /** As in Destination. */
  readonly by: string;
}

export type Refused<What> = What & { readonly count: number; readonly lastAt: string };

export class Refusals<What extends { readonly by: string }> {
  readonly #clock: Pick<Clock, "nowIso">;
  readonly #sandboxes = new Map<Id, Map<string, Refused<What>>>();
  /** How much each list or policy has refused, for metrics. */
  readonly counts = new Map<string, number>();

  constructor(clock: Pick<Clock, "nowIso">) {
    this.#clock = clock;
  }

  add(sandbox: Id, what: What): void {
    this.counts.set(what.by, (this.counts.get(what.by) ?? 0) + 1);
    const key = Object.values(what).join(" ");
    let all = this.#sandboxes.get(sandbox);
    if (all === undefined) {
      all = new Map();
      this.#sandboxes.set(sandbox, all);
      if (this.#sandboxes.size > KEPT) this.#sandboxes.delete(this.#sandboxes.keys().next().value!);
    }
    const before = all.get(key);
    // The latest refusal moves to the end.
    all.delete(key);
    all.set(key, { ...what, count: (before?.count ?? 0) + 1, lastAt: this.#clock.nowIso() });
    if (all.size > KEPT) all.delete(all.keys().next().value!);
  }

  /** Forgets the refusals that match. They stay in `counts`. */
  forget(sandbox: Id, isOver: (what: What) => boolean): void {
    const all = this.#sandboxes.get(sandbox);
    for (const [key, what] of all ?? []) if (isOver(what)) all!.delete(key);
  }

  /** When this was last refused. NaN: never. */
  lastMs(sandbox: Id, what: What): number {
    return Date.parse(this.#sandboxes.get(sandbox)?.get(Object.values(what).join(" "))?.lastAt ?? "");
  }

  /** The latest last. */
  of(sandbox: Id): readonly Refused<What>[] {
    return [...(this.#sandboxes.get(sandbox)?.values() ?? [])];
  }

  /** The same for several sandboxes, with their counts added up. */
  ofAll(sandboxes: readonly Id[]): Refused<What>[] {
    const sums = new Map<string, Refused<What>>();
    const all = sandboxes.flatMap((id) => [...(this.#sandboxes.get(id) ?? [])]);
    for (const [key, one] of all.sort(([, a], [, b]) => Date.parse(a.lastAt) - Date.parse(b.lastAt))) {
      const count = one.count + (sums.get(key)?.count ?? 0);
      sums.delete(key);
      sums.set(key, { ...one, count });
    }
    return [...sums.values()];
  }
}
