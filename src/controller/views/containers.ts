// Containers of container engines: what their engines do for them instead of Weft, and the host's routes to them.
import { forbidden } from "../../base/errors.ts";
import { parseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { RoutingInfo } from "../../netns/namespaces.ts";
import type { Engine, Id, SandboxRecord } from "../../records/records.ts";
import { EGRESS_NETWORK, isEgress } from "../../records/roles.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import type { ViewContext } from "../state/context.ts";
import type { SandboxView } from "../types.ts";
import { findSandbox, viewSandbox } from "./sandboxes.ts";

export type EngineTask = "remove" | "stop" | "rename" | "connect" | "disconnect" | "publish";

const REMEDIES: Readonly<Partial<Record<Engine, Readonly<Record<EngineTask, (name: string) => string>>>>> = {
  docker: {
    remove: (name) => `remove it with \`docker rm -f ${name}\``,
    stop: (name) => `stop it with \`docker stop ${name}\``,
    rename: (name) => `rename it with \`docker rename ${name} NAME\``,
    connect: (name) => `connect it to another network with \`docker network connect NETWORK ${name}\``,
    disconnect: (name) => `disconnect it with \`docker network disconnect NETWORK ${name}\``,
    publish: () => "publish its ports with -p in `docker run`",
  },
};

/**
 * Throws FORBIDDEN if the sandbox is a container and its engine has to do this. The remains of an ended container may be removed. Engines
 * that use CNI request the same operations through these calls, and are allowed to.
 */
export function refuseContainer(context: ViewContext, reference: string, task: EngineTask): void {
  const { id, name, engine } = findSandbox(context, reference, task === "remove" ? "remove" : "change");
  const remedies = engine && REMEDIES[engine];
  if (remedies === undefined || (task === "remove" && hasContainerEnded(context, id))) return;
  throw forbidden(`sandbox ${name} is a ${engine} container: ${remedies[task](name)}`);
}

const recordIn = ({ state, pending }: ViewContext, engine: Engine, path: string): SandboxRecord | undefined =>
  [...state.sandboxes.values()].find((one) => one.namespacePath === path && one.engine === engine && !pending.has(one.id));

/** The engine's container whose namespace has this path. */
export function containerInNamespace(context: ViewContext, engine: Engine, path: string): SandboxView | undefined {
  const found = recordIn(context, engine, path);
  return found && viewSandbox(context, found);
}

/** Whether that container's interface on the network is still on the host. Null: it has none. */
export function interfaceState(context: ViewContext, engine: Engine, path: string, network: Id): "moving" | "attached" | null {
  const endpoints = context.state.endpointsOfSandbox(recordIn(context, engine, path)?.id ?? "");
  const own = endpoints.find(({ id, networkId }) => networkId === network && !context.pending.has(id));
  return own === undefined ? null : own.guest?.isMoved === false ? "moving" : "attached";
}

/** Reports whether an engine is about to move an interface into a container. */
export function isContainerStarting({ state, clock }: Pick<ViewContext, "state" | "clock">): boolean {
  const isNew = (id: Id | null): boolean =>
    Date.parse(clock.nowIso()) - Date.parse(state.sandboxes.get(id ?? "")?.createdAt ?? "") < START_MS;
  return [...state.endpoints.values()].some(({ guest, sandboxId }) => guest?.isMoved === false && isNew(sandboxId));
}

/** How long an engine can take from its request for an interface until the container's namespace exists. */
const START_MS = 60_000;

/** Reports whether the container has ended, so that its sandbox can be removed, even though its engine hasn't reported that. */
export function hasContainerEnded({ state, namespaces, clock }: Pick<ViewContext, "state" | "namespaces" | "clock">, id: Id): boolean {
  const sandbox = state.sandboxes.get(id);
  if (sandbox === undefined) return true;
  if (namespaces.inode(sandbox.namespacePath) !== null) return false;
  const isNew = Date.parse(clock.nowIso()) - Date.parse(sandbox.createdAt) < START_MS;
  return !(isNew && state.endpointsOfSandbox(id).some(({ guest }) => guest?.isMoved === false));
}

/** The engine's sandbox with this name, if it has no namespace: its container has ended, or is still starting. */
export function withoutNamespace(
  { state, namespaces }: Pick<ViewContext, "state" | "namespaces">,
  engine: Engine,
  name: string,
): SandboxRecord | undefined {
  const sandbox = state.sandboxByName(name);
  return sandbox?.engine === engine && namespaces.inode(sandbox.namespacePath) === null ? sandbox : undefined;
}

export interface HostRoute {
  readonly destination: string;
  readonly gateway: string;
}

/** Returns those of the host's routes that were created here: to single addresses, through the egress network. */
export function containerRoutes(
  { state }: Pick<ViewContext, "state">,
  routes: readonly Pick<RoutingInfo["routes"][number], "destination" | "gateway" | "own">[],
): HostRoute[] {
  const subnets = state.networkByName(EGRESS_NETWORK)?.ipam.map(({ subnet }) => parsePrefix(subnet)) ?? [];
  if (subnets.length === 0) return [];
  return routes.flatMap(({ destination, gateway, own }) => {
    if (!own || gateway === null || !destination.endsWith(isIpv6(destination) ? "/128" : "/32")) return [];
    return subnets.some((subnet) => containsAddress(subnet, parseAddress(gateway))) ? { destination, gateway } : [];
  });
}

/** Routes to a container's addresses on networks without a gateway, if its egress is through another network. */
export function routesTo(context: Pick<ViewContext, "state" | "drivers">, id: Id): HostRoute[] {
  const endpoints = viewEndpoints(context, { id });
  const egress = endpoints.find(({ network }) => isEgress(network));
  if (egress === undefined) return [];
  const gateways = [egress.endpoint.ipv4, egress.endpoint.ipv6].flatMap((one) => (one === null ? [] : bareAddress(one)));
  const addresses = endpoints.filter((one) => one !== egress).flatMap(({ endpoint }) => [endpoint.ipv4, endpoint.ipv6]);
  return addresses.flatMap((address) => {
    const gateway = address === null ? undefined : gateways.find((one) => isIpv6(one) === isIpv6(address));
    return gateway === undefined ? [] : { destination: `${bareAddress(address!)}/${isIpv6(gateway) ? 128 : 32}`, gateway };
  });
}
