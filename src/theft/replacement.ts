// Replaces the cluster's secrets after a theft, for `weft cluster ca --rotate --stolen`.
//
//   rotate the CA ─> no host trusts the old one ─> the ACME account's key ─> the root for private names, and all certificates
//                 ─> no front door shows the old certificates ─> they are revoked (revocation.ts)
//
// The order matters. During a rotation, secrets are sealed for both CAs, and the thief can still pose as a manager. So new secrets are
// only created after it. The work advances while a command runs, and the next command continues it (record.ts).
import { isDeepStrictEqual } from "node:util";
import { type Clock, pause, type Timers } from "../base/clock.ts";
import { forbidden, unavailable } from "../base/errors.ts";
import { someOf } from "../base/text.ts";
import type { NodeView } from "../cluster/admin.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { KeyChange } from "../doors/certificates/key-change.ts";
import { mayBeDoor } from "../records/doors.ts";
import type { ServiceRecord } from "../records/records.ts";
import { replaceAccount, replaceCertificates } from "./domain-keys.ts";
import { putRecord, recordIn, type TheftRecord, unlessChanged } from "./record.ts";
import { type Revoke, Revoker } from "./revocation.ts";
import { type Step, stepsOf } from "./steps.ts";
import { type HostFacts, type Task, tasksOf } from "./tasks.ts";

const LOOK_MS = 250;
/** A blocked step may still continue, as when a front door is learning of the new account. */
const BLOCKED_MS = 15_000;
/** An order by DNS-01 takes minutes. */
const WAITING_MS = 300_000;
const COMMAND = "weft cluster ca --rotate --stolen";
const AGAIN = `run \`${COMMAND}\` again`;

export interface Progress {
  readonly beganAt: string;
  /** Whether Weft has replaced all that it can. */
  readonly isFinished: boolean;
  readonly steps: readonly Step[];
  readonly tasks: readonly Task[];
}

export interface ReplacementOptions {
  readonly cluster: Pick<
    Cluster,
    "authority" | "replaceAuthority" | "nodes" | "storeStatus" | "whyNoManager" | "services" | "doorRows" | "projectRows"
  >;
  readonly host: () => HostFacts;
  readonly changeKey: (oldKey: string, newKey: string, signal: AbortSignal) => Promise<KeyChange>;
  readonly revoke: Revoke;
  readonly clock: Clock;
  readonly timers: Timers;
}

const getsSecrets = ({ node }: NodeView): boolean => node.role === "manager" || mayBeDoor(node);
const namesOf = (nodes: readonly NodeView[]): string => someOf(nodes.map(({ node }) => node.name));

export class Replacement {
  readonly revoker: Revoker;
  readonly #options: ReplacementOptions;

  constructor(options: ReplacementOptions) {
    this.#options = options;
    this.revoker = new Revoker(options);
  }

  /** On a manager, names the step at which an unfinished replacement is. */
  warnings(): Diagnostic[] {
    const { cluster } = this.#options;
    const record = recordIn(cluster.doorRows);
    if (record === null || cluster.whyNoManager() !== null || cluster.services() === null) return [];
    const warn = diagnostic("theft-unfinished");
    const again = remedy`run ${command(COMMAND)} again`;
    return [warn`the replacement of secrets after a theft isn't finished: ${this.#whatIsLeft(record)}: ${again}`];
  }

