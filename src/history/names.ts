// Checks what the history is told. Containers choose the names that they look up, and these reach terminals, notices and Compose files.
import { formatAddress, tryParseAddress } from "../net/address.ts";
import type { Peer, Row, Sighting } from "./types.ts";
import type { Worded } from "./words.ts";

const NAME_MAX = 253;
const DOMAIN = /^[a-z0-9_][a-z0-9_-]{0,62}(\.[a-z0-9_-]{1,63})*$/;
const PROTOCOL = /^[a-z0-9]{0,8}$/;
const PORT_MAX = 65_535;

export const isDomain = (name: string): boolean => name.length <= NAME_MAX && DOMAIN.test(name);

/** Keeps the characters of container and image names. */
export const serviceName = (given: string): string => given.slice(0, NAME_MAX).replace(/^\W|[^\w./:@+-]/g, "_") || "_";

/** Stands for the peers that aren't kept by name. */
export const anyPeer = (isPublic: boolean): Peer => ({ kind: isPublic ? "internet" : "others", name: "", isPublic });

/** Reports whether an outbound row is for public peers that may be clients. Those beyond the limit have a port, or no protocol. */
export const isUndirected = ({ protocol, port }: Pick<Sighting, "protocol" | "port">): boolean =>
  port === 0 && ["tcp", "udp", "sctp"].includes(protocol);

function checkedPeer({ kind, name, isPublic }: Peer, direction: Sighting["direction"]): Peer {
  if (kind === "service") return { kind, name: serviceName(name), isPublic: false };
  if (kind === "host") return { kind, name: "", isPublic: false };
  // Who visits a server is nobody's business.
  if (kind === "internet" || (direction === "in" && isPublic)) return anyPeer(true);
  if (kind === "name") {
    const domain = name.toLowerCase().replace(/\.$/, "");
    return isDomain(domain) ? { kind, name: domain, isPublic } : anyPeer(isPublic);
  }
  const address = kind === "address" ? tryParseAddress(name) : null;
  return address === null ? anyPeer(isPublic) : { kind, name: formatAddress(address), isPublic };
}

export type Subject = Pick<Sighting, "service" | "direction" | "peer" | "protocol" | "port" | "isTunnelled">;

/** Returns what a sighting is about, in a form that is safe to store and to print. */
export const checkedSubject = ({ service, direction, peer, protocol, port, isTunnelled }: Subject): Subject => ({
  service: serviceName(service),
  direction,
  peer: checkedPeer(peer, direction),
  protocol: PROTOCOL.test(protocol) ? protocol : "",
  port: Number.isInteger(port) && port > 0 && port <= PORT_MAX ? port : 0,
  isTunnelled,
});

/** Returns an address that is kept with a peer's name. Other peers have none. */
export function checkedAddress({ peer }: Subject, given: string | undefined): string | undefined {
  const address = peer.kind === "name" && given !== undefined ? tryParseAddress(given) : null;
  return address === null ? undefined : formatAddress(address);
}

const CALLED_MAX = 8;

/** Returns the called addresses that are kept with a row, each once. The latest come last. */
export function checkedCalls({ peer, direction }: Subject, given: readonly string[] = []): string[] | undefined {
  const addresses = ["host", "name"].includes(peer.kind) && direction === "out" ? given.flatMap((one) => tryParseAddress(one) ?? []) : [];
  return addresses.length === 0 ? undefined : [...new Set(addresses.map(formatAddress))].slice(-CALLED_MAX);
}

/** More than `weft policy suggest` lists one by one. */
const ASKED_MAX = 24;

/** The same for the names that have led to the peer. Undefined: only its own has. */
export function checkedNames({ peer }: Subject, given: readonly string[] = []): string[] | undefined {
  const names = peer.kind === "name" ? [...new Set(given)].filter((one) => refusedName(one) !== null) : [];
  return names.every((one) => one === peer.name) ? undefined : names.slice(-ASKED_MAX);
}

/** Servers look up their clients' addresses, in reverse zones and in blocklists: "7.2.0.192.dnsbl.example". */
const OF_ADDRESS = /\.(in-addr|ip6)\.arpa\.?$|(^|\.)(\d{1,3}\.){4}|(^|\.)([0-9a-f]\.){32}/i;

/** The peer for a name whose lookup was refused. Null: it isn't kept. */
export const refusedName = (name: string): Peer | null =>
  OF_ADDRESS.test(name) || !isDomain(name.toLowerCase()) ? null : { kind: "name", name, isPublic: name.includes(".") };

export const worded = (row: Row): Worded => ({
  ...row,
  peerKind: row.peer.kind,
  peer: row.peer.name,
  tunnelled: row.isTunnelled,
  result: row.isAudited ? "audited" : row.result,
});
