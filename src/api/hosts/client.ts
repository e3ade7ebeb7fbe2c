// This host's requests to others in its cluster.

import { randomBytes } from "node:crypto";
import type { WeftError } from "../../base/errors.ts";
import type { Said } from "../../base/phrase.ts";
import { overlayAddress } from "../../cluster/node-places.ts";
import type { Admission, FollowRequest, HostFacts, JoinRequest, ManagerLink, Standing } from "../../cluster/protocol.ts";
import type { EndpointRow } from "../../cluster/rows.ts";
import type { LocateAnswer, LocateRequest, PortsRequest, UseLink } from "../../cluster/wire.ts";
import type { FaultLink } from "../../faults/across-hosts.ts";
import { isIpv6 } from "../../net/text.ts";
import type { PeerRole } from "../../trust/authority.ts";
import type { ExactPeer, Identity } from "../../trust/credentials.ts";
import { faultRequest } from "../fault-request.ts";
import type { ClaimRequest } from "../generated/weft/v1/ClaimRequest.ts";
import type { ClaimResponse__Output } from "../generated/weft/v1/ClaimResponse.ts";
import type { Diagnostic } from "../generated/weft/v1/Diagnostic.ts";
import type { FollowConnectionsResponse__Output } from "../generated/weft/v1/FollowConnectionsResponse.ts";
import type { WatchConnectionsRequest } from "../generated/weft/v1/WatchConnectionsRequest.ts";
import { selectorMessage } from "../policy-messages.ts";
import { fromFailure } from "../status.ts";
import { ANSWER_MS, Caller, type CallerOptions, type Series } from "./caller.ts";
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
import { type OverlayProbing, shutForOverlays } from "./overlay-probe.ts";

const WORD_BYTES = 16;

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

const factsMessage = <T extends HostFacts>({ location, ...host }: T) => ({
  ...host,
  addresses: [...host.addresses],
  attached: [...(host.attached ?? [])],
  features: [...(host.features ?? [])],
  location: location === undefined ? "" : JSON.stringify(location),
});

const followMessage = (request: FollowRequest) => ({
  ...factsMessage(request),
  starts: [...request.starts],
  missing: [...(request.missing ?? [])],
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
  const caller = new Caller(address, identity, "manager", { session, mayUseProxy: true });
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
    describe: async (host) => void (await caller.call("manager", "Describe", factsMessage(host))),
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
    claimNetwork: async (claim) => (await caller.call("manager", "ClaimNetwork", { claim: JSON.stringify(claim) })).networkId,
    keepNetworks: async (names) => void (await caller.call("manager", "KeepNetworks", { names: [...names] })),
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
    changeProject: async (change) => void (await caller.call("manager", "ChangeProject", { change: rowChangeMessage(change) })),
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
  using caller = new Caller(address, () => ({ authority }), "manager", { mayUseProxy: true });
  const { admission } = await caller.call("enrolment", "Join", joinMessage(request));
  return admissionOf(admission);
}

/** Finds out whether VXLAN's port is closed between two members of a site, in both directions. Null: it is unknown. */
export async function findShut(
  { place, host, addresses, identity }: PortsRequest,
  probing: OverlayProbing,
): Promise<readonly Said[] | null> {
  const address = overlayAddress(addresses, host.addresses);
  const own = addresses.find((one) => address !== null && isIpv6(one) === isIpv6(address));
  if (address === null || own === undefined) return null;
  const word = randomBytes(WORD_BYTES).toString("hex");
  using caller = new Caller(place, identity, { node: host.id });
  const other = { address, vxlanPort: host.vxlanPort, name: `host ${host.name} (${address})` };
  const ask = () => caller.call("peer", "Hail", { secret: new Uint8Array(), word, vxlanPort: probing.vxlanPort });
  const shut = await shutForOverlays(probing, own, other, word, ["plain"], ask).catch(() => null); // it is down
  return shut === null ? null : shut.map(({ phrase }) => phrase);
}

export interface PeerConnection extends UseLink, Disposable {
  /** What faults ask other hosts to do. */
  readonly faults: Omit<FaultLink, "close">;
  /** Resolves if the host is up and TCP reaches it. True: the original of this clone follows its manager. */
  ping(asClone?: boolean): Promise<boolean>;
  sync(states: Uint8Array): Promise<Uint8Array>;
  standing(): Promise<Standing>;
  locate(request: LocateRequest): Promise<LocateAnswer>;
  /** Asks the host to serve the rows instead of this one. */
  takeOver(last: { readonly store: string; readonly revision: number }): Promise<void>;
  /** Tells the host where it can reach this one, a manager. */
  announce(places: readonly string[]): Promise<void>;
  diagnostics(): Promise<Diagnostic[]>;
  /** The host's connections, until the signal aborts. */
  connections(selection: WatchConnectionsRequest, signal: AbortSignal): AsyncIterable<FollowConnectionsResponse__Output>;
}

/** Connects to any host of the cluster, to managers only, or only to this particular host. */
export function connectPeer(
  address: string,
  identity: () => Identity,
  peer: PeerRole | ExactPeer = "node",
  options: CallerOptions = { mayUseProxy: true },
): PeerConnection {
  const caller = new Caller(address, identity, peer, options);
  return {
    ping: async (clone = false) => (await caller.call("peer", "Ping", { clone })).hasOriginal,
    sync: async (states) => (await caller.call("peer", "Sync", { states })).states,
    async standing() {
      const { store, revision, serves, managers } = await caller.call("peer", "Standing", {});
      return { store, revision: Number(revision), serves, managers };
    },
    locate: ({ places, reached, ...request }) =>
      caller.call("peer", "Locate", { ...request, places: [...places], reached: reached === undefined ? "" : JSON.stringify(reached) }),
    takeOver: async (last) => void (await caller.call("peer", "TakeOver", last)),
    async refusedPorts(service, ports) {
      const { reasons, addresses } = await caller.call("peer", "RefusedPorts", { service, ports: JSON.stringify(ports) });
      return { reasons, addresses };
    },
    usedSubnets: async (subnets) => (await caller.call("peer", "UsedSubnets", { subnets: [...subnets] })).uses,
    wake: async (sandbox, { by, ports }) => void (await caller.call("peer", "Wake", { sandbox, by, ports: [...ports] })),
    uses: async (endpoints) => (await caller.call("peer", "Uses", { endpoints: [...endpoints] })).uses,
    announce: async (places) => void (await caller.call("peer", "Announce", { places: [...places] })),
    diagnostics: async () => (await caller.call("peer", "ListDiagnostics", {})).diagnostics,
    connections: (selection, signal) => caller.stream("peer", "FollowConnections", { selection }, signal),
    faults: {
      find: async (selectors) =>
        (await caller.call("peer", "FindSandboxes", { selectors: selectors.map(selectorMessage) })).found.map(({ names }) => names),
      async begin({ id, home, request }, isTrial) {
        const fault = { ...faultRequest(request), dryRun: isTrial };
        await caller.call("peer", "BeginFault", { id, home, fault });
      },
      renew: async (id) => BigInt((await caller.call("peer", "RenewFault", { id, ends: false })).full),
      end: async (id) => void (await caller.call("peer", "RenewFault", { id, ends: true })),
    },
    close: () => caller.close(),
    [Symbol.dispose]: () => caller.close(),
  };
}
