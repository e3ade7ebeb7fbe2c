// A host's copy of the cluster's rows, with indexes to find them. On a manager it follows the store itself, on other hosts the manager's
// batches.
//
// A batch is applied as a whole. A row that can't be read is set aside and reported, so one bad row doesn't stop the others.
//
// All rows pass through here, from a store, a manager, a copy on disk or a backup. So this is where they are migrated, until meta/format
// says that the stored ones are current. Stores, batches and copies keep the stored forms.

import { isDeepStrictEqual } from "node:util";
import type { Timers } from "../base/clock.ts";
import { nextGeneration } from "../base/generation.ts";
import { OWNER_PREFIX, type Owners, readOwners } from "../projects/data-records.ts";
import { CLAIM_PREFIX, type Claim, PROJECT_PREFIX, type Project, readClaim, readProject } from "../projects/records.ts";
import { FORMER_NAME_PREFIX, FormerNames } from "../records/former-names.ts";
import { differOnlyInPolicies, type Id, type NetworkRecord } from "../records/records.ts";
import { FIRST_FORMAT, FORMAT, migrateRow } from "../store/migrations/index.ts";
import type { Json } from "../store/store.ts";
import { NodeIndex } from "./node-index.ts";
import type { Batch, RowChange } from "./protocol.ts";
import { protocolIn, type RowVersions } from "./protocol-number.ts";
import {
  ADDRESS_PREFIX,
  type AddressRow,
  addressKey,
  CERTIFICATE_PREFIX,
  CLUSTER_KEY,
  type ClusterRow,
  ENDPOINT_PREFIX,
  type EndpointRow,
  endpointKey,
  FORMAT_KEY,
  GONE_PREFIX,
  IN_USE_PREFIX,
  type InUse,
  isKeptRow,
  isOfHost,
  NEEDS_KEY,
  NETWORK_CLAIM_PREFIX,
  NETWORK_PREFIX,
  type Needs,
  type NetworkClaimsRow,
  NODE_PREFIX,
  type NodeId,
  type NodeRow,
  RANGE_PREFIX,
  type RangeRow,
  RING_KEY,
  type RingRow,
  readAddress,
  readCluster,
  readEndpoint,
  readFormat,
  readGone,
  readInUse,
  readNeeds,
  readNetwork,
  readNetworkClaims,
  readNode,
  readRange,
  readRing,
  readService,
  readStoreId,
  readToken,
  SECRET_PREFIX,
  SERVICE_PREFIX,
  type ServiceRow,
  STORE_KEY,
  TOKEN_PREFIX,
  type TokenRow,
} from "./rows.ts";

/** What a batch has changed. */
export interface ReplicaChanges {
  /** Hosts in their old state, null for new ones, and in their new state, null for removed ones. */
  readonly nodes: ReadonlyMap<NodeId, { readonly before: NodeRow | null; readonly after: NodeRow | null }>;
  /** Including those on which a range was assigned to a host or released. */
  readonly networks: ReadonlySet<Id>;
  /** Networks whose rows differ only in their policies. They needn't be in `networks`. */
  readonly policies?: ReadonlySet<Id>;
  readonly services: ReadonlySet<Id>;
  /** Networks on which an address was claimed or released. */
  readonly addresses: ReadonlySet<Id>;
  /** Endpoints in their old state, null for new ones, and in their new state, null for removed ones. */
  readonly endpoints: readonly { readonly before: EndpointRow | null; readonly after: EndpointRow | null }[];
  /** Keys of rows that only src/doors reads. */
  readonly doorRows: ReadonlySet<string>;
  /** Keys of projects, claims and owners. */
  readonly projects?: ReadonlySet<string>;
}

/** What is known about a row that can't be read. */
export interface Unreadable {
  readonly reason: string;
  /** Empty: unknown. */
  readonly name: string;
  /** The id of the host that it belongs to. Empty: none. */
  readonly node: NodeId;
}

