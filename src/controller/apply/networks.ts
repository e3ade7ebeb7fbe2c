// Applies a stored network to this host: its part of the data path, the host's own interfaces on it, and the host's rules.
import type { WeftError } from "../../base/errors.ts";
import { isIpv6 } from "../../net/text.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { brokenWarning, networkBroken } from "../plan/broken-interfaces.ts";
import { hidesSubnet } from "../plan/host-conflicts.ts";
import { ownNode } from "../plan/networks.ts";
import { translationOf } from "../plan/publications.ts";
import { attempt, throwFirstFailure } from "../state/commit.ts";
import type { ApplyContext } from "../state/context.ts";
import { enableHostAccess, requireRules } from "./host-rules.ts";
import { settle } from "./settle.ts";

/** Configures the network's interface as soon as it is open, while the engine's tables and the host's rules are still being written. */
export async function applyNetwork(context: ApplyContext, network: NetworkRecord): Promise<void> {
  let configured: Promise<PromiseSettledResult<void>[]> = Promise.resolve([]);
  const opened = (): void => {
    configured = Promise.allSettled([configureHostInterfaces(context, network)]);
  };
  context.records.show([network.id]);
  const [declared] = await Promise.allSettled([settle(context, [network.id], { opened })]);
  throwFirstFailure([declared, ...(await configured)]);
  if (translationOf(context, network) !== undefined) await requireRules(context);
}

/** `configureHostInterfaces` where no command waits for the result, so a failure is also shown in `weft status`. */
export async function configureOrWarn(context: ApplyContext, network: NetworkRecord): Promise<void> {
  try {
    await configureHostInterfaces(context, network);
    context.warnings.delete(brokenWarning(network.id));
  } catch (error) {
    context.warnings.set(brokenWarning(network.id), networkBroken(network.name, error as Error));
    throw error;
  }
}

/** Configures the interfaces that the host has on the network, and lets the host's programs reach published ports through them. */
export async function configureHostInterfaces(
  context: Pick<
    ApplyContext,
    "cluster" | "drivers" | "grandfathering" | "keys" | "log" | "namespaces" | "nat" | "ranges" | "state" | "underlay"
  >,
  network: NetworkRecord,
): Promise<void> {
  // The subnets of the cluster's networks were chosen elsewhere. `auditOverlaps` warns about conflicts.
  if (network.cluster && (await hidesSubnet(context, network))) return;
  const driver = context.drivers.get(network.driver);
  const missing = ownNode(context, network) === undefined ? driver.transit?.(network).interfaceName : undefined;
  for (const { withoutIpv6, ...config } of driver.hostInterfaces(network)) {
    if (config.name === missing) continue;
    if (withoutIpv6) await context.namespaces.enableIpv6(null, config.name, false);
    await context.namespaces.configure(null, config).catch(async (error: WeftError) => {
      if (error.code !== "PERMISSION_DENIED" || !config.addresses?.some(isIpv6)) throw error;
      // The host disables IPv6 on new interfaces. Like Docker, Weft enables it on its own.
      await context.namespaces.enableIpv6(null, config.name, true);
      await context.namespaces.configure(null, config);
    });
  }
  if (driver.transit !== undefined) await attempt(context, "setting the routes to other hosts' ranges", () => context.ranges.apply());
  // Last, because the kernel refuses IPv6 routes through an interface that is down.
  await enableHostAccess(context, network);
}
