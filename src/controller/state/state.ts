// Holds the stored objects in memory, with indexes to find them.
//
// Only the store changes them: it is read once on start, and then reports each commit before the commit's promise resolves. Records that
// can't be read or contradict others are set aside (set-aside.ts).

import { nextGeneration } from "../../base/generation.ts";
import type { Drivers } from "../../drivers/driver.ts";
import { loginsOf } from "../../records/domains.ts";
import { FORMER_NAME_PREFIX, FormerNames } from "../../records/former-names.ts";
import { parseRecordAhead, type RecordKind, readBy, readRecord } from "../../records/read.ts";
import type { EndpointRecord, Id, NetworkRecord, PeerRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import {
  CLUSTER_PEER_PREFIX,
  CLUSTER_ROWS_PREFIX,
  ENDPOINT_PREFIX,
  IPAM_PREFIX,
  NETWORK_PREFIX,
  PEER_PREFIX,
  SANDBOX_PREFIX,
  SERVICE_PREFIX,
} from "../../store/keys.ts";
import type { Change, Json, Store } from "../../store/store.ts";
import { PortBook } from "./port-book.ts";
import { SetAsideRecords } from "./set-aside.ts";

/** Objects by the id of their parent, then by their own id. */
type Index<T> = Map<Id, Map<Id, T>>;

/** Undefined: there is none. */
export type StoredRecord = NetworkRecord | SandboxRecord | EndpointRecord | ServiceRecord | PeerRecord | undefined;

/** Read-only access to the records. */
export interface StoredRecords
  extends Pick<
    State,
    | "generation"
    | "revision"
    | "formerNames"
    | "networkByName"
    | "sandboxByName"
    | "serviceByName"
    | "endpointsOfNetwork"
    | "endpointsOfSandbox"
    | "endpointsOfService"
    | "membersOfService"
    | "isOwnLogin"
    | "isServiceDamaged"
    | "hasDamagedEndpoint"
  > {
  readonly networks: ReadonlyMap<Id, NetworkRecord>;
  readonly endpoints: ReadonlyMap<Id, EndpointRecord>;
  readonly sandboxes: ReadonlyMap<Id, SandboxRecord>;
  readonly services: ReadonlyMap<Id, ServiceRecord>;
  readonly peers: ReadonlyMap<string, PeerRecord>;
  readonly clusterPeers: ReadonlyMap<string, string>;
  readonly ipam: ReadonlyMap<string, Json>;
  readonly ports: Pick<PortBook, "findConflict">;
  readonly setAside: Omit<SetAsideRecords, "add" | "delete">;
}

export class State {
  readonly networks = new Map<Id, NetworkRecord>();
  readonly endpoints = new Map<Id, EndpointRecord>();
  readonly sandboxes = new Map<Id, SandboxRecord>();
  readonly services = new Map<Id, ServiceRecord>();
  /** By key in the store. */
  readonly peers = new Map<string, PeerRecord>();
  /** The public keys of the cluster's hosts that have keys, by address. */
  readonly clusterPeers = new Map<string, string>();
  /** Increases with every change of a network, a sandbox, an endpoint or a service. */
  generation = 0;
  /** The entries of IPAM, by key in the store. */
  readonly ipam = new Map<string, Json>();
  readonly #revisions = new Map<string, number>();
  readonly #networkIds = new Map<string, Id>();
  readonly #sandboxIds = new Map<string, Id>();
  readonly #serviceIds = new Map<string, Id>();
  readonly #byNetwork: Index<EndpointRecord> = new Map();
  readonly #bySandbox: Index<EndpointRecord> = new Map();
  readonly #byService: Index<EndpointRecord> = new Map();
  readonly #members: Index<SandboxRecord> = new Map();
  /** The published ports of all sandboxes and services. */
  readonly ports = new PortBook();
  readonly formerNames = new FormerNames();
  readonly setAside = new SetAsideRecords();
  /** Called after each change of a record. */
  onChange: (key: string, before: StoredRecord, after: StoredRecord) => void = () => {};

  /** `drivers`: check whether they can use their networks' records. */
  static async load(store: Store, drivers: Drivers): Promise<State> {
    const state = new State();
    const { entries, damaged } = await store.survey("");
    for (const { key, text } of damaged) {
      if (!key.startsWith(CLUSTER_ROWS_PREFIX)) state.setAside.add(key, text, "its checksum is wrong");
      if (key.startsWith(FORMER_NAME_PREFIX)) state.formerNames.note(key, true);
    }
    for (const entry of entries) {
      try {
        state.#apply([{ ...entry, deleted: false }]);
      } catch (error) {
        state.setAside.add(entry.key, JSON.stringify(entry.value), (error as Error).message);
      }
    }
    state.#checkNetworks(drivers);
    state.#checkSandboxes();
    state.#checkServices();
    state.#checkEndpoints(drivers);
    store.watch("", (changes) => state.#apply(changes));
    return state;
  }

  /** Sets an object aside. Its record stays in the store. */
  leaveOut(key: string, record: NetworkRecord | SandboxRecord | EndpointRecord | ServiceRecord, reason: string | null): void {
    this.#applyOne(key, null);
    this.setAside.add(key, JSON.stringify(record), reason);
  }

  /** 0: the entry doesn't exist. */
  revision(key: string): number {
    return this.#revisions.get(key) ?? 0;
  }

  record(key: string): StoredRecord {
    const slash = key.indexOf("/") + 1;
    const id = key.slice(slash);
    switch (key.slice(0, slash)) {
      case NETWORK_PREFIX:
        return this.networks.get(id);
      case SANDBOX_PREFIX:
        return this.sandboxes.get(id);
      case ENDPOINT_PREFIX:
        return this.endpoints.get(id);
      case SERVICE_PREFIX:
        return this.services.get(id);
    }
    return this.peers.get(key);
  }

  networkByName(name: string): NetworkRecord | undefined {
    const id = this.#networkIds.get(name);
    return id === undefined ? undefined : this.networks.get(id);
  }

  sandboxByName(name: string): SandboxRecord | undefined {
    const id = this.#sandboxIds.get(name);
    return id === undefined ? undefined : this.sandboxes.get(id);
  }

  serviceByName(name: string): ServiceRecord | undefined {
    const id = this.#serviceIds.get(name);
    return id === undefined ? undefined : this.services.get(id);
  }

  endpointsOfNetwork(id: Id): EndpointRecord[] {
    return [...(this.#byNetwork.get(id)?.values() ?? [])];
  }

  endpointsOfSandbox(id: Id): EndpointRecord[] {
    return [...(this.#bySandbox.get(id)?.values() ?? [])];
  }

  /** Its VIPs. */
  endpointsOfService(id: Id): EndpointRecord[] {
    return [...(this.#byService.get(id)?.values() ?? [])];
  }

  membersOfService(id: Id): SandboxRecord[] {
    return [...(this.#members.get(id)?.values() ?? [])];
  }

  /** Reports whether a service that only this host has names that service in its `--auth`. */
  isOwnLogin(name: string): boolean {
    for (const one of this.services.values()) if (!one.cluster && loginsOf(one).some(({ service }) => service === name)) return true;
    return false;
  }

  isServiceDamaged(id: Id): boolean {
    return this.setAside.of("service").some((one) => one.id === id);
  }

  /** Reports whether an endpoint of the sandbox is set aside, by itself or with its network. */
  hasDamagedEndpoint(sandbox: Id): boolean {
    return this.setAside.endpointsOf(sandbox).length > 0;
  }

  #apply(changes: readonly Change[]): void {
    for (const { key, value, deleted, revision } of changes) {
      if (key.startsWith(CLUSTER_ROWS_PREFIX)) continue;
      if (deleted) {
        this.#revisions.delete(key);
        this.setAside.delete(key);
      } else this.#revisions.set(key, revision);
      this.#applyOne(key, deleted ? null : value);
    }
  }

  #applyOne(key: string, value: Json): void {
    const before = this.record(key);
    this.#keep(key, value);
    this.onChange(key, before, this.record(key));
  }

  #keep(key: string, value: Json): void {
    const slash = key.indexOf("/") + 1;
    const id = key.slice(slash);
    const prefix = key.slice(0, slash);
    if (GENERATIONS.includes(prefix)) this.generation = nextGeneration(this.generation);
    switch (prefix) {
      case NETWORK_PREFIX: {
        const before = this.networks.get(id);
        if (before !== undefined && this.#networkIds.get(before.name) === id) this.#networkIds.delete(before.name);
        if (value === null) return void this.networks.delete(id);
        const network = checkId(id, readRecord("network", value));
        this.networks.set(id, network);
        this.#networkIds.set(network.name, id);
        return;
      }
      case SANDBOX_PREFIX: {
        const before = this.sandboxes.get(id);
        if (before !== undefined && this.#sandboxIds.get(before.name) === id) this.#sandboxIds.delete(before.name);
        if (before?.service) removeFromIndex(this.#members, before.service.id, id);
        if (before !== undefined) this.ports.remove(id, before.ports);
        if (value === null) return void this.sandboxes.delete(id);
        const sandbox = checkId(id, readRecord("sandbox", value));
        this.sandboxes.set(id, sandbox);
        this.#sandboxIds.set(sandbox.name, id);
        for (const port of sandbox.ports) this.ports.add(id, port);
        if (sandbox.service !== null) addToIndex(this.#members, sandbox.service.id, sandbox);
        return;
      }
      case ENDPOINT_PREFIX: {
        const before = this.endpoints.get(id);
        if (before !== undefined) {
          removeFromIndex(this.#byNetwork, before.networkId, id);
          if (before.sandboxId !== null) removeFromIndex(this.#bySandbox, before.sandboxId, id);
          if (before.service !== null) removeFromIndex(this.#byService, before.service.id, id);
        }
        if (value === null) return void this.endpoints.delete(id);
        const endpoint = checkId(id, readRecord("endpoint", value));
        this.endpoints.set(id, endpoint);
        addToIndex(this.#byNetwork, endpoint.networkId, endpoint);
        if (endpoint.sandboxId !== null) addToIndex(this.#bySandbox, endpoint.sandboxId, endpoint);
        if (endpoint.service !== null) addToIndex(this.#byService, endpoint.service.id, endpoint);
        return;
      }
      case SERVICE_PREFIX: {
        const before = this.services.get(id);
        if (before !== undefined && this.#serviceIds.get(before.name) === id) this.#serviceIds.delete(before.name);
        if (before !== undefined) this.ports.remove(id, before.ports);
        if (value === null) return void this.services.delete(id);
        const service = checkId(id, readRecord("service", value));
        this.services.set(id, service);
        this.#serviceIds.set(service.name, id);
        for (const port of service.ports) this.ports.add(id, port);
        return;
      }
      case PEER_PREFIX:
        if (value === null) this.peers.delete(key);
        else this.peers.set(key, readRecord("peer", value));
        return;
      case CLUSTER_PEER_PREFIX.slice(0, slash): {
        if (!key.startsWith(CLUSTER_PEER_PREFIX)) return;
        const address = key.slice(CLUSTER_PEER_PREFIX.length);
        if (typeof value === "string") this.clusterPeers.set(address, value);
        else this.clusterPeers.delete(address);
        return;
      }
      case FORMER_NAME_PREFIX:
        this.formerNames.note(key, value !== null);
        return;
      case IPAM_PREFIX:
        if (value === null) this.ipam.delete(key);
        else this.ipam.set(key, value);
        return;
    }
  }

  /** Sets networks aside if the driver can't compute everything it needs from their record. */
  #checkNetworks(drivers: Drivers): void {
    for (const network of [...this.networks.values()]) {
      try {
        const driver = drivers.get(network.driver);
        readBy(driver.stateSchema, network.driverState);
        driver.declareNetwork(network, []);
        driver.hostInterfaces(network);
        driver.translation?.(network);
        if (this.#networkIds.get(network.name) !== network.id) throw new Error("another network has its name");
      } catch (error) {
        this.leaveOut(`${NETWORK_PREFIX}${network.id}`, network, (error as Error).message);
      }
    }
  }

  #checkSandboxes(): void {
    for (const sandbox of [...this.sandboxes.values()]) {
      if (this.#sandboxIds.get(sandbox.name) === sandbox.id) continue;
      this.leaveOut(`${SANDBOX_PREFIX}${sandbox.id}`, sandbox, "another sandbox has its name");
    }
  }

  #checkServices(): void {
    for (const service of [...this.services.values()]) {
      if (this.#serviceIds.get(service.name) === service.id) continue;
      this.leaveOut(`${SERVICE_PREFIX}${service.id}`, service, "another service has its name");
    }
  }

  /** Sets endpoints aside together with their network. Endpoints of a sandbox that is set aside remain, to keep their addresses. */
  #checkEndpoints(drivers: Drivers): void {
    for (const endpoint of [...this.endpoints.values()]) {
      const { id, networkId, sandboxId, name } = endpoint;
      const network = this.networks.get(networkId);
      if (network === undefined) {
        this.setAside.add(`${NETWORK_PREFIX}${networkId}`, "", "it is missing");
        this.leaveOut(`${ENDPOINT_PREFIX}${id}`, endpoint, null);
        continue;
      }
      if (sandboxId !== null && !this.sandboxes.has(sandboxId))
        this.setAside.add(`${SANDBOX_PREFIX}${sandboxId}`, JSON.stringify({ name }), "it is missing");
      const needsInterface = sandboxId !== null && drivers.get(network.driver).stack === "interfaces";
      if (needsInterface && (endpoint.mac === null || endpoint.interfaceName === null))
        this.leaveOut(`${ENDPOINT_PREFIX}${id}`, endpoint, "it has no interface");
    }
  }
}

/** The prefixes of the records that names and host rules are computed from. */
const GENERATIONS: readonly string[] = [NETWORK_PREFIX, SANDBOX_PREFIX, ENDPOINT_PREFIX, SERVICE_PREFIX];

const KINDS = new Map<string, RecordKind>([
  [NETWORK_PREFIX, "network"],
  [SANDBOX_PREFIX, "sandbox"],
  [ENDPOINT_PREFIX, "endpoint"],
  [PEER_PREFIX, "peer"],
  [SERVICE_PREFIX, "service"],
]);

/** Parses an entry of the store while the daemon is still starting, so `State.load` finds it already parsed. */
export function parseEntryAhead(key: string, value: Json): void {
  const kind = KINDS.get(key.slice(0, key.indexOf("/") + 1));
  if (kind !== undefined && typeof value === "object" && value !== null) parseRecordAhead(kind, value);
}

/** Throws if the record was copied from another key. */
function checkId<T extends { readonly id: Id }>(id: Id, record: T): T {
  if (record.id !== id) throw new Error("id: it is stored under another");
  return record;
}

function addToIndex<T extends { readonly id: Id }>(index: Index<T>, owner: Id, one: T): void {
  index.getOrInsertComputed(owner, () => new Map()).set(one.id, one);
}

function removeFromIndex<T>(index: Index<T>, owner: Id, id: Id): void {
  const all = index.get(owner);
  all?.delete(id);
  if (all?.size === 0) index.delete(owner);
}
