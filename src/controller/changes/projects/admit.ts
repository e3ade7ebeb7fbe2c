// Prepares the start of a Compose container on the cluster's networks, so that its role is known from its first packet on. Refuses a second
// deployment that has the name of another project there, and other domains (src/projects/data/without-id/deployments.ts).

import { domainText } from "../../../net/domain.ts";
import { labelledOrMistake } from "../../../projects/access.ts";
import { type Deployment, otherDeployment } from "../../../projects/data/without-id/deployments.ts";
import { GRACE_MS } from "../../../projects/holds.ts";
import { DOMAIN_LABEL, type Labels, labelledDomains } from "../../../projects/labels.ts";
import { isGuarded } from "../../../records/domains.ts";
import { isProjectNetwork } from "../../../records/network-claims.ts";
import { composeNamesOf, shownNetworkName } from "../../../records/projects.ts";
import type { Id } from "../../../records/records.ts";
import { isOfCluster } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { changeSharing, keptServices, otherClaims, projectRows, projectsOf } from "../../state/projects.ts";
import { refreshProjects } from "./sharing.ts";

export interface StartingContainer {
  readonly name: string;
  readonly labels: Labels;
  readonly network: Id;
}

/** Call this before a container gets an interface. Only a host's first containers of a project can be refused, so never a restart. */
export async function admit(context: Context, { labels, network }: StartingContainer): Promise<void> {
  const names = composeNamesOf({ engine: "docker", labels });
  const record = context.state.networks.get(network);
  if (names === null || !record?.cluster) return;
  const { project, composeName } = names;
  await refreshProjects(context, project, composeName);
  // Without a record, the next daemon would take the container for one from an earlier version.
  await changeSharing(context, project, (before) => before);
  const book = projectsOf(context);
  if (book.claims.get(project)?.networks.some((id) => isOfCluster(context, id))) return;
  const others = deploymentsOf(context, project);
  if (others.length === 0) return;
  const given = labelledOrMistake(labels[DOMAIN_LABEL]);
  const listed = book.listed?.filter((one) => one.project === project) ?? [];
  const copy = Object.fromEntries([
    [composeName, typeof given === "string" ? [] : given.map(domainText)],
    ...listed.map((one) => [one.composeName, one.domains ?? []]),
  ]);
  const hasIpam = isProjectNetwork(record) && record.project === project;
  const earlier = book.projects.get(project)?.domains ?? {};
  const refusal = otherDeployment({ project, composeName: shownNetworkName(record) }, copy, earlier, others, hasIpam);
  if (refusal !== undefined) throw refusal;
}

function deploymentsOf(context: Context, project: string): Deployment[] {
  const running = otherClaims(context).flatMap((one) => {
    if (one.project !== project) return [];
    // Otherwise any host could keep a project from starting.
    const counts =
      one.mayDeploy ||
      [...context.state.services.values()].some(
        ({ id, project: own }) => own === project && context.cluster?.membersOf(id).some(({ node }) => node === one.claim.node),
      );
    const domains = one.claim.services.flatMap(({ composeName, domains }) =>
      composeName && domains?.length ? [[composeName, domains.map(domainText)] as const] : [],
    );
    return counts && domains.length > 0 ? { hostName: one.hostName, domains: Object.fromEntries(domains) } : [];
  });
  if (running.length > 0 || projectRows(context) === undefined) return running;
  const nowMs = Date.parse(context.clock.nowIso());
  const kept = keptServices(context).filter((one) => one.isShared && (isGuarded(one.record) || nowMs - Date.parse(one.since) < GRACE_MS));
  return [...context.state.services.values(), ...kept.map(({ record }) => record)].flatMap((record) =>
    record.cluster && record.project === project && record.composeName !== undefined
      ? { hostName: "", domains: { [record.composeName]: labelledDomains(record).map(domainText) } }
      : [],
  );
}
