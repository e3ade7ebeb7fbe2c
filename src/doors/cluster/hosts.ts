// Which hosts run a door, and which one is the issuer. A host outside a cluster is its own door and issuer.
import { networkInterfaces } from "node:os";
import { documentPath } from "../../base/paths.ts";
import { someOf } from "../../base/text.ts";
import type { NodeView } from "../../cluster/admin.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { isSameSite } from "../../cluster/sites.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { mayBeDoor } from "../../records/doors.ts";
import type { KnownHost } from "../certificates/reach.ts";
import { isUsable, NEEDED } from "../process/caddy.ts";
import { reportOf } from "./host-reports.ts";

export interface DoorHostView extends KnownHost {
  readonly isSelf: boolean;
  readonly isManager: boolean;
  readonly mayBeDoor: boolean;
  /** Set if it has a door of its own that answers the challenges of the cluster's names. */
  readonly hasOwnDoor?: boolean;
  /** The version of its Caddy. Undefined: it has none. */
  readonly caddy: string | undefined;
  /** Why installing one wouldn't help, such as a wrong `door.caddy`. Only known of this host. */
  readonly caddyError?: Diagnostic | undefined;
}

/** The hosts in the order in which they joined. `caddy`: this host's, which its row may not have yet. */
export function clusterHosts(nodes: readonly NodeView[], caddy: string | undefined): DoorHostView[] {
  const self = nodes.find(({ isSelf }) => isSelf)?.node;
  const isNear = (node: NodeRow): boolean =>
    self !== undefined && (node.public?.address === self.public?.address || isSameSite(self, node));
  return nodes
    .toSorted((a, b) => a.node.number - b.node.number)
    .map(({ node, state, isSelf }) => ({
      ...{ name: node.name, addresses: node.addresses, isSelf, isDown: !isSelf && (state === "down" || state === "unreachable") },
      isManager: node.role === "manager",
      mayBeDoor: mayBeDoor(node),
      hasOwnDoor: reportOf(node).hasOwnDoor === true,
      caddy: isSelf ? caddy : node.caddy,
      ...(node.public && { public: { address: node.public.address, name: node.public.name, isNear: isNear(node) } }),
    }));
}

export const loneHost = (name: string, caddy: string | undefined): DoorHostView => ({
  name,
  caddy,
  isSelf: true,
  isDown: false,
  isManager: true,
  mayBeDoor: true,
  /** Only read for messages, because listing the interfaces takes long if there are many. */
  get addresses() {
    const all = Object.entries(networkInterfaces()).filter(([link]) => !/^(weft|wf|br-|docker|veth)/.test(link));
    return all.flatMap(([, infos = []]) => infos.filter(({ internal, scopeid }) => !internal && !scopeid).map(({ address }) => address));
  },
});

const hasCaddy = ({ caddy }: DoorHostView): boolean => isUsable(caddy);

export const issuerOf = (hosts: readonly DoorHostView[]): DoorHostView | undefined =>
  hosts.find((host) => host.isManager && !host.isDown && hasCaddy(host));

/** The manager that creates and removes the service `door`. It needs no Caddy for that. */
export const serviceManagerOf = (hosts: readonly DoorHostView[]): DoorHostView | undefined =>
  hosts.find(({ isManager, isDown }) => isManager && !isDown);

/** Why these hosts can't serve domains; null if they can. */
export function lackOfCaddy(hosts: readonly DoorHostView[]): Diagnostic | null {
  if (!hosts.some((host) => host.isManager && hasCaddy(host))) return installCaddy(hosts, (host) => host.isManager);
  if (hosts.some((host) => host.mayBeDoor && hasCaddy(host))) return null;
  const allow = command(`weft node update --door on ${hosts.find(hasCaddy)!.name}`);
  return diagnostic("caddy-missing")`no host with Caddy is allowed to run a front door: ${remedy`run ${allow}`}`;
}

/** Says that one of the hosts that `isMeant` selects needs Caddy, and what they have. */
export function installCaddy(hosts: readonly DoorHostView[], isMeant: (host: DoorHostView) => boolean): Diagnostic {
  const meant = hosts.filter(isMeant);
  const failure = meant.find(({ caddyError }) => caddyError !== undefined)?.caddyError;
  if (failure !== undefined) return failure;
  const where = meant.length === 1 ? (meant[0]!.isSelf ? "this host" : `host ${meant[0]!.name}`) : "a manager";
  const old = meant.flatMap(({ name, caddy }) => (caddy === undefined ? [] : `${meant.length === 1 ? "it" : name} has version ${caddy}`));
  const found = old.length === 0 ? "" : `, but ${someOf(old)}, which would drop all WebSocket connections whenever a domain is added`;
  const advice = remedy`install it as in ${documentPath("domains.md")} (package weft-caddy)`;
  return diagnostic("caddy-missing")`domains need ${NEEDED} on ${where}${found}: ${advice}`;
}
