// Remembers what each declaration was computed from, so a change leads to those whom it concerns, and nobody has to name them.
//
//   a record, a row, a member's state ... changes ─> `changed(input)` ─> `due`: the owners whose declaration has read it
//   apply/settle.ts ─> `read(owner, compute)` ─> notes the inputs that the computation asks for (followed.ts)
import type { PolicyRecord } from "../../records/policies.ts";
import type { Id } from "../../records/records.ts";

/** The host's rules (apply/host-rules.ts), which are computed like a declaration. */
export const HOST = "host";
/** What the rules contain for one sandbox or service: "host/ID". */
export const HOST_PART = "host/";

export class Inputs {
  /** Owners whose declaration may have changed. */
  readonly due = new Set([HOST]);
  /** Owners whose declaration stays as it is for now. */
  readonly held = new Set<string>();
  /** Records that have changed, by their keys in the store. New ones may have owners that nothing was computed for. */
  readonly records = new Set<string>();
  /** Networks of which only the policies have changed, with each list that they have had since the last declarations. */
  readonly formerPolicies = new Map<Id, readonly (readonly PolicyRecord[])[]>();
  readonly #readers = new Map<string, Set<string>>();
  readonly #inputs = new Map<string, ReadonlySet<string>>();
  #reading: Set<string> | null = null;

  /** Called whenever an input is read. */
  note(input: string): void {
    this.#reading?.add(input);
  }

  /** Takes an owner whose declaration is due. Undefined: there is none. */
  next(): string | undefined {
    for (const owner of this.due) {
      if (owner === HOST || this.held.has(owner)) continue;
      this.due.delete(owner);
      return owner;
    }
    return undefined;
  }

  changed(input: string): void {
    for (const owner of this.#readers.get(input) ?? []) this.due.add(owner);
  }

  /** Runs a computation for the owner. What it reads replaces what the last one has read. */
  read<T>(owner: string, compute: () => T): T {
    const inputs = new Set<string>();
    this.#reading = inputs;
    try {
      return compute();
    } finally {
      this.#reading = null;
      this.#follow(owner, inputs);
    }
  }

  forget(owner: string): void {
    this.#follow(owner, new Set());
    this.#inputs.delete(owner);
  }

  #follow(owner: string, inputs: ReadonlySet<string>): void {
    const before = this.#inputs.get(owner);
    for (const input of before ?? []) {
      if (inputs.has(input)) continue;
      const readers = this.#readers.get(input)!;
      readers.delete(owner);
      if (readers.size === 0) this.#readers.delete(input);
    }
    for (const input of inputs) {
      if (before?.has(input)) continue;
      const readers = this.#readers.get(input);
      if (readers === undefined) this.#readers.set(input, new Set([owner]));
      else readers.add(owner);
    }
    this.#inputs.set(owner, inputs);
  }
}

/** A map whose changes are inputs: "NAME ID". */
export class InputMap<V> extends Map<Id, V> {
  readonly #inputs: Inputs;
  readonly #name: string;

  constructor(inputs: Inputs, name: string) {
    super();
    this.#inputs = inputs;
    this.#name = name;
  }

  override set(id: Id, value: V): this {
    if (this.get(id) === value) return this;
    super.set(id, value);
    this.#inputs.changed(`${this.#name} ${id}`);
    return this;
  }

  override delete(id: Id): boolean {
    const isChange = super.delete(id);
    if (isChange) this.#inputs.changed(`${this.#name} ${id}`);
    return isChange;
  }
}
