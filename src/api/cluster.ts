// ClusterService over the cluster of this host.

import { invalidArgument } from "../base/errors.ts";
import { render } from "../base/phrase.ts";
import type { ClusterAdmin, ClusterAuthority, ClusterStatus, NodeView, TokenRequest } from "../cluster/admin.ts";
import { admittedTo, mayDeploy } from "../cluster/deploy.ts";
import { findNode } from "../cluster/find-node.ts";
import { formerManagerWarning } from "../cluster/former-keys.ts";
import { type HostPath, tcpReason } from "../cluster/host-path.ts";
import { holderOf, tunnelAddresses } from "../cluster/node-places.ts";
import type { Availability, NodeRole, NodeRow, TokenRow } from "../cluster/rows.ts";
import { isStationary } from "../cluster/sites.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { DoorAdmin } from "../doors/doors.ts";
import { roamingAddress } from "../net/roaming-address.ts";
import { DOOR_PORTS_LABEL } from "../records/doors.ts";
import type { Replacement } from "../theft/replacement.ts";
import { hasFounded, hasJoined } from "./cluster-repeats.ts";
import type { ClusterAuthorityResponse } from "./generated/weft/v1/ClusterAuthorityResponse.ts";
import type { ClusterNode } from "./generated/weft/v1/ClusterNode.ts";
import type { ClusterStatusResponse } from "./generated/weft/v1/ClusterStatusResponse.ts";
import type { CreateTokenRequest__Output } from "./generated/weft/v1/CreateTokenRequest.ts";
import type { JoinToken } from "./generated/weft/v1/JoinToken.ts";
import type { NodeDrain } from "./generated/weft/v1/NodeDrain.ts";
import type { NodeWay } from "./generated/weft/v1/NodeWay.ts";
import { filtered, hasLabel, type Matchers, matching } from "./lists.ts";
import type { AllHandlers } from "./server.ts";

const ROLES: readonly NodeRole[] = ["worker", "manager"];
const AVAILABILITIES: readonly Availability[] = ["active", "pause", "drain"];
const DAY_S = 86_400;
/** JavaScript has no later dates, and nobody needs them. */
const TTL_MAX_S = 36_500 * DAY_S;
/** uses_left is an int32. */
const USES_MAX = 2 ** 31 - 1;

/** Returns the value if it is one of `values`. `what` is for the error. */
function oneOf<T extends string>(what: string, values: readonly T[], value: string): T {
  const found = values.find((one) => one === value);
  if (found === undefined) throw invalidArgument(`invalid ${what} "${value}": use ${values.join(", ").replace(/, (\w+)$/, " or $1")}`);
  return found;
}

const labelled =
  (value: string) =>
  ({ node }: NodeView): boolean =>
    hasLabel(node.labels, value);

const MATCHERS: Matchers<NodeView> = {
  id:
    (value) =>
    ({ node }) =>
      value !== "" && node.id.startsWith(value),
  name: (value) => matching(value, ({ node }) => node.name),
  role(value) {
    const role = oneOf("role", ROLES, value);
    return ({ node }) => node.role === role;
  },
  state:
    (value) =>
    ({ state }) =>
      state === value,
  label: labelled,
  // Docker's name.
  "node.label": labelled,
};

const US_PER_MS = 1000;

const drainMessage = (drain: NodeRow["drain"]): NodeDrain =>
  drain === undefined ? { state: "pending" } : { ...drain, services: [...drain.services] };

/** 0 means unknown. */
const microseconds = (ms: number | null): number => (ms === null ? 0 : Math.max(1, Math.round(ms * US_PER_MS)));

export const pathMessage = (path: HostPath): NodeWay => ({
  kind: path.kind,
  by: path.kind === "relayed" ? path.by : "",
  reason: path.kind === "direct" ? tcpReason(path) : path.reason,
  roundTripUs: path.kind === "none" ? 0 : microseconds(path.roundTripMs),
  overTcp: path.kind !== "none" && path.overTcp === true,
});

