// Finds the labels with which Traefik or another proxy protected a site. Weft doesn't apply them, so a converted project would be open to
// everyone.
import { hasAccess } from "../net/access.ts";
import { type Domain, domainsAround } from "../net/domain.ts";
import type { Labels } from "./labels.ts";

const DEFINITION = /^traefik\.http\.middlewares\.[\w-]+\.(?:basicauth|digestauth|forwardauth|ipallowlist|ipwhitelist|plugin)\b/i;
const ROUTER = /^traefik\.http\.routers\.[\w-]+\.(middlewares|rule|tls\.options)$/i;
const NARROW_RULE = /\b(?:ClientIP|Header|Method|Query)\w*\(|!/i;
/** These match a middleware's type. If it is defined elsewhere, only its name tells what it does. */
const PROTECTING = /auth|login|oidc|sso\b|keycloak|allowlist|whitelist|\b(?:lan|local|internal|private|vpn)(?:\b|only)/i;
const HARMLESS = /header|hsts|cors|redirect|https|compress|gzip|prefix|replacepath|rate-?limit|inflight|retry|buffer|errors/i;

/** Of Traefik 1, caddy-docker-proxy and nginx-proxy. They match the key, a space and the value. What Caddy imports is unknown. */
const OTHERS = [
  /^traefik\.(?:[\w-]+\.)?frontend\.(?:auth|whitelist)/i,
  /^caddy\w*\.[^\n]*?(?<![a-z])(?:basic_?auth|forward_auth|client_auth|authorize|(?:remote|client)_ip|import)(?![a-z])/i,
  /^com\.github\.nginx-proxy\.nginx-proxy\.ssl_verify_client (?!off)/i,
];

/** An unknown middleware may protect. */
function isHarmless(labels: Labels, middleware: string): boolean {
  const start = `traefik.http.middlewares.${middleware.replace(/@docker$/, "")}.`;
  const definition = Object.keys(labels).find((key) => key.startsWith(start));
  const what = definition?.split(".")[4] ?? middleware.replaceAll("_", "-");
  return HARMLESS.test(what) && !PROTECTING.test(what);
}

function protects(labels: Labels, key: string): boolean {
  const [field, value] = [ROUTER.exec(key)?.[1]?.toLowerCase(), labels[key]!];
  if (field === "middlewares") return (value.match(/[^\s,]+/g) ?? []).some((one) => !isHarmless(labels, one));
  if (field === "rule") return NARROW_RULE.test(value);
  if (OTHERS.some((pattern) => pattern.test(`${key} ${value}`))) return true;
  // TLS options may ask for a client certificate.
  return field === "tls.options" ? value !== "default" : DEFINITION.test(key);
}

/** Reports whether the container is Traefik itself. Its middlewares may be in files or on other containers, so any site may have one. */
export const isTraefik = (labels: Labels): boolean =>
  labels["org.opencontainers.image.title"] === "Traefik" || Object.values(labels).includes("api@internal");

/** Why Traefik protects no site behind the front door. Without an `ipStrategy`, its middlewares only look at the TCP peer. */
export const HIDDEN_FROM_TRAEFIK =
  "Traefik sees the front door's private address for every visitor, which an ipallowlist of private ranges admits";

/** Returns such a label. Undefined: there is none. */
export function protectingLabel(labels: Labels): string | undefined {
  const key = Object.keys(labels).find((one) => protects(labels, one));
  return key === undefined ? undefined : (DEFINITION.exec(key)?.[0] ?? /^[\w.@-]{0,120}/.exec(key)![0]);
}

/** The domains for which no option says who may visit. */
export const undecided = (domains: readonly Domain[]): Domain[] =>
  domains.filter((domain) => domain.redirect === null && !domainsAround(domains, domain).some(hasAccess));
