// Who may be at the other end of a connection: every address on a network of this host, with its owner.
import { isOfHost } from "../../cluster/rows.ts";
import { parseAddress } from "../../net/address.ts";
import { PROTOCOL_NAMES } from "../../net/port-spec.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { TcpConnection } from "../../netns/tcp-table.ts";
import { composeNamesIn } from "../../records/compose-references.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import { type ComposeNames, composeNamesOf } from "../../records/projects.ts";
import type { EndpointRecord, Id, NetworkRecord, PublishedPort, SandboxRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import { byName } from "../state/names.ts";
import { type Absence, type AbsenceContext, absentServer } from "./absent-servers.ts";
import { stepsAt } from "./explain.ts";

export type EndKind = "sandbox" | "container" | "machine" | "pod" | "service" | "gateway" | "host" | "outside";

export interface EndView {
  readonly kind: EndKind;
  /** The id of the sandbox, service or host, unique on its host. Empty: it is a gateway. */
  readonly id: Id;
  readonly name: string;
  /** Of a Compose service or its container. */
  readonly compose?: ComposeNames;
  /** Null: the sandbox is on no network. */
  readonly network: Pick<NetworkRecord, "id" | "name" | "composeName"> | null;
  /** The network on which it has its address, if that is another one. */
  readonly home?: Pick<NetworkRecord, "id" | "name" | "composeName">;
  /** Empty: it has none there. */
  readonly address: string;
  /** The name of its host. Empty: this host. */
  readonly host: string;
  /** The names of the services that it is a member of. */
  readonly services: readonly string[];
  /** The ports that it publishes. */
  readonly ports?: readonly PublishedPort[];
  /** Its endpoint, if lists or policies may apply to it. */
  readonly judged?: EndpointRecord;
  /** "weft.egress" and "weft.ingress", if it or the network has them. */
  readonly allowlists?: readonly string[];
  readonly isAudited?: boolean;
}

export interface JudgedConnection {
  readonly client: Pick<EndView, "address" | "judged" | "home">;
  readonly server: Pick<EndView, "address" | "judged">;
  readonly called: string;
  /** IP protocol number. */
  readonly protocol: number;
  /** The server's port. 0: the protocol has none. */
  readonly port: number;
}

type Records = Pick<ViewContext, "cluster" | "pending" | "state">;

const POD_LABEL = "io.kubernetes.pod.name";

function kindOf({ machine, engine, labels }: SandboxRecord): EndKind {
  if (machine !== undefined) return "machine";
  if (labels[POD_LABEL] !== undefined) return "pod";
  return engine === undefined ? "sandbox" : "container";
}

const inProject = (compose: ComposeNames | null): Pick<EndView, "compose"> => (compose === null ? {} : { compose });

/** The others use another sandbox's namespace. */
const hasOwnEnds = ({ stack }: SandboxRecord): boolean => ["own", "given"].includes(stack.kind);

/** One view per address, with the addresses of a sandbox next to each other. */
export function listEnds(context: Records): EndView[] {
  const { state, pending } = context;
  const networks = [...state.networks.values()].filter(({ id }) => !pending.has(id)).sort(byName);
  const sandboxes = [...state.sandboxes.values()].filter((sandbox) => !pending.has(sandbox.id) && hasOwnEnds(sandbox));
  return [...sandboxes.sort(byName).flatMap((sandbox) => endsOf(context, sandbox)), ...networks.flatMap((one) => othersOn(context, one))];
}

/** Returns the ends of a sandbox on this host, or none if it has left. */
export function endsOfSandbox(context: Records, id: Id): EndView[] {
  const sandbox = context.state.sandboxes.get(id);
  return sandbox === undefined || context.pending.has(id) || !hasOwnEnds(sandbox) ? [] : endsOf(context, sandbox);
}

/** Returns who has the address on the network. */
export function endAt(context: Records, networkId: Id, address: string): EndView | undefined {
  const network = context.state.networks.get(networkId);
  const isOn = network?.ipam.some(({ subnet }) => containsAddress(parsePrefix(subnet), parseAddress(address)));
  if (network === undefined || !isOn) return undefined;
  const has = (text: string | null): boolean => text !== null && bareAddress(text) === address;
  const id = context.state.endpointsOfNetwork(networkId).find(({ ipv4, ipv6 }) => has(ipv4) || has(ipv6))?.sandboxId;
  return (id ? endsOfSandbox(context, id) : othersOn(context, network)).find((end) => end.address === address);
}

function endsOf({ state, pending }: Records, sandbox: SandboxRecord): EndView[] {
  const service = state.services.get(sandbox.service?.id ?? "");
  const one = {
    kind: kindOf(sandbox),
    id: sandbox.id,
    name: sandbox.name,
    host: "",
    services: service === undefined ? [] : [service.name],
    ports: sandbox.ports,
    ...inProject(composeNamesOf(sandbox)),
  };
  const endpoints = state.endpointsOfSandbox(sandbox.id).filter(({ id, mac }) => mac !== null && !pending.has(id));
  if (endpoints.length === 0) return [{ ...one, network: null, address: "" }];
  return endpoints.flatMap((endpoint) => {
    const network = state.networks.get(endpoint.networkId)!;
    const { linkLocal } = endpoint.requested;
    const isJudged = mayBeJudged(sandbox, isEgress(network) ? endpoints.map(({ networkId }) => state.networks.get(networkId)!) : [network]);
    const listed = (["egress", "ingress"] as const).filter((key) => (sandbox.audit ?? sandbox)[key] || `weft.${key}` in network.options);
    const judging = { judged: endpoint, allowlists: listed.map((key) => `weft.${key}`), isAudited: sandbox.audit !== undefined };
    const view = { ...one, network, ...(isJudged && judging) };
    return each([endpoint.ipv4, ipv6Of(sandbox, endpoint), ...linkLocal]).map((address) => ({ ...view, address }));
  });
}

/** The TCP connections that a sandbox has open, according to its kernel. A virtual machine's kernel isn't queried. */
export async function openConnections(
  { state, namespaces }: Pick<ViewContext, "namespaces" | "state">,
  id: Id,
): Promise<readonly TcpConnection[]> {
  const sandbox = state.sandboxes.get(id);
  if (sandbox === undefined || sandbox.machine !== undefined) return [];
  // Its namespace may be disappearing.
  return await namespaces.tcpConnections(sandbox.namespacePath, true).catch(() => []);
}

/** The name that sandboxes looked up to get an external address: "example.org", or "" if none did. */
export const outsideName = ({ names }: Pick<ViewContext, "names">, address: string): string => names.namesOf?.(address).join(", ") ?? "";

export const isOwnAddress = ({ attached }: Pick<ViewContext, "attached">, address: string): boolean => attached.addresses.includes(address);

const mayBeJudged = ({ egress, ingress, audit }: SandboxRecord, networks: readonly NetworkRecord[]): boolean =>
  (egress ?? ingress ?? audit) !== undefined ||
  networks.some(({ policies = [], options }) => policies.length > 0 || "weft.egress" in options || "weft.ingress" in options);

export interface Verdict {
  /** The lists and policies that apply, or the one that refuses. */
  readonly by: string;
  readonly isAllowed: boolean;
  /** Set if it is only dropped because a listed server is away. */
  readonly absence?: Absence;
}

/** `called`: the address to which the client connected. */
export function judge(context: AbsenceContext, { client, server, called, protocol, port }: JudgedConnection): Verdict {
  const wanted = { protocol: PROTOCOL_NAMES.get(protocol) ?? "other", number: port } as const;
  const steps = [
    // A client of another network has passed its own lists there, with the address that it called before the host's NAT.
    ...(client.judged === undefined || client.home !== undefined ? [] : stepsAt(context, client.judged, "egress", called, wanted)),
    ...(server.judged === undefined ? [] : stepsAt(context, server.judged, "ingress", client.address, wanted)),
  ];
  const refusing = steps.find(({ isAllowed }) => !isAllowed);
  if (refusing === undefined) return { by: [...new Set(steps.map(({ by }) => by))].join(", "), isAllowed: true };
  const absence = refusing.direction === "egress" ? absentServer(context, client.judged!, called, wanted) : null;
  return absence === null ? { by: refusing.by, isAllowed: false } : { by: "", isAllowed: false, absence };
}

/** The ends of services, of this host and of other hosts' sandboxes. */
function othersOn({ state, pending, cluster }: Records, network: NetworkRecord): EndView[] {
  const vips = state.endpointsOfNetwork(network.id).flatMap((endpoint) => {
    const service = state.services.get(endpoint.service?.id ?? "");
    if (service === undefined || pending.has(service.id)) return [];
    const { id, name, ports } = service;
    return each([endpoint.ipv4, endpoint.ipv6]).map((address) => ({
      kind: "service" as const,
      id,
      name,
      ports,
      address,
      ...inProject(composeNamesIn(service)),
    }));
  });
  const { host, ipam } = network;
  const gateways = [...ipam.map(({ gateway }) => gateway), host?.ipv4 ?? null, host?.ipv6 ?? null]
    .flatMap((text) => (text === null ? [] : bareAddress(text)))
    .map((address) => ({ kind: "gateway" as const, id: "", name: "", address }));
  const here = [...vips, ...gateways].map((one) => ({ ...one, network, host: "", services: [] }));
  const elsewhere = (cluster?.endpointsOf(network.id) ?? []).flatMap((row): EndView[] => {
    const node = cluster!.node(row.node)?.name ?? row.node;
    const isHost = isOfHost(row);
    const service = state.services.get(row.member?.service ?? "");
    const one = isHost
      ? { kind: "host" as const, id: row.node, name: node }
      : { kind: "sandbox" as const, id: row.sandboxId, name: row.name, ...inProject(composeNamesIn(row)) };
    const services = service === undefined ? [] : [service.name];
    return each([row.ipv4, row.ipv6]).map((address) => ({ ...one, network, address, host: node, services }));
  });
  return [...here, ...elsewhere];
}

/** Without prefix lengths. An end without an address is included. */
function each(texts: readonly (string | null)[]): string[] {
  const addresses = texts.flatMap((text) => (text === null ? [] : bareAddress(text)));
  return addresses.length === 0 ? [""] : addresses;
}
