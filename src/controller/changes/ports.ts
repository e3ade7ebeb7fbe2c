// Chooses the ports of the host that a sandbox or a service publishes: the requested ones, or free ones. A port must be used neither by a
// stored sandbox or service nor by a program on the host. Callers hold PORTS_LOCK from here until the sandbox is stored.
//
// A port stays reserved as long as its sandbox exists, even while no network makes it reachable, because ports follow the sandbox from
// network to network.
import { setImmediate as nextTurn } from "node:timers/promises";
import { addressInUse, exhausted, invalidArgument, notFound, unavailable, WeftError } from "../../base/errors.ts";
import type { Driver } from "../../drivers/driver.ts";
import type { GatewayMode, HostNat } from "../../nat/types.ts";
import { formatRange, type PortRange, type PortSpec, RELAYED_PORTS_MAX, rangeSize } from "../../net/port-spec.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import { isDoor } from "../../records/doors.ts";
import { NO_PORT } from "../../records/published-ports.ts";
import type { EndpointRecord, Id, NetworkRecord, PublishedPort } from "../../records/records.ts";
import { releasePorts } from "../apply/host-rules.ts";
import type { PublishRequest } from "../checks/sandbox-request.ts";
import { gatewayOrder } from "../plan/interfaces.ts";
import { yielding } from "../plan/open-ports.ts";
import { mayRelay, relays } from "../plan/publications.ts";
import type { Context } from "../state/context.ts";
import { PortBook } from "../state/port-book.ts";

/** Docker's warning for a sandbox on the host's stack, whose programs are reachable at their own ports whatever was requested. */
export function discardedPorts({ publish = [] }: PublishRequest): string[] {
  return publish.length === 0 ? [] : ["Published ports are discarded when using host network mode"];
}

/** Warns of ports that a sandbox has got on a LAN, where nothing passes the host. */
export function unpublishedPorts(ports: readonly PublishedPort[], networks: readonly SandboxNetwork[]): string[] {
  const lan = networks.find(({ driver, network }) => driver.parentOf?.(network));
  const isReached = gatewayMode(networks, "ipv4") !== null || gatewayMode(networks, "ipv6") !== null;
  if (ports.length === 0 || lan === undefined || isReached) return [];
  const { driver, name } = lan.network;
  return [`ports aren't published on ${driver} network ${name}: leave them out, and connect to the sandbox's own address and ports`];
}

/** A network that the sandbox is on or is about to join. */
export interface SandboxNetwork {
  readonly network: NetworkRecord;
  readonly driver: Driver;
  readonly endpoint: Pick<EndpointRecord, "gwPriority">;
}

export type PortNat = Pick<HostNat, "reserve" | "ephemeralPorts">;

export interface PortContext {
  readonly state: Pick<Context["state"], "sandboxes" | "services"> & { readonly ports: Pick<Context["state"]["ports"], "findConflict"> };
  readonly nat?: PortNat | undefined;
  readonly openPorts?: Context["openPorts"];
}

/** Reserving a port costs a few system calls, and the same thread serves API and DNS. */
const PORTS_PER_TURN = 64;

/** The owner in a book with only one. */
const THIS_SANDBOX = "";

/**
 * Chooses the ports and reserves them on the host. If it throws, the caller applies the host's rules again, which releases the
 * reservations. `own`: the sandbox or service, if it exists, with the ports that it keeps; its other stored ports count as free.
 */
export async function choosePorts(
  context: PortContext,
  request: PublishRequest,
  networks: readonly SandboxNetwork[],
  own: { readonly id: Id; readonly kept: readonly PublishedPort[] } | null = null,
  noun: "sandbox" | "service" = "sandbox",
): Promise<PublishedPort[]> {
  const { state } = context;
  const ownPorts = new PortBook();
  for (const port of own?.kept ?? []) ownPorts.add(THIS_SANDBOX, port);
  const findConflict = (wanted: PublishedPort): Conflict | null => {
    const doors = yielding(context.openPorts, wanted).filter((id) => state.services.has(id) && isDoor(state.services.get(id)!));
    const other = state.ports.findConflict(wanted, own?.id ?? null, ...doors);
    if (other !== undefined) return { port: other.port, owner: ownerName(state, other.owner) };
    const repeated = ownPorts.findConflict(wanted);
    return repeated === undefined ? null : { port: repeated.port, owner: `this ${noun}` };
  };
  const modes = { 4: gatewayMode(networks, "ipv4"), 6: gatewayMode(networks, "ipv6") };
  const chosen: PublishedPort[] = [];
  for (const candidate of candidates(context, request, hostBinding(networks), modes)) {
    const port = await choosePort(context, candidate, findConflict, modes);
    ownPorts.add(THIS_SANDBOX, port);
    chosen.push(port);
    if (chosen.length % PORTS_PER_TURN === 0) await nextTurn();
  }
  return chosen;
}

