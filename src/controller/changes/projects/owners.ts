// Stores the owners of projects' data in the cluster's rows, and changes one for `weft project move`.

import { isDeepStrictEqual } from "node:util";
import { forbidden, notFound, unavailable } from "../../../base/errors.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { findNode } from "../../../cluster/find-node.ts";
import { withPreviousFields } from "../../../previous-release/projects.ts";
import type { Host, ProjectOnHost } from "../../../projects/data/hosts.ts";
import { dependentsOf, movedTo, sharersOf, withFirstDecisions } from "../../../projects/data/moves.ts";
import { partsOf } from "../../../projects/data/placement.ts";
import { answersForOthers } from "../../../projects/data/roles.ts";
import type { Ownership } from "../../../projects/data-records.ts";
import { COPIES_LABEL } from "../../../projects/labels.ts";
import { hostFor, mayStoreOwners, placedProjects, placementOf } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, LABELS_LOCK } from "../../state/locks.ts";
import { projectRows } from "../../state/projects.ts";
import { listProjects } from "../../views/projects.ts";
import { refusalOf } from "./services.ts";

/** The row stays while the project is down, so that no other host starts one with its name. */
export async function storeOwners(context: Context, project: string, owners: readonly Ownership[]): Promise<void> {
  const rows = context.cluster!.projectRows!;
  const before = rows.owners().get(project);
  const placement = placementOf(context, project);
  const members = partsOf(placement).filter(({ membership }) => membership === "member");
  if (before === undefined && members.length === 0) return;
  // Hosts can't always ask before they start: with podman, before `weft cluster init`, or under the previous release.
  const [first] = members.sort((a, b) => Number(b.mayDeploy) - Number(a.mayDeploy) || a.number - b.number);
  const host = placement.host ?? (owners[0]?.owner || first?.node);
  const claims = rows.claims().flatMap((one) => (one.project === project ? one.claim : []));
  const decided = withFirstDecisions(before?.services ?? [], owners, context.clock.nowIso());
  const services = withPreviousFields(decided, before?.services ?? [], claims);
  const after = { ...before, ...(host !== undefined && { host }), ...(placement.id !== undefined && { id: placement.id }), services };
  if (isDeepStrictEqual(before, after)) return;
  await rows.setOwners(project, after);
  for (const { name, owner } of services) {
    if (before?.services.find((one) => one.name === name)?.owner === owner) continue;
    context.log("info", "a service with data has a new owner", { service: `${project}/${name}`, host: context.cluster!.node(owner)?.name });
  }
}

/** For the leading manager. What fails is repeated with the next pass. */
export async function followOwners(context: Context): Promise<void> {
  for (const project of placedProjects(context)) {
    if (!mayStoreOwners(context)) return;
    const reason = await refusalOf(storeOwners(context, project, placementOf(context, project).owners));
    if (reason !== null) context.log("info", "cannot store the owners of a project's data: retrying", { project, reason: reason.message });
  }
}

export interface Moved {
  /** "shop/db" */
  readonly services: readonly string[];
  readonly host: string;
  readonly warnings: readonly string[];
}

/** `reference`: "shop/db", or "shop" for all its services with an owner. `force`: also while the owner's container runs. */
export function moveData(context: Context, reference: string, host: string, force: boolean): Promise<Moved> {
  const [, project = reference, service] = /^([^/]+)\/(.+)$/.exec(reference) ?? [];
  return context.locks.run([exclusive(LABELS_LOCK)], async () => {
    checkManager(context);
    const now = context.clock.nowIso();
    const placement = placementOf(context, project);
    const { owners } = placement;
    const parts = partsOf(placement);
    const named = findEntries(context, project, service, owners);
    const chosen = [...new Set([...named, ...named.flatMap((entry) => dependentsOf(owners, entry))])];
    const target = findTarget(context, project, host);
    // Among copies that answer side by side, the present owner can be chosen too.
    const moving = chosen.filter((entry) => entry.owner !== target.node || (entry.copies !== "true" && answersTwice(entry, parts)));
    for (const entry of moving) checkMove(project, entry, parts, force);
    const next = owners.map((entry) => (moving.includes(entry) ? movedTo(entry, target.node, now) : entry));
    await storeOwners(context, project, next);
    // A service's former name has no container on any host.
    const exists = ({ name }: Ownership): boolean => parts.some(({ copies }) => copies.has(name));
    const present = chosen.filter((entry) => exists(entry) || !sharersOf(chosen, entry).some(exists));
    const staying = new Set(chosen.flatMap((entry) => sharersOf(next, entry)).filter(({ owner }) => owner !== target.node));
    const warnings = [
      ...present.flatMap((entry) => afterMove(project, entry, target, parts)),
      ...Array.from(staying, (entry) => stayingWarning(project, entry, target)),
    ];
    return { services: present.map(({ name }) => `${project}/${name}`), host: target.name, warnings };
  });
}

