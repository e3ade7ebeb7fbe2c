// The API's client: typed calls by service and method. A failed call throws the WeftError that the daemon threw. If the daemon can't be
// reached, the error is UNAVAILABLE or PERMISSION_DENIED, and its message says what to do.
//
// Calls have no time limit, but connecting has one, because gRPC would wait forever for a server that doesn't answer. For a daemon on
// another host, that time starts after the login. All calls share one ssh, and the first call after its end starts another.
//
// Each connection begins by asking for the daemon's version, so a daemon that is too old gets no other call (version-check.ts).
import { Client, connectivityState, type ServiceError, status } from "@grpc/grpc-js";
import { invalidArgument, unavailable, WeftError } from "../base/errors.ts";
import { onAbort, unlessAborted } from "../base/waiting.ts";
import type { SshHost } from "../remote/host.ts";
import type { SshOptions } from "../remote/ssh.ts";
import type { Tunnel } from "../remote/tunnel.ts";
import type { ChannelAddress } from "../system/channels/channel.ts";
import { channels } from "../system/local-channel.ts";
import { credentialsFor } from "./channel-credentials.ts";
import { type MethodsOf, type RequestOf, type ResponseOutOf, SERVICES, type Services } from "./proto.ts";
import { fromStatus } from "./status.ts";
import { unreachable } from "./unreachable.ts";
import { requireSupported } from "./version-check.ts";

interface Definition {
  readonly path: string;
  readonly requestSerialize: (value: unknown) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => unknown;
}

type Methods<S extends keyof Services> = MethodsOf<Services[S]>;

/** A daemon on another host. */
export interface RemoteDaemon {
  readonly host: SshHost;
  /** On that host. Default: the one that `weft` uses there. */
  readonly socketPath?: string | undefined;
  readonly ssh?: SshOptions;
}

export interface CallOptions {
  /** Ends the wait for the answer, and the call throws the signal's reason. The daemon may still do the work. */
  readonly signal?: AbortSignal | undefined;
  readonly greetingMs?: number;
}

interface Channel {
  readonly client: Client;
  readonly address: ChannelAddress;
  /** Null: the daemon is on this host. */
  readonly tunnel: Tunnel | null;
  /** Whether the daemon's version has passed the check. */
  isChecked?: boolean;
}

/** Large tables come in chunks far smaller than this. */
const RECEIVE_MAX_BYTES = 64 * 1024 * 1024;

/** How long the HTTP/2 greeting of a daemon can take. Normally it comes immediately, even from a busy daemon. */
const GREETING_MS = 10_000;
const RECONNECT_MS = 50;

const grpcClient = (address: ChannelAddress): Client =>
  new Client(`unix:${address.path}`, credentialsFor(address), {
    "grpc.max_receive_message_length": RECEIVE_MAX_BYTES,
    // Otherwise a failed connection of another client in this process would delay this one.
    "grpc.use_local_subchannel_pool": 1,
    // Connecting to a local socket is cheap, and clients that wait for a starting daemon should notice it immediately.
    "grpc.initial_reconnect_backoff_ms": RECONNECT_MS,
    "grpc.max_reconnect_backoff_ms": RECONNECT_MS,
  });

const isConnected = ({ client }: Channel): boolean => client.getChannel().getConnectivityState(false) === connectivityState.READY;

export class ApiClient {
  readonly #daemon: string | RemoteDaemon;
  readonly #greetingMs: number;
  readonly #hostOption: string | undefined;
  readonly #closed = new AbortController();
  /** gRPC's own `close` lets them go on. */
  readonly #calls = new Set<{ cancel(): void }>();
  #channel: Channel | undefined;
  #login: Promise<Channel> | undefined;

  /**
   * Connects at the first call. `daemon`: the path of a socket, which can start with unix://, or another host. `hostOption`: see
   * `unreachable`.
   */
  constructor(daemon: string | RemoteDaemon, greetingMs = GREETING_MS, hostOption?: string) {
    this.#hostOption = hostOption;
    this.#greetingMs = greetingMs;
    this.#daemon = typeof daemon === "string" ? daemon.replace(/^unix:(\/\/)?/, "") : daemon;
  }

