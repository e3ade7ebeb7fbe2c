// Removes short-lived hosts (../short-lived.ts) that are gone. It is called once a minute, and counts these calls instead of reading a
// clock. So the time in which this manager was stopped or asleep doesn't count.
//
//   absent ─ 4 checks ─> a row marks it ─ 2 checks ─> removed
//
// Several managers may share the store, and the host follows only one. That one deletes the mark, which voids the removal.
//
// A manager that is cut off misses all hosts too. So a check only counts if no host hears the absent one, and if there is a reason to
// believe that the fault isn't here: the host has closed its connection, as the kernel does for a process that ends, or this manager is
// in touch with half of the other hosts. Without either, it waits for a day.
import type { Clock } from "../../base/clock.ts";
import { ABSENT_PREFIX, absentGuard, type NodeId, type NodeRow, nodeKey } from "../rows.ts";
import type { Ledger } from "./ledger.ts";

/** What this manager's host knows from the probes between hosts. */
export interface Hearsay {
  /** The hosts that this one or another hears. The value is when this host last heard them itself, if ever. */
  readonly living: ReadonlyMap<NodeId, number | null>;
  /** Whether this host's own probes get answers. Otherwise `living` may be out of date. */
  readonly isReliable: boolean;
}

export const NO_HEARSAY: Hearsay = { living: new Map(), isReliable: false };

export interface ExpiryOptions {
  readonly clock: Clock;
  readonly self: () => NodeId | null;
  readonly isFollowedBy: (id: NodeId) => boolean;
  readonly hearsay: () => Hearsay;
  /** Removes the host, if `isDue` still holds when the change is planned. */
  readonly remove: (id: NodeId, isDue: () => boolean) => Promise<void>;
}

interface Absence {
  readonly hasHungUp: boolean;
  checks: number;
  /** The checks that count. */
  sureChecks: number;
  /** The revision of its mark; 0: none was seen. */
  mark: number;
  checksSinceMark: number;
}

const CHECKS_UNTIL_MARK = 4;
/** Every other manager has a check in this time. */
const CHECKS_AFTER_MARK = 2;
const CHECKS_IN_A_DAY = 24 * 60;
/** Keepalives need longer to end a connection. So one that ends this soon after a sign of life was closed by the other side. */
const HANG_UP_MS = 10_000;

const newAbsence = (hasHungUp: boolean): Absence => ({ hasHungUp, checks: 0, sureChecks: 0, mark: 0, checksSinceMark: 0 });

export class Expiry {
  readonly #ledger: Ledger;
  readonly #options: ExpiryOptions;
  readonly #absences = new Map<NodeId, Absence>();

  constructor(ledger: Ledger, options: ExpiryOptions) {
    this.#ledger = ledger;
    this.#options = options;
  }

  /** To be called when a host stops following this manager. `beganMs`: when it started to. */
  disconnected(id: NodeId, beganMs: number): void {
    if (!this.#ledger.replica.nodes.get(id)?.isShortLived) return;
    const { clock, hearsay } = this.#options;
    const heardMs = Math.max(beganMs, hearsay().living.get(id) ?? beganMs);
    this.#absences.set(id, newAbsence(clock.monotonicMs() - heardMs < HANG_UP_MS));
  }

  async check(): Promise<void> {
    const { self, isFollowedBy, hearsay } = this.#options;
    const { nodes } = this.#ledger.replica;
    const others = [...nodes.values()].filter(({ id }) => id !== self());
    const absent = new Set(others.filter(({ id, isShortLived }) => isShortLived && !isFollowedBy(id)).map(({ id }) => id));
    for (const id of this.#absences.keys()) if (!absent.has(id)) this.#absences.delete(id);
    await this.#deleteMarks();
    if (absent.size === 0) return;
    const heard = hearsay();
    const isInTouch = this.#isInTouch(others, heard);
    for (const id of absent) await this.#count(id, heard.living.has(id), isInTouch);
  }

  /** Deletes those of hosts that follow this manager, and of hosts that are no longer members. */
  async #deleteMarks(): Promise<void> {
    const ledger = this.#ledger;
    const isVoid = (id: NodeId): boolean => this.#options.isFollowedBy(id) || id === this.#options.self() || !ledger.has(nodeKey(id));
    await ledger.change(() => {
      const marks = ledger.withPrefix(ABSENT_PREFIX).map(([key]) => key);
      return { checks: [], puts: [], deletes: marks.filter((key) => isVoid(key.slice(ABSENT_PREFIX.length))), result: undefined };
    });
  }

  #isInTouch(others: readonly NodeRow[], { living, isReliable }: Hearsay): boolean {
    const isHeard = ({ id }: NodeRow): boolean => this.#options.isFollowedBy(id) || (isReliable && living.has(id));
    const heard = others.filter(isHeard).length;
    const missed = others.filter((node) => !node.isShortLived && !isHeard(node)).length;
    return heard > 0 && heard >= missed;
  }

  async #count(id: NodeId, isHeard: boolean, isInTouch: boolean): Promise<void> {
    const ledger = this.#ledger;
    const key = absentGuard(id);
    const known = this.#absences.get(id);
    const isRefuted = known !== undefined && known.mark !== 0 && !ledger.has(key);
    const absence = known === undefined || isRefuted ? newAbsence(false) : known;
    this.#absences.set(id, absence);
    absence.checks++;
    if (isHeard) absence.sureChecks = 0;
    else if (absence.hasHungUp || isInTouch) absence.sureChecks++;
    if (absence.sureChecks < CHECKS_UNTIL_MARK && absence.checks < CHECKS_IN_A_DAY) return;
    await ledger.change(() => {
      const puts = ledger.has(key) || !ledger.has(nodeKey(id)) ? [] : [[key, {}] as const];
      return { checks: [key, nodeKey(id)], puts, deletes: [], result: undefined };
    });
    const mark = ledger.revisionOf(key);
    absence.checksSinceMark = mark !== 0 && mark === absence.mark ? absence.checksSinceMark + 1 : 0;
    absence.mark = mark;
    if (absence.checksSinceMark < CHECKS_AFTER_MARK) return;
    await this.#options.remove(id, () => ledger.revisionOf(key) === mark && !this.#options.isFollowedBy(id));
  }
}
