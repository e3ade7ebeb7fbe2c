// The rule of which declarations can exist together, applied to a change of the desired state:
//
//   - owners that declare the same key declare the same values;
//   - an entry exists as long as an owner declares it, and everything it refers to exists and fits;
//   - values that only one entry can have (a VNI, an interface, an SPI) have one holder.
//
// A draft is a layer over the state: it copies what it changes, and `commit` writes the copies back. It only examines entries that change,
// and entries that refer to them.
import { notFound, WeftError } from "../../base/errors.ts";
import type { Declaration } from "../declarations.ts";
import { TABLES } from "../tables/all.ts";
import type { Entries, Reference, Table, UniqueValue } from "../tables/table.ts";
import { Delta } from "./delta.ts";
import { conflict, isSame, type OwnedEntries } from "./owned-entries.ts";

/** An entry with what keeps it in the state. */
interface Kept {
  entry: object;
  /** How many owners declare it; 0: it was removed. */
  owners: number;
  /** How many entries refer to it. */
  references: number;
}

export type KeptEntries = ReadonlyMap<Table, Map<string, Kept>>;
/** Keys of the entries that have unique values, by value. */
export type Holders = ReadonlyMap<UniqueValue<object>, Map<string | number, string>>;

/** How one owner's entries change. Entries that stay as they are are only in `entries`. */
export interface OwnerChange {
  readonly owner: string;
  readonly declaration: Declaration | null;
  readonly entries: OwnedEntries;
  readonly removed: OwnedEntries;
  readonly added: OwnedEntries;
}

/** An entry that would lose what it refers to. */
export interface Orphan {
  readonly table: Table;
  readonly key: string;
  readonly reason: WeftError;
}

/** Refused owners, with the reason. */
export type Failures = Map<string, WeftError>;

/** Runs a part of an owner's change unless the owner is refused already. A WeftError refuses it. */
export function attempt(failures: Failures, owner: string, work: () => void): void {
  if (failures.has(owner)) return;
  try {
    work();
  } catch (error) {
    if (!(error instanceof WeftError)) throw error;
    failures.set(owner, error);
  }
}

const NO_REFERENCES: readonly Reference[] = [];

export class Draft implements Entries {
  readonly #state: KeptEntries;
  readonly #holders: Holders;
  readonly #changed = new Map<Table, Map<string, Kept>>();
  /** How many entries the change adds to each table. */
  readonly #growth = new Map<Table, number>();
  readonly #claims = new Map<UniqueValue<object>, Map<string | number, string>>();

  constructor(state: KeptEntries, holders: Holders) {
    this.#state = state;
    this.#holders = holders;
  }

  get<Entry extends object>(table: Table<string, Entry>, key: string): Entry | undefined {
    const kept = this.#changed.get(table)?.get(key) ?? this.#state.get(table)!.get(key);
    return kept === undefined || kept.owners === 0 ? undefined : (kept.entry as Entry);
  }

  /** Applies the changes and refuses those that aren't valid. Returns false if there are any. */
  apply(changes: readonly OwnerChange[], failures: Failures): boolean {
    const refusedBefore = failures.size;
    for (const { removed } of changes) {
      for (const [table, entries] of removed) for (const key of entries.keys()) this.#remove(table, key);
    }
    for (const table of TABLES) {
      for (const { owner, added } of changes) {
        const entries = added.get(table);
        if (entries === undefined) continue;
        attempt(failures, owner, () => {
          for (const [key, entry] of entries) this.#add(table, key, entry);
        });
      }
      // Entries of a refused owner are still in the draft, so the caller starts again without them.
      if (failures.size > refusedBefore) return false;
    }
    return true;
  }

