// A TCP connection of a client (RFC 7766): queries may arrive in any pieces and many at a time, and answers are sent as they become ready.
//
// A client that sends queries faster than it reads answers is not read from, so answers don't pile up here; hence the limit of queries in
// progress. A client that has closed its half of the connection still gets its answers.
import type { Socket } from "node:net";
import { LengthReader, lengthFramed } from "./message.ts";

/** RFC 7766 section 6.2.3 asks for a few seconds. */
const IDLE_MS = 10_000;
const IN_FLIGHT_MAX = 32;

/** Returns null if the query gets no answer. Never rejects. */
export type Answerer = (question: Uint8Array) => Uint8Array | null | Promise<Uint8Array | null>;

export class Conversation {
  readonly #socket: Socket;
  readonly #answer: Answerer;
  readonly #reader = new LengthReader();
  #waiting: Uint8Array[] = [];
  #inFlight = 0;
  #hasEnded = false;

  /** `onData` is called whenever the client sends something. */
  constructor(socket: Socket, answer: Answerer, onData: () => void) {
    this.#socket = socket;
    this.#answer = answer;
    socket.on("error", () => {}); // "close" follows
    socket.setTimeout(IDLE_MS, () => {
      // An answer may take longer if upstream servers are silent.
      if (this.#inFlight === 0) socket.destroy();
    });
    socket.on("data", (chunk: Buffer) => {
      onData();
      this.#waiting.push(...this.#reader.push(chunk));
      this.#advance();
    });
    socket.on("drain", () => this.#advance());
    socket.on("close", () => {
      this.#waiting = [];
    });
    socket.on("end", () => {
      this.#hasEnded = true;
      this.#advance();
    });
  }

  /** Reports whether all queries are answered. */
  get idle(): boolean {
    return this.#inFlight === 0 && this.#waiting.length === 0;
  }

  /** A client that is waiting for an answer gets a reset. This tells libraries that the server was restarted, and they ask again. */
  close(): void {
    const { idle } = this;
    this.#waiting = [];
    if (idle) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }

  /** Starts waiting queries while the limits allow it. */
  #advance(): void {
    let next = 0;
    while (next < this.#waiting.length && this.#inFlight < IN_FLIGHT_MAX && !this.#socket.writableNeedDrain) {
      this.#ask(this.#waiting[next++]!);
    }
    if (next > 0) this.#waiting = this.#waiting.slice(next);
    if (this.#waiting.length > 0) this.#socket.pause();
    else this.#socket.resume();
    if (this.#hasEnded && this.idle && !this.#socket.writableEnded) this.#socket.end();
  }

  #ask(question: Uint8Array): void {
    const answer = this.#answer(question);
    if (!(answer instanceof Promise)) {
      this.#send(answer);
      return;
    }
    this.#inFlight++;
    void answer.then((late) => {
      this.#inFlight--;
      this.#send(late);
      this.#advance();
    });
  }

  #send(answer: Uint8Array | null): void {
    if (answer !== null && this.#socket.writable) this.#socket.write(lengthFramed(answer));
  }
}
