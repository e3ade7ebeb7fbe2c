// Which rows a worker gets. Most rows are endpoints, and it only needs those of the networks that it is on: its *part*.
//
//   a network is in the part      while the host has an address, an endpoint or a range on it
//   the part is everything        for a host that relays, and if a policy in the part selects other networks
//   members of services           go to all hosts, because each of them lists the services and opens their published ports
//
// The manager finds the part in the rows, so a host gets a network's endpoints as soon as it has claimed its first address there.
import { isDeepStrictEqual } from "node:util";
import { memo } from "../../base/memo.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import type { Id } from "../../records/records.ts";
import type { Json } from "../../store/store.ts";
import type { Batch, RowChange } from "../protocol.ts";
import {
  ADDRESS_PREFIX,
  CLUSTER_KEY,
  ENDPOINT_PREFIX,
  endpointKey,
  isForAll,
  NODE_PREFIX,
  type NodeId,
  type NodeRow,
  networkIn,
  RANGE_PREFIX,
} from "../rows.ts";
import { HostPages } from "./host-pages.ts";
import type { Changed } from "./journal.ts";
import { type Ledger, ownerOf } from "./ledger.ts";

/** The ids of networks. Null: all. */
export type Part = ReadonlySet<Id> | null;

const ON_NETWORKS = [ADDRESS_PREFIX, ENDPOINT_PREFIX, RANGE_PREFIX];

export const isEndpoint = (key: string): boolean => key.startsWith(ENDPOINT_PREFIX);

/** The host that owns an address, an endpoint or a range. Null: it is another kind of row. */
export const hostOf = (key: string, value: Json | undefined): NodeId | null =>
  ON_NETWORKS.some((prefix) => key.startsWith(prefix)) ? ownerOf(value) : null;

/** The service of a member's endpoint. */
export const serviceOf = (endpoint: Json | undefined): Id | undefined =>
  (endpoint as { readonly member?: { readonly service: Id } } | null | undefined)?.member?.service;

export type Fields = Readonly<Record<string, Json | undefined>>;

export const differsOnlyIn = (fields: readonly string[], before: Fields, after: Fields): boolean =>
  Object.keys({ ...before, ...after }).every((field) => fields.includes(field) || isDeepStrictEqual(before[field], after[field]));

/** Reports whether workers get the change. Only managers number hosts, and a worker gets all rows again when it is promoted. */
export const isForWorkers = ({ key, before, value }: Changed): boolean =>
  key === CLUSTER_KEY && before && value ? !differsOnlyIn(["nextNumber"], before as Fields, value as Fields) : isForAll(key);

export const isSamePart = (one: Part, other: Part): boolean =>
  one === null || other === null ? one === other : one.size === other.size && one.isSubsetOf(other);

const isIn = (part: Part, key: string, endpoint: Json): boolean =>
  endpoint !== null && (part === null || part.has(networkIn(key)) || serviceOf(endpoint) !== undefined);

const selectsNetworks = ({ ingress = [], egress = [] }: PolicyRecord): boolean =>
  [...ingress, ...egress].some(({ peers }) => peers.some((peer) => peer.kind === "sandboxes" && peer.networks !== undefined));

export class Parts {
  readonly #ledger: Ledger;
  /** The keys of the rows that all workers get, apart from endpoints and hosts. */
  readonly #common = new Set<string>();
  readonly #hosts = new HostPages();
  /** How many rows each host has on each network. */
  readonly #rowsOn = new Map<NodeId, Map<Id, number>>();
  readonly #anySelectsNetworks = memo((policies: readonly PolicyRecord[]) => policies.some(selectsNetworks));

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
    for (const row of ledger.rows()) this.#index(row);
    ledger.onCommit((changes) => {
      for (const change of changes) this.#index(change);
    });
  }

  #index({ key, before, value }: Changed): void {
    this.#count(key, before, -1);
    this.#count(key, value, 1);
    if (key.startsWith(NODE_PREFIX)) this.#hosts.set(key, value);
    else if (value === null) this.#common.delete(key);
    else if (isForAll(key) && !isEndpoint(key)) this.#common.add(key);
  }

  #count(key: string, value: Json | undefined, by: number): void {
    const node = hostOf(key, value);
    if (node === null) return;
    const networks = this.#rowsOn.get(node) ?? new Map<Id, number>();
    const network = networkIn(key);
    const count = (networks.get(network) ?? 0) + by;
    if (count === 0) networks.delete(network);
    else networks.set(network, count);
    if (networks.size === 0) this.#rowsOn.delete(node);
    else this.#rowsOn.set(node, networks);
  }

  /** The part that the worker needs now. */
  neededBy({ id, relays }: NodeRow): Part {
    const networks = new Set(this.#rowsOn.get(id)?.keys());
    return relays || [...networks].some((network) => this.#selectsNetworks(network)) ? null : networks;
  }

  #selectsNetworks(id: Id): boolean {
    const policies = this.#ledger.replica.networks.get(id)?.policies;
    return policies !== undefined && this.#anySelectsNetworks(policies);
  }

  /** All rows of a worker with this part. */
  all(part: Part): Pick<Batch, "rows" | "pages"> {
    const { replica } = this.#ledger;
    const members = [...replica.members()].filter(({ networkId }) => part?.has(networkId) === false);
    const keys = [
      ...this.#common,
      ...[...(part ?? replica.networks.keys())].flatMap((network) => this.#endpointsOf(network)),
      ...members.map(({ networkId, id }) => endpointKey(networkId, id)),
    ];
    const pages = this.#hosts.all();
    const others = keys.map((key) => ({ key, value: this.#ledger.valueOf(key) }));
    return { rows: ([] as RowChange[]).concat(...pages, others), pages };
  }

  /** The rows that turn a worker's copy with the part `had` into one with `part`. `changes`: all since the copy's revision. */
  difference(changes: readonly Changed[], had: Part, part: Part): RowChange[] {
    const rows: RowChange[] = [];
    const add = ({ key, before, value }: Changed): void => {
      if (isIn(part, key, value)) rows.push({ key, value });
      else if (had === null || before === undefined || isIn(had, key, before)) rows.push({ key, value: null });
    };
    for (const change of changes) {
      if (isEndpoint(change.key)) add(change);
      else if (isForWorkers(change)) rows.push({ key: change.key, value: change.value });
    }
    if (had === part) return rows;
    const changed = new Set(changes.map(({ key }) => key));
    for (const network of had === null || part === null ? this.#ledger.replica.networks.keys() : had.union(part)) {
      if ((had?.has(network) ?? true) === (part?.has(network) ?? true)) continue;
      for (const key of this.#endpointsOf(network)) {
        const value = this.#ledger.valueOf(key);
        if (!changed.has(key) && serviceOf(value) === undefined) add({ key, before: value, value });
      }
    }
    return rows;
  }

  #endpointsOf(network: Id): string[] {
    return Array.from(this.#ledger.replica.endpointsOf(network).keys(), (id) => endpointKey(network, id));
  }
}
