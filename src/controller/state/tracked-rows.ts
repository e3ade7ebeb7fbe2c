// The cluster's rows as the plan reads them: each read is tracked (src/base/tracked.ts). A cluster of Weft and one of Kubernetes report
// their changes in the same form, and this is the one place that turns these into announcements.

import { isDeepStrictEqual } from "node:util";
import { Input, KeyedInputs } from "../../base/tracked.ts";
import type { ReplicaChanges } from "../../cluster/replica.ts";
import type { EndpointRow, NodeId, NodeRow, RangeRow } from "../../cluster/rows.ts";
import type { ClusterView, Self } from "../../cluster/view.ts";
import { mayBeDoor } from "../../records/doors.ts";
import type { Id } from "../../records/records.ts";

/** The fields of a host's row that say where its endpoints are. */
const LOCATION = ["number", "addresses", "isRoaming", "public", "site", "isRemote", "vxlanPort", "features", "exchangeKey"] as const;
/** All fields that tunnels, keys and routes are computed from. */
const REACH = [...LOCATION, "name", "clusterPort", "relays", "mtuBytes", "isShortLived"] as const;
/** These decide whether a host drains, and whether it may run a front door. */
const DUTIES = ["availability", "role", "labels"] as const;

/** The plan can only read fields whose changes are announced. Others, such as the progress of a drain, change too often. */
export type ReachedHost = Pick<NodeRow, "id" | "joinedAt" | (typeof REACH)[number]>;
export type PlanHost = ReachedHost & Pick<NodeRow, (typeof DUTIES)[number]>;

const differIn =
  (fields: readonly (keyof NodeRow)[]) =>
  (before: NodeRow | null, after: NodeRow | null): boolean =>
    fields.some((field) => !isDeepStrictEqual(before?.[field], after?.[field]));

export const hasMoved = differIn(LOCATION);
export const isReachedAnew = differIn(REACH);
const hasOtherDuties = differIn(DUTIES);

/** See `ClusterView`. */
export interface PlanRows extends Pick<ClusterView, "self" | "endpointsOf" | "membersOf" | "rangesOf" | "distances"> {
  node(id: NodeId): PlanHost | undefined;
  otherNode(id: NodeId): PlanHost | undefined;
  otherNodes(): readonly ReachedHost[];
}

export class TrackedRows implements PlanRows {
  #newHosts: Set<NodeId> | undefined = new Set();
  readonly #view: PlanRows;
  readonly #self = new Input();
  readonly #otherNodes = new Input();
  /** A host only has members of the front door while it may run one (cluster/other-hosts.ts). */
  readonly #doorHosts = new Input();
  readonly #distances = new Input();
  readonly #node = new KeyedInputs<NodeId>();
  readonly #endpointsOf = new KeyedInputs<Id>();
  readonly #membersOf = new KeyedInputs<Id>();
  readonly #rangesOf = new KeyedInputs<Id>();

  constructor(view: PlanRows) {
    this.#view = view;
  }

  get self(): Self | null {
    this.#self.read();
    return this.#view.self;
  }

  node(id: NodeId): PlanHost | undefined {
    this.#node.read(id);
    return this.#view.node(id);
  }

  otherNode(id: NodeId): PlanHost | undefined {
    this.#node.read(id);
    return this.#view.otherNode(id);
  }

  otherNodes(): readonly ReachedHost[] {
    this.#otherNodes.read();
    return this.#view.otherNodes();
  }

  endpointsOf(network: Id): readonly EndpointRow[] {
    this.#endpointsOf.read(network);
    return this.#view.endpointsOf(network);
  }

  membersOf(service: Id): readonly EndpointRow[] {
    this.#membersOf.read(service);
    this.#doorHosts.read();
    return this.#view.membersOf(service);
  }

  rangesOf(network: Id): ReadonlyMap<string, RangeRow> {
    this.#rangesOf.read(network);
    return this.#view.rangesOf(network);
  }

  distances(isEncrypted?: boolean): ReadonlyMap<NodeId, number> {
    this.#distances.read();
    return this.#view.distances(isEncrypted);
  }

  rowsChanged({ nodes, networks, endpoints }: ReplicaChanges): void {
    for (const row of endpoints.flatMap(({ before, after }) => [before, after])) {
      if (row !== null) this.#endpointsOf.changed(row.networkId);
      if (row?.member !== undefined) this.#membersOf.changed(row.member.service);
    }
    for (const id of networks) this.#rangesOf.changed(id);
    for (const [id, { before, after }] of nodes) {
      const isReached = isReachedAnew(before, after);
      if (isReached || hasOtherDuties(before, after)) this.#node.changed(id);
      if ((before !== null && mayBeDoor(before)) !== (after !== null && mayBeDoor(after))) this.#doorHosts.changed();
      if (!isReached) continue;
      this.#otherNodes.changed();
      this.#newHosts?.add(id);
    }
  }

  /** A host is down or up again, or encrypted traffic has found or lost a path. */
  distancesChanged(): void {
    this.#distances.changed();
  }

  /** This host may have joined or left a cluster, or got another role. */
  membershipChanged(): void {
    this.#self.changed();
    this.#distances.changed();
    this.#newHosts = undefined;
  }

  /** Returns the hosts that have joined or are reached in another way since the last call. Undefined: that may be any of them. */
  takeNewHosts(): NodeId[] | undefined {
    const hosts = this.#newHosts && [...this.#newHosts];
    this.#newHosts = new Set();
    return hosts;
  }
}