  #whatIsLeft(record: TheftRecord): string {
    const reason = this.#whyVoid(record);
    if (reason !== null) return `it has to begin again, because ${reason}`;
    const step = this.#steps(record, null).find(({ state }) => state !== "replaced");
    if (step === undefined) return "the command has yet to check the result, and to list what only you can do";
    const why = step.details.length === 0 ? "" : ` (${step.details[0]})`;
    return `Weft has yet to ${step.kind === "revocation" ? "revoke" : "replace"} ${step.text}${why}`;
  }

  /** Begins or continues the replacement, and yields each change. Ends when it is finished, or nothing changes any more. */
  async *run(signal: AbortSignal): AsyncGenerator<Progress> {
    const { cluster, clock, timers } = this.#options;
    const whyNoManager = cluster.whyNoManager();
    if (whyNoManager !== null) throw forbidden(`the cluster's secrets can only be replaced on the leader, and ${whyNoManager}`);
    const earlier = recordIn(cluster.doorRows);
    const isResumed = earlier !== null && this.#whyVoid(earlier) === null;
    const { beganAt } = isResumed ? earlier : await this.#begin(signal);
    this.revoker.hurry();
    let accountError: string | null = null;
    let last: Progress | null = null;
    let changedMs = 0;
    while (!signal.aborted) {
      const progress = this.#progress(this.#record(beganAt), isResumed, accountError);
      if (progress.isFinished) {
        await cluster.doorRows.change([putRecord(cluster.doorRows, null)]);
        return yield progress;
      }
      if (!isDeepStrictEqual(progress, last)) {
        last = progress;
        changedMs = clock.monotonicMs();
        yield progress;
      }
      if (clock.monotonicMs() - changedMs > patienceMs(progress)) return;
      if (await this.#noteHosts(beganAt)) {
        accountError ??= await this.#replaceAccount(signal);
        await unlessChanged(replaceCertificates(cluster.doorRows, this.#names(), this.#nowMs()));
        await this.revoker.work(signal);
      }
      await pause(timers, LOOK_MS, signal);
    }
  }

  /** Stores a new record, and starts the rotation of the CA. */
  async #begin(signal: AbortSignal): Promise<TheftRecord> {
    const { cluster, clock } = this.#options;
    const { etcd, serves, node } = await cluster.storeStatus();
    if (etcd !== null) {
      const back =
        etcd.managed === undefined
          ? `Then replace ${etcd.keyFile} on all managers, make etcd refuse the old certificate, and move the state back`
          : "Then `weft cluster store move managed-etcd` creates an etcd with new keys";
      throw forbidden(
        `the cluster state is in etcd, where the CA's key seals secrets: run \`weft cluster store move file\`, and this command again on the same host. ${back}`,
      );
    }
    if (!serves)
      throw forbidden(`this host doesn't serve the cluster: run the command on ${node || "the leader that `weft node ls` shows"}`);
    const { fingerprint, former } = cluster.authority();
    if (former.length > 0) {
      throw forbidden(
        `an earlier rotation of the CA hasn't finished, and its new key may be stolen too: do what \`weft cluster ca\` shows, and ${AGAIN}`,
      );
    }
    await this.#checkHolders(signal);
    const record: TheftRecord = { beganAt: clock.nowIso(), former: fingerprint, holders: this.#holders() };
    await cluster.doorRows.change([putRecord(cluster.doorRows, record)]);
    await cluster.replaceAuthority();
    return record;
  }

  /** A missing host may be the stolen one. After a start or a move of the state, it takes some seconds until hosts count as ready. */
  async #checkHolders(signal: AbortSignal): Promise<void> {
    const { cluster, clock, timers } = this.#options;
    const away = (): NodeView[] => cluster.nodes().filter((view) => getsSecrets(view) && view.state !== "ready");
    const untilMs = clock.monotonicMs() + BLOCKED_MS;
    while (away().some(({ state }) => state !== "down") && clock.monotonicMs() < untilMs && !signal.aborted)
      await pause(timers, LOOK_MS, signal);
    signal.throwIfAborted();
    if (away().length === 0) return;
    throw forbidden(
      `managers and front doors get the new secrets, but there is no answer from ${namesOf(away())}: remove a stolen host with \`weft node rm --force NAME\`, and start the others`,
    );
  }

  /** Why the replacement has to begin again. Null: it can continue. */
  #whyVoid(record: TheftRecord): string | null {
    const { fingerprint, former } = this.#options.cluster.authority();
    const holders = this.#holders();
    if (record.holders.some((id) => !holders.includes(id))) return "a host that may have new secrets is no manager or front door any more";
    if (fingerprint === record.former && former.length === 0) return "the cluster has returned to its old CA";
    if (record.authority !== undefined && record.authority !== fingerprint) return "the cluster's CA was rotated again";
    return null;
  }

  /** Returns the record of this replacement. Throws if it can't continue. */
  #record(beganAt: string): TheftRecord {
    const record = recordIn(this.#options.cluster.doorRows);
    if (record?.beganAt !== beganAt) throw unavailable("another command has taken over the replacement: see the output of that one");
    const reason = this.#whyVoid(record);
    if (reason !== null) throw unavailable(`the replacement has to begin again, because ${reason}: ${AGAIN}`);
    return record;
  }

  /** Stores which hosts get secrets, and the new CA once it is the only one. Reports whether new secrets may be created. */
  async #noteHosts(beganAt: string): Promise<boolean> {
    const { cluster } = this.#options;
    const record = this.#record(beganAt);
    const { fingerprint, former } = cluster.authority();
    const after: TheftRecord = { ...record, holders: this.#holders(), ...(former.length === 0 && { authority: fingerprint }) };
    if (!isDeepStrictEqual(after, record)) await cluster.doorRows.change([putRecord(cluster.doorRows, after)]);
    return after.authority !== undefined;
  }

  /** Returns why it has failed, or null. The certificates don't wait for it, because their new keys are safe with any account. */
  async #replaceAccount(signal: AbortSignal): Promise<string | null> {
    const { cluster, changeKey } = this.#options;
    try {
      await unlessChanged(replaceAccount(cluster.doorRows, (oldKey, newKey) => changeKey(oldKey, newKey, signal), this.#nowMs()));
      return null;
    } catch (error) {
      if (signal.aborted) throw error;
      return (error as Error).message;
    }
  }

  #progress(record: TheftRecord, isResumed: boolean, accountError: string | null): Progress {
    const { cluster, host } = this.#options;
    const rows = cluster.doorRows;
    const nodes = cluster.nodes();
    const steps = this.#steps(record, accountError);
    const kept = [...cluster.projectRows.projects().values()].flatMap((project) => project?.services.map((one) => one.record) ?? []);
    const claimed = cluster.projectRows.claims().flatMap(({ claim }) => claim.services.flatMap(({ domains }) => domains ?? []));
    const services = [...this.#services(), ...kept];
    return {
      beganAt: record.beganAt,
      isFinished: record.account !== undefined && record.domains !== undefined && steps.every(({ state }) => state === "replaced"),
      steps,
      tasks: tasksOf({ ...host(), record, isResumed, rows, nodes, services, claimed, nowMs: this.#nowMs() }),
    };
  }

  #steps(record: TheftRecord, accountError: string | null): Step[] {
    const { cluster } = this.#options;
    return stepsOf({
      record,
      rows: cluster.doorRows,
      nodes: cluster.nodes(),
      authority: cluster.authority(),
      used: this.#names(),
      accountError,
      revocationError: this.revoker.error,
      nowMs: this.#nowMs(),
    });
  }

  #holders(): string[] {
    return this.#options.cluster
      .nodes()
      .filter(getsSecrets)
      .map(({ node }) => node.id);
  }

  /** Certificates without a domain are removed, so unknown services mustn't count as none. */
  #services(): ServiceRecord[] {
    const rows = this.#options.cluster.services();
    if (rows === null) throw unavailable(`this host doesn't know the cluster's services yet: ${AGAIN}`);
    return rows.map(({ service }) => service);
  }

  #names(): Set<string> {
    return new Set(this.#services().flatMap(({ domains = [] }) => domains.map(({ name }) => name)));
  }

  #nowMs(): number {
    return Date.parse(this.#options.clock.nowIso());
  }
}

/** How long the command waits for the next change. All other steps wait for the first. */
function patienceMs({ steps }: Progress): number {
  const open = steps.filter(({ state }) => state !== "replaced");
  const isBlocked = steps[0]!.state === "blocked" || (open.length > 0 && open.every(({ state }) => state === "blocked"));
  return isBlocked ? BLOCKED_MS : WAITING_MS;
}
