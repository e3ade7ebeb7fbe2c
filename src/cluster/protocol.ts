// The protocol between a host and a manager. The two ends are manager/ and member/; between them is gRPC with mutual TLS (src/api/hosts),
// or a simulated wire in tests.
//
//   host ─ follow ──> manager     its rows, then each change: the host's copy (replica.ts)
//   host ─ claim ───> manager     addresses for an endpoint, before the host stores it
//   host ─ publish ─> manager     what the host has stored, after it is applied
//   host ─ release ─> manager     addresses of endpoints that the host has deleted
//
// Each host's store decides what the host has; the rows are its publication. So the next complete publication repairs whatever a crash
// between two steps has left.

import { WeftError } from "../base/errors.ts";
import type { AddressRequest } from "../ipam/ipam.ts";
import type { NetworkClaim } from "../records/network-claims.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import type { Json } from "../store/store.ts";
import type {
  Availability,
  EndpointRow,
  HostLocation,
  InUse,
  NodeDrain,
  NodeId,
  NodeRole,
  NodeRow,
  RingRow,
  ServiceRow,
  TokenRow,
} from "./rows.ts";

export interface RowChange {
  readonly key: string;
  /** Null: the row was deleted. */
  readonly value: Json;
}

/** Changes that belong together. A copy applies all or none of them. */
export interface Batch {
  /** Which store the revisions belong to. After a restore, copies compare everything. */
  readonly store: string;
  readonly revision: number;
  /** Whether `rows` is complete. Any other rows of the copy were deleted. */
  readonly complete: boolean;
  readonly rows: readonly RowChange[];
  /** The leading part of `rows`, split into pages that many batches share. Only the sender has this field. */
  readonly pages?: readonly (readonly RowChange[])[];
  /** The gossip keys, if they have changed. */
  readonly ring: RingRow | null;
  /** Whether the copy has changes that the store has lost, for example after it was restored. */
  readonly isSetBack?: boolean;
  /**
   * The networks whose endpoints the copy has from now on; null: all. It comes with the first batch, with complete ones, and when it
   * changes.
   */
  readonly part?: readonly Id[] | null;
}

/** A host's current description of itself. The manager corrects its row. */
export interface HostFacts {
  readonly addresses: readonly string[];
  readonly vxlanPort: number;
  readonly clusterPort: number;
  readonly version: string;
  /** Absent or empty: the host keeps its name. */
  readonly name?: string;
  /** As in the host's row. */
  readonly attached?: readonly string[];
  /** The same. Absent or 0: unknown. */
  readonly mtuBytes?: number;
  /** The same. Absent or empty: unknown. */
  readonly authority?: string;
  /** As in the host's row. */
  readonly features?: readonly string[];
  /** Whether the host relays traffic for others. Absent: it doesn't. */
  readonly relays?: boolean;
  /** As in the host's row. Absent or empty: it has none. */
  readonly caddy?: string;
  /** As in the host's row. Absent or empty: the row keeps what it has. */
  readonly doorReport?: string;
  /** As in the host's row. */
  readonly encryptionReports?: Readonly<Record<string, string>>;
  /** As in the host's row. */
  readonly lacksDisk?: boolean;
  /** As in the host's row, which keeps it once it is set. */
  readonly mayBeAbsent?: boolean;
  /** As in the host's row. Absent: it has no public address and no site. */
  readonly location?: HostLocation;
  /** As in the host's row, which keeps the latest. Absent or empty: never. */
  readonly replacedAt?: string;
}

export interface FollowRequest extends HostFacts {
  /** What the copy has; an empty store: nothing. */
  readonly store: string;
  readonly revision: number;
  /** Whether the copy has the rows that only managers get. */
  readonly isWhole: boolean;
  /** How often the host has started. */
  readonly life: number;
  /** Random numbers of the latest starts, this one last. */
  readonly starts: readonly string[];
  /** Whether the host has found itself on another machine, so that a host with the same identity goes first. */
  readonly mayBeClone?: boolean;
  /** Whether that is certain, so that a manager or an owner of data must wait for an administrator. */
  readonly onOtherMachine?: boolean;
  /** Keys of rows that the copy has and a restored list lacked: see member/lost-rows.ts. */
  readonly missing?: readonly string[];
  /** Whether the caller can do with the endpoints of its own networks: see manager/parts.ts. Absent: it needs all. */
  readonly wantsPart?: boolean;
  /** The networks whose endpoints the copy has. Absent or null: all. */
  readonly part?: readonly Id[] | null;
}

/** Services and spares, which have `forService`, get addresses even on drained hosts. */
export interface AddressClaim extends Pick<AddressRequest, "ipv4" | "ipv6" | "forService"> {
  readonly networkId: Id;
}

export interface RangeClaim {
  readonly networkId: Id;
  /** The first addresses of the ranges that the host knows it has there. If the rows have more, it gets these. */
  readonly known: readonly string[];
}

export interface RangeRelease {
  readonly networkId: Id;
  /** Their first addresses. */
  readonly ranges: readonly string[];
}

