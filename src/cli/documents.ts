// What `inspect` and `ls --format` print: objects with Docker's field names, so scripts for Docker work. Fields that Docker always has are
// present even if Weft has nothing for them.
import type { Endpoint__Output } from "../api/generated/weft/v1/Endpoint.ts";
import type { InspectNetworkResponse__Output } from "../api/generated/weft/v1/InspectNetworkResponse.ts";
import type { Network__Output } from "../api/generated/weft/v1/Network.ts";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import type { SandboxEndpoint__Output } from "../api/generated/weft/v1/SandboxEndpoint.ts";
import { shortId } from "../base/text.ts";
import { bareAddress } from "../net/text.ts";
import { exposedPorts, portBindings, portsText, requestedBindings } from "./ports.ts";
import { METHODS, openMap, textMap } from "./template/values.ts";
import { ago, figure, roughly } from "./text.ts";

const lengthPart = (cidr: string): number => Number(cidr.split("/")[1] ?? 0);

/**
 * Omits the named fields from the JSON if they are empty, as Docker does, for scripts that test whether a key exists. Templates still see
 * the fields.
 */
export function withoutEmpty<T extends object>(object: T, fields: readonly (keyof T)[]): T {
  for (const name of fields) {
    const value: unknown = object[name];
    const empty = typeof value === "object" ? Object.keys(value ?? {}).length === 0 : value === "";
    if (empty) Object.defineProperty(object, name, { enumerable: false });
  }
  return object;
}

/** Reports whether the endpoint is on `weft_gwbridge`. Docker shows such endpoints with the network, not with the sandbox. */
const isEgress = ({ network }: Pick<SandboxEndpoint__Output, "network">): boolean => network!.role === "NETWORK_ROLE_EGRESS";

type Named = Pick<Network__Output, "name" | "displayName" | "project">;

/** `Name` keeps Weft's own name, for scripts. */
export const composeFields = (one: Named): { DisplayName: string; Project: string } => ({
  DisplayName: one.displayName,
  Project: one.project,
});

/** A container has its name from Compose, and shares that of its service with its replicas. */
const containerFields = ({
  name,
  project,
  composeService,
}: Sandbox__Output): Record<"DisplayName" | "Project" | "ComposeService", string> => ({
  DisplayName: name,
  Project: project,
  ComposeService: composeService,
});

/** `verbose` adds fields that Docker doesn't have. */
export function networkDocument(response: InspectNetworkResponse__Output, verbose = false) {
  const network = response.network!;
  const containers = response.endpoints.map((one) => [
    one.sandboxId || `ep-${one.endpointId}`,
    {
      Name: isEgress({ network }) ? one.endpointName : one.sandboxName || one.endpointName,
      EndpointID: one.endpointId,
      MacAddress: one.mac,
      IPv4Address: one.ipv4,
      IPv6Address: one.ipv6,
      ...(verbose ? { Aliases: one.aliases, InterfaceName: one.interfaceName, GwPriority: one.gwPriority } : {}),
    },
  ]);
  const subnets = Object.entries(response.subnets).map(([cidr, usage]) => [
    cidr,
    { IPsInUse: figure(usage.ipsInUse), DynamicIPsAvailable: figure(usage.dynamicIpsAvailable) },
  ]);
  const document = {
    Name: network.name,
    ...composeFields(network),
    Id: network.id,
    Created: network.createdAt,
    Scope: network.scope,
    Driver: network.driver,
    EnableIPv4: network.enableIpv4,
    EnableIPv6: network.enableIpv6,
    IPAM: {
      Driver: network.ipamDriver,
      Options: textMap(network.ipamOptions),
      Config: network.ipam.map((one) =>
        withoutEmpty({ Subnet: one.subnet, IPRange: one.ipRange, Gateway: one.gateway, AuxiliaryAddresses: textMap(one.auxAddresses) }, [
          "IPRange",
          "Gateway",
          "AuxiliaryAddresses",
        ]),
      ),
    },
    Internal: network.internal,
    Attachable: network.attachable,
    Ingress: network.ingress,
    ConfigFrom: { Network: network.configFrom },
    ConfigOnly: network.configOnly,
    Containers: openMap(Object.fromEntries(containers)),
    Options: textMap(network.options),
    Labels: textMap(network.labels),
    Peers: response.peers.map((peer) => ({ Name: peer.address, IP: peer.address, Port: peer.port })),
    Status: { IPAM: { Subnets: openMap(Object.fromEntries(subnets)) } },
    HostAddresses: network.hostAddresses,
    ExposedTo: network.exposedTo,
    Warnings: response.warnings,
  };
  return withoutEmpty(document, ["Peers", "HostAddresses", "ExposedTo", "Warnings"]);
}

const labelText = (labels: Readonly<Record<string, string>>): string =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join(",");

/** The method `{{.Label "team"}}` of a row returns the value of a label, or an empty text. */
const labelMethods = (labels: Readonly<Record<string, string>>) => ({
  [METHODS]: { Label: (key: string): string => (Object.hasOwn(labels, key) ? labels[key]! : "") },
});

