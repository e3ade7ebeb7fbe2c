// The store's records as the plan reads them: each read is tracked (src/base/tracked.ts), and objects that are about to be created or
// removed are left out.

import { Input, KeyedInputs } from "../../base/tracked.ts";
import { loginsOf } from "../../records/domains.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import {
  differOnlyInPolicies,
  type EndpointRecord,
  type Id,
  type NetworkRecord,
  type SandboxRecord,
  type ServiceRecord,
} from "../../records/records.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, PEER_PREFIX, SANDBOX_PREFIX, SERVICE_PREFIX } from "../../store/keys.ts";
import type { State, StoredRecord, StoredRecords } from "./state.ts";

export type PlanRecords = Pick<
  StoredRecords,
  | "networks"
  | "sandboxes"
  | "services"
  | "endpoints"
  | "serviceByName"
  | "endpointsOfNetwork"
  | "endpointsOfSandbox"
  | "endpointsOfService"
  | "membersOfService"
  | "isOwnLogin"
  | "isServiceDamaged"
  | "hasDamagedEndpoint"
> & { readonly peers: Pick<StoredRecords["peers"], "values"> };

/** The records of one kind. */
class RecordMap<V> implements ReadonlyMap<Id, V> {
  readonly #map: ReadonlyMap<Id, V>;
  readonly #hidden: ReadonlySet<Id>;
  readonly #byId = new KeyedInputs<Id>();
  readonly #any = new Input();

  constructor(map: ReadonlyMap<Id, V>, hidden: ReadonlySet<Id>) {
    this.#map = map;
    this.#hidden = hidden;
  }

  changed(id: Id): void {
    this.#byId.changed(id);
    this.#any.changed();
  }

  get(id: Id): V | undefined {
    this.#byId.read(id);
    return this.#hidden.has(id) ? undefined : this.#map.get(id);
  }

  has(id: Id): boolean {
    return this.get(id) !== undefined;
  }

  /** Returns a record that was found by its name. Another record may get the name, so all of them count as read. */
  named(found: { readonly id: Id } | undefined): V | undefined {
    this.#any.read();
    return found && this.get(found.id);
  }

  get #all(): ReadonlyMap<Id, V> {
    this.#any.read();
    return this.#hidden.size === 0 ? this.#map : new Map([...this.#map].filter(([id]) => !this.#hidden.has(id)));
  }

  get size(): number {
    return this.#all.size;
  }

  forEach(visit: (value: V, id: Id, map: ReadonlyMap<Id, V>) => void): void {
    this.#all.forEach(visit);
  }

  entries(): MapIterator<[Id, V]> {
    return this.#all.entries();
  }

  keys(): MapIterator<Id> {
    return this.#all.keys();
  }

  values(): MapIterator<V> {
    return this.#all.values();
  }

  [Symbol.iterator](): MapIterator<[Id, V]> {
    return this.#all[Symbol.iterator]();
  }
}

export class TrackedRecords {
  readonly records: PlanRecords;
  /** The keys of records that have changed since the last declarations. New ones may have owners that nothing was computed for. */
  readonly changedKeys = new Set<string>();
  /** Networks of which only the policies have changed, with each list that they have had since then (apply/policy-changes.ts). */
  readonly formerPolicies = new Map<Id, readonly (readonly PolicyRecord[])[]>();
  readonly #state: State;
  readonly #hidden = new Set<Id>();
  readonly #byPrefix: ReadonlyMap<string, RecordMap<unknown>>;
  /** By the id of a network, sandbox or service. */
  readonly #endpointsOf = new KeyedInputs<Id>();
  readonly #membersOf = new KeyedInputs<Id>();
  /** By the name of a service. */
  readonly #ownLogins = new KeyedInputs<string>();

