// What happens when a restricted site refuses a request whose client is hidden (clients.ts). The visitor gets the remedy, and Caddy logs
// the proxy for `weft status`, because only a request shows that there is one.
import { z } from "zod";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { answer, type Route } from "../caddy-json.ts";
import { fileLog, LogTail, loggedAddress, loggedAs, loggedSite, logValue } from "./logs.ts";

const NAME = "hidden-clients";
const SHOWN_MS = 3_600_000;
const PROXIES_MAX = 5;

export const HIDDEN_LOG = fileLog(NAME);

/**
 * "proxy": one that isn't trusted, or names no client. "container": a trusted one, which may not vouch for this site's visitors. "host": a
 * program of a host, which may be a proxy. "relay": a trusted proxy elsewhere has such a program for its client (host-programs.ts).
 */
const CAUSES = ["proxy", "container", "host", "relay"] as const;
type Cause = (typeof CAUSES)[number];

/** A matcher for requests whose client is hidden for this cause. */
export const isHidden = (cause: Cause): Route => ({ vars: { hidden: [cause] } });

const REMEDIES: Readonly<Record<Exclude<Cause, "host">, string>> = {
  proxy: "add the proxy to Weft's setting door.trust, and make it send X-Forwarded-For",
  container: "add the proxy, which is on another network than the site, to Weft's setting door.private, as `weft status` shows",
  relay: "let the proxy see its visitors' addresses, as `weft status` shows",
};

const HIDERS: Readonly<Record<keyof typeof REMEDIES, string>> = {
  proxy: "{http.vars.hider}",
  container: "{http.request.remote.host}",
  relay: "{http.vars.forwarder}",
};

/** The route that answers such a request. */
export const hiddenRefusal = (cause: keyof typeof REMEDIES, status: number): Route => ({
  match: [isHidden(cause)],
  handle: [
    ...loggedAs(NAME),
    logValue("site", "{http.vars.site}"),
    logValue("cause", cause),
    logValue("proxy", HIDERS[cause]),
    logValue("trusted", "{http.vars.trusted}"),
    logValue("unnamed", "{http.vars.unnamed}"),
    answer(status, `This site only admits some addresses, and a proxy hides yours. The operator can ${REMEDIES[cause]}.`),
  ],
});

/** The lists that can admit a host's programs, and how to add them. */
const HOST_LISTS = {
  "door.private": `add "127.0.0.1" to Weft's setting door.private`,
  "from=": "add 127.0.0.1 to the site's from=",
} as const;

/** The route that answers a program of a host. `list`: the one that doesn't admit it. */
export const hostRefusal = (list: keyof typeof HOST_LISTS): Route => ({
  match: [isHidden("host")],
  handle: [
    ...loggedAs(NAME),
    logValue("site", "{http.vars.site}"),
    logValue("cause", "host"),
    logValue("proxy", "127.0.0.1"),
    logValue("list", list),
    answer(
      403,
      "This site only admits some addresses. Your request comes from a program on its own host, which may be a proxy or tunnel for " +
        `strangers. If the host has none, the operator can ${HOST_LISTS[list]}. For a proxy, \`weft status\` has the steps.`,
    ),
  ],
});

/**
 * A web server on Docker's bridge that adds no header looks like any other container there, such as a monitor. Unless the host is in
 * `door.trust`, nothing says that there is such a server, so its requests pass, and are logged. This route follows the refusals.
 */
export const admittedFromServer = (ranges: readonly string[]): Route => ({
  match: [{ remote_ip: { ranges }, vars: { private: ["true"], listed: ["true"] }, not: [{ vars: { reported: ["true"] } }] }],
  handle: [
    ...loggedAs(NAME),
    logValue("site", "{http.vars.site}"),
    logValue("cause", "server"),
    logValue("proxy", "{http.request.remote.host}"),
  ],
});

const refused = z.object({
  ts: z.number(),
  site: loggedSite,
  cause: z.enum([...CAUSES, "server"]),
  proxy: loggedAddress,
  trusted: z.unknown().optional(),
  unnamed: z.unknown().optional(),
  list: z.enum(["door.private", "from="]).optional(),
});
type Refused = z.infer<typeof refused>;