/** A row of `network ls`. */
export function networkRow(network: Network__Output) {
  return {
    ID: shortId(network.id),
    Name: network.name,
    ...composeFields(network),
    Driver: network.driver,
    Scope: network.scope,
    Subnets: network.ipam.map(({ subnet }) => subnet).join(", "),
    // As text, as in Docker.
    IPv4: String(network.enableIpv4),
    IPv6: String(network.enableIpv6),
    Internal: String(network.internal),
    Labels: labelText(network.labels),
    CreatedAt: network.createdAt,
    ...labelMethods(network.labels),
  };
}

const ownEndpoints = ({ endpoints }: Sandbox__Output): SandboxEndpoint__Output[] => endpoints.filter((one) => !isEgress(one));

/** Returns the addresses that the user chose; null: none. */
function requestedAddresses({ requestedIpv4, requestedIpv6, linkLocalIps }: Endpoint__Output) {
  const chosen = { IPv4Address: requestedIpv4, IPv6Address: requestedIpv6, LinkLocalIPs: linkLocalIps };
  if (requestedIpv4 === "" && requestedIpv6 === "" && linkLocalIps.length === 0) return null;
  return withoutEmpty(chosen, ["IPv4Address", "IPv6Address", "LinkLocalIPs"]);
}

/** Docker's EndpointSettings. */
function endpointSettings(one: SandboxEndpoint__Output, sandbox: Sandbox__Output) {
  const endpoint = one.endpoint!;
  return {
    IPAMConfig: requestedAddresses(endpoint),
    Links:
      endpoint.links.length === 0 || one.network!.role === "NETWORK_ROLE_DEFAULT"
        ? null
        : endpoint.links.map((link) => `${link.target}:${link.alias}`),
    Aliases: endpoint.aliases,
    DriverOpts: Object.keys(endpoint.driverOptions).length === 0 ? null : textMap(endpoint.driverOptions),
    GwPriority: one.endpoint!.gwPriority,
    NetworkID: endpoint.networkId,
    EndpointID: endpoint.id,
    Gateway: bareAddress(one.gatewayIpv4),
    IPAddress: bareAddress(endpoint.ipv4),
    MacAddress: endpoint.mac,
    IPPrefixLen: lengthPart(endpoint.ipv4),
    IPv6Gateway: bareAddress(one.gatewayIpv6),
    GlobalIPv6Address: bareAddress(endpoint.ipv6),
    GlobalIPv6PrefixLen: lengthPart(endpoint.ipv6),
    DNSNames: [...new Set([endpoint.name, ...endpoint.aliases, shortId(sandbox.id), sandbox.hostname])],
    InterfaceName: endpoint.interfaceName,
  };
}

/** Docker's name for the network stack: another sandbox's, or that of the first network. */
function networkMode(sandbox: Sandbox__Output): string {
  if (sandbox.joinedTo !== "") return `container:${sandbox.joinedTo}`;
  return ownEndpoints(sandbox)[0]?.network?.name ?? "none";
}

/** Docker repeats the settings of its default network for older scripts. They are empty if the sandbox isn't on it. */
function defaultNetworkSettings(sandbox: Sandbox__Output) {
  const endpoint = ownEndpoints(sandbox).find(({ network }) => network!.role === "NETWORK_ROLE_DEFAULT");
  const settings = endpoint === undefined ? null : endpointSettings(endpoint, sandbox);
  return {
    EndpointID: settings?.EndpointID ?? "",
    Gateway: settings?.Gateway ?? "",
    IPAddress: settings?.IPAddress ?? "",
    IPPrefixLen: settings?.IPPrefixLen ?? 0,
    MacAddress: settings?.MacAddress ?? "",
    IPv6Gateway: settings?.IPv6Gateway ?? "",
    GlobalIPv6Address: settings?.GlobalIPv6Address ?? "",
    GlobalIPv6PrefixLen: settings?.GlobalIPv6PrefixLen ?? 0,
  };
}

function statusText({ program, engine, asleepSince, state }: Sandbox__Output, nowMs: number): string {
  if (asleepSince !== "") return `Asleep ${roughly((nowMs - Date.parse(asleepSince)) / 1000)}`;
  if (engine !== "") return `In ${engine}`;
  if (state === "running" && program?.state !== "running") return "Up (jobs only)";
  if (program === null || program.state === "created") return "Created";
  if (program.state === "running") return `Up ${roughly((nowMs - Date.parse(program.startedAt)) / 1000)}`;
  return program.exitKnown ? `Exited (${program.exitCode}) ${ago(program.endedAt, nowMs)}` : "Exited (unknown)";
}

/** Go's zero time, which Docker prints where there is none. */
const NO_TIME = "0001-01-01T00:00:00Z";

/** An engine's container exists as long as it is running. */
const processState = ({ program, engine, state }: Sandbox__Output): string =>
  engine === "" && state !== "running" ? (program?.state ?? "created") : "running";

const stateOf = (sandbox: Sandbox__Output): string => (sandbox.asleepSince === "" ? processState(sandbox) : "asleep");

