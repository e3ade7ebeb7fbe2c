// Judges a request from a trusted address that names no client. It is that machine's own, or a proxy there has added no header, as nginx
// and HAProxy do by default. The request itself can't tell, because the proxy passes on whatever its visitor has written. So it counts as
// forwarded, unless something that no visitor can change says otherwise:
//
//   a container that publishes a TCP port    forwarded: strangers can reach it
//   a container that publishes none          its own
//   any other address                        its own if the TLS handshake has negotiated ALPN, as browsers and curl do
//
// The last is a guess: a proxy in TCP mode, or one that speaks HTTP/2 to the door, passes. docs/behind-a-proxy.md says so.
import type { PortCaller } from "../../controller/plan/site-callers.ts";
import type { Json } from "../../store/store.ts";
import { type Route, subroute } from "../caddy-json.ts";
import { stateText } from "./state-files.ts";

/** Lists this host's containers as ADDRESS=published or ADDRESS=unpublished. */
export const CONTAINERS_FILE = "containers";

export const containersText = (callers: readonly PortCaller[]): string =>
  ` ${callers.map(({ address, isPublished }) => `${address}=${isPublished ? "published" : "unpublished"}`).join(" ")} `;

const isContainer = (kind: string): Route => ({ expression: `{http.vars.containers}.contains({http.vars.caller} + "=${kind} ")` });

/** Plain HTTP only gets a redirect, unless it has X-Forwarded-Proto, which shows the proxy. */
const WITHOUT_ALPN: Route = { protocol: "https", vars: { "{http.request.tls.proto}": [""] } };

/** The handlers for such a request. They note whether its client is hidden (clients.ts). */
export const UNNAMED: readonly Json[] = [
  { handler: "vars", containers: stateText(CONTAINERS_FILE), caller: " {http.request.remote.host}" },
  subroute([
    {
      // nginx before 1.29.7 forwards by HTTP/1.0. Hardly any client still uses that version.
      match: [isContainer("published"), { ...WITHOUT_ALPN, not: [isContainer("unpublished")] }, { protocol: "http/1.0" }],
      handle: [{ handler: "vars", hidden: "proxy", hider: "{http.vars.client_ip}", unnamed: true }],
    },
  ]),
];
