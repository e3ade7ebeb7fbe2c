// Finds out who a request is from. Each proxy appends its own client to X-Forwarded-For, so a door reads that from the end, for as long as
// it has reached a proxy in `door.trust`:
//
//   door <─ a container <─ local proxies <─ one balancer <─ one CDN <─ the client        any of these may be missing
//
// Caddy's `trusted_proxies` can't do this. It skips every trusted or unreadable entry, so a CDN's customer, whose address is in the CDN's
// subnets, could write the next one. These routes set Caddy's variable `client_ip` instead, which its matchers and balancer read.
//
// If they end at a proxy, the client is *hidden*. The proxy's address then admits nobody (hidden-clients.ts). unnamed.ts judges the trusted
// addresses that may also have requests of their own.
import { addressBits } from "../../net/address.ts";
import { containsPrefix, formatPrefix, type Prefix } from "../../net/prefix.ts";
import { prefixesIn } from "../../records/private-visitors.ts";
import type { Json } from "../../store/store.ts";
import type { Route } from "../caddy-json.ts";
import { UNNAMED } from "./unnamed.ts";
import type { ServiceNetwork } from "./visitors.ts";

/** The trusted proxies by kind, as prefixes. */
export interface Proxies {
  /** Weft's networks, whose containers reach the door with their own address. They only vouch for visitors of their own network. */
  readonly serviceNetworks: readonly ServiceNetwork[];
  /** At local addresses. */
  readonly local: readonly string[];
  /** Single public addresses. */
  readonly balancers: readonly string[];
  /** Public subnets. Anybody may be able to send requests from them. */
  readonly cdns: readonly string[];
  /** Those single addresses, local or public, that aren't a host's or a container's. They have no requests of their own. */
  readonly dedicated: readonly string[];
  /** Those that are containers of the door's hosts, with the addresses that they have here. */
  readonly onHosts: readonly string[];
  /** The addresses of the host's containers here, if the door has left port 80 or 443 to a web server, which may be one of them. */
  readonly server: readonly string[];
}

/** `local`: all addresses that count as local. `own`: those of the hosts and of the door's networks. */
export function proxiesOf(
  trust: readonly string[],
  local: readonly string[],
  own: readonly string[],
): Omit<Proxies, "serviceNetworks" | "onHosts" | "server"> {
  const within = (words: readonly string[]): ((one: Prefix) => boolean) => {
    const outer = prefixesIn(words);
    return (one) => outer.some((each) => containsPrefix(each, one));
  };
  const [isLocal, isOwn] = [within(local), within([...own, "127.0.0.0/8", "::1"])];
  const isSingle = ({ family, length }: Prefix): boolean => length === addressBits(family);
  const select = (isMeant: (one: Prefix) => boolean): string[] => prefixesIn(trust).filter(isMeant).map(formatPrefix);
  return {
    local: select(isLocal),
    balancers: select((one) => !isLocal(one) && isSingle(one)),
    cdns: select((one) => !isLocal(one) && !isSingle(one)),
    dedicated: select((one) => isSingle(one) && !isOwn(one)),
  };
}

/** Routes have no loops. Behind a longer chain, the client is hidden. */
const LOCAL_HOPS_MAX = 4;
/** Some proxies add the client's port or zone. */
const LAST_ENTRY = String.raw`^(?:(.*),)?\s*(?:(\d+(?:\.\d+){3})(?::\d+)?|\[([\da-fA-F:.]+)\](?::\d+)?|([\da-fA-F]*:[\da-fA-F:.]+)(?:%[^,]*)?)\s*$`;

/** `unread` is what remains of the header. Caddy evaluates the map at each use, and gives empty texts unless that ends with an address. */
const START: readonly Json[] = [
  { handler: "vars", unread: "{http.request.header.X-Forwarded-For}" },
  {
    handler: "map",
    source: "{http.vars.unread}",
    destinations: ["{earlier_entries}", "{last_entry}"],
    mappings: [{ input_regexp: LAST_ENTRY, outputs: ["$1", "$2$3$4"] }],
  },
];

const at = (ranges: readonly string[]): Route => ({ client_ip: { ranges } });

