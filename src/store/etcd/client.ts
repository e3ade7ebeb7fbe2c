// A small etcd client: the few calls that a store needs, to one member at a time. It never repeats a request by itself, because only its
// caller knows whether that is harmless. The npm package for etcd repeats transactions that may already have been written, and its watches
// can miss events.
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import {
  type ChannelCredentials,
  Client,
  type ClientUnaryCall,
  credentials,
  Metadata,
  type requestCallback,
  type ServiceError,
} from "@grpc/grpc-js";
import { type INamespace, Root } from "protobufjs/light.js";
import { systemTimers } from "../../base/clock.ts";
import { invalidArgument } from "../../base/errors.ts";
import { callWithin } from "../../base/grpc-time-limit.ts";
import { onAbort } from "../../base/waiting.ts";
import { withoutPort } from "../../net/text.ts";
import { EtcdFailure, EtcdSilence, etcdFailure } from "./failures.ts";
import type { KeyValue__Output } from "./generated/etcdserverpb/KeyValue.ts";
import type { RangeRequest } from "./generated/etcdserverpb/RangeRequest.ts";
import type { RangeResponse__Output } from "./generated/etcdserverpb/RangeResponse.ts";
import type { StatusResponse__Output } from "./generated/etcdserverpb/StatusResponse.ts";
import type { TxnRequest } from "./generated/etcdserverpb/TxnRequest.ts";
import type { TxnResponse__Output } from "./generated/etcdserverpb/TxnResponse.ts";
import type { WatchRequest } from "./generated/etcdserverpb/WatchRequest.ts";
import type { WatchResponse__Output } from "./generated/etcdserverpb/WatchResponse.ts";
import { SCHEMA } from "./generated/schema.ts";

export interface TlsFiles {
  /** PEM: the authorities that can sign the server's certificate. */
  readonly authority: Buffer;
  /** PEM: the client's own. */
  readonly certificate: Buffer;
  readonly key: Buffer;
}

export interface EtcdAccess {
  /** The members of one etcd: "https://192.0.2.1:2379". A function, if they may change; the nearest one then comes first. */
  readonly endpoints: readonly string[] | (() => readonly string[]);
  /** Called for each new connection, so renewed certificates need no restart. Absent: `endpoints` use http. */
  readonly tls?: () => TlsFiles;
  /** Whether the managers run this etcd, and maintain it. */
  readonly isManaged?: boolean;
}

/** etcd itself gives up on a request after about 7 seconds. */
const ANSWER_MS = 10_000;
/** How often the leader is checked while a transaction has no answer. */
const LOOK_MS = 200;
/** A member knows the leader without asking others. */
const SILENCE_MS = 3000;
/** etcd closes connections that send keepalives more often than every 5 seconds. */
const KEEPALIVE = { "grpc.keepalive_time_ms": 10_000, "grpc.keepalive_timeout_ms": 5000 } as const;
const RECEIVE_MAX_BYTES = 64 * 1024 * 1024;
const PAGE_ROWS = 1000;

const MESSAGES = Root.fromJSON(JSON.parse(SCHEMA) as INamespace);

interface Method<Q, R> {
  readonly path: string;
  readonly encode: (request: Q) => Buffer;
  readonly decode: (bytes: Buffer) => R;
}

function method<Q extends object, R>(service: string, name: string, message = name): Method<Q, R> {
  const [request, response] = ["Request", "Response"].map((kind) => MESSAGES.lookupType(`etcdserverpb.${message}${kind}`));
  return {
    path: `/etcdserverpb.${service}/${name}`,
    encode: (value) => request!.encode(request!.fromObject(value)).finish() as Buffer,
    decode: (bytes) => response!.toObject(response!.decode(bytes), { longs: Number, enums: String, defaults: true, oneofs: true }) as R,
  };
}

const RANGE = method<RangeRequest, RangeResponse__Output>("KV", "Range");
const TXN = method<TxnRequest, TxnResponse__Output>("KV", "Txn");
const WATCH = method<WatchRequest, WatchResponse__Output>("Watch", "Watch");
const STATUS = method<object, StatusResponse__Output>("Maintenance", "Status");

