// What the controller needs from the cluster, and the cluster from the controller. Neither knows the other's code.

import type { NetworkPools } from "../ipam/ipam.ts";
import type { Owners } from "../projects/data-records.ts";
import type { Claim, Project } from "../projects/records.ts";
import type { NetworkClaim } from "../records/network-claims.ts";
import type { EndpointRecord, Id, NetworkRecord, SandboxRecord } from "../records/records.ts";
import type { NodeState } from "./admin.ts";
import type { HostPath } from "./host-path.ts";
import type { Grantor } from "./manager/network-claims.ts";
import type { NetworkAddress, NetworkChange, ServiceChange } from "./protocol.ts";
import type { ReplicaChanges } from "./replica.ts";
import type { EndpointRow, InUse, NodeDrain, NodeId, NodeRow, RangeRow, ServiceRow } from "./rows.ts";
import type { HostAnswers, UseLink } from "./wire.ts";

/** This host as a member. */
export interface Self {
  readonly id: NodeId;
  readonly isManager: boolean;
  /** Set while this machine may not act as the host (member/clone-check.ts). It then reaches no other host, and serves no data. */
  readonly isClone?: true;
}

/** The controller's view of the cluster. */
export interface ClusterView {
  /** Null: this host isn't in a cluster. */
  readonly self: Self | null;
  /** Increases whenever an endpoint of another host changes. */
  readonly generation: number;
  /** The networks of the cluster. Null: this host doesn't know them at the moment, and keeps what it has. */
  networks(): readonly NetworkRecord[] | null;
  /** The services of the cluster. Null: as for `networks`. */
  services(): readonly ServiceRow[] | null;
  /** Reports whether a missing network or service was removed. If not, it is newer than the store, which was restored from a backup. */
  isGone(id: Id): boolean;
  /** The endpoints of members that the service has on other hosts. */
  membersOf(serviceId: Id): readonly EndpointRow[];
  /** The endpoints of hosts that may not deploy, including this one, of which the managers withhold something. */
  withheld(): readonly EndpointRow[];
  /** All hosts except this one. */
  otherNodes(): readonly NodeRow[];
  /** The host with this id, if `otherNodes` lists it. */
  otherNode(id: NodeId): NodeRow | undefined;
  node(id: NodeId): NodeRow | undefined;
  /** The other hosts with sandboxes on one of the networks. */
  nodesOn(networks: readonly Id[]): readonly NodeRow[];
  /** Connects to another host, to ask it about services that both have. `place`: "192.0.2.1:7946". Rejects if hosts can't be asked. */
  askUses(place: string): Promise<UseLink>;
  /** The endpoints that other hosts have on the network. If this host isn't on it, a worker only knows the members of services. */
  endpointsOf(networkId: Id): readonly EndpointRow[];
  /** This host's endpoints on the network, as the managers have last sent them to all hosts. */
  publishedOn(networkId: Id): readonly EndpointRow[];
  /**
   * Returns the result of `view`, for which `endpointsOf` knows all endpoints of these networks. `isComplete` is false if a manager had to
   * send some, and none answered.
   */
  withEndpointsOf<T>(networks: readonly Id[], view: (isComplete: boolean) => T): Promise<T>;
  /** Resolves when the endpoints of networks have arrived on which this host has just got an address, or after some seconds. */
  awaitEndpointsOf(networks: readonly Id[]): Promise<void>;
  /** What another host has last reported about its subnets and ports. Null: unknown. */
  inUseBy(node: NodeRow): InUse | null;
  /** Whether a manager answers, so that the rows are current. */
  readonly isConnected: boolean;
  /** The ranges that hosts have on the network, by their first address. */
  rangesOf(networkId: Id): ReadonlyMap<string, RangeRow>;
  /** Claims one more range of each of the network's subnets. `known`: the first addresses of those that this host uses. */
  claimRanges(networkId: Id, known: readonly string[]): Promise<void>;
  /**
   * Releases ranges of this host. `ranges`: their first addresses. If this rejects, they may belong to another host until this one is
   * connected again.
   */
  releaseRanges(networkId: Id, ranges: readonly string[]): Promise<void>;
  /**
   * How far away the other hosts are, in milliseconds; infinite if they are down or can't be reached from here. Hosts that nothing is known
   * about are missing. `isEncrypted`: for encrypted networks, which reach more hosts than requests and unencrypted packets do.
   */
  distances(isEncrypted?: boolean): ReadonlyMap<NodeId, number>;
  /** The measured MTUs of paths that are narrower than the links at their ends. */
  pathMtus?(): ReadonlyMap<NodeId, number>;
  /** Why this host can't change networks of the cluster; null if it can. */
  whyNoManager(): string | null;
  /** Stores the network for all hosts. */
  createNetwork(network: NetworkRecord): Promise<void>;
  /** Changes its policies on all hosts, or decides whether it is encrypted. */
  changeNetwork(change: NetworkChange): Promise<void>;
  /** Removes it from all hosts. Rejects with FORBIDDEN if one of them has an endpoint on it. */
  removeNetwork(network: NetworkRecord): Promise<void>;
  /** For members only. Absent: the cluster has no managers that could grant a claim. */
  readonly networkClaims?: ClaimsView;
  /** Creates, changes or removes a service for all hosts. Its addresses were requested from `pools`. */
  changeService(change: ServiceChange): Promise<void>;
  /** Reports to all hosts how far this one has drained. */
  reportDrain(drain: NodeDrain): Promise<void>;
  /** Call this when the state of this host's members of services may have changed. */
  membersChanged(): void;
  /** Call this when this host's name, its subnets, its routes or its MTU may have changed. */
  hostChanged(): void;
  /** Call this when encrypted traffic has found or lost a path to some host. */
  pathsChanged(): void;
  /** Absent: the cluster has no rows for projects. */
  readonly projectRows?: ProjectRows;
  /** Absent: the cluster remembers no names. */
  readonly formerNames?: FormerNameRows;
  /** Assigns addresses to endpoints on the cluster's networks. */
  readonly pools: NetworkPools;
  /** Tells the managers that this host only keeps these addresses, which are all that it keeps on their network. */
  announceKept?(addresses: readonly NetworkAddress[]): Promise<void>;
  /** The seed of the encryption keys that this host shares with another host. The caller overwrites it after use. */
  pairSeed(node: NodeRow): Uint8Array;
}

