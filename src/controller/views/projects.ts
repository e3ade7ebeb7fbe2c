// What users see of projects: where they run, and what they keep.

import { compareText, someOf } from "../../base/text.ts";
import type { ProjectOnHost } from "../../projects/data/hosts.ts";
import { partsOf } from "../../projects/data/placement.ts";
import { answersForOthers } from "../../projects/data/roles.ts";
import { isSameService } from "../../projects/holds.ts";
import { isMadeByLabels } from "../../projects/labels.ts";
import { type Claim, hasStarted } from "../../projects/records.ts";
import { settingsOf } from "../../projects/settings.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { EndpointRecord, ServiceRecord } from "../../records/records.ts";
import { placementOf } from "../plan/placements.ts";
import type { ViewContext } from "../state/context.ts";
import { allProjects, damageOf, keptServices, otherClaims, projectsOf, sharingOf } from "../state/projects.ts";
import type { DataOwner, ProjectView } from "../types.ts";
import { withoutOptions } from "./service-labels.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features">;

const sorted = (texts: Iterable<string>): string[] => [...new Set(texts)].sort(compareText);

/** The claims of all hosts on which their project has started. This host's name is empty. */
export function allClaims(context: Records): { project: string; claim: Claim; hostName: string }[] {
  const own = Array.from(projectsOf(context).claims, ([project, claim]) => ({ project, claim, hostName: "" }));
  return [...own, ...otherClaims(context)].filter(({ claim }) => hasStarted(claim));
}

export function listProjects(context: Records): ProjectView[] {
  const { state } = context;
  const [claims, stored, live] = [allClaims(context), allProjects(context), [...state.services.values()]];
  const dormant = keptServices(context).filter(({ record }) => !live.some((one) => isSameService(one, record)));
  const running = new Set([...state.sandboxes.values()].flatMap((sandbox) => composeNamesOf(sandbox)?.project ?? []));
  const named = [...state.networks.values(), ...live].flatMap(({ project }) => project ?? []);
  const distances = context.cluster?.distances(true);
  const isAway = ({ node }: Claim): boolean => node !== undefined && distances?.get(node) === Number.POSITIVE_INFINITY;
  const isOfContainer = ({ sandboxId }: EndpointRecord): boolean => state.sandboxes.get(sandboxId ?? "")?.engine !== undefined;
  const keeping = stored.filter(({ project }) => project === null || project.networks.length > 0).map(({ name }) => name);
  const owning = [...(context.cluster?.projectRows?.owners().keys() ?? [])];
  return sorted([...claims, ...dormant].map(({ project }) => project).concat(named, keeping, owning)).map((name): ProjectView => {
    const own = claims.filter(({ project }) => project === name);
    const networks = [...state.networks.values()].filter(({ project }) => project === name);
    const kept = dormant.filter(({ project }) => project === name).map(({ record }) => record);
    const services = [...live.filter(({ project }) => project === name), ...kept];
    const policies = new Map<string, number>();
    for (const one of stored.flatMap((each) => (each.name === name ? (each.project?.networks ?? []) : [])))
      policies.set(one.name, Math.max(one.policies.length, policies.get(one.name) ?? 0));
    for (const one of networks) policies.set(one.composeName!, one.policies?.length ?? 0);
    const away = sorted(own.filter(({ claim }) => isAway(claim)).map(({ hostName }) => hostName));
    // A network from `docker network create` counts as a project, whose containers belong to others.
    const isUsed = networks.some(({ id, composeName }) => composeName === name && state.endpointsOfNetwork(id).some(isOfContainer));
    const runs = running.has(name) || isUsed || own.some(({ claim }) => claim.isRunning && !isAway(claim));
    const owners = dataOwners(context, name);
    const idle = away.length > 0 ? "unknown" : own.length > 0 ? "stopped" : "dormant";
    return {
      ...{ name, state: runs ? "running" : idle, hosts: sorted(own.map(({ hostName }) => hostName)) },
      services: sorted([
        ...own.flatMap(({ claim }) => claim.names),
        ...services.map((one) => one.composeName ?? one.name),
        ...owners.map(({ service }) => service),
      ]),
      owners,
      id: placementOf(context, name).id ?? "",
      sharing: sharingText(context, name),
      networks: sorted(policies.keys()),
      ...{ ...countSettings(services), policies: [...policies.values()].reduce((sum, count) => sum + count, 0) },
      problem:
        damageOf(context, name)?.message ?? (away.length === 0 ? null : `project ${name} is on ${someOf(away)}, which can't be reached`),
    };
  });
}

function sharingText(context: Records, project: string): ProjectView["sharing"] {
  const { membership } = placementOf(context, project);
  if (membership === "waiting") return "";
  return membership === "other" ? "separate" : (sharingOf(context, project).choice ?? "");
}

function dataOwners(context: Records, project: string): DataOwner[] {
  const placement = placementOf(context, project);
  const parts = partsOf(placement);
  return placement.owners.map((entry) => {
    const { name, owner } = entry;
    const rest = parts.filter(({ node, copies }) => node !== owner && copies.has(name));
    const copies = rest.filter((part) => answersForOthers(entry, name, part.node, part));
    const separate = rest.filter((part) => !copies.includes(part) && part.copies.get(name)!.role === "own");
    const spares = rest.filter((part) => !copies.includes(part) && !separate.includes(part));
    const namesOf = (some: readonly ProjectOnHost[]): string[] => sorted(some.map((part) => part.name));
    const host = context.cluster?.node(owner)?.name ?? "";
    return { service: name, host, copies: namesOf(copies), spares: namesOf(spares), separate: namesOf(separate) };
  });
}

/** The names of other hosts' sandboxes on the project's networks, and of its services there, each with the name of one such host. */
export function namesElsewhere(context: Records, project: string): Record<string, string> {
  const { cluster } = context;
  const rows = (projectsOf(context).claims.get(project)?.networks ?? []).flatMap((id) => cluster?.endpointsOf(id) ?? []);
  const running = rows.flatMap((row) => {
    const host = cluster?.otherNode(row.node)?.name;
    return host === undefined ? [] : [row.name, ...row.aliases].map((name) => [name, host] as const);
  });
  const services = otherClaims(context).flatMap((one) => {
    if (!one.mayDeploy) return [];
    const references = one.claim.names.map((name) => `${one.project}/${name}`);
    const isNear = rows.some((row) => row.project === one.project);
    const names = one.project === project ? [...references, ...one.claim.names] : isNear ? references : [];
    return names.map((name) => [name, one.hostName] as const);
  });
  return Object.fromEntries([...services, ...running]);
}

function countSettings(services: readonly ServiceRecord[]): Pick<ProjectView, "passwords" | "logins" | "settings" | "ownServices"> {
  const all = services.map((one) => ({ ...settingsOf(withoutOptions(one)), isOwn: !isMadeByLabels(one) }));
  const sum = (count: (one: (typeof all)[number]) => number): number => all.reduce((total, one) => total + count(one), 0);
  return {
    ...{ passwords: sum(({ passwords }) => passwords), logins: sum(({ logins }) => logins) },
    ...{ settings: sum(({ others, isOwn }) => (isOwn ? 0 : others)), ownServices: sum(({ isOwn }) => Number(isOwn)) },
  };
}
