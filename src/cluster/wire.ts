// How hosts reach each other: what the cluster needs from a network. The daemon provides gRPC with mutual TLS, tests a simulated wire.

import type { Duplex } from "node:stream";
import type { Said } from "../base/phrase.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import type { Id, PublishedPort } from "../records/records.ts";
import type { Identity } from "../trust/credentials.ts";
import type { ProxyRoute } from "../trust/dialer.ts";
import type { Manager } from "./manager/manager.ts";
import type { Admission, EndpointUse, JoinRequest, LeavingEndpoint, ManagerLink, PortAnswer, Standing, SubnetUse } from "./protocol.ts";
import type { HostLocation, NodeId, NodeRole, NodeRow, PublicAddress } from "./rows.ts";
import type { Located } from "./sites.ts";

/** Where a host is now, which its row may lack. */
export type CurrentHost = Located & Pick<NodeRow, "id" | "number" | "clusterPort" | "features"> & { readonly version?: string };

/** Where a host has reached another. */
export type ReachedAt = Pick<PublicAddress, "address" | "clusterPort">;

/** Asks a host of another site where this one is. */
export interface LocateRequest {
  /** The port to try at the address that the call comes from. 0: none. */
  readonly port: number;
  /** If the call comes from this address, nothing needs to be tried. */
  readonly known: string;
  /** Further places to try: "198.51.100.7:7946". */
  readonly places: readonly string[];
  /** Where the caller has reached the host, if that isn't in the host's row. */
  readonly reached?: ReachedAt;
}

export interface LocateAnswer {
  /** The address that the call comes from. */
  readonly seen: string;
  /** The places at which the caller has answered. */
  readonly answered: readonly string[];
}

/** How hosts find out where they and their managers are. `peer`: a host's id, or any manager. */
export interface LocatingWire {
  /** Empty: the name has no address, or no name server answers. */
  resolve(name: string): Promise<readonly string[]>;
  /** Reports within seconds whether the peer's certificate is at the place. */
  answers(place: string, identity: () => Identity, peer: NodeId | "manager"): Promise<boolean>;
  locate(place: string, identity: () => Identity, peer: NodeId | "manager", request: LocateRequest): Promise<LocateAnswer>;
}

/** What a host says about where it is, and where others are. */
export interface LocatingAnswers {
  self(): CurrentHost;
  /** `fingerprint` and `node`: from the caller's certificate. */
  locate(
    caller: { readonly fingerprint: string; readonly node: NodeId; readonly seen: string },
    request: LocateRequest,
  ): Promise<LocateAnswer>;
  /** A joining host has reached this one at a public address. */
  reachedAt(place: ReachedAt): Promise<void>;
}

/** What hosts ask each other's controllers. */
export interface HostAnswers {
  /** Notes that endpoints of other hosts are leaving their services, and returns how this host's engine uses each. */
  uses(endpoints: readonly LeavingEndpoint[]): Promise<readonly EndpointUse[]>;
  refusedPorts(service: Id, ports: readonly PublishedPort[]): Promise<PortAnswer>;
  /** What this host itself uses in the subnets. */
  usedSubnets(subnets: readonly string[]): Promise<readonly SubnetUse[]>;
  /** Begins to wake a member of a service on this host. `by`: its client. `ports`: "80/tcp". */
  wake(sandbox: Id, call: { readonly by: string; readonly ports: readonly string[] }): Promise<void>;
}

/** What every host answers itself. */
export interface PeerAnswers extends HostAnswers {
  /** Exchanges what both hosts know about all others. `fingerprint`: of the caller's certificate. */
  sync(fingerprint: string, states: Uint8Array): Uint8Array;
  /** Where overlays reach the caller. Null: they can't. */
  callerAt(fingerprint: string): Pick<NodeRow, "addresses" | "vxlanPort"> | null;
  standing(): Standing;
  /** Absent: hosts only have their own addresses, as on the loopback link. */
  readonly locating?: LocatingAnswers;
  /**
   * Lets this host serve the rows instead of the manager that asks, which has stopped changing them. Resolves when that is certain; the
   * host starts serving a moment later. Rejects if this host's copy doesn't get the last changes.
   */
  takeOver(fingerprint: string, last: LastRevision): Promise<void>;
  /** Stores the addresses of the caller, which is a manager. */
  announce(fingerprint: string, places: readonly string[]): void;
  /** The caller, at this address, is a clone of the host that has this certificate. Returns whether that host follows this manager. */
  cloned?(fingerprint: string, address: string): boolean;
  /** The caller has measured this MTU on its path to this host. */
  pathMtu?(fingerprint: string, bytes: number): void;
}