/** The end of the range of all keys with this prefix. */
export function endOf(prefix: string): Buffer {
  const end = Buffer.from(prefix);
  end[end.length - 1]! += 1; // no byte of UTF-8 is 0xff
  return end;
}

/** TLS can't carry an IP address in the name that a client requests from a server. */
const UNNAMED = "etcd";

/** `host`: including its port. */
function tlsCredentials({ authority, certificate, key }: TlsFiles, host: string): ChannelCredentials {
  try {
    return credentials.createSsl(authority, key, certificate, {
      checkServerIdentity: (_name, shown) => checkServerIdentity(withoutPort(host), shown),
    });
  } catch (error) {
    throw invalidArgument(
      `the certificates for etcd can't be used (${(error as Error).message}): check that they are PEM, and that key and certificate belong together`,
    );
  }
}

export const endpointsOf = ({ endpoints }: EtcdAccess): readonly string[] => (typeof endpoints === "function" ? endpoints() : endpoints);

export class EtcdClient {
  readonly #access: EtcdAccess;
  /** The address of the member in use. */
  server: string;
  #client: Client;
  /** From the last answer. */
  #raftTerm = 0;

  /** Connects at the first call. */
  constructor(access: EtcdAccess) {
    this.#access = access;
    this.server = endpointsOf(access)[0]!;
    this.#client = this.#connect();
  }