/** With prefix length; null if the network doesn't have this family. */
export interface ClaimedAddresses {
  readonly ipv4: string | null;
  readonly ipv6: string | null;
}

export interface NetworkAddress {
  readonly networkId: Id;
  /** Without prefix length. */
  readonly address: string;
  /** In a publication: the host keeps it for a container that may be stopped, so it doesn't prevent the network's removal. */
  readonly isKept?: boolean;
}

export interface Publication {
  readonly endpoints: readonly EndpointRow[];
  readonly removed: readonly EndpointReference[];
  /**
   * Whether `endpoints` and `addresses` are complete. If so, the manager removes the host's other rows and adds missing ones. So
   * `addresses` must include addresses that were claimed but aren't stored yet, and no claim may be in progress.
   */
  readonly complete: boolean;
  readonly addresses: readonly NetworkAddress[];
  /**
   * The revision of the host's copy when this was sent. The connection adds it. Newer rows are never removed: a manager that was paused for
   * a while may read an old publication after a new claim. Absent: the newest revision.
   */
  readonly revision?: number;
}

/** How a host's engine uses an endpoint on another host that is a member of a service. */
export interface EndpointUse {
  /** Whether it sends new connections to the endpoint, or may do so because the host doesn't know it yet. */
  readonly takesNew: boolean;
  /** How many connections to it are still open. */
  readonly open: number;
}

export interface EndpointReference {
  readonly networkId: Id;
  readonly id: Id;
}

/** An endpoint that leaves its service. */
export interface LeavingEndpoint extends EndpointReference {
  /** As in the endpoint's row. A higher value is newer. */
  readonly since: number;
}

/** A host's answer about ports that a service is about to publish. */
export interface PortAnswer {
  /** Why the host can't open a port, by its text: "8000/tcp". */
  readonly reasons: Readonly<Record<string, string>>;
  /** Which of the ports' addresses the host has. It doesn't open the ports at any others. */
  readonly addresses: readonly string[];
}

/** What a host already uses in a subnet that a network is about to get. */
export interface SubnetUse {
  /** "10.2.0.0/16" */
  readonly prefix: string;
  /** Follows the prefix in a message: ", which host b is attached to". */
  readonly what: string;
}

/** `before`: the row that the change was computed from; null: the service is new. `after` null: it is removed. */
export interface ServiceChange {
  readonly before: ServiceRow | null;
  readonly after: ServiceRow | null;
}

/** `before`: the row that the change was computed from. */
export interface NetworkChange {
  readonly before: NetworkRecord;
  readonly after: NetworkRecord;
}

/** A change of a row that only src/doors reads. */
export interface DoorRowChange {
  readonly key: string;
  /** What the change was computed from. Null: there was no row. */
  readonly before: Json;
  /** Null: the row is removed. */
  readonly after: Json;
}

/** The other host can't be reached. */
export class ConnectionLost extends WeftError {
  /** Whether the request may have arrived, so that only its answer is missing. */
  readonly isSent: boolean;

  constructor(message: string, isSent: boolean) {
    super("UNAVAILABLE", message);
    this.isSent = isSent;
  }
}

/**
 * A manager as a host sees it. Calls reject with WeftErrors: ConnectionLost if the manager can't be reached, PERMISSION_DENIED if the host
 * was removed from the cluster.
 */
export interface ManagerLink {
  /** First what the copy lacks, then each change. An empty batch comes at least every BEAT_MS. Only ends with an error. */
  follow(request: FollowRequest, signal: AbortSignal): AsyncIterable<Batch>;
  /** Sends the host's description again after a change. */
  describe(host: HostFacts): Promise<void>;
  claim(claim: AddressClaim): Promise<ClaimedAddresses>;
  release(addresses: readonly NetworkAddress[]): Promise<void>;
  /** Claims another range in each of the network's subnets. The rows contain the result. */
  claimRanges(claim: RangeClaim): Promise<void>;
  releaseRanges(release: RangeRelease): Promise<void>;
  /** Rejects with ADDRESS_IN_USE if other hosts have some of the addresses, and names these hosts. Everything else is stored first. */
  publish(publication: Publication): Promise<void>;
  /** Stores for all hosts how far this one has drained. Does nothing if it should no longer drain. */
  reportDrain(drain: NodeDrain): Promise<void>;
  /** Stores for the managers which subnets and ports the host uses. */
  reportInUse(inUse: InUse): Promise<void>;
  /** Returns the id of a project's network, which is created if the cluster lacks it. */
  claimNetwork(claim: NetworkClaim): Promise<Id>;
  /** Makes these the host's only claims. Networks that no host claims are removed. */
  keepNetworks(names: readonly string[]): Promise<void>;
  /** The endpoints of networks that the host's copy lacks, for a user who asks about them. */
  endpoints(networks: readonly Id[]): Promise<readonly EndpointRow[]>;
  /** How many endpoints the sandboxes of each host have. */
  countEndpoints(): Promise<Readonly<Record<NodeId, number>>>;
  /** Removes the host from the cluster, with its addresses and endpoints. */
  leave(): Promise<void>;
  /**
   * Issues a certificate for the role in the host's row. `fingerprint`: of its present certificate. `shown`, which the connection adds: of
   * the certificate that the connection was opened with, which may be older. Both stay valid.
   */
  renew(fingerprint: string, shown?: string): Promise<Renewal>;
  /** For managers only, like everything below: changes to what belongs to the whole cluster. */
  createNetwork(network: NetworkRecord): Promise<void>;
  /** Changes the network's policies. Rejects with UNAVAILABLE if they have changed since `before` was read. */
  changeNetwork(change: NetworkChange): Promise<void>;
  /** Rejects with FORBIDDEN if a host has an endpoint on it. */
  removeNetwork(networkId: Id): Promise<void>;
  /** Rejects with UNAVAILABLE if the service has changed since `before` was read. */
  changeService(change: ServiceChange): Promise<void>;
  /** All or nothing. Rejects with UNAVAILABLE if a row has changed since `before` was read. */
  changeRows(changes: readonly DoorRowChange[]): Promise<void>;
  /** Stores the caller's claim, or on managers a project. Rejects with UNAVAILABLE if that project has changed since `before` was read. */
  changeProject(change: DoorRowChange): Promise<void>;
  /** Returns these rows in the clear, or null for those that don't exist. Rejects with FORBIDDEN unless the caller may run a door. */
  doorKeys(keys: readonly string[]): Promise<readonly Json[]>;
  createToken(request: TokenRequest): Promise<NewToken>;
  /** `reference`: the token's id, or the hash of its secret. */
  removeToken(reference: string): Promise<TokenRow>;
  updateNode(id: NodeId, update: NodeUpdate): Promise<NodeRow>;
  /** Removes the host with its addresses and endpoints. */
  removeNode(id: NodeId): Promise<NodeRow>;
}

