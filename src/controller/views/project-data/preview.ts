// Says what starting a project's services on this host would do to their data. It runs the real rules on containers that don't exist yet.
import { forbidden, WeftError } from "../../../base/errors.ts";
import { type Phrase, render, say } from "../../../base/phrase.ts";
import { someOf } from "../../../base/text.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { labelledDomainTexts } from "../../../projects/data/domains.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { idOrMistake, withOwnId } from "../../../projects/data/ids.ts";
import type { Membership } from "../../../projects/data/membership.ts";
import type { DataFound, PlannedService } from "../../../projects/data/mounts.ts";
import type { OwnContainers } from "../../../projects/data/own-claim.ts";
import { type Placement, type PlacementFacts, placementFrom } from "../../../projects/data/placement.ts";
import { copiesAskedBy } from "../../../projects/labels.ts";
import { isOfCluster, placementFacts, placementOf } from "../../plan/placements.ts";
import type { ViewContext } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { CONVERT, separate, share, whyNoId, whyOther, whyWaiting } from "./membership-texts.ts";
import { localNetworksOf, namesakeHosts, recreateNetworks, wouldStayHere } from "./namesakes.ts";
import { refusalOfFormerMember, refusalWithoutId } from "./refused-starts.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features" | "clock">;

/** The fields of these three are those of project.proto's messages for PreviewData. */
export interface PreviewRequest {
  readonly name: string;
  readonly ids: readonly string[];
  readonly services: readonly PlannedService[];
  readonly otherServices: readonly PlannedService[];
  readonly folder: string;
}

export interface ServicePreview {
  readonly name: string;
  readonly dataPaths: string[];
  readonly owner: string;
  readonly ownerLeft: boolean;
  readonly role: string;
}

export interface DataPreview {
  readonly clusterId: string;
  readonly membership: Membership["kind"] | "local";
  readonly explanation: string;
  readonly services: ServicePreview[];
}

interface Outcome {
  readonly membership: DataPreview["membership"];
  readonly explanation: Phrase;
  /** Absent: no container would be on the cluster's networks. */
  readonly placement?: Placement;
}

/** In place of the id of the project's network in the cluster. */
const PLANNED_NETWORK = "planned";

export function previewData(context: Records, { name: project, ids, services, otherServices, folder }: PreviewRequest): DataPreview {
  const id = idOrMistake(project, ids);
  if (id instanceof WeftError) throw id;
  const data = enginesOf(context)
    .plugins.find((one) => one.plannedDataPaths)
    ?.plannedDataPaths?.([...services, ...otherServices], folder);
  if (data === undefined) throw forbidden("this daemon doesn't follow Docker: set docker.plugin to /run/docker/plugins/weft.sock");
  const present = placementOf(context, project);
  const planned = services.map((one) => plannedContainer(context, project, one, data.get(one.name)));
  const { membership, explanation, placement } = outcomeOf(context, project, id, planned, services);
  const names = sorted([...services.map(({ name }) => name), ...(placement?.owners.map(({ name }) => name) ?? [])]);
  const previews = names.flatMap((name): ServicePreview | [] => {
    // A new service on another's volume has its owner before it starts.
    const inherited = placement?.owners.find((entry) => entry.name === name && entry.owner !== context.cluster?.self?.id);
    const owner = (present.owners.find((entry) => entry.name === name) ?? inherited)?.owner;
    const ownerName = context.cluster?.node(owner ?? "")?.name ?? "";
    const requested = services.find((one) => one.name === name);
    const paths = requested === undefined ? [] : [...(data.get(name)?.paths ?? [])];
    // Clients reach a sidecar by the name of the service whose network it uses.
    const answersAs = requested?.sharesWith || name;
    const role = roleOf(placement, answersAs, requested !== undefined, (data.get(answersAs)?.paths ?? []).length > 0);
    return role === null ? [] : { name, dataPaths: paths, owner: ownerName, ownerLeft: owner !== undefined && ownerName === "", role };
  });
  return { clusterId: present.id ?? "", membership, explanation: render(explanation, "compose"), services: previews };
}

/** Null: this host would neither have the service nor use it. */
function roleOf(placement: Placement | undefined, name: string, isRequested: boolean, hasData: boolean): string | null {
  const here = placement?.here;
  const role = here?.roles.get(name) ?? (here?.keptHere.includes(name) ? "own" : undefined);
  if (role !== undefined && (isRequested || here?.part.copies.has(name))) return role;
  if (isRequested) return hasData || !here?.part.copies.has(name) ? "own" : "stateless";
  return role !== undefined || here?.part.isKeptApart || here?.part.isSeparate ? null : "remote";
}

function plannedContainer(context: Records, project: string, service: PlannedService, data: DataFound | undefined): ListedContainer {
  const external = [...context.state.networks.values()].filter(({ name, composeName }) =>
    service.externalNetworks.includes(composeName ?? name),
  );
  const domains = labelledDomainTexts(service.labels);
  return {
    project,
    composeName: service.name,
    networks: [...(service.spans ? [PLANNED_NETWORK] : []), ...external.map(({ id }) => id)],
    isRunning: true,
    copies: copiesAskedBy(service.labels),
    hasReadOnlyMount: service.mounts.some(({ readOnly }) => readOnly),
    ...(data?.paths[0] !== undefined && { dataPath: data.paths[0], dataSources: data.sources }),
    ...(domains !== undefined && { domains }),
  };
}

