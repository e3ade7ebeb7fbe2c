// What this host knows about its cluster, how current that is, and what is wrong.

import type { Clock } from "../base/clock.ts";
import type { ClusterNeed, ClusterStatus } from "./admin.ts";
import { nameIn } from "./advertised.ts";
import { FEATURES, type Feature } from "./features.ts";
import { pathNotes, pathWarnings } from "./host-path.ts";
import { replacementInProgress } from "./manager/authorities.ts";
import { BEHIND } from "./manager/manager.ts";
import type { Agent } from "./member/agent.ts";
import { nameOf } from "./member/options.ts";
import { placeOf, placesOf } from "./node-places.ts";
import type { Replica } from "./replica.ts";
import { ENDPOINT_PREFIX, type NodeId, type NodeRow } from "./rows.ts";
import { isHostName, refuseHostName } from "./texts.ts";

/** The serving manager, as far as this host knows. */
export function servingNode({ manager, node, session, replica }: Agent): NodeRow | undefined {
  return manager === null ? [...replica.nodes.values()].find((one) => placesOf(one, node).includes(session!.follows)) : node;
}

/** This host's description in the daemon's settings. */
export interface Settings {
  readonly nodeName: string;
  readonly clock: Clock;
  readonly etcd?: { readonly lastError: string | null };
  readonly features?: readonly Feature[];
}

/** Null: this host isn't in a cluster. If that is an error, `damage` names it. */
export function statusOf(agent: Agent | null, damage: string | null, settings: Settings): ClusterStatus {
  const alone = { clusterId: "", nodeId: "", role: "", nodes: 0, managers: 0, follows: "", revision: 0, currentAt: "" } as const;
  if (agent === null)
    return { state: "alone", ...alone, warnings: damage === null ? [] : [damage], notes: [], managerAddresses: [], needs: [] };
  const { replica, session, membership } = agent;
  const nodes = [...replica.nodes.values()];
  const managers = joinAddresses(agent);
  const paths = agent.liveness?.encryptedPaths() ?? [];
  return {
    state: session?.state ?? "following",
    clusterId: membership.self.clusterId,
    nodeId: membership.self.id,
    role: agent.isManager ? "manager" : "worker",
    nodes: nodes.length,
    managers: nodes.filter(({ role }) => role === "manager").length,
    follows: session === null ? "" : (servingNode(agent)?.name ?? session.follows),
    revision: replica.revision,
    currentAt: session === null ? settings.clock.nowIso() : session.currentAt,
    warnings: [
      ...warningsOf(agent),
      ...(settings.etcd?.lastError ? [settings.etcd.lastError] : []),
      ...nameWarnings(replica, membership.self.id, nameOf(settings)),
      ...addressWarnings(replica, membership.self),
      ...(agent.locating?.locator.warning ? [agent.locating.locator.warning] : []),
      ...pathWarnings(paths),
      ...(agent.port.overlays?.warnings ?? []),
    ],
    notes: pathNotes(paths),
    // The member also remembers former managers, to find the one that serves.
    managerAddresses: managers.length > 0 ? managers : agent.managerAddresses,
    needs: needsOf(replica, settings.features ?? FEATURES),
  };
}

/** Where new hosts find the managers. DNS names stand for their addresses, so that the hosts remember them. */
function joinAddresses({ replica, membership: { self } }: Agent): string[] {
  return [...replica.managers.values()].flatMap((node) => {
    const [outside, places] = [node.public, placesOf(node)];
    const advertised = node.id === self.id ? self.advertised : undefined;
    const name = outside?.name ?? nameIn(advertised);
    if (name === undefined) return places;
    const named = `${name}:${(outside ?? advertised)!.clusterPort}`;
    return [named, ...places.filter((place) => outside === undefined || place !== placeOf(outside))];
  });
}

/** What has to be removed before a host can run an earlier version. */
function needsOf(replica: Pick<Replica, "needs" | "rows">, features: readonly Feature[]): ClusterNeed[] {
  return Object.entries(replica.needs).map(([name, what]) => {
    const feature = features.find((one) => one.name === name);
    const users = feature === undefined ? [] : Array.from(replica.rows(), ({ key, value }) => feature.userIn(key, value));
    return { feature: name, what, users: users.filter((user) => user !== null).sort() };
  });
}

/** The cluster adopts a host's name from the settings, unless another host has it. */
export function nameWarnings({ nodes }: Pick<Replica, "nodes">, self: NodeId, wanted: string): string[] {
  const own = nodes.get(self);
  if (own !== undefined && wanted !== "" && !isHostName(wanted))
    return [`this host is named ${own.name} in the cluster: ${refuseHostName(wanted).message}`];
  const other = [...nodes.values()].find(({ id, name }) => id !== self && name === wanted);
  if (own === undefined || other === undefined) return [];
  return [
    `this host is named ${own.name} in the cluster, because another host is named ${wanted}: set another name with nodeName. If the other host is gone for good, run \`weft node rm --force ${wanted}\``,
  ];
}

/** The cluster adopts a host's addresses, unless another host answers there. */
export function addressWarnings({ nodes }: Pick<Replica, "nodes">, { id, addresses }: Pick<NodeRow, "id" | "addresses">): string[] {
  const own = nodes.get(id);
  if (own === undefined || own.isRoaming) return [];
  return [...nodes.values()].flatMap((other) => {
    const address = addresses.find((one) => !own.addresses.includes(one) && other.addresses.includes(one));
    if (other.id === id || address === undefined) return [];
    return [
      `other hosts can't reach this one at ${address}, because that is also the address of host ${other.name}: change the address of one of them and restart its daemon. If ${other.name} is gone for good, run \`weft node rm --force ${other.name}\``,
    ];
  });
}

/** Ignored rows, with the remedy. */
export function unreadableRows({ unreadable, nodes }: Pick<Replica, "unreadable" | "nodes">): string[] {
  return Array.from(unreadable, ([key, { reason, name, node }]) =>
    key.startsWith(ENDPOINT_PREFIX)
      ? `endpoint ${name || key} of host ${nodes.get(node)?.name ?? node} is ignored, because its record can't be read (${reason}): connect its sandbox to the network again, and install the same version of Weft on both hosts`
      : `cannot read the cluster's record ${key} (${reason}): update this host to the managers' version`,
  );
}

/** What is wrong, with the remedy. */
function warningsOf(agent: Agent): readonly string[] {
  const { session, replica, manager } = agent;
  if (agent.isRemoved) return [session!.lastError!.message];
  const cutOff =
    session !== null && session.state !== "following"
      ? [
          `this host hasn't reached a manager of its cluster${session.currentAt === "" ? "" : ` since ${session.currentAt}`}: networks keep working, but sandboxes can't join the cluster's networks${session.lastError === null ? "" : ` (${session.lastError.message})`}${agent.isManager && replica.cluster?.store === undefined ? ". If the manager that served the cluster is lost, run `weft cluster recover` on this host" : ". If the managers' addresses have changed, set one with cluster.managers, and restart the daemon"}`,
        ]
      : [];
  const outdated = manager?.isBehind ? BEHIND : null;
  const idle = agent.shared?.lastError ? `this manager doesn't serve the cluster: ${agent.shared.lastError}` : null;
  const advice = agent.shared?.advice ?? null;
  const replacement = agent.isManager ? replacementInProgress(replica) : null;
  return [
    ...[agent.closedPort, agent.refusal, outdated, idle, advice, replacement].filter((text) => text !== null),
    ...cutOff,
    ...unreadableRows(replica),
  ];
}
