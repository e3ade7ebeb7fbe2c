// The client for a host in this process. It calls the API's handlers without a socket, so it needs no folder, and no mock can see it.
// Messages are still encoded, and the methods are those that the gRPC server gets, so defaults, errors and back-pressure are the same.
//
// Each call takes at least one turn of the event loop. Otherwise a program that polls in a loop would stop its host.
import { EventEmitter } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { MethodDefinition, ServiceError } from "@grpc/grpc-js";
import { type AnyHandler, type Calls, implementation } from "../../api/calls.ts";
import type { CallOptions } from "../../api/client.ts";
import { SERVICES, type Services } from "../../api/proto.ts";
import type { AllHandlers } from "../../api/server.ts";
import { fromStatus } from "../../api/status.ts";
import { systemTimers, within } from "../../base/clock.ts";
import { invalidArgument, unavailable, type WeftError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { linkedController, onAbort } from "../../base/waiting.ts";
import { Context } from "../../tcp/context.ts";

/** When the client closes, running calls have this long to end. */
const CLOSE_GRACE_MS = 2000;
/** A stream's handler has to wait when this many bytes are unread. */
const UNREAD_BYTES = 1 << 20;

type Definition = MethodDefinition<unknown, unknown>;
type Method = (call: EventEmitter, answer?: (status: ServiceError | null, response?: unknown) => void) => void;

const closedError = (): WeftError => unavailable("the host was closed by this program: start another with startHost()");

function decodedRequest({ requestSerialize, requestDeserialize }: Definition, request: unknown): unknown {
  try {
    return requestDeserialize(requestSerialize(request));
  } catch (error) {
    throw invalidArgument(`invalid request: ${(error as Error).message.replace(/^\./, "")}: compare it with the message in proto/weft/v1`);
  }
}

export class OwnClient {
  readonly isRemote = false;
  readonly #handlers: AllHandlers;
  readonly #closed = new AbortController();
  readonly #calls: Calls;
  /** Handlers run in the host's asynchronous context, not in the caller's. */
  readonly #context = new Context();

  constructor(handlers: AllHandlers, log: Logger) {
    this.#handlers = handlers;
    this.#calls = { closing: this.#closed.signal, active: new Set(), log };
  }

  /** Aborts at `close`. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  async call(service: keyof Services, method: string, request: unknown, { signal }: CallOptions = {}): Promise<unknown> {
    signal?.throwIfAborted();
    const { definition, run } = this.#method(service, method);
    const call = Object.assign(new EventEmitter(), { request: decodedRequest(definition, request) });
    const over = linkedController(signal, this.closed);
    try {
      const response = await new Promise((done, fail) => {
        void onAbort(over.signal, () => {
          fail(signal?.aborted ? signal.reason : closedError());
          this.#context.run(() => call.emit("cancelled"));
        });
        run(call, (status, answer) => (status === null ? done(answer) : fail(fromStatus(status))));
      });
      return definition.responseDeserialize(definition.responseSerialize(response));
    } finally {
      over.abort();
      await nextTurn();
    }
  }

  /** Ends without an error when `signal` aborts. */
  async *stream(service: keyof Services, method: string, request: unknown, signal?: AbortSignal): AsyncGenerator<unknown, void, undefined> {
    if (signal?.aborted) return;
    const { definition, run } = this.#method(service, method);
    const call = new StreamingCall(definition, decodedRequest(definition, request));
    const over = linkedController(signal, this.closed);
    void onAbort(over.signal, () => this.#context.run(() => call.cancel()));
    try {
      run(call);
      for await (const response of call.responses()) {
        if (over.signal.aborted) break;
        yield response;
      }
      if (signal?.aborted) return;
      if (this.closed.aborted) throw closedError();
      if (call.failure !== undefined) throw call.failure;
    } finally {
      over.abort();
      await nextTurn();
    }
  }

  /** Cancels the running calls, and waits briefly for their handlers. */
  async close(): Promise<void> {
    this.#closed.abort();
    await within(systemTimers, CLOSE_GRACE_MS, Promise.all(this.#calls.active));
    // The host learns of connections that the kernel has just completed, so that it resets them.
    await nextTurn();
  }

  #method(service: keyof Services, name: string): { readonly definition: Definition; readonly run: Method } {
    if (this.closed.aborted) throw closedError();
    const definition = (SERVICES[service] as unknown as Record<string, Definition>)[name]!;
    const handlers = this.#handlers[service] as unknown as Record<string, AnyHandler>;
    const method = implementation({ [name]: definition }, handlers, this.#calls)[name] as unknown as Method;
    return { definition, run: (...given) => this.#context.run(() => method(...given)) };
  }
}

/** What src/api/calls.ts needs of a gRPC call with a stream of responses. */
class StreamingCall extends EventEmitter {
  readonly request: unknown;
  failure: WeftError | undefined;
  readonly #definition: Definition;
  readonly #unread: Buffer[] = [];
  #unreadBytes = 0;
  #isEnded = false;
  #wake: (() => void) | undefined;

  constructor(definition: Definition, request: unknown) {
    super();
    this.#definition = definition;
    this.request = request;
    this.on("error", (status: ServiceError) => {
      this.failure = fromStatus(status);
      this.end();
    });
  }

  write(response: unknown): boolean {
    const bytes = this.#definition.responseSerialize(response);
    this.#unread.push(bytes);
    this.#unreadBytes += bytes.length;
    this.#wake?.();
    return this.#unreadBytes < UNREAD_BYTES;
  }

  end(): void {
    this.#isEnded = true;
    this.#wake?.();
  }

  cancel(): void {
    this.end();
    this.emit("cancelled");
  }

  async *responses(): AsyncGenerator<unknown> {
    for (;;) {
      for (const bytes of this.#unread.splice(0)) {
        this.#unreadBytes -= bytes.length;
        yield this.#definition.responseDeserialize(bytes);
      }
      if (this.#unread.length > 0) continue;
      if (this.#isEnded) return;
      this.emit("drain");
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    }
  }
}
