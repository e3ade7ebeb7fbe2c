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

/**
 * oauth2-proxy's check of groups or addresses. It only answers 401 without a session, and expects the proxy to call /oauth2/start. The path
 * / would lead to the login by itself, but ignores these parameters before version 7.13.
 */
const RESTRICTED_CHECK = /^\/oauth2\/auth\?(?:.*&)?allowed_(?:groups|emails|email_domains)=/;

/** Programs can't follow a login. oauth2-proxy knows them by the first header. */
const FROM_PROGRAM: Route[] = [{ header: { Accept: ["*application/json*"] } }, { header: { Authorization: ["*"] } }];

/** Returns the handler that sends a request without its body to this path of the login service. */
function askLogin({ dial, wakeTimeoutMs }: Login, path: string): Route {
  const isAuthelia = AUTHELIA_PATHS.some((start) => path.startsWith(start));
  const set = { ...FORWARDED, ...ORIGINAL_REQUEST, ...(!isAuthelia && RETURN_URL) };
  return {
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
  };
}

/** Each route has to answer the visitor. Otherwise Caddy would pass the request on to the member. */
const startLogin = (login: Login): Route => ({
  match: { status_code: [401] },
  routes: [{ match: FROM_PROGRAM, handle: [{ handler: "copy_response" }] }, { handle: [askLogin(login, "/oauth2/start")] }],
});

/** Returns the handlers for the requests that need this login. */
export function loginHandlers(login: Login): Json[] {
  const { dial, path, tokenSites } = login;
  if (dial === null) return [answer(503, UNAVAILABLE)];
  const admitted = [
    // Without a handler that always runs, Caddy would pass the answer on to the visitor.
    { handle: [{ handler: "vars" }] },
    RENEWED_COOKIES,
    ...IDENTITY.map(copyRoute),
    ...(tokenSites === undefined ? [] : [tokenRoute(tokenSites)]),
  ];
  const answers = [{ match: { status_code: [2] }, routes: admitted }, ...(RESTRICTED_CHECK.test(path) ? [startLogin(login)] : [])];
  return [{ ...askLogin(login, path), handle_response: answers }];
}
