// Warns of networks between hosts that aren't encrypted: of the hosts that they don't reach, of traffic that may cross the internet, and of
// static peers' keys that they don't use.
import { someOf } from "../../base/text.ts";
import { publicEnd, publicEndBetween } from "../../cluster/public-paths.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { command, type Diagnostic, diagnostic, option, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { isEncrypted, isOwnOverlay, isPlainUnasked, isUndecided } from "../../records/encryption.ts";
import type { NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import { missingHosts, roamingWarning, unreachedHosts, withholdsPlain } from "../plan/other-hosts.ts";
import { allHosts, isOnEncrypted, lacksEncryption } from "../plan/own-overlays.ts";
import { hasKeys, peersOn, takesPeers } from "../plan/peers.ts";
import type { ViewContext } from "../state/context.ts";
import { keptPlainNote, pendingEncryption } from "./late-encryption.ts";

/** The hosts with which the network's packets would have a globally routable source or destination. */
function publicHosts(context: ViewContext, network: NetworkRecord): NodeRow[] {
  const [self, ...others] = network.cluster ? allHosts(context) : [];
  return others.filter((node) => publicEndBetween(self!, node) !== undefined);
}

/** The hosts and static peers to which it sends such packets. */
function acrossInternet(context: ViewContext, network: NetworkRecord): string[] {
  const hosts = publicHosts(context, network).filter((node) => !withholdsPlain(context, network, node));
  const peers = takesPeers(context, network) ? peersOn(context, network) : [];
  const exposed = peers.filter(({ address }) => publicEnd(context.underlay.addresses, address) !== undefined);
  return [...new Set([...hosts.map(({ name }) => name), ...exposed.map(({ address }) => address)])].sort();
}

/** How a plain ingress network, or one of Weft's own, becomes encrypted. */
function howToEncrypt(context: ViewContext, network: NetworkRecord): Phrase {
  if (!lacksEncryption(context, network))
    return remedy`To encrypt it, withdraw the published ports, and create it again with ${command(`weft network create -d overlay --ingress --opt encrypted ${network.name}`)}`;
  return remedy`A manager encrypts it automatically: if this warning persists, check that a manager is reachable, and read its log`;
}

function howToChoose(context: ViewContext, network: NetworkRecord): Phrase {
  if (isOwnOverlay(network)) return howToEncrypt(context, network);
  const advice = isMesh(network) ? howToEncrypt(context, network) : remedy`Create it again with ${option("encrypted", "")}`;
  return say`${advice}, or with ${option("encrypted", "false")} if you trust the path`;
}

function internetWarning(context: ViewContext, network: NetworkRecord): Diagnostic | null {
  const exposed = acrossInternet(context, network);
  if (exposed.length === 0) return null;
  const networkUnencrypted = diagnostic("network-unencrypted", network.name);
  return networkUnencrypted`network ${network.name} isn't encrypted, and reaches ${someOf(exposed)} over public addresses, so others on the path can read and forge its traffic. ${howToChoose(context, network)}`;
}

function withheldWarning(context: ViewContext, network: NetworkRecord): Diagnostic | null {
  const hosts = publicHosts(context, network).filter((node) => withholdsPlain(context, network, node));
  if (hosts.length === 0) return null;
  const encryptionNeeded = diagnostic("encryption-needed", network.name);
  return encryptionNeeded`network ${network.name} sends nothing to ${someOf(hosts.map(({ name }) => name).sort())}: it isn't encrypted, and its traffic would cross public addresses. ${howToChoose(context, network)}`;
}

function unusedKeysWarning(context: ViewContext, network: NetworkRecord): Diagnostic | null {
  const peers = takesPeers(context, network) ? peersOn(context, network) : [];
  const keyed = peers.filter((peer) => hasKeys(context, peer));
  if (keyed.length === 0) return null;
  const advice =
    isUndecided(network) && keyed.length === peers.length
      ? remedy`Once both ends are upgraded, remove its peers on both, and add them again with their keys. That encrypts it in place`
      : remedy`Create it again with ${option("encrypted", "")}, or with ${option("encrypted", "false")} if it is meant to be plain`;
  const networkUnencrypted = diagnostic("network-unencrypted", network.name);
  return networkUnencrypted`network ${network.name} isn't encrypted, so it doesn't use the keys of peer ${someOf(keyed.map(({ address }) => address).sort())}. ${advice}`;
}

function unreachedWarning(context: ViewContext, ingress: NetworkRecord): Diagnostic | null {
  const unreached = unreachedHosts(context);
  if (unreached.length === 0) return null;
  const encryptionNeeded = diagnostic("encryption-needed", ingress.name);
  return encryptionNeeded`published ports can't reach members on ${someOf(unreached)} from this host, or vice versa: network ${ingress.name} isn't encrypted, and only encrypted networks cross a NAT or the internet. ${howToEncrypt(context, ingress)}`;
}

/** For `network inspect`. */
export function plainWarnings(context: ViewContext, network: NetworkRecord): Diagnostic[] {
  if (network.scope !== "global" || isEncrypted(network)) return [];
  const reach = isMesh(network) ? [unreachedWarning(context, network)] : [roamingWarning(context, network), missingHosts(context, network)];
  const unasked = isPlainUnasked(network)
    ? [withheldWarning(context, network), internetWarning(context, network), unusedKeysWarning(context, network)]
    : [];
  const kept = unasked.some((one) => one !== null) ? null : keptPlainNote(network);
  return [...reach, ...unasked, kept, pendingEncryption(context, network)].filter((one) => one !== null);
}

/** For a service whose published ports use a plain ingress network. */
export function ingressWarnings(context: ViewContext, service: ServiceRecord): Diagnostic[] {
  const networks = context.state.endpointsOfService(service.id).flatMap(({ networkId }) => context.state.networks.get(networkId) ?? []);
  const ingress = networks.find(isMesh);
  if (ingress === undefined || isEncrypted(ingress)) return [];
  const networkUnencrypted = diagnostic("network-unencrypted", ingress.name);
  const unprotected = networkUnencrypted`connections to the published ports of service ${service.name} cross network ${ingress.name} between hosts unencrypted. ${howToEncrypt(context, ingress)}`;
  return [...plainWarnings(context, ingress), ...(isOnEncrypted(context, service) ? [unprotected] : [])];
}
