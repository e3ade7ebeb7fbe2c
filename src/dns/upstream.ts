// Which servers are asked about external names, and from which namespace. upstream-queries.ts decides in which order and when.
//
// The host's servers are asked from the host's namespace, because one may be on its loopback. Servers that the user chose for a sandbox are
// asked from inside the sandbox. If all of a sandbox's networks are internal, the host's servers are asked from inside as well: a sandbox
// that is cut off from the outside must not reach it through the daemon.
//
// The servers that a LAN's DHCP server names replace the host's, and are asked from inside too. A sandbox with a list keeps the host's,
// because anybody on the LAN can answer DHCP, and the answers of its servers would open addresses.
//
// Root in a container sees the questions asked from inside, and can forge the server's answers. If a list limits what the container may
// reach, such an answer would open addresses. So in that case its servers are asked from the host, and if that isn't possible, answers open
// nothing.
import { addressRange, formatAddress, isSameAddress, tryParseAddress, unmapped } from "../net/address.ts";
import { CONTAINER_RESOLVER_ADDRESS, RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import type { SandboxRecord } from "../records/records.ts";

export interface Server {
  readonly address: string;
  /** Absent: 53. Only macOS names others. */
  readonly port?: number;
  /** The namespace to ask from; null for the daemon's own. */
  readonly namespacePath: string | null;
  /** Whether programs there could forge the server's answers. */
  readonly isForgeable?: boolean;
}

/**
 * Sends one query to one server and returns its answer. transport.ts implements it with sockets, tests with a table. Rejects if no answer
 * arrives within `timeoutMs`.
 */
export type Exchange = (
  server: Server,
  bytes: Uint8Array,
  overTcp: boolean,
  timeoutMs: number,
  /** Tells the answer from other messages. */
  accept: (answer: Uint8Array) => boolean,
  /** Aborted when the answer is no longer needed. */
  over: AbortSignal,
) => Promise<Uint8Array>;

export function isLoopback(server: string): boolean {
  const address = tryParseAddress(server);
  return address !== null && addressRange(unmapped(address)) === "loopback";
}

/** Also recognises ::ffff:127.0.0.11, which an IPv6 socket reaches over IPv4. */
export function isResolver(server: string): boolean {
  const address = tryParseAddress(server);
  return address !== null && [RESOLVER_ADDRESS, CONTAINER_RESOLVER_ADDRESS].includes(formatAddress(unmapped(address)));
}

export interface Asker {
  /** It has no network, or only internal ones. */
  readonly isClosed: boolean;
  /** A list determines what it can reach. */
  readonly isLimited?: boolean;
  /** Its own addresses, where its programs answer. */
  readonly addresses?: readonly string[];
  /** The servers from its DHCP lease. */
  readonly leased?: readonly string[];
  /** The host's addresses, which a sandbox on its LAN may not reach. */
  readonly hostAddresses?: readonly string[];
}

/** `hostServers` are those of the host's resolv.conf. */
export function upstreamServers(
  { dns, namespacePath, stack }: Pick<SandboxRecord, "dns" | "namespacePath" | "stack">,
  { isClosed, isLimited = false, addresses = [], leased = [], hostAddresses = [] }: Asker,
  hostServers: readonly string[],
): Server[] {
  // Weft starts no program with capabilities in a sandbox with a list, but an engine does in its containers.
  const isGivenStack = stack.kind === "given";
  const fromHost = (address: string): Server => ({ address, namespacePath: null });
  const fromInside = (address: string): Server => ({ address, namespacePath, ...(isGivenStack && { isForgeable: true }) });
  if (dns.servers.length > 0) {
    const own = dns.servers.filter((address) => !isResolver(address));
    const isInside = own.some((address) => isLoopback(address) || addresses.some((one) => isSameAddress(one, address)));
    return own.map(isGivenStack && isLimited && !isClosed && !isInside ? fromHost : fromInside);
  }
  if (isClosed) return hostServers.filter((address) => !isLoopback(address) && !address.includes("%")).map(fromInside);
  // The LAN's server may be this sandbox, which then asks the resolver for what it doesn't know.
  const ofLan = isLimited ? [] : leased.filter((address) => !addresses.includes(address));
  if (ofLan.length > 0) return ofLan.map((address) => (hostAddresses.includes(address) ? fromHost(address) : fromInside(address)));
  return hostServers.map(fromHost);
}