/** What a stream of the TCP fallback carries. */
export type StreamKind = "esp" | "gossip";

export interface ListenOptions {
  readonly addresses: readonly string[];
  readonly port: number;
  readonly identity: () => Identity;
  /** Null: the host doesn't serve the cluster at the moment. */
  readonly manager: () => Manager | null;
  /** Why the host doesn't serve although it normally would; null: there is no such reason. */
  readonly whyIdle: () => string | null;
  /** Reports whether a certificate belongs to a member, by its fingerprint. `role`: only members with this role count. */
  readonly isMember: (fingerprint: string, role?: NodeRole) => boolean;
  readonly answers: PeerAnswers;
  /** Gets a stream that a member has opened. `fingerprint`: of its certificate. */
  readonly acceptStream: (fingerprint: string, kind: StreamKind, socket: Duplex) => void;
}

/** A manager's address as specified by a user: a name or an address. */
export interface ManagerAddress {
  readonly host: string;
  readonly port: number;
}

/** A connection to one manager. */
export interface Connection extends ManagerLink {
  close(): void;
}

export interface DatagramSocket {
  /** Drops what can't be sent. */
  send(datagram: Uint8Array, address: string, port: number): void;
  close(): Promise<void>;
}

/** How hosts probe each other. */
export interface ProbeWire {
  /** Opens the UDP port. Rejects with ADDRESS_IN_USE if another program uses it. */
  open(addresses: readonly string[], port: number, receive: (datagram: Uint8Array, from: SocketAddress) => void): Promise<DatagramSocket>;
  /**
   * Over TCP, for hosts that don't answer over UDP. `place`: "192.0.2.1:7946". Rejects if a host other than `node` answers there.
   * `asClone`: tells it that the caller is a clone. The result is then whether the original follows its manager.
   */
  ping(place: string, identity: () => Identity, node: NodeId, asClone?: boolean): Promise<boolean>;
  sync(place: string, identity: () => Identity, node: NodeId, states: Uint8Array): Promise<Uint8Array>;
}

/** How hosts find out which manager serves. `place`: "192.0.2.1:7946" */
export interface StandingWire {
  /** `onlyManager`: rejects if the certificate there isn't a manager's. */
  ask(place: string, identity: () => Identity, onlyManager: boolean): Promise<Standing>;
  takeOver(place: string, identity: () => Identity, last: LastRevision): Promise<void>;
  /** Tells the host at `place` that this manager can be reached at `places`. */
  announce(place: string, identity: () => Identity, places: readonly string[]): Promise<void>;
}

/** A connection to any host of the cluster, to find out what it uses, or to wake a member there. */
export interface UseLink extends HostAnswers {
  close(): void;
}

/** What a manager was serving when it stopped changing rows. */
export interface LastRevision {
  readonly store: string;
  readonly revision: number;
}

export interface ReachRequest {
  /** "192.0.2.1:7946" */
  readonly manager: string;
  /** PEM */
  readonly authority: string;
  /** Of the token. */
  readonly secret: Uint8Array;
  /** Where this host is, with its cluster port. */
  readonly addresses: readonly string[];
  readonly port: number;
  /** Of this host's Weft. */
  readonly version: string;
  /** Whether the user has specified that others can't connect to this host. */
  readonly isRoaming: boolean;
  /** Whether this host leaves `port` to others on its machine. Absent: it is about to listen there. */
  readonly hasFreePorts?: boolean;
  /** The public address that the user has specified. */
  readonly advertised?: PublicAddress | undefined;
}

