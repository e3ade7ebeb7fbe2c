// What the follower has to look at in its next step. A change adds only what it concerns, so that it costs the same in a cluster of any
// size.
import type { EndpointRow, NodeId } from "../../../cluster/rows.ts";
import type { Id } from "../../../records/records.ts";

export class Due {
  /** Everything: at the start, with each new manager, and once a minute in case a step has failed. */
  all = false;
  readonly networks = new Set<Id>();
  /** Networks of which only the policies have changed. No service, key or route depends on them. */
  readonly policies = new Set<Id>();
  readonly services = new Set<Id>();
  /** Whether hosts have come or gone, or are reached in another way. */
  hosts = false;
  /** Those of them whose endpoints may be behind another address. */
  readonly moved = new Set<NodeId>();
  /** Whether other pairs of hosts may need keys. */
  keys = false;
  /** Whether encrypted traffic takes other paths. */
  paths = false;
}

/** Reports whether the change of an endpoint may bring its host onto a network, including the ingress network. */
export const isArrival = (before: EndpointRow | null, after: EndpointRow | null): after is EndpointRow =>
  after !== null && (before === null || before.member?.service !== after.member?.service);