  async call<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
    options: CallOptions = {},
  ): Promise<ResponseOutOf<Methods<S>[M]>> {
    options.signal?.throwIfAborted();
    // `weft version` also shows a daemon that is too old.
    const isVersion = service === "node" && method === "Version";
    const channel = isVersion ? await this.#open(options.signal) : (this.#checked() ?? (await this.#check(options)));
    return await this.#unary(channel, service, method, request, options);
  }

  /** Throws unless the daemon answers, and has a version that this program works with. */
  async connect(options: CallOptions = {}): Promise<void> {
    await this.#check(options);
  }

  /** Returns undefined if the version has to be checked first. After a lost connection, another daemon may answer. */
  #checked(): Channel | undefined {
    const channel = this.#current();
    return channel?.isChecked && isConnected(channel) ? channel : undefined;
  }

  async #check(options: CallOptions): Promise<Channel> {
    const channel = await this.#open(options.signal);
    const { version } = await this.#unary(channel, "node", "Version", {}, options);
    requireSupported(version, this.#name);
    channel.isChecked = true;
    return channel;
  }

  /** Logs in if that is needed. Throws the signal's reason. */
  async #open(signal: AbortSignal | undefined): Promise<Channel> {
    signal?.throwIfAborted();
    const channel = this.#current() ?? (await unlessAborted(this.#loggedIn(), signal));
    if (channel === null) throw signal?.reason;
    // Whichever call connects again, the next one has to check.
    if (!isConnected(channel)) channel.isChecked = false;
    return channel;
  }

  async #unary<S extends keyof Services, M extends keyof Methods<S> & string>(
    channel: Channel,
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
    { signal, greetingMs = this.#greetingMs }: CallOptions,
  ): Promise<ResponseOutOf<Methods<S>[M]>> {
    signal?.throwIfAborted();
    if (this.#closed.signal.aborted) throw this.#closedError();
    const { path, requestSerialize, responseDeserialize } = this.#definition(service, method);
    return await new Promise((done, fail) => {
      const call = channel.client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request as unknown, (error, response) => {
        const late = greeting();
        detach();
        if (!error) done(response as ResponseOutOf<Methods<S>[M]>);
        else if (signal?.aborted) fail(signal.reason);
        else if (late !== undefined) fail(late);
        else void this.#explain(error, channel).then(fail);
      });
      const greeting = this.#watch(channel, call, greetingMs);
      const detach = onAbort(signal, () => call.cancel());
    });
  }

  /** Ends without an error when `signal` aborts. */
  async *stream<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
    signal?: AbortSignal,
  ): AsyncGenerator<ResponseOutOf<Methods<S>[M]>, void, undefined> {
    const { path, requestSerialize, responseDeserialize } = this.#definition(service, method);
    const isAborted = (): boolean => signal?.aborted === true;
    if (isAborted()) return;
    let channel: Channel;
    try {
      channel = this.#checked() ?? (await this.#check({ signal }));
    } catch (error) {
      if (isAborted()) return;
      throw error;
    }
    if (isAborted()) return;
    if (this.#closed.signal.aborted) throw this.#closedError();
    const call = channel.client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request as unknown);
    const greeting = this.#watch(channel, call, this.#greetingMs);
    const detach = onAbort(signal, () => call.cancel());
    try {
      for await (const response of call) yield response as ResponseOutOf<Methods<S>[M]>;
    } catch (error) {
      const reason = isAborted() ? undefined : (greeting() ?? (await this.#explain(error as ServiceError, channel)));
      // The ctrl-c that aborts the signal may have ended ssh first.
      if (!isAborted()) throw reason;
    } finally {
      greeting();
      detach();
      call.cancel();
    }
  }

  /** Aborts at `close`. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  get isRemote(): boolean {
    return typeof this.#daemon !== "string";
  }

  /** Also ends calls that are under way, and a login. */
  close(): void {
    this.#closed.abort();
    for (const call of this.#calls) call.cancel();
    this.#drop();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #drop(): void {
    this.#channel?.client.close();
    this.#channel?.tunnel?.close();
    this.#channel = undefined;
  }

  /** Returns undefined if a login has to come first. */
  #current(): Channel | undefined {
    if (this.#closed.signal.aborted) throw this.#closedError();
    if (typeof this.#daemon !== "string") return this.#channel?.tunnel?.isOver ? undefined : this.#channel;
    // A daemon on Windows has a new pipe after each start.
    const address = channels.locate(this.#daemon);
    if (address.path !== this.#channel?.address.path) this.#drop();
    this.#channel ??= { client: grpcClient(address), address, tunnel: null };
    return this.#channel;
  }

  #loggedIn(): Promise<Channel> {
    this.#login ??= this.#logIn(this.#daemon as RemoteDaemon).finally(() => {
      this.#login = undefined;
    });
    return this.#login;
  }

  async #logIn({ host, socketPath, ssh }: RemoteDaemon): Promise<Channel> {
    // Its ssh is ending, and calls still wait to learn why.
    this.#channel?.client.close();
    const { signal } = this.#closed;
    const { openTunnel } = await import("../remote/tunnel.ts");
    const tunnel = await openTunnel(host, socketPath, { ...ssh, signal }).catch((error: unknown) => {
      throw signal.aborted ? this.#closedError() : error;
    });
    this.#channel = { client: grpcClient(tunnel.address), address: tunnel.address, tunnel };
    if (!signal.aborted) return this.#channel;
    this.#drop();
    throw this.#closedError();
  }

  /** "the weft daemon at unix:///run/weft/weft.sock", "the weft daemon on db-1" */
  get #name(): string {
    return `the weft daemon ${typeof this.#daemon === "string" ? `at unix://${this.#daemon}` : `on ${this.#daemon.host.name}`}`;
  }

  #closedError(): WeftError {
    return unavailable(`the connection to ${this.#name} was closed by this program: connect again`);
  }

  /** Cancels the call if the server doesn't greet in time. Returns a function to call when the call ends; it returns that error. */
  #watch(channel: Channel, call: { cancel(): void }, ms: number): () => WeftError | undefined {
    let late: WeftError | undefined;
    this.#calls.add(call);
    const timer = setTimeout(() => {
      if (isConnected(channel)) return;
      // The connection was accepted, possibly only by the kernel, and nothing has come since.
      late = unavailable(
        `${this.#name} hasn't answered for ${ms / 1000} s: it is still starting, stopped or stuck, or another program listens there; see \`systemctl status weft\`, or set the right socket with --socket`,
      );
      call.cancel();
    }, ms);
    return () => {
      clearTimeout(timer);
      this.#calls.delete(call);
      return late;
    };
  }

  #definition(service: keyof Services, method: string): Definition {
    return (SERVICES[service] as unknown as Record<string, Definition>)[method]!;
  }

  async #explain(error: ServiceError, { tunnel }: Channel): Promise<WeftError> {
    const known = fromStatus(error);
    if (known !== undefined) return known;
    if (this.#closed.signal.aborted) return this.#closedError();
    const lost = tunnel?.isOver ? await tunnel.ended : null;
    if (lost !== null) return lost;
    const details = error.details ?? error.message;
    const [, mistake] = /^Request message serialization failure: \.?(.*)/s.exec(details) ?? [];
    if (mistake !== undefined) return invalidArgument(`invalid request: ${mistake}: compare it with the message in proto/weft/v1`);
    if (error.code === status.UNAVAILABLE && typeof this.#daemon === "string") return unreachable(this.#daemon, details, this.#hostOption);
    // A call that this program cancels doesn't get here. So the daemon cancelled it, because it stopped.
    if (error.code === status.CANCELLED || error.code === status.UNAVAILABLE)
      return unavailable(`${this.#name} stopped or restarted during the call: run the command again`);
    if (error.code === status.UNIMPLEMENTED) {
      return unavailable(
        `${this.#name} doesn't support this call, because its version differs from this program's: compare them with \`weft version\`, and restart the daemon`,
        { missing: "call" },
      );
    }
    return new WeftError("INTERNAL", `${status[error.code] ?? "UNKNOWN"}: ${details}`);
  }
}
