// Finds the labels with which Traefik protected a site. Weft doesn't apply them, so a converted project would be open to everyone.
import { hasAccess } from "../net/access.ts";
import type { Domain } from "../net/domain.ts";
import type { Labels } from "./labels.ts";

const DEFINITION = /^traefik\.http\.middlewares\.[\w-]+\.(?:basicauth|digestauth|forwardauth|ipallowlist|ipwhitelist)\b/i;
const USE = /^traefik\.http\.routers\.[\w-]+\.middlewares$/i;
/** Middlewares are often defined elsewhere, so only their names tell what they do. */
const PROTECTING = /auth|login|oidc|sso\b|keycloak|allowlist|whitelist|\b(?:lan|local|internal|private|vpn)(?:\b|only)/i;

/** Traefik itself may be behind the front door while its sites move. Its own labels are about its dashboard. */
const isTraefik = (labels: Labels): boolean =>
  labels["org.opencontainers.image.title"] === "Traefik" || Object.values(labels).includes("api@internal");

/** Returns such a label. Undefined: there is none. */
export function protectingLabel(labels: Labels): string | undefined {
  const protects = ([key, value]: [string, string]): boolean =>
    DEFINITION.test(key) || (USE.test(key) && PROTECTING.test(value.replaceAll("_", "-")));
  const key = Object.entries(labels).find(protects)?.[0];
  return key === undefined || isTraefik(labels) ? undefined : (DEFINITION.exec(key)?.[0] ?? key);
}

/** The domains for whose name no option says who may visit. */
export const undecided = (domains: readonly Domain[]): Domain[] =>
  domains.filter(({ name, redirect }) => redirect === null && !domains.some((one) => one.name === name && hasAccess(one)));
