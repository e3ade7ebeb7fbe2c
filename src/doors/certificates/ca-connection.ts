// How Weft's own requests reach an ACME server: directly, or through the HTTP proxy that Caddy and weft-acme use if that fails.
import type { RequestOptions } from "node:https";
import { isIP } from "node:net";
import type { Duplex } from "node:stream";
import { urlToHttpOptions } from "node:url";
import { DISTANT_SERVER } from "../../base/distant-servers.ts";
import { Dialer } from "../../trust/dialer.ts";
import { proxyTowards } from "../../trust/http-proxy.ts";

const HTTPS_PORT = 443;
const dialer = new Dialer();

/** Returns the options for one request. `ca`: the root of the server's certificate, in PEM; undefined: Node's roots. */
export function connectionTo(url: string, ca: string | undefined, signal: AbortSignal): RequestOptions {
  const { hostname, port = HTTPS_PORT } = urlToHttpOptions(new URL(url));
  const host = hostname ?? "";
  const proxy = proxyTowards(host);
  const tls = { ...DISTANT_SERVER, ca };
  if (proxy === null) return { ...tls, agent: false, signal };
  const request = { proxy, host, port: Number(port), tls: { ...tls, servername: isIP(host) ? "" : host }, signal };
  return {
    signal,
    defaultPort: HTTPS_PORT,
    createConnection(_, done: (error: Error | null, socket: Duplex) => void) {
      dialer.dial(request).then((socket) => done(null, socket), done as (error: Error) => void);
      return undefined;
    },
  };
}
