// The routes of a door for one name. A request passes them in order: the site that it belongs to, who may visit that, redirects, the checks
// of its path, the service's guard, and a proxy. Each name only has the routes that it needs, because Caddy tries one after the other.
import { covering, domainsOver, domainText, isPrivateName, isWildcard, redirectPlace } from "../../net/domain.ts";
import { byPrecedence, HTTP_PORT, HTTPS_PORT } from "../../records/domains.ts";
import type { Json } from "../../store/store.ts";
import { answer, type Route, redirectTo, type SharedRoutes, subroute, UNAVAILABLE } from "../caddy-json.ts";
import { depthOf, dividedRoutes, judgedRoutes, literal, pathRoutes, stripping } from "./ambiguous.ts";
import { hiddenRoutes } from "./clients.ts";
import { addressRoutes, guardRoute } from "./guards.ts";
import { ANONYMOUS, UNFORGED } from "./headers.ts";
import { admittedFromServer } from "./hidden-clients.ts";
import { hostProgramRoutes } from "./host-programs.ts";
import { preflightRoute, proxyRoutes } from "./proxies.ts";
import { isBeside, loosely } from "./rules.ts";
import type { DoorSettings } from "./settings.ts";
import type { Guard, Site } from "./sites.ts";
import { hasStateFile } from "./state-files.ts";
import { upFile } from "./upstreams.ts";
import { LIMITED_ROUTE, LIST_ROUTES, privateRoutes, serviceNetworkRoutes } from "./visitors.ts";
import { notedRoute } from "./visits.ts";

/** Caddy's matcher `host` compares a list of more than 100 names with regard to case, up to version 2.11.0. */
const NAMES_PER_ROUTE = 16;

/** Not Caddy's `path`, which ignores case: /s and /S may belong to different services. */
const below = (path: string): string => `^${path.replace(/[^/]/gu, literal)}(?:/|$)`;

/** Notes where the request leads, for the routes that follow and for texts. */
function siteRoute(site: Site, isReady: boolean): Route {
  const { name, path, dial, redirect, service, wakeTimeoutMs } = site;
  const notes = {
    site: domainText(site),
    name,
    service,
    scheme: "https",
    ...(isPrivateName(name) && { private: true, internal: true }),
    ...(path !== "" && { depth: depthOf(site) }),
    ...(redirect === null && { ready: isReady }),
    ...(dial !== null && { dial }),
    ...(wakeTimeoutMs !== undefined && { wakes: true }),
  };
  return {
    group: "site",
    ...(path !== "" && { match: [{ path_regexp: { pattern: below(path) } }] }),
    handle: [{ handler: "vars", ...notes }],
  };
}

const isAmong = (sites: readonly Site[]): Route[] => [{ vars: { site: sites.map(domainText) } }];

/** A path in `redirect` replaces that of the domain. Caddy's `map` expands $1, so a literal $ is doubled. */
function redirectRoute(site: Site): Route {
  const { name, path } = redirectPlace(site.redirect!);
  const start = `{http.vars.scheme}://${name}{http.vars.port}`;
  if (path === "") return { match: isAmong([site]), handle: [redirectTo(`${start}{http.request.uri}`)] };
  const [prefix, target] = [`^(?:/[^/?]+){${depthOf(site)}}`, encodeURI(path).replaceAll("$", "$$$$")];
  const mappings = [
    { input_regexp: `${prefix}/?(\\?.*)?$`, outputs: [`${target}$1`] },
    { input_regexp: `${prefix}(/.*)$`, outputs: [`${target.replace(/\/$/, "")}$1`] },
  ];
  const moving: Json = { handler: "map", source: "{http.request.uri}", destinations: ["{moved}"], mappings, defaults: [encodeURI(path)] };
  return { match: isAmong([site]), handle: [moving, redirectTo(`${start}{moved}`)] };
}

/**
 * A proxy in front that ends TLS and comes by HTTP would be redirected for ever. So no request that claims to come from one is redirected,
 * trusted or not. That is safe: a client only gives up its own HTTPS, and anyone who can change a plain request could as well answer it.
 * Traefik sends "wss" for a WebSocket.
 */
const PLAIN = { protocol: "http", not: [{ header: { "X-Forwarded-Proto": ["https", "wss"] } }] };

const TO_HTTPS: readonly Route[] = [
  { match: [{ vars: { ready: ["true"] } }], handle: [redirectTo("https://{http.request.host}{http.vars.port}{http.request.uri}")] },
  { match: [{ vars: { ready: ["false"] } }], handle: [answer(503, "{http.request.host} has no certificate yet")] },
];