  /** Removes an owner from an entry. */
  #remove(table: Table, key: string): void {
    const kept = this.#copy(table, key)!;
    kept.owners--;
    if (kept.owners > 0) return;
    this.#grow(table, -1);
    this.#count(table.references?.(kept.entry) ?? NO_REFERENCES, -1);
  }

  /** Adds an owner to an entry, which may be new. */
  #add(table: Table, key: string, entry: object): void {
    const references = table.references?.(entry) ?? NO_REFERENCES;
    this.#checkReferences(table, key, entry, references);
    let kept = this.#copy(table, key);
    if (kept === undefined || kept.owners === 0) this.#grow(table, 1);
    if (kept === undefined) {
      kept = { entry, owners: 0, references: 0 };
      this.#changesOf(table).set(key, kept);
    } else if (!isSame(kept.entry, entry)) {
      if (kept.owners > 0) throw conflict(table, key, kept.entry, entry);
      kept.entry = entry;
    }
    kept.owners++;
    if (kept.owners > 1) return;
    this.#count(references, 1);
    for (const rule of table.unique ?? []) this.#claim(rule, table, key, entry);
  }

  #grow(table: Table, by: number): void {
    const growth = (this.#growth.get(table) ?? 0) + by;
    if (by > 0 && table.room !== undefined && this.#state.get(table)!.size + growth > table.room.entries) throw table.room.full();
    this.#growth.set(table, growth);
  }

  /** The draft's copy of an entry. */
  #copy(table: Table, key: string): Kept | undefined {
    const copy = this.#changed.get(table)?.get(key);
    if (copy !== undefined) return copy;
    const kept = this.#state.get(table)!.get(key);
    if (kept === undefined) return undefined;
    const fresh = { ...kept };
    this.#changesOf(table).set(key, fresh);
    return fresh;
  }

  /** Most changes concern few tables, and every name that a sandbox looks up is a change. */
  #changesOf(table: Table): Map<string, Kept> {
    return this.#changed.getOrInsertComputed(table, () => new Map());
  }

  #count(references: readonly Reference[], by: number): void {
    for (const [table, key] of references) this.#copy(table, key)!.references += by;
  }

  /** Throws unless what the entry refers to exists and fits. */
  #checkReferences(table: Table, key: string, entry: object, references: readonly Reference[]): void {
    for (const [target, targetKey] of references) {
      if (this.get(target, targetKey) === undefined)
        throw notFound(`${table.noun} ${key} needs ${target.noun} ${targetKey}, which isn't declared`);
    }
    table.fits?.(entry, this);
  }

  /** Claims the entry's unique value, or throws if another entry has it. */
  #claim(rule: UniqueValue<object>, table: Table, key: string, entry: object): void {
    const value = rule.value(entry);
    if (value === null) return;
    const claims = this.#claims.getOrInsertComputed(rule, () => new Map());
    const holder = claims.get(value) ?? this.#holders.get(rule)!.get(value);
    const other = holder === undefined || holder === key ? undefined : this.get(table, holder);
    if (other !== undefined && rule.value(other) === value) throw rule.taken(entry, holder!);
    claims.set(value, key);
  }

  delta(): Delta {
    const delta = new Delta();
    for (const [table, changed] of this.#changed) {
      const state = this.#state.get(table)!;
      for (const [key, { entry, owners }] of changed) {
        const before = state.get(key)?.entry;
        const after = owners === 0 ? undefined : entry;
        if (before !== after) delta.add(table, key, { before, after });
      }
    }
    return delta;
  }

  /** Finds an entry that doesn't change, but needs the old version of one that does. */
  orphan(delta: Delta): Orphan | null {
    const targets = new Set<Kept>();
    for (const table of TABLES) {
      for (const [key, { before }] of delta.of(table)) {
        const kept = this.#changed.get(table)!.get(key)!;
        if (before !== undefined && kept.references > 0) targets.add(kept);
      }
    }
    if (targets.size === 0) return null;
    for (const table of TABLES) {
      for (const key of this.#state.get(table)!.keys()) {
        const entry = this.get(table, key);
        const references = (entry && table.references?.(entry)) ?? NO_REFERENCES;
        const isTarget = ([target, targetKey]: Reference): boolean => {
          const kept = this.#changed.get(target)?.get(targetKey);
          return kept !== undefined && targets.has(kept);
        };
        if (!references.some(isTarget)) continue;
        try {
          this.#checkReferences(table, key, entry!, references);
        } catch (error) {
          if (!(error instanceof WeftError)) throw error;
          return { table, key, reason: error };
        }
      }
    }
    return null;
  }

  /** Writes the draft to the state. */
  commit(delta: Delta): void {
    for (const table of TABLES) for (const rule of table.unique ?? []) this.#commitHolders(rule, table, delta);
    for (const [table, changed] of this.#changed) {
      const state = this.#state.get(table)!;
      for (const [key, kept] of changed) {
        if (kept.owners === 0) state.delete(key);
        else state.set(key, kept);
      }
    }
  }

  #commitHolders(rule: UniqueValue<object>, table: Table, delta: Delta): void {
    const holders = this.#holders.get(rule)!;
    for (const { before } of delta.of(table).values()) {
      const value = before === undefined ? null : rule.value(before);
      if (value !== null) holders.delete(value);
    }
    for (const [value, key] of this.#claims.get(rule) ?? []) holders.set(value, key);
  }
}