export class HiddenClients {
  readonly #tail = new LogTail(NAME, refused);
  /** Earlier refusals may be due to other settings. */
  readonly #startedMs = Date.now();
  /** The last refusal of each proxy, the newest last. */
  readonly #last = new Map<string, Refused>();

  /** About the last hour. `folders`: those of the doors. `trustsHost`: whether `door.trust` has a loopback address. */
  warnings(folders: readonly string[], trustsHost: boolean, privateClients: readonly string[], nowMs: number): Diagnostic[] {
    for (const one of this.#tail.read(folders)) {
      this.#last.delete(one.proxy);
      this.#last.set(one.proxy, one);
      if (this.#last.size > PROXIES_MAX) this.#last.delete(this.#last.keys().next().value!);
    }
    const sinceMs = Math.max(this.#startedMs, nowMs - SHOWN_MS);
    return [...this.#last.values()].filter(({ ts }) => ts * 1000 >= sinceMs).map((one) => warning(one, trustsHost, privateClients));
  }
}

const FOR_NGINX = "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for";

/** `privateClients`: the setting `door.private`. A value without its default would lock the LAN out. */
function hostNote({ site, list }: Refused, trustsHost: boolean, privateClients: readonly string[]): Diagnostic {
  const admit =
    list === "from=" ? HOST_LISTS[list] : `set door.private to ${JSON.stringify([...privateClients, "127.0.0.1"])}, and restart the daemon`;
  const trust = trustsHost ? "" : `, add "127.0.0.1" to the setting door.trust, and restart the daemon`;
  const note = diagnostic("door-host-refused");
  return note`${site} has refused a program on a host in the last hour, because it may be a proxy or tunnel for strangers: ${remedy`if the host has none, ${admit}. If it is your proxy, make it send X-Forwarded-For, in nginx with \`${FOR_NGINX}\`${trust}`}`;
}

function warning(refusal: Refused, trustsHost: boolean, privateClients: readonly string[]): Diagnostic {
  const { site, cause, proxy, trusted, unnamed } = refusal;
  if (cause === "host") return hostNote(refusal, trustsHost, privateClients);
  const warn = diagnostic("door-client-hidden", "", { object: proxy });
  if (cause === "server")
    return warn`${site} has admitted a request from a container on this host in the last hour. If the web server at port 80 or 443 has forwarded it, all its visitors count as local: ${remedy`add "127.0.0.1" to the setting door.trust, restart the daemon, and make that server send X-Forwarded-For`}`;
  if (unnamed === true)
    return warn`${site} has refused a request from ${proxy} in the last hour, because door.trust includes that address, and the request named no client: ${remedy`if that is a proxy, make it append its client to X-Forwarded-For, in nginx with \`${FOR_NGINX}\`. Otherwise, make it send "X-Forwarded-For: ${proxy}", or list only your proxies' own addresses in door.trust`}`;
  const what = `${site} has refused a request that ${proxy} forwarded in the last hour`;
  if (cause === "relay")
    return warn`${what}, because its client was the proxy's own host. Docker shows a container that address for IPv6 visitors if its networks have no IPv6, and for the host's programs and containers: ${remedy`give the proxy's network \`enable_ipv6: true\`, or publish its ports at 0.0.0.0, so that visitors use IPv4. Let a monitor call the site's container by its name`}`;
  if (cause === "container")
    return warn`${what}, because that container is on another network: ${remedy`if it is your proxy, set door.private to ${JSON.stringify([...privateClients, proxy])}, and restart the daemon. The next \`up\` may change that address, unless its network has a subnet under ipam.config, and the container an ipv4_address or ipv6_address in it`}`;
  if (trusted === true)
    return warn`${what}, because that trusted proxy has named no client, or two different ones: ${remedy`make it append its client to X-Forwarded-For, in nginx with \`${FOR_NGINX}\`. If its machine also visits the site, list its subnet in door.trust`}`;
  const onHost = trustsHost ? "" : `. For a container, or a proxy that connects to loopback, add "127.0.0.1" instead`;
  return warn`${what}, because its client isn't known: ${remedy`if that is your proxy, make it send X-Forwarded-For, add "${proxy}" to the setting door.trust, and restart the daemon${onHost}`}`;
}
