// What this host knows about its cluster, how current that is, and what is wrong.

import type { Clock } from "../base/clock.ts";
import type { Said } from "../base/phrase.ts";
import { type Code, command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../diagnostics/diagnostic.ts";
import type { ClusterStatus } from "./admin.ts";
import { nameIn } from "./advertised.ts";
import { pathNotes, pathWarnings } from "./host-path.ts";
import { replacementInProgress } from "./manager/authorities.ts";
import { BEHIND } from "./manager/manager.ts";
import type { Agent } from "./member/agent.ts";
import { nameOf } from "./member/options.ts";
import { placeOf, placesOf } from "./node-places.ts";
import type { Replica } from "./replica.ts";
import { ENDPOINT_PREFIX, type NodeId, type NodeRow } from "./rows.ts";
import { tcpFallbackNotes } from "./tcp-fallback/diagnostics.ts";
import { isHostName, refuseHostName } from "./texts.ts";
import { upgradeDiagnostics } from "./upgrade-status.ts";

/** The serving manager, as far as this host knows. */
export function servingNode({ manager, node, session, replica }: Agent): NodeRow | undefined {
  return manager === null ? [...replica.nodes.values()].find((one) => placesOf(one, node).includes(session!.follows)) : node;
}

/** This host's description in the daemon's settings. */
export interface Settings {
  readonly nodeName: string;
  readonly clock: Clock;
  readonly etcd?: { readonly lastError: Diagnostic | null };
  readonly version: string;
}

const warningIf = (code: Code, reason: Said | null | undefined): Diagnostic[] => (reason ? [diagnostic(code)`${reason}`] : []);
const unreadableRow = diagnostic("cluster-record-failed");
const duplicate = diagnostic("host-duplicate");
const removeIfGone = (who: string, name: string): Phrase => say`If ${who} is gone for good, run ${command(`weft node rm --force ${name}`)}`;

/** Null: this host isn't in a cluster. If that is an error, `damage` names it. */
export function statusOf(agent: Agent | null, damage: Phrase | null, settings: Settings): ClusterStatus {
  const alone = { clusterId: "", nodeId: "", role: "", nodes: 0, managers: 0, follows: "", revision: 0, currentAt: "" } as const;
  if (agent === null)
    return { state: "alone", ...alone, warnings: warningIf("membership-invalid", damage), notes: [], managerAddresses: [] };
  const { replica, session, membership, proxy } = agent;
  const nodes = [...replica.nodes.values()];
  const managers = joinAddresses(agent);
  const paths = agent.liveness?.encryptedPaths() ?? [];
  const ofPorts = portDiagnostics(agent);
  const ofUpgrade = agent.isManager && agent.isConnected ? upgradeDiagnostics(replica, settings.version) : { warnings: [], notes: [] };
  return {
    state: agent.cloneCheck.isApart ? "cut-off" : (session?.state ?? "following"),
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
      ...agent.clones.warnings(replica.nodes),
      ...(settings.etcd?.lastError ? [settings.etcd.lastError] : []),
      ...nameWarnings(replica, membership.self.id, nameOf(settings)),
      ...addressWarnings(replica, membership.self),
      ...(agent.locating?.locator.warning ? [agent.locating.locator.warning] : []),
      ...pathWarnings(paths),
      ...ofPorts.warnings,
      ...ofUpgrade.warnings,
    ],
    notes: [...pathNotes(paths), ...ofPorts.notes, ...ofUpgrade.notes],
    // The member also remembers former managers, to find the one that serves.
    managerAddresses: managers.length > 0 ? managers : agent.managerAddresses,
    ...(proxy && { proxy }),
  };
}

