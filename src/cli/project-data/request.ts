// Turns a project's resolved files into the request for the daemon: the services that would start, and the ids on their networks.
import type { PlannedMount } from "../../api/generated/weft/v1/PlannedMount.ts";
import type { PlannedService } from "../../api/generated/weft/v1/PlannedService.ts";
import type { PreviewDataRequest } from "../../api/generated/weft/v1/PreviewDataRequest.ts";
import { notFound } from "../../base/errors.ts";
import { awaitedAs } from "../../projects/data/idle-spares.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import { dockerName, driversOf, type NetworkConfig, networkKeysOf, type ServiceConfig, scaleOf, unescaped } from "../compose/config.ts";
import type { Docker, Labels } from "../compose/docker.ts";
import { isActive } from "../compose/profiles.ts";
import { awaitedServices } from "../compose/stages.ts";
import type { ProjectFiles } from "./files.ts";
import { type Missing, type Mount, mountsOf } from "./mounts.ts";

export interface PlannedNetwork {
  /** Docker's name. */
  readonly name: string;
  readonly isExternal: boolean;
  /** It has `ipam: { driver: weft }`. */
  readonly spans: boolean;
  /** Empty: it has none, or doesn't span. */
  readonly id: string;
}

/** A service that `up -d` would start. */
export interface StartingService {
  readonly name: string;
  readonly labels: Labels;
  readonly mounts: readonly Mount[];
  readonly missing: readonly Missing[];
  readonly networks: readonly PlannedNetwork[];
  /** The service whose network namespace it uses. Empty: none. */
  readonly sharesWith: string;
  /** As in PlannedService of project.proto. */
  readonly lacksPorts: boolean;
  readonly dependsOn: Readonly<Record<string, string>>;
  readonly awaitedAs: string[];
}

const dependsOnOf = (service: ServiceConfig): Record<string, string> =>
  Object.fromEntries(awaitedServices(service).map((name) => [name, String(service.depends_on?.[name]?.condition ?? "service_started")]));

const sharesWithOf = ({ network_mode: mode = "" }: ServiceConfig): string => /^service:(.*)/.exec(mode)?.[1] ?? "";

function namesToStart({ compose, config, activeProfiles }: ProjectFiles, named: readonly string[]): string[] {
  const all = Object.keys(config.services).sort();
  const unknown = named.find((name) => !all.includes(name));
  if (unknown !== undefined) throw notFound(`project ${compose.invocation.name} has no service ${unknown}: choose among ${all.join(", ")}`);
  // A sidecar only starts if the service whose network it uses runs too.
  const needed = named.flatMap((name) => [name, sharesWithOf(config.services[name]!)]);
  const chosen = all.filter((name) => (named.length > 0 ? needed.includes(name) : isActive(config.services[name]!, activeProfiles)));
  return chosen.filter((name) => scaleOf(config.services[name]!) > 0);
}

function plannedNetwork(project: string, key: string, network: NetworkConfig | null | undefined): PlannedNetwork {
  const spans = driversOf(network).ipam === "weft";
  return {
    name: dockerName(project, key, network),
    isExternal: Boolean(network?.external),
    spans,
    id: spans ? unescaped(String(network?.labels?.[ID_LABEL] ?? "")).trim() : "",
  };
}

/** `named`: the services on the command line. Throws if the project lacks one of them. */
export async function startingServices(docker: Docker, files: ProjectFiles, named: readonly string[]): Promise<StartingService[]> {
  const { compose, config } = files;
  const services: StartingService[] = [];
  for (const name of namesToStart(files, named)) {
    const service = config.services[name]!;
    const { mounts, missing, imageLabels, imageLacksPorts } = await mountsOf(docker, files, name);
    const labels = Object.entries(service.labels ?? {}).map(([key, value]) => [key, unescaped(String(value))]);
    services.push({
      name,
      labels: { ...imageLabels, ...Object.fromEntries(labels) },
      mounts,
      missing,
      networks: networkKeysOf(service).map((key) => plannedNetwork(compose.invocation.name, key, config.networks?.[key])),
      sharesWith: sharesWithOf(service),
      lacksPorts: imageLacksPorts && !service.ports?.length && !service.expose?.length,
      dependsOn: dependsOnOf(service),
      awaitedAs: awaitedAs(name, Object.values(config.services).map(dependsOnOf)),
    });
  }
  return services;
}

/** Returns the different ids on the services' networks. More than one is a mistake, which the daemon explains. */
export function idsOf(services: readonly StartingService[]): string[] {
  const ids = services.flatMap(({ networks }) => networks.map(({ id }) => id));
  return [...new Set(ids)].filter((id) => id !== "").sort();
}

/** The daemon recognises a shared volume by its source, so an anonymous one that another service borrows gets a made-up name. */
function plannedMount({ declaredBy, ...mount }: Mount, services: readonly StartingService[]): PlannedMount {
  const isSame = (other: Mount): boolean => other.declaredBy === declaredBy && other.target === mount.target;
  const isAnonymous = mount.type === "volume" && mount.source === "";
  const isShared = services.filter(({ mounts }) => mounts.some(isSame)).length > 1;
  return isAnonymous && isShared ? { ...mount, source: `${declaredBy}:${mount.target}` } : mount;
}

/** Returns the services that the command wouldn't start, but which have containers on this host. */
export async function otherServices(docker: Docker, files: ProjectFiles, starting: readonly StartingService[]): Promise<StartingService[]> {
  const isOther = (name: string): boolean => !starting.some((one) => one.name === name);
  const names = files.withContainers.filter((name) => Object.hasOwn(files.config.services, name) && isOther(name));
  return names.length === 0 ? [] : (await startingServices(docker, files, names)).filter(({ name }) => isOther(name));
}

/** Returns the request of PreviewData. */
export function requestFor(project: string, services: readonly StartingService[], others: readonly StartingService[]): PreviewDataRequest {
  const planned = ({ name, labels, mounts, networks, sharesWith, lacksPorts, dependsOn, awaitedAs }: StartingService): PlannedService => ({
    name,
    labels,
    mounts: mounts.map((one) => plannedMount(one, [...services, ...others])),
    spans: networks.some(({ spans }) => spans),
    sharesWith,
    lacksPorts,
    dependsOn,
    awaitedAs,
    externalNetworks: networks.filter(({ isExternal }) => isExternal).map((one) => one.name),
  });
  return { name: project, ids: idsOf(services), services: services.map(planned), otherServices: others.map(planned) };
}
