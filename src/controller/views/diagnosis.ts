// Why a connection fails although no list or policy refuses it. `weft connections`, the map, `policy explain` and `domain ls` all ask here,
// and `ps` and `status` ask member-faults.ts, as this file does. So they agree.
//
// Without packets, it only names causes that are certain from the records and the sandboxes' sockets. Packets add what only they show.
import { someOf } from "../../base/text.ts";
import { parseAddress } from "../../net/address.ts";
import { type Counted, type Diagnosis, diagnosePackets } from "../../net/diagnosis.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import { awayOn } from "../plan/host-paths.ts";
import { membersElsewhere, statusHere } from "../plan/member-states.ts";
import { asleepSince } from "../plan/programs.ts";
import { closedAddresses } from "../plan/spare-rules.ts";
import type { ControllerOptions, ViewContext } from "../state/context.ts";
import { type Arrival, addressOn, closedPort, missedPorts } from "./closed-ports.ts";
import type { EndView } from "./ends.ts";
import { memberText } from "./member-faults.ts";
import { mayWake } from "./sleep.ts";

/** `network`: the one on which it has its address. */
export type Party = Pick<EndView, "kind" | "id" | "name" | "address" | "host" | "network">;

export interface Call extends Pick<Arrival, "pid"> {
  readonly client: Party;
  /** What the client has called: a service rather than its member. */
  readonly server: Party;
  /** "tcp", "udp", "icmp". */
  readonly protocol: string;
  /** 0: any. */
  readonly port: number;
}

const sandboxOf = ({ state }: ViewContext, { kind, id, host }: Party): SandboxRecord | undefined =>
  host === "" && kind !== "service" ? state.sandboxes.get(id) : undefined;

const arrivalOf = ({ protocol, port }: Pick<Call, "protocol" | "port">): Arrival | null =>
  port !== 0 && (protocol === "tcp" || protocol === "udp") ? { protocol, port } : null;

/** Null: nothing is known that would make the call fail. */
export const diagnose = (context: ViewContext, call: Call): Diagnosis | null => onThePath(context, call) ?? atTheServer(context, call);

/** A client of UDP that answers has a socket for a moment. Linux gives it a port from here on. */
const EPHEMERAL_FIRST = 32_768;

/** For a connection that the engine has counted. `member`: where a call to a service has arrived. */
export function diagnoseCounted(context: ViewContext, call: Call, member: Party | null, counted: Counted): Diagnosis | null {
  if (counted.serverBytes > 0 || counted.clientPackets === 0) return null;
  const arrived = { ...call, server: member ?? call.server };
  const atServer = (pid?: null): Diagnosis | null =>
    (member && atTheServer(context, call)) ?? atTheServer(context, { ...arrived, ...(pid === null && { pid }) });
  // Something has answered for an unknown address, or no packet would have been sent to it.
  const before = (): Diagnosis | null => (arrived.server.kind === "outside" ? cutByFault(context, arrived) : onThePath(context, arrived));
  if (call.protocol !== "tcp") {
    if (counted.serverPackets > 0) return null;
    return before() ?? (call.port < EPHEMERAL_FIRST ? atServer() : null);
  }
  const seen = diagnosePackets(counted);
  if (counted.serverPackets === 0) return before() ?? (member === null ? asleep(context, call.server) : null) ?? seen;
  // The engine counts an answer before a fault drops it.
  return cutByFault(context, arrived) ?? (seen && (atServer(null) ?? seen));
}

/** What keeps packets from the server. */
function onThePath(context: ViewContext, call: Call): Diagnosis | null {
  const network = context.state.networks.get(call.server.network?.id ?? "");
  if (network === undefined) return cutByFault(context, call);
  return (
    apart(context, call, network) ??
    ofSpare(context, call, network) ??
    isolated(context, call, network) ??
    absent(context, call.server, network) ??
    cutByFault(context, call)
  );
}

/** A service is only cut off if all its members that take calls are. */
export function cutByFault(
  context: ViewContext & Pick<ControllerOptions, "faults">,
  { client, server, protocol, port }: Call,
): Diagnosis | null {
  const network = (server.kind === "outside" ? client.network : (server.network ?? client.network))?.id ?? "";
  const addresses = server.kind === "service" ? memberAddresses(context, server) : [server.address];
  const ids = addresses.map((address) => context.faults?.cutting?.({ network, client: client.address, server: address, protocol, port }));
  if (ids.length === 0 || !ids.every(Boolean)) return null;
  return { cause: "fault", text: `fault ${ids[0]} cuts this path: remove it with \`weft fault rm ${ids[0]}\`` };
}