  /** How many members there are. */
  get members(): number {
    return endpointsOf(this.#access).length;
  }

  /** Uses the next member from here on, or a new connection if there is only one member. */
  moveOn(): void {
    const all = endpointsOf(this.#access);
    this.#moveTo(all[(all.indexOf(this.server) + 1) % all.length]!);
  }

  /** Switches to the nearest member if it isn't the current one. Reports whether it did. */
  comeNearer(): boolean {
    const { endpoints } = this.#access;
    const nearest = typeof endpoints === "function" ? endpoints()[0]! : this.server;
    if (nearest === this.server) return false;
    this.#moveTo(nearest);
    return true;
  }

  #moveTo(server: string): void {
    this.server = server;
    const next = this.#connect();
    this.#client.close();
    this.#client = next;
  }

  close(): void {
    this.#client.close();
  }

  /**
   * Rejects as soon as there is another leader. Requests in flight to the old leader are lost then, and etcd would only report that after 7
   * seconds. Rejects with EtcdSilence if the member doesn't even report who leads, for example because its host has lost power: the
   * connection would break later.
   */
  async txn(request: TxnRequest): Promise<TxnResponse__Output> {
    const { server } = this;
    const connection = this.#client;
    const raftTerm = this.#raftTerm;
    const given = new AbortController();
    let reason: EtcdFailure | null = null;
    let isOver = false;
    const giveUp = (failure: EtcdFailure): void => {
      reason = failure;
      given.abort();
    };
    const look = async (): Promise<void> => {
      const now = await this.status(SILENCE_MS).catch((error: EtcdFailure) => error);
      if (isOver) return;
      if (now instanceof EtcdFailure) {
        if (now.isLate && connection === this.#client) return giveUp(new EtcdSilence(now.code, now.message, false, now));
      } else if (raftTerm !== 0 && now.leader !== 0 && now.header!.raftTerm > raftTerm) {
        const text = `etcd at ${server} has a new leader, and didn't answer before: try again`;
        return giveUp(new EtcdFailure("UNAVAILABLE", text, false));
      }
      cancelLook = systemTimers.after(LOOK_MS, look);
    };
    let cancelLook = systemTimers.after(LOOK_MS, look);
    try {
      const answer = await this.#call(TXN, request, ANSWER_MS, given.signal);
      this.#raftTerm = answer.header!.raftTerm;
      return answer;
    } catch (error) {
      throw reason ?? error;
    } finally {
      isOver = true;
      cancelLook();
    }
  }

  async status(answerMs = ANSWER_MS): Promise<StatusResponse__Output> {
    const status = await this.#call(STATUS, {}, answerMs);
    this.#raftTerm = status.header!.raftTerm;
    return status;
  }

  /** Returns all keys with this prefix at one revision, which isn't older than the call. */
  async list(prefix: string, keysOnly = false): Promise<{ readonly revision: number; readonly rows: readonly KeyValue__Output[] }> {
    const rows: KeyValue__Output[] = [];
    const rangeEnd = endOf(prefix);
    let revision = 0;
    for (let key = Buffer.from(prefix); ;) {
      const page = await this.#call(RANGE, { key, rangeEnd, revision, keysOnly, limit: PAGE_ROWS });
      revision ||= page.header!.revision;
      rows.push(...page.kvs);
      if (!page.more) return { revision, rows };
      key = Buffer.concat([page.kvs.at(-1)!.key, Buffer.alloc(1)]);
    }
  }

  async get(key: string): Promise<KeyValue__Output | null> {
    return (await this.#call(RANGE, { key: Buffer.from(key) })).kvs[0] ?? null;
  }

  /**
   * Watches all keys with this prefix. Throws as soon as the member has no leader: otherwise it would just be silent, although other
   * members keep working. Ends without an error only when `signal` aborts.
   */
  async *watch(prefix: string, startRevision: number, signal: AbortSignal): AsyncGenerator<WatchResponse__Output, void, undefined> {
    const { server } = this;
    const metadata = new Metadata();
    metadata.set("hasleader", "true");
    const call = this.#client.makeBidiStreamRequest(WATCH.path, WATCH.encode, WATCH.decode, metadata);
    const detach = onAbort(signal, () => call.cancel());
    try {
      call.write({ createRequest: { key: Buffer.from(prefix), rangeEnd: endOf(prefix), startRevision, fragment: true } });
      for await (const response of call) yield response as WatchResponse__Output;
      if (!signal.aborted) throw new EtcdFailure("UNAVAILABLE", `etcd at ${server} ended the watch: check that it is running`, false);
    } catch (error) {
      if (!signal.aborted)
        throw error instanceof EtcdFailure ? error : etcdFailure(server, error as ServiceError, 0, this.#access.isManaged);
    } finally {
      detach();
      call.cancel();
    }
  }

  #call<Q, R>({ path, encode, decode }: Method<Q, R>, request: Q, answerMs = ANSWER_MS, signal?: AbortSignal): Promise<R> {
    const { server } = this;
    return new Promise((resolve, reject) => {
      const start = (answered: requestCallback<R>): ClientUnaryCall =>
        this.#client.makeUnaryRequest(path, encode, decode, request, answered);
      const call = callWithin(answerMs, start, (error, response) => {
        detach();
        if (error) reject(etcdFailure(server, error, answerMs, this.#access.isManaged));
        else resolve(response!);
      });
      const detach = onAbort(signal, () => call.cancel());
    });
  }

  #connect(): Client {
    const { tls } = this.#access;
    const [, scheme, host] = /^(https?):\/\/([^/]+:\d+)\/?$/.exec(this.server) ?? [];
    const wanted = tls === undefined ? "http" : "https";
    if (host === undefined || scheme !== wanted) {
      throw invalidArgument(`${JSON.stringify(this.server)} isn't an address of etcd: use ${wanted}://192.0.2.1:2379`);
    }
    return new Client(host, tls === undefined ? credentials.createInsecure() : tlsCredentials(tls(), host), {
      ...(isIP(withoutPort(host)) !== 0 ? { "grpc.ssl_target_name_override": UNNAMED } : {}),
      ...KEEPALIVE,
      "grpc.max_receive_message_length": RECEIVE_MAX_BYTES,
      "grpc.enable_retries": 0,
      // The next client must not reuse a connection that hangs.
      "grpc.use_local_subchannel_pool": 1,
      // The environment's proxy is meant for web traffic.
      "grpc.enable_http_proxy": 0,
    });
  }
}
