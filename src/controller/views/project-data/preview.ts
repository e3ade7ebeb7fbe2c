// Says what starting a project's services on this host would do to their data. It runs the real rules on containers that don't exist yet.
import { forbidden, WeftError } from "../../../base/errors.ts";
import { type Phrase, render, say } from "../../../base/phrase.ts";
import { someOf } from "../../../base/text.ts";
import type { ListedContainer } from "../../../projects/claim.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { wouldIdle } from "../../../projects/data/idle-spares.ts";
import { idOrMistake } from "../../../projects/data/ids.ts";
import { asMember, type Membership, withOwnId } from "../../../projects/data/membership.ts";
import type { DataFound, PlannedService } from "../../../projects/data/mounts.ts";
import { type Placement, placementFrom } from "../../../projects/data/placement.ts";
import type { Sharing } from "../../../projects/data-records.ts";
import { copiesAskedBy, DOMAIN_LABEL } from "../../../projects/labels.ts";
import { isOfCluster, placementFacts, placementOf } from "../../plan/placements.ts";
import type { ViewContext } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { listedOf } from "../../state/projects.ts";
import { refusalOfNewId } from "./choices.ts";
import { whyIdle } from "./idle-spares.ts";
import { alreadyThere, share, toChoose, whyOther, whyRefused } from "./membership-texts.ts";
import { localNetworksOf, namesakeHosts, recreateNetworks } from "./namesakes.ts";

type PreviewContext = Pick<ViewContext, "state" | "cluster" | "features">;

/** The fields of these three are those of project.proto's messages for PreviewData. */
export interface PreviewRequest {
  readonly name: string;
  readonly ids: readonly string[];
  readonly services: readonly PlannedService[];
  readonly otherServices: readonly PlannedService[];
  readonly folder: string;
  readonly shared?: boolean;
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
  readonly membership: Membership | "local";
  readonly explanation: string;
  readonly services: ServicePreview[];
}

interface Outcome {
  readonly membership: DataPreview["membership"];
  readonly explanation: Phrase;
  /** Absent: no container would be a member of the cluster's project. */
  readonly placement?: Placement;
}

/** In place of the id of the project's network in the cluster. */
const PLANNED_NETWORK = "planned";

export function previewData(context: PreviewContext, request: PreviewRequest): DataPreview {
  const { name: project, ids, services, otherServices, folder } = request;
  const id = idOrMistake(project, ids);
  if (id instanceof WeftError) throw id;
  const data = enginesOf(context)
    .plugins.find((one) => one.plannedDataPaths)
    ?.plannedDataPaths?.([...services, ...otherServices], folder);
  if (data === undefined) throw forbidden("this daemon doesn't follow Docker: set docker.plugin to /run/docker/plugins/weft.sock");
  const present = placementOf(context, project);
  const planned = services.map((one) => plannedContainer(context, project, one, data.get(one.name)));
  const { membership, explanation, placement } = outcomeOf(context, request, id, planned);
  const names = sorted([...services.map(({ name }) => name), ...(placement?.owners.map(({ name }) => name) ?? [])]);
  const idle = (placement?.owners ?? []).filter(({ name }) => {
    const service = services.find((one) => one.name === name);
    const isNewSpare = placement!.here?.copies.get(name)?.role === "spare" && !present.here?.copies.get(name)?.isRunning;
    return service !== undefined && isNewSpare && wouldIdle(service);
  });
  const refusals = idle.map(
    (entry) => say`A start would fail, because ${whyIdle(context, project, entry, data.get(entry.name)?.paths[0])}.`,
  );
  const previews = names.map((name): ServicePreview => {
    // A new service on another's volume has its owner before it starts.
    const inherited = placement?.owners.find((entry) => entry.name === name && entry.owner !== context.cluster?.self?.id);
    const owner = (present.owners.find((entry) => entry.name === name) ?? inherited)?.owner;
    const ownerName = context.cluster?.node(owner ?? "")?.name ?? "";
    const requested = services.find((one) => one.name === name);
    const paths = requested === undefined ? [] : [...(data.get(name)?.paths ?? [])];
    // Clients reach a sidecar by the name of the service whose network it uses.
    const answersAs = requested?.sharesWith || name;
    const role = idle.some((entry) => entry.name === name)
      ? "idle"
      : roleOf(placement, answersAs, requested !== undefined, (data.get(answersAs)?.paths ?? []).length > 0);
    return { name, dataPaths: paths, owner: ownerName, ownerLeft: owner !== undefined && ownerName === "", role };
  });
  const sentences = [explanation, ...refusals].map((phrase) => render(phrase, "compose"));
  return { clusterId: present.id ?? "", membership, explanation: sentences.join(" "), services: previews };
}