/** Runs `work`, which chooses ports. If it fails, their reservations end. */
export const orReleasePorts = <T>(context: Context, work: () => Promise<T>): Promise<T> =>
  work().catch(async (error: unknown) => {
    await releasePorts(context);
    throw error;
  });

/** "sandbox web" or "service web". */
const ownerName = (state: PortContext["state"], id: Id): string =>
  state.sandboxes.has(id) ? `sandbox ${state.sandboxes.get(id)!.name}` : `service ${state.services.get(id)?.name}`;

interface Conflict {
  readonly port: PublishedPort;
  /** The owner's name in messages. */
  readonly owner: string;
}

interface Candidate extends Omit<PublishedPort, "hostPort"> {
  /** The first ports of the host, in the order in which they are tried. */
  readonly hostPorts: Iterable<number>;
  /** Whether the user left no choice. If so, the reason of a failure is reported. */
  readonly fixed: boolean;
}

/** How clients reach the sandbox in each family. Null: they don't. */
type Modes = Readonly<Record<4 | 6, GatewayMode | null>>;

async function choosePort(
  { nat }: Pick<PortContext, "nat">,
  { protocol, hostAddress, hostPorts, fixed, ...rest }: Candidate,
  findConflict: (wanted: PublishedPort) => Conflict | null,
  modes: Modes,
): Promise<PublishedPort> {
  const { port, count, isShared = false } = rest;
  const shownAddress = hostAddress === null ? "0.0.0.0" : bracketed(hostAddress);
  for (const hostPort of hostPorts) {
    const wanted: PublishedPort = { protocol, hostAddress, hostPort, ...rest };
    const conflict = findConflict(wanted);
    if (conflict !== null) {
      if (!fixed) continue;
      const first = Math.max(hostPort, conflict.port.hostPort);
      throw addressInUse(`Bind for ${shownAddress}:${first} failed: port is already allocated by ${conflict.owner}`);
    }
    try {
      for (const address of hostPort === NO_PORT ? [] : hostAddresses(hostAddress, modes, wanted))
        await nat?.reserve({ protocol, hostAddress: address, hostPort, count, isShared });
      return wanted;
    } catch (error) {
      if (fixed || !(error instanceof WeftError) || error.code !== "ADDRESS_IN_USE") throw error;
    }
  }
  throw exhausted(`Bind for ${shownAddress} failed: all ports are allocated: no port in the range for ${port}/${protocol} is free`);
}

function* candidates({ nat }: PortContext, request: PublishRequest, binding: string | null, modes: Modes): Iterable<Candidate> {
  for (const { protocol, hostAddress, hostPorts, ports, hostMode, isShared, isOfDocker, isDefaultAddress } of requestedPorts(request)) {
    const count = rangeSize(ports);
    const marks = { ...(hostMode && { hostMode }), ...(isShared && { isShared }), ...(isOfDocker && { isOfDocker }) };
    const isDefault = hostAddress === null ? binding !== null : isDefaultAddress;
    const address = { hostAddress: hostAddress ?? binding, ...(isDefault && { isDefaultAddress: true as const }) };
    const common = { protocol, ...address, port: ports.first, count: 1, ...marks };
    if (hostAddress?.includes(":") && modes[6] === null && relays(modes[4]) && !mayRelay({ protocol, count })) {
      throw invalidArgument(
        `${formatRange(ports)}/${protocol} can't be published at [${hostAddress}]: the sandbox has no IPv6, so Weft relays the connections, which works only for TCP and UDP, and for ` +
          `at most ${RELAYED_PORTS_MAX} ports per -p: publish them on an IPv4 address or in smaller ranges, or add IPv6 to the sandbox's network`,
      );
    }
    if (hostAddresses(common.hostAddress, modes, { protocol, count }).length === 0) {
      yield { ...common, count, hostPorts: [NO_PORT], fixed: true };
    } else if (hostPorts === null) {
      if (nat === undefined) throw unavailable("this daemon can't publish ports");
      for (const port of portsOf(ports)) yield { ...common, port, hostPorts: nat.ephemeralPorts(), fixed: false };
    } else if (count === rangeSize(hostPorts)) {
      yield { ...common, count, hostPorts: [hostPorts.first], fixed: true };
    } else {
      yield { ...common, hostPorts: portsOf(hostPorts), fixed: false };
    }
  }
}

/** The ports in the request. With -P also the exposed ports, except those in -p. */
function requestedPorts(request: PublishRequest): PortSpec[] {
  const named = withoutRepetitions(request.publish ?? []);
  if (!request.publishAll) return named;
  const taken = new Set(named.flatMap(({ protocol, ports }) => portsOf(ports).map((port) => `${protocol} ${port}`)));
  const exposed = (request.expose ?? []).flatMap(({ protocol, ports }) =>
    portsOf(ports)
      .filter((port) => !taken.has(`${protocol} ${port}`))
      .map((port): PortSpec => ({ protocol, hostAddress: null, hostPorts: null, ports: { first: port, last: port } })),
  );
  return [...named, ...exposed];
}