const nodeMessage = ({
  node,
  state,
  stateSince,
  roundTripMs,
  path,
  scope,
  isElsewhere = false,
  isSelf,
  serves,
  endpoints,
  warnings,
}: NodeView): ClusterNode => ({
  id: node.id,
  name: node.name,
  role: node.role,
  availability: node.availability,
  labels: { ...node.labels },
  addresses: [...node.addresses],
  clusterPort: node.clusterPort,
  vxlanPort: node.vxlanPort,
  version: node.version,
  joinedAt: node.joinedAt,
  state,
  stateSince,
  roundTripUs: microseconds(roundTripMs),
  self: isSelf,
  serves,
  endpoints,
  warnings: warnings.map(({ phrase }) => render(phrase)),
  drain: node.availability === "drain" ? drainMessage(node.drain) : null,
  roaming: !isStationary(node),
  way: path === null ? null : { ...pathMessage(path), scope: (path.kind === "direct" && scope) || "" },
  publicAddress: node.public ?? null,
  elsewhere: isElsewhere,
  relays: node.relays ?? false,
  deploy: mayDeploy(node) ? "on" : "off",
  admitted: admittedTo(node),
  shortLived: node.isShortLived ?? false,
  mayBeAbsent: node.mayBeAbsent ?? false,
});

export const clusterStatusMessage = (status: ClusterStatus): ClusterStatusResponse => ({
  ...status,
  revision: String(status.revision),
  warnings: status.warnings.map(({ phrase }) => render(phrase)),
  notes: status.notes.map(({ phrase }) => render(phrase)),
  managerAddresses: [...status.managerAddresses],
});

const authorityMessage = ({ waiting, former, ...authority }: ClusterAuthority): ClusterAuthorityResponse => ({
  ...{ ...authority, former: [...former] },
  waiting: waiting.map(({ node, state, remedy }) => ({ node: node.id, name: node.name, state, remedy })),
});

const tokenMessage = ({ id, role, createdAt, expiresAt, usesLeft, deploy }: TokenRow): JoinToken => ({
  ...{ id, role, createdAt },
  expiresAt: expiresAt ?? "",
  usesLeft: usesLeft ?? -1,
  deploy: deploy ?? role === "manager",
});

function tokenRequest({ role, ttlS, uses, deploy }: CreateTokenRequest__Output): TokenRequest {
  const seconds = Number(ttlS);
  if (seconds < -1 || seconds > TTL_MAX_S) {
    throw invalidArgument(`invalid ttl_s ${ttlS}: use at most ${TTL_MAX_S} seconds, 0 for a day, or -1 for a token that never expires`);
  }
  if (uses > USES_MAX) throw invalidArgument(`invalid uses ${uses}: use at most ${USES_MAX}, or 0 for no limit`);
  return {
    role: oneOf("role", ROLES, role || "worker"),
    ttlS: seconds === -1 ? null : seconds || DAY_S,
    uses: uses || null,
    ...(deploy && role !== "manager" && { deploy }),
  };
}

/** The names of the cluster's other hosts, by the addresses that overlays use for them. */
export function otherHosts(cluster: ClusterAdmin): ReadonlyMap<string, string> {
  if (cluster.status().state === "alone") return new Map();
  const nodes = cluster.nodes();
  const [self, others] = [nodes.find(({ isSelf }) => isSelf)?.node, nodes.filter(({ isSelf }) => !isSelf)];
  const away = new Set(others.filter(({ state }) => state === "down").map(({ node }) => node));
  const holders = new Map<string, NodeRow>();
  for (const { node } of others) {
    // Hosts without a common family use the placeholder address derived from its number.
    for (const address of [...tunnelAddresses(node, self), roamingAddress(node.number, 4), roamingAddress(node.number, 6)])
      holders.set(
        address,
        holderOf(holders.get(address) ?? node, node, (one) => away.has(one)),
      );
  }
  return new Map(Array.from(holders, ([address, { name }]) => [address, name]));
}

