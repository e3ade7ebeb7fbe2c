// What this host needs to reach endpoints on the cluster's other hosts: a VTEP, a MAC behind it and the addresses.

import { someOf } from "../../base/text.ts";
import { asPublished } from "../../cluster/deploy.ts";
import { isLost, overlayAddress, peerAddress, placeOf } from "../../cluster/node-places.ts";
import { publicEndBetween } from "../../cluster/public-paths.ts";
import type { EndpointRow } from "../../cluster/rows.ts";
import { callAddresses, isSameSite } from "../../cluster/sites.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { command, type Diagnostic, diagnostic, option, remedy } from "../../diagnostics/diagnostic.ts";
import type { RemoteHost } from "../../drivers/driver.ts";
import { composeNamesIn, isSameService } from "../../records/compose-references.ts";
import { isEncrypted, isOwnOverlay, isPlainUnasked } from "../../records/encryption.ts";
import { type ComposeNames, composeNamesOf } from "../../records/projects.ts";
import type { Id, NetworkRecord, PeerRecord, SandboxRecord } from "../../records/records.ts";
import type { ViewContext, ViewedCluster } from "../state/context.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { ReachedHost } from "../state/tracked-rows.ts";
import { rangesOfHost } from "./ranges.ts";

/** The owner name that declares an endpoint of another host. */
export const remoteOwner = (id: string): string => `remote/${id}`;

type UnderlayContext = Pick<PlanContext, "underlay" | "cluster">;

const selfOf = ({ cluster }: Pick<PlanContext, "cluster">): ReachedHost | undefined => cluster?.node(cluster.self?.id ?? "");

/** By the other host's row, because each of its endpoints and each service asks for them. */
const vteps = new WeakMap<ReachedHost, { readonly self: ReachedHost; readonly plain: string | null; readonly encrypted: string | null }>();

/** The address that this host uses for the other host's VTEP. Null: the network's traffic can't get there. */
export function vtepAddress(context: UnderlayContext, node: ReachedHost, isEncrypted: boolean): string | null {
  const self = selfOf(context);
  if (self === undefined) return peerAddress(context.underlay.addresses, self, node, isEncrypted);
  let known = vteps.get(node);
  if (known?.self !== self) {
    known = { self, plain: peerAddress(self.addresses, self, node, false), encrypted: peerAddress(self.addresses, self, node, true) };
    vteps.set(node, known);
  }
  return isEncrypted ? known.encrypted : known.plain;
}

/** Where this host reaches the other one: "192.0.2.1:7946". Null: it can't. */
export function callPlace(context: UnderlayContext, node: ReachedHost): string | null {
  const self = selfOf(context);
  const known = callAddresses(node, self);
  const address = overlayAddress(
    self?.addresses ?? context.underlay.addresses,
    known.map((one) => one.address),
  );
  return address === null ? null : placeOf(known.find((one) => one.address === address)!);
}

/** Reports whether this host is behind a NAT, and no other host is in its private network. */
function isAlone(context: Pick<PlanContext, "cluster">): boolean {
  const self = selfOf(context);
  return self?.isRoaming === true && !context.cluster!.otherNodes().some((node) => isSameSite(self, node));
}

/** Reports whether it is a plain network whose sandboxes talk across hosts. Front doors don't talk to each other. */
const needsOtherHosts = (network: NetworkRecord): boolean => network.cluster && !isOwnOverlay(network) && !isEncrypted(network);

/** Why the network reaches no sandbox on other hosts; null: it does, as far as this host's location is concerned. */
export function roamingWarning(context: Pick<PlanContext, "cluster" | "drivers">, network: NetworkRecord): Diagnostic | null {
  if (!needsOtherHosts(network) || !isAlone(context)) return null;
  const barrier =
    selfOf(context)!.public !== undefined ? "cross the internet to this host" : "pass the NAT or firewall in front of this host";
  const encryptionNeeded = diagnostic("encryption-needed", network.name);
  return encryptionNeeded`network ${network.name} can't reach other hosts from here: it isn't encrypted, and only encrypted networks ${barrier}. ${remedy`Create it again with ${option("encrypted", "")}`}`;
}

