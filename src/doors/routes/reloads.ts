// Makes a reload of Caddy lose no request. Caddy starts a second server for the new configuration, and then shuts the first one down. Go
// drops each connection of that one whose request hasn't arrived by then, as during a TLS handshake. So the old server has to get no new
// connections for a while before it ends:
//
//   the new server listens ─> the kernel gives it all new connections (native/src/network/reuse_port.rs)
//   the old one lingers    ─> it answers those that it has, and tells their clients to open new ones
//
// Caddy only lingers if one of the old server's addresses is missing in the new configuration. So each has a marker address of its own.
import { hash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { isNarrower } from "../../projects/access.ts";
import { passwordsOf } from "../../records/domains.ts";
import type { ServiceRecord } from "../../records/records.ts";
import type { Json } from "../../store/store.ts";
import { type Route, redirectTo } from "../caddy-json.ts";

/** Long enough for a TLS handshake from the other side of the earth. A reload returns after this time. */
export const LINGER = "1s";

/** A loopback address in the door's namespace, which follows from the rest of the configuration. */
export const markerOf = (config: Json): string => {
  const [a, b, c] = hash("sha256", JSON.stringify(config), "buffer");
  return `127.${(a! % 254) + 1}.${b}.${c}:80`;
};

const IS_LINGERING = { "{http.shutting_down}": ["true"] };

/** This also applies while another door takes over. HTTP/3 has no such header. */
export const LEAVING: Route = {
  match: [{ vars: IS_LINGERING, not: [{ protocol: "http/3" }] }],
  handle: [{ handler: "headers", response: { set: { Connection: ["close"] } } }],
};

/** An error route. A reload ends the wait for a member. No member has got such a request, so its client can send it again. */
export const INTERRUPTED: Route = {
  match: [{ vars: IS_LINGERING, expression: `{http.error.status_code} == 502 && {http.error.message}.startsWith("dial ")` }],
  handle: [redirectTo("{http.vars.scheme}://{http.request.hostport}{http.request.uri}", 307)],
};

/** Reports whether the service may now refuse a visitor that it admitted. The door's open connections to it must end then. */
export function admitsFewer(before: ServiceRecord, after: ServiceRecord): boolean {
  if (before === after) return false;
  const [old, now] = [Object.entries(passwordsOf(before)), passwordsOf(after)];
  const hasFewerUsers = Object.keys(now).length > 0 && (old.length === 0 || old.some(([user, hash]) => now[user] !== hash));
  const hasOtherLogin = after.auth !== undefined && !isDeepStrictEqual(before.auth, after.auth);
  return hasFewerUsers || hasOtherLogin || isNarrower(before.domains ?? [], after.domains ?? []);
}
