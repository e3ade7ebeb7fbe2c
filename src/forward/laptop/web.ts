// Port 9480: serves .localhost names, and is an HTTP proxy for the network's names. sites.ts has the names, and origins.ts who may use them.
//
// Each request gets its own connection, because a browser uses one connection for several names. That costs no round trip, since the
// request is sent before the connection is open.
import { createServer, request as httpRequest, type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import { WeftError } from "../../base/errors.ts";
import { reset, splice } from "../channel.ts";
import type { Connection, Dialer } from "./dialer.ts";
import type { Link } from "./link.ts";
import { FOREIGN, type IsOwnName, isForeign, websocketCheck } from "./origins.ts";
import { type Listening, listenLocally } from "./ports.ts";
import { findName, listSites, parseLocalName, proxyScript, siteUrl } from "./sites.ts";
import { type Target, targetText } from "./specs.ts";

export const WEB_PORT = 9480;
/** If the default is in use, such as by another `weft forward`, so many ports after it are tried. */
const SPARE_PORTS = 9;
/** Cookies of logins often exceed Node's limit of 16 KB. */
const HEADER_BYTES_MAX = 256 * 1024;
const OWN_HOST = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i;
const ABSOLUTE = /^(?:http|ws):\/\/([^/?#]*)(.*)$/is;
/** They concern one connection, or this proxy. */
const HOP_HEADERS = ["connection", "keep-alive", "proxy-connection", "proxy-authorization"];

interface Refusal {
  readonly status: number;
  readonly text: string;
}

interface Route {
  readonly target: Target;
  readonly path: string;
  readonly isOwnName: IsOwnName;
  /** Advice for a port that Weft has chosen. */
  readonly ifRefused?: string;
}

const without = (raw: readonly string[], names: readonly string[]): string[] =>
  raw.filter((_, at) => !names.includes(raw[at - (at % 2)]!.toLowerCase()));

const TEXT_HEADERS = { "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff", "Cache-Control": "no-store" };

function refuseRequest(response: ServerResponse, { status, text }: Refusal): void {
  if (response.headersSent) response.socket?.resetAndDestroy();
  else response.writeHead(status, { ...TEXT_HEADERS, Connection: "close" }).end(`weft: ${text}\n`);
}

function refuseTunnel(socket: Socket, { status, text }: Refusal): void {
  socket.resume().end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\nweft: ${text}\n`);
}

class WebFront {
  readonly #link: Link;
  readonly #dialer: Dialer;

  constructor(link: Link, dialer: Dialer) {
    this.#link = link;
    this.#dialer = dialer;
  }

  server(): Server {
    const tunnel = (request: IncomingMessage, socket: unknown, head: Buffer): void => void this.#tunnel(request, socket as Socket, head);
    const answer = (request: IncomingMessage, response: ServerResponse): void =>
      void this.#answer(request, response).catch(({ message }: Error) => refuseRequest(response, { status: 400, text: message }));
    // An upload may take any time.
    const options = { requestTimeout: 0, maxHeaderSize: HEADER_BYTES_MAX, keepAliveTimeout: 0 };
    return createServer(options, answer).on("checkContinue", answer).on("connect", tunnel).on("upgrade", tunnel);
  }

  async #route(request: IncomingMessage): Promise<Route | Refusal> {
    const link = this.#link;
    if ((await link.session()) === null) return { status: 502, text: `the connection to ${link.host} is lost` };
    const { url = "", method, headers, socket } = request;
    const { network } = link.hello;
    const find = (name: string) => findName(link.names, network, name);
    const [, authority, rest = ""] = method === "CONNECT" ? ["", url] : (ABSOLUTE.exec(url) ?? []);
    const path = authority === undefined ? url : rest.replace(/^(?!\/)/, "/");
    // Programs with http_proxy send .localhost names here, too.
    const local = parseLocalName(authority ?? headers.host ?? "");
    const [, proxied, digits = "80"] = (local === null && /^([\w.-]+?)\.?(?::(\d{1,5}))?$/.exec(authority ?? "")) || [];
    const name = local?.name ?? proxied;
    if (name === undefined)
      return { status: 403, text: `this port only serves names such as ${siteUrl(network, "NAME", null, socket.localPort!)}` };
    if (find(name) === undefined) await link.refreshNames();
    else void link.refreshNames();
    const isOwnName = local === null ? (one: string): boolean => find(one) !== undefined : null;
    if (isForeign(request, isOwnName)) return { status: 403, text: this.#dialer.report(FOREIGN) };
    if (local === null && name.includes(".") && find(name) === undefined && !name.toLowerCase().endsWith(`.${network.toLowerCase()}`))
      return { status: 403, text: `this proxy only reaches network ${network}: add ${name} to no_proxy, or use the proxy.pac file` };
    if (local === null || local.port !== null) return { target: { name, port: local?.port ?? Number(digits) }, path, isOwnName };
    const ifRefused = `for another port, open ${siteUrl(network, find(name)?.name ?? name, null, socket.localPort!).replace("//", "//PORT.")}`;
    return { target: { name, port: find(name)?.httpPort ?? 80 }, path, isOwnName, ifRefused };
  }

  async #open(request: IncomingMessage): Promise<(Route & Connection) | Refusal> {
    const route = await this.#route(request);
    if ("status" in route) return route;
    const connection = await this.#dialer.dial(route.target, route.ifRefused);
    return typeof connection === "string" ? { status: 502, text: connection } : { ...route, ...connection };
  }

  /** Answers at localhost itself: the proxy's script, and otherwise the list of sites. */
  async #answerOwn(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [link, port] = [this.#link, request.socket.localPort!];
    if (isForeign(request, null)) return refuseRequest(response, { status: 403, text: FOREIGN });
    if ((await link.session()) === null) return refuseRequest(response, { status: 502, text: `the connection to ${link.host} is lost` });
    const { network } = link.hello;
    if (request.url === "/proxy.pac") {
      response.writeHead(200, { ...TEXT_HEADERS, "Content-Type": "application/x-ns-proxy-autoconfig" }).end(proxyScript(network, port));
      return;
    }
    await link.refreshNames();
    const lines = [
      ...listSites(link.names, network, port, []).map(({ url }) => url),
      siteUrl(network, "NAME", null, port).replace("//name", "//PORT.NAME"),
    ];
    response.writeHead(request.url === "/" ? 200 : 404, TEXT_HEADERS).end(`Sites on ${network}:\n${lines.join("\n")}\n`);
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.url?.startsWith("/") && OWN_HOST.test(request.headers.host ?? "")) return await this.#answerOwn(request, response);
    const opened = await this.#open(request);
    if ("status" in opened) return refuseRequest(response, opened);
    const { channel, failure, path, target } = opened;
    if (request.socket.destroyed) return void channel.destroy();
    let isOver = false;
    const fail = (text: string): void => {
      if (!isOver) refuseRequest(response, { status: 502, text });
      isOver = true;
      channel.destroy();
    };
    response.once("close", () => channel.destroy());
    const headers = [...without(request.rawHeaders, HOP_HEADERS), "Connection", "close"];
    const options = { method: request.method, path, headers, maxHeaderSize: HEADER_BYTES_MAX, insecureHTTPParser: true };
    const sent = httpRequest({ ...options, createConnection: () => channel } as object, (answer) => {
      try {
        response.writeHead(answer.statusCode!, answer.statusMessage, without(answer.rawHeaders, [...HOP_HEADERS, "transfer-encoding"]));
      } catch (error) {
        return fail(`${targetText(target)} sent an invalid answer: ${(error as Error).message}`);
      }
      // An event stream may send its first data much later.
      if (answer.headers["content-length"] === undefined) response.flushHeaders();
      // An answer without a length ends with its connection, even if that broke.
      answer.on("error", () => fail("")).pipe(response, { end: false });
      answer.once("end", () => {
        if (channel.errored && answer.headers["content-length"] === undefined && !answer.headers["transfer-encoding"]) return fail("");
        isOver = true;
        response.addTrailers(answer.trailers as Record<string, string>);
        response.end();
      });
    });
    sent.on("continue", () => response.writeContinue());
    sent.on("error", ({ message }) => response.headersSent || fail(`${targetText(target)} sent no answer in HTTP: ${message}`));
    request.pipe(sent);
    const reason = await failure;
    if (reason !== null) fail(reason);
  }

  /** For CONNECT and for websockets. */
  async #tunnel(request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> {
    const opened = await this.#open(request);
    if ("status" in opened) return refuseTunnel(socket, opened);
    const { channel, failure, path, isOwnName } = opened;
    const isConnect = request.method === "CONNECT";
    if (!isConnect) {
      const raw = without(request.rawHeaders, ["proxy-connection", "proxy-authorization"]);
      const lines = raw.map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`));
      channel.write(`${request.method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`, "latin1");
    }
    const reason = await failure;
    if (reason !== null) {
      channel.destroy();
      return refuseTunnel(socket, { status: 502, text: reason });
    }
    if (head.length > 0) socket.unshift(head);
    if (!isConnect) return splice(socket, channel);
    socket.write("HTTP/1.1 200 Connection established\r\n\r\n");
    const check = websocketCheck(isOwnName).on("error", () => {
      this.#dialer.report(FOREIGN);
      reset(socket);
    });
    splice(socket, channel, socket.pipe(check));
  }
}

/** Opens the port. `wanted` undefined: the default, or a free one after it. */
export async function serveWeb(link: Link, dialer: Dialer, wanted: number | undefined): Promise<Listening> {
  const front = new WebFront(link, dialer);
  for (let port = wanted ?? WEB_PORT; ; port++) {
    try {
      return await listenLocally(port, () => front.server(), "choose another with --port, or any free port with --port 0");
    } catch (error) {
      if (wanted !== undefined || port === WEB_PORT + SPARE_PORTS || !(error instanceof WeftError)) throw error;
    }
  }
}
