// The containers that mustn't start on the cluster's networks, because their domains show that they belong to another deployment.

import { forbidden, type WeftError } from "../../../base/errors.ts";
import { say } from "../../../base/phrase.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { domainText } from "../../../net/domain.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { domainsByService, otherDomains } from "../../../projects/data/domains.ts";
import type { Placement } from "../../../projects/data/placement.ts";
import { type Deployment, otherDeployment } from "../../../projects/data/without-id/deployments.ts";
import type { Sharing } from "../../../projects/data-records.ts";
import { GRACE_MS } from "../../../projects/holds.ts";
import { labelledDomains } from "../../../projects/labels.ts";
import { isGuarded } from "../../../records/domains.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import { isOfCluster, placementOf } from "../../plan/placements.ts";
import type { ViewContext } from "../../state/context.ts";
import { keptServices, otherClaims, projectRows, projectsOf, sharingOf } from "../../state/projects.ts";
import { domainsText, ownerNames, separate, share } from "./membership-texts.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features" | "clock">;
type Starting = Pick<ListedContainer, "composeName" | "domains">;

/** Containers of `docker compose run` don't count for a host's membership, but a staging copy's migration mustn't reach the real data. */
export function refusalOfOneOff(context: Records, project: string, starting: Starting): WeftError | undefined {
  const { owners, others, here, domains = {} } = placementOf(context, project);
  if (here?.part.isKeptApart || owners.some(({ owner }) => owner === context.cluster?.self?.id)) return undefined;
  const cluster = { owners, members: others.filter(({ isKeptApart }) => !isKeptApart), recorded: domains };
  const { domains: accepted = {}, choice } = sharingOf(context, project);
  const differing = choice === "shared" ? undefined : otherDomains(domainsByService([starting]), accepted, cluster);
  if (differing === undefined) return undefined;
  return forbidden(
    `this container would use the data of the cluster's project ${project}, but ${domainsText(differing)}: for a staging copy, change ${ID_LABEL} in its files, and run \`weft project apply\`. If both are one project, run \`weft project share ${shellWord(project)}\``,
  );
}

/** A host that has used the owner's data mustn't change to its own spare, as it would while it waits. It may only have got a new domain. */
export function refusalOfFormerMember(context: Records, project: string, placement: Placement, sharing: Sharing): WeftError | undefined {
  const { id, membership, here } = placement;
  if (here !== null || membership?.kind !== "waiting" || !("otherDomains" in membership)) return undefined;
  if (sharing.joined !== id || sharing.uses.length === 0 || sharing.own.length > 0) return undefined;
  const owners = ownerNames(context, placement);
  return forbidden(
    say`this host has used the data of project ${project} on ${owners}, but now ${domainsText(membership.otherDomains)}: if the project has a new domain, run ${share(project)}, and start it again. For a staging copy, run ${separate(project)} instead`,
  );
}

/** Only a host's first containers of a project can be refused. `network`: the one on which the first of `containers` starts. */
export function refusalWithoutId(
  context: Records,
  project: string,
  network: { readonly name: string; readonly hasIpam: boolean },
  containers: readonly Starting[],
): WeftError | undefined {
  const book = projectsOf(context);
  if (book.claims.get(project)?.networks.some((id) => isOfCluster(context, id))) return undefined;
  const copy = Object.fromEntries(containers.map(({ composeName, domains = [] }) => [composeName, domains]));
  const earlier = book.projects.get(project)?.domains ?? {};
  return otherDeployment({ project, composeName: network.name }, copy, earlier, deploymentsOf(context, project), network.hasIpam);
}

function deploymentsOf(context: Records, project: string): Deployment[] {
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
