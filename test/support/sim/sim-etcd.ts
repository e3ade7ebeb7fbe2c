// An etcd of a simulation, as src/store/etcd shows it to managers: each has a view that hears of changes in their order, a commit resolves when the own
// view has it, and its outcome is certain unless the manager dies. While etcd is away, views say so and refuse everything.
import { unavailable } from "../../../src/base/errors.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import type { Change, Store } from "../../../src/store/store.ts";
import { MemoryStore } from "../fakes/memory-store.ts";
import type { SimProcess } from "./sim-process.ts";
import type { SimNetwork } from "./sim-wire.ts";

const never = <T>(): Promise<T> => new Promise<T>(() => {});

export class SimEtcd {
  readonly #network: SimNetwork;
  readonly #prefixes = new Map<string, MemoryStore>();
  #awayUntilMs = 0;
  readonly #stalledUntilMs = new Map<SimProcess, number>();

  constructor(network: SimNetwork) {
    this.#network = network;
  }

  stop(forMs: number): void {
    this.#awayUntilMs = this.#network.time.nowMs + forMs;
  }

  /** Holds back one manager's requests and changes, as a connection does that is dead but hasn't broken yet. */
  stall(process: SimProcess, forMs: number): void {
    this.#stalledUntilMs.set(process, this.#network.time.nowMs + forMs);
  }

  open(prefix: string, process: SimProcess): Store {
    const { time } = this.#network;
    const store = this.#prefixes.get(prefix) ?? new MemoryStore();
    this.#prefixes.set(prefix, store);
    const isAway = (): boolean => time.nowMs < this.#awayUntilMs;
    const delayMs = (): number => this.#network.latencyMs() + Math.max(0, (this.#stalledUntilMs.get(process) ?? 0) - time.nowMs);
    const arrived = async (): Promise<MemoryStore> => {
      await time.sleep(delayMs());
      if (!process.survives()) await never();
      if (isAway()) throw unavailable("etcd can't be reached");
      return store;
    };
    /** Changes that this view hasn't reported yet. */
    const waiting: { readonly revision: number; readonly tell: () => void }[] = [];
    const catchUp = (revision: number): void => {
      while (process.isAlive && waiting.length > 0 && waiting[0]!.revision <= revision) waiting.shift()!.tell();
    };
    const ends = new Set<() => void>();
    return {
      description: "etcd",
      get warning() {
        return isAway() ? diagnostic("store-unwritable")`etcd can't be reached` : null;
      },
      get: async (key) => await (await arrived()).get(key),
      list: async (prefix) => await (await arrived()).list(prefix),
      survey: async (prefix) => await (await arrived()).survey(prefix),
      async commit(transaction) {
        const result = await (await arrived()).commit(transaction);
        if (!process.survives()) return await never();
        await time.sleep(1);
        catchUp(result.committed ? result.revision : Number.POSITIVE_INFINITY);
        return result;
      },
      watch: (prefix, listener) => {
        const end = store.watch(prefix, (changes: readonly Change[]) => {
          const { revision } = changes[0]!;
          waiting.push({ revision, tell: () => listener(changes) });
          time.after(delayMs(), () => catchUp(revision));
        });
        ends.add(end);
        return end;
      },
      async close() {
        for (const end of ends) end();
        waiting.length = 0;
      },
    };
  }
}
