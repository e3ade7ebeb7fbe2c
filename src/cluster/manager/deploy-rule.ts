// Keeps hosts that may not deploy (../deploy.ts) out of the services that require it, and out of these services' projects.
//
//   a host publishes a row          `member`, `project` and `composeName` move into its field `withheld`, which no host acts on
//   a service or a host changes     the rows that this concerns are corrected in the same transaction, in either direction
//
// So the rule binds hosts whatever they do, and they needn't publish again.
import { isDeepStrictEqual } from "node:util";
import type { Id, ServiceRecord } from "../../records/records.ts";
import type { Json } from "../../store/store.ts";
import { admittedTo, asPublished, isAdmitted, mayDeploy, restrictedAmong } from "../deploy.ts";
import type { Replica } from "../replica.ts";
import {
  DEPLOY_KEY,
  ENDPOINT_PREFIX,
  type EndpointRow,
  endpointKey,
  MEMBERS_GUARD,
  NODE_PREFIX,
  type NodeRow,
  nodeKey,
  SERVICE_PREFIX,
  type ServiceRow,
} from "../rows.ts";
import type { Changes } from "./changes.ts";

export type Row = readonly [key: string, value: Json];

interface Services {
  readonly all: ReadonlyMap<Id, ServiceRecord>;
  readonly restricted: readonly ServiceRecord[];
}

const json = (row: EndpointRow | NodeRow): Json => row as unknown as Json;

/** Reports whether anything in the row can be withheld. */
export const isConcerned = ({ member, project, withheld }: EndpointRow): boolean => (member ?? project ?? withheld) !== undefined;

/** Differs if the rule treats the hosts differently. */
export const permissionOf = (node: NodeRow): string => `${mayDeploy(node)} ${admittedTo(node)}`;

/** Reports whether the new value of a row may change what is withheld from other rows. */
function changesRule({ nodes }: Replica, [key, value]: Row): boolean {
  const before = key.startsWith(NODE_PREFIX) ? nodes.get(key.slice(NODE_PREFIX.length)) : undefined;
  return before === undefined ? key.startsWith(SERVICE_PREFIX) : value !== null && permissionOf(before) !== permissionOf(value as NodeRow);
}

/** The rule for the hosts and services as they are after some changes. */
export class Rule {
  readonly #replica: Replica;
  /** By key. Null: the row is deleted. */
  readonly #changed: ReadonlyMap<string, Json>;
  #services: Services | null = null;

  constructor(replica: Replica, changed: ReadonlyMap<string, Json> = new Map()) {
    this.#replica = replica;
    this.#changed = changed;
  }

  get services(): Services {
    if (this.#services !== null) return this.#services;
    const all = new Map(Array.from(this.#replica.services, ([id, { service }]) => [id, service]));
    for (const [key, value] of this.#changed) {
      if (!key.startsWith(SERVICE_PREFIX)) continue;
      if (value === null) all.delete(key.slice(SERVICE_PREFIX.length));
      else all.set(key.slice(SERVICE_PREFIX.length), (value as unknown as ServiceRow).service);
    }
    this.#services = { all, restricted: restrictedAmong([...all.values()]) };
    return this.#services;
  }

  /** All that the rule reads of the services. */
  get inputs(): unknown {
    const { all, restricted } = this.services;
    const projects = new Set(restricted.flatMap(({ project }) => project ?? []));
    const ofProjects = [...all.values()].filter(({ project }) => project !== undefined && projects.has(project));
    return [restricted, ofProjects].map((some) => some.map(({ id, name, project }) => [id, name, project]));
  }

  /** Returns the row as it should be stored. */
  judge(row: EndpointRow): EndpointRow {
    const whole = asPublished(row);
    const node = (this.#changed.get(nodeKey(row.node)) as NodeRow | null | undefined) ?? this.#replica.nodes.get(row.node);
    if (node === undefined) return row;
    if (mayDeploy(node)) return whole;
    const { member, project, composeName, ...rest } = whole;
    const names = { ...(project !== undefined && { project }), ...(composeName !== undefined && { composeName }) };
    const isRefused = member !== undefined && this.#refusesMember(node, row, member.service);
    const isForeign = project !== undefined && this.#refusesProject(node, project);
    if (!isRefused && !isForeign) return whole;
    return {
      ...{ ...rest, ...(member && !isRefused && { member }), ...(!isForeign && names) },
      withheld: { ...(isRefused && { member }), ...(isForeign && names) },
    };
  }

  #refusesMember(node: NodeRow, { networkId, id }: EndpointRow, serviceId: Id): boolean {
    const service = this.services.all.get(serviceId);
    // Other hosts keep a removed service for a moment, in which it mustn't get new members.
    if (service === undefined) return this.#replica.endpointsOf(networkId).get(id)?.withheld?.member?.service === serviceId;
    return this.services.restricted.includes(service) && !isAdmitted(node, service);
  }

  #refusesProject(node: NodeRow, project: string): boolean {
    const { all, restricted } = this.services;
    if (!restricted.some((one) => one.project === project)) return false;
    return ![...all.values()].some((one) => one.project === project && isAdmitted(node, one));
  }

  /** The stored rows that differ from what they should be. */
  *corrections(): Generator<Row> {
    for (const network of this.#replica.networks.keys()) {
      for (const row of this.#replica.endpointsOf(network).values()) {
        const judged = isConcerned(row) ? this.judge(row) : row;
        if (judged !== row && !isDeepStrictEqual(judged, row)) yield [endpointKey(network, row.id), json(judged)];
      }
    }
  }
}

/**
 * Returns the changes with the rule applied. `isAtomic`: they also correct the other rows. A host that keeps publishing could hold that up
 * forever, so later attempts leave it to deploy-review.ts.
 */
export function withDeployRule(replica: Replica, changes: Changes, isAtomic: boolean): Changes {
  const [puts, deletes, checks] = [new Map(changes.puts), [...changes.deletes], new Set(changes.checks)];
  const changed = new Map([...puts, ...deletes.map((key): Row => [key, null])]);
  const rule = new Rule(replica, changed);
  for (const [key, value] of changed) {
    const row = value as unknown as EndpointRow | null;
    if (row === null || !key.startsWith(ENDPOINT_PREFIX) || !isConcerned(row)) continue;
    puts.set(key, json(rule.judge(row))).set(MEMBERS_GUARD, null);
    checks.add(DEPLOY_KEY);
  }
  const causes = [...changed].filter((row) => changesRule(replica, row));
  if (causes.length === 0) return { checks, puts, deletes };
  const corrections = [...rule.corrections()].filter(([key]) => !changed.has(key));
  const isSame = causes.every(([key]) => key.startsWith(SERVICE_PREFIX)) && isDeepStrictEqual(rule.inputs, new Rule(replica).inputs);
  if (isSame && corrections.length === 0) return { checks, puts, deletes };
  // Publications that were judged by the former rule are judged again.
  puts.set(DEPLOY_KEY, {});
  checks.add(DEPLOY_KEY);
  if (isAtomic) checks.add(MEMBERS_GUARD);
  for (const [key, value] of isAtomic ? corrections : []) {
    puts.set(key, value);
    checks.add(key);
  }
  return { checks, puts, deletes };
}

/** Reports whether the host would lose its place in a service or a project if its row were replaced by this one. */
export const losesPlaces = (replica: Replica, node: NodeRow): boolean =>
  [...new Rule(replica, new Map([[nodeKey(node.id), json(node)]])).corrections()].some(
    ([, row]) => (row as unknown as EndpointRow).node === node.id && (row as unknown as EndpointRow).withheld !== undefined,
  );
