// Requests to Kubernetes' API server: lists in pages, watches, and patches. Each names its failure with a remedy; watch.ts repeats them.

import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { isIP } from "node:net";
import { text as consumeText } from "node:stream/consumers";
import { checkServerIdentity } from "node:tls";
import { DISTANT_SERVER } from "../base/distant-servers.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import type { Access } from "./access.ts";

/** The API server refused a request. */
export class ApiRefusal extends WeftError {
  readonly status: number;

  constructor(status: number, message: string) {
    super(status === 403 ? "PERMISSION_DENIED" : status === 404 ? "NOT_FOUND" : "UNAVAILABLE", message);
    this.status = status;
  }
}

export interface WatchEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR";
  readonly object: unknown;
}

export interface Page {
  readonly items: readonly unknown[];
  readonly version: string;
}

interface RawList {
  readonly metadata?: { readonly resourceVersion?: string; readonly continue?: string };
  readonly items?: readonly unknown[] | null;
}

interface Sent {
  readonly method?: string;
  readonly body?: object;
  readonly signal?: AbortSignal | undefined;
}

const ANSWER_MS = 30_000;
const PAGE = 500;
/** After this idle time, the kernel probes the peer, to notice a server whose machine has died. */
const KEEP_ALIVE_MS = 15_000;
const NEW_LINE = 10;

const REMEDIES: Readonly<Record<number, (from: string) => string>> = {
  401: (from) => `renew the certificate or token of ${from}`,
  403: (from) => `bind the role from "weft kubernetes manifest" to the user of ${from}`,
};

export class KubernetesClient {
  readonly #access: Access;
  readonly #agent = new Agent({ keepAlive: true, keepAliveMsecs: KEEP_ALIVE_MS });
  readonly #answerMs: number;

  constructor(access: Access, answerMs = ANSWER_MS) {
    this.#access = access;
    this.#answerMs = answerMs;
  }

  async get<T>(path: string, signal?: AbortSignal): Promise<T> {
    return JSON.parse(await this.#text(path, { signal })) as T;
  }

  /** The server's current version, which grows with every change. */
  async version(path: string, signal?: AbortSignal): Promise<number> {
    return Number((await this.get<RawList>(`${path}?limit=1`, signal)).metadata?.resourceVersion);
  }

  /** Yields all objects below the path at one version. Rejects with status 410 if that takes the server too long. */
  async *list(path: string, signal?: AbortSignal, limit = PAGE): AsyncGenerator<Page> {
    let next = "";
    do {
      const { metadata = {}, items } = await this.get<RawList>(
        `${path}?limit=${limit}${next && `&continue=${encodeURIComponent(next)}`}`,
        signal,
      );
      yield { items: items ?? [], version: metadata.resourceVersion ?? "" };
      next = metadata.continue ?? "";
    } while (next !== "");
  }

  /**
   * Calls `each` with every event since that version, as it arrives, and `heard` at each sign of life. Resolves when the server ends the
   * watch, which it does after `seconds`.
   */
  async watch(
    path: string,
    options: { readonly version: string; readonly seconds: number; readonly signal: AbortSignal; readonly heard: () => void },
    each: (events: readonly WatchEvent[]) => void,
  ): Promise<void> {
    const query = `watch=1&allowWatchBookmarks=true&resourceVersion=${encodeURIComponent(options.version)}&timeoutSeconds=${options.seconds}`;
    const answer = await this.#ask(`${path}?${query}`, { signal: options.signal });
    answer.socket.setTimeout(0);
    options.heard();
    let rest: Buffer[] = [];
    for await (const part of this.#parts(answer)) {
      options.heard();
      const end = part.lastIndexOf(NEW_LINE);
      if (end < 0) {
        rest.push(part);
        continue;
      }
      const lines = Buffer.concat([...rest, part.subarray(0, end)]).toString();
      rest = [part.subarray(end + 1)];
      each(lines.split("\n").flatMap((line) => (line.trim() === "" ? [] : (JSON.parse(line) as WatchEvent))));
    }
  }

  /**
   * Changes fields of an object. Null removes a field, and lists such as a node's conditions are merged by their items' types. A node's
   * status has a separate path: "/api/v1/nodes/NAME/status".
   */
  async patch(path: string, body: object): Promise<void> {
    await this.#text(path, { method: "PATCH", body });
  }

  /** Ends all requests. */
  close(): void {
    this.#agent.destroy();
  }

  async #text(path: string, sent: Sent): Promise<string> {
    return await this.#read(await this.#ask(path, sent));
  }

  async #ask(path: string, sent: Sent): Promise<IncomingMessage> {
    const answer = await this.#send(path, sent);
    if (answer.statusCode! < 300) return answer;
    throw refusalOf(answer.statusCode!, await this.#read(answer), this.#access);
  }

  async #read(answer: IncomingMessage): Promise<string> {
    return await consumeText(this.#parts(answer));
  }

  async *#parts(answer: IncomingMessage): AsyncGenerator<Buffer> {
    try {
      yield* answer as AsyncIterable<Buffer>;
    } catch (error) {
      throw this.#failed(error as Error);
    }
  }

  #failed({ message }: Error): WeftError {
    return unavailable(`the API server at ${this.#access.server} doesn't answer: ${message}`);
  }

  /** Rejects if the server is silent for long, even in the middle of its answer. */
  #send(path: string, sent: Sent): Promise<IncomingMessage> {
    const { method = "GET", body, signal } = sent;
    const { server, serverName, isVerified } = this.#access;
    return new Promise((resolve, reject) => {
      const { token, ...tls } = this.#access.credentials();
      const host = serverName ?? new URL(server).hostname.replace(/^\[|\]$/g, "");
      const call = request(`${server}${path}`, {
        ...{ method, agent: this.#agent, ...tls, rejectUnauthorized: isVerified, timeout: this.#answerMs },
        ...DISTANT_SERVER,
        ...(signal && { signal }),
        // Proxies use it to choose the server. IP addresses can't be sent this way (RFC 6066).
        ...(serverName !== null && isIP(serverName) === 0 && { servername: serverName }),
        checkServerIdentity: (_name, shown) => checkServerIdentity(host, shown),
        headers: {
          Accept: "application/json",
          ...(body && { "Content-Type": "application/strategic-merge-patch+json" }),
          ...(token && { Authorization: `Bearer ${token}` }),
        },
      });
      const late = new Error(`no answer for ${this.#answerMs / 1000} s`);
      let answer: IncomingMessage | null = null;
      call.once("timeout", () => (answer ?? call).destroy(late));
      call.once("error", (error: NodeJS.ErrnoException) => {
        // The server closed an idle connection while the request was in flight. All requests here can be repeated.
        if (call.reusedSocket && answer === null && error.code === "ECONNRESET") resolve(this.#send(path, sent));
        else reject(this.#failed(error));
      });
      call.once("response", (given) => {
        answer = given;
        resolve(given);
      });
      call.end(body && JSON.stringify(body));
    });
  }
}

function refusalOf(status: number, text: string, { server, from }: Access): ApiRefusal {
  let reason = text.trim().slice(0, 200);
  try {
    reason = (JSON.parse(text) as { message?: string }).message ?? reason;
  } catch {
    // Proxies answer in HTML.
  }
  const remedy = REMEDIES[status]?.(from);
  return new ApiRefusal(
    status,
    `the API server at ${server} refuses the request: ${reason || `status ${status}`}${remedy ? `; ${remedy}` : ""}`,
  );
}
