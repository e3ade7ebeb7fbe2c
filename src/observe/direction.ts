// Keeps the addresses of public clients out of the history. Without a SYN, the kernel guesses the direction from an edge's first packet.
// That is the server's if the client's came before the programs, or before a long pause.
//
// Some clients can't be told from servers, and docs/history.md lists them. Leaving out every such address would also hide the servers that
// a hijacked container calls by address.
import { anyPeer } from "../history/names.ts";
import type { Peer } from "../history/types.ts";
import type { ObservedEdge } from "../ports/observed.ts";
import { type Container, HOST_NETWORK, type Network } from "./containers.ts";
import type { Lookups } from "./lookups.ts";
import { isPublic } from "./peers.ts";

export const TCP = 6;
export const UDP = 17;
export const DNS_PORT = 53;
const NTP_PORT = 123;
const PRIVILEGED_PORTS = 1024;
const EPHEMERAL_FIRST = 32_768;

/** What the history gets for a public peer that may be a client: neither its address nor its port. */
export const UNDIRECTED = { peer: anyPeer(true), port: 0 } as const;

interface Guessed {
  readonly seen: ObservedEdge;
  readonly hasCalled?: true;
  readonly group: { readonly lookups: Lookups; readonly served: ReadonlySet<number>; readonly fromStart: boolean };
}

/** Reports whether datagrams that look like calls are a server's replies. */
export function isReply(container: Container, { group, seen: { isInbound, protocol, peer, port, localPort } }: Guessed): boolean {
  if (isInbound || protocol !== UDP || peer === "" || port < PRIVILEGED_PORTS || !isPublic(peer)) return false;
  if (group.lookups.namesOf(peer).length > 0) return false;
  const isOnHost = container.places[0]?.network === HOST_NETWORK;
  return container.udpPorts.has(localPort) || (isOnHost && localPort < EPHEMERAL_FIRST);
}

/** Reports whether datagrams that look like a client's answer the container's own calls. Behind NAT, clients only reach published ports. */
export function isLateReply(container: Container, seen: ObservedEdge, calling: ReadonlySet<number>): boolean {
  if (!seen.isInbound || seen.protocol !== UDP || !calling.has(seen.port) || container.udpPorts.has(seen.port)) return false;
  return container.places[0]?.network !== HOST_NETWORK && seen.local !== "" && !isPublic(seen.local);
}

/** Reports whether datagrams that look like a public client's go to a port that the kernel has chosen for a call. */
export const mayBeKeepalive = ({ udpPorts }: Container, { isInbound, protocol, peer, port }: ObservedEdge): boolean =>
  isInbound && protocol === UDP && port >= EPHEMERAL_FIRST && !udpPorts.has(port) && peer !== "" && isPublic(peer);

/** Reports whether a public server without a name may really be a client. */
export function mayBeClient(
  { group, hasCalled, seen: { protocol, local, localPort, port } }: Guessed,
  { peer, network, container }: { readonly peer: Peer; readonly network: Network; readonly container: Container },
): boolean {
  if (peer.kind !== "address" || !peer.isPublic || port === 0 || hasCalled) return false;
  // The kernel gives a caller a high port. A client's own port says less, because its NAT may choose any.
  const hasCallersPort = localPort >= EPHEMERAL_FIRST;
  // A server may have closed its listener since, as with FTP.
  if (protocol === TCP) return !hasCallersPort || port >= EPHEMERAL_FIRST;
  if (container.udpPorts.has(localPort) || group.served.has(localPort)) return true;
  if ((port === DNS_PORT || port === NTP_PORT) && hasCallersPort) return false;
  // Behind Docker's NAT, clients only reach published ports.
  if (network.driver === "bridge" && container.owner === undefined && (local === "" || !isPublic(local))) return false;
  return network === HOST_NETWORK || container.owner !== undefined || !group.fromStart;
}
