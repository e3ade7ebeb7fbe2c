// What declarations are computed from. Each question of a computation is noted as an input (inputs.ts), and the answers leave out objects
// that are about to be created or removed.
import {
  differOnlyInPolicies,
  type EndpointRecord,
  type Id,
  type NetworkRecord,
  type PeerRecord,
  type SandboxRecord,
  type ServiceRecord,
} from "../../records/records.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, PEER_PREFIX, SANDBOX_PREFIX, SERVICE_PREFIX } from "../../store/keys.ts";
import type { Inputs } from "./inputs.ts";
import type { State, StoredRecord, StoredRecords } from "./state.ts";

const endpointsOf = (id: Id): string => `endpoints of ${id}`;
const membersOf = (id: Id): string => `members of ${id}`;

/** The inputs that a change of this record changes. */
function inputsOf(key: string, record: StoredRecord): string[] {
  const prefix = key.slice(0, key.indexOf("/") + 1);
  if (record === undefined) return [key, prefix];
  if (prefix === ENDPOINT_PREFIX) {
    const { networkId, sandboxId, service } = record as EndpointRecord;
    return [key, prefix, ...[networkId, sandboxId, service?.id].flatMap((id) => (id ? endpointsOf(id) : []))];
  }
  const service = prefix === SANDBOX_PREFIX ? (record as SandboxRecord).service : null;
  return [key, prefix, ...(service === null ? [] : [membersOf(service.id)])];
}

class FollowedMap<V> implements ReadonlyMap<Id, V> {
  readonly #map: ReadonlyMap<Id, V>;
  readonly #prefix: string;
  readonly #inputs: Inputs;
  readonly #hidden: ReadonlySet<Id>;

  constructor(map: ReadonlyMap<Id, V>, prefix: string, inputs: Inputs, hidden: ReadonlySet<Id>) {
    this.#map = map;
    this.#prefix = prefix;
    this.#inputs = inputs;
    this.#hidden = hidden;
  }

  get(id: Id): V | undefined {
    // Callers write "" for none. That input would stand for all records.
    if (id === "") return undefined;
    this.#inputs.note(this.#prefix + id);
    return this.#hidden.has(id) ? undefined : this.#map.get(id);
  }

  has(id: Id): boolean {
    return this.get(id) !== undefined;
  }

  get #all(): ReadonlyMap<Id, V> {
    this.#inputs.note(this.#prefix);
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

/** `hidden`: ids of objects that are about to be created or removed. */
export function followedRecords(state: State, inputs: Inputs, hidden: ReadonlySet<Id>): StoredRecords {
  const follow = <V>(map: ReadonlyMap<Id, V>, prefix: string): FollowedMap<V> => new FollowedMap(map, prefix, inputs, hidden);
  const networks = follow<NetworkRecord>(state.networks, NETWORK_PREFIX);
  const sandboxes = follow<SandboxRecord>(state.sandboxes, SANDBOX_PREFIX);
  const services = follow<ServiceRecord>(state.services, SERVICE_PREFIX);
  const shown = <T extends { readonly id: Id }>(found: T[], input: string): T[] => {
    inputs.note(input);
    return hidden.size === 0 ? found : found.filter(({ id }) => !hidden.has(id));
  };
  // Another object may get the name, so all of them count.
  const named = <T extends { readonly id: Id }>(found: T | undefined, all: FollowedMap<T>, prefix: string): T | undefined => {
    inputs.note(prefix);
    return found && all.get(found.id);
  };
  return {
    ...{ networks, sandboxes, services, endpoints: follow<EndpointRecord>(state.endpoints, ENDPOINT_PREFIX) },
    peers: new FollowedMap<PeerRecord>(state.peers, PEER_PREFIX, inputs, new Set()),
    ...{ clusterPeers: state.clusterPeers, ipam: state.ipam, ports: state.ports, setAside: state.setAside },
    get generation() {
      return state.generation;
    },
    revision: (key) => state.revision(key),
    networkByName: (name) => named(state.networkByName(name), networks, NETWORK_PREFIX),
    sandboxByName: (name) => named(state.sandboxByName(name), sandboxes, SANDBOX_PREFIX),
    serviceByName: (name) => named(state.serviceByName(name), services, SERVICE_PREFIX),
    endpointsOfNetwork: (id) => shown(state.endpointsOfNetwork(id), endpointsOf(id)),
    endpointsOfSandbox: (id) => shown(state.endpointsOfSandbox(id), endpointsOf(id)),
    endpointsOfService: (id) => shown(state.endpointsOfService(id), endpointsOf(id)),
    membersOfService: (id) => shown(state.membersOfService(id), membersOf(id)),
  };
}

/**
 * The ids of objects that exist in the store, but not for the data path: those that are about to be created or removed. Nothing is declared
 * for them, and nobody's declaration names them.
 */
export class Hidden extends Set<Id> {
  readonly #state: Pick<State, "record">;
  readonly #inputs: Inputs;

  constructor(state: Pick<State, "record">, inputs: Inputs) {
    super();
    this.#state = state;
    this.#inputs = inputs;
  }

  hide(ids: Iterable<Id>): void {
    for (const id of ids) {
      this.add(id);
      this.#changed(id);
    }
  }

  show(ids: Iterable<Id>): void {
    for (const id of ids) if (this.delete(id)) this.#changed(id);
  }

  #changed(id: Id): void {
    for (const prefix of [ENDPOINT_PREFIX, SANDBOX_PREFIX, NETWORK_PREFIX, SERVICE_PREFIX]) {
      const record = this.#state.record(prefix + id);
      if (record !== undefined) noteRecord(this.#inputs, prefix + id, record);
    }
  }
}

/** Notes that a record has changed, or who sees it. */
export function noteRecord(inputs: Inputs, key: string, ...states: readonly StoredRecord[]): void {
  inputs.records.add(key);
  for (const record of states) for (const input of inputsOf(key, record)) inputs.changed(input);
}

/** Notes the change of a network if only its policies have changed (apply/policy-changes.ts), and reports whether that is so. */
export function notePolicies({ formerPolicies }: Inputs, key: string, before: StoredRecord, after: StoredRecord): boolean {
  if (!key.startsWith(NETWORK_PREFIX) || before === undefined || after === undefined) return false;
  const [old, network] = [before as NetworkRecord, after as NetworkRecord];
  if (!differOnlyInPolicies(old, network)) return false;
  formerPolicies.set(network.id, [...(formerPolicies.get(network.id) ?? []), old.policies ?? []]);
  return true;
}

/** The same for anything else: "cluster.endpointsOf ID". Whoever changes it has to report the change under this name. */
export function followed<T extends object>(target: T, name: string, inputs: Inputs): T {
  return new Proxy(target, {
    get(_, property) {
      const value: unknown = Reflect.get(target, property, target);
      const input = `${name}.${String(property)}`;
      if (typeof value !== "function") {
        inputs.note(input);
        return value;
      }
      return (...args: unknown[]): unknown => {
        const [first] = args;
        const id = typeof first === "object" && first !== null && "id" in first ? first.id : first;
        inputs.note(args.length === 0 ? input : `${input} ${id}`);
        return value.apply(target, args);
      };
    },
  });
}
