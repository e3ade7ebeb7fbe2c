// What leads where, and the certificates for it, as the configuration of a door: JSON for Caddy 2.8 or newer. By default, Caddy looks after
// certificates. A door doesn't: it writes no key, asks no authority, and only logs a few requests for the daemon (logs.ts).
//
// One server has both ports. A request passes its routes in order: challenges, its client, the site that it belongs to, who may visit
// that, redirects, the checks of its path, the service's guard, and a proxy.
import { domainText, isPrivateName } from "../net/domain.ts";
import { byPrecedence, HTTPS_PORT } from "../records/domains.ts";
import type { Json } from "../store/store.ts";
import { depthOf, dividedRoutes, judgedRoutes, literal, pathRoutes, stripping } from "./ambiguous.ts";
import { INITIAL_CONFIG } from "./caddy.ts";
import { CHALLENGE_AUTOMATION, type Challenges, challengeRoutes } from "./challenges.ts";
import { clientRoutes, hiddenRoutes, type Proxies } from "./clients.ts";
import { addressRoutes, guardRoute } from "./guards.ts";
import { GUESS_LOG, WRONG_PASSWORD } from "./guesses.ts";
import { connectionPolicies, type Handshakes, loadedCertificates } from "./handshakes.ts";
import { UNFORGED } from "./headers.ts";
import { admittedFromServer, HIDDEN_LOG } from "./hidden-clients.ts";
import { logging, UNLOGGED } from "./logs.ts";
import { KEPT_BODIES, proxyRoutes } from "./proxies.ts";
import { answer, type Route, UNAVAILABLE } from "./routes.ts";
import { isBeside, loosely } from "./rules.ts";
import { hasSign } from "./signs.ts";
import type { Site, Sites } from "./sites.ts";
import { upSign } from "./upstreams.ts";
import { enclosureRoute, LIST_ROUTES, privateRoutes } from "./visitors.ts";
import { notedRoute, VISIT_LOG } from "./visits.ts";

export interface DoorSettings extends Pick<Sites, "sites" | "guards" | "enclosures">, Handshakes {
  /** Names that have a certificate now. Others get 503 by HTTP and a TLS alert by HTTPS. */
  readonly ready: ReadonlySet<string>;
  /** For each issuer, its account's thumbprint, and the names that it asks for: these answer challenges. */
  readonly challenges: readonly Challenges[];
  /** Whether the hosts pass on its port. */
  readonly hasHttp3: boolean;
  /** The hosts' ports for HTTP and HTTPS. Absent: 80 and 443. */
  readonly ports?: readonly [http: number, https: number];
  readonly proxies: Proxies;
  /** The addresses that count as local, or may visit private names: prefixes. */
  readonly near: readonly string[];
  /** Who may visit private names: prefixes. */
  readonly insiders: readonly string[];
  /** Services whose private names are open to fewer than those. */
  readonly narrowed?: { readonly services: readonly string[]; readonly insiders: readonly string[] };
}

export const NOTHING_HERE = "No site is configured for this name.";

const redirectTo = (place: string): Json => ({ handler: "static_response", status_code: 308, headers: { Location: [place] } });

/** Not Caddy's `path`, which ignores case: /s and /S may belong to different services. */
const below = (path: string): string => `^${path.replace(/[^/]/gu, literal)}(?:/|$)`;

/** Notes where the request leads, for the routes that follow and for texts. */
function siteRoute(site: Site, isReady: boolean): Route {
  const { name, path, dial, protocol, redirect, service, wakeTimeoutMs, isClosed } = site;
  const isPrivate = isPrivateName(name);
  const wakes = wakeTimeoutMs === undefined ? {} : { wakes: `${wakeTimeoutMs}ms` };
  const transport =
    redirect !== null
      ? { protocol: "redirect", redirect }
      : {
          dial: dial ?? "",
          protocol: dial === null || isClosed ? "none" : protocol,
          ready: isReady,
          ...wakes,
        };
  return {
    group: "site",
    match: [{ host: [name], ...(path === "" ? {} : { path_regexp: { pattern: below(path) } }) }],
    handle: [
      { handler: "vars", service, site: domainText(site), private: isPrivate, internal: isPrivate, depth: depthOf(site), ...transport },
    ],
  };
}

/** While Caddy waits for its end, other doors take new connections, so clients have to open some. HTTP/3 has no such header. */
const LEAVING: Route = {
  match: [{ vars: { "{http.shutting_down}": ["true"] }, not: [{ protocol: "http/3" }] }],
  handle: [{ handler: "headers", response: { set: { Connection: ["close"] } } }],
};

/**
 * A proxy in front that ends TLS and comes by HTTP would be redirected for ever. So no request that claims to come from one is redirected,
 * trusted or not. That is safe: a client only gives up its own HTTPS, and anyone who can change a plain request could as well answer it.
 */
const PLAIN = { protocol: "http", not: [{ header: { "X-Forwarded-Proto": ["https"] } }] };

const REDIRECTS: readonly Route[] = [
  { match: [{ vars: { protocol: ["redirect"] } }], handle: [redirectTo("https://{http.vars.redirect}{http.vars.port}{http.request.uri}")] },
  {
    match: [{ ...PLAIN, vars: { ready: ["true"] } }],
    handle: [redirectTo("https://{http.request.host}{http.vars.port}{http.request.uri}")],
  },
  { match: [{ ...PLAIN, vars: { ready: ["false"] } }], handle: [answer(503, "{http.request.host} has no certificate yet")] },
];

