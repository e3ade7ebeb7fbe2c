// Which manager serves the cluster. One does; the others stand by with a whole copy of its store, and never take over by themselves,
// because neither can tell whether the other has died or the network between them is cut.
//
//   recover     an administrator turns this host's copy into the store, with a newer id than the last one's
//   handOver    the manager that serves stops changing rows, and lets another manager serve
//   retire      a manager that served learns of a newer store, and stands by
//
// It gets the running member, and a function that starts it again with changed rows. Nothing else is kept here.
import { waitUntil, within } from "../base/clock.ts";
import { forbidden, unavailable, WeftError } from "../base/errors.ts";
import { partOf } from "../store/part.ts";
import type { Store } from "../store/store.ts";
import type { Agent } from "./member/agent.ts";
import { type AgentOptions, ROWS } from "./member/options.ts";
import type { SharedManager } from "./member/shared-manager.ts";
import { becomeCopy, becomeStore, listOf } from "./member/store-role.ts";
import { placesOf } from "./node-places.ts";
import type { Standing } from "./protocol.ts";
import { refuseLaterRows, thisVersion, versionRefusal } from "./protocol-number.ts";
import type { NodeRow } from "./rows.ts";
import { isNewerStore, stampOf } from "./store-id.ts";
import type { LastRevision } from "./wire.ts";

export interface SuccessionOptions extends Pick<AgentOptions, "store" | "wire" | "clock" | "timers" | "randomBytes" | "log" | "version"> {
  readonly agent: () => Agent;
  /** Stops the member, changes its rows, and starts it again. */
  readonly reopen: (change: (rows: Store) => Promise<void>) => Promise<void>;
}

interface Answer {
  readonly node: NodeRow;
  readonly standing: Standing;
}

/** A host that is down must not delay the others. */
const ANSWER_MS = 2000;
/** How long the next manager can take until it serves. */
const HAND_OVER_MS = 10_000;

export class Succession {
  readonly #options: SuccessionOptions;

  constructor(options: SuccessionOptions) {
    this.#options = options;
  }

  /** Turns this host's copy into the store. Returns what the administrator should know. */
  async recover(force: boolean): Promise<readonly string[]> {
    const agent = this.#options.agent();
    const { replica, session, manager } = agent;
    if (!agent.isManager) {
      throw forbidden("this host is a worker, which only has part of the cluster state: run `weft cluster recover` on a manager");
    }
    if (agent.isRemoved) throw session!.lastError!;
    const others = await this.otherManagers();
    if (agent.shared !== null) return await this.#recoverShared(agent, agent.shared, others, force);
    if (!force) refuse(agent, others);
    const stores = [replica.store, manager?.newestStore ?? "", ...others.map(({ standing }) => standing.store)];
    const heardAt = session?.currentAt ?? "";
    await this.serve(stores);
    return session === null ? [] : [maybeMissing(heardAt)];
  }

