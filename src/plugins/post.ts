// One request of the plugin protocol: an HTTP/1.1 POST with JSON in both directions, over a Unix socket or TCP. The answer's size and the
// time until it is complete are limited, because plugins are third-party programs. A late answer is still passed on, because it may contain
// something that the plugin has assigned.
import { type ClientRequest, request as httpRequest, type IncomingMessage, type RequestOptions } from "node:http";
import { request as httpsRequest } from "node:https";
import { consumeUpTo } from "../base/limited-input.ts";
import { VERSION } from "../config/defaults.ts";
import { bracketed } from "../net/text.ts";
import { HTTP_PORT, HTTPS_PORT, type PluginAddress } from "./discovery.ts";
import { explainTls } from "./tls.ts";

const ACCEPT = "application/vnd.docker.plugins.v1.2+json";
const ANSWER_MAX_BYTES = 1024 * 1024;
const CONNECT_TIMEOUT_MS = 15_000;

export interface Answer {
  readonly status: number;
  readonly text: string;
}

/** The plugin didn't receive the request, so it can be repeated. */
export class NotConnected extends Error {}

function open(address: PluginAddress, options: RequestOptions): ClientRequest {
  if (address.kind === "unix") return httpRequest({ ...options, socketPath: address.path });
  const at = { ...options, host: address.host, port: address.port };
  if (address.tls === null) return httpRequest(at);
  const { verify, ...files } = address.tls;
  return httpsRequest({ ...at, ...files, rejectUnauthorized: verify });
}

/** As in the URL. Over a Unix socket it is empty, as from dockerd 20.10. */
function hostHeader(address: PluginAddress): string {
  if (address.kind === "unix") return "";
  const host = bracketed(address.host);
  return address.port === (address.tls === null ? HTTP_PORT : HTTPS_PORT) ? host : `${host}:${address.port}`;
}

/**
 * Sends a request to `path`, such as "/IpamDriver.RequestPool". `body` is null for a request without one. Rejects with NotConnected,
 * TlsFailed or an Error. `late` is called with an answer that arrives after `timeoutMs`; without `late`, the request is aborted at that
 * time.
 */
export function post(
  address: PluginAddress,
  path: string,
  body: string | null,
  timeoutMs: number,
  late?: (answer: Answer) => void,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const payload = body ?? "";
    const request = open(address, {
      method: "POST",
      agent: false, // a reused connection may belong to a plugin that has ended
      setHost: false,
      path,
      headers: { Host: hostHeader(address), "User-Agent": `weft/${VERSION}`, "Content-Length": Buffer.byteLength(payload), Accept: ACCEPT },
    });
    // Until it is connected, the plugin can't have received the request.
    let mayRepeat = true;
    const fail = (error: Error): void => {
      clearTimeout(timer);
      request.destroy();
      const refused = address.kind === "tcp" && address.tls !== null ? explainTls(error, address.tls, address.host) : null;
      reject(refused ?? (mayRepeat ? new NotConnected(error.message) : error));
    };
    let isLate = false;
    const giveUp = (afterMs: number): void => {
      const error = new Error(`no answer within ${afterMs / 1000} s`);
      if (late === undefined || mayRepeat) {
        mayRepeat = false; // a slow plugin may have received the request
        fail(error);
        return;
      }
      isLate = true;
      request.socket?.unref(); // the daemon may end before the answer arrives
      reject(error);
    };
    const connectMs = Math.min(CONNECT_TIMEOUT_MS, timeoutMs);
    let timer = setTimeout(giveUp, connectMs, connectMs);
    const taken = (): void => {
      mayRepeat = false;
      clearTimeout(timer);
      timer = setTimeout(giveUp, timeoutMs, timeoutMs);
    };
    request.on("socket", (socket) => {
      const event = address.kind === "tcp" && address.tls !== null ? "secureConnect" : "connect";
      if (!socket.connecting && event === "connect") taken();
      else socket.once(event, taken);
    });
    request.on("error", fail);
    request.on("response", (response) => {
      read(response).then((text) => {
        clearTimeout(timer);
        const answer = { status: response.statusCode ?? 0, text };
        if (isLate) late?.(answer);
        else resolve(answer);
      }, fail);
    });
    request.end(payload);
  });
}

async function read(response: IncomingMessage): Promise<string> {
  const bytes = await consumeUpTo(response, ANSWER_MAX_BYTES);
  if (bytes === null) throw new Error(`an answer of more than ${ANSWER_MAX_BYTES} bytes`);
  return bytes.toString();
}
