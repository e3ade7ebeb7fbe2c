// Who may visit a site, by address. A visitor can ask any door for any name, whatever DNS says, so a name alone keeps nobody out.

import type { LimitedCaller } from "../../controller/plan/site-callers.ts";
import { addressBits, addressRange } from "../../net/address.ts";
import { containsPrefix, formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { LOCAL_VISITORS } from "../../records/doors.ts";
import { prefixesIn } from "../../records/private-visitors.ts";
import type { Json } from "../../store/store.ts";
import { answer, type Route, subroute } from "../caddy-json.ts";
import { hiddenRefusal, hostRefusal, isHidden } from "./hidden-clients.ts";
import { FROM_PROGRAM } from "./host-programs.ts";
import { FROM_STAND_IN } from "./stand-ins.ts";
import { hasStateFile, stateText } from "./state-files.ts";

const LOOPBACK = { 4: parsePrefix("127.0.0.1/32"), 6: parsePrefix("::1/128") };

/** Reports whether the words of a setting or of `from=` have a loopback address, which stands for the host's own programs. */
export const hasLoopback = (words: readonly string[]): boolean =>
  prefixesIn(words).some((prefix) => addressRange(prefix) === "loopback" || containsPrefix(prefix, LOOPBACK[prefix.family]));

const firstOf = (...routes: readonly Route[]): Json => subroute(routes);

const REFUSED = "Your address {http.vars.client_ip} isn't allowed to access this site.";
/** Anybody can send that header, so a public proxy that isn't trusted causes no warning. Only its visitors learn the remedy. */
const NOT_ALLOWED = firstOf(
  {
    match: [{ header: { "X-Forwarded-For": ["*"] }, not: [{ vars: { reported: ["true"] } }] }],
    handle: [answer(403, `${REFUSED} If that is the site's own proxy, the operator can add it to Weft's setting door.trust.`)],
  },
  { handle: [answer(403, REFUSED)] },
);

/** Only those who have set up a private name know it, so they get the remedy. Strangers come to names with `from=lan`. */
const refusal = (ofPrivateName: string): Json =>
  firstOf(
    hiddenRefusal("proxy", 403),
    hiddenRefusal("relay", 403),
    hostRefusal("door.private"),
    { match: [{ vars: { internal: ["true"] } }], handle: [answer(403, ofPrivateName)] },
    { handle: [NOT_ALLOWED] },
  );

/** A container on another network mustn't get further by naming a client. This comes after the client has passed. */
const UNLESS_OF_CONTAINER = firstOf(hiddenRefusal("container", 403));

/** For requests that have noted whether `from=` has their client. */
export const LIST_ROUTES: readonly Route[] = [
  {
    match: [{ vars: { unlisted: ["true"] } }],
    handle: [firstOf(hiddenRefusal("proxy", 403), hiddenRefusal("relay", 403), hostRefusal("from="), { handle: [NOT_ALLOWED] })],
  },
  { match: [{ vars: { listed: ["true"] } }], handle: [UNLESS_OF_CONTAINER] },
];

/** Matchers for the host's programs that a list names: by a loopback address, or by the single address that they count as. */
function namedPrograms(words: readonly string[]): Route[] {
  if (hasLoopback(words)) return [isHidden("host")];
  const singles = prefixesIn(words).filter(({ family, length }) => length === addressBits(family));
  return singles.length === 0 ? [] : [{ ...isHidden("host"), client_ip: { ranges: singles.map(formatPrefix) } }];
}

/** A matcher for the known clients in these subnets. `words`: the list as its user has written it. */
export function knownIn(ranges: readonly string[], words: readonly string[] = ranges): Route {
  const known = { client_ip: { ranges }, not: [{ vars: { hidden: ["proxy", "host", "relay"] } }] };
  const programs = namedPrograms(words);
  return programs.length === 0 ? known : { not: [{ not: [known, ...programs] }] };
}

const ADD_PRIVATE = `The operator can add the address to Weft's setting door.private, whose default is ["${LOCAL_VISITORS}"].`;

const NOT_PRIVATE = `This is a private name, and your address {http.vars.client_ip} isn't allowed to access it. ${ADD_PRIVATE}`;

/**
 * For sites that have noted that they are `private`, or only those of `services`. Behind a trusted proxy, its client's address counts.
 * `words`: the setting `door.private`, from which `ranges` follow.
 */
export function privateRoutes(ranges: readonly string[], words: readonly string[], services?: readonly string[]): Route[] {
  const unless = (admitted: Route): Route[] => {
    // Caddy's `vars` matches if any of its variables does, so the services are a matcher of their own.
    const not = [...(ranges.length > 0 ? [admitted] : []), ...(services ? [{ not: [{ vars: { service: services } }] }] : [])];
    return [{ vars: { private: ["true"] }, ...(not.length > 0 && { not }) }];
  };
  return [
    { match: unless(knownIn(ranges, words)), handle: [refusal(NOT_PRIVATE)] },
    { match: unless({ remote_ip: { ranges } }), handle: [UNLESS_OF_CONTAINER] },
  ];
}

/** A network that a door is on to reach services. Even a sandbox that may only reach this network can call the door. */
export interface ServiceNetwork {
  readonly subnets: readonly string[];
  /** Addresses in them that may visit all private names: the host's, and those that the setting `door.private` lists. */
  readonly exempt: readonly string[];
  /** Whether other networks' public names are closed to it too. */
  readonly isInternal: boolean;
  /** The names of the services that are on it. */
  readonly services: readonly string[];
}

const OF_INTERNAL_NETWORK = "Your network is internal, so it only reaches the domains of its own services.";

const OF_OTHER_NETWORK =
  "This private name belongs to a service on another network, and your address {http.request.remote.host} isn't allowed to access it. " +
  ADD_PRIVATE;

/** Returns the entries of `door.private` that single out these subnets or parts of them. Wider ones, such as 10.0.0.0/8, mean a LAN. */
export const listedWithin = (subnets: readonly string[], words: readonly string[]): string[] =>
  prefixesIn(words)
    .filter((one) => subnets.some((subnet) => containsPrefix(parsePrefix(subnet), one)))
    .map(formatPrefix);

/** The state file for an address that the door has on its own network, to which the hosts' ports lead. */
export const entranceFile = (address: string): string => `entrance-${address}`;

/**
 * A door is on the networks of all services with domains, but mustn't be a way out of an internal one, nor a neighbour's way to another
 * network's private names. A request through the host's ports is that of any other container.
 */
function serviceNetworkRoute({ subnets, exempt, isInternal, services }: ServiceNetwork): Route {
  const [from, own] = [{ remote_ip: { ranges: subnets } }, { vars: { service: services } }];
  if (isInternal) return { match: [{ ...from, not: [own] }], handle: [answer(403, OF_INTERNAL_NETWORK)] };
  const not = [
    own,
    ...(exempt.length === 0 ? [] : [{ remote_ip: { ranges: exempt } }]),
    hasStateFile(entranceFile("{http.request.local.host}")),
  ];
  return { match: [{ ...from, vars: { private: ["true"] }, not }], handle: [UNLESS_OF_CONTAINER, refusal(OF_OTHER_NETWORK)] };
}

/** Nested, so that other visitors pay for one comparison. */
export const serviceNetworkRoutes = (all: readonly ServiceNetwork[]): Route[] =>
  all.length === 0
    ? []
    : [{ match: [{ remote_ip: { ranges: all.flatMap(({ subnets }) => subnets) } }], handle: [subroute(all.map(serviceNetworkRoute))] }];

/** Lists the addresses of containers with an allowlist, and as ADDRESS=NAME the private sites that each may visit. */
export const LIMITED_FILE = "limited";

export const limitedText = (callers: readonly LimitedCaller[]): string =>
  ` ${callers.flatMap(({ address, names }) => [address, ...names.map((name) => `${address}=${name}`)]).join(" ")} `;

const NOT_LISTED = "This site is only for local clients, and your allowlist doesn't have its name. The operator can add it to weft.egress.";

const LACKS_NAME = '!{http.vars.limited}.contains({http.vars.caller} + "=" + {http.vars.name} + " ")';

/**
 * One name in an allowlist opens the door's ports, which all sites share. That mustn't open the other sites of the LAN. A container's
 * stand-in always has an allowlist, even if the door hasn't heard of it.
 */
export const LIMITED_ROUTE: Route = {
  match: [{ vars: { private: ["true"] } }],
  handle: [
    { handler: "vars", limited: stateText(LIMITED_FILE), caller: " {http.request.remote.host}" },
    subroute([
      {
        match: [
          { expression: `{http.vars.limited}.contains({http.vars.caller} + " ") && ${LACKS_NAME}` },
          { ...FROM_STAND_IN, not: [FROM_PROGRAM], expression: LACKS_NAME },
        ],
        handle: [UNLESS_OF_CONTAINER, answer(403, NOT_LISTED)],
      },
    ]),
  ],
};
