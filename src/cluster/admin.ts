// What administrators do with a cluster: the interface between the API and this host's cluster.

import { forbidden, type WeftError } from "../base/errors.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { EtcdMemberStatus } from "../store/etcd/members.ts";
import type { Identity } from "../trust/credentials.ts";
import type { Advertising } from "./advertised.ts";
import type { HostPath } from "./host-path.ts";
import type { NodeUpdate, TokenRequest } from "./protocol.ts";
import type { NodeId, NodeRole, NodeRow, SharedStore, TokenRow } from "./rows.ts";

export interface ClusterStatus {
  /**
   * alone: not in a cluster. cut-off: no manager answers, and this host continues with what it has. removed: the host was removed from the
   * cluster, and must leave it.
   */
  readonly state: "alone" | "joining" | "following" | "cut-off" | "removed";
  readonly clusterId: string;
  readonly nodeId: string;
  readonly role: NodeRole | "";
  readonly nodes: number;
  readonly managers: number;
  /** The name of the manager that this host follows; empty: the host itself, or none. */
  readonly follows: string;
  readonly revision: number;
  /** ISO 8601; empty: never. */
  readonly currentAt: string;
  readonly warnings: readonly Diagnostic[];
  /** What may look like a fault, but needs no action. */
  readonly notes: readonly Diagnostic[];
  /** "192.0.2.1:7946" */
  readonly managerAddresses: readonly string[];
  /** The HTTP proxy through which this host reaches its manager, without a password. Absent: it needs none. */
  readonly proxy?: string;
}

export interface UpdatedNode {
  readonly node: NodeView;
  /** What the administrator should know about this host. */
  readonly warnings: readonly string[];
  /** The same about the cluster, which the next change of a role may make obsolete. */
  readonly ofCluster: readonly string[];
}

export type NodeState = "ready" | "suspect" | "down" | "unreachable" | "unknown";

export interface NodeView {
  readonly node: NodeRow;
  readonly state: NodeState;
  /** ISO 8601; empty: unknown. */
  readonly stateSince: string;
  /** Null: unknown. */
  readonly roundTripMs: number | null;
  /** The path of this host's traffic to it. Null: it is this host, it is down, or nothing is known. */
  readonly path: HostPath | null;
  /** Which addresses a direct path uses. Null or absent: neither host has to do with public addresses. */
  readonly scope?: "private" | "public" | null;
  /** Whether its own addresses don't lead to it from this host. */
  readonly isElsewhere?: boolean;
  readonly isSelf: boolean;
  /** Whether it is the serving manager, as far as this host knows. */
  readonly serves: boolean;
  readonly endpoints: number;
  readonly warnings: readonly Diagnostic[];
}

/** How a manager connects to a host of its cluster. */
export interface CalledHost extends Pick<NodeRow, "id" | "name" | "isShortLived" | "mayBeAbsent"> {
  readonly isSelf: boolean;
  /** "192.0.2.1:7946". Null: the host can't be reached. */
  readonly place: string | null;
  /** Whether it is down or unreachable, or hasn't been heard since this daemon started. */
  readonly isAway: boolean;
  readonly identity: () => Identity;
}

/** What the administrator should know after a join. */
export interface JoinRemarks {
  readonly warnings: readonly string[];
  /** These need no action. */
  readonly notes: readonly string[];
}

/** The error of all methods except `init`, `join` and `status` on a host outside a cluster. */
export const notInCluster = (): WeftError =>
  forbidden("this host isn't in a cluster: create one with `weft cluster init`, or join one with `weft cluster join`");

export type { TokenRequest };

/** The etcd that the administrator names for a new cluster. */
export type SharedStoreAccess = Omit<SharedStore, "prefix">;

/** Where the cluster state is. */
export interface ClusterStoreStatus {
  /** The name of the manager that has it in a file; empty: it is in etcd, or this host doesn't know. */
  readonly node: string;
  readonly etcd: SharedStore | null;
  /** If the id differs, another authority has replaced this one. */
  readonly id: string;
  /** The latest revision that this host knows. */
  readonly revision: number;
  readonly serves: boolean;
  /** Why this manager doesn't serve; empty: it does, or doesn't have to. */
  readonly trouble: string;
  /** Empty: there is no etcd, or this host isn't a manager. */
  readonly members: readonly EtcdMemberStatus[];
}

