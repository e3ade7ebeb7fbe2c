// The cluster's rows of projects, claims and owners (src/projects), as this host sees and changes them.

import { isDeepStrictEqual } from "node:util";
import { unavailable } from "../base/errors.ts";
import { ifPreviousManager } from "../previous-release/cluster.ts";
import { withDummyPasswords } from "../previous-release/dummy-password.ts";
import { OWNER_PREFIX, type Owners, ownerKey } from "../projects/data-records.ts";
import { CLAIM_PREFIX, type Claim, claimKey, PROJECT_PREFIX, type Project, projectIn, projectKey } from "../projects/records.ts";
import type { Json } from "../store/store.ts";
import type { HostChangesOptions } from "./host-changes.ts";
import type { Agent } from "./member/agent.ts";
import { servingNode } from "./status.ts";
import type { ProjectRows } from "./view.ts";

export interface ClusterProjectRowsOptions extends Pick<HostChangesOptions, "call"> {
  /** Null: this host isn't in a cluster. */
  readonly agent: () => Agent | null;
}

export class ClusterProjectRows implements ProjectRows {
  readonly #options: ClusterProjectRowsOptions;

  constructor(options: ClusterProjectRowsOptions) {
    this.#options = options;
  }

  get isLeaving(): boolean {
    return this.#options.agent() === null;
  }

  isLeading(): boolean {
    const agent = this.#options.agent();
    if (agent === null || !agent.isManager || !agent.isConnected) return false;
    const { id } = agent.membership.self;
    if (agent.replica.cluster?.store === undefined) return servingNode(agent)?.id === id;
    // With etcd, all managers serve.
    const distances = agent.liveness?.distances(false);
    const up = [...agent.replica.managers.values()].filter((one) => one.id === id || distances?.get(one.id) !== Number.POSITIVE_INFINITY);
    return up.sort((a, b) => a.number - b.number)[0]?.id === id;
  }

  projects(): ReadonlyMap<string, Project | null> {
    const damaged = [...(this.#options.agent()?.replica.unreadable.keys() ?? [])].filter((key) => key.startsWith(PROJECT_PREFIX));
    const rows = [...this.#rows(PROJECT_PREFIX), ...damaged.map((key) => [key, null] as const)];
    return new Map(rows.map(([key, row]) => [projectIn(key), row as Project | null]));
  }

  claims(): ReturnType<ProjectRows["claims"]> {
    return this.#rows(CLAIM_PREFIX).map(([key, claim]) => ({ project: projectIn(key), claim: claim as Claim }));
  }

  owners(): ReadonlyMap<string, Owners> {
    return new Map(this.#rows(OWNER_PREFIX).map(([key, row]) => [projectIn(key), row as Owners]));
  }

  async createOwners(project: string, owners: Owners): Promise<void> {
    const agent = this.#options.agent();
    const key = ownerKey(project);
    if (!agent?.isConnected) throw unavailable("no manager of the cluster answers");
    if (agent.replica.unreadable.has(key)) throw unavailable(`the cluster's row ${key} is damaged`);
    const creation = this.#options.call((link) => link.changeProject({ key, before: null, after: owners as Json }), true);
    if ((await creation.catch((error: unknown) => ifPreviousManager(error, agent.replica.managers.values()))) === null) return;
    await agent.known(({ projectRows }) => projectRows.has(key));
    if (!agent.replica.projectRows.has(key)) throw unavailable("the manager's answer hasn't arrived");
  }

  setOwners(project: string, owners: Owners | null): Promise<void> {
    return this.#change(ownerKey(project), owners);
  }

  async setClaim(project: string, claim: Claim | null): Promise<void> {
    const node = this.#options.agent()?.membership.self.id;
    if (node !== undefined) await this.#change(claimKey(project, node), claim && { ...claim, node });
  }

  setProject(name: string, project: Project | null): Promise<void> {
    return this.#change(projectKey(name), project);
  }

  #rows(prefix: string): (readonly [string, Claim | Project | Owners])[] {
    return [...(this.#options.agent()?.replica.projectRows ?? [])].filter(([key]) => key.startsWith(prefix));
  }

  async #change(key: string, row: Claim | Project | Owners | null): Promise<void> {
    const agent = this.#options.agent();
    if (agent === null) return;
    const [before, after] = [agent.replica.projectRows.get(key) ?? null, row].map((one): Json => JSON.parse(JSON.stringify(one)));
    const stored = withDummyPasswords(before!, agent.replica.outdated.get(key));
    await this.#options.call((link) => link.changeProject({ key, before: stored, after: after! }), true);
    await agent.known(({ projectRows }) => isDeepStrictEqual(projectRows.get(key) ?? null, after));
  }
}
