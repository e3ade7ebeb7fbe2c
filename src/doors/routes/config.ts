// What leads where, and the certificates for it, as the configuration of a door: JSON for Caddy 2.8 or newer. By default, Caddy looks after
// certificates. A door doesn't: it writes no key, and asks no authority.
//
// One server has both ports. A request passes its routes in order: challenges, its client, and those of its name (name-routes.ts).
import { isAtLeast } from "../../base/versions.ts";
import { isPrivateName } from "../../net/domain.ts";
import type { Json } from "../../store/store.ts";
import { answer, NOTHING_HERE, type Route, SharedRoutes, UNAVAILABLE } from "../caddy-json.ts";
import { CHALLENGE_AUTOMATION, challengeRoutes } from "../certificates/challenges.ts";
import { dropsHeaders, INITIAL_CONFIG } from "../process/caddy.ts";
import { accessLog } from "./access-log.ts";
import { clientRoutes } from "./clients.ts";
import { GUESS_LOG, WRONG_PASSWORD } from "./guesses.ts";
import { connectionPolicies, loadedCertificates } from "./handshakes.ts";
import { LOST_SIGNED_HEADER } from "./headers.ts";
import { HIDDEN_LOG } from "./hidden-clients.ts";
import { logging, UNLOGGED } from "./logs.ts";
import { nameRoutes } from "./name-routes.ts";
import { KEPT_BODIES } from "./proxies.ts";
import { INTERRUPTED, LEAVING, LINGER, markerOf } from "./reloads.ts";
import type { DoorSettings } from "./settings.ts";
import { standInRoutes } from "./stand-ins.ts";
import { VISIT_LOG } from "./visits.ts";

const NOTHING: Route = { handle: [answer(404, NOTHING_HERE)] };

/** Caddy's defaults change between its versions, so each limit is set. docs/domains.md lists them. */
const LIMITS = {
  read_header_timeout: "1m",
  idle_timeout: "5m",
  max_header_bytes: 2 ** 20,
  // Go would otherwise discard the rest of an upload as soon as the member begins its answer.
  enable_full_duplex: true,
};
/** For an upload or a download that makes no progress. Older Caddys have no such limits, and refuse these fields. */
const PAUSES = { since: "2.11.5", limits: { read_idle_timeout: "1h", write_idle_timeout: "1h" } };
/** Caddy's address matchers answer HTTP/3's early data with status 425, which not all clients retry. Older Caddys refuse this field. */
const NO_EARLY_DATA = { since: "2.11.1", fields: { allow_0rtt: false } };

/** Caddy adds the encoding to an ETag, and only removes it from If-None-Match. A conditional PUT would fail. */
const MEMBERS_ETAG = [{ search_regexp: '-(?:gzip|zstd)"', replace: '"' }];
/** Caddy only compresses text, and only what the member hasn't compressed. */
const COMPRESSING: Route = {
  handle: [
    { handler: "headers", request: { replace: { "If-Match": MEMBERS_ETAG, If: MEMBERS_ETAG } } },
    { handler: "encode", encodings: { zstd: {}, gzip: {} }, prefer: ["zstd", "gzip"] },
  ],
};

/** What `POST /load` gets, and `GET /config/` answers. `version`: Caddy's, or empty if that isn't known. */
export function doorConfig(settings: DoorSettings, version: string): Json {
  const { sites, guards, challenges, hasHttp3, trust, proxies, compresses, accessLogPath } = settings;
  const rules = guards.flatMap((guard) => guard.rules);
  const hasPasswords = rules.some(({ passwords }) => passwords !== undefined);
  const judgesAddresses =
    sites.some(({ name }) => isPrivateName(name)) || rules.some(({ from }) => from !== undefined) || guards.some(({ wakers }) => wakers);
  const logs = {
    ...(sites.some(({ wakeTimeoutMs }) => wakeTimeoutMs !== undefined) && VISIT_LOG),
    ...(hasPasswords && GUESS_LOG),
    ...(judgesAddresses && HIDDEN_LOG),
    ...(accessLogPath !== null && accessLog(accessLogPath)),
  };
  const hasLogs = Object.keys(logs).length > 0;
  const shared = new SharedRoutes();
  const door = {
    protocols: ["h1", "h2", ...(hasHttp3 ? ["h3"] : [])],
    ...LIMITS,
    ...(isAtLeast(version, PAUSES.since) && PAUSES.limits),
    ...(isAtLeast(version, NO_EARLY_DATA.since) && NO_EARLY_DATA.fields),
    automatic_https: { disable: true },
    tls_connection_policies: connectionPolicies(settings),
    ...(hasLogs && { logs: {} }),
    routes: [
      ...(hasLogs && accessLogPath === null ? [UNLOGGED] : []),
      LEAVING,
      KEPT_BODIES,
      ...challengeRoutes(challenges),
      ...standInRoutes(settings.standIns),
      ...(trust.length > 0 ? clientRoutes(proxies) : []),
      ...(dropsHeaders(version) ? [LOST_SIGNED_HEADER] : []),
      ...(compresses ? [COMPRESSING] : []),
      ...nameRoutes(settings, shared, NOTHING),
      NOTHING,
    ],
    named_routes: shared.named,
    errors: {
      routes: [
        ...(hasPasswords ? [WRONG_PASSWORD] : []),
        INTERRUPTED,
        { match: [{ vars: { "{http.error.status_code}": ["502", "504"] } }], handle: [answer(502, UNAVAILABLE)] },
      ],
    },
  };
  // Caddy would ask the authority of each certificate whether it still holds, and wait for the answer at each change.
  const tls = { certificates: { load_pem: loadedCertificates(settings) }, automation: CHALLENGE_AUTOMATION, disable_ocsp_stapling: true };
  const listen = [":80", ":443", markerOf([door, tls, logs])];
  return {
    ...INITIAL_CONFIG,
    logging: logging(logs),
    apps: { http: { shutdown_delay: LINGER, servers: { door: { listen, ...door } } }, tls },
  };
}