/** Drops repeated requests for the same host port. Requests for any free port each get one. */
function withoutRepetitions(all: readonly PortSpec[]): PortSpec[] {
  const seen = new Set<string>();
  return all.filter(({ protocol, hostAddress, hostPorts, ports }) => {
    if (hostPorts === null || rangeSize(hostPorts) !== rangeSize(ports)) return true;
    const text = [protocol, hostAddress, hostPorts.first, ports.first, rangeSize(ports)].join(" ");
    const isFirst = !seen.has(text);
    seen.add(text);
    return isFirst;
  });
}

export const portsOf = (range: PortRange): number[] => Array.from({ length: rangeSize(range) }, (_, n) => range.first + n);

/** The host addresses where the ports must be free. Empty: clients reach the sandbox at its own address. */
function hostAddresses(hostAddress: string | null, modes: Modes, ports: Pick<PublishedPort, "protocol" | "count">): string[] {
  if (hostAddress !== null) return modes[isIpv6(hostAddress) ? 6 : 4] === "routed" ? [] : [hostAddress];
  const byIpv6 = modes[6] !== null ? modes[6] !== "routed" : relays(modes[4]) && mayRelay(ports);
  return [...(modes[4] === "routed" ? [] : ["0.0.0.0"]), ...(byIpv6 ? ["::"] : [])];
}

/** The mode of the network through which clients reach the sandbox. */
function gatewayMode(networks: readonly SandboxNetwork[], family: "ipv4" | "ipv6"): GatewayMode | null {
  const modes = routedNetworks(networks).map(({ network, driver }) => driver.translation?.(network)?.[family]?.mode);
  return modes.find((mode) => mode !== undefined) ?? null;
}

/** The option host_binding_ipv4 of the network through which clients reach the sandbox. */
function hostBinding(networks: readonly SandboxNetwork[]): string | null {
  const [first] = routedNetworks(networks);
  const binding = first?.driver.translation?.(first.network)?.hostBindingIpv4 ?? null;
  return binding === "0.0.0.0" ? null : binding;
}

/** The networks that the host routes, in the order of preference for the default route. */
export function routedNetworks(networks: readonly SandboxNetwork[]): SandboxNetwork[] {
  return networks.filter(({ network, driver }) => !network.internal && driver.translation?.(network) !== undefined).sort(gatewayOrder);
}

/** How many published ports an error names at most. */
const NAMED_PORTS_MAX = 5;

/** The text that publishes or unpublishes the ports. */
function specText({ protocol, hostAddress, hostPort, port, count }: PublishedPort): string {
  const range = (first: number): string => formatRange({ first, last: first + count - 1 });
  const address = hostAddress === null ? "" : `${bracketed(hostAddress)}:`;
  const host = hostPort === NO_PORT ? "" : range(hostPort);
  return `${address}${host === "" && address === "" ? "" : `${host}:`}${range(port)}/${protocol}`;
}

/**
 * Returns the ports without those that `spec` names. A published range is split if only part of it is named. `owner`: a name, for the
 * message.
 */
export function withoutPorts(ports: readonly PublishedPort[], spec: PortSpec, owner: string): PublishedPort[] {
  const { protocol, hostAddress, hostPorts } = spec;
  const { first, last } = spec.ports;
  const isNamed = (port: PublishedPort): boolean =>
    port.protocol === protocol &&
    port.port <= last &&
    first < port.port + port.count &&
    (hostAddress === null || hostAddress === port.hostAddress) &&
    (hostPorts === null || port.hostPort === NO_PORT || hostPorts.first - first === port.hostPort - port.port);
  if (!ports.some(isNamed)) {
    const published = ports.slice(0, NAMED_PORTS_MAX).map(specText).join(", ");
    throw notFound(
      `no public port '${formatRange(spec.ports)}/${protocol}' published for ${owner}${hostPorts === null ? "" : ` at ${formatRange(hostPorts)}`}: ` +
        (ports.length > NAMED_PORTS_MAX
          ? `it publishes ${published} and more, see \`weft inspect ${owner}\``
          : `it publishes ${published || "no ports"}`),
    );
  }
  return ports.flatMap((port) => {
    if (!isNamed(port)) return [port];
    const part = (from: number, to: number): PublishedPort[] => {
      const hostPort = port.hostPort === NO_PORT ? NO_PORT : port.hostPort + from - port.port;
      return to <= from ? [] : [{ ...port, port: from, hostPort, count: to - from }];
    };
    return [...part(port.port, first), ...part(last + 1, port.port + port.count)];
  });
}
