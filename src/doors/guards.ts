// `--password` and `--auth` as routes of a door. Both tell members who the visitor is, in headers that visitors can't set themselves.
import type { Json } from "../store/store.ts";
import type { Guard } from "./sites.ts";

export type Route = { readonly [key: string]: Json };

/** Those of Authelia and tinyauth, and of oauth2-proxy. */
const IDENTITY = [
  ...["User", "Groups", "Email", "Name"].map((name) => `Remote-${name}`),
  ...["User", "Groups", "Email", "Preferred-Username"].map((name) => `X-Auth-Request-${name}`),
];

/** CGI and its heirs make the same variable of Remote_User and Remote-User. */
const ANONYMOUS = { handler: "headers", request: { delete: ["Remote-*", "Remote_*", "X-Auth-*", "X-Auth_*", "X_Auth*"] } };

export const answer = (status: number, body: string): Json => ({ handler: "static_response", status_code: status, body: `${body}\n` });

/** `forwarded`: the headers that say where a request comes from. */
export const guardRoute = ({ service, passwords, auth }: Guard, forwarded: Route): Route => ({
  match: [{ vars: { service: [service] } }],
  handle: [ANONYMOUS, ...passwordHandlers(service, passwords), ...(auth === null ? [] : authHandlers(auth, forwarded))],
});

function passwordHandlers(realm: string, passwords: Guard["passwords"]): Json[] {
  const accounts = Object.entries(passwords).map(([username, password]) => ({ username, password }));
  if (accounts.length === 0) return [];
  return [
    // Without the cache, each request would cost a run of bcrypt.
    { handler: "authentication", providers: { http_basic: { realm, accounts, hash: { algorithm: "bcrypt" }, hash_cache: {} } } },
    { handler: "headers", request: { delete: ["Authorization"], set: { "Remote-User": ["{http.auth.user.id}"] } } },
  ];
}

/** A status of 2xx lets the request pass. Any other answer goes to the visitor, such as a redirect to a login page. */
function authHandlers({ service, dial, path, wakeTimeoutMs }: NonNullable<Guard["auth"]>, forwarded: Route): Json[] {
  if (dial === null) return [answer(503, `${service} doesn't exist, so nobody is let in`)];
  const copy = (name: string): Route => {
    const value = `{http.reverse_proxy.header.${name}}`;
    return { match: [{ not: [{ vars: { [value]: [""] } }] }], handle: [{ handler: "headers", request: { set: { [name]: [value] } } }] };
  };
  const original = { "X-Forwarded-Method": ["{http.request.method}"], "X-Forwarded-Uri": ["{http.request.uri}"] };
  return [
    { handler: "vars", callee: service },
    {
      handler: "reverse_proxy",
      upstreams: [{ dial }],
      ...(wakeTimeoutMs !== undefined && { transport: { protocol: "http", dial_timeout: `${wakeTimeoutMs}ms` } }),
      // The visitor's query would otherwise be taken for options of the check.
      rewrite: { method: "GET", uri: path.includes("?") ? path : `${path}?` },
      headers: { request: { set: { ...forwarded, ...original } } },
      handle_response: [{ match: { status_code: [2] }, routes: [{ handle: [{ handler: "vars" }] }, ...IDENTITY.map(copy)] }],
    },
    { handler: "vars", callee: "{http.vars.service}" },
  ];
}