function memberAddresses(context: ViewContext, { id, network }: Party): string[] {
  const { state, cluster } = context;
  const service = state.services.get(id);
  if (service === undefined) return [];
  const takesCalls = (one?: { readonly state: string; readonly weight: number }): boolean =>
    one !== undefined && one.weight > 0 && ["serving", "asleep"].includes(one.state);
  const here = state.membersOfService(id).filter((sandbox) => takesCalls(statusHere(context, service, sandbox)));
  const elsewhere = cluster?.membersOf(id).filter(({ member }) => takesCalls(member)) ?? [];
  return [...here.flatMap((sandbox) => state.endpointsOfSandbox(sandbox.id)), ...elsewhere]
    .filter(({ networkId }) => networkId === network?.id)
    .map(({ ipv4, ipv6 }) => bareAddress(ipv4 ?? ipv6 ?? ""));
}

/** Reports whether only the network's own sandboxes, and its hosts, can reach its addresses. */
function isClosed({ drivers }: ViewContext, network: NetworkRecord, address: string): boolean {
  const driver = drivers.get(network.driver);
  if (network.exposed?.length || driver.parentOf !== undefined || driver.withRanges !== undefined) return false;
  const mode = driver.translation?.(network)?.[isIpv6(address) ? "ipv6" : "ipv4"]?.mode;
  return mode !== "routed" && mode !== "nat-unprotected";
}

function apart(context: ViewContext, { client, server }: Call, network: NetworkRecord): Diagnosis | null {
  const { state } = context;
  const sandbox = sandboxOf(context, client);
  if (sandbox === undefined || ["gateway", "host", "outside"].includes(server.kind)) return null;
  const own = state.endpointsOfSandbox(sandbox.id).map(({ networkId }) => networkId);
  if (own.includes(network.id) || !isClosed(context, network, server.address)) return null;
  const others = server.kind === "service" ? state.endpointsOfService(server.id) : state.endpointsOfSandbox(server.id);
  const shared = others
    .flatMap(({ networkId }) => (own.includes(networkId) && state.networks.get(networkId)) || [])
    .find((one) => !isEgress(one));
  const remedy =
    shared !== undefined
      ? `use the name ${server.name}, or its address on network ${shared.name}`
      : sandbox.engine === undefined
        ? `run \`weft network connect ${network.name} ${client.name}\``
        : `connect container ${client.name} to that network`;
  return {
    cause: "no common network",
    text: `${server.address} belongs to ${server.name} on network ${network.name}, and ${client.name} isn't on it: ${remedy}`,
  };
}

function ofSpare(context: ViewContext, { client, server }: Call, network: NetworkRecord): Diagnosis | null {
  const endpoint = context.state.endpointsOfSandbox(client.id).find(({ networkId }) => networkId === network.id);
  if (endpoint === undefined || !closedAddresses(context, endpoint).includes(server.address)) return null;
  return { cause: "spare", text: `container ${client.name} is a spare, so it opens no connections to its project: see \`weft status\`` };
}

function isolated(context: ViewContext, { client, server }: Call, network: NetworkRecord): Diagnosis | null {
  const [from, to] = [sandboxOf(context, client), sandboxOf(context, server)];
  if (from === undefined || to === undefined || from === to) return null;
  const endpoints = [from, to].flatMap(({ id }) =>
    context.state.endpointsOfSandbox(id).filter(({ networkId }) => networkId === network.id),
  );
  if (endpoints.length < 2) return null;
  const { ports = [] } = context.drivers.get(network.driver).declareEndpoint(network, endpoints[0]!, from.namespacePath);
  if (!ports.some((port) => "isolated" in port && port.isolated)) return null;
  // A link opens some ports.
  if (endpoints.some(({ links }) => links.some(({ target }) => [from.id, to.id].includes(target)))) return null;
  return {
    cause: "isolated",
    text: `network ${network.name} isolates its sandboxes from each other, as with enable_icc=false: use another network`,
  };
}

