// Other programs' firewalls may drop what the host forwards for a network, as ufw does. Users who create the network, or a sandbox on it,
// get a warning.
import { render } from "../../base/phrase.ts";
import { type Diagnostic, diagnostic } from "../../diagnostics/diagnostic.ts";
import type { Blocked } from "../../nat/types.ts";
import { isAtLoopback } from "../../records/doors.ts";
import type { NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { doorServices } from "../plan/door-ports.ts";
import { entranceTargets } from "../plan/service-ports.ts";
import type { ViewContext } from "../state/context.ts";

type Firewalled = Pick<ViewContext, "drivers" | "nat" | "state">;

/** Returns what the host's other firewalls block on these networks, each with the commands that allow it. */
export function firewallWarnings(context: Firewalled, networks: readonly NetworkRecord[]): Diagnostic[] {
  const { drivers, nat } = context;
  const blocked = (nat?.blocked ?? []).filter((one) => !one.isQuiet && http3DoorOf(context, one) === undefined);
  if (blocked.length === 0) return [];
  const names = networks.flatMap((network) =>
    drivers
      .get(network.driver)
      .hostInterfaces(network)
      .map(({ name }) => name),
  );
  return blocked.filter(({ interfaceNames }) => interfaceNames.some((name) => names.includes(name))).map(({ warning }) => warning);
}

/** Returns the front door whose port for HTTP/3 is blocked. Undefined: it is another port, such as a VPN's with the same number. */
function http3DoorOf(context: Firewalled, { port, interfaceNames }: Blocked): ServiceRecord | undefined {
  if (port?.protocol !== "udp") return undefined;
  return doorServices(context).find(
    (door) =>
      door.ports.some(({ protocol, hostPort }) => protocol === "udp" && hostPort === port.hostPort) &&
      entranceTargets(context, door).some(({ interfaceName }) => interfaceNames.includes(interfaceName)),
  );
}

/** Returns the warnings about the host's NAT and firewalls, except for those that `http3Notes` replaces. */
export function natWarnings(context: Firewalled): Diagnostic[] {
  const { blocked = [], warnings = [] } = context.nat ?? {};
  const ofHttp3 = blocked.filter((one) => http3DoorOf(context, one) !== undefined).map(({ warning }) => warning);
  return warnings.filter((one) => !ofHttp3.includes(one));
}

/** Browsers use TCP if HTTP/3 fails. If that port is closed too, sites don't work, and its error says enough. */
export function http3Notes(context: Firewalled): Diagnostic[] {
  return (context.nat?.blocked ?? []).flatMap((one) => {
    const door = one.isQuiet ? undefined : http3DoorOf(context, one);
    if (door === undefined || blockedBefore(context, door).some(({ port }) => !port || port.hostPort === one.port!.hostPort)) return [];
    return diagnostic("door-http3-closed")`sites work, but without HTTP/3, because ${one.warning.phrase}`;
  });
}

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
