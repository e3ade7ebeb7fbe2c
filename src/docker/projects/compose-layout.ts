// Describes a Compose project's services and networks as Docker has them, whatever their drivers are. `weft policy suggest` and `check`
// need it, and can't read the Compose file or ask Docker themselves, because they may run on a laptop.

import { networkInterfaces } from "node:os";
import { forbidden } from "../../base/errors.ts";
import type { ComposeLayout, LayoutNetwork, LayoutService } from "../../controller/state/engines.ts";
import { LIMIT_OPTIONS } from "../../controller/views/engine-options.ts";
import { givesNetAdmin, hostAccessOf } from "../../net/capabilities.ts";
import { AUDIT_LABEL } from "../../policy/audit.ts";
import { isOneOff } from "../../projects/labels.ts";
import { startOf } from "../../records/compose-start.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import { type DockerContext, networkOf } from "../host.ts";
import {
  endpointsOf,
  type Inspected,
  type Listed,
  MODES,
  type NetworkAnswer,
  nameOf,
  ownerAmong,
  userNetworksOf,
} from "../mirror/answers.ts";
import { DockerRefusal, DockerTimeout, PATIENT_MS } from "../mirror/api.ts";
import { originOfListed } from "../successions.ts";
import { dataPaths } from "./data-paths.ts";

/** Compose also writes its project and service into the images that it builds, but not the hash. */
const projectOf = ({ Labels }: Listed): string => (Labels?.["com.docker.compose.config-hash"] && Labels[PROJECT_LABEL]) || "";
const serviceOf = (one: Listed): string => (projectOf(one) ? `${projectOf(one)}/${one.Labels![COMPOSE_SERVICE_LABEL]}` : nameOf(one));
/** Their addresses come and go with containers and networks. */
const TRANSIENT = /^(br-|veth|wf|weft|docker_gwbridge)/;

function remedyFor(error: Error): string {
  if (error instanceof DockerTimeout) return "Docker is busy or stuck, so try again when `docker ps` answers promptly";
  return error instanceof DockerRefusal ? "see Docker's log" : "start Docker";
}

/** Also has the services of other projects that share a network or a namespace with this one. */
export async function composeLayout(context: DockerContext, project: string): Promise<ComposeLayout> {
  const { docker, host, records } = context;
  const cannotAsk = (error: Error): never => {
    throw forbidden(`cannot ask Docker for the containers of project ${project} (${error.message}): ${remedyFor(error)}`);
  };
  const { containers, networks } = await docker.readPatiently().catch(cannotAsk);
  const all = containers.filter(({ Labels }) => !isOneOff({ labels: Labels ?? {} }));
  const own = all.filter((one) => projectOf(one) === project);
  const used = new Set(own.flatMap(userNetworksOf));
  const isNear = (one: Listed | undefined): boolean =>
    one !== undefined && (projectOf(one) === project || userNetworksOf(one).some((name) => used.has(name)));
  const near = all.filter((one) => isNear(one) || isNear(ownerAmong(all, one)));
  const replicas = Map.groupBy(near, serviceOf);

  const withData = dataPaths(docker.dockerd, all);
  const services: LayoutService[] = [];
  // Docker lists the newest container first.
  for (const [name, members] of replicas) {
    const inspected = await docker.inspect(members[0]!.Id, PATIENT_MS).catch(cannotAsk);
    const owner = ownerAmong(all, members[0]!);
    const { Id, Labels } = members[0]!;
    const audited = /^true$/i.test(Labels?.[AUDIT_LABEL] ?? "") && records.givenLabels(Id)?.includes(AUDIT_LABEL) === true;
    const hasData = members.some((one) => withData.has(one));
    const hasOlderRules = host.grandfathering.predates("0.8.0", originOfListed(records, members[0]!));
    if (inspected !== null)
      services.push({ name, audited, hasData, hasOlderRules, sharesWith: owner ? serviceOf(owner) : "", ...describe(members, inspected) });
  }
  const described = networks
    .filter(({ Name }) => used.has(Name))
    .map(({ Id, Name, Driver, Internal, EnableIPv6, IPAM, Labels, Options }): LayoutNetwork => {
      const weft = networkOf(host, records.network(Id)?.network);
      const lists = Object.entries(weft?.options ?? {}).filter(([key]) => LIMIT_OPTIONS.includes(key));
      return {
        ...{ name: Name, driver: weft === undefined ? Driver : "weft", internal: Boolean(Internal || weft?.internal) },
        key: Labels?.[PROJECT_LABEL] === project ? keyOf(Name, Labels) : "",
        project: Labels?.[PROJECT_LABEL] ?? "",
        shared: all.some((one) => projectOf(one) !== project && userNetworksOf(one).includes(Name)),
        ...{ options: { ...Object.fromEntries(lists), ...Options }, ipv6: EnableIPv6 === true, ipamDriver: IPAM?.Driver ?? "default" },
        pools: (IPAM?.Config ?? []).map(({ Subnet = "", Gateway = "", IPRange = "" }) => ({
          subnet: Subnet,
          gateway: Gateway,
          ipRange: IPRange,
        })),
      };
    });
  const hostAddresses = Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    TRANSIENT.test(name) ? [] : addresses.flatMap(({ address, internal, scopeid }) => (internal || scopeid ? [] : address)),
  );
  return { services, networks: described, hostAddresses, start: startOf(own[0]?.Labels) };
}

