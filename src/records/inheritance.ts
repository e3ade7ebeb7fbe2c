// Protects a service's paths below another service's restricted site, and its names under another service's restricted wildcard.
//
//   in the same project     it inherits each kind of restriction that it doesn't set itself, unless it is `public`
//   in another project      it is closed until it has a restriction or `public`
//   the site's login        it only inherits `from=`, because visitors reach it before they have logged in
//
// Nothing of this is stored. The result is a copy of the service whose domains have the inherited restrictions as their own, so all
// functions that read a service's restrictions work with it.
import { RESTRICTIONS, type Restriction } from "../net/access.ts";
import { covering, type Domain, domainsAround, domainsOver, isPlainAt, isSamePlace, isWithin, restrictedBy } from "../net/domain.ts";
import { hasPasswords, isGuarded, isNamesake, loginsOf, passwordsOf, restrictionsOf } from "./domains.ts";
import type { ServiceDomain, ServiceRecord } from "./records.ts";

type NameAndPath = Pick<Domain, "name" | "path">;
type Owner = Pick<ServiceRecord, "name" | "cluster" | "project" | "composeName">;

/** A site whose labels ask for restrictions that no service has yet, or that can't be read. */
export interface UnsettledSite extends NameAndPath {
  readonly owner: Owner;
  readonly kinds: readonly Restriction[];
  /** What is the matter with it, and the remedy: "its container hasn't started: ..." */
  readonly reason: string;
  /** Whether the label may be an image's, which mustn't close another project's site. */
  readonly isDoubtful?: boolean;
}

/** A domain of a service, or else an unsettled site. */
interface Site extends NameAndPath, Partial<Pick<UnsettledSite, "reason" | "isDoubtful">> {
  readonly owner: Owner;
  /** Those that it sets itself, or that its service has for all domains. */
  readonly kinds: readonly Restriction[];
  readonly isPublic?: true;
  readonly service?: ServiceRecord;
}

/** Everything that a service may inherit from. `sitesAround` creates it. */
export type SitesAround = readonly Site[];

/** A place that lacks the restriction of a site above it. */
export interface Gap {
  /** It may be a path of a wildcard, which the service gets through a name of its own. */
  readonly domain: ServiceDomain;
  readonly site: Pick<Site, "name" | "path" | "owner" | "service" | "reason">;
  readonly isInProject: boolean;
}

export interface GuardedDomain extends ServiceDomain {
  /** For each inherited kind, the domains that it comes from. A service's `--password` or `--auth` is one of them, without a path. */
  readonly inherited?: Readonly<Partial<Record<Restriction, readonly ServiceDomain[]>>>;
  /** Set if it is closed for this reason. */
  readonly gap?: Gap;
}

export interface GuardedService extends ServiceRecord {
  readonly domains?: readonly GuardedDomain[];
}

const serviceKinds = (service: ServiceRecord): Restriction[] =>
  RESTRICTIONS.filter((kind) => (kind === "passwords" && hasPasswords(service)) || (kind === "auth" && service.auth !== undefined));

/** `services`: also those that projects keep while they have no container. At the same place, an unsettled site counts first. */
export function sitesAround(services: readonly ServiceRecord[], unsettled: readonly UnsettledSite[] = []): SitesAround {
  const served = services.flatMap((service) => {
    const ofService = serviceKinds(service);
    return (service.domains ?? []).map((domain): Site => {
      const { name, path, redirect, isPublic } = domain;
      // No password or login comes before a redirect.
      const kinds = RESTRICTIONS.filter((kind) => domain[kind] !== undefined || (redirect === null && ofService.includes(kind)));
      return { name, path, owner: service, service, kinds, ...(isPublic && { isPublic }) };
    });
  });
  return [...unsettled, ...served];
}

/** A host's own project is another one than the cluster's of the same name. */
const isInProject = (service: ServiceRecord, { owner, service: other }: Site): boolean =>
  other?.id === service.id || (service.project !== undefined && owner.project === service.project && owner.cluster === service.cluster);