/** A visitor who names one of the door's ports is redirected to its port for HTTPS. Others come through a proxy or router, at 443. */
const portRoutes = ([http, https]: NonNullable<DoorSettings["ports"]>): Route[] =>
  https === HTTPS_PORT
    ? []
    : [{ match: [{ vars: { "{http.request.port}": [String(http), String(https)] } }], handle: [{ handler: "vars", port: `:${https}` }] }];

/** Reports whether plain HTTP stays plain at the site. For a redirect, its target decides. */
function staysPlain(site: Site, all: readonly Site[]): boolean {
  if (site.redirect === null) return site.isPlain === true;
  const { name, path } = redirectPlace(site.redirect);
  const [target] = domainsOver(all, { name, path: path || site.path }).sort(byPrecedence);
  return target?.isPlain === true;
}

/** Notes that the request stays plain HTTP, and the port for a redirect. */
function plainRoutes(sites: readonly Site[], { sites: all, ports }: DoorSettings): Route[] {
  const plain = sites.filter((site) => staysPlain(site, all));
  if (plain.length === 0) return [];
  const http = ports?.[0] ?? HTTP_PORT;
  const atOtherPort = { match: [{ vars: { "{http.request.port}": [String(http)] } }], handle: [{ handler: "vars", port: `:${http}` }] };
  const noting = [{ handler: "vars", scheme: "http", port: "" }, ...(http === HTTP_PORT ? [] : [subroute([atOtherPort])])];
  return [{ match: [{ ...PLAIN, vars: { site: plain.map(domainText) } }], handle: noting }];
}

/** A monitor's requests would keep a service awake for ever, so the door answers them at this path, below that of the domain. */
const MONITORED = { path_regexp: { pattern: "/\\.well-known/weft-health$" }, not: [{ vars: { wakes: [""] } }] };

const MONITORS: readonly Route[] = [
  { match: [{ ...MONITORED, ...hasStateFile(upFile("{http.vars.dial}")) }], handle: [answer(200, "The service is serving or asleep.")] },
  { match: [MONITORED], handle: [answer(503, "The service has no reachable member.")] },
];

const refusalRoutes = (closed: readonly Site[]): Route[] =>
  Array.from(
    Map.groupBy(closed, ({ refusal = UNAVAILABLE }) => refusal),
    ([text, sites]) => ({ match: isAmong(sites), handle: [answer(503, text)] }),
  );

/** Other spellings of a closed path are closed too, because its restrictions may not be known. */
function closedRoutes(sites: readonly Site[]): Route[] {
  return sites.flatMap((closed) => {
    const beside = closed.isClosed ? sites.filter((one) => isBeside(one, closed)) : [];
    if (beside.length === 0) return [];
    return [{ match: [loosely(beside, closed)], handle: [answer(503, UNAVAILABLE)] }, ...dividedRoutes(beside.map(domainText))];
  });
}

/** Relative links of the page at /app would lead out of the prefix. Clients of websockets follow no redirect. */
function slashRoutes(site: Site): Route[] {
  if (site.strip !== site.path) return [];
  const bare = { vars: { site: [domainText(site)] }, method: ["GET", "HEAD"], path_regexp: { pattern: `^(?:/[^/]+){${depthOf(site)}}$` } };
  const [isUpgrade, place] = [{ header: { Upgrade: ["*"] } }, `${encodeURI(site.path)}/`];
  return [
    {
      match: [{ ...bare, not: [isUpgrade, { vars: { "{http.request.uri.query}": [""] } }] }],
      handle: [redirectTo(`${place}?{http.request.uri.query}`)],
    },
    { match: [{ ...bare, not: [isUpgrade] }], handle: [redirectTo(place)] },
  ];
}

const stripRoutes = (site: Site): Route[] => (site.strip === undefined ? [] : [{ match: isAmong([site]), handle: stripping(site.strip) }]);

/** Refuses the clients that `from=` or a private name doesn't admit. */
const clientChecks = ({ privateClients, privateWords, narrowed, serviceNetworks, proxies }: DoorSettings): Route[] => [
  ...LIST_ROUTES,
  ...privateRoutes(privateClients, privateWords),
  ...(narrowed === undefined ? [] : privateRoutes(narrowed.privateClients, privateWords, narrowed.services)),
  ...serviceNetworkRoutes(serviceNetworks.filter(({ isInternal }) => !isInternal)),
  LIMITED_ROUTE,
  ...(proxies.server.length > 0 ? [admittedFromServer(proxies.server)] : []),
];