const answersTwice = (entry: Ownership, parts: readonly ProjectOnHost[]): boolean =>
  parts.some((part) => part.node !== entry.owner && part.copies.has(entry.name) && answersForOthers(entry, entry.name, part.node, part));

function checkManager(context: Context): void {
  const { cluster } = context;
  if (projectRows(context) === undefined)
    throw forbidden("this host isn't in a cluster, so all its data stays here: see `weft cluster status`");
  const whyNoManager = cluster!.whyNoManager();
  if (whyNoManager !== null) throw forbidden(`the owner can't be changed here: ${whyNoManager}`);
  if (!cluster!.isConnected) throw unavailable("no manager of the cluster answers: see `weft cluster status`");
}

function findEntries(context: Context, project: string, service: string | undefined, owners: readonly Ownership[]): Ownership[] {
  const found = owners.filter(({ name }) => name === (service ?? name));
  if (found.length > 0) return found;
  if (!listProjects(context).some(({ name }) => name === project))
    throw notFound(`project ${project} not found; list all projects with \`weft project ls\``);
  if (owners.length === 0) throw notFound(`project ${project} has no service with data on the cluster's networks, so it runs on any host`);
  throw notFound(`project ${project} has no service ${service} with data: it has ${owners.map(({ name }) => name).join(", ")}`);
}

function findTarget(context: Context, project: string, reference: string): Host {
  const cluster = context.cluster!;
  const nodes = [cluster.node(cluster.self!.id)!, ...cluster.otherNodes()];
  const { node } = findNode(
    nodes.map((one) => ({ node: one, isSelf: one.id === cluster.self!.id })),
    reference,
  );
  const target = hostFor(context, project, node);
  const placement = placementOf(context, project);
  const isSelf = node.id === cluster.self!.id;
  const { membership } = (isSelf ? placement : placement.others.find((one) => one.node === node.id)) ?? {};
  if (membership === "separate")
    throw forbidden(
      `host ${node.name} has a separate copy of project ${project}: run \`weft project share ${shellWord(project)}\` there first`,
    );
  if (target.mayDeploy) return target;
  throw forbidden(`host ${node.name} may not deploy, so it can't own data: run \`weft node update --deploy on ${node.name}\` first`);
}

function checkMove(project: string, entry: Ownership, parts: readonly ProjectOnHost[], force: boolean): void {
  const { name } = entry;
  const owner = parts.find(({ node }) => node === entry.owner);
  if (force || !owner?.copies.get(name)?.isRunning || entry.copies === "true" || answersTwice(entry, parts)) return;
  throw forbidden(
    `${project}/${name} still runs on ${owner.name}, where open connections would go on writing: run \`docker compose stop ${shellWord(name)}\` there first. If that host is gone, add --force`,
  );
}

function afterMove(project: string, entry: Ownership, target: Host, parts: readonly ProjectOnHost[]): string[] {
  const { name } = entry;
  const copy = parts.find(({ node }) => node === target.node)?.copies.get(name);
  // The managers don't see a copy that runs by itself.
  const isMember = parts.some(({ node, membership }) => node === target.node && membership === "member");
  const share = `run \`weft project share ${shellWord(project)}\` there, which brings a running copy onto them, and `;
  const toStart = `${isMember ? "" : share}start it there, with its data`;
  const warnings = copy?.isRunning ? [] : [`${project}/${name} doesn't run on the cluster's networks on ${target.name}: ${toStart}`];
  if ((copy ?? entry).copies === "true")
    return [...warnings, `other copies of ${project}/${name} still answer too: to end that, remove its label ${COPIES_LABEL}`];
  const answered = parts.filter(({ node, copies }) => {
    const { role, isRunning } = copies.get(name) ?? {};
    return node !== target.node && isRunning && (role === "owner" || role === "copy");
  });
  if (answered.length === 0) return warnings;
  const hosts = someOf(answered.map((part) => part.name).sort());
  return [...warnings, `open connections still use the copy on ${hosts}: run \`docker compose stop ${shellWord(name)}\` there`];
}

function stayingWarning(project: string, { name }: Ownership, target: Host): string {
  const move = `weft project move ${shellWord(`${project}/${name}`)} ${shellWord(target.name)}`;
  return `${project}/${name} also mounts this data, but keeps its owner and the old copy, because it has other data too: copy that, and run \`${move}\``;
}