  constructor(state: State) {
    this.#state = state;
    const hidden = this.#hidden;
    const networks = new RecordMap(state.networks, hidden);
    const sandboxes = new RecordMap(state.sandboxes, hidden);
    const services = new RecordMap(state.services, hidden);
    const endpoints = new RecordMap(state.endpoints, hidden);
    const peers = new RecordMap(state.peers, new Set());
    this.#byPrefix = new Map<string, RecordMap<unknown>>([
      [NETWORK_PREFIX, networks],
      [SANDBOX_PREFIX, sandboxes],
      [SERVICE_PREFIX, services],
      [ENDPOINT_PREFIX, endpoints],
      [PEER_PREFIX, peers],
    ]);
    const shown = <T extends { readonly id: Id }>(found: T[], inputs: KeyedInputs<Id>, id: Id): T[] => {
      inputs.read(id);
      return hidden.size === 0 ? found : found.filter((record) => !hidden.has(record.id));
    };
    this.records = {
      ...{ networks, sandboxes, services, endpoints, peers },
      serviceByName: (name) => services.named(state.serviceByName(name)),
      endpointsOfNetwork: (id) => shown(state.endpointsOfNetwork(id), this.#endpointsOf, id),
      endpointsOfSandbox: (id) => shown(state.endpointsOfSandbox(id), this.#endpointsOf, id),
      endpointsOfService: (id) => shown(state.endpointsOfService(id), this.#endpointsOf, id),
      membersOfService: (id) => shown(state.membersOfService(id), this.#membersOf, id),
      isOwnLogin: (name) => {
        this.#ownLogins.read(name);
        return state.isOwnLogin(name);
      },
      // Reading the missing records makes the reader run again when they are deleted.
      isServiceDamaged: (id) => !services.has(id) && state.isServiceDamaged(id),
      hasDamagedEndpoint: (id) => state.setAside.endpointsOf(id).some((one) => !endpoints.has(one.id)),
    };
  }

  /** Hides objects that are about to be created or removed. Nothing is declared for them, and no other declaration names them. */
  hide(ids: Iterable<Id>): void {
    for (const id of ids) {
      this.#hidden.add(id);
      this.touch(id);
    }
  }

  show(ids: Iterable<Id>): void {
    for (const id of ids) if (this.#hidden.delete(id)) this.touch(id);
  }

  isHidden(id: Id): boolean {
    return this.#hidden.has(id);
  }

  /** Tells the readers of an object that it has changed, although its record hasn't. */
  touch(id: Id): void {
    for (const prefix of [ENDPOINT_PREFIX, SANDBOX_PREFIX, NETWORK_PREFIX, SERVICE_PREFIX]) {
      const record = this.#state.record(prefix + id);
      if (record !== undefined) this.#announce(prefix, id, [record]);
    }
  }

  /** Called for each write to the store. */
  stored(key: string, before: StoredRecord, after: StoredRecord): void {
    const prefix = key.slice(0, key.indexOf("/") + 1);
    const id = key.slice(prefix.length);
    if (this.#hidden.has(id)) return;
    const isUpdate = prefix === NETWORK_PREFIX && before !== undefined && after !== undefined;
    if (isUpdate && differOnlyInPolicies(before as NetworkRecord, after as NetworkRecord))
      this.formerPolicies.set(id, [...(this.formerPolicies.get(id) ?? []), (before as NetworkRecord).policies ?? []]);
    else this.#announce(prefix, id, [before, after]);
  }

  #announce(prefix: string, id: Id, versions: readonly StoredRecord[]): void {
    this.changedKeys.add(prefix + id);
    this.#byPrefix.get(prefix)?.changed(id);
    for (const record of versions) {
      if (record === undefined) continue;
      if (prefix === ENDPOINT_PREFIX) {
        const { networkId, sandboxId, service } = record as EndpointRecord;
        for (const holder of [networkId, sandboxId, service?.id]) if (holder) this.#endpointsOf.changed(holder);
      }
      for (const login of prefix === SERVICE_PREFIX ? loginsOf(record as ServiceRecord) : []) this.#ownLogins.changed(login.service);
      const service = prefix === SANDBOX_PREFIX ? (record as SandboxRecord).service : null;
      if (service !== null) this.#membersOf.changed(service.id);
    }
  }
}
