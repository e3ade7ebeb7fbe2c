// Converts the controller's records to API messages, and messages to requests. Messages have no null: a missing text is empty.
import { invalidArgument } from "../base/errors.ts";
import { sandboxExitPath, sandboxFilesPath, sandboxLogPath } from "../config/defaults.ts";
import type { AttachRequest, NetworkView, ProgramState, SandboxView } from "../controller/types.ts";
import { parseAddress } from "../net/address.ts";
import { machineSockets, monitorPath } from "../net/machine-sockets.ts";
import {
  type Exposed,
  formatRange,
  hostAddressText,
  PORT_MAX,
  type PortRange,
  type PortSpec,
  parseProtocol,
  rangeSize,
} from "../net/port-spec.ts";
import { formatPrefix, parsePrefix } from "../net/prefix.ts";
import { composeReference } from "../records/compose-references.ts";
import { ownFiles } from "../records/own-files.ts";
import { composeNamesOf, shownNetworkName } from "../records/projects.ts";
import { divisionsOf } from "../records/ranges.ts";
import type {
  EndpointRecord,
  IpamConfig,
  Machine,
  MachineCard,
  NetworkRecord,
  NetworkRole,
  ProcessId,
  SandboxRecord,
} from "../records/records.ts";
import { policyOf } from "../records/roles.ts";
import { sharedWith } from "../records/stack.ts";
import type { Attachment__Output } from "./generated/weft/v1/Attachment.ts";
import type { Endpoint } from "./generated/weft/v1/Endpoint.ts";
import type { IpamConfig as IpamConfigMessage } from "./generated/weft/v1/IpamConfig.ts";
import type { Network } from "./generated/weft/v1/Network.ts";
import type { NetworkEndpoint } from "./generated/weft/v1/NetworkEndpoint.ts";
import type { PortSpec__Output } from "./generated/weft/v1/PortSpec.ts";
import type { ProcessId__Output } from "./generated/weft/v1/ProcessId.ts";
import type { Program } from "./generated/weft/v1/Program.ts";
import type { Sandbox } from "./generated/weft/v1/Sandbox.ts";
import { unsetAmong } from "./unset.ts";

/** Leaves out empty fields, for requests whose fields are optional. */
export function present<T extends Record<string, unknown>>(fields: T): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== "" && value !== undefined)) as never;
}

/** A routed network has the same subnets on all hosts. This host assigns addresses from its part of them. */
function ipamMessages(record: NetworkRecord): IpamConfigMessage[] {
  return divisionsOf(record).flatMap(({ prefix }) => {
    const subnet = formatPrefix(prefix);
    const own = record.ipam.filter((config) => parsePrefix(config.subnet).family === prefix.family);
    if (own.length === 0) return [{ subnet }];
    return own.map(({ subnet: ipRange, gateway }) => ({ subnet, ipRange, gateway: gateway ?? "" }));
  });
}

function ipamMessage(config: IpamConfig): IpamConfigMessage {
  return {
    subnet: config.subnet,
    ipRange: config.ipRange ?? "",
    gateway: config.gateway ?? "",
    auxAddresses: { ...config.auxAddresses },
  };
}

export function networkMessage(record: NetworkRecord): Network {
  return {
    id: record.id,
    name: record.name,
    displayName: shownNetworkName(record),
    project: record.project ?? "",
    lease: record.lease ?? "",
    createdAt: record.createdAt,
    driver: record.driver,
    scope: record.scope,
    enableIpv4: record.enableIpv4,
    enableIpv6: record.enableIpv6,
    internal: record.internal,
    attachable: record.attachable,
    ipamDriver: record.ipamDriver,
    ipamOptions: { ...record.ipamOptions },
    ipam: divisionsOf(record).length > 0 ? ipamMessages(record) : record.ipam.map(ipamMessage),
    options: { ...record.options },
    labels: { ...record.labels },
    ingress: record.ingress,
    configOnly: record.configOnly,
    configFrom: record.configFrom ?? "",
    predefined: policyOf(record).isPredefined,
    role: `NETWORK_ROLE_${record.role.toUpperCase() as Uppercase<NetworkRole>}`,
    hostAddresses: [record.host?.ipv4, record.host?.ipv6].flatMap((text) => text ?? []),
    exposedTo: [...(record.exposed ?? [])],
  };
}