/** Which ports are closed, and where the TCP fallback replaces them. */
function portDiagnostics({ node: self, liveness, port: { overlays }, membership }: Agent): { warnings: Diagnostic[]; notes: Diagnostic[] } {
  const ofFallback = self === undefined ? [] : tcpFallbackNotes(self, membership.self.roams === true, liveness?.tcpFallbackUses() ?? []);
  const all = [...(overlays?.diagnostics() ?? []), ...ofFallback];
  const { warnings = [], notes = [] } = Object.groupBy(all, ({ severity }) => (severity === "note" ? "notes" : "warnings"));
  return { warnings, notes };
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

/** The cluster adopts a host's name from the settings, unless another host has it. */
export function nameWarnings({ nodes }: Pick<Replica, "nodes">, self: NodeId, wanted: string): Diagnostic[] {
  const own = nodes.get(self);
  if (own !== undefined && wanted !== "" && !isHostName(wanted))
    return [duplicate`this host is named ${own.name} in the cluster: ${refuseHostName(wanted)}`];
  const other = [...nodes.values()].find(({ id, name }) => id !== self && name === wanted);
  // A short-lived namesake is gone, or is another job. This host gets the name when that one is removed.
  if (own === undefined || other === undefined || other.isShortLived) return [];
  return [
    duplicate`this host is named ${own.name} in the cluster, because another host is named ${wanted}: ${remedy`set another name with nodeName. ${removeIfGone("the other host", wanted)}`}`,
  ];
}

/** The cluster adopts a host's addresses, unless another host answers there. */
export function addressWarnings({ nodes }: Pick<Replica, "nodes">, { id, addresses }: Pick<NodeRow, "id" | "addresses">): Diagnostic[] {
  const own = nodes.get(id);
  if (own === undefined || own.isRoaming) return [];
  return [...nodes.values()].flatMap((other) => {
    const address = addresses.find((one) => !own.addresses.includes(one) && other.addresses.includes(one));
    if (other.id === id || address === undefined) return [];
    return [
      duplicate`other hosts can't reach this one at ${address}, because that is also the address of host ${other.name}: ${remedy`change the address of one of them and restart its daemon. ${removeIfGone(other.name, other.name)}`}`,
    ];
  });
}

/** Ignored rows, with the remedy. */
export function unreadableRows({ unreadable, nodes }: Pick<Replica, "unreadable" | "nodes">): Diagnostic[] {
  return Array.from(unreadable, ([key, { reason, name, node }]) =>
    key.startsWith(ENDPOINT_PREFIX)
      ? unreadableRow`endpoint ${name || key} of host ${nodes.get(node)?.name ?? node} is ignored, because its record can't be read (${reason}): ${remedy`connect its sandbox to the network again, and install the same version of Weft on both hosts`}`
      : unreadableRow`cannot read the cluster's record ${key} (${reason}): ${remedy`update this host to the managers' version`}`,
  );
}

/** Null: this host has a manager. */
function whyCutOff({ session, replica, isManager }: Agent): Phrase | null {
  if (session === null || session.state === "following") return null;
  const since = session.currentAt === "" ? "" : ` since ${session.currentAt}`;
  const reason = session.lastError === null ? "" : ` (${session.lastError.message})`;
  const effect = "networks keep working, but sandboxes can't join the cluster's networks";
  if (session.isRefused) return say`this host can't follow a manager of its cluster${since} (${effect}): ${session.lastError!}`;
  const advice =
    isManager && replica.cluster?.store === undefined
      ? remedy`If the manager that served the cluster is lost, run ${command("weft cluster recover")} on this host`
      : remedy`If the managers' addresses have changed, set one with cluster.managers, and restart the daemon`;
  return say`this host hasn't reached a manager of its cluster${since}: ${effect}${reason}. ${advice}`;
}

function warningsOf(agent: Agent): readonly Diagnostic[] {
  const { session, replica, manager, shared } = agent;
  if (agent.isRemoved) return warningIf("membership-invalid", session!.lastError);
  const { warning: doubt, isApart } = agent.cloneCheck;
  if (isApart) return [doubt!];
  return [
    ...(doubt === null ? [] : [doubt]),
    ...warningIf("cluster-port-closed", agent.port.lastError),
    ...warningIf("cluster-record-failed", agent.refusal),
    ...warningIf("manager-not-serving", manager?.isBehind ? BEHIND : null),
    ...warningIf("manager-not-serving", shared?.lastError && `this manager doesn't serve the cluster: ${shared.lastError}`),
    ...(shared?.advice ? [shared.advice] : []),
    ...warningIf("ca-rotation-waiting", agent.isManager ? replacementInProgress(replica) : null),
    ...warningIf("manager-unreachable", whyCutOff(agent)),
    ...unreadableRows(replica),
  ];
}
