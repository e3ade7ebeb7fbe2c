// Tells users which clients a published port admits because of a domain's restrictions (plan/port-restrictions.ts).

import type { Said } from "../../base/phrase.ts";
import { command, type Diagnostic, diagnostic, label, option, remedy } from "../../diagnostics/diagnostic.ts";
import { admits } from "../../nat/gates.ts";
import { LAN } from "../../net/access.ts";
import { formatRange } from "../../net/port-spec.ts";
import { ANYWHERE, isIpv6 } from "../../net/text.ts";
import { isMadeByLabels, PUBLISH } from "../../projects/labels.ts";
import { isAtLoopback } from "../../records/doors.ts";
import { NO_PORT } from "../../records/published-ports.ts";
import type { PublishedPort, SandboxRecord } from "../../records/records.ts";
import { lentPorts } from "../plan/lent-ports.ts";
import {
  admittedSubnets,
  concerns,
  isRestrictable,
  isSandbox,
  keepsOpenPorts,
  type PortOwner,
  type PortRestriction,
  portRestrictions,
} from "../plan/port-restrictions.ts";
import { portPlaces } from "../plan/publications.ts";
import { entrancePlaces } from "../plan/service-ports.ts";
import type { ViewContext } from "../state/context.ts";
import type { ExplainedStep } from "../types.ts";
import { covers, type Port } from "./host-ports.ts";

/** The ports that clients can reach. */
function reachedPorts(context: ViewContext, owner: PortOwner): PublishedPort[] {
  const places = isSandbox(owner) ? portPlaces(context, owner) : entrancePlaces(context, owner);
  const own = owner.ports.filter((_, at) => places[at]!.length > 0);
  return isSandbox(owner) ? [...own, ...lentPorts(owner), ...(owner.foreignPorts ?? [])] : own;
}

export interface RestrictedPort {
  /** Only the restricted part of a range. */
  readonly port: PublishedPort;
  readonly restrictions: readonly PortRestriction[];
}

/** Has each port once, although Docker binds it in both families. */
export function restrictedPorts(context: ViewContext, owner: PortOwner): RestrictedPort[] {
  const all = portRestrictions(context, owner);
  const found = new Map<string, RestrictedPort>();
  for (const published of all.length === 0 ? [] : reachedPorts(context, owner)) {
    for (const { port: wanted } of all.filter((one) => concerns(one, published))) {
      const [first, count] = wanted === null ? [published.port, published.count] : [wanted, 1];
      const hostPort = published.hostPort === NO_PORT ? first : published.hostPort + first - published.port;
      const restrictions = all.filter((one) => one.port === null || one.port === wanted);
      found.set(`${published.protocol} ${hostPort} ${first}`, { port: { ...published, hostPort, port: first, count }, restrictions });
    }
  }
  return [...found.values()];
}

const range = (first: number, count: number): string => formatRange({ first, last: first + count - 1 });

/** The step that opens the port to everyone. podman doesn't tell 0.0.0.0 from no address. */
export function opening(context: ViewContext, owner: PortOwner, { hostPort, port, count }: PublishedPort): Said {
  const engine = isSandbox(owner) ? (owner.engine ?? owner.asleep?.container?.engine ?? "docker") : "docker";
  const own = [...context.underlay.addresses, ...context.attached.addresses];
  const address = engine === "docker" ? "0.0.0.0" : (own.find((one) => !isIpv6(one)) ?? "ADDRESS");
  const spec = `${address}:${range(hostPort, count)}:${range(port, count)}`;
  return !isSandbox(owner) && isMadeByLabels(owner) ? label(PUBLISH, spec) : option("publish", spec);
}

const clientsText = (clients: readonly string[]): string =>
  clients.map((one) => (one === LAN ? "local clients (the setting door.private)" : one)).join(", ");

/** "this host and 192.0.2.0/24, because shop.example.com has from=" */
export function admissionText(restrictions: readonly PortRestriction[]): string {
  const strictest = restrictions.find(({ clients }) => clients.length === 0);
  if (strictest !== undefined) return `this host, because ${strictest.reason}`;
  const lists = new Map(restrictions.toReversed().map(({ clients, reason }) => [clientsText(clients), reason]));
  return `this host and ${[...lists.keys()].join(" that are also among ")}, because ${[...lists.values()].join(" and ")}`;
}