const READERS: readonly (readonly [prefix: string, read: (value: Json) => unknown])[] = [
  [ADDRESS_PREFIX, readAddress],
  [ENDPOINT_PREFIX, readEndpoint],
  [NODE_PREFIX, readNode],
  [NETWORK_PREFIX, readNetwork],
  [NETWORK_CLAIM_PREFIX, readNetworkClaims],
  [RANGE_PREFIX, readRange],
  [SERVICE_PREFIX, readService],
  [IN_USE_PREFIX, readInUse],
  [TOKEN_PREFIX, readToken],
  [GONE_PREFIX, readGone],
  [PROJECT_PREFIX, readProject],
  [CLAIM_PREFIX, readClaim],
  [OWNER_PREFIX, readOwners],
  [CLUSTER_KEY, readCluster],
  [NEEDS_KEY, readNeeds],
  [FORMAT_KEY, readFormat],
  [STORE_KEY, readStoreId],
  [RING_KEY, readRing],
  [FORMER_NAME_PREFIX, (value) => value],
  [CERTIFICATE_PREFIX, (value) => value],
  [SECRET_PREFIX, (value) => value],
];

/** What the rows say about their versions. Rows that can't be read say nothing. */
export function versionsIn(rows: readonly RowChange[]): RowVersions {
  const needs = rows.find(({ key }) => key === NEEDS_KEY)?.value;
  const format = rows.find(({ key }) => key === FORMAT_KEY)?.value;
  return { protocol: protocolIn(Object.keys(needs ?? {})) ?? 0, format: Number.isInteger(format) ? Number(format) : FIRST_FORMAT };
}

export class Replica implements RowVersions {
  /** The store that the rows come from. Empty: there are none yet. */
  store = "";
  revision = 0;
  /** The networks whose endpoints this copy has, besides the members of services. Null: all. */
  part: ReadonlySet<Id> | null = null;
  cluster: ClusterRow | null = null;
  ring: RingRow | null = null;
  needs: Needs = {};
  protocol = 0;
  format = FIRST_FORMAT;
  /** The stored forms of the rows that differ from today's, by key. */
  readonly outdated = new Map<string, Json>();
  readonly nodes = new Map<NodeId, NodeRow>();
  /** The hosts with this role. */
  readonly managers = new Map<NodeId, NodeRow>();
  readonly networks = new Map<Id, NetworkRecord>();
  /** The names of the networks that each host claims, sorted. */
  readonly networkClaims = new Map<NodeId, readonly string[]>();
  readonly services = new Map<Id, ServiceRow>();
  readonly inUse = new Map<NodeId, InUse>();
  /** How many endpoints the sandboxes of each host have, as far as they are in this copy. */
  readonly endpointCounts = new Map<NodeId, number>();
  /** The endpoints with the field `withheld`, by key. */
  readonly withheld = new Map<string, EndpointRow>();
  readonly tokens = new Map<string, TokenRow>();
  /** Rows that only src/doors reads, as they are stored, by key. */
  readonly doorRows = new Map<string, Json>();
  /** Projects, claims and owners, by key. */
  readonly projectRows = new Map<string, Project | Claim | Owners>();
  readonly formerNames = new FormerNames();
  /** Networks and services that were removed. */
  readonly gone = new Set<Id>();
  /** Increases with every change of a host, network, service or endpoint. */
  generation = 0;
  /** Rows that can't be read, by key. */
  readonly unreadable = new Map<string, Unreadable>();
  /**
   * By key, in the form in which they were read. Addresses and endpoints, of which there may be thousands, are only in the next two maps.
   */
  readonly #rows = new Map<string, unknown>();
  readonly #addresses = new Map<Id, Map<string, NodeId>>();
  /** Those of them that hosts keep for stopped containers. */
  readonly #keptAddresses = new Map<Id, Map<string, true>>();
  readonly #endpoints = new Map<Id, Map<Id, EndpointRow>>();
  readonly #ranges = new Map<Id, Map<string, RangeRow>>();
  /** One string for each network and host, shared by their endpoints. */
  readonly #ids = new Map<Id | NodeId, string>();
  readonly #members = new Map<Id, Map<Id, EndpointRow>>();
  /** How many endpoints each host has, by network. */
  readonly #hosts = new Map<Id, Map<NodeId, number>>();
  readonly #nodeIndex = new NodeIndex();
  readonly #listeners = new Set<(changes: ReplicaChanges) => void>();

