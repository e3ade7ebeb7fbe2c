// Forward auth: the handlers that ask a login service about a request. A status of 2xx lets the request pass, with the visitor's identity.
// Any other answer goes to the visitor, such as a redirect to a login page.
import type { Json } from "../../store/store.ts";
import { answer, type Route, subroute, UNAVAILABLE } from "../caddy-json.ts";
import { FORWARDED, IDENTITY, USER, userHeaders } from "./headers.ts";
import type { Login } from "./rules.ts";

/** What the option `token` passes to members. oauth2-proxy puts the ID token into the first. */
const TOKENS = ["Authorization", "X-Auth-Request-Access-Token"];

const ORIGINAL_REQUEST: Route = {
  "X-Forwarded-Method": ["{http.request.method}"],
  "X-Forwarded-Uri": ["{http.request.uri}"],
};

/**
 * Login services may read the site's name from Host, so that stays. But then oauth2-proxy takes the site for its own, and without this
 * header only remembers the path to which it returns the visitor.
 */
const RETURN_URL: Route = { "X-Auth-Request-Redirect": ["{http.vars.scheme}://{http.request.hostport}{http.request.uri}"] };

/** Authelia doesn't need that, and by default refuses more than 4 kB of headers. A second copy of a long URL could exceed them. */
const AUTHELIA_PATHS = ["/api/authz/", "/api/verify"];

const answered = (name: string): string => `{http.reverse_proxy.header.${name}}`;
const ifAnswered = (name: string): Route[] => [{ not: [{ vars: { [answered(name)]: [""] } }] }];

/** Gives the member this header of the answer. */
function copyRoute(name: string): Route {
  const set = name === USER ? userHeaders(answered(name)) : { [name]: [answered(name)] };
  return { match: ifAnswered(name), handle: [{ handler: "headers", request: { set } }] };
}

/** A renewed session reaches the visitor, beside the member's own cookies. The member doesn't know of it, and may allow shared caches. */
const RENEWED_COOKIES: Route = {
  match: ifAnswered("Set-Cookie"),
  handle: [
    { handler: "copy_response_headers", include: ["Set-Cookie"] },
    { handler: "headers", response: { add: { "Cache-Control": ["private"] } } },
  ],
};

/** The visitor's own token goes even if the answer has none, so members can trust the header. */
const tokenRoute = (sites: readonly string[]): Route => ({
  match: [{ vars: { site: sites } }],
  handle: [{ handler: "headers", request: { delete: TOKENS } }, subroute(TOKENS.map(copyRoute))],
});

/** Returns the handlers for the requests that need this login. */
export function loginHandlers({ dial, path, wakeTimeoutMs, tokenSites }: Login): Json[] {
  if (dial === null) return [answer(503, UNAVAILABLE)];
  const isAuthelia = AUTHELIA_PATHS.some((start) => path.startsWith(start));
  const set = { ...FORWARDED, ...ORIGINAL_REQUEST, ...(!isAuthelia && RETURN_URL) };
  const admitted = [
    // Without a handler that always runs, Caddy would pass the answer on to the visitor.
    { handle: [{ handler: "vars" }] },
    RENEWED_COOKIES,
    ...IDENTITY.map(copyRoute),
    ...(tokenSites === undefined ? [] : [tokenRoute(tokenSites)]),
  ];
  return [
    {
      handler: "reverse_proxy",
      upstreams: [{ dial }],
      transport: {
        protocol: "http",
        // Up to 2.11.4, Caddy may dial a spare connection to the member instead, and then ask that (caddyserver/caddy#7859).
        keep_alive: { enabled: false },
        ...(wakeTimeoutMs !== undefined && { dial_timeout: `${wakeTimeoutMs}ms` }),
      },
      // The visitor's query would otherwise be taken for options of the check.
      rewrite: { method: "GET", uri: path.includes("?") ? path : `${path}?` },
      // A login service that supports WebSockets would otherwise open the visitor's itself.
      headers: { request: { set, delete: ["Connection", "Upgrade"] } },
      handle_response: [{ match: { status_code: [2] }, routes: admitted }],
    },
  ];
}