/** The names of the hosts that only encrypted networks reach from here. Short-lived hosts only warn of that themselves. */
export function unreachedHosts(context: UnderlayContext): string[] {
  const { cluster } = context;
  const [plain, encrypted] = [cluster?.distances(), cluster?.distances(true)];
  const isFar = ({ id }: ReachedHost): boolean =>
    plain?.get(id) === Number.POSITIVE_INFINITY && encrypted?.get(id) !== Number.POSITIVE_INFINITY;
  const others = (cluster?.otherNodes() ?? []).filter((node) => !isLost(node) && !node.isShortLived);
  return others.flatMap((node) => (vtepAddress(context, node, false) === null || isFar(node) ? node.name : [])).sort();
}

/**
 * Which hosts the network doesn't reach, although it may reach others in the cluster; null: it reaches all, or there is a more serious
 * problem.
 */
export function missingHosts(context: UnderlayContext & Pick<PlanContext, "drivers">, network: NetworkRecord): Diagnostic | null {
  if (!needsOtherHosts(network) || isAlone(context)) return null;
  const names = someOf(unreachedHosts(context));
  if (names === "") return null;
  const encryptionNeeded = diagnostic("encryption-needed", network.name);
  return encryptionNeeded`network ${network.name} can't reach ${names}: it isn't encrypted, and only encrypted networks cross a NAT or the internet. ${remedy`If you need it there, recreate it with ${option("encrypted", "")}`}`;
}

/** The same for the networks of a sandbox. */
export const roamingWarnings = (
  context: Pick<PlanContext, "cluster" | "drivers" | "state">,
  { id }: Pick<SandboxRecord, "id">,
): Diagnostic[] =>
  context.state
    .endpointsOfSandbox(id)
    .map(({ networkId }) => context.state.networks.get(networkId))
    .flatMap((network) => (network === undefined ? [] : (roamingWarning(context, network) ?? [])));

/** The cluster's hosts that have endpoints on the network, as peers. */
export function clusterPeers(context: Pick<ViewContext, "cluster" | "drivers" | "underlay">, network: NetworkRecord): PeerRecord[] {
  const { cluster } = context;
  const ids = new Set((cluster?.endpointsOf(network.id) ?? []).map(({ node }) => node));
  return [...ids].flatMap((id) => {
    const node = cluster!.node(id);
    const address = node === undefined ? null : vtepAddress(context, node, isEncrypted(network));
    return node === undefined || address === null
      ? []
      : [{ address, port: node.vxlanPort, networkId: network.id, createdAt: node.joinedAt }];
  });
}

/** Other hosts' running endpoints, by network and name. Computed once for each state of the rows. */
const namesByRows = new WeakMap<ViewedCluster, { readonly generation: number; readonly names: Map<Id, Map<string, EndpointRow[]>> }>();

function rowsWithName(cluster: ViewedCluster, networkId: Id, name: string): readonly EndpointRow[] {
  let known = namesByRows.get(cluster);
  if (known?.generation !== cluster.generation) {
    known = { generation: cluster.generation, names: new Map() };
    namesByRows.set(cluster, known);
  }
  const names = known.names.getOrInsertComputed(networkId, () => {
    const live = cluster.endpointsOf(networkId).filter((row) => cluster.node(row.node) && !row.hasEnded);
    return Map.groupBy(live, (row) => row.name);
  });
  return names.get(name) ?? [];
}

/** Compose numbers a service's containers on each host. */
function isReplica(row: EndpointRow, own: ComposeNames | null): boolean {
  const names = composeNamesIn(asPublished(row));
  return own !== null && names !== null && isSameService(own, names);
}

/**
 * Warns about names that sandboxes on other hosts have too. They aren't refused: the other host may be gone for good, and this sandbox may
 * be its replacement. Replicas of a Compose service are meant to share their names.
 */