function roleOf(placement: Placement | undefined, name: string, isRequested: boolean, hasData: boolean): string {
  const copy = placement?.here?.copies.get(name);
  if (copy?.role !== undefined) return copy.role;
  if (!isRequested) return "remote";
  return hasData || copy === undefined ? "own" : "stateless";
}

function plannedContainer(context: PreviewContext, project: string, service: PlannedService, data: DataFound | undefined): ListedContainer {
  const external = [...context.state.networks.values()].filter(({ name, composeName }) =>
    service.externalNetworks.includes(composeName ?? name),
  );
  return {
    project,
    composeName: service.name,
    networks: [...(service.spans ? [PLANNED_NETWORK] : []), ...external.map(({ id }) => id)],
    isRunning: true,
    copies: copiesAskedBy(service.labels),
    hasDomain: Boolean(service.labels[DOMAIN_LABEL]),
    hasReadOnlyMount: service.mounts.some(({ readOnly }) => readOnly),
    ...(data?.paths[0] !== undefined && { dataPath: data.paths[0], dataSources: data.sources }),
  };
}

/** Takes the steps of a start: the claim for the network, the admission of the first container, and the roles. */
function outcomeOf(
  context: PreviewContext,
  { name: project, services, shared = false }: PreviewRequest,
  id: string | undefined,
  planned: readonly ListedContainer[],
): Outcome {
  const now = placementFacts(context, project);
  if (now === null) return { membership: "local", explanation: say`This host isn't in a cluster, so all its data stays here.` };
  const spans = (network: string): boolean => network === PLANNED_NETWORK || isOfCluster(context, network);
  const starting = services.filter(({ name }) => planned.some((one) => one.composeName === name && one.networks.some(spans)));
  if (starting.length === 0) return { membership: "local", explanation: whyLocal(context, project) };
  const refusal = refusalOfNewId(context, project, id);
  if (refusal !== undefined) return refused(refusal.phrase);

  const staying = listedOf(context, project).filter((one) => !planned.some(({ composeName }) => composeName === one.composeName));
  const running = new Map([...starting.map(({ name, labels }) => [name, labels] as const), ...(now.containers?.running ?? [])]);
  const placement = placementFrom({
    ...now,
    sharing: withOwnId(shared ? afterShare(context, project, now.sharing) : now.sharing, id, placementOf(context, project)),
    containers: { running, listed: [...staying, ...planned], isOfCluster: spans, before: now.containers?.before },
  });
  const { membership } = placement;
  // A new id changes the network's labels, so Compose creates it again.
  const local = !shared && id === now.sharing.id && now.containers === null ? localNetworksOf(context, project) : [];
  if (membership === "waiting") {
    if (local.length === 0) return refused(whyRefused(context, project));
    return {
      membership,
      explanation: say`It would stay on this host, because ${alreadyThere(context, project)}: ${toChoose(context, project)}.`,
    };
  }
  if (membership === "other") return { membership, explanation: say`It would stay on this host: ${whyOther(context, project, id)}.` };
  if (membership === "separate") {
    const toShare = say`To use the cluster's data instead, run ${share(project)}`;
    return { membership, explanation: say`You have separated it, so it only uses this host's containers. ${toShare}.` };
  }
  if (local.length > 0) {
    const explanation = say`Its network is still only on this host. To join the cluster's, ${recreateNetworks(local)}.`;
    return { membership: "local", explanation };
  }
  const hosts = someOf(namesakeHosts(context, project));
  const what = hosts === "" ? "No other host runs it yet" : `It is one project with the copy on ${hosts}`;
  return { membership, placement, explanation: say`${what}. Only \`weft project move\` changes an owner.` };
}

/** If the project has an id, this host's earlier one doesn't count, so that files with another one are still another project. */
function afterShare(context: PreviewContext, project: string, sharing: Sharing): Sharing {
  const { host, id } = placementOf(context, project);
  return asMember({ ...sharing, ...(id !== undefined && { id }) }, context.cluster?.self?.id, host);
}

const refused = (why: Phrase): Outcome => ({
  membership: "waiting",
  explanation: say`It wouldn't start on the cluster's networks: ${why}.`,
});

function whyLocal(context: PreviewContext, project: string): Phrase {
  const what = say`No network of these services spans the cluster, so their data stays here`;
  const hosts = someOf(namesakeHosts(context, project));
  if (hosts === "") return say`${what}. To change that, run \`weft project convert --cluster\`.`;
  return say`${what}. If this is the project ${project} on ${hosts}, run ${share(project)}.`;
}