/** Takes the steps of a start: the claim for the network, the admission of the first container, and the roles. */
function outcomeOf(
  context: Records,
  project: string,
  id: string | undefined,
  planned: readonly ListedContainer[],
  services: readonly PlannedService[],
): Outcome {
  const now = placementFacts(context, project, context.clock.nowIso());
  if (now === null) return { membership: "local", explanation: say`This host isn't in a cluster, so all its data stays here.` };
  const spans = (network: string): boolean => network === PLANNED_NETWORK || isOfCluster(context, network);
  if (!planned.some(({ networks }) => networks.some(spans))) return { membership: "local", explanation: whyLocal(context, project) };

  const listed = [...now.listed.filter((one) => !planned.some(({ composeName }) => composeName === one.composeName)), ...planned];
  const sharing = withOwnId(now.sharing, id, placementOf(context, project).id);
  const facts = { ...now, listed, sharing, containers: now.containers && { ...now.containers, sharing } };
  const atClaim = placementFrom(facts);
  // A new id changes the network's labels, so Compose creates it again.
  const isOnClusterNetwork = now.containers !== null && id === now.sharing.id;
  const changed = isOnClusterNetwork ? undefined : refusalOfFormerMember(context, project, atClaim, sharing);
  if (changed !== undefined) return refused(changed);
  if (!isOnClusterNetwork && wouldStayHere(context, project, { sharing, listed, placement: atClaim }))
    return ofCopyApart(context, project, facts, atClaim);
  const local = id === now.sharing.id ? localNetworksOf(context, project) : [];
  if (local.length > 0 && now.containers === null)
    return {
      membership: "local",
      explanation: say`Its network is still only on this host. To join the cluster's, ${recreateNetworks(local)}.`,
    };
  const network = { name: `${project}_default`, hasIpam: true };
  const refusal = atClaim.membership === undefined ? refusalWithoutId(context, project, network, listed) : undefined;
  if (refusal !== undefined) return refused(refusal);

  const starting = services.filter(({ name }) => planned.some((one) => one.composeName === name && one.networks.some(spans)));
  const containers: OwnContainers = {
    running: new Map([
      ...starting.map(({ name, labels }) => [name, { startedAt: now.now, labels }] as const),
      ...(now.containers?.running ?? []),
    ]),
    listed,
    isOfCluster: spans,
    before: now.containers?.before,
    sharing,
  };
  const placement = placementFrom({ ...facts, containers });
  const isApart = placement.here!.part.isKeptApart || sharing.choice === "separate";
  return { ...(isApart ? ofCopyApart(context, project, facts, placement) : ofMember(context, project, facts, placement)), placement };
}

const refused = ({ phrase }: WeftError): Outcome => ({
  membership: "waiting",
  explanation: say`Its containers wouldn't start, because ${phrase}.`,
});

function whyLocal(context: Records, project: string): Phrase {
  const what = say`No network of these services spans the cluster, so their data stays here`;
  const hosts = someOf(namesakeHosts(context, project));
  if (hosts === "") return say`${what}. To change that, run ${CONVERT}.`;
  return say`${what}. If this is the project ${project} on ${hosts}, copy all its Compose files from there, including the override.`;
}

function ofCopyApart(context: Records, project: string, { sharing, host }: PlacementFacts, placement: Placement): Outcome {
  const { membership } = placement;
  if (membership?.kind === "waiting")
    return { membership: "waiting", explanation: say`It would wait: ${whyWaiting(context, project, placement, membership)}.` };
  if (membership?.kind === "other")
    return { membership: "other", explanation: say`It would stay apart: ${whyOther(context, project, placement, sharing.id)}.` };
  const toShare = say`To use the cluster's data instead, run ${share(project)}`;
  if (sharing.choice === "separate")
    return { membership: "separate", explanation: say`You have separated it, so it only uses this host's containers. ${toShare}.` };
  if (!host.mayDeploy)
    return { membership: "separate", explanation: say`This host may not deploy, so it uses its own copies. ${toShare}.` };
  const explanation = say`It has run here on its own, so it only uses this host's containers. ${toShare}, or else ${separate(project)}.`;
  return { membership: "waiting", explanation };
}

function ofMember(context: Records, project: string, { sharing }: PlacementFacts, placement: Placement): Outcome {
  const hosts = someOf(namesakeHosts(context, project));
  if (placement.id !== undefined) {
    const what = hosts === "" ? "No other host runs it yet" : `It is one project with the copy on ${hosts}`;
    return { membership: "member", explanation: say`${what}. Only \`weft project move\` changes an owner.` };
  }
  const noId = (): Phrase => {
    if (placement.idObstacle !== undefined)
      return say`Its id has no effect yet, because ${whyNoId(context, project, placement, placement.idObstacle)}`;
    if (sharing.id === undefined) return say`It has no id, so Weft guesses which copies belong together. ${CONVERT} gives it one`;
    return say`Its id has no effect yet, because no server has started it with that id`;
  };
  const hasOwnData = [...placement.here!.roles.values()].includes("own");
  const toShare = hasOwnData ? say` To use the data on ${hosts} instead of this host's, run ${share(project)}.` : "";
  return { membership: hasOwnData ? "waiting" : "member", explanation: say`${noId()}.${toShare}` };
}
