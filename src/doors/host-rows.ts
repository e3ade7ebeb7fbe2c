// Rows in this host's own store, for a door that doesn't belong to a cluster. Only root can read the store, as with the keys of peers.
import { isDeepStrictEqual } from "node:util";
import { unavailable } from "../base/errors.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import type { DoorRowChange } from "../cluster/protocol.ts";
import type { Json, Store } from "../store/store.ts";

export class HostRows implements DoorRows {
  readonly mayChange = true;
  onChange: () => void = () => {};
  readonly #store: Store;
  readonly #rows: Map<string, Json>;
  readonly #changes = new SerialQueue();

  private constructor(store: Store, rows: Map<string, Json>) {
    this.#store = store;
    this.#rows = rows;
  }

  /** Damaged rows count as missing. */
  static async open(store: Store): Promise<HostRows> {
    const { entries } = await store.survey("");
    return new HostRows(store, new Map(entries.map(({ key, value }) => [key, value])));
  }

  get(key: string): Json {
    return this.#rows.get(key) ?? null;
  }

  list(prefix: string): ReadonlyMap<string, Json> {
    return new Map([...this.#rows].filter(([key]) => key.startsWith(prefix)));
  }

  change(changes: readonly DoorRowChange[]): Promise<void> {
    return this.#changes.run(async () => {
      const changed = changes.find(({ key, before }) => !isDeepStrictEqual(this.get(key), before));
      if (changed !== undefined) throw unavailable(`${changed.key} has just changed: try again`);
      const puts = changes.flatMap(({ key, after }) => (after === null ? [] : { key, value: after }));
      const deletes = changes.flatMap(({ key, after }) => (after === null ? key : []));
      await this.#store.commit({ puts, deletes });
      for (const { key, value } of puts) this.#rows.set(key, value);
      for (const key of deletes) this.#rows.delete(key);
      this.onChange();
    });
  }

  /** Makes these the only rows with the prefix. */
  async replace(prefix: string, rows: ReadonlyMap<string, Json>): Promise<void> {
    const keys = new Set([...this.list(prefix).keys(), ...rows.keys()]);
    const all = Array.from(keys, (key) => ({ key, before: this.get(key), after: rows.get(key) ?? null }));
    const changes = all.filter(({ before, after }) => !isDeepStrictEqual(before, after));
    if (changes.length > 0) await this.change(changes);
  }
}
