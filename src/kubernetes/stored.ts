// Keeps the last known objects in the host's store, so a daemon that starts while no API server answers has the last rules.
import type { Timers } from "../base/clock.ts";
import { type Job, job } from "../base/jobs.ts";
import type { Json, Store } from "../store/store.ts";
import { KINDS, type Kind, type Kinds } from "./objects.ts";

/** Changes within this time are written to the disk together. */
const PAUSE_MS = 2000;

export class StoredObjects {
  readonly #store: Store;
  readonly #writing: Job;
  /** By key; null removes the entry. */
  #waiting = new Map<string, Json>();

  constructor(store: Store, timers: Timers) {
    this.#store = store;
    this.#writing = job("kubernetes-copy", () => this.#write(), { pauseMs: PAUSE_MS, timers });
  }

  /** Calls `found` for each stored object. Damaged ones are left out until the API server answers, except for policies. */
  async read(found: <K extends Kind>(kind: K, key: string, object: Kinds[K]) => void): Promise<void> {
    const { entries, damaged } = await this.#store.survey("");
    for (const { key, value } of entries) {
      const kind = KINDS.find((one) => key.startsWith(`${one}/`));
      if (kind !== undefined) found(kind, key.slice(kind.length + 1), value as unknown as Kinds[typeof kind]);
    }
    for (const { key } of damaged) {
      const [kind, namespace = "", name = ""] = key.split("/");
      // A spec that can't be read closes its namespace (policy-spec.ts).
      if (kind === "policies") found(kind, `${namespace}/${name}`, { name, namespace, createdAt: "", spec: null });
    }
  }

  /** `object` null: it was deleted. */
  change<K extends Kind>(kind: K, key: string, object: Kinds[K] | null): void {
    this.#waiting.set(`${kind}/${key}`, object as unknown as Json);
    this.#writing.cause();
  }

  /** Writes pending changes. */
  async close(): Promise<void> {
    await this.#writing.end();
    await this.#write();
  }

  async #write(): Promise<void> {
    const waiting = this.#waiting;
    if (waiting.size === 0) return;
    this.#waiting = new Map();
    const all = [...waiting];
    try {
      await this.#store.commit({
        puts: all.flatMap(([key, value]) => (value === null ? [] : { key, value })),
        deletes: all.flatMap(([key, value]) => (value === null ? key : [])),
      });
    } catch (error) {
      this.#waiting = new Map([...waiting, ...this.#waiting]);
      this.#writing.cause();
      throw error;
    }
  }
}