export function networkEndpointMessage({ endpoint, sandbox }: NetworkView["endpoints"][number]): NetworkEndpoint {
  return {
    endpointId: endpoint.id,
    endpointName: endpoint.name,
    sandboxId: endpoint.sandboxId ?? "",
    sandboxName: sandbox?.name ?? "",
    mac: endpoint.mac ?? "",
    ipv4: endpoint.ipv4 ?? "",
    ipv6: endpoint.ipv6 ?? "",
    interfaceName: endpoint.interfaceName ?? "",
    aliases: [...endpoint.aliases],
    gwPriority: endpoint.gwPriority,
  };
}

export function endpointMessage(record: EndpointRecord): Endpoint {
  return {
    id: record.id,
    networkId: record.networkId,
    sandboxId: record.sandboxId ?? "",
    name: record.name,
    mac: record.mac ?? "",
    ipv4: record.ipv4 ?? "",
    ipv6: record.ipv6 ?? "",
    aliases: [...record.aliases],
    interfaceName: record.interfaceName ?? "",
    gwPriority: record.gwPriority,
    links: record.links.map(({ target, alias }) => ({ target, alias })),
    requestedIpv4: record.requested.ipv4 ?? "",
    requestedIpv6: record.requested.ipv6 ?? "",
    linkLocalIps: [...record.requested.linkLocal],
    driverOptions: { ...record.driverOptions },
    ...(record.card === undefined ? {} : { card: cardMessage(record.card) }),
  };
}

function cardMessage({ path, tap, mtuBytes }: MachineCard) {
  if (tap !== undefined) return { tap, mtuBytes };
  const { datagram, stream, machine } = machineSockets(path);
  return { datagramPath: datagram, streamPath: stream, machinePath: machine, mtuBytes };
}

const machineMessage = ({ folder, ownerUid, mtuBytes, hasTaps }: Machine) => ({
  ownerUid,
  mtuBytes,
  taps: hasTaps === true,
  monitorPath: monitorPath(folder),
});

/** The path that other processes on this host can use to open the namespace. */
const namespacePath = ({ stack, namespacePath: path }: SandboxRecord): string =>
  stack.kind === "host" ? `/proc/${process.pid}/ns/net` : path;

/** `owner`: the sandbox whose network stack it is. Programs of all sandboxes that share the stack see its files. */
export function filePaths(owner: SandboxRecord, stateDir: string): Pick<Sandbox, "resolvConfPath" | "hostsPath" | "hostnamePath"> {
  const own = ownFiles(owner);
  const folder = sandboxFilesPath(stateDir, owner.id);
  const path = (has: boolean, name: string): string => (has ? `${folder}/${name}` : "");
  return {
    resolvConfPath: path(own.resolvConf, "resolv.conf"),
    hostsPath: path(own.hosts, "hosts"),
    hostnamePath: path(own.hostname, "hostname"),
  };
}

/**
 * What a view of a sandbox contains apart from its record. Without it, the message describes only the record, for example of a removed
 * sandbox.
 */
type Surroundings = Pick<SandboxView, "endpoints" | "portPlaces">;

