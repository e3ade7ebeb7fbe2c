// Other programs' firewalls may drop what the host forwards for a network, as ufw does. Users who create the network, or a sandbox on it,
// get a warning.
import { isAtLoopback } from "../../records/doors.ts";
import type { NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { entranceTargets } from "../plan/entrance.ts";
import type { ViewContext } from "../state/context.ts";

/** Returns what the host's other firewalls block on these networks, each with the commands that allow it. */
export function firewallWarnings({ drivers, nat }: Pick<ViewContext, "drivers" | "nat">, networks: readonly NetworkRecord[]): string[] {
  const warnings = nat?.warnings ?? [];
  if (warnings.length === 0) return [];
  const names = networks.flatMap((network) =>
    drivers
      .get(network.driver)
      .hostInterfaces(network)
      .map(({ name }) => name),
  );
  const ofPorts = (nat?.closedPorts ?? []).filter(({ interfaceName }) => names.includes(interfaceName)).map(({ warning }) => warning);
  // The commands for whole networks name the interfaces.
  return warnings.filter((text) => ofPorts.includes(text) || text.split(/[^\w.-]+|--add-interface=/).some((word) => names.includes(word)));
}

/** The warning about a firewall on this host that keeps clients from the service's TCP ports. Null: there is none. */
export function firewallBefore(context: Pick<ViewContext, "drivers" | "nat" | "state">, service: ServiceRecord): string | null {
  const [target] = entranceTargets(context, service);
  const ports = service.ports.filter((port) => !isAtLoopback(port)).map(({ hostPort }) => hostPort);
  if (ports.length === 0) return null;
  return (target && context.nat?.whyBlocked?.(target.interfaceName, ports)) ?? null;
}
