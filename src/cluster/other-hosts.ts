// Answers the controller's questions about other hosts from this host's copy of the rows. view.ts describes each of them.
import { isDoor, mayBeDoor } from "../records/doors.ts";
import type { Id } from "../records/records.ts";
import type { Agent } from "./member/agent.ts";
import type { EndpointRow, InUse, NodeId, NodeRow, RangeRow } from "./rows.ts";

export interface OtherHostsOptions {
  /** Null: this host isn't in a cluster. */
  readonly agent: () => Agent | null;
  readonly isLeaving: () => boolean;
}

export class OtherHosts {
  readonly #options: OtherHostsOptions;
  /** Endpoints that the copy lacks, by network, while `withEndpointsOf` computes a view. */
  readonly #fetched = new Map<Id, EndpointRow[]>();

  constructor(options: OtherHostsOptions) {
    this.#options = options;
  }

  get #agent(): Agent | null {
    return this.#options.agent();
  }

  membersOf(serviceId: Id): readonly EndpointRow[] {
    const self = this.#agent?.membership.self.id;
    const rows = [...(this.#agent?.replica.membersOf(serviceId) ?? [])].filter(({ node }) => node !== self);
    const service = this.#agent?.replica.services.get(serviceId)?.service;
    return service !== undefined && isDoor(service) ? rows.map((row) => this.#asDoor(row)) : rows;
  }

  /** A host gets no visitors by claiming to have a door. One whose door was just turned off keeps its open connections. */
  #asDoor(row: EndpointRow): EndpointRow {
    const host = this.node(row.node);
    if (row.member?.state !== "serving" || (host !== undefined && mayBeDoor(host))) return row;
    return { ...row, member: { ...row.member, state: "draining", failure: "its host isn't allowed to run a front door" } };
  }

  otherNodes(): readonly NodeRow[] {
    const self = this.#agent?.membership.self.id;
    return this.#options.isLeaving() || this.#agent?.isRemoved
      ? []
      : [...(this.#agent?.replica.nodes.values() ?? [])].filter(({ id }) => id !== self);
  }

  otherNode(id: NodeId): NodeRow | undefined {
    const agent = this.#agent;
    return this.#options.isLeaving() || agent?.isRemoved || id === agent?.membership.self.id ? undefined : this.node(id);
  }

  node(id: NodeId): NodeRow | undefined {
    return this.#agent?.replica.nodes.get(id);
  }

  nodesOn(networks: readonly Id[]): readonly NodeRow[] {
    if (this.#agent === null || this.#options.isLeaving() || this.#agent.isRemoved) return [];
    const { replica, membership } = this.#agent;
    const owners = new Set(networks.flatMap((id) => [...replica.hostsOn(id).keys()]));
    return [...owners].flatMap((id) => (id === membership.self.id ? [] : (replica.nodes.get(id) ?? [])));
  }

  endpointsOf(networkId: Id): readonly EndpointRow[] {
    const self = this.#agent?.membership.self.id;
    const rows = this.#fetched.get(networkId) ?? this.#agent?.replica.endpointsOf(networkId).values() ?? [];
    return [...rows].filter(({ node }) => node !== self);
  }

  /** Reports whether another host has addresses on the network, but no endpoint. It frees these in a separate request. */
  hasLeftAddresses(networkId: Id): boolean {
    const present = new Set(this.endpointsOf(networkId).map(({ node }) => node));
    const replica = this.#agent?.replica;
    const used = [...(replica?.addressesOf(networkId) ?? [])].filter(([address]) => !replica!.isKept(networkId, address));
    return used.some(([, holder]) => !present.has(holder) && this.otherNode(holder) !== undefined);
  }

  publishedOn(networkId: Id): readonly EndpointRow[] {
    const self = this.#agent?.membership.self.id;
    return [...(this.#agent?.replica.endpointsOf(networkId).values() ?? [])].filter(({ node }) => node === self);
  }

  async withEndpointsOf<T>(networks: readonly Id[], view: (isComplete: boolean) => T): Promise<T> {
    const agent = this.#agent;
    const missing = networks.filter((id) => agent?.replica.networks.has(id) && !agent.replica.hasEndpointsOf(id));
    const rows = missing.length === 0 ? null : await agent!.askIfConnected((link) => link.endpoints(missing));
    if (rows !== null) for (const id of missing) this.#fetched.set(id, []);
    for (const row of rows ?? []) this.#fetched.get(row.networkId)?.push(row);
    try {
      return view(missing.length === 0 || rows !== null);
    } finally {
      this.#fetched.clear();
    }
  }

  async awaitEndpointsOf(networks: readonly Id[]): Promise<void> {
    if (this.#agent?.isConnected) await this.#agent.known((replica) => networks.every((id) => replica.hasEndpointsOf(id)));
  }

  inUseBy({ id }: NodeRow): InUse | null {
    return this.#agent?.replica.inUse.get(id) ?? null;
  }

  rangesOf(networkId: Id): ReadonlyMap<string, RangeRow> {
    return this.#agent?.replica.rangesOf(networkId) ?? new Map();
  }
}
