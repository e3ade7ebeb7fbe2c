// Applies stored endpoints to a sandbox's namespace and withdraws them: interfaces, addresses, routes, announcements and kernel settings.
import type { InterfaceConfig } from "../../netns/namespaces.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { DEFAULT_BRIDGE } from "../../records/roles.ts";
import { interfaceSysctls } from "../checks/endpoint-request.ts";
import { hasResolver, sysctlsRefused } from "../checks/sandbox-settings.ts";
import type { EndpointView } from "../plan/endpoints.ts";
import { type RouteChanges, routeChanges, type SandboxInterface, sandboxInterfaces } from "../plan/interfaces.ts";
import { attempt, throwFirstFailure } from "../state/commit.ts";
import type { ApplyContext } from "../state/context.ts";
import { featureState } from "../state/features.ts";
import { exclusive } from "../state/locks.ts";
import { stackInode } from "../views/sandboxes.ts";
import { settle } from "./settle.ts";

/** Creates and configures the interfaces of `added` endpoints. `others`: the endpoints applied earlier; their routes may change. */
export async function applyEndpoints(
  context: ApplyContext,
  sandbox: SandboxRecord,
  added: readonly EndpointView[],
  others: readonly EndpointView[],
): Promise<void> {
  const ids = added.map(({ endpoint }) => endpoint.id);
  context.records.show([sandbox.id, ...ids]);
  await settle(context, [sandbox.id, ...ids]);
  const before = sandboxInterfaces(others, sandbox);
  const after = sandboxInterfaces([...others, ...added], sandbox);
  const changes = routeChanges(before, after);
  const created = after.filter(({ endpointId }) => added.some(({ endpoint }) => endpoint.id === endpointId));
  throwFirstFailure(await Promise.allSettled(created.map((one) => configureInterface(context, sandbox, one))));
  // Not awaited: the packets leave immediately, but the kernel takes some 10 ms to close the socket that sent them.
  for (const one of created) void announce(context, sandbox, one);
  await addRoutes(context, sandbox, changes.add);
  // Last, so programs that send in the meantime always find a default route.
  if (changes.remove.length > 0) await context.namespaces.deleteRoutes(sandbox.namespacePath, changes.remove);
}

/** Removes the interfaces of `removed` endpoints. `rest`: the remaining endpoints, which take over the default routes. */
export async function withdrawEndpoints(
  context: ApplyContext,
  sandbox: SandboxRecord,
  removed: readonly EndpointView[],
  rest: readonly EndpointView[],
): Promise<void> {
  const ids = removed.map(({ endpoint }) => endpoint.id);
  context.records.hide(ids);
  await settle(context, ids);
  if (rest.length === 0 || stackInode(context, sandbox) === null) return;
  const changes = routeChanges(sandboxInterfaces([...removed, ...rest], sandbox), sandboxInterfaces(rest, sandbox));
  await attempt(context, `moving the default route of sandbox ${sandbox.name}`, () => addRoutes(context, sandbox, changes.add));
}

export async function addRoutes(
  context: Pick<ApplyContext, "namespaces">,
  sandbox: SandboxRecord,
  added: RouteChanges["add"],
): Promise<void> {
  for (const { name, routes } of added) await context.namespaces.configure(sandbox.namespacePath, { name, routes: [...routes] });
}

/** What the kernel has to know about a working interface. */
export const settingsOf = ({ name, addresses, routes }: SandboxInterface): InterfaceConfig => ({
  name,
  up: true,
  addresses: [...addresses],
  ...(routes.length > 0 ? { routes: [...routes] } : {}),
});

export async function configureInterface(
  context: Pick<ApplyContext, "namespaces" | "state">,
  sandbox: SandboxRecord,
  configured: SandboxInterface,
): Promise<void> {
  const { namespaces } = context;
  const { endpointId, name, ipv6 } = configured;
  // In namespaces that Weft creates, IPv6 is off on new interfaces. In others, it may be on or off.
  if (ipv6 || sandbox.stack.kind !== "own") await namespaces.enableIpv6(sandbox.namespacePath, name, ipv6);
  if (configured.isAdvertised) await acceptAdvertisedRoutes(namespaces, sandbox, name);
  // Before the interface is up, because some settings affect what the kernel does at that moment.
  await setSysctls(context, sandbox, name, endpointId);
  await namespaces.configure(sandbox.namespacePath, settingsOf(configured));
}

