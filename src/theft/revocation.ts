// Revokes the stolen certificates that no front door uses any more, and forgets earlier certificates when they expire.
//
//   listed as stolen ─> replaced or removed ─> every front door reports that it doesn't use it ─> revoked ─> its key is deleted
//
// All of that is in the cluster's rows, so each manager works on it in the background, with or without a command. If two revoke the same
// certificate, or an answer is lost, the CA says that it is revoked already.
import { backOff } from "../base/backoff.ts";
import type { Clock } from "../base/clock.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import type { NodeView } from "../cluster/admin.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import { Certificates, earlierIn, type Held, type Pair } from "../doors/certificates/rows.ts";
import { addStolen, listId, type StolenCertificate, shortSerial, stolenIn, unrevokedIn } from "../doors/certificates/stolen.ts";
import { reportOf } from "../doors/cluster/host-reports.ts";
import { hasNothingToReport } from "../previous-release/doors.ts";
import { mayBeDoor } from "../records/doors.ts";
import { unlessChanged } from "./record.ts";

/** So many fit into one change of the rows. */
const AT_ONCE = 50;
const RETRY_FIRST_MS = 5000;
const RETRY_LAST_MS = 3_600_000;

/** Returns null once the certificate is revoked, or why Weft can't have that done. Rejects if a later attempt may succeed. */
export type Revoke = (directory: string, pair: Pair, signal: AbortSignal) => Promise<string | null>;

/** A stolen certificate that the cluster has replaced or removed, and that is still valid. */
export interface Unrevoked {
  readonly certificate: Held;
  /** The hosts that may still show it. */
  readonly hosts: readonly NodeView[];
}

/** A host that is down counts too, because it may only be cut off from the others. */
export function unrevoked(rows: DoorRows, nodes: readonly NodeView[], nowMs: number): Unrevoked[] {
  const valid = unrevokedIn(rows).filter(({ notAfter }) => Date.parse(notAfter) > nowMs);
  if (valid.length === 0) return [];
  const list = listId(stolenIn(rows));
  const doors = nodes.flatMap((view) => {
    const { node } = view;
    const { stolen, hasOwnDoor } = reportOf(node);
    const mayShow = node.caddy !== undefined && !hasNothingToReport(node, mayBeDoor(node) || hasOwnDoor === true);
    if (stolen?.list === list) return { view, used: new Set(stolen.used) };
    return mayShow ? { view, used: null } : [];
  });
  return valid.map((certificate) => ({
    certificate,
    hosts: doors.filter(({ used }) => used?.has(shortSerial(certificate.serial)) ?? true).map(({ view }) => view),
  }));
}

export interface RevokerOptions {
  readonly cluster: Pick<Cluster, "nodes" | "doorRows">;
  readonly revoke: Revoke;
  readonly clock: Clock;
}

export class Revoker {
  /** Why the last attempt has failed. Null: it hasn't. */
  error: string | null = null;
  readonly #options: RevokerOptions;
  readonly #queue = new SerialQueue();
  /** Those that have failed come last, so that one certificate can't hold up the others. */
  readonly #failures = new Map<string, number>();
  #pauseMs = RETRY_FIRST_MS;
  #retryAtMs = 0;

  constructor(options: RevokerOptions) {
    this.#options = options;
  }

  /** Ends the pause after a failure. */
  hurry(): void {
    [this.error, this.#pauseMs, this.#retryAtMs] = [null, RETRY_FIRST_MS, 0];
  }

  /** Does some of what is due, if this host is a manager. */
  work(signal: AbortSignal): Promise<void> {
    return this.#queue.run(async () => {
      const { cluster, clock } = this.#options;
      if (!cluster.doorRows.mayChange) return;
      await unlessChanged(this.#forgetExpired());
      if (clock.monotonicMs() >= this.#retryAtMs) await unlessChanged(this.#revokeSome(signal));
    });
  }

  async #forgetExpired(): Promise<void> {
    const rows = this.#options.cluster.doorRows;
    const expired = earlierIn(rows).filter(({ notAfter }) => Date.parse(notAfter) <= this.#nowMs());
    if (expired.length === 0) return;
    const certificates = new Certificates(rows);
    await certificates.commit(expired.slice(0, AT_ONCE).flatMap((one) => certificates.removeEarlier(one)));
  }

  async #revokeSome(signal: AbortSignal): Promise<void> {
    const { cluster, clock, revoke } = this.#options;
    const rows = cluster.doorRows;
    if (unrevokedIn(rows).length === 0) return;
    const failuresOf = ({ serial }: Held): number => this.#failures.get(serial) ?? 0;
    const due = unrevoked(rows, cluster.nodes(), this.#nowMs())
      .flatMap(({ certificate, hosts }) => (hosts.length === 0 ? certificate : []))
      .sort((a, b) => failuresOf(a) - failuresOf(b));
    const before = new Certificates(rows);
    const ended: (Held & StolenCertificate)[] = [];
    for (const one of due.slice(0, AT_ONCE)) {
      const pair = before.earlierPairOf(one);
      try {
        const refusal = pair === null ? "its key can't be read" : await revoke(one.source, pair, signal);
        ended.push({ ...one, ...(refusal === null ? { revokedAt: clock.nowIso() } : { refusal }) });
        this.hurry();
      } catch (error) {
        if (signal.aborted) break;
        this.error = (error as Error).message;
        this.#failures.set(one.serial, failuresOf(one) + 1);
        this.#retryAtMs = clock.monotonicMs() + this.#pauseMs;
        this.#pauseMs = backOff(this.#pauseMs, RETRY_LAST_MS);
        break;
      }
    }
    if (ended.length === 0) return;
    const certificates = new Certificates(rows);
    // A refused one keeps its key, so the next replacement tries again.
    const deleted = ended.flatMap((one) => (one.revokedAt === undefined ? [] : certificates.removeEarlier(one)));
    await rows.change([addStolen(rows, { certificates: ended }, this.#nowMs()), ...deleted]);
  }

  #nowMs(): number {
    return Date.parse(this.#options.clock.nowIso());
  }
}
