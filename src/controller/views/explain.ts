// Reports whether a sandbox may reach another or an address, and by which list or policy. It follows the connection to the
// network that carries it (paths.ts).

import { ambiguous, invalidArgument, notFound } from "../../base/errors.ts";
import { IS_ROOTLESS } from "../../base/platform.ts";
import { tryParseAddress } from "../../net/address.ts";
import type { Protocol } from "../../net/port-spec.ts";
import { formatPrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { asEnforced, auditedBy } from "../../policy/audit.ts";
import { withAzure } from "../../policy/clouds.ts";
import { decide, type Peer } from "../../policy/decide.ts";
import { allowedAs } from "../../policy/led-names.ts";
import { coversPort, isListed } from "../../policy/listed.ts";
import { fromProjectOf, isOwnName, meantBy } from "../../policy/meant.ts";
import type { Direction } from "../../policy/policies.ts";
import { insideRules } from "../../policy/rules.ts";
import { isOf } from "../../policy/shares.ts";
import { hasName, type Station, type StationNetwork } from "../../policy/stations.ts";
import type { Allowed, Ports } from "../../policy/words.ts";
import type { EndpointRecord, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import { allowedAt, namedLists } from "../plan/allowlists.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { exitOf } from "../plan/exits.ts";
import { stationNetwork } from "../plan/policies.ts";
import { closedAddresses } from "../plan/spare-rules.ts";
import type { ViewContext } from "../state/context.ts";
import { byName, podReference } from "../state/names.ts";
import type { ExplainedStep, Explanation } from "../types.ts";
import { uncheckedLists } from "./explain-unchecked.ts";
import { throughHostPort, throughRelay } from "./host-ports.ts";
import { findNetwork } from "./networks.ts";
import { type Judged, oneOffWarning, oneOffWarnings } from "./one-offs.ts";
import { guardedBy, isHostAddress, pathTo, sharedForeign } from "./paths.ts";
import { stepsAtHostPort, stepsAtOwnPort } from "./restricted-ports.ts";

/** "other": a protocol without ports, for which `number` is 0. Null: any port will do. */
type Port = { readonly protocol: Protocol | "other"; readonly number: number } | null;

export interface ExplainRequest {
  /** The name of a sandbox or service, or an address. */
  readonly from: string;
  readonly to: string;
  readonly port: Port;
  /** Absent: the first network that both are on. */
  readonly network?: string;
  /** The names that lead the client to `to`, and open it if they are listed. Default: `to`, if that is a name outside. */
  readonly calledAs?: readonly string[];
  /** What the history knows about a service's calls to the name `to`. */
  readonly recorded?: (
    service: string,
  ) => { readonly isDirect?: true | undefined; readonly calledAddresses?: readonly string[] | undefined } | undefined;
}

type Records = Pick<
  ViewContext,
  "attached" | "cluster" | "drivers" | "grandfathering" | "names" | "openNames" | "overShare" | "spares" | "state"
>;

const stationsOn = (context: Records, networks: Iterable<NetworkRecord>): Station[] =>
  [...networks].flatMap((network) => stationNetwork(context, network).stations());

/** Reports whether a sandbox or service on any network has this name. */
export const isStation = (context: Records, name: string): boolean =>
  stationsOn(context, context.state.networks.values()).some(({ names }) => hasName(names, name) || hasName(names, podReference(name)));

/** Returns both ends in the form in which stations have them. Throws INVALID_ARGUMENT if one is ambiguous. */
export function explainedEnds(context: ViewContext, { from, to, network }: ExplainRequest): [from: string, to: string] {
  const networks = network === undefined ? [...context.state.networks.values()] : [findNetwork(context, network, "show")];
  const all = stationsOn(context, networks);
  const spelled = (text: string): string => {
    const [composed, pod] = [text, podReference(text)].map((name) => all.find(({ names }) => hasName(names, name)));
    if (composed && pod && composed !== pod) throw ambiguous(text, [composed.names[0]!, pod.names[0]!]);
    return composed === undefined ? podReference(text) : text;
  };
  const client = spelled(from);
  const [first] = meantBy(client, all);
  const server = fromProjectOf(first, spelled(to), all);
  const isNear = (one: NetworkRecord): boolean => first === undefined || peerAt(stationNetwork(context, one), client) !== null;
  meantBy(server, stationsOn(context, networks.filter(isNear)));
  return [client, server];
}

export function explain(context: ViewContext, request: ExplainRequest): Explanation {
  const { network: reference } = request;
  const [from, to] = explainedEnds(context, request);
  if (from === "" || to === "") throw invalidArgument("specify two sandboxes, or a sandbox and an address: web db:5432");
  const network = reference === undefined ? commonNetwork(context, from, to) : findNetwork(context, reference, "show");
  const [client, server] = [from, to].map((text) => namedSandbox(context, network, text));
  const shared = client === server ? undefined : sharedForeign(client, server);
  const bypass = (name: string, isOnly: boolean): Pick<Explanation, "bypass"> => ({ bypass: { network: name, isOnly } });
  if (shared !== undefined && ![from, to].every((text) => peerAt(stationNetwork(context, network), text)))
    return { network, steps: [], isAllowed: true, ...bypass(shared.name, true) };
  const question = { ...request, from, to };
  const { found, ends } = explainOn(context, network, question);
  if (shared !== undefined) return { ...found, ...bypass(shared.name, false) };

  const isOutbound = ends[1].station === null;
  const [inner, outer] = isOutbound ? ends : [ends[1], ends[0]];
  const sandbox = outer.station === null ? sandboxOf(context, inner) : undefined;
  if (sandbox === undefined) return found;
  // A name may have addresses of both families.
  const paths =
    outer.name === undefined
      ? [pathTo(context, sandbox, outer.addresses[0]!) ?? (isOutbound ? null : relayedPath(context, sandbox))]
      : ([4, 6] as const).map((family) => defaultPath(context, sandbox, family));
  const foreign = paths.find((path) => path?.foreign)?.foreign;
  if (foreign !== undefined) {
    const isToHost = isOutbound && outer.addresses.some((address) => isHostAddress(context, network, address));
    const [by] = isToHost ? guardedBy(context, sandbox, foreign) : [];
    if (by === undefined) return { ...found, ...bypass(foreign.name, !paths.some((path) => path?.own)) };
    return { network, steps: [{ sandbox: sandbox.name, direction: "egress", by, isAllowed: false }], isAllowed: false };
  }
  // Without published ports, a client outside can only mean the sandbox's address on this network.
  const others = paths.flatMap((path) =>
    path?.own === undefined || isEgress(path.own.network) || (path.isDefault && !isOutbound && sandbox.ports.length === 0)
      ? []
      : path.own.network,
  );
  const actual = others.map((one) =>
    one.id === network.id ? found : explainOn(context, one, { ...question, [isOutbound ? "from" : "to"]: sandbox.name }).found,
  );
  const best = actual.find(({ isAllowed }) => isAllowed) ?? actual[0] ?? found;
  if (reference === undefined) return best;
  return best.isAllowed && !found.isAllowed ? { ...found, ...bypass(best.network.name, true) } : found;
}

function defaultPath(context: Records, sandbox: SandboxRecord, family: 4 | 6): ReturnType<typeof pathTo> {
  const exit = exitOf(context, sandbox, family);
  return exit && { ...exit, isDefault: true };
}

/** IPv6 clients of a sandbox without IPv6 are relayed to its IPv4 address. */
const relayedPath = (context: Records, sandbox: SandboxRecord): ReturnType<typeof pathTo> => defaultPath(context, sandbox, 4);

const sandboxOf = ({ state }: Pick<Records, "state">, { station }: Peer): SandboxRecord | undefined =>
  station === null || station.isService ? undefined : state.sandboxByName(station.names[0]!);

/** The sandbox on this host that has this name, preferably on `network`. */
export function namedSandbox(context: Records, network: NetworkRecord | undefined, text: string): SandboxRecord | undefined {
  if (tryParseAddress(text) !== null) return undefined;
  for (const one of [...(network ? [network] : []), ...context.state.networks.values()]) {
    const peer = peerAt(stationNetwork(context, one), text);
    if (peer !== null) return sandboxOf(context, peer);
  }
  return undefined;
}

/** The decisions about a connection that this network carries. */
function explainOn(
  context: ViewContext,
  network: NetworkRecord,
  { from, to, port, calledAs }: ExplainRequest,
): { readonly found: Explanation; readonly ends: readonly [Peer, Peer] } {
  const own = stationNetwork(context, network);
  const end = (text: string): Peer => {
    const peer = peerAt(own, text);
    if (peer !== null) return text === to && calledAs !== undefined ? { ...peer, calledAs } : peer;
    if (text === to && text.includes("."))
      return { station: null, network: null, addresses: [], name: calledAs?.length === 0 ? "" : text.toLowerCase() };
    throw notFound(`network ${network.name} has no sandbox or service ${text}: use one of its names, or an address`);
  };
  const [client, server] = [end(from), end(to)];
  if (client.station === null && server.station === null)
    throw invalidArgument(`neither ${from} nor ${to} is a sandbox on network ${network.name}: use at least one`);
  const isItself = client.station !== null && client.station === server.station;
  const sides: Side[] = isItself
    ? []
    : [
        { network, own, direction: "egress", subject: client, peer: vipNamed(own, to) ?? server, port },
        ...receiversOf(context, own, server).map((subject): Side => ({ network, own, direction: "ingress", subject, peer: client, port })),
      ];
  const steps = sides.flatMap((side) => stepsOf(context, side));
  const ofOneOff = sides.flatMap((side) => judgedOf(side) ?? []).flatMap((judged) => oneOffWarning(context, judged) ?? []);
  // The user may ask about the service, because the refused container is gone.
  const warnings = ofOneOff.length > 0 ? ofOneOff : oneOffWarnings(context, from);
  const isOpen = steps.every(({ isAllowed }) => isAllowed);
  const [sender, receiver] = [sandboxOf(context, client), sandboxOf(context, server)];
  if (isOpen && sender !== undefined && server.station === null && server.name === undefined) {
    const source = client.addresses.find((one) => isIpv6(one) === isIpv6(to)) ?? "";
    const judge = (endpoint: EndpointRecord, number: number): readonly ExplainedStep[] =>
      stepsAt(context, endpoint, "ingress", source, { protocol: port!.protocol, number });
    steps.push(...throughHostPort(context, { network, address: to, port }, judge));
    if (source !== "" && isHostAddress(context, network, to)) steps.push(...stepsAtHostPort(context, source, port));
  }
  if (isOpen && receiver !== undefined && client.station === null) steps.push(...throughRelay(context, network, receiver, from, port));
  if (isOpen && client.station === null && !isHostAddress(context, network, from)) {
    const isDirect = receiver !== undefined && pathTo(context, receiver, from)?.isDefault === false;
    const owners = isDirect ? [] : [receiver, context.state.serviceByName(to)];
    steps.push(...owners.flatMap((owner) => (owner === undefined ? [] : stepsAtOwnPort(context, owner, from, port))));
  }
  const unchecked = isItself ? [] : uncheckedLists(context, own, { ...client, text: from }, { ...server, text: to });
  return { found: { network, steps, isAllowed: steps.every(({ isAllowed }) => isAllowed), unchecked, warnings }, ends: [client, server] };
}

/** Which list or policy refuses a connection of an endpoint's sandbox: "policy web-db". Empty: it is no longer refused. */
export const refusedBy = (context: Records, endpoint: EndpointRecord, direction: Direction, address: string, port: Port): string =>
  stepsAt(context, endpoint, direction, address, port).find(({ isAllowed }) => !isAllowed)?.by ?? "";

/** The decisions of the lists and policies of an endpoint's sandbox about a connection. None: nothing limits it. */
export const stepsAt = (
  context: Records,
  endpoint: EndpointRecord,
  direction: Direction,
  address: string,
  port: Port,
): readonly ExplainedStep[] => sidesAt(context, endpoint, direction, address, port).flatMap((side) => stepsOf(context, side));

/** That connection, on each network whose lists and policies apply to it. */
export function sidesAt(context: Records, endpoint: EndpointRecord, direction: Direction, address: string, port: Port): Side[] {
  const network = context.state.networks.get(endpoint.networkId);
  if (network === undefined || endpoint.sandboxId === null) return [];
  // For egress from overlays, the lists of all networks count.
  const views = viewEndpoints(context, { id: endpoint.sandboxId }).filter((view) => isEgress(network) || view.network.id === network.id);
  return views.flatMap((view) => {
    const own = stationNetwork(context, view.network);
    const subject = peerAt(own, bareAddress(view.endpoint.ipv4 ?? view.endpoint.ipv6 ?? ""));
    const peer = peerAt(own, address);
    return subject === null || peer === null ? [] : { network: view.network, own, direction, subject, peer, port };
  });
}

/** Null: its subject is no sandbox. */
export function judgedOf({ network, direction, subject, peer, port }: Side): Judged | null {
  if (subject.station === null) return null;
  const wanted = port && { protocol: port.protocol, first: port.number };
  return {
    networkId: network.id,
    direction,
    subject: subject.station,
    peer: { station: peer.station, addresses: peer.addresses },
    port: wanted,
  };
}

/** Null: the text is neither an address nor a name on the network. */
function peerAt(own: StationNetwork, text: string): Peer | null {
  const isAddress = tryParseAddress(text) !== null;
  const named = own.stations().filter((one) => (isAddress ? one.addresses.includes(text) : hasName(one.names, text)));
  // Another sandbox's own name comes before the alias of a Compose container.
  const station = (named[0]?.compose && named.find((one) => isOwnName(one, text))) ?? named[0];
  if (station !== undefined) return { station, network: own, addresses: station.addresses };
  return isAddress ? { station: null, network: null, addresses: [text] } : null;
}

/** Members have their service's names too. But clients send to the VIP, and their own lists and policies judge that address. */
function vipNamed(own: StationNetwork, name: string): Peer | null {
  const station = own.stations().find(({ isService, names, addresses }) => isService && addresses.length > 0 && hasName(names, name));
  return station === undefined ? null : { station, network: own, addresses: station.addresses };
}

/** A VIP has no lists. Those of its members on this host decide, and policies also speak for the members elsewhere. */
function receiversOf(context: Records, own: StationNetwork, server: Peer): Peer[] {
  if (!server.station?.isService) return [server];
  const { state } = context;
  const members = own.stations().flatMap((station) => {
    const peer = { station, network: own, addresses: station.addresses };
    const member = sandboxOf(context, peer);
    const isMember = state.services.get(member?.service?.id ?? "")?.name === server.station!.names[0];
    return isMember && listsOf(context, state.networks.get(own.id)!, station, "ingress").length > 0 ? peer : [];
  });
  return [server, ...members];
}

interface Side {
  readonly network: NetworkRecord;
  readonly own: StationNetwork;
  readonly direction: Direction;
  readonly subject: Peer;
  readonly peer: Peer;
  readonly port: Port;
}

/** The ports that the list opens at the peer's addresses because the client knows them by a name, as in plan/allowlists.ts. */
function portsByName(context: Records, client: Peer, { addresses, calledAs = [], station }: Peer, allowed: readonly Allowed[]): Ports[] {
  const sandbox = sandboxOf(context, client);
  if (sandbox === undefined) return [];
  const given = (context.names.extraHosts?.(sandbox) ?? []).filter(({ address }) => addresses.includes(address));
  // A name can end with that of its network: db.shop.
  const isLocal = (name: string): boolean => hasName(station?.names ?? [], name.replace(/\.[^.]*$/, ""));
  const asked = calledAs.flatMap((name) => addresses.map((address) => ({ name, address, isLocal: isLocal(name) })));
  const looked = [...context.openNames.of(sandbox.id), ...asked].filter(({ address }) => addresses.includes(address));
  return [
    ...given.flatMap(({ name }) => allowedAs(allowed, name.toLowerCase(), false)),
    ...looked.flatMap((one) => allowedAt(context, sandbox.id, allowed, one)),
  ];
}

/** Reports whether the client is a spare, and the server belongs to its project. No list or policy can allow that. */
function isClosedToSpare(context: Records, network: NetworkRecord, client: Peer, server: Peer): boolean {
  const endpoints = context.state.endpointsOfSandbox(sandboxOf(context, client)?.id ?? "");
  const closed = endpoints.flatMap((endpoint) => (endpoint.networkId === network.id ? closedAddresses(context, endpoint) : []));
  return server.addresses.some((address) => closed.includes(address));
}

/** The decision of each list and of the policies of one side. */
function stepsOf(context: Records, { network, own, direction, subject, peer, port }: Side): ExplainedStep[] {
  if (subject.station === null) return [];
  // As in callerRules.
  const isOfHost = peer.station === null && peer.addresses.some((address) => isHostAddress(context, network, address));
  if (direction === "ingress" && isOfHost && !IS_ROOTLESS) return [];
  const sandbox = subject.station.names[0]!;
  const step = (by: string, isAllowed: boolean): ExplainedStep => ({ sandbox, direction, by, isAllowed });
  if (direction === "egress" && isClosedToSpare(context, network, subject, peer)) return [step("the role spare", false)];
  const inside = insideRules(context.attached.subnets.map(formatPrefix)).map(({ prefix }) => prefix);
  // As in addressesOfCaller.
  const service = direction === "ingress" ? peer.station?.compose?.composeName : undefined;
  const named = service === undefined ? peer : { ...peer, station: { names: [...peer.station!.names, service] } };
  const lists = listsOf(context, network, subject.station, direction).map(({ by, allowed }, at) => {
    const isAllowed =
      isListed(withAzure(allowed, direction), named, port, inside) ||
      (direction === "egress" && portsByName(context, subject, peer, allowed).some((one) => coversPort(one, port)));
    const own = at === 0 ? sandboxOf(context, subject) : undefined;
    return own?.audit?.[direction] && !own[direction] ? step(auditedBy(direction, isAllowed), true) : step(by, isAllowed);
  });
  const wanted = port === null ? null : { protocol: port.protocol, first: port.number };
  const { closing, allowing } = decide(network.policies ?? [], direction, { subject: subject.station, peer, own }, wanted);
  if (closing.length === 0) return lists;
  if (peer.name !== undefined) {
    throw invalidArgument(
      `policy ${closing[0]!.name} restricts ${sandbox}, and policies match addresses, not names: use one of the addresses of ${peer.name || "that name"}`,
    );
  }
  const isAllowed = allowing !== null && !isOf(context.overShare.namespaces, allowing);
  return [...lists, step(`policy ${isAllowed ? allowing.name : closing.map(({ name }) => name).join(", ")}`, isAllowed)];
}

/** Throws NOT_FOUND unless both are on one network, if they are sandboxes. */
function commonNetwork(context: ViewContext, from: string, to: string): NetworkRecord {
  const networks = [...context.state.networks.values()].filter((one) => !policyOf(one).isAutomatic && !one.ingress).sort(byName);
  const all = stationsOn(context, networks);
  const owned = [from, to].filter((name) => all.some((one) => isOwnName(one, name)));
  const isMeant = (one: Station, name: string): boolean =>
    hasName(one.names, name) && (one.compose === undefined || !owned.includes(name) || isOwnName(one, name));
  const has = (network: NetworkRecord, name: string): boolean => stationsOn(context, [network]).some((one) => isMeant(one, name));
  const isKnown = (name: string): boolean => networks.some((network) => has(network, name));
  // A name with a dot that no network has is a name on the internet.
  const names = [from, to].filter((text) => tryParseAddress(text) === null && (text !== to || !text.includes(".") || isKnown(text)));
  const found = networks.find((network) => names.length > 0 && names.every((name) => has(network, name)));
  if (found !== undefined) return found;
  const missing = names.find((name) => !isKnown(name));
  if (missing !== undefined) throw notFound(`no network has a sandbox or service ${missing}: list those on this host with \`weft ps\``);
  const [client, server] = [from, to].map((text) => namedSandbox(context, undefined, text));
  // They only meet on a network of another driver.
  if (sharedForeign(client, server) !== undefined) return networks.find((network) => has(network, from))!;
  throw notFound(
    names.length === 0
      ? `neither ${from} nor ${to} is the name of a sandbox: use one, or add --network`
      : `${names.join(" and ")} have no common network, so they only reach each other at published ports: use the client's address, and --network`,
  );
}

/** The sandbox's lists on this host. The lists of sandboxes elsewhere are only known there. */
function listsOf(
  context: Records,
  network: NetworkRecord,
  { names, isService }: Station,
  direction: Direction,
): ReturnType<typeof namedLists> {
  const sandbox = isService ? undefined : context.state.sandboxByName(names[0]!);
  const view = sandbox && viewEndpoints(context, sandbox).find((one) => one.network.id === network.id);
  return sandbox === undefined || view === undefined ? [] : namedLists(context, asEnforced(sandbox), view, direction);
}
