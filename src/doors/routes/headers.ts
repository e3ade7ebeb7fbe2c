// The headers in which a door tells members and login services about a request. Visitors can neither set nor remove them.
import { PACKAGED_CADDY_PATH } from "../../base/paths.ts";
import type { Json } from "../../store/store.ts";
import { answer, type Route, subroute } from "../caddy-json.ts";
import { WITHOUT_PROXY } from "./clients.ts";

/** CGI and its heirs make the same variable of X-Real-Ip, X_Real_Ip and X.Real.Ip. */
export function spellings(name: string): string[] {
  const at = name.indexOf("-");
  if (at < 0) return [name];
  return spellings(name.slice(at + 1)).flatMap((rest) => ["-", "_", "."].map((mark) => name.slice(0, at) + mark + rest));
}

/** Some frameworks and login services take the last five for the request's real name, path and method. */
const OF_PROXIES = [
  ...["Forwarded", "X-Forwarded*", "X-Real-Ip"],
  ...["X-Original-Url", "X-Original-Uri", "X-Original-Host", "X-Original-Method", "X-Rewrite-Url"],
];

/** Those of Authelia and tinyauth, of oauth2-proxy, and of Authentik. */
export const IDENTITY = [
  ...["User", "Groups", "Email", "Name"].map((name) => `Remote-${name}`),
  ...["User", "Groups", "Email", "Preferred-Username"].map((name) => `X-Auth-Request-${name}`),
  ...["Username", "Groups", "Entitlements", "Email", "Name", "Uid", "Jwt"].map((name) => `X-Authentik-${name}`),
];

/** Apps take these for the visitor's user or address. A proxy in front may set them, but it only replaces the usual spelling. */
const OF_OTHER_PROXIES = [
  ...IDENTITY,
  ...["User", "Group", "Groups", "Email"].map((name) => `X-Remote-${name}`),
  ...["User", "Email", "Name", "Fullname", "Groups", "Role"].map((name) => `X-Webauth-${name}`),
  ...["Tailscale-User-Login", "Tailscale-User-Name", "Cf-Access-Authenticated-User-Email", "X-Goog-Authenticated-User-Email"],
  ...["Client-Ip", "X-Client-Ip", "X-Cluster-Client-Ip", "True-Client-Ip", "Cf-Connecting-Ip", "Fastly-Client-Ip", "Fly-Client-Ip"],
  ...["Forwarded-For", "X-Original-Forwarded-For", "X-Envoy-External-Address"],
];

const OTHER_SPELLINGS = [...OF_PROXIES, ...OF_OTHER_PROXIES].flatMap((name) => spellings(name.toLowerCase()).slice(1));

/** A trusted proxy that sets none of these headers says so with this one, instead of removing each. */
const UNTRUSTED = "Weft-Untrusted-Headers";

const removing = (names: readonly string[]): Json => ({ handler: "headers", request: { delete: names } });

/** Few requests have any of these headers, and Caddy looks for one faster than it removes one. */
const hasAnyOf = (names: readonly string[]): Route => ({ not: [{ header: Object.fromEntries(names.map((name) => [name, null])) }] });

const PATTERNS = OF_PROXIES.filter((name) => name.endsWith("*"));
const NAMES = OF_PROXIES.filter((name) => !name.endsWith("*"));

/** A proxy in `door.trust` passes on what it doesn't know, so it only keeps the second kind. clients.ts has read X-Forwarded-For by now. */
export const UNFORGED: readonly Route[] = [
  { handle: [removing(PATTERNS)] },
  {
    match: [hasAnyOf([...NAMES, ...OF_OTHER_PROXIES, UNTRUSTED])],
    handle: [
      subroute([{ match: [WITHOUT_PROXY, hasAnyOf([UNTRUSTED])], handle: [removing(OF_OTHER_PROXIES)] }]),
      removing([...NAMES, UNTRUSTED]),
    ],
  },
  // Only Weft's build of Caddy sets this variable, if no name has _ or . (packaging/caddy).
  { match: [{ vars: { plain_names: ["", "false"] } }], handle: [removing(OTHER_SPELLINGS)] },
];

/** Members get exactly one address, so nothing that the client wrote before it can be taken for the client's. */
export const FORWARDED: Route = {
  "X-Forwarded-For": ["{http.vars.client_ip}"],
  "X-Real-Ip": ["{http.vars.client_ip}"],
  "X-Forwarded-Host": ["{http.request.hostport}"],
  "X-Forwarded-Proto": ["{http.vars.scheme}"],
};

export const USER = "Remote-User";

/** Radicale reads the second. */
export const userHeaders = (value: string): Route => ({ [USER]: [value], "X-Remote-User": [value] });

/** An app's own credentials, such as Miniflux's API key. The app checks them, so they claim no user. */
const APP_TOKENS = ["X-Auth-Token", "X-Auth-Key"];

const WITHOUT_USERS: Json = {
  handler: "headers",
  request: {
    delete: ["Remote-*", "X-Remote-User", "X-Auth-*", "X-Authentik-*"].flatMap(spellings),
    // A proxy removes the headers that `Connection` names, including those that the door has set.
    replace: { Connection: [{ search_regexp: "(?i)(?:x-)?remote-[^,]*|(?:x-auth|x-authentik)-[^,]*", replace: "" }] },
  },
};

const saving = (name: string): Route => ({
  match: [{ header: { [name]: [] } }],
  handle: [{ handler: "vars", [name]: `{http.request.header.${name}}`, [`has-${name}`]: "yes" }],
});

const restoring = (name: string): Route => ({
  match: [{ vars: { [`has-${name}`]: ["yes"] } }],
  handle: [{ handler: "headers", request: { set: { [name]: [`{http.vars.${name}}`] } } }],
});

/** Removes the headers in which a visitor could claim to be a user. Caddy's patterns have no exceptions, so tokens are put back. */
export const ANONYMOUS: readonly Route[] = [...APP_TOKENS.map(saving), { handle: [WITHOUT_USERS] }, ...APP_TOKENS.map(restoring)];

/** For a Caddy that drops headers (caddy.ts). An S3 server may otherwise store an object without its metadata, and report success. */
export const LOST_SIGNED_HEADER: Route = {
  match: [{ header_regexp: { Authorization: { pattern: "SignedHeaders=[^,]*[_.]" } } }],
  handle: [
    answer(
      501,
      "This request has a signed header with _ or . in its name, which this server's Caddy removes. The operator can install the package " +
        `weft-caddy, and set door.caddy to ${PACKAGED_CADDY_PATH}.`,
    ),
  ],
};
