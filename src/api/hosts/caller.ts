// Makes gRPC calls to one other host of the cluster, each with a time limit, and turns their failures into Weft's errors.
import { Client, connectivityState, Metadata, type MethodDefinition, type ServiceError, status } from "@grpc/grpc-js";
import { unavailable, WeftError } from "../../base/errors.ts";
import { callWithin } from "../../base/grpc-time-limit.ts";
import { onAbort } from "../../base/waiting.ts";
import { ConnectionLost } from "../../cluster/protocol.ts";
import { tryHostAndPort } from "../../net/host-and-port.ts";
import type { PeerRole } from "../../trust/authority.ts";
import { channelCredentials, dialMember, type ExactPeer, type Trust } from "../../trust/credentials.ts";
import { proxyTowards } from "../../trust/http-proxy.ts";
import type { MethodsOf, RequestOf, ResponseOutOf } from "../proto.ts";
import { fromStatus } from "../status.ts";
import { abortableTarget, dialedTarget } from "./abortable-address.ts";
import { KEEPALIVE } from "./server.ts";
import { BETWEEN, SESSION_METADATA } from "./services.ts";

/** Managers answer within milliseconds, unless their disk is slow. */
export const ANSWER_MS = 10_000;
const RECEIVE_MAX_BYTES = 64 * 1024 * 1024;

type Definition = MethodDefinition<unknown, unknown>;
type Services = typeof BETWEEN;
type Methods<S extends keyof Services> = MethodsOf<Services[S]>;

const definitionOf = (service: keyof Services, method: string): Definition =>
  (BETWEEN[service] as unknown as Record<string, Definition>)[method]!;

export interface Series<Q> {
  send(request: Q): void;
  /** Announces that no more requests follow. What was sent is still answered. */
  end(): void;
}

export interface CallerOptions {
  /** Distinguishes these calls from all others of this host. */
  readonly session?: string;
  /** Whether the HTTP proxy may stand in for the direct path. Never for a call whose source address the other host uses. */
  readonly mayUseProxy?: boolean;
}

/** A connection to one host. */
export class Caller {
  readonly #client: Client;
  readonly #peer: string;
  readonly #metadata = new Metadata();
  readonly #connecting = new AbortController();
  #isClosed = false;

  /** `address`: "192.0.2.1:7946" */
  constructor(address: string, trust: () => Trust, peer: PeerRole | ExactPeer, { session, mayUseProxy }: CallerOptions = {}) {
    if (session !== undefined) this.#metadata.set(SESSION_METADATA, session);
    this.#peer = `${peer === "manager" ? "manager" : "host"} ${address}`;
    const { signal } = this.#connecting;
    const place = tryHostAndPort(address, 0);
    const proxy = mayUseProxy && place ? proxyTowards(place.host) : null;
    const { target, options } =
      place && proxy
        ? dialedTarget(address, () => dialMember({ ...place, proxy, signal }, trust(), peer, "h2"))
        : abortableTarget(address, signal);
    this.#client = new Client(target, channelCredentials(trust, peer), {
      ...options,
      ...KEEPALIVE,
      "grpc.max_receive_message_length": RECEIVE_MAX_BYTES,
      // The connection belongs to this identity, and its failures to this client.
      "grpc.use_local_subchannel_pool": 1,
      // grpc-js would use a proxy even where the direct path works.
      "grpc.enable_http_proxy": 0,
    });
  }

  call<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
  ): Promise<ResponseOutOf<Methods<S>[M]>> {
    const { path, requestSerialize, responseDeserialize } = definitionOf(service, method);
    return new Promise((done, fail) => {
      this.refuseClosed();
      callWithin(
        ANSWER_MS,
        (answered) =>
          this.#client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request as unknown, this.#metadata, answered),
        (error, response) => {
          if (error) fail(this.#explain(error));
          else done(response as ResponseOutOf<Methods<S>[M]>);
        },
      );
    });
  }

  /** Ends without an error only when `signal` aborts. */
  async *stream<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    request: RequestOf<Methods<S>[M]>,
    signal: AbortSignal,
  ): AsyncGenerator<ResponseOutOf<Methods<S>[M]>, void, undefined> {
    this.refuseClosed();
    const { path, requestSerialize, responseDeserialize } = definitionOf(service, method);
    const call = this.#client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request as unknown, this.#metadata);
    const detach = onAbort(signal, () => call.cancel());
    try {
      for await (const response of call) yield response as ResponseOutOf<Methods<S>[M]>;
      if (!signal.aborted) throw unavailable(`${this.#peer} is stopping and closed the connection: use another host`);
    } catch (error) {
      if (!signal.aborted) throw error instanceof WeftError ? error : this.#explain(error as ServiceError);
    } finally {
      detach();
      call.cancel();
    }
  }

  /**
   * Starts a stream of requests, where a message costs a fraction of a separate call. `answered` gets each response, and `ended` the reason
   * why no more will come.
   */
  series<S extends keyof Services, M extends keyof Methods<S> & string>(
    service: S,
    method: M,
    answered: (response: ResponseOutOf<Methods<S>[M]>) => void,
    ended: (reason: WeftError) => void,
  ): Series<RequestOf<Methods<S>[M]>> {
    const { path, requestSerialize, responseDeserialize } = definitionOf(service, method);
    const call = this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, this.#metadata);
    let isOver = false;
    const end = (reason: WeftError): void => {
      if (isOver) return; // after an error, grpc-js also reports that the stream has ended
      isOver = true;
      ended(reason);
    };
    call.on("data", answered);
    call.on("error", (error: ServiceError) => end(this.#explain(error)));
    call.on("end", () => end(new ConnectionLost(`${this.#peer} closed the connection`, true)));
    return { send: (request) => void call.write(request), end: () => void call.end() };
  }

  /** Throws if the connection was closed, which may happen while its user waits for something else. */
  refuseClosed(): void {
    if (this.#isClosed) throw new ConnectionLost(`${this.#peer} can't be reached: the connection was closed`, false);
  }

  /** The error for a request that got no answer. */
  silence(): WeftError {
    return unavailable(
      `${this.#peer} hasn't answered for ${ANSWER_MS / 1000} s: check that it is running, and that firewalls allow this TCP port`,
    );
  }

  close(): void {
    // On an open connection, what was sent is still answered.
    const isOpen = this.#isClosed || this.#client.getChannel().getConnectivityState(false) === connectivityState.READY;
    this.#isClosed = true;
    this.#client.close();
    if (!isOpen) this.#connecting.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #explain(error: ServiceError): WeftError {
    const known = fromStatus(error);
    if (known !== undefined) return known;
    const details = error.details ?? error.message;
    if (error.code === status.DEADLINE_EXCEEDED) return this.silence();
    if (error.code === status.UNIMPLEMENTED) {
      return unavailable(
        `${this.#peer} doesn't support this call, because it runs a different version of Weft: install the same version on both hosts`,
      );
    }
    if (error.code === status.UNAVAILABLE || error.code === status.CANCELLED) {
      return new ConnectionLost(`${this.#peer} can't be reached: ${reasonIn(details)}`, !details.startsWith(UNCONNECTED));
    }
    return new WeftError("INTERNAL", `${this.#peer}: ${status[error.code] ?? "UNKNOWN"}: ${details}`);
  }
}

/** The start of grpc-js' reason if a request wasn't sent. */
const UNCONNECTED = "No connection established";

/** grpc-js' reason for a failed connection, without the words around it. */
const reasonIn = (details: string): string =>
  details.replace(/^No connection established\. Last error: (?:Error: )?/, "").replace(/\.? Resolution note: *$/, "");