/**
 * Many recipes for nginx only set X-Real-IP, and nginx then passes on whatever X-Forwarded-For the visitor has written. So if there is an
 * X-Real-IP, it must be one of the entries that were believed.
 */
const CONFIRMED: Route = {
  match: [{ vars: { "{http.request.header.X-Real-Ip}": ["{http.vars.client_ip}"] } }],
  handle: [{ handler: "vars", confirmed: true }],
};

/** If the request has come from one of `ranges`, takes the last unread entry for its client. */
const believe = (ranges: readonly string[], note: Route = {}): Route => ({
  match: [{ ...at(ranges), not: [{ vars: { "{last_entry}": [""] } }] }],
  handle: [
    { handler: "vars", client_ip: "{last_entry}", reported: true, ...note },
    { handler: "vars", unread: "{earlier_entries}" },
    { handler: "subroute", routes: [CONFIRMED] },
  ],
});

/** A matcher for the requests that no proxy in `door.trust` has sent. */
export const WITHOUT_PROXY: Route = { vars: { forwarder: [""] } };

/** They come before all routes that use the client's address. */
export function clientRoutes({ serviceNetworks, local, balancers, cdns }: Proxies): Route[] {
  const tiers = [...Array.from({ length: LOCAL_HOPS_MAX }, () => local), balancers, cdns];
  const containers = serviceNetworks.flatMap(({ subnets }) => subnets);
  return [
    { handle: START },
    { match: [at([...containers, ...local, ...balancers, ...cdns])], handle: [{ handler: "vars", forwarder: "{http.vars.client_ip}" }] },
    ...(containers.length === 0 ? [] : [believe(containers, { by_container: true })]),
    ...tiers.filter((ranges) => ranges.length > 0).map((ranges) => believe(ranges)),
  ];
}

/** Any of these shows that a proxy has forwarded the request. */
const FORWARDING = [
  "X-Forwarded-For",
  "X-Forwarded-Host",
  "X-Forwarded-Proto",
  "Forwarded",
  "Via",
  "X-Real-Ip",
  "X-Client-Ip",
  "True-Client-Ip",
  "Cf-Connecting-Ip",
  "Fastly-Client-Ip",
];

/**
 * Notes whether the client is hidden, once the request's service is known. `near`: the addresses that count as local, or may visit private
 * names. Any other proxy is a client like all strangers, so `from=` can list a CDN or an office's proxy.
 */
export function hiddenRoutes({ serviceNetworks, local, balancers, cdns, dedicated, server }: Proxies, near: readonly string[]): Route[] {
  const isReported = { vars: { reported: ["true"] } };
  const hasHeader = FORWARDING.map((name) => ({ header: { [name]: ["*"] } }));
  const nearby = [...local, ...serviceNetworks.flatMap(({ subnets }) => subnets)];
  const endsAtProxy = [
    { ...at(nearby), remote_ip: { ranges: server }, not: [isReported] },
    { ...at(near), not: [{ vars: { unread: [""] } }] },
    { ...at(near), not: [isReported, { not: hasHeader }] },
    { ...at(cdns), not: [isReported, at(near)] },
    at(dedicated),
  ];
  const ofOtherNetworks = serviceNetworks.map(({ subnets, exempt, services }) => ({
    remote_ip: { ranges: subnets },
    vars: { by_container: ["true"] },
    not: [{ vars: { service: services } }, { remote_ip: { ranges: [...exempt, ...local] } }],
  }));
  return [
    ...(serviceNetworks.length === 0 ? [] : [{ match: ofOtherNetworks, handle: [{ handler: "vars", hidden: "container" }] }]),
    ...(nearby.length === 0 ? [] : [{ match: [{ ...at(nearby), not: [isReported, at(dedicated)] }], handle: UNNAMED }]),
    { match: endsAtProxy, handle: [{ handler: "vars", hidden: "proxy", hider: "{http.vars.client_ip}" }] },
    { match: [at([...nearby, ...balancers, ...cdns])], handle: [{ handler: "vars", trusted: true }] },
    {
      match: [{ ...isReported, header: { "X-Real-Ip": ["*"] }, not: [{ vars: { confirmed: ["true"] } }] }],
      handle: [{ handler: "vars", hidden: "proxy", hider: "{http.vars.forwarder}", trusted: true }],
    },
  ];
}
