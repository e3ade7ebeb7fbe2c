// Passes an HTTP request on to a site, and its answer back.
//
// Each request gets its own connection, because a browser uses one connection to a proxy for several names. That costs no round trip, since
// the request is sent before the connection is open.
import { request as httpRequest, type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import type { Connection } from "./dialer.ts";
import { type Target, targetText } from "./specs.ts";

/** Cookies of logins often exceed Node's limit of 16 KB. */
export const HEADER_BYTES_MAX = 256 * 1024;
export const TEXT_HEADERS = {
  "Content-Type": "text/plain; charset=utf-8",
  "X-Content-Type-Options": "nosniff",
  "Cache-Control": "no-store",
};
const PROXY_HEADERS = ["proxy-connection", "proxy-authorization"];
const HOP_HEADERS = [...PROXY_HEADERS, "connection", "keep-alive"];

export interface Refusal {
  readonly status: number;
  readonly text: string;
}

/** `raw`: names and values in turn. */
const without = (raw: readonly string[], names: readonly string[]): string[] =>
  raw.filter((_, at) => !names.includes(raw[at - (at % 2)]!.toLowerCase()));

/** nginx and others redirect to the name of the request, but with the port that they listen at. */
function withOwnPort(location: string, host: string, sitePort: number): string {
  const [, name = "", port = "80", rest] = /^http:\/\/([^/:?#]+\.localhost)(?::(\d+))?([/?#].*|)$/is.exec(location) ?? [];
  return Number(port) === sitePort && host.toLowerCase().startsWith(`${name.toLowerCase()}:`) && rest !== undefined
    ? `http://${host}${rest}`
    : location;
}

/** Resets the connection if it is too late for a status. */
export function refuseRequest(response: ServerResponse, { status, text }: Refusal): void {
  if (response.headersSent) response.socket?.resetAndDestroy();
  else response.writeHead(status, STATUS_CODES[status], { ...TEXT_HEADERS, Connection: "close" }).end(`weft: ${text}\n`);
}

/** Returns the head of a request for another protocol, such as a websocket. */
export function upgradeHead({ method, rawHeaders }: IncomingMessage, path: string): string {
  const lines = without(rawHeaders, PROXY_HEADERS).map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  return `${method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`;
}

export function relayRequest(
  request: IncomingMessage,
  response: ServerResponse,
  { channel, failure, path, target }: Connection & { readonly path: string; readonly target: Target },
): void {
  let isOver = false;
  const fail = (text: string): void => {
    if (!isOver) refuseRequest(response, { status: 502, text });
    isOver = true;
    channel.destroy();
  };
  const relayAnswer = (answer: IncomingMessage): void => {
    const length = answer.headers["content-length"];
    const hasLength = length !== undefined && answer.headers["transfer-encoding"] === undefined;
    // Node converts a Content-Disposition that follows the length, which breaks the names of files.
    const headers = without(answer.rawHeaders, [...HOP_HEADERS, "transfer-encoding", "content-length"]).map((text, at, all) =>
      at % 2 === 1 && all[at - 1]!.toLowerCase() === "location" ? withOwnPort(text, request.headers.host ?? "", target.port) : text,
    );
    try {
      response.writeHead(answer.statusCode!, answer.statusMessage, [...headers, ...(hasLength ? ["Content-Length", length] : [])]);
    } catch (error) {
      fail(`${targetText(target)} sent an invalid answer: ${(error as Error).message}`);
      return;
    }
    // An event stream may send its first data much later.
    if (!hasLength) response.flushHeaders();
    answer.on("error", () => fail("")).pipe(response, { end: false });
    answer.once("end", () => {
      // An answer that has neither a length nor chunks ends with its connection, even if that broke.
      if (channel.errored && !hasLength && answer.headers["transfer-encoding"] === undefined) return fail("");
      try {
        response.addTrailers(answer.trailers as Record<string, string>);
      } catch {
        return fail("");
      }
      isOver = true;
      response.end();
      channel.resume().end();
    });
  };
  if (request.socket.destroyed) channel.destroy();
  response.once("close", () => (isOver && request.complete) || channel.destroy());
  void failure.then((reason) => reason !== null && fail(reason));

  const headers = [...without(request.rawHeaders, HOP_HEADERS), "Connection", "close"];
  // Browsers accept answers that Node's strict parser refuses, and no other request shares the connection.
  const options = { method: request.method, path, headers, maxHeaderSize: HEADER_BYTES_MAX, insecureHTTPParser: true };
  const sent = httpRequest({ ...options, createConnection: () => channel } as object, relayAnswer);
  sent.on("upgrade", () => fail(`${targetText(target)} switched to another protocol without being asked`));
  sent.on("continue", () => response.writeContinue());
  sent.on("error", ({ message }) => {
    if (!response.headersSent) void failure.then((reason) => fail(reason ?? `${targetText(target)} sent no HTTP response: ${message}`));
  });
  request.pipe(sent);
}
