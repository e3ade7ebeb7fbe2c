// Other programs' firewalls may drop what the host forwards for a network, as ufw does. Users who create the network, or a sandbox on it,
// get a warning.
import { render } from "../../base/phrase.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import type { Blocked } from "../../nat/types.ts";
import { isAtLoopback } from "../../records/doors.ts";
import type { NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { entranceTargets } from "../plan/service-ports.ts";
import type { ViewContext } from "../state/context.ts";

/** Returns what the host's other firewalls block on these networks, each with the commands that allow it. */
export function firewallWarnings({ drivers, nat }: Pick<ViewContext, "drivers" | "nat">, networks: readonly NetworkRecord[]): Diagnostic[] {
  const blocked = (nat?.blocked ?? []).filter(({ isQuiet }) => !isQuiet);
  if (blocked.length === 0) return [];
  const names = networks.flatMap((network) =>
    drivers
      .get(network.driver)
      .hostInterfaces(network)
      .map(({ name }) => name),
  );
  return blocked.filter(({ interfaceNames }) => interfaceNames.some((name) => names.includes(name))).map(({ warning }) => warning);
}

type Firewalled = Pick<ViewContext, "drivers" | "nat" | "state">;

/** What keeps clients from the service's TCP ports on this host: a rule for its whole network, or those for single ports. */
export function blockedBefore(context: Firewalled, service: ServiceRecord): Blocked[] {
  const [target] = entranceTargets(context, service);
  const ports = service.ports.filter((port) => !isAtLoopback(port)).map(({ hostPort }) => hostPort);
  if (ports.length === 0 || target === undefined) return [];
  const blocked = (context.nat?.blocked ?? []).filter(({ interfaceNames }) => interfaceNames.includes(target.interfaceName));
  const ofNetwork = blocked.find(({ port }) => port === undefined);
  return ofNetwork ? [ofNetwork] : blocked.filter(({ port }) => port?.protocol === "tcp" && ports.includes(port.hostPort));
}

/** The same as a text, which other hosts get too. Null: there is no such firewall. */
export const firewallBefore = (context: Firewalled, service: ServiceRecord): string | null =>
  blockedBefore(context, service)
    .map(({ warning }) => render(warning.phrase))
    .join("; ") || null;
