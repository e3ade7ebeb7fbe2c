// Serves a sandbox's resolver on its UDP and TCP sockets. An error only affects the client that caused it: a datagram that can't be
// answered is dropped, and a broken connection is closed. Idle connections don't keep others out: if there are too many, the one that was
// idle longest is closed.
import { createSocket, type Socket as Datagrams, type SocketOptions } from "node:dgram";
import { once } from "node:events";
import { createServer, type Server as Listener, type Socket } from "node:net";
import { systemTimers, within } from "../base/clock.ts";
import type { LoopbackService } from "../ports/native.ts";
import { Conversation } from "./conversation.ts";

const CONNECTIONS_MAX = 128;
/** Some clients keep their connections. */
const DRAIN_MS = 1000;

export interface Answering {
  /** As in Resolver. */
  answer(bytes: Uint8Array, overTcp: boolean): Uint8Array | null | Promise<Uint8Array | null>;
}

export interface Serving {
  close(): void;
}

export class ResolverServer implements Serving {
  readonly #resolver: Answering;
  readonly #datagrams: Datagrams;
  readonly #listener: Listener;
  /** Ordered by when each was last active, the latest at the end. */
  readonly #conversations = new Set<Conversation>();
  #closed = false;

  private constructor(resolver: Answering, family: 4 | 6) {
    this.#resolver = resolver;
    // Clients are identified by address. The default lookup would delay each answer by a turn of the event loop.
    const lookup: SocketOptions["lookup"] = (address, _, done) => done(null, address, family);
    this.#datagrams = createSocket({ type: `udp${family}`, lookup });
    this.#datagrams.on("message", (bytes, { port, address }) => {
      // Programs with raw sockets can send from port 0, but nothing can be sent to it.
      if (port !== 0) void this.#answerDatagram(bytes, port, address);
    });
    this.#datagrams.on("error", ignore);
    this.#listener = createServer({ allowHalfOpen: true }, (connection) => this.#accept(connection));
    this.#listener.on("error", ignore);
  }

  /** Takes ownership of the descriptors. */
  static async start(resolver: Answering, { udp, tcp }: Partial<LoopbackService>, family: 4 | 6 = 4): Promise<ResolverServer> {
    const server = new ResolverServer(resolver, family);
    const listening = Promise.all([
      udp !== undefined && once(server.#datagrams, "listening"),
      tcp !== undefined && once(server.#listener, "listening"),
    ]);
    listening.catch(ignore); // the caller gets the first failure from `await` below
    try {
      if (udp !== undefined) server.#datagrams.bind({ fd: udp });
      if (tcp !== undefined) server.#listener.listen({ fd: tcp });
      await listening;
      return server;
    } catch (error) {
      server.close(); // closes the other descriptor as well
      throw error;
    }
  }

  /** Accepts no more connections. Resolves when the present ones have ended, or after a moment. */
  async drain(): Promise<void> {
    await within(systemTimers, DRAIN_MS, new Promise((done) => this.#listener.close(done)));
  }

  close(): void {
    this.#closed = true;
    this.#datagrams.close();
    this.#listener.close();
    for (const conversation of this.#conversations) conversation.close();
  }

  #accept(connection: Socket): void {
    const all = this.#conversations;
    if (all.size >= CONNECTIONS_MAX) {
      const oldestFirst = [...all];
      const silent = oldestFirst.find(({ idle }) => idle) ?? oldestFirst[0]!;
      all.delete(silent);
      silent.close();
    }
    const conversation = new Conversation(
      connection,
      (question) => this.#resolver.answer(question, true),
      () => {
        all.delete(conversation);
        all.add(conversation);
      },
    );
    all.add(conversation);
    connection.on("close", () => all.delete(conversation));
  }

  async #answerDatagram(bytes: Uint8Array, port: number, address: string): Promise<void> {
    const prompt = this.#resolver.answer(bytes, false);
    const answer = prompt instanceof Promise ? await prompt : prompt;
    if (answer !== null && !this.#closed) this.#datagrams.send(answer, 0, answer.length, port, address, ignore);
  }
}

const ignore = (): void => {};
