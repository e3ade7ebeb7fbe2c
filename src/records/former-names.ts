// The names that networks and Compose projects have had. An allowlist with such a name means the container, so the name doesn't resolve
// outside while that is gone (controller/views/listed-names.ts).
//
//   former-name/network/ID/NAME      deleted with the network
//   former-name/project/NAME/NAME    outlasts `docker compose down`, until `weft project rm`
//
// Each host stores those of its own endpoints, and managers those of the cluster's, in the transaction that takes the name away. So no
// crash comes between the two. The key says everything, and its revision tells its age.
import type { Id } from "./records.ts";

export const FORMER_NAME_PREFIX = "former-name/";
const NETWORKS_PREFIX = `${FORMER_NAME_PREFIX}network/`;
const PROJECTS_PREFIX = `${FORMER_NAME_PREFIX}project/`;

/** Projects share their limit, because a CI host has a new project for each job. */
export const FORMER_NAMES_MAX = { perNetwork: 1000, ofAllProjects: 5000 } as const;

/** The start of the keys of a network's names. */
export const networkScope = (id: Id): string => `${NETWORKS_PREFIX}${id}/`;
/** The same for a project. A label can contain any text. */
export const projectScope = (project: string): string => `${PROJECTS_PREFIX}${encodeURIComponent(project)}/`;

/** The last part of a key. */
export const nameIn = (key: string): string => key.slice(key.lastIndexOf("/") + 1);

/** Reports whether the text is the key of a project's name, or the project's scope. */
export const isOfProjectScope = (text: string): boolean => text.startsWith(PROJECTS_PREFIX) && text.split("/").length === 4;

/** Reports whether the key is `wanted`, or within that scope. */
export const isWithin = (key: string, wanted: string): boolean => (wanted.endsWith("/") ? key.startsWith(wanted) : key === wanted);

const DNS_NAME = /^(?=.{1,253}$)[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$/;
/** Docker's default hostname and a sandbox's default name, which never return. */
const FROM_ID = /^(sandbox-)?[0-9a-f]{12}$/;

/** A sandbox or service on one network. */
export interface NameHolder {
  readonly networkId: Id;
  readonly project: string | undefined;
  readonly names: readonly string[];
}

/** The keys that remember its names. */
export function formerNameKeys({ networkId, project, names }: NameHolder): string[] {
  const scopes = project === undefined ? [networkScope(networkId)] : [networkScope(networkId), projectScope(project)];
  const lasting = names.map((name) => name.toLowerCase()).filter((name) => DNS_NAME.test(name) && !FROM_ID.test(name));
  return scopes.flatMap((scope) => lasting.map((name) => scope + name));
}

/** The keys of the names that are lost when `before` becomes `after`. */
export function lostNameKeys(before: readonly NameHolder[], after: readonly NameHolder[]): string[] {
  const kept = new Set(after.flatMap(formerNameKeys));
  return before.flatMap(formerNameKeys).filter((key) => !kept.has(key));
}

/** Keys with the same result share a limit. */
const poolOf = (key: string): string => (key.startsWith(PROJECTS_PREFIX) ? PROJECTS_PREFIX : key.slice(0, key.lastIndexOf("/") + 1));

export interface NameChanges {
  readonly puts: readonly (readonly [key: string, value: Record<string, never>])[];
  readonly deletes: readonly string[];
}

export interface Ages {
  revisionOf(key: string): number;
  /** Reports whether the key stays even if it is the oldest. */
  isNeeded?(key: string): boolean;
}

/** The keys in one store. */
export class FormerNames {
  readonly #pools = new Map<string, Set<string>>();

  /** Call this for each change in the store. */
  note(key: string, exists: boolean): void {
    const pool = poolOf(key);
    const keys = this.#pools.get(pool) ?? new Set();
    if (exists) keys.add(key);
    else keys.delete(key);
    if (keys.size === 0) this.#pools.delete(pool);
    else this.#pools.set(pool, keys);
  }

  has(key: string): boolean {
    return this.#pools.get(poolOf(key))?.has(key) === true;
  }

  /** `wanted`: a scope, or one key. */
  within(wanted: string): string[] {
    return [...(this.#pools.get(poolOf(wanted)) ?? [])].filter((key) => isWithin(key, wanted));
  }

  /** The keys of networks that don't exist. */
  orphans(exists: (network: Id) => boolean): string[] {
    const isOrphan = (pool: string): boolean => pool.startsWith(NETWORKS_PREFIX) && !exists(pool.slice(NETWORKS_PREFIX.length, -1));
    return [...this.#pools].flatMap(([pool, keys]) => (isOrphan(pool) ? [...keys] : []));
  }

  /** The changes that store these keys. Beyond a limit, they delete the names that have been gone the longest. */
  storing(keys: readonly string[], { revisionOf, isNeeded = () => false }: Ages): NameChanges {
    const written = new Set(keys);
    const deletes: string[] = [];
    for (const pool of new Set(keys.map(poolOf))) {
      const max = pool === PROJECTS_PREFIX ? FORMER_NAMES_MAX.ofAllProjects : FORMER_NAMES_MAX.perNetwork;
      const stored = this.#pools.get(pool) ?? new Set();
      const added = [...written].filter((key) => poolOf(key) === pool && !stored.has(key));
      const excess = stored.size + added.length - max;
      if (excess <= 0) continue;
      const oldestFirst = [...stored].filter((key) => !written.has(key)).sort((a, b) => revisionOf(a) - revisionOf(b));
      deletes.push(...oldestFirst.filter((key) => !isNeeded(key)).slice(0, excess));
    }
    return { puts: Array.from(written, (key) => [key, {}]), deletes };
  }
}