export interface Reach {
  /** Closed ports that the host needs, described in sentences. */
  readonly shut: readonly string[];
  /** The same for those that the TCP fallback replaces. Absent: there are none. */
  readonly bypassed?: readonly string[];
  /** The same for those of unencrypted networks, without which the host can join. */
  readonly shutPlain?: readonly string[];
  /** Whether the cluster has unencrypted networks that this host can use once its ports are open. */
  readonly hasPlain?: boolean;
  /** Whether the manager's calls were expected to reach this host, and some didn't. */
  readonly isWalled?: boolean;
  /** As in the host's row. */
  readonly isRoaming: boolean;
  readonly location?: HostLocation;
  /** Where the manager has answered, if it is in another site. */
  readonly place?: string;
  /** The HTTP proxy without which this host can't reach the manager. */
  readonly proxy?: string;
}

export interface PortsRequest {
  /** "192.0.2.2:7946" */
  readonly place: string;
  readonly host: Pick<NodeRow, "id" | "name" | "addresses" | "vxlanPort" | "clusterPort" | "mtuBytes">;
  /** If the two are in different sites: this host's cluster port, and the public addresses whose ports must be open. */
  readonly apart?: { readonly port: number; readonly here: PublicAddress | undefined; readonly there: PublicAddress | undefined };
  /** Of this host. */
  readonly addresses: readonly string[];
  readonly identity: () => Identity;
}

export interface LengthsRequest extends PortsRequest {
  readonly isEncrypted: boolean;
  /** Of IP packets. */
  readonly lengths: readonly number[];
  /** What this host has measured so far, for the other one. */
  readonly pathMtuBytes: number;
}

/** Reads this host's firewall for some of its addresses. `plain`: the hosts that send VXLAN, or all that may join from its subnet. */
export type FindShutHere = (addresses: readonly string[], plain: readonly string[] | "neighbours") => Promise<Diagnostic[]>;

/** What this host has found out about the ways through its HTTP proxy. */
export interface ProxyWire {
  /** Returns the proxy's URL, without a password, if the last connection to the place needed it. */
  proxyTo(place: string): string | undefined;
  /** Adds the routes from before a restart, and reports all routes now and after each change. Returns the function that ends this. */
  watch(stored: readonly ProxyRoute[], changed: (routes: readonly ProxyRoute[]) => void): () => void;
}

export interface ClusterWire {
  /** Absent: this host has no HTTP proxy. */
  readonly proxy?: ProxyWire;
  /** Returns where to connect for a place, for callers that open their own connections. Absent: to the place itself. */
  readonly route?: (place: string) => string;
  readonly findShutHere?: FindShutHere;
  /** Returns in sentences where VXLAN's port is closed between this host and another. Null: it is unknown. Absent: it always is. */
  readonly findShut?: (request: PortsRequest) => Promise<readonly Said[] | null>;
  /** Returns the lengths of UDP packets that reach the other host's overlay port. */
  readonly findLengths?: (request: LengthsRequest) => Promise<readonly number[]>;
  /** Opens the cluster's port. Rejects with ADDRESS_IN_USE if another program uses it. */
  listen(options: ListenOptions): Promise<{ close(): Promise<void> }>;
  /** `manager`: "192.0.2.1:7946". `session` distinguishes this connection from the host's other connections. */
  connect(manager: string, identity: () => Identity, session: string): Promise<Connection>;
  /** Returns the certificate of the cluster's authority, in PEM, if it has this SHA-256. Nothing secret is sent. */
  greet(manager: ManagerAddress, authority: Uint8Array): Promise<string>;
  /** Connects to `node` for the TCP fallback, and fails if another host answers. Absent: this host has no fallback. */
  readonly connectStream?: (place: string, identity: Identity, node: NodeId, kind: StreamKind) => Duplex;
  /** Absent: this host doesn't learn which others are alive. */
  readonly probes?: ProbeWire;
  /** Finds out which traffic passes between this host and a manager. Absent: the manager isn't asked. */
  findReach?(request: ReachRequest): Promise<Reach>;
  /** Absent: hosts only have their own addresses. */
  readonly locating?: LocatingWire;
  /** Absent: the cluster has one manager. */
  readonly standings?: StandingWire;
  /** `place`: "192.0.2.1:7946". Connects when first used. Absent: other hosts can't be asked. */
  readonly askUses?: (place: string, identity: () => Identity) => Promise<UseLink>;
  /** Exchanges a token's secret for a certificate. `authority`: what `greet` returned. */
  enrol(manager: string, authority: string, request: JoinRequest): Promise<Admission>;
}
