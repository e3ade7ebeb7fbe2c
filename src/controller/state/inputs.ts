// Remembers what each owner's declaration was computed from, so that a change leads to the owners that it affects.
//
//   apply/settle.ts ─> `read(owner, compute)` ─> the state that it reads notes the owner (src/base/tracked.ts)
//   that state is written ─> the owner is `due` ─> apply/settle.ts
import { Reader } from "../../base/tracked.ts";

/** The host's rules (apply/host-rules.ts), which are computed like a declaration. */
export const HOST = "host";
/** What the rules contain for one sandbox or service: "host/ID". */
export const HOST_PART = "host/";

export class Inputs {
  /** Owners whose declaration may have changed. */
  readonly due = new Set([HOST]);
  /** Owners whose declaration stays as it is for now. */
  readonly held = new Set<string>();
  readonly #readers = new Map<string, Reader>();

  /** Takes an owner whose declaration is due. Undefined: there is none. */
  next(): string | undefined {
    for (const owner of this.due) {
      if (owner === HOST || this.held.has(owner)) continue;
      this.due.delete(owner);
      return owner;
    }
    return undefined;
  }

  /** Runs a computation for the owner. What it reads replaces what the last one has read. */
  read<T>(owner: string, compute: () => T): T {
    const reader = this.#readers.getOrInsertComputed(owner, () => new Reader(() => this.due.add(owner)));
    return reader.run(compute);
  }

  forget(owner: string): void {
    this.#readers.get(owner)?.stop();
    this.#readers.delete(owner);
  }
}
