// Finds managers that this host's rows don't name: those that were promoted while it was cut off. Other hosts are asked, first the one that
// has the newest rows according to gossip.

import { placesOf } from "../node-places.ts";
import type { Standing } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import { canCall } from "../sites.ts";
import { isNewerStore } from "../store-id.ts";

export interface SearchOptions {
  readonly replica: Replica;
  readonly self: NodeId;
  /** 0 <= n < 1 */
  readonly random: () => number;
  /**
   * Rejects if the host doesn't answer, or with `onlyManager` if its certificate isn't a manager's. Absent: the cluster has one manager.
   */
  readonly ask: ((place: string, onlyManager: boolean) => Promise<Standing>) | undefined;
  /** The host with the newest rows, if they are newer than this host's. */
  readonly newest: () => NodeRow | null;
  /** A host that follows a manager that has taken over from this host's manager. */
  readonly successorsFollower: () => NodeRow | null;
}

const PLACES_MAX = 16;

export class ManagerSearch {
  readonly #options: SearchOptions;
  #found = new Set<string>();
  #isSeeking = false;

  constructor(options: SearchOptions) {
    this.#options = options;
  }

  /** Where managers are, as reported by others. */
  get found(): readonly string[] {
    return [...this.#found];
  }

  /**
   * Accepts places to try before all others. The oldest are forgotten, so nobody can keep this host busy with places that have no manager.
   */
  add(places: readonly string[]): void {
    this.#found = new Set([...places, ...this.#found].slice(0, PLACES_MAX));
  }

  /** The rows are current, and name all managers. */
  forget(): void {
    this.#found.clear();
  }

  /** Null: the host doesn't answer. */
  async ask(place: string, onlyManager: boolean): Promise<Standing | null> {
    return (await this.#options.ask?.(place, onlyManager).catch(() => null)) ?? null;
  }

  async #askHost(host: NodeRow): Promise<Standing | null> {
    const { replica, self } = this.#options;
    const [place] = placesOf(host, replica.nodes.get(self));
    return place === undefined ? null : await this.ask(place, false);
  }

  /** To be called when no known manager answers. Asks one host, and a different one next time. */
  async search(): Promise<void> {
    const { replica, self, random, newest } = this.#options;
    const others = [...replica.nodes.values()].filter((node) => node.id !== self && canCall(replica.nodes.get(self), node));
    const asked = newest() ?? others[Math.floor(random() * others.length)];
    const standing = asked === undefined ? null : await this.#askHost(asked);
    this.#found = new Set([...this.#found, ...(standing?.managers ?? [])].slice(0, PLACES_MAX));
  }

  /**
   * Reports whether another manager has taken over from the one that this host follows, and answers. The old manager may be cut off from
   * the new one, and so keep serving the hosts that reach it. This host learns of the new manager through gossip with other hosts, and the
   * new manager proves it.
   */
  async findSuccessor(): Promise<boolean> {
    const witness = this.#options.successorsFollower();
    if (witness === null || this.#isSeeking) return false;
    this.#isSeeking = true;
    try {
      for (const place of (await this.#askHost(witness))?.managers ?? []) {
        const standing = await this.ask(place, true);
        if (!standing?.serves || !isNewerStore(standing.store, this.#options.replica.store)) continue;
        this.add([place]);
        return true;
      }
      return false;
    } finally {
      this.#isSeeking = false;
    }
  }
}
