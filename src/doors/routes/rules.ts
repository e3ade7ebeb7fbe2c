// Which restrictions apply to which requests of a service: its `--password` and `--auth`, and the options of its domains. Those may
// come from another service (src/records/inheritance.ts), and then keep their realm, so that browsers only ask once.
//
// A restricted path usually leads to the same server as the rest of its name, and servers read paths more loosely than the door does. So
// the restriction also applies to the requests of other sites, of any service, that a server may take for that path (ambiguous.ts).
import { RESTRICTIONS, type Restriction } from "../../net/access.ts";
import { covers, type Domain, domainsAround, domainText, isWithin, restrictedBy } from "../../net/domain.ts";
import { hasPasswords, passwordsOf } from "../../records/domains.ts";
import type { GuardedDomain } from "../../records/inheritance.ts";
import type { ForwardAuth, ServiceDomain, ServiceRecord } from "../../records/records.ts";
import type { Route } from "../caddy-json.ts";
import { anySpellingOf } from "./ambiguous.ts";
import { preflightsAt } from "./preflights.ts";

/** The service that is asked about each request. Without a `dial`, no request passes. */
export interface Login {
  readonly dial: string | null;
  readonly path: string;
  readonly wakeTimeoutMs?: number;
  /** The sites whose members get its token, by `domainText`. Absent: none. */
  readonly tokenSites?: readonly string[];
}

/** One restriction. It has one of the optional fields. */
export interface Rule {
  /** Caddy's matchers for its requests, which have noted their `service` and their `site`. One has to match. */
  readonly match: readonly Route[];
  readonly from?: readonly string[];
  /** Browsers keep a password for each realm. */
  readonly passwords?: { readonly realm: string; readonly hashes: Readonly<Record<string, string>> };
  readonly login?: Login;
}

export interface Rules {
  readonly rules: readonly Rule[];
  /** The sites at which a restriction depends on how a path is read, by `domainText`. */
  readonly divided: readonly string[];
  /** The sites at which preflights pass a password or login. */
  readonly preflightSites: readonly string[];
}

/** It says nothing about the service. */
const REALM = "restricted";

/** Reports whether the site gets other spellings of the domain's path. */
export const isBeside = (site: Place, domain: Place): boolean => covers(site.name, domain.name) && !isWithin(site.path, domain.path);

/** A matcher for the requests of these sites that a server may take for the domain's. */
export const loosely = (sites: readonly Place[], { name, path }: Place): Route => ({
  vars: { site: sites.map(domainText) },
  host: [name],
  path_regexp: { pattern: anySpellingOf(path) },
});

type Place = Pick<Domain, "name" | "path">;
type Check = Omit<Rule, "match">;
export type LoginOf = (service: ServiceRecord, auth: ForwardAuth) => Login;

const serviceChecks = (service: ServiceRecord, loginOf: LoginOf): Check[] => [
  ...(hasPasswords(service) ? [{ passwords: { realm: REALM, hashes: passwordsOf(service) } }] : []),
  ...(service.auth === undefined ? [] : [{ login: loginOf(service, service.auth) }]),
];

function domainCheck(service: ServiceRecord, domain: ServiceDomain, kind: Restriction, loginOf: LoginOf): Check {
  if (kind === "from") return { from: domain.from! };
  if (kind === "passwords") return { passwords: { realm: `${REALM}${encodeURI(domain.path)}`, hashes: domain.passwords! } };
  return { login: domain.login === undefined ? { dial: null, path: "/" } : loginOf(service, domain.login) };
}

/** The domains that say what this one's restriction checks. */
const sourcesOf = (domain: GuardedDomain, kind: Restriction): readonly ServiceDomain[] => domain.inherited?.[kind] ?? [domain];

type Switch = "passesToken" | "passesPreflights";

/** `token` and `preflight` count for a restriction if they are on its domain, or on a path between that and the site. */
const hasSwitch = (domains: readonly Domain[], site: Domain, option: Switch, source?: Domain): boolean =>
  source?.[option] === true || domainsAround(domains, site).some((one) => one[option] && isWithin(one.path, source?.path ?? ""));

/** `all`: the services at the same door. Each has only those of its domains that can get the requests for one name. */
export function rulesOf(service: ServiceRecord, all: readonly ServiceRecord[], loginOf: LoginOf): Rules {
  const { name, domains = [] } = service;
  const divided = new Set<string>();
  const preflightSites = new Set<string>();
  /** `source`: the domain that has the restriction. Absent: the service has it. */
  const ownRule = (check: Check, match: Route, sites: readonly Domain[], source?: Domain): Rule => {
    const having = (option: Switch): string[] => sites.filter((site) => hasSwitch(domains, site, option, source)).map(domainText);
    const exempt = check.from === undefined ? having("passesPreflights") : [];
    const tokenSites = having("passesToken");
    for (const site of exempt) preflightSites.add(site);
    return {
      match: [exempt.length === 0 ? match : { ...match, not: [preflightsAt(exempt)] }],
      ...check,
      ...(check.login && tokenSites.length > 0 && { login: { ...check.login, tokenSites } }),
    };
  };
  const rules = serviceChecks(service, loginOf).map((check) => ownRule(check, { vars: { service: [name] } }, domains));
  const spellings = (beside: readonly Domain[], domain: Domain): Route[] => {
    for (const site of beside) divided.add(domainText(site));
    return beside.length === 0 ? [] : [loosely(beside, domain)];
  };
  for (const domain of domains) {
    for (const kind of RESTRICTIONS.filter((one) => domain[one] !== undefined)) {
      const sites = domains.filter((one) => restrictedBy(domains, one, kind) === domain);
      // A name of its own also gets the requests for a wildcard's path.
      const inherits = ({ name, path }: Domain): boolean =>
        !isWithin(path, domain.path) && restrictedBy(domains, { name, path: domain.path }, kind) === domain;
      const beside = domains.filter((one) => isBeside(one, domain) || inherits(one));
      for (const source of sourcesOf(domain, kind)) {
        const rule = ownRule(domainCheck(service, source, kind, loginOf), { vars: { site: sites.map(domainText) } }, sites, source);
        rules.push({ ...rule, match: [...rule.match, ...spellings(beside, domain)] });
      }
    }
  }
  for (const other of all.filter(({ id }) => id !== service.id)) {
    for (const domain of other.domains?.filter(({ path, redirect }) => path !== "" && redirect === null) ?? []) {
      const beside = domains.filter((one) => isBeside(one, domain));
      if (beside.length === 0) continue;
      const ofDomain = RESTRICTIONS.flatMap((kind) => {
        const source = restrictedBy(other.domains!, domain, kind);
        return source === undefined ? [] : sourcesOf(source, kind).map((one) => domainCheck(other, one, kind, loginOf));
      });
      for (const check of [...serviceChecks(other, loginOf), ...ofDomain]) rules.push({ match: spellings(beside, domain), ...check });
    }
  }
  return { rules, divided: [...divided], preflightSites: [...preflightSites] };
}
