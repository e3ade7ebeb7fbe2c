// This host's records of projects and its claims (src/projects/records.ts) in memory, beside the cluster's rows of them.

import { isDeepStrictEqual } from "node:util";
import { forbidden, type WeftError } from "../../base/errors.ts";
import { nextGeneration } from "../../base/generation.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { shellWord } from "../../base/shell-word.ts";
import { mayDeploy } from "../../cluster/deploy.ts";
import type { ProjectRows } from "../../cluster/view.ts";
import type { Domain } from "../../net/domain.ts";
import type { ListedContainer } from "../../projects/claim.ts";
import { NO_SHARING, readSharing, SHARING_PREFIX, type Sharing, sharingKey } from "../../projects/data-records.ts";
import type { Kept } from "../../projects/holds.ts";
import {
  type AwaitedPlace,
  CLAIM_PREFIX,
  type Claim,
  claimKey,
  isEmptyProject,
  NO_PROJECT,
  PROJECT_PREFIX,
  type Project,
  projectIn,
  projectKey,
  readClaim,
  readProject,
} from "../../projects/records.ts";
import type { Id } from "../../records/records.ts";
import type { Json, Store } from "../../store/store.ts";
import type { ViewContext } from "./context.ts";
import { featureState } from "./features.ts";

/** A domain that no service has at the moment. */
export interface RefusedDomain {
  readonly domain: Domain;
  readonly service: string;
  readonly host: string;
  readonly reason: string;
  /** Set if its host may not deploy, so that it can't close a part of another site. */
  readonly isUntrusted?: true;
}

export class ProjectBook {
  /** By name. Null: its record is damaged. */
  readonly projects = new Map<string, Project | null>();
  claims: ReadonlyMap<string, Claim> = new Map();
  /** By the project's name. */
  readonly sharing = new Map<string, Sharing>();
  /** Changes with `claims`, `sharing`, `listed`, and the cluster's rows of hosts and projects. */
  generation = 0;
  /** Docker's Compose containers. Null: it hasn't listed them since a container last started. */
  listed: readonly ListedContainer[] | null = null;
  /** The restricted domains of Docker's containers, by project. Null: Docker hasn't listed them yet, so those of the claims count. */
  announced: ReadonlyMap<string, readonly AwaitedPlace[]> | null = null;
  /** The projects that Docker has listed without containers since the claims were last computed. The next `up` may come sooner. */
  readonly emptied = new Set<string>();
  /** Since when services have had something that no container asks for, in milliseconds. It begins again with each daemon. */
  readonly unusedSince = new Map<Id, number>();
  /** The domains that containers ask for in vain, on any host. */
  refusedDomains: readonly RefusedDomain[] = [];
  /** The closed places and inherited restrictions that the door was last told about. */
  closedPlaces: readonly string[] = [];
  /** Why services mustn't have visitors, by their ids (src/projects/access.ts). */
  closed: ReadonlyMap<Id, string> = new Map();
  /** The networks that are being removed. No service returns to them. */
  readonly retiring = new Set<Id>();
  /** The sandboxes that `down` has disconnected since the daemon's start, by Docker's name of the network. */
  readonly evicted = new Map<string, Set<Id>>();
  /** Makes the controller compare claims and services soon. */
  changed: () => void = () => {};
  /** Makes the controller take the cluster's services whose names this host's own ones have had. */
  nameFreed: () => void = () => {};
  readonly writes = new SerialQueue();

  touch(): void {
    this.generation = nextGeneration(this.generation);
  }

  async load(store: Store): Promise<void> {
    for (const { key, value } of (await store.survey(SHARING_PREFIX)).entries) {
      // Without the record, a copy is judged like a new one, and a network that is separate stays so while it exists.
      this.sharing.set(projectIn(key), readOrNull(readSharing, value) ?? NO_SHARING);
    }
    const { entries, damaged } = await store.survey(PROJECT_PREFIX);
    for (const { key } of damaged) this.projects.set(projectIn(key), null);
    for (const { key, value } of entries) this.projects.set(projectIn(key), readOrNull(readProject, value));
    // A damaged claim is written again from the containers.
    const claims = (await store.survey(CLAIM_PREFIX)).entries.map(
      ({ key, value }) => [projectIn(key), readOrNull(readClaim, value)] as const,
    );
    this.claims = new Map(claims.filter((one): one is readonly [string, Claim] => one[1] !== null));
  }
}

function readOrNull<T>(read: (value: Json) => T, value: Json): T | null {
  try {
    return read(value);
  } catch {
    return null;
  }
}

export const projectsOf = featureState(() => new ProjectBook());

export type HasProjects = Pick<ViewContext, "features" | "cluster">;
type Writer = HasProjects & { readonly store: Store };

/** Undefined: this host isn't in a cluster of Weft. */
export const projectRows = ({ cluster }: Pick<HasProjects, "cluster">): ProjectRows | undefined =>
  cluster?.self ? cluster.projectRows : undefined;

