// Keeps other websites from using the browser's way into the network. Any page can make a browser send requests to port 9480, and programs
// on the network often have no login. Other pages may only link to a site.
//
// Browsers send `Sec-Fetch-*` to .localhost names, but not to plain HTTP through a proxy. They always send `Origin` with a POST, a
// websocket, and a request whose answer a script wants to read.
import type { IncomingHttpHeaders } from "node:http";
import { Transform } from "node:stream";

const LOOPBACK_NAME = /(^|\.)localhost$|^127\.0\.0\.1$|^\[::1\]$/;
const HEAD_BYTES_MAX = 64 * 1024;

export const FOREIGN =
  "other websites may only link to this site: for requests from them, forward its port, as in `weft forward NETWORK NAME:PORT`";

export interface Asking {
  readonly method?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

/** Reports whether a page with this host name came from the network. Null: the request didn't come through the proxy, so none did. */
export type IsOwnName = ((name: string) => boolean) | null;

function isOwnPage(url: string, isOwnName: IsOwnName): boolean {
  if (!URL.canParse(url)) return false;
  const { hostname, protocol } = new URL(url);
  // A name such as web.shop is public, too. Over HTTPS, the page may have come from there without the proxy.
  return LOOPBACK_NAME.test(hostname) || (protocol === "http:" && isOwnName?.(hostname) === true);
}

/** Reports whether another website has caused the request, other than by a link. */
export function isForeign({ method, headers }: Asking, isOwnName: IsOwnName): boolean {
  const { origin, referer, "sec-fetch-site": site, "sec-fetch-dest": destination } = headers;
  if (site === "same-origin" || site === "none") return false;
  const page = origin ?? referer;
  if (page === undefined ? site !== "cross-site" : isOwnPage(page, isOwnName)) return false;
  const isLink = site === undefined ? origin === undefined && headers["upgrade-insecure-requests"] === "1" : destination === "document";
  return !(isLink && method === "GET");
}

/**
 * Browsers send a websocket through a proxy inside CONNECT, which has no `Origin`. Returns a stream that passes on a tunnel's data, but
 * fails if that starts with a foreign request.
 */
export function websocketCheck(isOwnName: IsOwnName): Transform {
  let held: Buffer | null = Buffer.alloc(0);
  return new Transform({
    transform(bytes: Buffer, _, done) {
      if (held === null) return done(null, bytes);
      const start = Buffer.concat([held, bytes]);
      const text = start.toString("latin1");
      if ("GET /".startsWith(text.slice(0, 5))) {
        const end = text.indexOf("\r\n\r\n");
        held = start;
        if (end < 0) return done(start.length > HEAD_BYTES_MAX ? new Error(FOREIGN) : null);
        const [, origin] = /^origin:[ \t]*(.*)$/im.exec(text.slice(0, end)) ?? [];
        if (origin !== undefined && !isOwnPage(origin, isOwnName)) return done(new Error(FOREIGN));
      }
      held = null;
      done(null, start);
    },
    flush: (done) => done(null, held?.length ? held : undefined),
  });
}