/** Compose 1 labels a network that has a `name:` with that name, so its key is unknown. */
function keyOf(name: string, labels: NonNullable<NetworkAnswer["Labels"]>): string {
  const key = labels["com.docker.compose.network"] ?? "";
  return key === name && labels["com.docker.compose.version"]?.startsWith("1.") ? "" : key;
}

function preferredNetwork({ NetworkSettings }: Inspected): string {
  const ranked = Object.entries(NetworkSettings?.Networks ?? {}).map(([name, { GwPriority = 0 }]) => ({ name, priority: GwPriority }));
  const [first, second] = ranked.sort((a, b) => b.priority - a.priority);
  return first !== undefined && second !== undefined && first.priority > second.priority ? first.name : "";
}

function describe(
  members: readonly Listed[],
  inspected: Inspected,
): Omit<LayoutService, "name" | "audited" | "hasData" | "hasOlderRules" | "sharesWith"> {
  const [{ Labels, HostConfig, Mounts }] = members as [Listed];
  const mode = HostConfig?.NetworkMode ?? "";
  const places = Object.entries(inspected.NetworkSettings?.Networks ?? {}).map(
    ([network, { DriverOpts }]) => [network, DriverOpts] as const,
  );
  const addresses = members.flatMap(endpointsOf).flatMap(({ IPAddress, GlobalIPv6Address }) => [IPAddress || [], GlobalIPv6Address || []]);
  const extraHosts = (inspected.HostConfig?.ExtraHosts ?? []).map((text) => /^([^:=]+)[:=]\[?([^\]]+)\]?$/.exec(text));
  const { Privileged: isPrivileged = false, CapAdd, PidMode: pidMode = "", PortBindings } = inspected.HostConfig ?? {};
  const capabilities = CapAdd ?? [];
  const mounted = (Mounts ?? []).map(({ Source = "" }) => Source);
  return {
    netAdmin: isPrivileged || capabilities.some(givesNetAdmin),
    hostAccess: hostAccessOf({ isPrivileged, capabilities, pidMode, mounted }),
    hasPorts: Object.keys({ ...inspected.Config.ExposedPorts, ...PortBindings }).length > 0,
    preferredNetwork: preferredNetwork(inspected),
    aliases: [...new Set([...members.map(nameOf), ...endpointsOf(inspected).flatMap(({ Aliases }) => Aliases ?? [])])],
    addresses: addresses.flat(),
    composeVersion: Labels?.["com.docker.compose.version"] ?? "",
    networkMode: mode.startsWith("container:") ? "container" : MODES.includes(mode) ? mode : "",
    networks: userNetworksOf(inspected),
    dnsServers: [...(inspected.HostConfig?.Dns ?? [])],
    lists: [...places, ["", Labels] as const].flatMap(([network, given]) =>
      Object.entries(given ?? {}).flatMap(([key, text]) => (LIMIT_OPTIONS.includes(key) ? { key, network, text: String(text) } : [])),
    ),
    extraHosts: Object.fromEntries(extraHosts.flatMap((found) => (found === null ? [] : [[found[1]!, found[2]!]]))),
  };
}