  /** The store may have lost rows that this host has, or may itself be lost. */
  async #recoverShared(agent: Agent, shared: SharedManager, others: readonly Answer[], force: boolean): Promise<readonly string[]> {
    const { replica, session } = agent;
    const etcd = `etcd at ${replica.cluster!.store!.endpoints.join(", ")}`;
    const heardAt = session?.currentAt ?? "";
    if (shared.manager !== null && !force) {
      throw forbidden(
        `the cluster state is in ${etcd}, and all managers serve it: none has to take over. If that etcd has just failed, run this again in half a minute. Use --force only after restoring an older snapshot of etcd: it makes all hosts follow that snapshot`,
      );
    }
    if (shared.manager !== null || (force && shared.isStoreBehind)) {
      await shared.accept(null);
      return [];
    }
    if (shared.isStoreBehind) {
      const better = others.find(({ standing }) => stampOf(standing.store, standing.revision) > stampOf(replica.store, replica.revision));
      if (better !== undefined) {
        throw forbidden(`manager ${better.node.name} has newer cluster state than this host: run \`weft cluster recover\` there`);
      }
      await shared.accept(await listOf(partOf(this.#options.store, ROWS)));
      return [maybeMissing(heardAt)];
    }
    if (replica.cluster!.store!.managed !== undefined) {
      if (!force) refuse(agent, others);
      await this.serve([replica.store, ...others.map(({ standing }) => standing.store)]);
      return [maybeMissing(heardAt), inFile("managed-etcd")];
    }
    if (!force) {
      throw forbidden(
        `the cluster state is in ${etcd}, which this host can't use (${shared.lastError ?? "it hasn't answered yet"}): get it running again. If it is lost for good, --force continues with this host's copy, in a file here`,
      );
    }
    await this.serve([replica.store, ...others.map(({ standing }) => standing.store)]);
    return [maybeMissing(heardAt), inFile("https://...")];
  }

  /**
   * Lets another manager serve the cluster, and this one stand by. Rejects if none can, and then this one continues. `agreed` is called
   * when the other one has said that it takes over.
   */
  async handOver(agreed?: () => void): Promise<void> {
    const { wire, reopen, log, version } = this.#options;
    const agent = this.#options.agent();
    const manager = agent.manager!;
    const fits = (node: NodeRow): boolean =>
      versionRefusal({ ...node, who: node.name }, thisVersion("this host", version), agent.replica.protocol) === null;
    const ready = (await this.otherManagers()).filter(({ node, standing }) => standing.store === agent.replica.store && fits(node));
    const [next] = ready.sort((a, b) => b.standing.revision - a.standing.revision);
    if (next === undefined) {
      throw unavailable(
        "no other manager can take over from this host, because none answers and follows it: see `weft node ls`, or promote another host with `weft node promote`",
      );
    }
    const { name } = next.node;
    const [place] = placesOf(next.node, agent.node);
    const last = { store: agent.replica.store, revision: await manager.pause() };
    try {
      await wire.standings!.takeOver(place!, agent.identity, last).then(agreed, (error: unknown) => {
        // It may have started, and only its answer was lost.
        if (!(error instanceof WeftError) || error.code !== "UNAVAILABLE") throw error;
      });
      const serves = async (): Promise<boolean> => {
        const standing = await this.#ask(agent, next.node);
        return standing?.serves === true && isNewerStore(standing.store, last.store);
      };
      await waitUntil(this.#options, serves, HAND_OVER_MS, () => unavailable(`manager ${name} hasn't taken over: try again`));
    } catch (error) {
      manager.resume();
      throw error;
    }
    log.info({ manager: name }, "another manager serves the cluster instead of this host");
    await reopen((rows) => becomeCopy(rows, last.revision));
  }

  /** Resolves when this host can replace the manager `from`, because it has the last of its changes. */
  async awaitLast(from: NodeRow | undefined, { store, revision }: LastRevision): Promise<void> {
    const agent = this.#options.agent();
    if (from?.role !== "manager" || !agent.isManager || agent.manager !== null) {
      throw forbidden("this host can't take over: only a standby manager can do that");
    }
    const { replica } = agent;
    const isCurrent = (): boolean => replica.store === store && replica.revision >= revision;
    await waitUntil(this.#options, isCurrent, ANSWER_MS, () =>
      forbidden("this host's copy isn't up to date: see `weft cluster status` on it"),
    );
  }

  /** Turns this host's copy into a store that is newer than all `others`. */
  async serve(others: readonly string[]): Promise<void> {
    refuseLaterRows(this.#options.agent().replica, this.#options.version);
    await this.#options.reopen((rows) => becomeStore(rows, others, this.#options.randomBytes));
    this.#options.log.warn("this host serves the cluster instead of another manager");
  }

  /** Reports whether this host serves although another manager took over while this one was down or cut off. */
  async isReplaced(): Promise<boolean> {
    const agent = this.#options.agent();
    if (agent.manager === null) return false;
    return (await this.otherManagers()).some(({ standing }) => isNewerStore(standing.store, agent.replica.store));
  }

  /** Puts this host on standby, to follow the manager that has taken over. */
  async retire(): Promise<void> {
    const { manager, replica } = this.#options.agent();
    if (manager === null) return;
    this.#options.log.warn("another manager has taken over from this host, which is now a standby");
    await this.#options.reopen((rows) => becomeCopy(rows, replica.revision));
  }

  /** The managers that answer, and which rows they have. */
  async otherManagers(): Promise<Answer[]> {
    const agent = this.#options.agent();
    const others = [...agent.replica.nodes.values()].filter(({ id, role }) => role === "manager" && id !== agent.membership.self.id);
    const answers = await Promise.all(others.map(async (node) => ({ node, standing: await this.#ask(agent, node) })));
    return answers.flatMap(({ node, standing }) => (standing === null ? [] : [{ node, standing }]));
  }

  /** Null: the manager answers at none of its addresses. */
  async #ask(agent: Agent, node: NodeRow): Promise<Standing | null> {
    const { wire, timers } = this.#options;
    const { standings } = wire;
    if (standings === undefined) return null;
    const answers = placesOf(node, agent.node).map((place) => standings.ask(place, agent.identity, true));
    const first = Promise.any(answers).catch(() => null);
    return await within(timers, ANSWER_MS, first);
  }
}

/** `heardAt`: when this host last reached a manager; empty: unknown. */
function maybeMissing(heardAt: string): string {
  const last = heardAt === "" ? "since this host last reached the manager that served the cluster" : `after ${heardAt}`;
  return `changes to the cluster ${last} may be missing: networks, tokens, and hosts that joined, changed or were removed. Check \`weft network ls\` and \`weft node ls\`. Hosts publish their sandboxes again automatically`;
}

/** `place`: where the rows were. */
const inFile = (place: string): string =>
  `the cluster state is now in a file on this host, and the other managers stand by: run \`weft cluster store move ${place}\` to let all of them serve the cluster again`;

/** Throws if something could be lost. */
function refuse({ manager, replica, session, liveness }: Agent, others: readonly Answer[]): void {
  if (manager !== null) {
    throw forbidden(
      "this host already serves the cluster. Use --force only after restoring a backup on it: it makes all other hosts follow the restored state",
    );
  }
  const serving = others.find(({ standing }) => standing.serves && !isNewerStore(replica.store, standing.store));
  if (serving !== undefined) {
    const { name } = serving.node;
    throw forbidden(
      `manager ${name} serves the cluster and answers: run \`weft cluster leave\` or \`weft node demote\` there to hand over without loss. With --force, this host takes over immediately, and the latest changes on ${name} may be lost`,
    );
  }
  if (session?.state === "following") {
    throw forbidden(
      `manager ${session.follows} doesn't answer, but did a moment ago: wait a few seconds in case it comes back, or take over immediately with --force`,
    );
  }
  const own = stampOf(replica.store, replica.revision);
  const better = others.find(({ standing }) => stampOf(standing.store, standing.revision) > own);
  if (better !== undefined)
    throw forbidden(`manager ${better.node.name} has newer cluster state than this host: run \`weft cluster recover\` there`);
  const newest = liveness?.newest() ?? null;
  if (newest === null) return;
  throw forbidden(
    `host ${newest.name} has changes that this host lacks: if the manager that made them is gone for good, use --force to confirm that they are lost`,
  );
}
