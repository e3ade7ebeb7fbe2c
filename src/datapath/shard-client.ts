// The main thread's side of a worker: requests return promises, notices call a function. The worker sleeps in the kernel, so each message
// is followed by a write to its eventfd.
//
// When the worker dies, all pending and later requests are rejected. shard-supervisor.ts starts the next one.
import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import { threadsOriginMs } from "../base/clock.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import type { DatapathIo, ShardLoop } from "./io.ts";
import type { CipherInfo, FromWorker, Kind, Notice, Protocol, Request, ToWorker, WorkerStart } from "./messages.ts";

export interface ClientOptions extends Omit<WorkerStart, "clockOriginMs" | "bell"> {
  readonly onNotice: (notice: Notice) => void;
  /** The worker ended without being asked to stop. */
  readonly onDeath: (error: WeftError) => void;
}

interface Waiting {
  readonly resolve: (reply: never) => void;
  readonly reject: (error: Error) => void;
}

export class ShardClient {
  readonly #loop: ShardLoop;
  readonly #port: MessagePort;
  readonly #bell: Int32Array;
  readonly #options: ClientOptions;
  readonly #waiting = new Map<number, Waiting>();
  #nextId = 1;
  #wakeFd = -1;
  #cipher: CipherInfo = { by: "none", reason: "the worker has not started" };
  #death: WeftError | null = null;
  #stopping = false;
  #ready: PromiseWithResolvers<void> | null = null;
  readonly #exited: Promise<void>;

  private constructor(io: DatapathIo, options: ClientOptions) {
    this.#options = options;
    const { port1, port2 } = new MessageChannel();
    const bell = new SharedArrayBuffer(4);
    const { onNotice: _onNotice, onDeath: _onDeath, ...settings } = options;
    const start: WorkerStart = { ...settings, clockOriginMs: threadsOriginMs(), bell };
    this.#port = port1;
    this.#bell = new Int32Array(bell);
    this.#loop = io.startShard(start, port2, options.onNotice);
    this.#port.on("message", (message: FromWorker) => this.#receive(message));
    this.#exited = this.#loop.ended.then((reason) => this.#ended(reason));
  }

  /** Starts a worker. Resolves when its loop runs. */
  static async start(io: DatapathIo, options: ClientOptions): Promise<ShardClient> {
    const client = new ShardClient(io, options);
    client.#ready = Promise.withResolvers();
    await client.#ready.promise;
    return client;
  }

  /** Reports whether the worker, with its duplicates of descriptors, has ended. */
  get dead(): boolean {
    return this.#death !== null;
  }

  get cipher(): CipherInfo {
    return this.#cipher;
  }

  request<K extends Kind>(
    request: Protocol[K]["request"] & { kind: K },
    transfer: readonly ArrayBuffer[] = [],
  ): Promise<Protocol[K]["reply"]> {
    if (this.#death !== null) return Promise.reject(this.#death);
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      this.#send({ id, request: request as Request }, transfer);
    });
  }

  /** Sends a request whose reply would only cost a wake-up. Nobody learns if it fails. */
  tell(request: Request, transfer: readonly ArrayBuffer[]): void {
    if (this.#death === null) this.#send({ id: null, request }, transfer);
  }

  /** Acknowledges captured records. The worker reads this with the next message, so it isn't woken up. */
  captured(lengthBytes: number): void {
    if (this.#death === null) this.#port.postMessage({ captured: lengthBytes } satisfies ToWorker);
  }

  /** Ends the thread at any point, as a bug might, to test the recovery. */
  async kill(): Promise<void> {
    const ended = this.#loop.terminate();
    this.#loop.wake(this.#wakeFd); // a thread can't be ended while it sleeps in the kernel
    await ended;
    await this.#exited;
  }

  /** Ends the loop. Resolves when the thread has ended and the poller's descriptors are closed. */
  async stop(): Promise<Protocol["stop"]["reply"]["released"]> {
    if (this.#death !== null) return [];
    this.#stopping = true;
    const { released } = await this.request({ kind: "stop" });
    await this.#exited;
    return released;
  }

  #send(message: ToWorker, transfer: readonly ArrayBuffer[]): void {
    this.#port.postMessage(message, [...transfer]);
    Atomics.add(this.#bell, 0, 1);
    Atomics.notify(this.#bell, 0);
    this.#loop.wake(this.#wakeFd);
  }

  #receive(message: FromWorker): void {
    if ("notice" in message) {
      if (message.notice !== "ready") {
        this.#options.onNotice(message);
        return;
      }
      this.#wakeFd = message.wakeFd;
      this.#cipher = message.cipher;
      this.#ready?.resolve();
      this.#ready = null;
      return;
    }
    const waiting = this.#waiting.get(message.id);
    if (waiting === undefined) return;
    this.#waiting.delete(message.id);
    if ("failure" in message) waiting.reject(new WeftError("INTERNAL", `the datapath worker failed: ${message.failure}`));
    else waiting.resolve(message.reply as never);
  }

  #ended(reason: string): void {
    this.#death = unavailable(this.#stopping ? "the datapath has been stopped" : `the datapath worker died: ${reason}`);
    for (let rest = receiveMessageOnPort(this.#port); rest !== undefined; rest = receiveMessageOnPort(this.#port))
      this.#receive(rest.message);
    this.#port.close();
    this.#ready?.reject(this.#death);
    for (const { reject } of this.#waiting.values()) reject(this.#death);
    this.#waiting.clear();
    if (!this.#stopping && this.#ready === null) this.#options.onDeath(this.#death);
    this.#ready = null;
  }
}
