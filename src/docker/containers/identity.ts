// Describes a container to the controller: at Join from Docker's files, so that policies judge its first packet by its name, and again from
// Docker's API when it runs (descriptions.ts).
//
// At Join, the API is only asked for the image's labels, and only before a container's first start. Labels that ask for a service follow
// with the second description, because the container can't serve before it runs. Until it is a member, it is *provisional*: what closes
// the service's members closes it too, and its refused packets are dropped silently, so that TCP repeats them.
import { systemTimers, within } from "../../base/clock.ts";
import { invalidArgument, orNull } from "../../base/errors.ts";
import { shortId } from "../../base/text.ts";
import type { ContainerDescription } from "../../controller/changes/containers/description.ts";
import type { FirstStart } from "../../projects/data/idle-spares.ts";
import { DOMAIN_LABEL, OPTION_LABELS, SERVICE_LABEL, serviceNameOf, wantsOptions, wantsService } from "../../projects/labels.ts";
import { missingUnits } from "../../projects/time-units.ts";
import type { ExtraHost, Id } from "../../records/records.ts";
import type { DockerContext } from "../host.ts";
import { exposedPorts, type LabelledContainer, type SortedLabels, sortLabels } from "../labels.ts";
import { DockerRefusal, PROMPT_MS } from "../mirror/api.ts";
import { readIdentity, type StoredPlace } from "../mirror/files/identity.ts";
import { serviceNames } from "../networks/swarm.ts";
import { readDependencies, readOutline } from "../projects/outline.ts";
import { extraHosts } from "./extra-hosts.ts";
import { type ListSources, listSources, refusedFor } from "./lists.ts";

/** Docker's API writes "/web" in some places. */
export const bare = (name: string): string => name.replace(/^\//, "");

interface Found {
  /** Docker's id of the container. */
  readonly id: string;
  readonly container: LabelledContainer & { readonly Config: { readonly Hostname: string } };
  readonly sorted: SortedLabels;
  readonly hosts: readonly ExtraHost[];
  readonly network: Id;
  readonly aliases: readonly string[] | null;
}

export function descriptionOf({ id, container, sorted, hosts, network, aliases }: Found): ContainerDescription {
  const { Hostname: hostname } = container.Config;
  // `docker ps` shows it, and Docker's own resolver answers to it. Without `--hostname`, it is the host name.
  const shownId = hostname === shortId(id) ? [] : [shortId(id)];
  const { labels, doubtful, createdAt } = sorted;
  return {
    name: bare(container.Name),
    hostname,
    labels,
    ...(doubtful && { doubtful }),
    ...(createdAt && { containerCreatedAt: createdAt }),
    extraHosts: hosts,
    exposed: exposedPorts(container),
    network,
    aliases: [...new Set([...(aliases ?? []), ...shownId, ...serviceNames(labels)])],
  };
}

/** The description until the container has joined the service that its labels ask for. It is the same object if they ask for none. */
export function beforeService(description: ContainerDescription): ContainerDescription {
  const { labels, doubtful = { labels: {}, names: [] } } = description;
  if (!labels[SERVICE_LABEL] && !wantsService({ engine: "docker", labels })) return description;
  const service = serviceNameOf(description);
  const names = [...doubtful.names.filter((name) => name !== service), service];
  return { ...description, isProvisional: true, doubtful: { ...doubtful, names } };
}

/** As a doubtful label, the domain gets no visitors yet, but already restricts the container's published ports. */
function withDomainInDoubt({ labels, doubtful }: ContainerDescription): Pick<ContainerDescription, "doubtful"> {
  const text = labels[DOMAIN_LABEL];
  return text && doubtful ? { doubtful: { ...doubtful, labels: { ...doubtful.labels, [DOMAIN_LABEL]: text } } } : {};
}

export interface Identity extends ListSources {
  readonly description: ContainerDescription;
  readonly places: readonly StoredPlace[];
  /** Set if it was created after the upgrade, and has never run. A start that fails doesn't count. */
  readonly firstStart?: FirstStart;
}

/** Go's zero time, which Docker stores for a container that has never run. */
const NEVER = "0001-01-01T00:00:00Z";

/**
 * Identifies a container that joins Docker's network `networkId`, which is Weft's `network`. Null: Docker's files can't be read. Throws
 * INVALID_ARGUMENT for a new container whose labels have a time without a unit.
 */
export async function identify(
  { host, docker, records, settings }: DockerContext,
  namespacePath: string,
  networkId: string,
  network: Id,
): Promise<Identity | null> {
  const stored = orNull(() => readIdentity(docker.files, namespacePath, networkId));
  if (stored === null) return null;
  const { id, container, aliases } = stored;
  let isComplete = aliases !== null;
  const get = async <T>(path: string): Promise<T> => {
    const answer = await within(systemTimers, PROMPT_MS, docker.api.get<T>(path)).catch(() => null);
    if (answer !== null) return answer;
    isComplete = false;
    throw new DockerRefusal(`Docker's API has no answer for ${path}`, 0);
  };
  let isServiceKnown = true;
  const other = async (otherId: string): Promise<LabelledContainer | null> => {
    const found = orNull(() => stored.other(otherId));
    isServiceKnown &&= found !== null;
    return found;
  };
  const sorted = await sortLabels({ get }, records, id, container, other);
  if (!isServiceKnown) return null;
  const sources = listSources(id, container, sorted);
  const isOlder = host.grandfathering.predates("0.8.0", sorted.createdAt);
  const [withoutUnit] = wantsOptions({ engine: "docker", labels: sorted.labels }) ? missingUnits(sorted.labels) : [];
  if (withoutUnit !== undefined && !isOlder) refusedFor(sources, invalidArgument(withoutUnit));
  const hosts = extraHosts(container.HostConfig.ExtraHosts, settings, stored.bridgeGateways);
  const whole = beforeService(descriptionOf({ id, container, sorted, hosts, network, aliases }));
  const later = [DOMAIN_LABEL, SERVICE_LABEL, ...OPTION_LABELS];
  const labels = Object.fromEntries(Object.entries(sorted.labels).filter(([key]) => !later.includes(key)));
  // An older container may use a server outside that has the name of a service without containers.
  const composeOutline = isOlder ? undefined : await readOutline(sorted.labels);
  const description: ContainerDescription = {
    ...{ ...whole, labels, ...withDomainInDoubt(whole) },
    ...(composeOutline && { composeOutline }),
    ...(!isComplete && { isProvisional: true }),
  };
  const isNew = !isOlder && container.State?.StartedAt === NEVER;
  const firstStart: FirstStart = {
    lacksPorts: Object.keys(container.Config.ExposedPorts ?? {}).length === 0,
    dependencies: () => readDependencies(sorted.labels),
  };
  return { ...sources, description, places: stored.places, ...(isNew && { firstStart }) };
}
