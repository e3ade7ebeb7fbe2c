// Answers JSON over HTTP on a Unix socket, as the plugin protocols of container engines require. Each method is a path.
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { connect } from "node:net";
import { dirname } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import type { z } from "zod";
import { addressInUse, cannotWriteState, invalidArgument } from "./errors.ts";
import { race } from "./waiting.ts";

const BODY_MAX_BYTES = 1_000_000;
const FOLDER_MODE = 0o755;
/** Only this user can connect. */
const UMASK = 0o177;
/** When the server closes, requests in progress get this long. */
const CLOSE_GRACE_MS = 2000;

export type JsonMethod = (message: unknown) => object | Promise<object>;

/** Validates a message against its protocol. Throws if a field has the wrong type. `from`: "Docker's request /Plugin.Activate". */
export function readMessage<T extends z.ZodType>(type: T, message: unknown, from: string): z.output<T> {
  const result = type.safeParse(message);
  if (result.success) return result.data;
  const [{ path, message: reason }] = result.error.issues as [z.core.$ZodIssue];
  const place = path.length === 0 ? "isn't an object" : `has an invalid field ${path.join(".")}`;
  throw invalidArgument(`${from} ${place}: ${reason}: the versions of its sender and of Weft don't match; upgrade the older one`);
}

export interface JsonAnswer {
  readonly status: number;
  readonly body: object;
}

export interface JsonServerOptions {
  readonly path: string;
  /** A socket at this path that systemd opened and keeps. */
  readonly inheritedFd?: number | null;
  /** What to do if another program answers on the socket. */
  readonly remedy: string;
  /** By path: "/Plugin.Activate". */
  readonly methods: Readonly<Record<string, JsonMethod>>;
  readonly contentType: string;
  /** Longer requests are refused. */
  readonly maxBytes?: number;
  readonly unknown: (path: string) => JsonAnswer;
  readonly failed: (path: string, error: Error) => JsonAnswer;
}

export class JsonServer {
  readonly #server: Server;
  readonly #active = new Set<Promise<void>>();

  /** Throws ADDRESS_IN_USE if another program answers on the socket. */
  static async listen(options: JsonServerOptions): Promise<JsonServer> {
    const { path, inheritedFd = null } = options;
    if (inheritedFd === null) await makeRoom(options);
    const server = new JsonServer(options);
    await new Promise<void>((resolve, reject) => {
      server.#server.once("error", (error) => reject(cannotWriteState(path, error)));
      const before = process.umask(UMASK);
      server.#server.listen(inheritedFd === null ? { path } : { fd: inheritedFd }, resolve); // binds immediately
      process.umask(before);
    });
    return server;
  }

  private constructor({ methods, contentType, maxBytes = BODY_MAX_BYTES, unknown, failed }: JsonServerOptions) {
    // Clients send requests on connections that were idle for a long time. A request that arrives while the server closes its connection
    // would be lost.
    this.#server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
      const path = request.url ?? "";
      const answer = ({ status, body }: JsonAnswer): void => {
        const text = JSON.stringify(body);
        response.writeHead(status, { "Content-Type": contentType, "Content-Length": Buffer.byteLength(text) });
        response.end(text);
      };
      const method = Object.hasOwn(methods, path) ? methods[path] : undefined;
      if (method === undefined) return answer(unknown(path));
      const answered = bodyOf(request, maxBytes)
        .then((message) => method(message))
        .then(
          (body) => answer({ status: 200, body }),
          (error: Error) => answer(failed(path, error)),
        )
        .finally(() => this.#active.delete(answered));
      this.#active.add(answered);
    });
  }

  /** Accepts no more requests, and lets those in progress finish if they do so soon. */
  async close(): Promise<void> {
    const closed = new Promise<void>((done) => this.#server.close(() => done()));
    await race([Promise.all(this.#active), wait(CLOSE_GRACE_MS, undefined, { ref: false })]);
    this.#server.closeAllConnections();
    await closed;
  }
}

/** Creates the socket's folder, and removes what a killed daemon left there. */
async function makeRoom({ path, remedy }: JsonServerOptions): Promise<void> {
  mkdirSync(dirname(path), { recursive: true, mode: FOLDER_MODE });
  if (!existsSync(path)) return;
  if (await answers(path)) throw addressInUse(`another program is already listening on ${path}: ${remedy}`);
  rmSync(path);
}

async function bodyOf(message: IncomingMessage, maxBytes: number): Promise<unknown> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of message as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes <= maxBytes) parts.push(part);
  }
  // Checked only now, because a client that is still sending wouldn't get the answer.
  if (bytes > maxBytes) throw invalidArgument(`the request has ${bytes} bytes, but at most ${maxBytes} are allowed`);
  const text = Buffer.concat(parts).toString();
  if (text.trim() === "") return {};
  try {
    return JSON.parse(text) ?? {};
  } catch (error) {
    throw invalidArgument(`the request isn't JSON: ${(error as Error).message}`);
  }
}

/** Reports whether a program accepts connections on the socket. */
export function answers(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(true);
    });
    socket.on("error", () => resolve(false));
  });
}
