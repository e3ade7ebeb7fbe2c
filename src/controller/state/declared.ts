// What the data path was last told, by owner, and whether it has accepted that.

import { DerivedMap } from "../../base/derived-map.ts";
import { TrackedMap } from "../../base/tracked.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { LookedUp } from "../../policy/open-names.ts";
import type { Id } from "../../records/records.ts";

export interface Declared {
  readonly declaration: Declaration;
  /** Resolves when the data path has answered. Null: it has. */
  readonly done: Promise<unknown> | null;
}

export class DeclaredOwners extends DerivedMap<string, Declared> {
  /** Why owners don't have what they need. They keep what they had. */
  readonly errors = new TrackedMap<string, Error>();
  /** Why endpoints got no interface when the daemon started. They count as absent from then on, so they have no error. */
  readonly unrestored = new Map<Id, Error>();
  /** The owners of names' addresses (`nameOwner`) at each endpoint, with the number of their rules. */
  readonly #names = new Map<Id, { rules: number; readonly owners: Set<string> }>();

  override set(owner: string, declared: Declared): this {
    this.#count(owner, declared.declaration);
    return super.set(owner, declared);
  }

  override delete(owner: string): boolean {
    this.#count(owner, null);
    return super.delete(owner);
  }

  /** Reports whether the data path has nothing for the owner, because it has refused it. */
  isMissing(owner: string): boolean {
    return this.errors.has(owner) && !this.has(owner);
  }

  namesAt(endpoint: Id): readonly string[] {
    return [...(this.#names.get(endpoint)?.owners ?? [])];
  }

  /** How many rules the endpoint has because of names. */
  rulesOfNames(endpoint: Id): number {
    return this.#names.get(endpoint)?.rules ?? 0;
  }

  #count(owner: string, declaration: Declaration | null): void {
    if (!owner.startsWith(NAMES)) return;
    const endpoint = owner.slice(NAMES.length, owner.indexOf("/", NAMES.length));
    const names = this.#names.getOrInsert(endpoint, { rules: 0, owners: new Set() });
    names.rules += rulesIn(declaration) - rulesIn(this.get(owner)?.declaration);
    if (declaration === null) names.owners.delete(owner);
    else names.owners.add(owner);
    if (names.owners.size === 0) this.#names.delete(endpoint);
  }
}

const rulesIn = (declaration: Declaration | null | undefined): number => declaration?.rules?.length ?? 0;

// The names of owners. The first three are also the keys of their records.
export const networkOwner = (id: Id): string => `network/${id}`;
export const endpointOwner = (id: Id): string => `endpoint/${id}`;
export const serviceOwner = (id: Id): string => `service/${id}`;
export const groupOwner = (network: Id): string => `policies/${network}`;
export const neighboursOwner = (endpoint: Id): string => `neighbours/${endpoint}`;
export const FAULTS = "faults";
const NAMES = "names/";
/** For an address that an endpoint can reach because of a name. */
export const nameOwner = (endpoint: Id, { name, address }: Pick<LookedUp, "name" | "address">): string =>
  `${NAMES}${endpoint}/${address}/${name}`;
/** For another host on a network that all hosts are on. */
export const hostOwner = (network: Id, host: string): string => `gateway/${network}/${host}`;