/** A visitor who names one of the door's ports is redirected to its port for HTTPS. Others come through a proxy or router, at 443. */
const portRoutes = ([http, https]: NonNullable<DoorSettings["ports"]>): Route[] =>
  https === HTTPS_PORT
    ? []
    : [{ match: [{ vars: { "{http.request.port}": [String(http), String(https)] } }], handle: [{ handler: "vars", port: `:${https}` }] }];

/** A monitor's requests would keep a service awake for ever, so the door answers them at this path, below that of the domain. */
const MONITORED = { path_regexp: { pattern: "/\\.well-known/weft-health$" }, not: [{ vars: { wakes: [""] } }] };

const MONITORS: readonly Route[] = [
  { match: [{ ...MONITORED, ...hasSign(upSign("{http.vars.dial}")) }], handle: [answer(200, "The service is serving or asleep.")] },
  { match: [MONITORED], handle: [answer(503, "The service has no reachable member.")] },
];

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

const stripRoute = (site: Site): Route[] =>
  site.strip === undefined ? [] : [{ match: [{ vars: { site: [domainText(site)] } }], handle: stripping(site.strip) }];

/** What `POST /load` gets, and `GET /config/` answers. */
export function doorConfig(settings: DoorSettings): Json {
  const { sites, guards, enclosures, ports, ready, challenges, hasHttp3, trust, proxies, near, insiders, narrowed } = settings;
  const sleepy = [...new Set(sites.flatMap(({ service, wakeTimeoutMs }) => (wakeTimeoutMs === undefined ? [] : service)))];
  const sleeps = sleepy.length > 0;
  const rules = guards.flatMap((guard) => guard.rules);
  const hasPasswords = rules.some(({ passwords }) => passwords !== undefined);
  const hasPrivate = sites.some(({ name }) => isPrivateName(name)) || rules.some(({ from }) => from !== undefined);
  const judgesAddresses = hasPrivate || guards.some(({ wakers }) => wakers !== undefined);
  const logs = sleeps || hasPasswords || judgesAddresses;
  const door = {
    listen: [":80", ":443"],
    protocols: ["h1", "h2", ...(hasHttp3 ? ["h3"] : [])],
    // The default from Caddy 2.9 on. Before that, a client that never ends its headers keeps its connection for ever.
    read_header_timeout: "1m",
    automatic_https: { disable: true },
    tls_connection_policies: connectionPolicies(settings),
    ...(logs && { logs: {} }),
    routes: [
      ...(logs ? [UNLOGGED] : []),
      LEAVING,
      KEPT_BODIES,
      ...challengeRoutes(challenges),
      ...(trust.length > 0 ? clientRoutes(proxies) : []),
      ...[...sites].sort(byPrecedence).map((site) => siteRoute(site, ready.has(site.name))),
      ...(judgesAddresses ? hiddenRoutes(proxies, near) : []),
      ...addressRoutes(guards),
      ...(hasPrivate ? [...LIST_ROUTES, ...privateRoutes(insiders)] : []),
      ...(narrowed === undefined ? [] : privateRoutes(narrowed.insiders, narrowed.services)),
      ...enclosures.map(enclosureRoute),
      ...(hasPrivate && proxies.server.length > 0 ? [admittedFromServer(proxies.server)] : []),
      ...(ports === undefined ? [] : portRoutes(ports)),
      ...REDIRECTS,
      { match: [{ vars: { protocol: ["none"] } }], handle: [answer(503, UNAVAILABLE)] },
      ...closedRoutes(sites),
      ...pathRoutes(sites),
      ...dividedRoutes(guards.flatMap(({ divided }) => divided)),
      ...(sleeps ? MONITORS : []),
      ...judgedRoutes(guards.flatMap((guard) => (guard.rules.some(({ login }) => login !== undefined) ? guard.service : []))),
      UNFORGED,
      ...guards.map(guardRoute),
      ...(sleeps ? [notedRoute(sleepy)] : []),
      ...sites.flatMap(slashRoutes),
      ...sites.flatMap(stripRoute),
      ...proxyRoutes(sites),
      { handle: [answer(404, NOTHING_HERE)] },
    ],
    errors: {
      routes: [
        ...(hasPasswords ? [WRONG_PASSWORD] : []),
        {
          match: [{ vars: { "{http.error.status_code}": ["502", "504"] } }],
          handle: [answer(502, UNAVAILABLE)],
        },
      ],
    },
  };
  return {
    ...INITIAL_CONFIG,
    ...(logs && { logging: logging({ ...(sleeps && VISIT_LOG), ...(hasPasswords && GUESS_LOG), ...(judgesAddresses && HIDDEN_LOG) }) }),
    apps: {
      http: { shutdown_delay: "3s", servers: { door } },
      // Caddy would ask the authority of each certificate whether it still holds, and wait for the answer at each change.
      tls: { certificates: { load_pem: loadedCertificates(settings) }, automation: CHALLENGE_AUTOMATION, disable_ocsp_stapling: true },
    },
  };
}
