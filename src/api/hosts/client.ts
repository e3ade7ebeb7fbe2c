// This host's requests to others in its cluster. Errors of the other host arrive as the WeftErrors that it threw; if it can't be reached,
// they are UNAVAILABLE and say why.
import { randomBytes } from "node:crypto";
import { Client, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { unavailable, WeftError } from "../../base/errors.ts";
import { callWithin } from "../../base/grpc-time-limit.ts";
import { overlayAddress } from "../../cluster/node-places.ts";
import {
  type Admission,
  ConnectionLost,
  type FollowRequest,
  type JoinRequest,
  type ManagerLink,
  type Standing,
} from "../../cluster/protocol.ts";
import type { EndpointRow } from "../../cluster/rows.ts";
import type { PortsRequest, Reach, ReachRequest, UseLink } from "../../cluster/wire.ts";
import type { FaultLink } from "../../faults/across-hosts.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import type { PeerRole } from "../../trust/authority.ts";
import { channelCredentials, type ExactPeer, type Identity, type Trust } from "../../trust/credentials.ts";
import { faultRequest } from "../fault-request.ts";
import type { ClaimRequest } from "../generated/weft/v1/ClaimRequest.ts";
import type { ClaimResponse__Output } from "../generated/weft/v1/ClaimResponse.ts";
import type { FollowConnectionsResponse__Output } from "../generated/weft/v1/FollowConnectionsResponse.ts";
import type { WatchConnectionsRequest } from "../generated/weft/v1/WatchConnectionsRequest.ts";
import { selectorMessage } from "../policy-messages.ts";
import type { MethodsOf, RequestOf, ResponseOutOf } from "../proto.ts";
import { fromFailure, fromStatus } from "../status.ts";
import {
  admissionOf,
  batchesOf,
  endpointOf,
  joinMessage,
  nodeRowOf,
  partMessage,
  publicationMessage,
  rowChangeMessage,
  tokenRowOf,
} from "./messages.ts";
import { ALL_PORTS, type OverlayProbing, shutForOverlays, whyNoCommonFamily } from "./overlay-probe.ts";
import { whatIsShut } from "./port-probe.ts";
import { KEEPALIVE } from "./server.ts";
import { BETWEEN, SESSION_METADATA } from "./services.ts";

/** Managers answer within milliseconds, unless their disk is slow. */
const ANSWER_MS = 10_000;
const WORD_BYTES = 16;
const RECEIVE_MAX_BYTES = 64 * 1024 * 1024;

interface Definition {
  readonly path: string;
  readonly requestSerialize: (value: unknown) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => unknown;
}

type Services = typeof BETWEEN;
type Methods<S extends keyof Services> = MethodsOf<Services[S]>;

const definitionOf = (service: keyof Services, method: string): Definition =>
  (BETWEEN[service] as unknown as Record<string, Definition>)[method]!;

interface Series<Q> {
  send(request: Q): void;
  /** Announces that no more requests follow. What was sent is still answered. */
  end(): void;
}

/** A connection to one host. */
class Caller {
  readonly #client: Client;
  readonly #peer: string;
  readonly #metadata = new Metadata();
  #isClosed = false;

  /** `address`: "192.0.2.1:7946" */
  constructor(address: string, trust: () => Trust, peer: PeerRole | ExactPeer, session: string | null = null) {
    if (session !== null) this.#metadata.set(SESSION_METADATA, session);
    this.#peer = `${peer === "manager" ? "manager" : "host"} ${address}`;
    this.#client = new Client(address, channelCredentials(trust, peer), {
      ...KEEPALIVE,
      "grpc.max_receive_message_length": RECEIVE_MAX_BYTES,
      // The connection belongs to this identity, and its failures to this client.
      "grpc.use_local_subchannel_pool": 1,
      // Hosts reach each other directly. The environment's proxy is meant for web traffic.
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
    const cancel = (): void => call.cancel();
    signal.addEventListener("abort", cancel, { once: true });
    if (signal.aborted) cancel();
    try {
      for await (const response of call) yield response as ResponseOutOf<Methods<S>[M]>;
      if (!signal.aborted) throw unavailable(`${this.#peer} is stopping and closed the connection: use another host`);
    } catch (error) {
      if (!signal.aborted) throw error instanceof WeftError ? error : this.#explain(error as ServiceError);
    } finally {
      signal.removeEventListener("abort", cancel);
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
    this.#isClosed = true;
    this.#client.close();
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

/** Address claims share one stream, because a gRPC call takes four times as long as a message, and each new sandbox waits for its claim. */
class Claims {
  readonly #caller: Caller;
  readonly #waiting = new Map<
    number,
    { readonly done: (claimed: ClaimResponse__Output) => void; readonly fail: (reason: WeftError) => void }
  >();
  #series: Series<ClaimRequest> | null = null;
  #ids = 0;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  async claim(request: ClaimRequest): Promise<ClaimResponse__Output> {
    this.#caller.refuseClosed();
    const id = ++this.#ids;
    let silence: NodeJS.Timeout | undefined;
    try {
      const claimed = await new Promise<ClaimResponse__Output>((done, fail) => {
        this.#waiting.set(id, { done, fail });
        silence = setTimeout(() => fail(this.#caller.silence()), ANSWER_MS);
        this.#series ??= this.#begin();
        this.#series.send({ ...request, id });
      });
      const failure = fromFailure(claimed);
      if (failure !== undefined) throw failure;
      return claimed;
    } finally {
      clearTimeout(silence);
      this.#waiting.delete(id);
    }
  }

  close(): void {
    this.#series?.end();
  }

  #begin(): Series<ClaimRequest> {
    const ended = (reason: WeftError): void => {
      this.#series = null;
      for (const { fail } of this.#waiting.values()) fail(reason);
    };
    return this.#caller.series("manager", "Claim", (claimed) => this.#waiting.get(claimed.id)?.done(claimed), ended);
  }
}

const followMessage = (request: FollowRequest) => ({
  ...request,
  addresses: [...request.addresses],
  starts: [...request.starts],
  attached: [...(request.attached ?? [])],
  missing: [...(request.missing ?? [])],
  features: [...(request.features ?? [])],
  part: partMessage(request.part),
});

export interface ManagerConnection extends ManagerLink {
  close(): void;
}

/**
 * Connects at the first call. `identity` is read for each new connection, so it may be renewed. `session` distinguishes these calls from
 * all others of this host.
 */
export function connectManager(address: string, identity: () => Identity, session: string): ManagerConnection {
  const caller = new Caller(address, identity, "manager", session);
  const claims = new Claims(caller);
  /** The revision of the copy that this connection feeds. */
  let revision = 0;
  return {
    async *follow(request, signal) {
      const messages = caller.stream("manager", "Follow", followMessage(request), signal);
      for await (const batch of batchesOf(messages)) {
        ({ revision } = batch);
        yield batch;
      }
    },
    describe: async (host) =>
      void (await caller.call("manager", "Describe", {
        ...host,
        addresses: [...host.addresses],
        attached: [...(host.attached ?? [])],
        features: [...(host.features ?? [])],
      })),
    async claim({ networkId, ipv4, ipv6, forService = false }) {
      const claimed = await claims.claim({ networkId, ipv4: ipv4 ?? "", ipv6: ipv6 ?? "", forService });
      return { ipv4: claimed.ipv4 || null, ipv6: claimed.ipv6 || null };
    },
    release: async (addresses) => void (await caller.call("manager", "Release", { addresses: [...addresses] })),
    claimRanges: async ({ networkId, known }) => void (await caller.call("manager", "ClaimRanges", { networkId, known: [...known] })),
    releaseRanges: async ({ networkId, ranges }) =>
      void (await caller.call("manager", "ReleaseRanges", { networkId, ranges: [...ranges] })),
    publish: async (publication) => void (await caller.call("manager", "Publish", publicationMessage(publication, revision))),
    reportDrain: async (drain) => void (await caller.call("manager", "ReportDrain", { drain: JSON.stringify(drain) })),
    reportInUse: async (inUse) => void (await caller.call("manager", "ReportInUse", { inUse: JSON.stringify(inUse) })),
    async endpoints(networks) {
      const rows: EndpointRow[] = [];
      for await (const { endpoints, more } of caller.stream(
        "manager",
        "Endpoints",
        { networkIds: [...networks] },
        AbortSignal.timeout(ANSWER_MS),
      )) {
        rows.push(...endpoints.map(endpointOf));
        if (!more) return rows;
      }
      throw caller.silence();
    },
    countEndpoints: async () => (await caller.call("manager", "CountEndpoints", {})).counts,
    leave: async () => void (await caller.call("manager", "Leave", {})),
    createNetwork: async (network) => void (await caller.call("manager", "CreateNetwork", { network: JSON.stringify(network) })),
    changeNetwork: async ({ before, after }) =>
      void (await caller.call("manager", "ChangeNetwork", { before: JSON.stringify(before), after: JSON.stringify(after) })),
    removeNetwork: async (networkId) => void (await caller.call("manager", "RemoveNetwork", { networkId })),
    async changeService({ before, after }) {
      const text = (row: unknown): string => (row === null ? "" : JSON.stringify(row));
      await caller.call("manager", "ChangeService", { before: text(before), after: text(after) });
    },
    changeRows: async (changes) => void (await caller.call("manager", "ChangeRows", { changes: changes.map(rowChangeMessage) })),
    doorKeys: async (keys) => (await caller.call("manager", "DoorKeys", { keys: [...keys] })).rows.map((row) => JSON.parse(row)),
    async renew(fingerprint) {
      const { certificate, authorityKey } = await caller.call("manager", "Renew", { fingerprint });
      return { certificate, managerSecrets: authorityKey === "" ? null : { authorityKey } };
    },
    async createToken(request) {
      const { secret, row } = await caller.call("manager", "CreateToken", { token: JSON.stringify(request) });
      return { secret, row: tokenRowOf(row) };
    },
    removeToken: async (reference) => tokenRowOf((await caller.call("manager", "RemoveToken", { reference })).row),
    updateNode: async (node, update) =>
      nodeRowOf((await caller.call("manager", "UpdateNode", { node, update: JSON.stringify(update) })).row),
    removeNode: async (node) => nodeRowOf((await caller.call("manager", "RemoveNode", { node })).row),
    close() {
      claims.close();
      caller.close();
    },
  };
}

/** Exchanges a token's secret for a certificate. `authority`: PEM, already compared with the token. */
export async function enrol(address: string, authority: string, request: JoinRequest): Promise<Admission> {
  const caller = new Caller(address, () => ({ authority }), "manager");
  try {
    const { admission } = await caller.call("enrolment", "Join", joinMessage(request));
    return admissionOf(admission);
  } finally {
    caller.close();
  }
}

/** The alternative for a host whose ports others can't reach. */
const OR_ROAM = "or join with --roaming, if you can't change the firewall";

/** Has a manager test this host's ports, and finds out what is closed, in both directions. */
export async function findReach(
  { manager, authority, secret, addresses, port, isRoaming: isNamedRoaming }: ReachRequest,
  probing: OverlayProbing,
): Promise<Reach> {
  const caller = new Caller(manager, () => ({ authority }), "manager");
  const word = randomBytes(WORD_BYTES);
  let other = { addresses: [] as readonly string[], vxlanPort: 0 };
  let isRoaming = isNamedRoaming;
  let seen = "";
  const probedFrom = new Set<string>();
  try {
    const ask = async (): Promise<string> => {
      const { address, ...rest } = await caller.call("enrolment", "Knock", { secret, port, word });
      other = rest;
      seen = address;
      return address;
    };
    const found = await whatIsShut(addresses, port, word, manager, ask, probedFrom);
    isRoaming ||= found === null;
    const shut = isRoaming ? [] : (found ?? []);
    if (other.addresses.length === 0) return { shut, isRoaming };
    const reason = whyNoCommonFamily(addresses, other.addresses);
    if (reason !== null || shut.length > 0) return { shut: reason === null ? [...shut, OR_ROAM] : [reason], isRoaming };
  } finally {
    caller.close();
  }
  // Overlays go to the manager's own address, which may differ from the address that the user specified.
  const address = overlayAddress(addresses, other.addresses)!;
  // The manager connects to the address from which this host's calls come, which may be a temporary IPv6 address.
  const own = [...(isRoaming ? [] : [seen]), ...addresses].find((one) => isIpv6(one) === isIpv6(address))!;
  const direct = new Caller(`${bracketed(address)}:${/\d+$/.exec(manager)![0]}`, () => ({ authority }), "manager");
  const request = { secret, word: word.toString("hex"), vxlanPort: probing.vxlanPort };
  // Only ESP crosses a NAT, and only as replies.
  const needs = isRoaming ? { here: [], there: ["encrypted"] as const } : ALL_PORTS;
  try {
    const ask = async () =>
      await direct.call("enrolment", "Hail", request).catch((error: Error) => {
        const isAway = error instanceof WeftError && error.code === "UNAVAILABLE" && !manager.startsWith(`${bracketed(address)}:`);
        throw isAway ? unavailable(behindNat(manager, address, error)) : error;
      });
    const { here, there } = await shutForOverlays(
      probing,
      own,
      { ...other, address, name: `manager ${address}` },
      request.word,
      needs,
      ask,
    );
    // Without a NAT, the manager connects from an address that it has in the cluster.
    const [translated] = other.addresses.some((one) => probedFrom.has(one)) ? [] : probedFrom;
    const isNat = here.length > 0 && translated !== undefined;
    return { shut: isNat ? [managerBehindNat(translated, address)] : [...here, ...there], isRoaming };
  } finally {
    direct.close();
  }
}

/** The same between two members. */
export async function findShut(
  { place, host, addresses, needs, identity }: PortsRequest,
  probing: OverlayProbing,
): Promise<readonly string[] | null> {
  const address = overlayAddress(addresses, host.addresses);
  const own = addresses.find((one) => address !== null && isIpv6(one) === isIpv6(address));
  if (address === null || own === undefined) return null;
  const word = randomBytes(WORD_BYTES).toString("hex");
  const caller = new Caller(place, identity, { node: host.id });
  const other = { address, vxlanPort: host.vxlanPort, name: `host ${host.name} (${address})` };
  const kinds = (["plain", "encrypted"] as const).filter((kind) => needs[kind]);
  const ask = () => caller.call("peer", "Hail", { secret: new Uint8Array(), word, vxlanPort: probing.vxlanPort });
  try {
    const { here, there } = await shutForOverlays(probing, own, other, word, { here: kinds, there: kinds }, ask);
    return [...here, ...there];
  } catch {
    return null; // it is down, or runs an earlier version
  } finally {
    caller.close();
  }
}

const OWN_ADDRESS = "A manager needs an address on one of its own interfaces that all hosts can reach";

/** `seen`: the address from which the manager connects to this host. */
const managerBehindNat = (seen: string, address: string): string =>
  `the manager connects from ${seen}, but the cluster has it at ${address}: it is behind a NAT, which overlays can't cross. ${OWN_ADDRESS}: make a host that has one the manager, or connect the hosts by a VPN and set underlayAddresses on the manager to its address there`;

/** Why a host can't join with an address where the manager answers. */
const behindNat = (manager: string, address: string, { message }: Error): string =>
  `this host reaches the manager at ${manager}, but not at ${address}, where the cluster has it (${message}): the manager is behind a NAT or a firewall. ${OWN_ADDRESS}: allow TCP and UDP to ${address}, or make another host the manager`;

export interface PeerConnection extends UseLink {
  /** What faults ask other hosts to do. */
  readonly faults: Omit<FaultLink, "close">;
  /** Resolves if the host is up and TCP reaches it. */
  ping(): Promise<void>;
  sync(states: Uint8Array): Promise<Uint8Array>;
  standing(): Promise<Standing>;
  /** Asks the host to serve the rows instead of this one. */
  takeOver(last: { readonly store: string; readonly revision: number }): Promise<void>;
  /** Tells the host where it can reach this one, a manager. */
  announce(places: readonly string[]): Promise<void>;
  /** The host's connections, until the signal aborts. */
  connections(selection: WatchConnectionsRequest, signal: AbortSignal): AsyncIterable<FollowConnectionsResponse__Output>;
}

/** Connects to any host of the cluster, to managers only, or only to this particular host. */
export function connectPeer(address: string, identity: () => Identity, peer: PeerRole | ExactPeer = "node"): PeerConnection {
  const caller = new Caller(address, identity, peer);
  return {
    ping: async () => void (await caller.call("peer", "Ping", {})),
    sync: async (states) => (await caller.call("peer", "Sync", { states })).states,
    async standing() {
      const { store, revision, serves, managers } = await caller.call("peer", "Standing", {});
      return { store, revision: Number(revision), serves, managers };
    },
    takeOver: async (last) => void (await caller.call("peer", "TakeOver", last)),
    refusedPorts: (service, ports) => caller.call("peer", "RefusedPorts", { service, ports: JSON.stringify(ports) }),
    usedSubnets: async (subnets) => (await caller.call("peer", "UsedSubnets", { subnets: [...subnets] })).uses,
    wake: async (sandbox, { by, ports }) => void (await caller.call("peer", "Wake", { sandbox, by, ports: [...ports] })),
    uses: async (endpoints) => (await caller.call("peer", "Uses", { endpoints: [...endpoints] })).uses,
    announce: async (places) => void (await caller.call("peer", "Announce", { places: [...places] })),
    connections: (selection, signal) => caller.stream("peer", "FollowConnections", { selection }, signal),
    faults: {
      find: async (selectors) =>
        (await caller.call("peer", "FindSandboxes", { selectors: selectors.map(selectorMessage) })).found.map(({ names }) => names),
      begin: async ({ id, home, request }, isTrial) =>
        void (await caller.call("peer", "BeginFault", { id, home, fault: { ...faultRequest(request), dryRun: isTrial } })),
      renew: async (id) => BigInt((await caller.call("peer", "RenewFault", { id, ends: false })).full),
      end: async (id) => void (await caller.call("peer", "RenewFault", { id, ends: true })),
    },
    close: () => caller.close(),
  };
}