/** This host's claims on the networks of projects. */
export interface ClaimsView {
  /** The names of the hosts that claim the network. */
  claimants(name: string): readonly string[];
  /** Returns the network's id, after this host has tried to apply the network. */
  claim(claim: NetworkClaim): Promise<Id>;
  /** Makes this host claim the networks of projects among these, and no others. Does nothing while no manager answers. */
  keep(needed: ReadonlySet<Id>): Promise<void>;
}

/** An endpoint of this host on a network of the cluster. */
export interface OwnEndpoint {
  readonly endpoint: Pick<
    EndpointRecord,
    "id" | "networkId" | "name" | "aliases" | "mac" | "ipv4" | "ipv6" | "interfaceName" | "requested"
  >;
  readonly sandbox: Pick<SandboxRecord, "id" | "name" | "hostname" | "exposed" | "ports" | "sysctls" | "doubtful"> &
    Partial<Pick<SandboxRecord, "engine" | "labels" | "machine">>;
  /** Whether Weft has created the sandbox, and removes it by itself. */
  readonly isManaged?: true;
  /** Whether the sandbox's program has ended. */
  readonly hasEnded?: boolean;
  /** The sandbox's labels that the network's policies use. See `toldLabels`. */
  readonly labels?: EndpointRow["labels"];
  /** The sandbox as a member of a service. Null: it isn't one. */
  readonly member: NonNullable<EndpointRow["member"]> | null;
}

/** What happens to a host: a change of its row, or its new state. */
export type NodeAction = "create" | "update" | "remove" | NodeState;

/** The cluster's view of the controller. */
export interface ClusterHost extends Grantor, HostAnswers {
  /** Called after each change of the cluster's rows. */
  changed(changes: ReplicaChanges): void;
  /** Reports a change of another host. */
  nodeEvent(action: NodeAction, node: NodeRow): void;
  /** Called when `pathMtus` has changed. */
  pathMtusChanged?(): void;
  /** Makes this host's networks match the cluster's, and applies what other hosts have on them. */
  follow(): Promise<void>;
  /** Stops following. Resolves when no step is in progress. */
  end(): Promise<void>;
  /** On these networks, or on all. */
  ownEndpoints(networks?: Iterable<Id>): readonly OwnEndpoint[];
  /** The paths of encrypted traffic to the hosts that this host shares keys with. */
  paths(): ReadonlyMap<NodeId, HostPath>;
  /** Reports whether the cluster has encrypted networks, but this host shares none with the other, so that no path was looked for. */
  isUntried(node: NodeId): boolean;
  /** What other hosts must know to choose the subnets and MTU of networks. */
  link(): Pick<NodeRow, "attached" | "mtuBytes">;
  /** For this host's row. */
  encryptionReports?(): Readonly<Record<Id, string>>;
  /** All addresses that this host has on the cluster's networks, including those of its own services. */
  ownAddresses(): readonly NetworkAddress[];
  /** Stops keeping these addresses, because others have them. Reports whether it kept any. */
  forgetKept?(addresses: readonly NetworkAddress[]): Promise<boolean>;
  /** All subnets and ports that this host uses for other things than the cluster. */
  inUse(): Promise<InUse>;
  /** This host's overlay networks, including those that aren't the cluster's. */
  overlays(): readonly NetworkRecord[];
  /** Those of them that can stay on this host, whatever networks a cluster has. */
  keptOverlays?(): readonly Id[];
}

/** See src/records/former-names.ts. */
export interface FormerNameRows {
  has(key: string): boolean;
  /** `wanted`: a scope, or one key. */
  within(wanted: string): readonly string[];
  /** Reports whether this host has got the network's names, present and former. */
  isKnown(networkId: Id): boolean;
  /** For managers. `wanted`: a project's scope, or one of its keys. */
  forget(wanted: string): Promise<void>;
}

export interface ProjectRows {
  /** Whether this host has no cluster any more, or is about to. It then has no rows. */
  readonly isLeaving: boolean;
  /** Reports whether this host is the one manager that sets up the cluster's services. */
  isLeading(): boolean;
  /** By name. Null: the row can't be read. */
  projects(): ReadonlyMap<string, Project | null>;
  /** Of all hosts, including this one. */
  claims(): readonly { readonly project: string; readonly claim: Claim }[];
  /** By the project's name. A row that can't be read is missing, and is then written again from the roles in the claims. */
  owners(): ReadonlyMap<string, Owners>;
  /** For any host. Resolves when the project has a row, which is another host's if that was first. Rejects with UNAVAILABLE. */
  createOwners(project: string, owners: Owners): Promise<void>;
  /** Like `setProject`. */
  setOwners(project: string, owners: Owners | null): Promise<void>;
  /** Null removes this host's claim. */
  setClaim(project: string, claim: Claim | null): Promise<void>;
  /** For managers. Rejects with UNAVAILABLE if the row has changed since this host's copy. Null removes it. */
  setProject(name: string, project: Project | null): Promise<void>;
}