/** The nearest site that `restricts` the place, by the rules for one service's domains. Of two at the same place, the first counts. */
function nearest(sites: readonly Site[], place: NameAndPath, restricts: (site: Site) => boolean): Site | undefined {
  const marked = sites.map((site) => ({ ...site, site, ...(restricts(site) && { from: [] }) }));
  return restrictedBy(marked, place, "from")?.site;
}

/** The sites that count for this place of the service, those of its project first. */
function sitesOver(service: ServiceRecord, place: NameAndPath, around: SitesAround): Site[] {
  const over = domainsOver(around, place);
  const isServedHere = (site: Site): boolean => service.domains!.some((one) => isSamePlace(one, site));
  const counted = over.filter((site) => {
    if (site.service?.id === service.id) return true;
    // Other rules close a service whose own labels are unsettled. And a place belongs to one service, even if a namesake has it too.
    if (isServedHere(site) || (site.isDoubtful && !isInProject(service, site))) return false;
    const hidesIt = (one: Site): boolean => one.service !== undefined && isSamePlace(one, site) && isNamesake(one.owner, site.owner);
    return service.cluster || !over.some(hidesIt);
  });
  return counted.sort((a, b) => Number(isInProject(service, b)) - Number(isInProject(service, a)));
}

/** Reports whether the service decides on the logins at the site's name. */
function isLoginOf(service: ServiceRecord, { name, service: other }: Site): boolean {
  if (other === undefined || (other.cluster && !service.cluster)) return false;
  return loginsOf({ ...other, domains: covering(other.domains!, name) }).some((login) => login.service === service.name);
}

/** What the service's visitors have to pass at the place. `between`: the project's domains, whose `token` and `preflight` count too. */
function sourcesOf(service: ServiceRecord, place: NameAndPath, kind: Restriction, between: readonly Domain[]): ServiceDomain[] {
  const whole = { name: place.name, path: "", port: null, protocol: "http", redirect: null } as const;
  const { auth: login } = service;
  const sources: (ServiceDomain | false | undefined)[] = [
    kind === "passwords" && hasPasswords(service) && { ...whole, passwords: passwordsOf(service) },
    kind === "auth" && login && { ...whole, login, auth: `http://${login.service}${login.port ? `:${login.port}` : ""}${login.path}` },
    restrictedBy(service.domains!, place, kind),
  ];
  return sources.flatMap((source) => {
    if (!source) return [];
    const below = domainsAround(between, place).filter(({ path }) => isWithin(path, source.path));
    return {
      ...source,
      ...(below.some(({ passesToken }) => passesToken) && { passesToken: true as const }),
      ...(below.some(({ passesPreflights }) => passesPreflights) && { passesPreflights: true as const }),
    };
  });
}

/** A domain as it is closed, or with what it inherits. `gap`: the reason, or the first of several. */
interface Verdict {
  readonly domain: GuardedDomain;
  readonly gap: Gap;
}