/** The restricted domains of this host's containers, whether they run or not, by project. */
export function awaitedHere(context: Pick<HasProjects, "features">): ReadonlyMap<string, readonly AwaitedPlace[]> {
  const { announced, claims } = projectsOf(context);
  return announced ?? new Map([...claims].flatMap(([project, { awaited }]) => (awaited === undefined ? [] : [[project, awaited]])));
}

/** The claims of the cluster's other hosts, each with its host's name. */
export function otherClaims(
  context: Pick<HasProjects, "cluster">,
): { project: string; claim: Claim; hostName: string; mayDeploy: boolean }[] {
  return (projectRows(context)?.claims() ?? []).flatMap(({ project, claim }) => {
    const node = claim.node === context.cluster?.self?.id ? undefined : context.cluster?.node(claim.node ?? "");
    return node === undefined ? [] : { project, claim, hostName: node.name, mayDeploy: mayDeploy(node) };
  });
}

/** This host's records, and then the cluster's. Null: it is damaged. */
export const allProjects = (context: HasProjects): { name: string; project: Project | null; isShared: boolean }[] => [
  ...Array.from(projectsOf(context).projects, ([name, project]) => ({ name, project, isShared: false })),
  ...Array.from(context.cluster?.projectRows?.projects() ?? [], ([name, project]) => ({ name, project, isShared: true })),
];

export const keptServices = (context: HasProjects): Kept[] =>
  allProjects(context).flatMap(({ name, project, isShared }) =>
    (project?.services ?? []).map((one) => ({ ...one, project: name, isShared })),
  );

/** The error if what the project has kept can't be read. Its networks and sites then stay closed. */
export function damageOf(context: HasProjects, name: string): WeftError | undefined {
  if (!allProjects(context).some((one) => one.name === name && one.project === null)) return undefined;
  return forbidden(
    `the stored settings of project ${name} are damaged, and may have had passwords or policies: restore the store from a backup, or delete them with \`weft project rm --force ${shellWord(name)}\``,
  );
}

const asJson = (value: object): Json => JSON.parse(JSON.stringify(value));

/** Changes the cluster's row, or else this host's record. `change` returns null to delete it. */
export function changeProject(
  context: Writer,
  name: string,
  isShared: boolean,
  change: (before: Project) => Project | null,
): Promise<void> {
  const book = projectsOf(context);
  const rows = isShared ? context.cluster?.projectRows : undefined;
  return book.writes.run(async () => {
    const before = (rows?.projects() ?? book.projects).get(name);
    const changed = change(before ?? NO_PROJECT);
    const after = changed === null || isEmptyProject(changed) ? undefined : readProject(asJson(changed));
    // Only a user's command replaces a damaged record.
    if (isDeepStrictEqual(before, after) || (before === null && changed !== null)) return;
    if (rows !== undefined) return await rows.setProject(name, after ?? null);
    const key = projectKey(name);
    await context.store.commit(after === undefined ? { deletes: [key] } : { puts: [{ key, value: asJson(after) }] });
    if (after === undefined) book.projects.delete(name);
    else book.projects.set(name, after);
  });
}

/** Replaces this host's claims. Reports whether any has changed. */
export async function storeClaims(context: Writer, claims: ReadonlyMap<string, Claim>): Promise<boolean> {
  const book = projectsOf(context);
  const changed = [...claims].filter(([name, claim]) => !isDeepStrictEqual(book.claims.get(name), claim));
  const deletes = [...book.claims.keys()].filter((name) => !claims.has(name)).map((name) => claimKey(name));
  if (changed.length + deletes.length === 0) return false;
  await context.store.commit({ puts: changed.map(([name, claim]) => ({ key: claimKey(name), value: asJson(claim) })), deletes });
  book.claims = claims;
  book.touch();
  return true;
}

/** The project's containers in Docker's list. Empty while that is unknown. */
export const listedOf = (context: Pick<HasProjects, "features">, project: string): ListedContainer[] =>
  projectsOf(context).listed?.filter((one) => one.project === project) ?? [];

export const sharingOf = (context: Pick<HasProjects, "features">, project: string): Sharing =>
  projectsOf(context).sharing.get(project) ?? NO_SHARING;

/** Changes what this host remembers about the project's data. `change` returns null to delete it. */
export function changeSharing(context: Writer, project: string, change: (before: Sharing) => Sharing | null): Promise<void> {
  const book = projectsOf(context);
  return book.writes.run(async () => {
    const after = change(sharingOf(context, project)) ?? undefined;
    if (isDeepStrictEqual(book.sharing.get(project), after)) return;
    const key = sharingKey(project);
    await context.store.commit(after === undefined ? { deletes: [key] } : { puts: [{ key, value: asJson(after) }] });
    if (after === undefined) book.sharing.delete(project);
    else book.sharing.set(project, after);
    book.touch();
  });
}

/** Deletes these kept services, as far as this host can. */
export async function forgetServices(context: Writer, all: readonly Kept[]): Promise<void> {
  for (const { project, record, isShared } of all) {
    if (isShared && context.cluster?.whyNoManager() !== null) continue;
    await changeProject(context, project, isShared, (before) => ({
      ...before,
      services: before.services.filter((one) => one.record.id !== record.id),
    }));
  }
}