  /** The listener is called after each batch that changes something. Returns a function that stops this. */
  onChange(listener: (changes: ReplicaChanges) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Reports whether this copy has the rows that only managers get. A promoted host has them after its next batch. */
  get isWhole(): boolean {
    return this.#rows.has(STORE_KEY);
  }

  nodeByName(name: string): NodeRow | undefined {
    return this.#nodeIndex.with("name", name)[0];
  }

  nodesWith: NodeIndex["with"] = (field, value) => this.#nodeIndex.with(field, value);

  /** The host that may present the certificate with this fingerprint. */
  nodeByFingerprint(fingerprint: string): NodeRow | undefined {
    return this.#nodeIndex.with("fingerprint", fingerprint).at(-1);
  }

  /** The hosts that have addresses on the network, by address without prefix length. */
  addressesOf(networkId: Id): ReadonlyMap<string, NodeId> {
    return this.#addresses.get(networkId) ?? new Map();
  }

  /** Reports whether a host only keeps the address for a stopped container. */
  isKept(networkId: Id, address: string): boolean {
    return this.#keptAddresses.get(networkId)?.has(address) === true;
  }

  endpointsOf(networkId: Id): ReadonlyMap<Id, EndpointRow> {
    return this.#endpoints.get(networkId) ?? new Map();
  }

  /** Reports whether this copy has all endpoints of the network. */
  hasEndpointsOf(networkId: Id): boolean {
    return this.part?.has(networkId) ?? true;
  }

  /** The hosts that have endpoints on the network, and how many. */
  hostsOn(networkId: Id): ReadonlyMap<NodeId, number> {
    return this.#hosts.get(networkId) ?? new Map();
  }

  /** The endpoints of all services' members. */
  *members(): Generator<EndpointRow> {
    for (const members of this.#members.values()) yield* members.values();
  }

  /** The ranges that hosts have on the network, by their first address. */
  rangesOf(networkId: Id): ReadonlyMap<string, RangeRow> {
    return this.#ranges.get(networkId) ?? new Map();
  }

  /** The endpoints of the service's members: one per member and network. */
  membersOf(serviceId: Id): Iterable<EndpointRow> {
    return this.#members.get(serviceId)?.values() ?? [];
  }

  /** Returns today's form of a stored row. Null: there are no such rows any more. */
  migrated(key: string, value: Json): Json {
    return value === null ? null : (migrateRow(key, value, this.format) ?? null);
  }

  /** All rows that can be read, in today's form. */
  *rows(): Generator<RowChange> {
    for (const [key, value] of this.#rows) yield { key, value: value as Json };
    for (const [network, nodes] of this.#addresses)
      for (const [address, node] of nodes) yield { key: addressKey(network, address), value: { node } };
    for (const [network, endpoints] of this.#endpoints)
      for (const [id, row] of endpoints) yield { key: endpointKey(network, id), value: row as unknown as Json };
  }

  #row(key: string): unknown {
    const [prefix, owner = "", name = ""] = partsOf(key);
    if (prefix === ENDPOINT_PREFIX) return this.#endpoints.get(owner)?.get(name) ?? null;
    if (prefix !== ADDRESS_PREFIX) return this.#rows.get(key) ?? null;
    const node = this.#addresses.get(owner)?.get(name);
    return node === undefined ? null : { node };
  }

  apply({ store, revision, complete, rows, ring, part }: Batch): ReplicaChanges {
    const changes: Collected = {
      ...{ nodes: new Map(), networks: new Set(), policies: new Set(), services: new Set() },
      ...{ addresses: new Set(), endpoints: [], doorRows: new Set(), projects: new Set() },
    };
    if (complete) {
      const kept = new Set(rows.map(({ key }) => key));
      const known = [...Array.from(this.rows(), ({ key }) => key), ...this.unreadable.keys(), ...this.outdated.keys()];
      for (const key of known) if (!kept.has(key)) this.#applyOne(key, null, changes);
    }
    // These rows may be older than the former ones, as after a restore.
    if (complete) this.#applyOne(FORMAT_KEY, rows.find(({ key }) => key === FORMAT_KEY)?.value ?? null, changes);
    for (const { key, value } of rows) this.#applyOne(key, value, changes);
    this.store = store;
    this.revision = revision;
    if (ring !== null) this.ring = ring;
    if (part !== undefined || complete) this.part = part ? new Set(part) : null;
    if (rows.length === 0 && !complete && part === undefined) return changes;
    const { nodes, networks, policies, services, endpoints } = changes;
    if (nodes.size + networks.size + policies.size + services.size + endpoints.length > 0)
      this.generation = nextGeneration(this.generation);
    for (const listener of [...this.#listeners]) listener(changes);
    return changes;
  }

  #arrived(key: string, stored: Json): Json {
    const value = this.format >= FORMAT ? stored : this.migrated(key, stored);
    if (value === stored || isDeepStrictEqual(value, stored)) this.outdated.delete(key);
    else this.outdated.set(key, stored);
    return value;
  }

  #applyOne(key: string, stored: Json, changes: Collected): void {
    const value = this.#arrived(key, stored);
    this.unreadable.delete(key);
    let row: unknown = null;
    if (value !== null) {
      const reader = READERS.find(([prefix]) => key.startsWith(prefix));
      // Rows of a kind added by a later version are ignored.
      if (reader === undefined) return;
      try {
        row = reader[1](value);
      } catch (error) {
        const { name, node } = value as { readonly name?: unknown; readonly node?: unknown };
        this.unreadable.set(key, { reason: (error as Error).message, name: String(name ?? ""), node: String(node ?? "") });
      }
    }
    if (key.startsWith(ADDRESS_PREFIX)) {
      const [, network = "", address = ""] = partsOf(key);
      replaceInner(this.#keptAddresses, network, address, isKeptRow(value) ? true : null);
    }
    const before = this.#row(key);
    if (!isDeepStrictEqual(before, row)) this.#index(key, before, row, changes);
  }

  #index(key: string, before: unknown, row: unknown, changes: Collected): void {
    const [prefix, owner = "", name = ""] = partsOf(key);
    switch (prefix) {
      case ADDRESS_PREFIX:
        replaceInner(this.#addresses, owner, name, (row as AddressRow | null)?.node ?? null);
        changes.addresses.add(owner);
        return;
      case ENDPOINT_PREFIX: {
        const after = row === null ? null : this.#compact(row as EndpointRow);
        // A substring of the key would keep the whole key in memory.
        replaceInner(this.#endpoints, owner, after?.id === name ? after.id : name, after);
        this.#indexMember(before as EndpointRow | null, after);
        replace(this.withheld, key, after?.withheld === undefined ? null : after);
        if (before !== null) this.#count(before as EndpointRow, -1);
        if (after !== null) this.#count(after, 1);
        changes.endpoints.push({ before: before as EndpointRow | null, after });
        return;
      }
    }
    replace(this.#rows, key, row);
    switch (prefix) {
      case RANGE_PREFIX:
        replaceInner(this.#ranges, owner, name, row as RangeRow | null);
        changes.networks.add(owner);
        return;
      case SERVICE_PREFIX:
        replace(this.services, owner, row as ServiceRow | null);
        changes.services.add(owner);
        return;
      case NODE_PREFIX:
        replace(this.nodes, owner, row as NodeRow | null);
        replace(this.managers, owner, (row as NodeRow | null)?.role === "manager" ? (row as NodeRow) : null);
        this.#nodeIndex.replace(before as NodeRow | null, row as NodeRow | null);
        changes.nodes.set(owner, { before: before as NodeRow | null, after: row as NodeRow | null });
        if (row === null) this.#ids.delete(owner);
        return;
      case NETWORK_PREFIX:
        replace(this.networks, owner, row as NetworkRecord | null);
        if (before !== null && row !== null && differOnlyInPolicies(before as NetworkRecord, row as NetworkRecord))
          changes.policies.add(owner);
        else changes.networks.add(owner);
        if (row === null) this.#ids.delete(owner);
        return;
      case NETWORK_CLAIM_PREFIX:
        replace(this.networkClaims, owner, (row as NetworkClaimsRow | null)?.names ?? null);
        return;
      case GONE_PREFIX:
        if (row === null) this.gone.delete(owner);
        else this.gone.add(owner);
        return;
      case FORMER_NAME_PREFIX:
        this.formerNames.note(key, row !== null);
        return;
      case IN_USE_PREFIX:
        replace(this.inUse, owner, row as InUse | null);
        return;
      case TOKEN_PREFIX:
        replace(this.tokens, owner, row as TokenRow | null);
        return;
      case PROJECT_PREFIX:
      case CLAIM_PREFIX:
      case OWNER_PREFIX:
        replace(this.projectRows, key, row as Project | Claim | Owners | null);
        changes.projects.add(key);
        return;
      case CERTIFICATE_PREFIX:
      case SECRET_PREFIX:
        replace(this.doorRows, key, row as Json);
        changes.doorRows.add(key);
        return;
    }
    if (key === CLUSTER_KEY) this.cluster = row as ClusterRow | null;
    if (key === NEEDS_KEY) {
      this.needs = (row as Needs | null) ?? {};
      this.protocol = protocolIn(Object.keys(this.needs)) ?? 0;
    }
    if (key === FORMAT_KEY) this.format = (row as number | null) ?? FIRST_FORMAT;
    if (key === RING_KEY) this.ring = row as RingRow | null;
  }

  /** The same row in half the memory. */
  #compact({
    id,
    networkId,
    node,
    name,
    sandboxId,
    hostname,
    aliases,
    mac,
    ipv4,
    ipv6,
    linkLocal,
    serves,
    hasEnded,
    member,
    ...unknown
  }: EndpointRow): EndpointRow {
    return {
      ...{ id, networkId: this.#shared(networkId), node: this.#shared(node), name, sandboxId, hostname, aliases: listOf(aliases) },
      ...{ mac, ipv4, ipv6, linkLocal: listOf(linkLocal), serves: listOf(serves) },
      ...(hasEnded === undefined ? {} : { hasEnded }),
      ...(member === undefined ? {} : { member }),
      ...unknown,
    };
  }

  #shared(id: string): string {
    return this.#ids.getOrInsert(id, id);
  }

  #count(row: EndpointRow, by: number): void {
    const { networkId, node } = row;
    replaceInner(this.#hosts, networkId, node, (this.hostsOn(networkId).get(node) ?? 0) + by || null);
    if (!isOfHost(row)) replace(this.endpointCounts, node, (this.endpointCounts.get(node) ?? 0) + by || null);
  }

  #indexMember(before: EndpointRow | null, after: EndpointRow | null): void {
    const [old, service] = [before?.member?.service, after?.member?.service];
    if (old !== undefined && old !== service) {
      const members = this.#members.get(old);
      members?.delete(before!.id);
      if (members?.size === 0) this.#members.delete(old);
    }
    if (service !== undefined) inner(this.#members, service).set(after!.id, after!);
  }
}

type Change = ReplicaChanges["endpoints"][number];
type NodeChange = { readonly before: NodeRow | null; readonly after: NodeRow | null };
interface Collected {
  readonly nodes: Map<NodeId, NodeChange>;
  readonly networks: Set<Id>;
  readonly policies: Set<Id>;
  readonly services: Set<Id>;
  readonly addresses: Set<Id>;
  readonly endpoints: Change[];
  readonly doorRows: Set<string>;
  readonly projects: Set<string>;
}

const NONE: never[] = [];
const listOf = <T>(list: T[]): T[] => (list.length === 0 ? NONE : list);

/** "endpoint/3f2a/77b1" -> "endpoint/", "3f2a", "77b1" */
function partsOf(key: string): readonly string[] {
  const at = key.indexOf("/") + 1;
  return [key.slice(0, at), ...key.slice(at).split("/")];
}

function replace<T>(map: Map<string, T>, key: string, value: T | null): void {
  if (value === null) map.delete(key);
  else map.set(key, value);
}

function replaceInner<T>(index: Map<Id, Map<string, T>>, owner: Id, key: string, value: T | null): void {
  const values = inner(index, owner);
  replace(values, key, value);
  if (values.size === 0) index.delete(owner);
}

function inner<T>(index: Map<Id, Map<string, T>>, owner: Id): Map<string, T> {
  return index.getOrInsertComputed(owner, () => new Map());
}

/** Rows arrive within milliseconds, unless the connection broke in between. */
const KNOWN_MS = 2000;

/** Resolves when the rows pass the test, so the next command sees what the last one changed. */
export async function known(replica: Replica, timers: Timers, test: (replica: Replica) => boolean): Promise<void> {
  if (test(replica)) return;
  await new Promise<void>((resolve) => {
    const done = (): void => {
      cancel();
      stop();
      resolve();
    };
    const cancel = timers.after(KNOWN_MS, done);
    const stop = replica.onChange(() => {
      if (test(replica)) done();
    });
  });
}
