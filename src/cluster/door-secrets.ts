// The secrets among the rows that only src/doors reads. Managers seal them with the key of the cluster's authority, so workers, an etcd and
// its snapshots have nothing in the clear.
//
// When the authority is replaced, each secret is sealed for both authorities. So managers that don't have the new key yet can read it, and
// it isn't lost if that key is.
import type { Json } from "../store/store.ts";
import { authorityId } from "../trust/authority.ts";
import { open, seal, storageKeyOf } from "../trust/secrets.ts";

/** What is stored: the sealed texts by the ids of the authorities. */
type Sealed = Readonly<Record<string, string>>;

/** `authority`: its certificate. */
export const isSealedFor = (stored: Json, authority: string): boolean => Object.hasOwn(stored as Sealed, authorityId(authority));

export class DoorSecrets {
  /** Of this manager, by authority. */
  readonly #keys: ReadonlyMap<string, Uint8Array>;
  /** The authorities whose keys seal. */
  readonly #current: readonly string[];

  /** `keys`: of the authorities that this host has or had, in PEM, the newest first. `authorities`: the certificates that hosts trust. */
  constructor(keys: readonly string[], authorities: readonly string[]) {
    this.#keys = new Map(keys.map((key) => [authorityId(key), storageKeyOf(key)]));
    this.#current = authorities.map(authorityId);
  }

  /** Whether this host has the key of the newest authority, for which each secret is sealed. */
  get isCurrent(): boolean {
    return this.#keys.has(this.#current.at(-1) ?? "");
  }

  /** `key`: of the row. Null: this host can't open it. */
  open(key: string, stored: Json): Json {
    for (const [id, text] of Object.entries((stored ?? {}) as Sealed)) {
      const storageKey = this.#keys.get(id);
      if (storageKey === undefined) continue;
      try {
        return JSON.parse(Buffer.from(open(storageKey, text, key)).toString()) as Json;
      } catch {} // it is damaged, and the next one may not be
    }
    return null;
  }

  seal(key: string, value: Json): Sealed {
    const secret = Buffer.from(JSON.stringify(value));
    return Object.fromEntries(
      this.#current.flatMap((id) => {
        const storageKey = this.#keys.get(id);
        return storageKey === undefined ? [] : [[id, seal(storageKey, secret, key)]];
      }),
    );
  }
}