/** Says whom each restricted port admits. A container that is starting has no note, and a spare has its warning. */
export function restrictionNotes(context: ViewContext, owner: PortOwner): Diagnostic[] {
  const found = restrictedPorts(context, owner).filter(({ restrictions }) => !restrictions.some((one) => one.isPending || one.isSpare));
  if (found.length === 0 || keepsOpenPorts(context, owner)) return [];
  const note = diagnostic(isSandbox(owner) ? "port-restricted" : "service-port-restricted", owner.name);
  const whose = isSandbox(owner) ? `sandbox ${owner.name}` : `service ${owner.name}`;
  return found.map(({ port, restrictions }) => {
    const what = `port ${range(port.hostPort, port.count)} of ${whose} only admits ${admissionText(restrictions)}`;
    if (restrictions.every(({ isClosed }) => isClosed))
      return note`${what}: ${remedy`open that site as ${command("weft domain ls")} says`}`;
    const advice = remedy`to open it to everyone who reaches this host, past the site's restriction, name an address, as with ${opening(context, owner, port)}. For only the LAN, name the host's address there. Containers on its network can call it by its name, at port ${range(port.port, port.count)}`;
    return note`${what}. A proxy or tunnel on this host must lead to the domain, because this port would admit its visitors. Other clients should use the domain too: ${advice}`;
  });
}

/** Names the restricted sites' ports that are open at 0.0.0.0 or ::. Their user may have copied that address from an example. */
export function openingNotes(context: ViewContext, sandbox: SandboxRecord): Diagnostic[] {
  const open = sandbox.ports.filter((port) => ANYWHERE.includes(port.hostAddress ?? "") && !isRestrictable(port));
  const restrictions = open.length === 0 ? [] : portRestrictions(context, sandbox).filter((one) => !one.isPending && !one.isSpare);
  const notes = new Map<number, Diagnostic>();
  for (const port of open) {
    const restriction = restrictions.find((one) => concerns(one, { ...port, hostAddress: null }));
    if (restriction === undefined) continue;
    const note = diagnostic("port-unrestricted", sandbox.name);
    const advice = remedy`unless you want that, publish it without the address ${port.hostAddress!}`;
    notes.set(
      port.hostPort,
      note`everyone who reaches port ${range(port.hostPort, port.count)} gets to sandbox ${sandbox.name}, although ${restriction.reason}: ${advice}`,
    );
  }
  return [...notes.values()];
}

/** For a client at `address` that uses a published port. `isUsed` selects that port. */
function restrictionSteps(
  context: ViewContext,
  owner: PortOwner,
  address: string,
  isUsed: (port: PublishedPort) => boolean,
): ExplainedStep[] {
  const found = restrictedPorts(context, owner).filter(({ port }) => isUsed(port));
  if (found.length === 0 || keepsOpenPorts(context, owner)) return [];
  return found.map(({ port, restrictions }) => ({
    sandbox: owner.name,
    direction: "ingress",
    by: `port ${range(port.hostPort, port.count)} only admits ${admissionText(restrictions)}; \`weft status\` says how to open it`,
    isAllowed: restrictions.every(({ clients }) => admits(admittedSubnets(context, owner, clients), address)),
  }));
}

/** For a client outside, at `address`. `port`: the server's own. No domain restricts it if it is also published at a named address. */
export function stepsAtOwnPort(context: ViewContext, server: PortOwner, address: string, port: Port): ExplainedStep[] {
  const isUsed = (one: PublishedPort): boolean => covers(one, one.port, port);
  const isOpen = (one: PublishedPort): boolean => !isRestrictable(one) && !isAtLoopback(one) && !context.spares.has(server.id);
  if (port === null || server.ports.some((one) => isUsed(one) && isOpen(one))) return [];
  return restrictionSteps(context, server, address, isUsed);
}

/** For a sandbox at `address` that calls a port of this host. */
export function stepsAtHostPort(context: ViewContext, address: string, port: Port): ExplainedStep[] {
  const isUsed = (one: PublishedPort): boolean => covers(one, one.hostPort, port);
  const owners = port === null ? [] : [...context.state.sandboxes.values(), ...context.state.services.values()];
  return owners.flatMap((owner) => (reachedPorts(context, owner).some(isUsed) ? restrictionSteps(context, owner, address, isUsed) : []));
}
