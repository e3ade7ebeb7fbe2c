// Passes queries on to Docker's resolver in one container. They come from 127.0.0.12, which the table of fronts.ts lets through.
//
// All datagrams share one socket, because opening one in another namespace takes longer than Docker's answer. Each gets an id of its own,
// since programs may have chosen the same. Only programs in the container could forge an answer, and only they get it.
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { linkedController } from "../base/waiting.ts";
import { CONTAINER_RESOLVER_ADDRESS, RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import type { Native } from "../ports/native.ts";
import { HEADER_BYTES } from "./message.ts";
import { admitted, QueryLimit } from "./query-limits.ts";
import { exchangeTcp, openInside, type SocketSource } from "./transport.ts";

export type DockerResolverNative = SocketSource & Pick<Native, "connectLoopback">;

const DNS_PORT = 53;
/** Docker gives each of up to three servers 4 s. */
const ANSWER_MS = 15_000;
/** The same limit as Docker's. */
const DATAGRAMS_MAX = 1024;
/** Each takes a descriptor of the daemon. */
const CONNECTIONS_MAX = 32;
const IDS = 0x10000;

/** Null: no answer. "refused": nothing listens where the socket's datagrams go. */
type Outcome = Uint8Array | null | "refused";

export class DockerResolver {
  readonly #native: DockerResolverNative;
  readonly #namespace: string;
  readonly #connections = new QueryLimit(CONNECTIONS_MAX, ANSWER_MS);
  readonly #waiting = new Map<number, (outcome: Outcome) => void>();
  readonly #closing = new AbortController();
  #socket: Promise<Socket> | null = null;
  #lastId = 0;

  constructor(native: DockerResolverNative, namespace: string) {
    this.#native = native;
    this.#namespace = namespace;
  }

  /** Never rejects. Null: Docker hasn't answered. */
  async ask(query: Uint8Array, overTcp: boolean, timeoutMs = ANSWER_MS): Promise<Uint8Array | null> {
    if (overTcp) return await admitted([this.#connections], () => this.#overTcp(query, timeoutMs)).catch(() => null);
    const first = await this.#overUdp(query, timeoutMs);
    // Conntrack ties a socket to the port that Docker had at the time, and a restarted Docker has another.
    const outcome = first === "refused" ? await this.#overUdp(query, timeoutMs) : first;
    return outcome === "refused" ? null : outcome;
  }

  close(): void {
    this.#closing.abort();
    this.#drop(null);
  }

  async #overTcp(query: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const fd = await this.#native.connectLoopback(this.#namespace, CONTAINER_RESOLVER_ADDRESS, RESOLVER_ADDRESS, DNS_PORT);
    const over = linkedController(this.#closing.signal);
    return await exchangeTcp(RESOLVER_ADDRESS, fd, query, timeoutMs, () => true, over.signal).finally(() => over.abort());
  }

  #overUdp(query: Uint8Array, timeoutMs: number): Promise<Outcome> {
    if (this.#waiting.size >= DATAGRAMS_MAX || this.#closing.signal.aborted) return Promise.resolve(null);
    do this.#lastId = (this.#lastId + 1) % IDS;
    while (this.#waiting.has(this.#lastId));
    const [id, bytes] = [this.#lastId, Buffer.from(query)];
    bytes.writeUInt16BE(id);
    return new Promise((resolve) => {
      const finish = (outcome: Outcome): void => {
        clearTimeout(timer);
        this.#waiting.delete(id);
        if (outcome instanceof Uint8Array) outcome.set(query.subarray(0, 2));
        resolve(outcome);
      };
      const timer = setTimeout(() => {
        finish(null);
        // A starting Docker may have had no rules yet when conntrack saw the first datagram.
        if (this.#waiting.size === 0) this.#drop(null);
      }, timeoutMs);
      this.#waiting.set(id, finish);
      this.#socket ??= this.#open();
      const opened = this.#socket;
      // The kernel may report the refusal of one datagram when the next is sent, and Node only passes that to the callback.
      const sent = (error: Error | null): unknown => error && this.#socket === opened && this.#drop("refused");
      opened.then((socket) => this.#socket === opened && socket.send(bytes, sent)).catch(() => this.#socket === opened && this.#drop(null));
    });
  }

  async #open(): Promise<Socket> {
    const fd = await openInside(this.#native, this.#namespace, CONTAINER_RESOLVER_ADDRESS);
    const socket = createSocket("udp4");
    socket.on("message", (answer) => answer.length >= HEADER_BYTES && this.#waiting.get(answer.readUInt16BE(0))?.(answer));
    socket.on("error", () => this.#drop("refused"));
    try {
      socket.bind({ fd });
      socket.connect(DNS_PORT, RESOLVER_ADDRESS);
      await once(socket, "connect");
      return socket;
    } catch (error) {
      socket.close();
      throw error;
    }
  }

  /** The next query opens a new socket. */
  #drop(outcome: Outcome): void {
    this.#socket?.then((socket) => socket.close()).catch(() => {});
    this.#socket = null;
    for (const finish of [...this.#waiting.values()]) finish(outcome);
  }
}