export interface TokenRequest {
  readonly role: NodeRole;
  /** Null: it never expires. */
  readonly ttlS: number | null;
  /** Null: any number of hosts can join with it. */
  readonly uses: number | null;
  /** Whether they may deploy. Absent: only if they are managers. */
  readonly deploy?: true;
}

export interface NewToken {
  /** It isn't stored. */
  readonly secret: Uint8Array;
  readonly row: TokenRow;
}

/** What a host needs after its role or the authority has changed. */
export interface Renewal {
  /** PEM */
  readonly certificate: string;
  /** Null for a worker. */
  readonly managerSecrets: ManagerSecrets | null;
}

/** Which rows a host has. */
export interface Standing {
  /** Empty: none. */
  readonly store: string;
  readonly revision: number;
  /** Whether the host serves them to others. */
  readonly serves: boolean;
  /** The addresses of managers, as far as it knows. */
  readonly managers: readonly string[];
}

export const BEAT_MS = 5000;
/**
 * How long a change may wait for workers that it doesn't concern, such as a new worker or a label. From 50 hosts on, it comes with their
 * next heartbeat, and so costs no message.
 */
export const newsMs = (hosts: number): number => Math.min(BEAT_MS, Math.max(0, 130 * (hosts - 10)));
/** After this long without a batch, a host looks for another manager. */
export const SILENCE_MS = 15_000;

/** A host's description of itself when it wants to join. */
export interface JoinRequest {
  /** Of the token. */
  readonly secret: Uint8Array;
  readonly name: string;
  readonly addresses: readonly string[];
  /** As in the host's row. */
  readonly isRoaming?: true;
  readonly location?: HostLocation;
  readonly vxlanPort: number;
  readonly clusterPort: number;
  readonly version: string;
  readonly publicKey: string;
  readonly exchangeKey: string;
  /** Overlay networks that the host already has, which must not conflict with the cluster's. */
  readonly networks: readonly { readonly name: string; readonly vnis: readonly number[]; readonly subnets: readonly string[] }[];
  /** Base64: `signedPart` of the request, signed with the key of `publicKey`. Absent: the request isn't signed. */
  readonly signature?: string;
  /** As in HostFacts. */
  readonly features?: readonly string[];
}

/** What no other host can request in the host's name. */
export const signedPart = ({ secret, name, addresses, vxlanPort, clusterPort, publicKey, exchangeKey }: JoinRequest): string =>
  JSON.stringify(["join", Buffer.from(secret).toString("hex"), name, addresses, vxlanPort, clusterPort, publicKey, exchangeKey]);

export interface Admission {
  readonly clusterId: string;
  readonly authorities: readonly string[];
  readonly node: NodeRow;
  readonly certificate: string;
  /** Where managers can be reached: "192.0.2.1:7946", "[2001:db8::1]:7946". */
  readonly managers: readonly string[];
  /** Null for a worker. */
  readonly managerSecrets: ManagerSecrets | null;
}

/** What a host needs to become a manager. */
export interface ManagerSecrets {
  /** PEM: the key of the newest authority. */
  readonly authorityKey: string;
}

export interface NodeUpdate {
  readonly availability?: Availability;
  readonly labelsAdd?: Readonly<Record<string, string>>;
  readonly labelsRemove?: readonly string[];
  readonly role?: NodeRole;
  /** See deploy.ts. */
  readonly deploy?: boolean;
}

export type { NodeId };
