// The API's client: typed calls by service and method. A failed call throws the WeftError that the daemon threw. If the daemon can't be
// reached, the error is UNAVAILABLE or PERMISSION_DENIED, and its message says what to do.
//
// Calls have no time limit, but connecting has one, because gRPC would wait forever for a server that doesn't answer.
import { statSync } from "node:fs";
import { Client, connectivityState, credentials, type ServiceError, status } from "@grpc/grpc-js";
import { unavailable, WeftError } from "../base/errors.ts";
import { type MethodsOf, type RequestOf, type ResponseOutOf, SERVICES, type Services } from "./proto.ts";
import { isService, startCommand } from "./start-command.ts";
import { fromStatus } from "./status.ts";

interface Definition {
  readonly path: string;
  readonly requestSerialize: (value: unknown) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => unknown;
}

type Methods<S extends keyof Services> = MethodsOf<Services[S]>;

/** Large tables come in chunks far smaller than this. */
const RECEIVE_MAX_BYTES = 64 * 1024 * 1024;

/** How long the HTTP/2 greeting of a daemon can take. Normally it comes immediately, even from a busy daemon. */
const GREETING_MS = 10_000;
const RECONNECT_MS = 50;

export class ApiClient {
  readonly #socketPath: string;
  readonly #client: Client;
  readonly #greetingMs: number;

  /** Connects at the first call. `socketPath` can start with unix://. */
  constructor(socketPath: string, greetingMs = GREETING_MS) {
    this.#greetingMs = greetingMs;
    this.#socketPath = socketPath.replace(/^unix:(\/\/)?/, "");
    this.#client = new Client(`unix:${this.#socketPath}`, credentials.createInsecure(), {
      "grpc.max_receive_message_length": RECEIVE_MAX_BYTES,
      // Otherwise a failed connection of another client in this process would delay this one.
      "grpc.use_local_subchannel_pool": 1,
      // Connecting to a local socket is cheap, and clients that wait for a starting daemon should notice it immediately.
      "grpc.initial_reconnect_backoff_ms": RECONNECT_MS,
      "grpc.max_reconnect_backoff_ms": RECONNECT_MS,
    });
  }

  call<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
    greetingMs = this.#greetingMs,
  ): Promise<ResponseOutOf<Methods<S>[M]>> {
    const definition = this.#definition(service, method);
    return new Promise((done, fail) => {
      const call = this.#client.makeUnaryRequest(
        definition.path,
        definition.requestSerialize,
        definition.responseDeserialize,
        request as unknown,
        (error, response) => {
          const late = greeting();
          if (error) fail(late ?? this.#explain(error));
          else done(response as ResponseOutOf<Methods<S>[M]>);
        },
      );
      const greeting = this.#expectGreeting(call, greetingMs);
    });
  }

  /** Ends without an error when `signal` aborts. */
  async *stream<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
    signal?: AbortSignal,
  ): AsyncGenerator<ResponseOutOf<Methods<S>[M]>, void, undefined> {
    const definition = this.#definition(service, method);
    const call = this.#client.makeServerStreamRequest(
      definition.path,
      definition.requestSerialize,
      definition.responseDeserialize,
      request as unknown,
    );
    const greeting = this.#expectGreeting(call, this.#greetingMs);
    const cancel = (): void => call.cancel();
    signal?.addEventListener("abort", cancel, { once: true });
    if (signal?.aborted) cancel();
    try {
      for await (const response of call) yield response as ResponseOutOf<Methods<S>[M]>;
    } catch (error) {
      if (signal?.aborted !== true) throw greeting() ?? this.#explain(error as ServiceError);
    } finally {
      greeting();
      signal?.removeEventListener("abort", cancel);
      call.cancel();
    }
  }

  close(): void {
    this.#client.close();
  }

  /** Cancels the call if the server doesn't greet in time. Returns a function to call when the call ends; it returns that error. */
  #expectGreeting(call: { cancel(): void }, ms: number): () => WeftError | undefined {
    let late: WeftError | undefined;
    const timer = setTimeout(() => {
      if (this.#client.getChannel().getConnectivityState(false) === connectivityState.READY) return;
      late = unresponsive(this.#socketPath, ms);
      call.cancel();
    }, ms);
    return () => {
      clearTimeout(timer);
      return late;
    };
  }

  #definition(service: keyof Services, method: string): Definition {
    return (SERVICES[service] as unknown as Record<string, Definition>)[method]!;
  }

  #explain(error: ServiceError): WeftError {
    const known = fromStatus(error);
    if (known !== undefined) return known;
    const details = error.details ?? error.message;
    if (error.code === status.UNAVAILABLE) return unreachable(this.#socketPath, details);
    // This program only cancels streams, which then end without an error. So the daemon cancelled the call, because it stopped.
    if (error.code === status.CANCELLED) {
      return unavailable(`the weft daemon at unix://${this.#socketPath} stopped or restarted during the call: run the command again`);
    }
    if (error.code === status.UNIMPLEMENTED) {
      return unavailable(
        `the weft daemon at unix://${this.#socketPath} doesn't support this call, because its version differs from this program's: compare them with \`weft version\`, and restart the daemon`,
      );
    }
    return new WeftError("INTERNAL", `${status[error.code] ?? "UNKNOWN"}: ${details}`);
  }
}

/** Explains why no daemon answered, based on gRPC's details. */
function unreachable(socketPath: string, details: string): WeftError {
  if (/^\w+:\/\//.test(socketPath))
    return unavailable(
      `cannot reach the weft daemon at ${socketPath}: it only has a Unix socket; run weft on its host, for example over ssh`,
    );
  const at = `unix://${socketPath}`;
  if (/EACCES|EPERM/.test(details)) {
    return new WeftError("PERMISSION_DENIED", `no permission to talk to the weft daemon at ${at}: run as root`);
  }
  if (/ECONNREFUSED|ENOENT|ENOTDIR/.test(details)) {
    if (isOtherFile(socketPath))
      return unavailable(`cannot reach the weft daemon at ${at}: this isn't a socket; set the right one with --socket`);
    return unavailable(`cannot reach the weft daemon at ${at}: is it running? start it with \`${startCommand(socketPath)}\``);
  }
  // The server accepted the connection, but doesn't speak HTTP/2 or closed it.
  if (/No connection established/.test(details)) {
    if (isService(socketPath))
      return unavailable(`cannot reach the weft daemon at ${at}: it is stopping or can't start; \`systemctl status weft\` shows why`);
    return unavailable(
      `cannot reach the weft daemon at ${at}: it is stopping, or another program listens there; try again, or set the right socket with --socket`,
    );
  }
  return unavailable(`the weft daemon at ${at} ended during the call: its log shows why`);
}

/** The connection was accepted, possibly only by the kernel, and nothing has come since. */
const unresponsive = (socketPath: string, ms: number): WeftError =>
  unavailable(
    `the weft daemon at unix://${socketPath} hasn't answered for ${ms / 1000} s: it is stopped or stuck, or another program listens there; end that process, or set the right socket with --socket`,
  );

/** Reports whether the path exists and isn't a socket. */
function isOtherFile(path: string): boolean {
  try {
    return !statSync(path).isSocket();
  } catch {
    return false;
  }
}