function stateDocument(sandbox: Sandbox__Output) {
  const { program } = sandbox;
  return {
    Status: stateOf(sandbox),
    // Also while it is paused, as in Docker.
    Running: processState(sandbox) === "running",
    Pid: program?.state === "running" ? program.pid : 0,
    ExitCode: program?.exitKnown ? program.exitCode : 0,
    ExitCodeKnown: program?.state !== "exited" || program.exitKnown,
    StartedAt: program?.startedAt ?? NO_TIME,
    FinishedAt: program?.endedAt || NO_TIME,
  };
}

/** Many settings are in two places: at the top, and under Config and HostConfig, where scripts for Docker look. */
export function sandboxDocument(sandbox: Sandbox__Output) {
  const networks = ownEndpoints(sandbox).map((one) => [one.network!.name, endpointSettings(one, sandbox)]);
  const labels = textMap(sandbox.labels);
  const settings = {
    Dns: sandbox.dns?.servers ?? [],
    DnsOptions: sandbox.dns?.options ?? [],
    DnsSearch: sandbox.dns?.search ?? [],
    ExtraHosts: sandbox.extraHosts.map(({ name, address }) => `${name}:${address}`),
    Sysctls: textMap(sandbox.sysctls),
    AutoRemove: sandbox.removeOnExit,
  };
  return {
    Id: sandbox.id,
    Name: sandbox.name,
    ...containerFields(sandbox),
    Created: sandbox.createdAt,
    State: stateDocument(sandbox),
    Path: sandbox.program?.argv[0] ?? "",
    Args: sandbox.program?.argv.slice(1) ?? [],
    LogPath: sandbox.logPath,
    Warnings: sandbox.warnings,
    Hostname: sandbox.hostname,
    Domainname: sandbox.domainname,
    ...settings,
    ResolvConfPath: sandbox.resolvConfPath,
    HostsPath: sandbox.hostsPath,
    HostnamePath: sandbox.hostnamePath,
    Service: sandbox.service,
    ServiceWeight: sandbox.serviceWeight,
    Availability: sandbox.availability,
    ...(sandbox.egress.length === 0 ? {} : { Egress: sandbox.egress }),
    ...(sandbox.ingress.length === 0 ? {} : { Ingress: sandbox.ingress }),
    ...(sandbox.fastPathObstacle ? { NoFastPath: sandbox.fastPathObstacle } : {}),
    // The container engine that the container belongs to.
    ...(sandbox.engine === "" ? {} : { Engine: sandbox.engine }),
    ...(sandbox.containerId === "" ? {} : { ContainerId: sandbox.containerId }),
    Labels: labels,
    Config: {
      Hostname: sandbox.hostname,
      Domainname: sandbox.domainname,
      ExposedPorts: openMap(exposedPorts(sandbox)),
      Env: sandbox.environment,
      Cmd: sandbox.program?.argv ?? null,
      Labels: labels,
    },
    HostConfig: {
      NetworkMode: networkMode(sandbox),
      PortBindings: openMap(requestedBindings(sandbox)),
      Links: sandbox.links.length === 0 ? null : sandbox.links,
      ...settings,
    },
    NetworkSettings: {
      ...defaultNetworkSettings(sandbox),
      SandboxID: sandbox.id,
      SandboxKey: sandbox.namespacePath,
      OwnsNamespace: sandbox.ownsNamespace,
      Networks: openMap(Object.fromEntries(networks)),
      Ports: openMap(portBindings(sandbox)),
    },
  };
}

/** A row of `sandbox ls`. */
export function sandboxRow(sandbox: Sandbox__Output, nowMs: number) {
  const addresses = ownEndpoints(sandbox).flatMap(({ endpoint }) =>
    [endpoint!.ipv4, endpoint!.ipv6].filter((cidr) => cidr !== "").map(bareAddress),
  );
  const networks = (nameOf: (network: Network__Output) => string): string =>
    sandbox.joinedTo === ""
      ? ownEndpoints(sandbox)
          .map(({ network }) => nameOf(network!))
          .join(", ")
      : `sandbox:${shortId(sandbox.joinedTo)}`;
  return {
    ID: shortId(sandbox.id),
    Name: sandbox.name,
    // Docker's field.
    Names: sandbox.name,
    ...containerFields(sandbox),
    Networks: networks(({ name }) => name),
    DisplayNetworks: networks(({ displayName }) => displayName),
    Addresses: addresses.join(", "),
    Ports: portsText(sandbox),
    Command: JSON.stringify(sandbox.program?.argv.join(" ") ?? ""),
    State: stateOf(sandbox),
    Engine: sandbox.engine,
    Status: `${statusText(sandbox, nowMs)}${sandbox.diagnosis ? ` (${sandbox.diagnosis.cause})` : ""}`,
    RunningFor: ago(sandbox.createdAt, nowMs),
    Namespace: sandbox.namespacePath,
    Labels: labelText(sandbox.labels),
    CreatedAt: sandbox.createdAt,
    ...labelMethods(sandbox.labels),
  };
}
