// Turns handlers into gRPC methods. A handler gets a request and returns a promise of the response, or an async iterable for a streaming
// method, and throws WeftErrors. If the requests are a stream too, it is called for each of them. This file adds cancellation,
// back-pressure and gRPC statuses.
import { once } from "node:events";
import type {
  handleBidiStreamingCall,
  handleServerStreamingCall,
  handleUnaryCall,
  ServerUnaryCall,
  ServiceDefinition,
  UntypedServiceImplementation,
} from "@grpc/grpc-js";
import type { Logger } from "../base/log.ts";
import { linkedController } from "../base/waiting.ts";
import type { MethodsOf, RequestOutOf, ResponseOf } from "./proto.ts";
import { toStatus } from "./status.ts";

export interface CallContext {
  /** Aborted when the client cancels or the server closes. */
  readonly signal: AbortSignal;
  /** Has the caller's certificate, if the connection has one, and the metadata of the request. */
  readonly connection: Pick<ServerUnaryCall<unknown, unknown>, "getAuthContext" | "getPeer" | "metadata">;
}

type Handler<M> = (request: RequestOutOf<M>, context: CallContext) => Promise<ResponseOf<M>> | AsyncIterable<ResponseOf<M>>;
export type Handlers<D> = { readonly [M in keyof MethodsOf<D>]: Handler<MethodsOf<D>[M]> };

export type AnyHandler = (request: unknown, context: CallContext) => Promise<unknown> | AsyncIterable<unknown>;

/** What all calls share: a signal that the server is closing, and the running calls. */
export interface Calls {
  readonly closing: AbortSignal;
  readonly active: Set<Promise<void>>;
  readonly log: Logger;
}

function track(calls: Calls, work: Promise<void>): void {
  calls.active.add(work);
  work.finally(() => calls.active.delete(work));
}

function unary(method: string, handler: AnyHandler, calls: Calls): handleUnaryCall<unknown, unknown> {
  return (call, callback) => {
    const cancelled = new AbortController();
    let isAnswered = false;
    // grpc-js reports this for each call when its stream closes.
    call.on("cancelled", () => {
      if (!isAnswered) cancelled.abort();
    });
    const answer: typeof callback = (...answered) => {
      isAnswered = true;
      callback(...answered);
    };
    // Closing the server doesn't cancel the call, because the client couldn't know how far it got.
    const context = { signal: cancelled.signal, connection: call };
    // An async function also catches what the handler throws synchronously.
    const work = (async () => handler(call.request, context) as Promise<unknown>)().then(
      (response) => answer(null, response),
      (error: unknown) => answer(toStatus(error, method, calls.log)),
    );
    track(calls, work);
  };
}

function streaming(method: string, handler: AnyHandler, calls: Calls): handleServerStreamingCall<unknown, unknown> {
  return (call) => {
    const over = linkedController(calls.closing);
    call.on("cancelled", () => over.abort());
    const { signal } = over;
    const pump = async (): Promise<void> => {
      for await (const response of handler(call.request, { signal, connection: call }) as AsyncIterable<unknown>) {
        if (signal.aborted) break;
        if (!call.write(response)) await once(call, "drain", { signal });
      }
    };
    const work = pump().then(
      () => void call.end(),
      (error: unknown) => {
        if (signal.aborted) call.end();
        else call.emit("error", toStatus(error, method, calls.log));
      },
    );
    track(
      calls,
      work.finally(() => over.abort()),
    );
  };
}

/** Answers each request of a stream separately, as soon as its response is ready. */
function series(method: string, handler: AnyHandler, calls: Calls): handleBidiStreamingCall<unknown, unknown> {
  return (call) => {
    const cancelled = new AbortController();
    const answers = new Set<Promise<void>>();
    call.on("cancelled", () => cancelled.abort());
    call.on("data", (request: unknown) => {
      const work = (async () => handler(request, { signal: cancelled.signal, connection: call }) as Promise<unknown>)().then(
        (response) => void (cancelled.signal.aborted || call.write(response)),
        (error: unknown) => void call.emit("error", toStatus(error, method, calls.log)),
      );
      answers.add(work);
      work.finally(() => answers.delete(work));
      track(calls, work);
    });
    call.on("end", async () => {
      await Promise.all(answers);
      call.end();
    });
  };
}

const kindOf = ({ requestStream, responseStream }: ServiceDefinition[string]): typeof unary | typeof streaming | typeof series =>
  requestStream ? series : responseStream ? streaming : unary;

export function implementation(
  definition: ServiceDefinition,
  handlers: Record<string, AnyHandler>,
  calls: Calls,
): UntypedServiceImplementation {
  const wrap = ([name, method]: [string, ServiceDefinition[string]]) => {
    const handler = handlers[name];
    if (handler === undefined) throw new Error(`no handler for ${method.path}`);
    return [name, kindOf(method)(method.path, handler, calls)];
  };
  return Object.fromEntries(Object.entries(definition).map(wrap)) as UntypedServiceImplementation;
}