export function sandboxMessage(
  record: SandboxRecord,
  stateDir: string,
  { endpoints, portPlaces }: Surroundings = { endpoints: [], portPlaces: [] },
): Sandbox {
  const compose = composeNamesOf(record);
  return {
    id: record.id,
    name: record.name,
    project: compose?.project ?? "",
    composeService: compose === null ? "" : composeReference(compose),
    createdAt: record.createdAt,
    hostname: record.hostname,
    namespacePath: namespacePath(record),
    ownsNamespace: record.stack.kind === "own",
    labels: { ...record.labels },
    removeOnExit: record.removeOnExit,
    lease: record.lease ?? "",
    joinedTo: sharedWith(record.stack) ?? "",
    dns: { servers: [...record.dns.servers], search: [...record.dns.search], options: [...record.dns.options] },
    ports: record.ports.map((port, at) => ({ ...port, hostAddress: port.hostAddress ?? "", places: [...(portPlaces[at] ?? [])] })),
    exposed: record.exposed.map(({ protocol, ports }) => ({ protocol, portFirst: ports.first, portLast: ports.last })),
    extraHosts: record.extraHosts.map(({ name, address }) => ({ name, address })),
    sysctls: { ...record.sysctls },
    domainname: record.domainname,
    environment: [...record.environment],
    egress: [...(record.egress ?? [])],
    ingress: [...(record.ingress ?? [])],
    unset: unsetAmong({ egress: record.egress, ingress: record.ingress }),
    engine: record.engine ?? "",
    containerId: record.container?.id ?? "",
    logPath: sandboxLogPath(stateDir, record.id),
    exitPath: sandboxExitPath(stateDir, record.id),
    endpoints: endpoints.map((one) => ({
      endpoint: endpointMessage(one.endpoint),
      network: networkMessage(one.network),
      gatewayIpv4: one.gatewayIpv4 ?? "",
      gatewayIpv6: one.gatewayIpv6 ?? "",
    })),
    ...(record.machine === undefined ? {} : { machine: machineMessage(record.machine) }),
  };
}

export function attachRequest(message: Attachment__Output): AttachRequest {
  return {
    network: message.network,
    ...present({ ipv4: message.ipv4.toLowerCase(), ipv6: message.ipv6, mac: message.mac }),
    ...(message.linkLocalIps.length > 0 ? { linkLocalIps: message.linkLocalIps } : {}),
    ...(message.aliases.length > 0 ? { aliases: message.aliases } : {}),
    ...(message.links.length > 0 ? { links: message.links.map(({ target, alias }) => ({ sandbox: target, ...present({ alias }) })) } : {}),
    ...(message.gwPriority === 0 ? {} : { gwPriority: message.gwPriority }),
    ...(Object.keys(message.driverOptions).length === 0 ? {} : { driverOptions: message.driverOptions }),
  };
}

/** `end`: 0 for a single port. */
function range(first: number, end: number, what: string): PortRange {
  const last = end === 0 ? first : end;
  if (first < 1 || last < first || last > PORT_MAX) {
    throw invalidArgument(`invalid ${what}: ${first}-${last}: use ports from 1 to ${PORT_MAX}, the lower one first`);
  }
  return { first, last };
}

export function exposedPorts(message: PortSpec__Output): Exposed {
  return { protocol: parseProtocol(message.protocol || "tcp"), ports: range(message.portFirst, message.portLast, "containerPort") };
}

export function portSpec(message: PortSpec__Output): PortSpec {
  const { protocol, ports } = exposedPorts(message);
  const { hostAddress, hostPortFirst, hostPortLast } = message;
  const hostPorts = hostPortFirst === 0 && hostPortLast === 0 ? null : range(hostPortFirst, hostPortLast, "hostPort");
  if (hostPorts !== null && rangeSize(ports) > 1 && rangeSize(ports) !== rangeSize(hostPorts)) {
    const both = `${formatRange(ports)} and ${formatRange(hostPorts)}`;
    throw invalidArgument(`invalid ranges specified for container and host Ports: ${both}: use ranges of the same length`);
  }
  const own = hostAddress === "" ? null : hostAddressText(parseAddress(hostAddress, "host address"), hostAddress);
  return { protocol, hostAddress: own, hostPorts, ports, ...(message.hostMode ? { hostMode: true } : {}) };
}

export function processId({ pid, start }: ProcessId__Output): ProcessId {
  const ticks = Number(start);
  if (pid < 1 || !Number.isSafeInteger(ticks))
    throw invalidArgument(`invalid process ${pid}: specify the pid and field 22 of /proc/PID/stat`);
  return { pid, start: ticks };
}

export function programMessage({ program }: SandboxRecord, now: ProgramState): Program | null {
  if (program === null) return null;
  const exit = now.state === "exited" ? now.exit : null;
  return {
    argv: [...program.argv],
    startedAt: program.startedAt,
    state: now.state,
    pid: program.process?.pid ?? 0,
    exitKnown: exit !== null,
    exitCode: exit?.code ?? 0,
    endedAt: exit?.endedAt ?? "",
  };
}
