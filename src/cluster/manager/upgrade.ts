// Finishes a cluster's upgrade, as soon as all hosts have this release's protocol number. Until then the stored rows keep their old forms,
// so a manager of the previous release can take over, and each host migrates them on arrival (../replica.ts).
//
//   1  meta/needs gets the number, if no host has joined or changed in between. From here on, no host of the previous release gets in
//   2  the rows with an old form are stored again, in batches
//   3  meta/format says that there are none left
//
// Each step follows from the rows alone. So any manager continues after a crash, and several may work on it at the same time.
import type { Timers } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { Logger } from "../../base/log.ts";
import { NEEDS_OF_PREVIOUS_RELEASE } from "../../previous-release/cluster.ts";
import { FORMAT } from "../../store/migrations/index.ts";
import { inGroups } from "../../store/replace-rows.ts";
import { CURRENT_NEEDS, PROTOCOL, protocolOf } from "../protocol-number.ts";
import type { Replica } from "../replica.ts";
import { CLUSTER_KEY, FORMAT_KEY, NEEDS_KEY, nodeKey } from "../rows.ts";
import type { Changes } from "./changes.ts";
import type { Ledger } from "./ledger.ts";

export interface UpgradeOptions {
  /** Reports whether other hosts have newer rows than this manager, whose list of hosts then proves nothing. */
  readonly isBehind: () => boolean;
  readonly timers: Timers;
  readonly log: Logger;
}

const PAUSE_MS = 100;

const isFinished = ({ protocol, format }: Replica): boolean => protocol >= PROTOCOL && format >= FORMAT;

/** Null: the upgrade is finished, or waits for a host. */
function nextStep(replica: Replica): Changes | null {
  if (isFinished(replica)) return null;
  if (replica.protocol < PROTOCOL) return raisedNeeds(replica);
  // A damaged row stays as it was found.
  const due = [...replica.outdated].filter(([key]) => !replica.unreadable.has(key));
  const [batch] = inGroups(due.map(([key, value]) => ({ key, value: replica.migrated(key, value) })));
  if (batch === undefined) return { checks: [], puts: [[FORMAT_KEY, FORMAT]], deletes: [] };
  return {
    checks: batch.map(({ key }) => key),
    puts: batch.flatMap(({ key, value }) => (value === null ? [] : [[key, value] as const])),
    deletes: batch.flatMap(({ key, value }) => (value === null ? key : [])),
  };
}

function raisedNeeds({ nodes, needs }: Replica): Changes | null {
  if ([...nodes.values()].every((node) => protocolOf(node) >= PROTOCOL)) {
    return { checks: [CLUSTER_KEY, ...Array.from(nodes.keys(), nodeKey)], puts: [[NEEDS_KEY, CURRENT_NEEDS]], deletes: [] };
  }
  if (Object.keys(NEEDS_OF_PREVIOUS_RELEASE).every((word) => word in needs)) return null;
  return { checks: [NEEDS_KEY], puts: [[NEEDS_KEY, { ...needs, ...NEEDS_OF_PREVIOUS_RELEASE }]], deletes: [] };
}

export class Upgrade {
  readonly #ledger: Ledger;
  readonly #options: UpgradeOptions;
  readonly #attempts: Job;

  constructor(ledger: Ledger, options: UpgradeOptions) {
    this.#ledger = ledger;
    this.#options = options;
    this.#attempts = job("cluster-upgrade", () => this.#advance(), { pauseMs: PAUSE_MS, timers: options.timers });
    ledger.replica.onChange(({ nodes }) => {
      if (nodes.size > 0) this.check();
    });
  }

  /** Call this when the manager starts, and from time to time. */
  check(): void {
    if (!isFinished(this.#ledger.replica)) this.#attempts.cause();
  }

  async #advance(): Promise<void> {
    const { replica } = this.#ledger;
    while (!this.#options.isBehind()) {
      const hasAdvanced = await this.#ledger.change(() => {
        const step = nextStep(replica);
        return { checks: [], puts: [], deletes: [], ...step, result: step !== null };
      });
      if (!hasAdvanced) return;
      if (isFinished(replica)) this.#options.log.info({ protocol: PROTOCOL, format: FORMAT }, "the cluster's upgrade is finished");
    }
  }

  end(): Promise<void> {
    return this.#attempts.end();
  }
}
