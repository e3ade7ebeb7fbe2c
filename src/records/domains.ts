// What follows from the domains of services.
import { alreadyExists, exhausted, type WeftError } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import { RESTRICTIONS, type Restriction } from "../net/access.ts";
import {
  DOMAINS_MAX,
  type Domain,
  domainText,
  isSamePlace,
  isWildcard,
  leadsToMembers,
  restrictedBy,
  tooManyDomains,
} from "../net/domain.ts";
import type { ForwardAuth, HealthCheck, ServiceRecord } from "./records.ts";

export const HTTP_PORT = 80;
export const HTTPS_PORT = 443;

/** The members' port for HTTP, unless a domain names one: that of the health check, or else the only published one. */
export function httpPort({ health, ports }: Pick<ServiceRecord, "health" | "ports">, otherwise: number = HTTP_PORT): number {
  if (health?.protocol === "http") return health.port;
  const published = new Set(ports.flatMap(({ protocol, port, count }) => (protocol === "tcp" ? [port, port + count - 1] : [])));
  return published.size === 1 ? [...published][0]! : otherwise;
}

export const portOf = (service: Pick<ServiceRecord, "health" | "ports">, { port, protocol }: Domain): number =>
  port ?? httpPort(service, protocol === "https" ? HTTPS_PORT : HTTP_PORT);

/** A health check, with what makes its request look like one from the door. */
export interface MemberCheck extends HealthCheck {
  /** Absent: the service has no domain. */
  readonly site?: { readonly name: string; readonly isTls: boolean };
}

/** Of several domains, one at the check's port counts first, then one with its path, and a wildcard last. */
export function memberCheck(service: Pick<ServiceRecord, "health" | "ports" | "domains">): MemberCheck | null {
  const { health, domains = [] } = service;
  if (health?.protocol !== "http") return health;
  const isAtPort = (domain: Domain): boolean => portOf(service, domain) === health.port;
  const rank = (domain: Domain): number =>
    4 * Number(isAtPort(domain)) + 2 * Number(`${health.path}/`.startsWith(`${domain.path}/`)) + Number(!isWildcard(domain.name));
  const [best] = domains.filter(leadsToMembers).sort((a, b) => rank(b) - rank(a));
  if (best === undefined) return health;
  return { ...health, site: { name: best.name.replace("*", "www"), isTls: isAtPort(best) && best.protocol === "https" } };
}

export const hasDomains = ({ domains = [] }: Pick<ServiceRecord, "domains">): boolean => domains.length > 0;

/** Reports whether a host's own service and one of the cluster belong to projects with the same name. Each then keeps its domains. */
export const isNamesake = (own: Pick<ServiceRecord, "cluster" | "project">, other: Pick<ServiceRecord, "cluster" | "project">): boolean =>
  !own.cluster && other.cluster && own.project !== undefined && own.project === other.project;

/** Reports whether a separate copy and the cluster's project both have a domain with this name. */
export function isOfNamesakes(services: readonly ServiceRecord[], name: string): boolean {
  const named = services.filter(({ domains = [] }) => domains.some((domain) => domain.name === name));
  return named.some((own) => named.some((other) => isNamesake(own, other)));
}

/** Returns the error if the service has a new domain that leads to another one, or that is one too many. */
export function takenDomain(before: ServiceRecord | null, after: ServiceRecord, all: Iterable<ServiceRecord>): WeftError | undefined {
  const [own, others] = [after.domains ?? [], [...all].filter(({ id }) => id !== after.id)];
  const count = others.reduce((sum, { domains = [] }) => sum + domains.length, own.length);
  if (count > DOMAINS_MAX && own.length > (before?.domains?.length ?? 0))
    return exhausted(tooManyDomains(`that would make ${count} domains`));
  const added = own.filter((domain) => !before?.domains?.some((one) => isSamePlace(one, domain)));
  if (added.length === 0) return undefined;
  for (const { name, domains = [] } of others.filter((other) => !isNamesake(after, other))) {
    const taken = added.find((domain) => domains.some((one) => isSamePlace(one, domain)));
    if (taken === undefined) continue;
    const text = domainText(taken);
    return alreadyExists(
      `${text} already routes to service ${name}: add a path, or run \`weft service update --domain-rm ${text} ${name}\` first`,
    );
  }
  return undefined;
}

/** The passwords for all domains of the service: bcrypt hashes, by user. */
export const passwordsOf = ({ passwords = {} }: Pick<ServiceRecord, "passwords">): Readonly<Record<string, string>> => passwords;

export const hasPasswords = (service: Pick<ServiceRecord, "passwords">): boolean => Object.keys(passwordsOf(service)).length > 0;

/** Reports whether the service has `--password` or `--auth`. The options of its domains don't count: they go wherever the domain goes. */
export const isGuarded = (service: ServiceRecord): boolean => hasPasswords(service) || service.auth !== undefined;

/** The services that decide on its visitors' logins. */
export const loginsOf = ({ auth, domains = [] }: Pick<ServiceRecord, "auth" | "domains">): ForwardAuth[] =>
  [auth, ...domains.map(({ login }) => login)].filter((one) => one !== undefined);

/** The kinds of restriction that visitors of the domain have to pass. */
export const restrictionsOf = (service: ServiceRecord, domain: Domain): Restriction[] =>
  RESTRICTIONS.filter(
    (kind) =>
      restrictedBy(service.domains ?? [], domain, kind) !== undefined ||
      (kind === "passwords" && hasPasswords(service)) ||
      (kind === "auth" && service.auth !== undefined),
  );

/** The first match counts: exact names before wildcards, longer paths before shorter ones. */
export const byPrecedence = (a: Pick<Domain, "name" | "path">, b: Pick<Domain, "name" | "path">): number =>
  Number(isWildcard(a.name)) - Number(isWildcard(b.name)) || b.path.length - a.path.length || compareText(a.name + a.path, b.name + b.path);

/** The members' ports that the service's domains lead to. */
export const domainPorts = (service: ServiceRecord): number[] => [
  ...new Set((service.domains ?? []).flatMap((domain) => (leadsToMembers(domain) ? portOf(service, domain) : []))),
];

/** The members that a request may reach: those that serve, or else those that sleep. */
export function reachedAmong<Member extends { readonly state: string; readonly weight: number }>(members: readonly Member[]): Member[] {
  const weighted = members.filter(({ weight }) => weight > 0);
  const wanted = weighted.some(({ state }) => state === "serving") ? "serving" : "asleep";
  return weighted.filter(({ state }) => state === wanted);
}
