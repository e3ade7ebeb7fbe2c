// Warns of networks between hosts that aren't encrypted: of the hosts that they don't reach, and of traffic that may cross the internet.
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, option, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { isGlobalAddress } from "../../net/address.ts";
import { isIpv6 } from "../../net/text.ts";
import type { NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import { missingHosts, roamingWarning, unreachedHosts, vtepAddress } from "../plan/other-hosts.ts";
import { isOnEncrypted, isOwnOverlay, lacksEncryption } from "../plan/own-overlays.ts";
import { isEncrypted } from "../plan/peers.ts";
import type { ViewContext } from "../state/context.ts";

type Records = Pick<ViewContext, "cluster" | "drivers" | "state" | "underlay">;

/** The hosts and static peers with which the network's packets have a globally routable source or destination. */
function acrossInternet(context: Records, network: NetworkRecord): string[] {
  const { cluster, drivers, state, underlay } = context;
  const isExposed = (address: string | null): boolean =>
    address !== null && [address, ...underlay.addresses.filter((own) => isIpv6(own) === isIpv6(address))].some(isGlobalAddress);
  // Nodes of Kubernetes, which have no port for calls, can't encrypt.
  const hosts = (network.cluster ? (cluster?.otherNodes() ?? []) : []).filter(({ clusterPort }) => clusterPort !== 0);
  const peers = drivers.get(network.driver).hasPeers && !isMesh(network) && !isOwnOverlay(network) ? [...state.peers.values()] : [];
  const exposed = new Set([
    ...hosts.flatMap((node) => (isExposed(vtepAddress(context, node, false)) ? node.name : [])),
    ...peers.flatMap(({ networkId, address }) => ((networkId ?? network.id) === network.id && isExposed(address) ? address : [])),
  ]);
  return [...exposed].sort();
}

/** How a plain ingress network, or one of Weft's own, becomes encrypted. */
function howToEncrypt(context: Records, network: NetworkRecord): Phrase {
  if (!lacksEncryption(context, network))
    return remedy`To encrypt it, withdraw the published ports, and create it again with ${command(`weft network create -d overlay --ingress --opt encrypted ${network.name}`)}`;
  return remedy`A manager encrypts it automatically: if this warning persists, check that a manager is reachable, and read its log`;
}

function internetWarning(context: Records, network: NetworkRecord): Diagnostic | null {
  // The network is plain, so the option can only be false.
  const exposed = "encrypted" in network.options ? [] : acrossInternet(context, network);
  if (exposed.length === 0) return null;
  const advice =
    isMesh(network) || isOwnOverlay(network) ? howToEncrypt(context, network) : remedy`Create it again with ${option("encrypted", "")}`;
  const choice = isOwnOverlay(network) ? "" : say`, or with ${option("encrypted", "false")} if you trust the path`;
  const networkUnencrypted = diagnostic("network-unencrypted", network.name);
  return networkUnencrypted`network ${network.name} isn't encrypted, and reaches ${someOf(exposed)} over public addresses, so others on the path can read and forge its traffic. ${advice}${choice}`;
}

function unreachedWarning(context: Records, ingress: NetworkRecord): Diagnostic | null {
  const unreached = unreachedHosts(context);
  if (unreached.length === 0) return null;
  const encryptionNeeded = diagnostic("encryption-needed", ingress.name);
  return encryptionNeeded`published ports can't reach members on ${someOf(unreached)} from this host, or vice versa: network ${ingress.name} isn't encrypted, and only encrypted networks cross a NAT or the internet. ${howToEncrypt(context, ingress)}`;
}

/** For `network inspect`. */
export function plainWarnings(context: Records, network: NetworkRecord): Diagnostic[] {
  if (network.scope !== "global" || isEncrypted(context, network)) return [];
  const reach = isMesh(network) ? [unreachedWarning(context, network)] : [roamingWarning(context, network), missingHosts(context, network)];
  return [...reach, internetWarning(context, network)].filter((one) => one !== null);
}

/** For a service whose published ports use a plain ingress network. */
export function ingressWarnings(context: Records, service: ServiceRecord): Diagnostic[] {
  const networks = context.state.endpointsOfService(service.id).flatMap(({ networkId }) => context.state.networks.get(networkId) ?? []);
  const ingress = networks.find(isMesh);
  if (ingress === undefined || isEncrypted(context, ingress)) return [];
  const networkUnencrypted = diagnostic("network-unencrypted", ingress.name);
  const unprotected = networkUnencrypted`connections to the published ports of service ${service.name} cross network ${ingress.name} between hosts unencrypted. ${howToEncrypt(context, ingress)}`;
  return [...plainWarnings(context, ingress), ...(isOnEncrypted(context, service) ? [unprotected] : [])];
}
