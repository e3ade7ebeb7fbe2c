// Keeps a host's own programs from counting as local. Any of them may be a proxy or tunnel that adds no header, such as nginx with its
// defaults, frp or `ssh -R`, and nothing in a request tells such a program from curl.
//
//   the program calls                   it arrives with           and counts as
//   loopback, at the host's own door    a stand-in                the gateway of the door's network
//   another address, at that door       that address              that address
//   any address, at the cluster's door  a stand-in for its host   that host's address
//
// Containers on Docker's bridges and clients of a VPN on the host count as the same addresses, but arrive with them, and so stay local.
import type { Json } from "../../store/store.ts";
import { type Route, subroute } from "../caddy-json.ts";
import { isHidden } from "./hidden-clients.ts";
import { stateText } from "./state-files.ts";

/** Lists the hosts' addresses. In the configuration, each temporary address and each new bridge would reload the door. */
export const HOSTS_FILE = "hosts";

export const hostsText = (addresses: readonly string[]): string => ` ${addresses.join(" ")} `;

/** A matcher for the requests that a host's own program has sent. */
export const FROM_PROGRAM: Route = { vars: { of_host: ["true"] } };

const isOfHost = (variable: string): Route => ({ expression: `{http.vars.hosts}.contains(" " + {http.vars.${variable}} + " ")` });
const REPORTED: Route = { vars: { reported: ["true"] } };

/** Plain HTTP has no handshake. nginx before 1.29.7 forwards by HTTP/1.0, and hardly any client still uses that version. */
const LIKE_A_PROXY: readonly Route[] = [{ protocol: "https", vars: { "{http.request.tls.proto}": [""] } }, { protocol: "http/1.0" }];

/**
 * A developer's browser on the host opens these names. It negotiates ALPN, which nginx and HAProxy don't. A tunnel in TCP mode passes, if
 * its visitor knows the name.
 */
const BY_DEVELOPER: Route = {
  expression: '{http.vars.name}.endsWith(".localhost") || {http.vars.name}.endsWith(".test")',
  not: LIKE_A_PROXY.map((one) => ({ ...one, not: [REPORTED] })),
};

const AT_LOOPBACK: Route = { client_ip: { ranges: ["127.0.0.0/8", "::1/128"] } };

/** An unknown proxy has its own remedy, so that cause stays. */
const hiding = (cause: string): Json =>
  subroute([{ match: [{ not: [BY_DEVELOPER, isHidden("proxy")] }], handle: [{ handler: "vars", hidden: cause }] }]);

/** The route for requests of these `senders` whose client has a host's address. */
const ifHostIsNamed = (senders: Route, cause: string): Route => ({
  match: [senders],
  handle: [subroute([{ match: [isOfHost("client_ip")], handle: [hiding(cause)] }])],
});

/**
 * Notes whether the client is a program of a host. A trusted proxy may name one as its client: nginx does behind `ssh -R`, and a container
 * does for the visitors that docker-proxy relays. These routes follow those of clients.ts.
 *
 * `isShared`: at the cluster's door, only containers arrive with a host's address. `onHosts`: the hosts' trusted containers.
 */
export function hostProgramRoutes(isShared: boolean, onHosts: readonly string[]): Route[] {
  const byAddress = { match: [isOfHost("sender")], handle: [{ handler: "vars", of_host: true }] };
  return [
    { handle: [{ handler: "vars", hosts: stateText(HOSTS_FILE), sender: "{http.request.remote.host}" }] },
    ...(isShared ? [] : [byAddress]),
    { match: [AT_LOOPBACK], handle: [hiding("relay")] },
    ...(onHosts.length === 0 ? [] : [ifHostIsNamed({ ...REPORTED, remote_ip: { ranges: onHosts } }, "relay")]),
    {
      match: [
        { ...FROM_PROGRAM, not: [REPORTED] },
        { ...FROM_PROGRAM, ...AT_LOOPBACK },
      ],
      handle: [hiding("host")],
    },
    ifHostIsNamed(FROM_PROGRAM, "host"),
  ];
}