/** `sites`: those of the name and of its wildcard, by precedence. */
function routesOf(sites: readonly Site[], guards: readonly Guard[], settings: DoorSettings, shared: SharedRoutes): Route[] {
  const { ports, ready, proxies, near, isShared, keepsConnections } = settings;
  const sharing = (isNeeded: boolean, name: string, create: () => readonly Route[]): Route[] =>
    isNeeded ? [{ handle: [shared.invoke(name, create)] }] : [];
  const hasPrivate = sites.some(({ name }) => isPrivateName(name)) || guards.some(({ rules }) => rules.some(({ from }) => from));
  const internal = settings.serviceNetworks.filter(({ isInternal }) => isInternal);
  const sleepy = sites.flatMap(({ service, wakeTimeoutMs }) => (wakeTimeoutMs === undefined ? [] : service));
  const closed = sites.filter(({ redirect, dial, isClosed }) => redirect === null && (dial === null || isClosed));
  const open = sites.filter((site) => site.redirect === null && !closed.includes(site));
  const preflightSites = guards.flatMap((guard) => guard.preflightSites);
  const proxying = (site: Site): Route[] => {
    const routes = proxyRoutes(site, shared, keepsConnections);
    return sites.length === 1 && site.path === "" ? routes : [{ match: isAmong([site]), handle: [subroute(routes)] }];
  };
  return [
    ...sites.map((site) => siteRoute(site, ready.has(site.name))),
    ...sharing(hasPrivate || guards.some(({ wakers }) => wakers), "hidden", () => hiddenRoutes(proxies, near)),
    ...sharing(hasPrivate, "programs", () => hostProgramRoutes(isShared, proxies.onHosts)),
    ...addressRoutes(guards),
    ...sharing(hasPrivate, "clients", () => clientChecks(settings)),
    ...sharing(internal.length > 0, "internal", () => serviceNetworkRoutes(internal)),
    ...(ports === undefined ? [] : portRoutes(ports)),
    ...plainRoutes(sites, settings),
    ...sites.filter(({ redirect }) => redirect !== null).map(redirectRoute),
    { match: [{ ...PLAIN, vars: { scheme: ["https"] } }], handle: [shared.invoke("to HTTPS", () => TO_HTTPS)] },
    ...refusalRoutes(closed),
    ...closedRoutes(sites),
    ...pathRoutes(sites),
    ...dividedRoutes(guards.flatMap(({ divided }) => divided)),
    ...sharing(sleepy.length > 0, "monitors", () => MONITORS),
    ...judgedRoutes(guards.flatMap(({ service, rules }) => (rules.some(({ login }) => login !== undefined) ? service : []))),
    ...sharing(true, "unforged", () => UNFORGED),
    ...guards
      .filter(({ wakers, hasUsers }) => wakers !== undefined || hasUsers)
      .map((guard) => guardRoute(guard, () => shared.invoke("anonymous", () => ANONYMOUS))),
    ...(sleepy.length > 0 ? [notedRoute(sleepy)] : []),
    ...sites.flatMap(slashRoutes),
    ...sites.flatMap(stripRoutes),
    ...open.filter((site) => preflightSites.includes(domainText(site))).map(preflightRoute),
    ...open.flatMap(proxying),
  ];
}

/** The routes for all names. `nothing` answers a request that none of its name's sites takes. */
export function nameRoutes(settings: DoorSettings, shared: SharedRoutes, nothing: Route): Route[] {
  const guards = Map.groupBy(settings.guards, ({ name }) => name);
  const names = [...new Set(settings.sites.map(({ name }) => name))].sort().sort((a, b) => Number(isWildcard(a)) - Number(isWildcard(b)));
  const routeOf = (name: string): Route => {
    const routes = routesOf(covering(settings.sites, name).sort(byPrecedence), guards.get(name) ?? [], settings, shared);
    return { match: [{ host: [name] }], handle: [subroute([...routes, nothing])] };
  };
  if (names.length <= NAMES_PER_ROUTE) return names.map(routeOf);
  return Array.from({ length: Math.ceil(names.length / NAMES_PER_ROUTE) }, (_, at) => {
    const host = names.slice(at * NAMES_PER_ROUTE, (at + 1) * NAMES_PER_ROUTE);
    return { match: [{ host }], handle: [subroute(host.map(routeOf))] };
  });
}