/** Null: no other service restricts the domain. */
function guard(service: ServiceRecord, domain: ServiceDomain, around: SitesAround): Verdict | null {
  const sites = domain.redirect === null ? sitesOver(service, domain, around) : [];
  if (sites.every((site) => site.kinds.length === 0 || site.service?.id === service.id)) return null;
  const ofProject = sites.filter((site) => isInProject(service, site));
  const gapTo = (site: Site): Gap => ({ domain, site, isInProject: ofProject.includes(site) });
  const closedBy = (site: Site): Verdict => ({ domain: { ...domain, gap: gapTo(site) }, gap: gapTo(site) });

  const above = nearest(sites, domain, ({ kinds }) => kinds.length > 0);
  const isOthers = above !== undefined && !ofProject.includes(above) && !isGuarded(service);
  if (isOthers && !sites.some((site) => isSamePlace(site, above) && isLoginOf(service, site))) return closedBy(above);

  // Otherwise another project could open the path by naming its service as a login.
  const isLogin = ofProject.some((site) => site.service?.id !== service.id && isLoginOf(service, site));
  const between = ofProject.flatMap((site) => site.service?.domains?.filter((one) => isSamePlace(one, site)) ?? []);
  let guarded: GuardedDomain = { ...domain, ...(isPlainAt(service.domains!, domain) && { isPlain: true }) };
  let gap: Gap | undefined;
  for (const kind of RESTRICTIONS) {
    if (serviceKinds(service).includes(kind) || (isLogin && kind !== "from")) continue;
    const site = nearest(ofProject, domain, ({ kinds }) => kinds.includes(kind));
    if (site === undefined || site.service?.id === service.id) continue;
    if (site.service === undefined) return closedBy(site);
    const sources = sourcesOf(site.service, domain, kind, between);
    const { [kind]: value, login } = sources.at(-1)!;
    const inherited = { ...guarded.inherited, [kind]: sources };
    guarded = { ...guarded, [kind]: value, ...(kind === "auth" && login && { login }), inherited };
    gap ??= gapTo(site);
  }
  return gap === undefined ? null : { domain: guarded, gap };
}

/** A name of its own also takes the requests for a wildcard's longer paths. Each such path leads where the name does. */
function takenPaths(service: ServiceRecord, around: SitesAround): ServiceDomain[] {
  const { domains = [] } = service;
  return [...new Set(domains.map(({ name }) => name))].flatMap((name) => {
    const sites = covering(around, name);
    const served = sites.filter((site) => site.service !== undefined);
    const paths = sites.flatMap((site) =>
      site.name !== name && site.kinds.length > 0 && site.service?.id !== service.id ? site.path : [],
    );
    return [...new Set(paths)].flatMap((path): ServiceDomain | [] => {
      const [outer] = domainsAround(domains, { name, path });
      if (outer === undefined || outer.path === path || domainsAround(served, { name, path })[0]?.path !== outer.path) return [];
      const { port, protocol, redirect, strip, to } = outer;
      return { name, path, port, protocol, redirect, ...(strip && { strip }), ...(to && { to }) };
    });
  });
}

function guardAll(service: ServiceRecord, around: SitesAround): Map<ServiceDomain, Verdict> {
  const places = [...(service.domains ?? []), ...takenPaths(service, around)];
  return new Map(places.flatMap((place) => [guard(service, place, around) ?? []].flat().map((result) => [place, result] as const)));
}

/** Returns the service with what its domains inherit from others, or the same object if that is nothing. */
export function withInherited(service: ServiceRecord, around: SitesAround): GuardedService {
  const results = guardAll(service, around);
  if (results.size === 0) return service;
  const places = new Set([...service.domains!, ...results.keys()]);
  return { ...service, domains: Array.from(places, (place) => results.get(place)?.domain ?? place) };
}

/** The places that `withInherited` would restrict or close. */
export const gapsOf = (service: ServiceRecord, around: SitesAround): Gap[] =>
  Array.from(guardAll(service, around).values(), ({ gap }) => gap);

/** What the visitors of a domain have to pass. */
export interface EffectiveAccess {
  /** The only clients that may visit. Absent: all may. */
  readonly from?: readonly string[];
  /** Whether they need a password or a login. */
  readonly needsUser: boolean;
  /** Whether it is closed, because it lacks the restriction of a site above it. */
  readonly isClosed: boolean;
}

/** `service`: from `withInherited`. `domain`: one of its domains. */
export function effectiveAccess(service: GuardedService, domain: GuardedDomain): EffectiveAccess {
  const from = restrictedBy(service.domains ?? [], domain, "from")?.from;
  const needsUser = restrictionsOf(service, domain).some((kind) => kind !== "from");
  return { ...(from && { from }), needsUser, isClosed: domain.gap !== undefined };
}
