// The headers in which a door tells members and login services about a request. Visitors can neither set nor remove them.
import type { Json } from "../store/store.ts";
import type { Route } from "./routes.ts";

/** CGI and its heirs make the same variable of X-Real-Ip, X_Real_Ip and X.Real.Ip. */
function spellings(name: string): string[] {
  const at = name.indexOf("-");
  if (at < 0) return [name];
  return spellings(name.slice(at + 1)).flatMap((rest) => ["-", "_", "."].map((mark) => name.slice(0, at) + mark + rest));
}

/** Some frameworks and login services take the last five for the request's real name, path and method. */
const OF_PROXIES = [
  ...["Forwarded", "X-Forwarded*", "X-Real-Ip"],
  ...["X-Original-Url", "X-Original-Uri", "X-Original-Host", "X-Original-Method", "X-Rewrite-Url"],
];

/** This includes requests from proxies in `door.trust`, which pass on what they don't know. clients.ts has read X-Forwarded-For by now. */
export const UNFORGED: Route = { handle: [{ handler: "headers", request: { delete: OF_PROXIES.flatMap(spellings) } }] };

/** Members get exactly one address, so nothing that the client wrote before it can be taken for the client's. */
export const FORWARDED: Route = {
  "X-Forwarded-For": ["{http.vars.client_ip}"],
  "X-Real-Ip": ["{http.vars.client_ip}"],
  "X-Forwarded-Host": ["{http.request.hostport}"],
  "X-Forwarded-Proto": ["https"],
};

/** Those of Authelia and tinyauth, of oauth2-proxy, and of Authentik. */
export const IDENTITY = [
  ...["User", "Groups", "Email", "Name"].map((name) => `Remote-${name}`),
  ...["User", "Groups", "Email", "Preferred-Username"].map((name) => `X-Auth-Request-${name}`),
  ...["Username", "Groups", "Entitlements", "Email", "Name", "Uid", "Jwt"].map((name) => `X-Authentik-${name}`),
];

/** A proxy removes the headers that `Connection` names, including those that the door has set. */
export const ANONYMOUS: Json = {
  handler: "headers",
  request: {
    delete: ["Remote-*", "X-Auth-*", "X-Authentik-*"].flatMap(spellings),
    replace: { Connection: [{ search_regexp: "(?i)(?:remote|x-auth|x-authentik)-[^,]*", replace: "" }] },
  },
};
