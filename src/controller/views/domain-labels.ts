// What the label `weft.domain` of containers asks for, and what a service owes to such labels.
//
// A service that labels made has the label `weft.from-labels`, which lists the domains that came from them. So every host can tell these
// from what users have added, also after a restart.
import { type Domain, domainText, parseDomains } from "../../net/domain.ts";
import { sharesDockersRange } from "../../records/docker-ranges.ts";
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { policyOf } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import { byName } from "../state/names.ts";
import { OPTION_LABELS } from "./service-labels.ts";

/** Names the service of which a container is a member. Pods have it as an annotation. */
export const SERVICE_LABEL = "weft.service";
/** Names the domains that lead to the container's service, as `--domain` does. Pods have it as an annotation. */
export const DOMAIN_LABEL = "weft.domain";
export const MADE_LABEL = "weft.from-labels";

/** Together, they name the service of a Compose file. */
export const COMPOSE_LABELS = ["com.docker.compose.project", "com.docker.compose.service"];
export const ONE_OFF_LABEL = "com.docker.compose.oneoff";
const SWARM_LABEL = "com.docker.swarm.service.name";
const NAME_MAX = 63;

/** Reports whether it is a container that wants domains. Those of `docker compose run` have the labels, but run other programs. */
export const wantsDomains = ({ engine, labels }: Pick<SandboxRecord, "engine" | "labels">): boolean =>
  engine !== undefined && Boolean(labels[DOMAIN_LABEL]) && labels[ONE_OFF_LABEL] !== "True";

/** A pod's labels come from whoever may create pods, who has no say in the host's ports. */
export const isPod = ({ labels }: Pick<SandboxRecord, "labels">): boolean => "io.kubernetes.pod.namespace" in labels;

/** Reports whether its labels create a service if there is none. */
export const wantsService = (sandbox: Pick<SandboxRecord, "engine" | "labels">): boolean =>
  wantsDomains(sandbox) || (wantsOptions(sandbox) && OPTION_LABELS.some((label) => sandbox.labels[label]));

/** Reports whether the labels of service-labels.ts count for it. */
export const wantsOptions = (sandbox: Pick<SandboxRecord, "engine" | "labels">): boolean =>
  sandbox.engine !== undefined && !isPod(sandbox) && sandbox.labels[ONE_OFF_LABEL] !== "True";

/** The name of the container's service. Replicas have the same, and so has a container that replaces another. */
export function serviceNameOf({ name, labels }: Pick<SandboxRecord, "name" | "labels">): string {
  const ofCompose = COMPOSE_LABELS.map((key) => labels[key]);
  const own = labels[SWARM_LABEL] || (ofCompose.every(Boolean) ? ofCompose.join("-") : name);
  const valid = own.replace(/[^\w-]/g, "-").slice(0, NAME_MAX);
  return labels[SERVICE_LABEL] || valid.replace(/^[-_]+|[-_]+$/g, "");
}

/** The container's networks that can have a service. Only those of the cluster if it has any, because the door belongs to the cluster. */
export function serviceNetworksOf(
  { state, drivers }: Pick<ViewContext, "state" | "drivers">,
  { id, labels }: SandboxRecord,
): NetworkRecord[] {
  const all = state.endpointsOfSandbox(id).map(({ networkId }) => state.networks.get(networkId)!);
  const own = all.filter((network) => !policyOf(network).isAutomatic).sort(byName);
  const able = own.filter(({ driver }) => drivers.get(driver).domain !== undefined && drivers.get(driver).withRanges === undefined);
  // The door is the only client of a service that just has domains, and needs no addresses of a LAN if there is another way.
  const hasOtherClients = [SERVICE_LABEL, ...OPTION_LABELS].some((label) => labels[label]);
  const needed = able.filter((network) => hasOtherClients || !sharesDockersRange(network));
  // If none can, the service's refusal says why.
  return [able.filter(({ cluster }) => cluster), needed, able].find((some) => some.length > 0) ?? own;
}

export const isMadeByLabels = ({ labels }: ServiceRecord): boolean => MADE_LABEL in labels;

/** The service's domains that came from labels. */
export function labelledDomains({ labels, domains = [] }: ServiceRecord): Domain[] {
  const listed = labels[MADE_LABEL]?.split(" ") ?? [];
  return domains.filter((domain) => listed.includes(domainText(domain)));
}

/** The label of a service that has these domains from labels. */
export const madeLabel = (domains: readonly Domain[]): Record<string, string> => ({ [MADE_LABEL]: domains.map(domainText).join(" ") });

/** Those of `labelledDomains` that no member on this host asks for. A label that can't be read may mean any of them. */
export function unclaimedDomains({ state }: Pick<ViewContext, "state">, service: ServiceRecord): Domain[] {
  const all = state.membersOfService(service.id);
  // The labels of a container that is stopped while it sleeps aren't known.
  if (all.some(({ asleep }) => asleep?.container !== undefined)) return [];
  const members = all.filter(wantsDomains);
  try {
    const claimed = members.flatMap(({ labels }) => parseDomains(labels[DOMAIN_LABEL]!)).map(domainText);
    return labelledDomains(service).filter((domain) => !claimed.includes(domainText(domain)));
  } catch {
    return [];
  }
}

/** Other hosts don't publish the labels of their containers, so these members may ask for any domain. */
export const hasMembersElsewhere = ({ cluster }: Pick<ViewContext, "cluster">, { id }: ServiceRecord): boolean =>
  (cluster?.membersOf(id).length ?? 0) > 0;

export const hasMembers = (context: Pick<ViewContext, "state" | "cluster">, service: ServiceRecord): boolean =>
  context.state.membersOfService(service.id).length > 0 || hasMembersElsewhere(context, service);

/**
 * Reports whether this host can take from the service what labels no longer ask for. If a user has protected its domains, they would
 * return with the next container, open to everyone.
 */
export function isDisposable(context: Pick<ViewContext, "cluster">, service: ServiceRecord): boolean {
  const { cluster } = context;
  if (!isMadeByLabels(service) || service.passwords !== undefined || service.auth !== undefined) return false;
  return !service.cluster || (cluster?.whyNoManager() === null && cluster.isConnected && !hasMembersElsewhere(context, service));
}
