// Applies src/projects/copies.ts to this host's containers. The roles are computed on demand, so a second copy has no name from its Join
// on, before the claim is stored.
import type { EndpointRow } from "../../cluster/rows.ts";
import { command, type Diagnostic, diagnostic, remedy, say } from "../../diagnostics/diagnostic.ts";
import { DOWN_CAUTION } from "../../diagnostics/recreate.ts";
import { copiesOf, isHeld, isOfOtherSite, isRival, roleIn } from "../../projects/copies.ts";
import { DOMAIN_LABEL, SERVICE_LABEL } from "../../projects/labels.ts";
import { CLAIM_LIMITS, type Copy } from "../../projects/records.ts";
import { replicaNamesOf } from "../../records/compose-references.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { otherClaims, projectsOf } from "../state/projects.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features">;

/** The Compose containers on the cluster's networks. */
function sharedContainers({ state, cluster }: Records): { sandbox: SandboxRecord; project: string; composeName: string }[] {
  return (cluster?.self ? [...state.sandboxes.values()] : []).flatMap((sandbox) => {
    const names = replicaNamesOf(sandbox);
    const isShared = names !== null && state.endpointsOfSandbox(sandbox.id).some(({ networkId }) => state.networks.get(networkId)?.cluster);
    return isShared ? { ...names, sandbox } : [];
  });
}

/** A host that may not deploy could otherwise take any name away from the project. */
const claimsFor = (context: Records, project: string): ReturnType<typeof otherClaims> =>
  otherClaims(context).filter((one) => one.project === project && one.mayDeploy);

export function copiesHere(context: Records, project: string, now?: string, containers = sharedContainers(context)): Copy[] {
  const { claims, listed, emptied } = projectsOf(context);
  const running = new Map<string, { startedAt: string; isBalanced: boolean }>();
  for (const { composeName, sandbox } of containers.filter((one) => one.project === project)) {
    const [startedAt = ""] = [sandbox.createdAt, running.get(composeName)?.startedAt].sort();
    running.set(composeName, { startedAt, isBalanced: Boolean(sandbox.labels[SERVICE_LABEL] || sandbox.labels[DOMAIN_LABEL]) });
  }
  const own = listed?.filter((one) => one.project === project);
  return copiesOf({
    now,
    before: emptied.has(project) ? undefined : claims.get(project),
    others: claimsFor(context, project).map(({ claim }) => claim),
    running,
    listed: own === undefined ? null : new Map(own.map(({ composeName, hasVolume = false }) => [composeName, hasVolume])),
  }).slice(0, CLAIM_LIMITS.services);
}

/** The containers on this host that no name leads to. */
export function secondCopies(context: Records): SandboxRecord[] {
  const all = sharedContainers(context);
  return [...new Set(all.map(({ project }) => project))].flatMap((project) => {
    const seconds = copiesHere(context, project, undefined, all).flatMap(({ name, role }) => (role === "second" ? name : []));
    return all.flatMap((one) => (one.project === project && seconds.includes(one.composeName) ? one.sandbox : []));
  });
}

/** Returns the same test for the containers of other hosts. It includes the copies that hold another site's data. */
export function isSecondElsewhere(context: Records): (row: EndpointRow) => boolean {
  const claims = otherClaims(context).filter(({ claim }) => claim.copies !== undefined);
  return ({ node, project = "", composeName = "" }) => {
    const claim = claims.find((one) => one.claim.node === node && one.project === project)?.claim;
    if (claim === undefined) return false;
    return roleIn(claim, composeName) === "second" || isOfOtherSite(projectsOf(context).claims.get(project), claim, composeName);
  };
}

export const copyWarnings = (context: Records): Diagnostic[] => [...ofSeconds(context), ...ofRivals(context)];

/** After a `down` on all hosts, nothing says which copy was in use. */
const ofRivals = (context: Records): Diagnostic[] =>
  [...projectsOf(context).claims].flatMap(([project, own]) =>
    (own.copies ?? []).flatMap(({ name }) => {
      const hosts = claimsFor(context, project).flatMap(({ claim, hostName }) => (isRival(own, claim, name) ? hostName : []));
      if (hosts.length === 0) return [];
      const warn = diagnostic("copies-differ", `${project}/${name}`);
      return warn`${project}/${name} runs here and on ${hosts.sort().join(" and ")}, each with a volume of its own, and this host's containers use the one here: ${remedy`back up both copies, and run ${command(`docker compose rm -sf ${name}`)} where the data is outdated. To use both, each with its own data, give them the label ${SERVICE_LABEL}`}`;
    }),
  );

const ofSeconds = (context: Records): Diagnostic[] =>
  secondCopies(context).map((sandbox) => {
    const [{ name }, { project, composeName }] = [sandbox, replicaNamesOf(sandbox)!];
    const hosts = claimsFor(context, project).flatMap(({ claim, hostName }) => (isHeld(roleIn(claim, composeName)) ? hostName : []));
    const [remove, restart] = [
      command(`docker rm -f ${name}`),
      say`${command("docker compose down")} and ${command("docker compose up -d")}`,
    ];
    const warn = diagnostic("second-copy", name);
    const what = `container ${name} is a second copy of ${project}/${composeName} with a volume of its own, so the name ${composeName}`;
    if (hosts.length === 0)
      return warn`${what} doesn't lead to it: ${remedy`start the copy that was in use. To use this one's data instead, run ${restart} here. ${DOWN_CAUTION}`}`;
    return warn`${what} stays with the one on ${hosts.sort().join(" and ")}: ${remedy`run ${remove}. To use this copy instead, remove the other one, and run ${restart} here. ${DOWN_CAUTION}. To use both, each with its own data, give them the label ${SERVICE_LABEL}`}`;
  });
