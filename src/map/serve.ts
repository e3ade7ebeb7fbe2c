// Serves the page of `weft map` on loopback, and sends it who talks to whom. Requests may come from browsers, where any website can cause
// some, and from all users of the host. Responses are the page, which contains no data, and lines of JSON for clients with the secret.
//
// Three things keep others out. The secret is in the address after the "#", which browsers never send, and the page sends it in a header.
// The name in `Host` must be a loopback name, because a website could make its own name lead here (DNS rebinding). And requests from other
// websites are refused, based on `Origin` and `Sec-Fetch-Site`.
import { hash, randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { addressInUse, forbidden } from "../base/errors.ts";
import { LOOPBACK_ADDRESSES, listenOnLoopback } from "../base/loopback.ts";
import { linkedController } from "../base/waiting.ts";
import { wouldSharePort } from "../system/busy-ports.ts";
import { isOfUser } from "./browser.ts";
import type { MapLine } from "./line.ts";

const OPEN_PRINTED = "open the address that `weft map` printed";
const SECRET_BYTES = 16;
const LOOPBACK_NAME = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/i;

export interface MapServerOptions {
  /** 0: any free port. */
  readonly port: number;
  /** The page, including its script and style sheet. */
  readonly page: string;
  /** Returns the lines for a page until the signal aborts, which happens when the page is closed. */
  lines(signal: AbortSignal): AsyncIterable<MapLine>;
}

export interface MapServer {
  readonly port: number;
  /** The address for the browser, with the secret. */
  readonly url: string;
  /** Returns an address that leads to `url` once, for a program of this user. */
  linkFor(uid: number): string;
  close(): Promise<void>;
}

const sha256 = (text: string): Buffer => hash("sha256", text, "buffer");

/** Returns the headers of all answers. The page may only run its own script, and only connect to this server. */
function headersFor(page: string): Record<string, string> {
  const hashOf = (tag: string): string => {
    const [, text = ""] = new RegExp(`<${tag}[^>]*>([\\s\\S]*?)</${tag}>`).exec(page) ?? [];
    return `'sha256-${sha256(text).toString("base64")}'`;
  };
  const policy = [
    "default-src 'none'",
    `script-src ${hashOf("script")}`,
    `style-src ${hashOf("style")}`,
    "img-src data:",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    // Makes the browser refuse text that would become HTML.
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ];
  return {
    "Content-Security-Policy": policy.join("; "),
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
  };
}

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly more?: Readonly<Record<string, string>>;
}

/** Returns why a request is refused regardless of its secret, or undefined. */
function refusalOf({ method, url, headers }: IncomingMessage): Answer | undefined {
  const { host = "", origin, "sec-fetch-site": site = "none" } = headers;
  const refused = (text: string): Answer => ({ status: 403, text: `${text}\n` });
  if (!LOOPBACK_NAME.test(host)) return refused(`this server answers only at 127.0.0.1, localhost and [::1]: ${OPEN_PRINTED}`);
  if (origin !== undefined && origin !== `http://${host}`) return refused("other websites can't read the map");
  // A terminal in a browser may link to the page, which contains no data.
  if (url !== "/" && !["none", "same-origin"].includes(String(site))) return refused("other websites can't read the map");
  return method === "GET" || method === "HEAD" ? undefined : { status: 405, text: "the map is read-only\n", more: { Allow: "GET, HEAD" } };
}

async function closeAll(servers: readonly Server[]): Promise<void> {
  for (const server of servers) server.closeAllConnections();
  await Promise.all(servers.map((server) => new Promise((done) => server.close(done))));
}

function listenError(code: string, port: number, address: string): Error | undefined {
  if (code === "EADDRINUSE")
    return addressInUse(
      `port ${port} on ${address} is already in use, maybe by another \`weft map\`: choose another with --port, or any free port with --port 0`,
    );
  return code === "EACCES" ? forbidden(`only root can use port ${port}: choose one above 1023 with --port`) : undefined;
}

export async function serveMap({ port, page, lines }: MapServerOptions): Promise<MapServer> {
  const secret = randomBytes(SECRET_BYTES).toString("base64url");
  const expected = sha256(`Bearer ${secret}`);
  const headers = headersFor(page);
  const closing = new AbortController();
  /** The users for each link's path. */
  const links = new Map<string, number>();

  const send = async (response: ServerResponse): Promise<void> => {
    const gone = linkedController(closing.signal);
    response.on("close", () => gone.abort());
    const { signal } = gone;
    response.writeHead(200, { ...headers, "Content-Type": "application/x-ndjson" });
    const write = async (line: MapLine): Promise<void> => {
      if (!response.write(`${JSON.stringify(line)}\n`)) await once(response, "drain", { signal });
    };
    try {
      for await (const line of lines(signal)) await write(line);
    } catch (error) {
      if (!signal.aborted) await write({ error: (error as Error).message });
    }
    response.end();
  };

  /** Returns null if the client may read the connections. */
  const answerTo = (request: IncomingMessage): Answer | null => {
    const refusal = refusalOf(request);
    if (refusal !== undefined) return refusal;
    const path = request.url ?? "";
    if (path === "/") return { status: 200, text: page, more: { "Content-Type": "text/html; charset=utf-8" } };
    const user = links.get(path);
    if (user !== undefined) {
      links.delete(path);
      if (!isOfUser(request.socket, user)) return { status: 403, text: "this link is for another user\n" };
      return { status: 302, text: "", more: { Location: `/#${secret}` } };
    }
    if (path !== "/connections") return { status: 404, text: "not found: this server has only / and /connections\n" };
    if (timingSafeEqual(sha256(request.headers.authorization ?? ""), expected)) return null;
    return { status: 401, text: `the secret is missing, or belongs to an earlier command: ${OPEN_PRINTED}\n` };
  };

  const handle = (request: IncomingMessage, response: ServerResponse): void => {
    const answer = answerTo(request);
    if (answer === null) {
      // A failure here has already aborted the signal: the page was closed.
      send(response).catch(() => response.destroy());
      return;
    }
    const { status, text, more } = answer;
    const type = { "Content-Type": "text/plain; charset=utf-8", "Content-Length": Buffer.byteLength(text) };
    response.writeHead(status, { ...headers, ...type, ...more }).end(text);
  };

  if (await wouldSharePort(LOOPBACK_ADDRESSES, port)) throw listenError("EADDRINUSE", port, LOOPBACK_ADDRESSES[0]);
  const { servers } = await listenOnLoopback(port, () => createServer(handle), listenError);
  const { family, address, port: bound } = servers[0]!.address() as AddressInfo;
  const origin = `http://${family === "IPv6" ? `[${address}]` : address}:${bound}`;
  return {
    port: bound,
    url: `${origin}/#${secret}`,
    linkFor(uid) {
      const path = `/open/${randomBytes(SECRET_BYTES).toString("base64url")}`;
      links.set(path, uid);
      return `${origin}${path}`;
    },
    async close() {
      closing.abort();
      await closeAll(servers);
    },
  };
}