/** The default route may go through a NAT behind which all hosts have the same address, as with virtual machines. */
const choiceAdvice = (chosen: readonly string[], others: readonly string[]): string[] =>
  others.length === 0
    ? []
    : [
        `other hosts must be able to reach this one at ${chosen.join(" and ")}. If they reach it at ${others.join(" or ")} instead, set underlayAddresses to that address, and restart the daemon`,
      ];

/** The methods behind `weft node`. */
function hostHandlers(
  cluster: ClusterAdmin,
  doors: Pick<DoorAdmin, "warningsAboutHost">,
): Pick<AllHandlers["cluster"], "ListNodes" | "InspectNode" | "UpdateNode" | "RemoveNode"> {
  const find = (reference: string): NodeView => findNode(cluster.nodes(), reference);
  return {
    async ListNodes({ filters }) {
      return { nodes: filtered(await cluster.countedNodes(), filters, MATCHERS).map(nodeMessage) };
    },
    async InspectNode({ node }) {
      return { node: nodeMessage(findNode(await cluster.countedNodes(), node, "show")) };
    },
    async UpdateNode({ node, role, availability, labelsAdd, labelsRemove, deploy }) {
      const doorPorts = labelsAdd[DOOR_PORTS_LABEL];
      if (doorPorts !== undefined) oneOf(DOOR_PORTS_LABEL, ["on", "off"], doorPorts);
      const update = {
        ...(role === "" ? {} : { role: oneOf("role", ROLES, role) }),
        ...(availability === "" ? {} : { availability: oneOf("availability", AVAILABILITIES, availability) }),
        ...(deploy === "" ? {} : { deploy: oneOf("deploy", ["on", "off"], deploy) === "on" }),
        ...{ labelsAdd, labelsRemove },
      };
      const before = find(node).node;
      const changed = await cluster.updateNode(before.id, update);
      const clusterWarnings = [...changed.ofCluster, ...doors.warningsAboutHost(before, changed.node.node)];
      return { node: nodeMessage(changed.node), warnings: [...changed.warnings, ...clusterWarnings], clusterWarnings };
    },
    async RemoveNode({ node, force }) {
      const removed = await cluster.removeNode(find(node).node.id, force);
      const ofManager = removed.node.role === "manager" ? [formerManagerWarning(removed.node)] : [];
      return { node: nodeMessage(removed), warnings: [...ofManager, ...doors.warningsAboutHost(removed.node, null)] };
    },
  };
}