export function sharedNames({ cluster, state }: Pick<ViewContext, "cluster" | "state">, sandbox: Pick<SandboxRecord, "id">): Diagnostic[] {
  if (cluster === undefined || cluster.self === null) return [];
  const own = composeNamesOf(state.sandboxes.get(sandbox.id) ?? { labels: {} });
  const isGone = ({ node }: EndpointRow): boolean =>
    cluster.node(node)?.isShortLived === true && cluster.distances(true).get(node) === Number.POSITIVE_INFINITY;
  return state.endpointsOfSandbox(sandbox.id).flatMap(({ networkId, name }) => {
    const other = rowsWithName(cluster, networkId, name).findLast((row) => !isReplica(row, own) && !isGone(row));
    const host = other && cluster.node(other.node);
    const network = state.networks.get(networkId)?.name ?? networkId;
    if (host === undefined) return [];
    const shared = diagnostic("name-shared", name);
    return shared`host ${host.name} also has a sandbox ${name} on network ${network}, so the name resolves to both: ${remedy`if you don't want that, rename one with ${command("weft rename")}`}`;
  });
}

export type RemoteContext = Pick<PlanContext, "cluster" | "drivers" | "grandfathering" | "keys" | "state" | "underlay">;

/** Null: this host doesn't have the network, or can't reach the other host's part of it. */
export function remoteDeclaration(context: RemoteContext, row: EndpointRow): Declaration | null {
  const network = context.state.networks.get(row.networkId);
  const node = context.cluster?.node(row.node);
  if (network === undefined || !network.cluster || node === undefined || row.mac === null) return null;
  if (row.node === context.cluster?.self?.id) return null; // this host declares its own endpoints
  const address = reachedAt(context, network, node);
  if (address === null) return null;
  const { mac, ipv4, ipv6, linkLocal } = row;
  const vtep = { address, port: node.vxlanPort };
  return context.drivers.get(network.driver).declareRemote?.(network, { mac, ipv4, ipv6, linkLocal, vtep }) ?? null;
}

type PlaceContext = Pick<PlanContext, "cluster" | "drivers" | "grandfathering" | "keys" | "underlay">;

/**
 * Reports whether the network sends nothing to the host, because nobody has asked for plain traffic over a public address. A host can get
 * such an address after the checks of its join. Pairs from before these checks keep their traffic.
 */
export function withholdsPlain(
  context: Pick<PlaceContext, "cluster" | "grandfathering">,
  network: NetworkRecord,
  node: ReachedHost,
): boolean {
  const self = isPlainUnasked(network) ? selfOf(context) : undefined;
  if (self === undefined || publicEndBetween(self, node) === undefined) return false;
  return ![network.createdAt, self.joinedAt, node.joinedAt].every((time) => context.grandfathering.predates("0.8.0", time));
}

/** The address of the host's VTEP. Null: this host doesn't reach it on the network. */
export function reachedAt(context: PlaceContext, network: NetworkRecord, node: ReachedHost): string | null {
  // A clone may have its original's address, where other hosts send their packets.
  if (context.cluster?.self?.isClone || withholdsPlain(context, network, node)) return null;
  const encrypted = isEncrypted(network);
  const address = vtepAddress(context, node, encrypted);
  return address === null || (encrypted && !context.keys?.hasPeer(address)) ? null : address;
}

/** The hosts that this host reaches on the network, with their VTEPs' addresses. */
export function reachedNodes(context: PlaceContext, network: NetworkRecord): { readonly node: ReachedHost; readonly address: string }[] {
  return (context.cluster?.otherNodes() ?? []).flatMap((node) => {
    const address = reachedAt(context, network, node);
    return address === null ? [] : [{ node, address }];
  });
}

/** The same, in the form that drivers use. */
export function hostPlaces(context: PlaceContext, network: NetworkRecord): RemoteHost[] {
  return reachedNodes(context, network).map(({ node, address }) => {
    const ranges = context.drivers.get(network.driver).withRanges === undefined ? [] : rangesOfHost(context, network, node.id);
    return { number: node.number, vtep: { address, port: node.vxlanPort }, ...(ranges.length === 0 ? {} : { ranges }) };
  });
}

/** The endpoints that other hosts have on this host's networks. */
export function allRemoteEndpoints({ cluster, state }: RemoteContext): EndpointRow[] {
  const networks = [...state.networks.values()].filter((network) => network.cluster);
  return networks.flatMap(({ id }) => cluster?.endpointsOf(id) ?? []);
}
