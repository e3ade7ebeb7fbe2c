// Indexes hosts by name, address, public key and fingerprint, so that a join doesn't have to look at all of them.
import type { NodeRow } from "./rows.ts";

const VALUES = {
  name: ({ name }: NodeRow): readonly string[] => [name],
  address: ({ addresses }: NodeRow): readonly string[] => addresses,
  publicKey: ({ publicKey }: NodeRow): readonly string[] => [publicKey],
  fingerprint: ({ fingerprints }: NodeRow): readonly string[] => fingerprints,
} as const;
type Field = keyof typeof VALUES;
const FIELDS = Object.keys(VALUES) as Field[];

export class NodeIndex {
  readonly #maps = new Map(FIELDS.map((field) => [field, new Map<string, readonly NodeRow[]>()]));

  /** There may be several: hosts behind a NAT share addresses, and so do daemons with different ports. */
  with(field: Field, value: string): readonly NodeRow[] {
    return this.#maps.get(field)!.get(value) ?? [];
  }

  /** Null: the host is new, or was removed. */
  replace(before: NodeRow | null, after: NodeRow | null): void {
    for (const [field, map] of this.#maps) {
      for (const value of before === null ? [] : VALUES[field](before)) {
        const rest = this.with(field, value).filter((node) => node !== before);
        if (rest.length === 0) map.delete(value);
        else map.set(value, rest);
      }
      if (after !== null) for (const value of VALUES[field](after)) map.set(value, [...this.with(field, value), after]);
    }
  }
}