/** Nothing has the address, or its host is down. */
function absent(context: ViewContext, { kind, id, name, address, host }: Party, network: NetworkRecord): Diagnosis | null {
  if (kind === "outside") {
    const isInside = network.ipam.some(({ subnet }) => containsAddress(parsePrefix(subnet), parseAddress(address)));
    // Other networks may have machines that Weft doesn't know.
    return isInside && network.scope === "local" && context.drivers.get(network.driver).parentOf === undefined
      ? { cause: "no answer", text: `no sandbox or service on network ${network.name} has the address ${address}` }
      : null;
  }
  const row = host === "" ? undefined : context.cluster?.endpointsOf(network.id).find(({ sandboxId }) => sandboxId === id);
  if (row === undefined || !awayOn(context)(row.node, network.id)) return null;
  return { cause: "no answer", text: `${name} is on host ${host}, which is down, or can't be reached from here` };
}

function atTheServer(context: ViewContext, call: Call): Diagnosis | null {
  const { server, pid } = call;
  const service = server.kind === "service" ? context.state.services.get(server.id) : undefined;
  if (service !== undefined) return diagnoseService(context, service, call, server, call.client.address);
  const [sandbox, arrival] = [sandboxOf(context, server), arrivalOf(call)];
  if (sandbox === undefined) return null;
  const known = { ...(server.address !== "" && { address: server.address }), ...(pid !== undefined && { pid }) };
  return asleep(context, server) ?? (arrival && closedPort(context, sandbox, { ...arrival, ...known }));
}

function asleep(context: ViewContext, server: Party): Diagnosis | null {
  const sandbox = sandboxOf(context, server);
  // A paused member wakes for any data.
  if (sandbox?.asleep?.way !== "stop" || asleepSince(context, sandbox) === null) return null;
  const service = context.state.services.get(sandbox.service?.id ?? "")?.name;
  const remedy = service === undefined ? "" : `, and only connections to its service wake it: use the name ${service}`;
  return { cause: "asleep", text: `sandbox ${sandbox.name} is asleep${remedy}` };
}

/**
 * Null: a member may answer, as far as this host knows. The engine passes a refused connection on to the next member, so one is enough.
 * `client`: its address. Absent: it may wake the service.
 */
export function diagnoseService(
  context: ViewContext,
  service: ServiceRecord,
  wanted: Pick<Call, "protocol" | "port">,
  vip: Pick<Party, "address" | "network">,
  client?: string,
): Diagnosis | null {
  const { name, sleep } = service;
  const here = context.state.membersOfService(service.id).map((sandbox) => ({ ...statusHere(context, service, sandbox), record: sandbox }));
  const members = [...here, ...membersElsewhere(context, service.id).map(({ status }) => ({ ...status, record: null }))];
  const serving = members.filter(({ state, weight }) => state === "serving" && weight > 0);
  if (serving.length > 0) {
    const arrival = arrivalOf(wanted);
    let first: Diagnosis | null = null;
    for (const { record } of serving) {
      if (record === null || arrival === null) return null;
      const address = addressOn(context, record, vip.network?.id ?? "", vip.address);
      const closed = closedPort(context, record, { ...arrival, isByService: true, ...(address && { address }) });
      if (closed === null) return null;
      first ??= closed;
    }
    return first;
  }
  if (sleep !== undefined && members.some(({ state, wokenBy }) => state === "asleep" || (state === "starting" && wokenBy))) {
    if (!client || mayWake(context, sleep, client)) return null;
    return {
      cause: "asleep",
      text: `service ${name} is asleep, and ${client} isn't allowed to wake it: add that address to its --wake-by`,
    };
  }
  const failing = here.filter(({ state }) => state === "starting" || state === "unhealthy");
  const [missed] = failing.flatMap(({ record }) => missedPorts(context, record));
  if (missed !== undefined) return missed;
  // Only the first few are named.
  const unhealthy = members.filter(({ state }) => state === "unhealthy");
  const states = [...new Set([...unhealthy, ...members])].map(memberText);
  return {
    cause: unhealthy.length > 0 ? "unhealthy" : "no member",
    text: `service ${name} has no serving member${states.length === 0 ? "" : `: ${someOf(states)}`}`,
  };
}