export type { EtcdMemberStatus };

/** The authority that signs the certificates of hosts. */
export interface ClusterAuthority {
  /** PEM */
  readonly certificate: string;
  /** SHA-256 of the certificate. */
  readonly fingerprint: string;
  /** Fingerprints of old authorities that are being replaced and that hosts still trust. Empty: none. */
  readonly former: readonly string[];
  /** The hosts that still have certificates from an old authority, and what to do with each. */
  readonly waiting: readonly (NodeView & { readonly remedy: string })[];
}

/** What was restored from a backup. */
export interface Restored {
  /** Names. */
  readonly networks: readonly string[];
  readonly services: readonly string[];
  /** What couldn't be restored, and why. */
  readonly warnings: readonly string[];
}

export interface ClusterAdmin {
  /**
   * `store`: the etcd that all managers share; absent: this host has the
   * cluster's rows. Returns a token for workers.
   */
  init(request: Advertising & { readonly store?: SharedStoreAccess }): Promise<string>;
  /** Addresses of other interfaces that others could use for this host. Empty: there are none, or the settings name its addresses. */
  otherAddresses(): readonly string[];
  join(
    request: Advertising & {
      readonly token: string;
      readonly managers: readonly string[];
      /** Whether other hosts can't connect to this one. Weft detects a NAT without this setting. */
      readonly isRoaming?: boolean;
    },
  ): Promise<JoinRemarks>;
  /** Returns warnings. */
  leave(force: boolean): Promise<readonly string[]>;
  /** Whether this machine may be a clone, so that `recover` lets it replace its original. */
  readonly hasOriginal: boolean;
  /** Makes this standby manager serve the cluster, or this clone replace its original. Returns what may be missing. */
  recover(force: boolean): Promise<readonly string[]>;
  storeStatus(): Promise<ClusterStoreStatus>;
  backup(): Promise<{ readonly document: Buffer; readonly warnings: readonly string[] }>;
  /**
   * In a cluster: restores networks and services. Outside: recreates the backup's cluster. `force`: even if one of its managers answers.
   */
  restore(request: Advertising & { readonly document: Buffer; readonly force: boolean }): Promise<Restored>;
  /** Moves the cluster state to this etcd; null: to this host's file. Returns what remains to be done. */
  moveStore(place: SharedStoreAccess | null): Promise<readonly string[]>;
  authority(): ClusterAuthority;
  /** Replaces the authority. Returns what remains to be done. */
  replaceAuthority(): Promise<readonly string[]>;
  status(): ClusterStatus;
  /** Tests the ports for overlays between this host and others. `status` warns of closed ones. */
  testPorts(): Promise<void>;
  /** Returns the lengths of UDP packets that reach the overlay port of the host with this name. */
  testLengths?(name: string, isEncrypted: boolean, lengths: readonly number[]): Promise<readonly number[]>;
  /** Updates what `status` says about this host's firewall. */
  readFirewall?(): Promise<void>;
  /** How much traffic this host relays for others, in Mbit/s. 0: none. */
  readonly relayMbit: number;
  /** The token with its secret, which can't be read again. */
  createToken(request: TokenRequest): Promise<{ readonly token: string; readonly row: TokenRow }>;
  tokens(): Promise<readonly TokenRow[]>;
  /** `reference`: the id or the token itself. */
  removeToken(reference: string): Promise<TokenRow>;
  /** Sorted by name. On a worker, only the endpoints in its copy are counted. */
  nodes(): readonly NodeView[];
  /** The same with all endpoints, if a manager answers. */
  countedNodes(): Promise<readonly NodeView[]>;
  /** All hosts, for requests that only managers can make. */
  calledHosts(): readonly CalledHost[];
  /** `id`: src/cluster/find-node.ts has resolved what the user typed. */
  updateNode(id: NodeId, update: NodeUpdate): Promise<UpdatedNode>;
  removeNode(id: NodeId, force: boolean): Promise<NodeView>;
}