export function clusterHandlers(
  cluster: ClusterAdmin,
  doors: Pick<DoorAdmin, "warningsAboutHost" | "aroundJoin">,
  ofHost: () => readonly Diagnostic[],
  replacement: Pick<Replacement, "run">,
): AllHandlers["cluster"] {
  const status = (): ClusterStatusResponse => clusterStatusMessage(cluster.status());
  return {
    async Init({ advertiseAddress, advertiseEspPort, store, ifMissing }) {
      const request = { advertiseAddress, advertiseEspPort, ...(store === null ? {} : { store }) };
      const existed = ifMissing && (await hasFounded(cluster, request));
      const usual = { role: "worker", ttlS: DAY_S, uses: null } as const;
      const token = existed ? (await cluster.createToken(usual)).token : await cluster.init(request);
      const forServers = await cluster.createToken({ ...usual, deploy: true });
      const founded = status();
      const advice = advertiseAddress === "" && !existed ? choiceAdvice(founded.managerAddresses ?? [], cluster.otherAddresses()) : [];
      const warnings = [...(founded.warnings ?? []), ...advice];
      return { status: { ...founded, warnings }, token, deployToken: forServers.token, existed };
    },
    async Join({ token, managers, roaming: isRoaming, ifMissing, ...advertising }) {
      if (managers.length === 0) throw invalidArgument("no manager address: specify at least one, such as 192.0.2.1:7946");
      const request = { token: token.trim(), managers, isRoaming, ...advertising };
      const existed = ifMissing && hasJoined(cluster, request);
      const notes: string[] = [];
      const join = async (): Promise<readonly string[]> => {
        const remarks = await cluster.join(request);
        notes.push(...remarks.notes);
        return remarks.warnings;
      };
      const warnings = existed ? [] : await doors.aroundJoin(join);
      await cluster.readFirewall?.();
      const now = cluster.status();
      // A join names the firewall itself, with the ports of networks that this host doesn't use yet.
      const joined = clusterStatusMessage({
        ...now,
        warnings: now.warnings.filter(({ code }) => existed || code !== "firewall-blocks-cluster"),
      });
      const ofProjects = ofHost().flatMap(({ code, phrase }) =>
        ["project-waiting", "project-not-joined"].includes(code) ? render(phrase) : [],
      );
      return { status: { ...joined, warnings: [...(joined.warnings ?? []), ...warnings, ...ofProjects] }, notes, existed };
    },
    async Leave({ force }) {
      return { warnings: [...(await cluster.leave(force))] };
    },
    async Recover({ force }) {
      const replaced = cluster.hasOriginal;
      const warnings = await cluster.recover(force);
      return { status: status(), warnings: [...warnings], replaced };
    },
    async StoreStatus() {
      const { etcd, members, revision, ...store } = await cluster.storeStatus();
      return {
        ...{ ...store, kind: etcd === null ? "file" : "etcd", prefix: etcd?.prefix ?? "", revision: String(revision) },
        etcd: etcd === null ? null : { ...etcd, endpoints: [...etcd.endpoints] },
        members: members.map(({ dbBytes, isLeader, ...member }) => ({ ...member, dbSize: String(dbBytes), leader: isLeader })),
      };
    },
    async MoveStore({ etcd }) {
      const warnings = await cluster.moveStore(etcd);
      return { status: status(), warnings: [...warnings] };
    },
    async BackupStore() {
      const { document, warnings } = await cluster.backup();
      return { document, warnings: [...warnings] };
    },
    async RestoreStore(request) {
      const { networks, services, warnings } = await cluster.restore(request);
      return { status: status(), networks: [...networks], services: [...services], warnings: [...warnings] };
    },
    async Status() {
      await cluster.readFirewall?.();
      return status();
    },
    async TestPorts({ node, encrypted, lengths }) {
      if (node !== "") return { lengths: [...((await cluster.testLengths?.(node, encrypted, lengths)) ?? [])] };
      await cluster.testPorts();
      return { lengths: [] };
    },
    async Authority() {
      return authorityMessage(cluster.authority());
    },
    async ReplaceAuthority() {
      const warnings = await cluster.replaceAuthority();
      return { authority: authorityMessage(cluster.authority()), warnings: [...warnings] };
    },
    async *ReplaceSecrets(_, { signal }) {
      for await (const { beganAt, isFinished, steps, tasks } of replacement.run(signal)) {
        yield {
          beganAt,
          finished: isFinished,
          steps: steps.map((step) => ({ ...step, details: [...step.details] })),
          tasks: tasks.map((task) => ({ ...task, subjects: [...task.subjects] })),
        };
      }
    },
    async CreateToken(request) {
      const { token, row } = await cluster.createToken(tokenRequest(request));
      return { token, info: tokenMessage(row), managerAddresses: [...cluster.status().managerAddresses] };
    },
    async ListTokens() {
      return { tokens: (await cluster.tokens()).map(tokenMessage) };
    },
    async RemoveToken({ token }) {
      return { info: tokenMessage(await cluster.removeToken(token)) };
    },
    ...hostHandlers(cluster, doors),
  };
}
