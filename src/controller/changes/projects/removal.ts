// Deletes what a project keeps, or one of its services.

import { isDeepStrictEqual } from "node:util";
import { forbidden, notFound } from "../../../base/errors.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { DOWN_CAUTION } from "../../../diagnostics/recreate.ts";
import { NO_SHARING } from "../../../projects/data-records.ts";
import { isMadeByLabels } from "../../../projects/labels.ts";
import type { ServiceRecord } from "../../../records/records.ts";
import { placementOf } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { exclusive, LABELS_LOCK } from "../../state/locks.ts";
import { allProjects, changeProject, changeSharing, forgetServices, keptServices, projectsOf, sharingOf } from "../../state/projects.ts";
import { hasMembers } from "../../views/claims.ts";
import { hasOwnCopy } from "../../views/project-data/namesakes.ts";
import { allClaims, listProjects } from "../../views/projects.ts";
import { changePolicies } from "../networks/policies.ts";
import { removeService } from "../services/change.ts";
import { followContainers } from "./claims.ts";
import { forgetNames, formerNamesOf } from "./former-names.ts";
import { storeOwners } from "./owners.ts";

/**
 * `reference`: "shop" or "shop/web". `force`: also while it has containers. Their services and networks then stay as they are, so nothing
 * opens. Returns what this host can't delete.
 */
export function removeProject(context: Context, reference: string, force: boolean): Promise<readonly string[]> {
  const [, name = reference, service] = /^([^/]+)\/(.+)$/.exec(reference) ?? [];
  const isMeant = (record: ServiceRecord): boolean => service === undefined || [record.composeName, record.name].includes(service);
  return context.locks.run([exclusive(LABELS_LOCK)], async () => {
    const { state, cluster } = context;
    await followContainers(context, () => false);
    // On a host with a copy of its own, the name means that copy, and the cluster's project isn't touched.
    const isApart = hasOwnCopy(context, name);
    const isInScope = (isShared: boolean): boolean => !isShared || !isApart;
    const former = formerNamesOf(context, name, service);
    const names = { ...former, areShared: former.areShared && !isApart };
    if (!names.areHere && !names.areShared) refuseUnknown(context, name, service);
    const hosts = hostsWith(context, name, service, isApart);
    const whose = isApart || placementOf(context, name).membership === "member" ? "" : "the cluster's ";
    if (hosts.length > 0 && !force)
      throw forbidden(
        `${whose}${service === undefined ? "project" : "service"} ${reference} has containers on ${hosts.join(" and ")}: remove them first, with \`docker compose down\`. ${DOWN_CAUTION}`,
      );
    const kept = keptServices(context).filter(
      ({ project, record, isShared }) => project === name && isMeant(record) && isInScope(isShared),
    );
    const unused = [...state.services.values()].filter((one) => one.project === name && isMadeByLabels(one) && isMeant(one));
    const services = hosts.length > 0 ? [] : unused.filter((one) => !hasMembers(context, one) && isInScope(one.cluster));
    const networks =
      hosts.length > 0 || service !== undefined
        ? []
        : [...state.networks.values()].filter((one) => one.project === name && one.policies && isInScope(one.cluster));
    const stored = service !== undefined ? [] : allProjects(context).filter((one) => one.name === name && isInScope(one.isShared));
    // While containers exist, their data keeps its owner.
    const row = hosts.length > 0 || isApart ? undefined : cluster?.projectRows?.owners().get(name);
    const staying = row?.services.filter((one) => service !== undefined && one.name !== service) ?? [];
    const forgetsOwners = row !== undefined && (service === undefined || staying.length < row.services.length);
    // A separate host stays so. Otherwise the same command would remove the cluster's project the next time.
    const isRemembered = service === undefined && hosts.length === 0 && !isApart && isRememberedHere(context, name);
    const isRememberedByEngine = service === undefined && enginesOf(context).plugins.some((one) => one.remembersProject?.(name));
    const whyNoManager = cluster?.whyNoManager() ?? null;
    const parts = [
      ...[...services, ...networks].map((one) => one.cluster),
      ...[...kept, ...stored].map(({ isShared }) => isShared),
      ...(forgetsOwners || names.areShared ? [true] : []),
      ...(isRemembered || isRememberedByEngine || names.areHere ? [false] : []),
    ];
    if (whyNoManager !== null && parts.length > 0 && parts.every(Boolean))
      throw forbidden(`${reference} can't be removed here: ${whyNoManager}`);
    const may = (isShared: boolean): boolean => !isShared || whyNoManager === null;
    for (const { id, cluster: isShared } of services) if (may(isShared)) await removeService(context, id);
    for (const network of networks)
      if (may(network.cluster) && isEmpty(context, network.id)) await changePolicies(context, network, network.id, () => []);
    await forgetServices(context, kept);
    for (const { isShared } of stored) if (may(isShared)) await changeProject(context, name, isShared, () => null);
    if (forgetsOwners && may(true))
      await (service === undefined ? cluster!.projectRows!.setOwners(name, null) : storeOwners(context, name, staying));
    if (isRemembered) await changeSharing(context, name, () => null);
    if (service === undefined) for (const plugin of enginesOf(context).plugins) await plugin.forgetProject?.(name);
    await forgetNames(context, names);
    context.log("info", "project removed", { name: reference });
    projectsOf(context).changed();
    return parts.every(may)
      ? []
      : [`the cluster still keeps settings of ${reference}: run \`weft project rm ${shellWord(reference)}\` on a manager too`];
  });
}

const isRememberedHere = (context: Context, name: string): boolean => !isDeepStrictEqual(sharingOf(context, name), NO_SHARING);

/** Containers of other projects may be on it, which its policies protect. */
const isEmpty = ({ state, cluster }: Context, id: string): boolean =>
  state.endpointsOfNetwork(id).length === 0 && (cluster?.endpointsOf(id).length ?? 0) === 0;

function refuseUnknown(context: Context, name: string, service: string | undefined): void {
  const project = listProjects(context).find((one) => one.name === name);
  const isRemembered =
    projectsOf(context).projects.has(name) ||
    isRememberedHere(context, name) ||
    enginesOf(context).plugins.some((one) => one.remembersProject?.(name));
  if (project === undefined && !(service === undefined && isRemembered))
    throw notFound(`project ${name} not found; list all projects with \`weft project ls\``);
  if (service !== undefined && !project!.services.includes(service))
    throw notFound(`project ${name} has no service ${service}: it has ${project!.services.join(", ") || "none"}`);
}

function hostsWith(context: Context, name: string, service: string | undefined, isApart: boolean): string[] {
  const found = allClaims(context).filter(
    ({ project, claim }) =>
      project === name && (service === undefined || claim.names.includes(service) || claim.services.some((one) => one.name === service)),
  );
  return found.flatMap(({ hostName }) => (hostName === "" ? "this host" : isApart ? [] : `host ${hostName}`));
}
