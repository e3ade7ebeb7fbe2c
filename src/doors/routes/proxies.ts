// The last routes of a door, which pass requests to members. Sites share them, unless they have buckets (upstreams.ts).
//
// A request that may be repeated first tries a kept connection (kept.ts). Any other gets a new connection, so the engine balances it, and
// it can't fail because the member has just closed an idle one. Only a failed dial is retried then, and only while upstreams.ts expects a
// member.
import { domainText, isWildcard } from "../../net/domain.ts";
import { matches, type Route, type SharedRoutes, subroute } from "../caddy-json.ts";
import { FORWARDED } from "./headers.ts";
import { KEEP_ALIVE, keptBucketRoute, keptRoutes, REPEATABLE, readingKeptFile } from "./kept.ts";
import { BARE_REQUEST, BARE_RESPONSE, preflightsAt } from "./preflights.ts";
import type { Site } from "./sites.ts";
import { hashedStateText, hasStateFile } from "./state-files.ts";
import { bucketFiles, HOLD_MS, heldFile, OLD_CADDY_FILE, splitDial } from "./upstreams.ts";

const DIAL_MS = 3000;
/** The engine refuses a client of a sleeping service up to a quarter of a second before its time is up. It mustn't wait a second time. */
const WAKE_MARGIN_MS = 500;

/** What differs between the ways to speak with members. */
const PROTOCOLS: Readonly<Record<Site["protocol"], { readonly transport?: Route; readonly headers?: Route }>> = {
  http: {},
  h2c: { transport: { versions: ["h2c"] } },
  // Such members have certificates that they made themselves, so any is accepted: the VIP says who they are, as without TLS.
  // From 2.11 on, Caddy would send the VIP as Host.
  https: {
    transport: { tls: { insecure_skip_verify: true, server_name: "{http.request.host}" } },
    headers: { Host: ["{http.request.hostport}"] },
  },
};

const IS_HELD: Route = hasStateFile(heldFile("{http.vars.dial}"));

/**
 * After a failed dial, an old Caddy closes the request's body, so that the next attempt fails (caddyserver/caddy#7546). This placeholder
 * moves a body of less than 100 kB into memory, where it survives that. It must be among the first routes: it changes the original request,
 * and the routes after a login service get a copy.
 */
export const KEPT_BODIES: Route = {
  match: [{ header_regexp: { "Content-Length": { pattern: "^[1-9]\\d{0,4}$" } } }],
  handle: [subroute([{ match: [hasStateFile(OLD_CADDY_FILE)], handle: [{ handler: "vars", body: "{http.request.body}" }] }])],
};

type Kind = Pick<Site, "protocol" | "wakeTimeoutMs">;

function proxy({ protocol, wakeTimeoutMs }: Kind, isKept: boolean): Route {
  const { transport, headers } = PROTOCOLS[protocol];
  return {
    handler: "reverse_proxy",
    upstreams: [{ dial: isKept ? "{http.vars.kept}" : "{http.vars.dial}" }],
    transport: {
      protocol: "http",
      dial_timeout: `${(isKept ? undefined : wakeTimeoutMs) ?? DIAL_MS}ms`,
      keep_alive: isKept ? KEEP_ALIVE : { enabled: false },
      // Go would otherwise ask members for gzip, and decompress their answers.
      compression: false,
      // A member can refuse an upload before the client sends it.
      expect_continue_timeout: "1s",
      ...transport,
    },
    headers: { request: { set: { ...FORWARDED, ...headers } } },
    // Caddy sends an answer without a length as it comes. One with a length would wait for a full buffer.
    flush_interval: "100ms",
    // A reload would otherwise end all WebSockets. door.ts ends those that a new restriction may forbid.
    stream_close_delay: "3650d",
  };
}

/** Without `retry_match`, Caddy would also repeat a GET that has reached a member. No request has a method from an empty list. */
const retries = ({ wakeTimeoutMs }: Kind): Route => ({
  try_duration: `${wakeTimeoutMs === undefined ? HOLD_MS : Math.max(1, wakeTimeoutMs - WAKE_MARGIN_MS)}ms`,
  try_interval: "250ms",
  retry_match: [{ method: [] }],
});

/** `more`: further fields of the proxy. */
const vipRoutes = (kind: Kind, more: Route = {}): Route[] => [
  { match: [IS_HELD], handle: [{ ...proxy(kind, false), ...more, load_balancing: retries(kind) }] },
  { handle: [{ ...proxy(kind, false), ...more }] },
];

/** For a site at which preflights have passed a password or login. It must come before the site's other proxies. */
export const preflightRoute = (site: Site): Route => ({
  match: [preflightsAt([domainText(site)])],
  handle: [...BARE_REQUEST, subroute(vipRoutes(site, BARE_RESPONSE))],
});

/** Caddy hashes the visitor's address with each upstream's text. So that has no port, and a visitor gets one member at all ports. */
const bucketProxy = (site: Site, isKept: boolean): Route => ({
  ...proxy(site, isKept),
  upstreams: bucketFiles(site.service).map((name) => ({ dial: `${hashedStateText(name)}:{http.vars.member_port}` })),
  load_balancing: { ...(!isKept && retries(site)), selection_policy: { policy: site.hasAffinity ? "client_ip_hash" : "random" } },
});

/**
 * An error route. A server that stops, such as gunicorn, also resets the new connections in its listen queue. Their requests go on to the
 * next route. Other errors stay.
 */
const UNLESS_CLOSED: Route = {
  match: [{ expression: `!${matches("http.error.message", "(EOF|reset by peer|broken pipe|closed idle connection)$")}` }],
  handle: [{ handler: "error", status_code: "{http.error.status_code}", error: "{http.error.message}" }],
};

/** The routes for a site that has a `dial`. `keeps`: the setting `door.keepConnections`. */
export function proxyRoutes(site: Site, shared: SharedRoutes, keeps: boolean): Route[] {
  const { name, service, protocol, wakeTimeoutMs, hasAffinity } = site;
  const dial = site.dial!;
  // A TLS connection belongs to the name in its handshake. A server that `to` names has no state file, and can't be drained anyway.
  const pool = protocol === "https" ? `${protocol} ${name}` : protocol;
  const isKept = keeps && !(protocol === "https" && isWildcard(name));
  const hasBuckets = hasAffinity || (protocol === "h2c" && site.to === undefined);
  const buckets = (): Route[] => [
    { match: [{ ...IS_HELD, not: [{ not: [hasStateFile(bucketFiles(service).at(-1)!)] }] }], handle: [bucketProxy(site, false)] },
  ];
  const anew: Route[] = [
    ...(hasBuckets ? [{ handle: [shared.invoke(`buckets ${service} ${protocol}`, buckets)] }] : []),
    { handle: [shared.invoke(`vip ${protocol} ${wakeTimeoutMs}`, () => vipRoutes(site))] },
  ];
  const kept = (): Route[] => [
    site.to === undefined ? readingKeptFile(dial) : { handler: "vars", kept: dial },
    ...(hasAffinity ? [shared.invoke(`kept buckets ${service} ${pool}`, () => [keptBucketRoute(bucketProxy(site, true))])] : []),
    shared.invoke(`kept ${pool}`, () => keptRoutes(proxy(site, true))),
    { ...subroute(anew), errors: { routes: [{ handle: [shared.invoke("unless closed", () => [UNLESS_CLOSED])] }] } },
  ];
  return [
    ...(hasBuckets ? [{ handle: [{ handler: "vars", member_port: String(splitDial(dial).port) }] }] : []),
    ...(isKept ? [{ match: [REPEATABLE], handle: kept() }] : []),
    ...anew,
  ];
}
