// The rows that only src/doors reads, as this host sees and changes them. Secrets are sealed and opened here (door-secrets.ts).
import { isDeepStrictEqual } from "node:util";
import { forbidden } from "../base/errors.ts";
import { memo } from "../base/memo.ts";
import type { Json } from "../store/store.ts";
import { notInCluster } from "./admin.ts";
import { DoorSecrets } from "./door-secrets.ts";
import type { HostChangesOptions } from "./host-changes.ts";
import { changedElsewhere } from "./manager/door-rows.ts";
import type { Agent } from "./member/agent.ts";
import { whyNoManager } from "./operators.ts";
import type { DoorRowChange } from "./protocol.ts";
import { SECRET_PREFIX } from "./rows.ts";

/** Rows of the cluster that only src/doors reads. Keys start with "certificate/" (all hosts have them) or "secret/" (managers only). */
export interface DoorRows {
  /** Whether this host can read all secrets and change rows. */
  readonly mayChange: boolean;
  /** Set for the cluster's rows, which keep replaced certificates, so that they can be revoked after a theft. */
  readonly keepsEarlier?: true;
  /** Secrets are missing on workers, and where they can't be opened. */
  list(prefix: string): ReadonlyMap<string, Json>;
  /**
   * All or nothing. `before`: what the change was computed from; null: no row. `after`: null removes the row. Rejects with UNAVAILABLE if
   * one of the rows has changed since, and with FORBIDDEN on workers.
   */
  change(changes: readonly DoorRowChange[]): Promise<void>;
}

export interface ClusterDoorRowsOptions extends Pick<HostChangesOptions, "call"> {
  /** Null: this host isn't in a cluster. */
  readonly agent: () => Agent | null;
}

const isSecret = (key: string): boolean => key.startsWith(SECRET_PREFIX);

/** Parsing the keys takes far longer than listing the rows, so it is done once for each membership and list of authorities. */
const secretsFor = memo(({ secrets: { authorityKey } }: Agent["membership"]) =>
  memo((authorities: readonly string[]) => new DoorSecrets(authorityKey === null ? [] : [authorityKey], authorities)),
);

const secretsOf = ({ membership, authorities }: Agent): DoorSecrets => secretsFor(membership)(authorities);

export class ClusterDoorRows implements DoorRows {
  readonly keepsEarlier = true;
  readonly #options: ClusterDoorRowsOptions;
  readonly #listeners = new Set<() => void>();

  constructor(options: ClusterDoorRowsOptions) {
    this.#options = options;
  }

  get mayChange(): boolean {
    const agent = this.#options.agent();
    return agent !== null && whyNoManager(agent) === null && secretsOf(agent).isCurrent;
  }

  /** For workers: asks a manager for secrets that doors need. Null: there is no such row. */
  fetch(keys: readonly string[]): Promise<readonly Json[]> {
    return this.#options.call((link) => link.doorKeys(keys), true);
  }

  list(prefix: string): ReadonlyMap<string, Json> {
    const agent = this.#options.agent();
    if (agent === null) return new Map();
    const secrets = secretsOf(agent);
    const rows = [...agent.replica.doorRows].filter(([key]) => key.startsWith(prefix));
    const opened = rows.map(([key, row]) => [key, isSecret(key) ? secrets.open(key, row) : row] as const);
    return new Map(opened.filter(([, row]) => row !== null).sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  async change(changes: readonly DoorRowChange[]): Promise<void> {
    const agent = this.#options.agent();
    if (agent === null) throw notInCluster();
    const reason = whyNoManager(agent);
    if (reason !== null) throw forbidden(`certificates can't be changed here: ${reason}`);
    const secrets = secretsOf(agent);
    const stored = changes.map((change): DoorRowChange => {
      const { key, before, after } = change;
      if (!isSecret(key)) return change;
      const row = agent.replica.doorRows.get(key) ?? null;
      if (!isDeepStrictEqual(secrets.open(key, row), before)) throw changedElsewhere(key);
      return { key, before: row, after: after === null ? null : secrets.seal(key, after) };
    });
    await this.#options.call((link) => link.changeRows(stored), true);
    await agent.known(({ doorRows }) => stored.every(({ key, after }) => isDeepStrictEqual(doorRows.get(key) ?? null, after)));
  }

  /** The listener is called after each change of such rows, or of a host's report to the doors. Returns a function that stops this. */
  follow(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Call this when such rows have changed, or this host can read others than before. */
  changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