/** Thread's border routers advertise a route to their /64 (RFC 4191). By default, the kernel only accepts default routes. */
async function acceptAdvertisedRoutes(namespaces: ApplyContext["namespaces"], sandbox: SandboxRecord, name: string): Promise<void> {
  // Kernels without CONFIG_IPV6_ROUTE_INFO lack the setting, and still have addresses and default routes.
  await namespaces.writeSysctls(sandbox.namespacePath, { [`net/ipv6/conf/${name}/accept_ra_rt_info_max_plen`]: "64" }).catch(() => {});
}

async function setSysctls(
  { namespaces, state }: Pick<ApplyContext, "namespaces" | "state">,
  sandbox: SandboxRecord,
  interfaceName: string,
  endpointId: string,
): Promise<void> {
  const values = interfaceSysctls(state.endpoints.get(endpointId)?.driverOptions ?? {}, interfaceName);
  if (Object.keys(values).length === 0) return;
  try {
    await namespaces.writeSysctls(sandbox.namespacePath, values);
  } catch (error) {
    throw sysctlsRefused(`interface ${interfaceName} in sandbox ${sandbox.name}`, error);
  }
}

/**
 * Tells the interface's neighbours which MAC its addresses have, `times` times while the endpoint exists, and resolves after the first
 * time. Otherwise neighbours that remember an address's previous owner can't reach the sandbox for up to a minute.
 */
export async function announce(
  context: Pick<ApplyContext, "features" | "namespaces" | "state" | "log">,
  sandbox: Pick<SandboxRecord, "name" | "namespacePath">,
  announced: SandboxInterface,
  times: number = announced.announcing.times,
): Promise<void> {
  const { endpointId, name, addresses, announcing } = announced;
  if (Math.min(times, announcing.times) === 0 || !context.state.endpoints.has(endpointId)) return;
  try {
    await context.namespaces.announce(sandbox.namespacePath, name, addresses);
  } catch (error) {
    // Not a warning, because the interface may just have been removed.
    context.log("info", "cannot announce the addresses of a sandbox: neighbours with an old ARP entry may need a minute to reach it", {
      sandbox: sandbox.name,
      interface: name,
      error: (error as Error).message,
    });
    return;
  }
  if (times <= 1) return;
  const timers = repetitionsOf(context);
  const timer = setTimeout(() => {
    timers.delete(timer);
    void announce(context, sandbox, announced, times - 1);
  }, announcing.intervalMs);
  timers.add(timer.unref());
}

const repetitionsOf = featureState(() => new Set<NodeJS.Timeout>());

/** Cancels the announcements that are still to come, when the daemon stops. */
export function endAnnouncements(context: Pick<ApplyContext, "features">): void {
  for (const timer of repetitionsOf(context)) clearTimeout(timer);
}

/** Rewrites /etc/hosts of the sandboxes that are linked to `target`, whose endpoint on `bridge` has changed. The caller holds no lock. */
export async function refreshLinkingSandboxes(context: Pick<ApplyContext, "state" | "locks" | "names" | "log">, target: Id): Promise<void> {
  const { state } = context;
  const bridge = state.networkByName(DEFAULT_BRIDGE);
  if (bridge === undefined) return;
  const linking = state.endpointsOfNetwork(bridge.id).filter(({ links }) => links.some((link) => link.target === target));
  for (const { sandboxId } of linking) {
    await context.locks.run([exclusive(`sandbox/${sandboxId}`)], async () => {
      const sandbox = state.sandboxes.get(sandboxId ?? "");
      if (sandbox === undefined || !hasResolver(sandbox)) return;
      await attempt(context, `writing the files of sandbox ${sandbox.name}`, () => context.names.refresh(sandbox));
    });
  }
}

/** Runs after the interfaces were created, because some settings belong to them. */
export async function applySysctls({ namespaces }: Pick<ApplyContext, "namespaces">, sandbox: SandboxRecord): Promise<void> {
  if (Object.keys(sandbox.sysctls).length === 0 || !hasResolver(sandbox)) return;
  try {
    await namespaces.writeSysctls(sandbox.namespacePath, sandbox.sysctls);
  } catch (error) {
    throw sysctlsRefused(`sandbox ${sandbox.name}`, error);
  }
}
