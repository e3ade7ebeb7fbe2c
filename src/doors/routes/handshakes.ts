// Which certificate a door shows in a TLS handshake. By itself, Caddy prefers an exact name to a wildcard, and ends a handshake for a name
// that it has no certificate for.
import { covers, isWildcard } from "../../net/domain.ts";
import type { Json } from "../../store/store.ts";
import { createPlaceholder, PLACEHOLDER_NAME } from "../../trust/site-authority.ts";
import { type Pair, readPair } from "../certificates/rows.ts";
import type { HostRows } from "../host-rows.ts";

export interface DoorCertificate extends Pair {
  readonly id: string;
  /** All that it has. */
  readonly names: readonly string[];
  /** The names of the domains that it is shown for. */
  readonly shownFor: readonly string[];
}

export interface Handshakes {
  readonly certificates: readonly DoorCertificate[];
  /** Proxies in front whose X-Forwarded-For counts: prefixes. */
  readonly trust: readonly string[];
  /** What these get for a name without a certificate. Absent: an alert, as all others. */
  readonly placeholder?: Pair;
}

const PLACEHOLDER = "stand-in";

/**
 * A proxy that leads everything to HTTPS can only pass on the first challenge if the door shows it some certificate. It is stored, because
 * another one would reload the door.
 */
export async function placeholderOf(own: HostRows): Promise<Pair> {
  const known = readPair(own.get(PLACEHOLDER));
  if (known !== null) return known;
  const created = createPlaceholder();
  await own.change([{ key: PLACEHOLDER, before: own.get(PLACEHOLDER), after: { ...created } }]);
  return created;
}

/** Caddy's `load_pem`. */
export const loadedCertificates = ({ certificates, placeholder }: Handshakes): Json => [
  ...certificates.map(({ id, certificate, key }) => ({ certificate, key, tags: [id] })),
  ...(placeholder === undefined ? [] : [{ ...placeholder }]),
];

/** Caddy's `tls_connection_policies`, of which the first match counts. Only a user's own certificates can overlap with others. */
export function connectionPolicies({ certificates, trust, placeholder }: Handshakes): Json {
  const wide = certificates.filter(({ id, names }) => names.some((name) => name !== id || isWildcard(name)));
  const overlaps = (name: string, { names }: DoorCertificate): boolean => names.some((one) => covers(one, name) || covers(name, one));
  const chosen = certificates
    .flatMap(({ id, shownFor }) => shownFor.map((name) => ({ id, name })))
    .filter(({ id, name }) => wide.some((other) => other.id !== id && overlaps(name, other)))
    .sort((a, b) => Number(isWildcard(a.name)) - Number(isWildcard(b.name)));
  const forProxies = { match: { remote_ip: { ranges: [...trust] } }, default_sni: PLACEHOLDER_NAME, fallback_sni: PLACEHOLDER_NAME };
  return [
    ...chosen.map(({ id, name }) => ({ match: { sni: [name] }, certificate_selection: { any_tag: [id] } })),
    ...(placeholder === undefined || trust.length === 0 ? [] : [forProxies]),
    {},
  ];
}
