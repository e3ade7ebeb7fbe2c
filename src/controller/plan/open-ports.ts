// The published ports that this host opens for services. apply/service-ports.ts finds out which ports it can open.
//
// Ports with mode=host are open only where a member runs, and lead to the first one that serves.

import { isDoor } from "../../records/doors.ts";
import { portsOverlap } from "../../records/published-ports.ts";
import type { Id, PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { withoutOtherDoors } from "./door-ports.ts";

type Records = Pick<PlanContext, "state" | "members" | "openPorts">;

/** The ports that this host opens for the service, except those with mode=host. Returns the same list as long as it doesn't change. */
export function openPortsOf(context: Records, service: ServiceRecord): readonly PublishedPort[] {
  const ports = context.openPorts.get(service.id) ?? service.ports;
  if (isDoor(service)) return withoutOtherDoors(context, service, ports);
  return ports.some(({ hostMode }) => hostMode) ? listOf(ports, false) : ports;
}

/** The services that haven't opened this port on this host. A restarting container doesn't conflict with them. */
export function yielding(openPorts: PlanContext["openPorts"] | undefined, port: PublishedPort): Id[] {
  return [...(openPorts?.keys() ?? [])].filter((id) => !openPorts!.get(id)!.some((open) => portsOverlap(open, port)));
}

/** The member that ports with mode=host lead to on this host, and these ports. Null: there is none. */
export function hostModePorts(
  { state, members, openPorts }: Records,
  service: ServiceRecord,
): { readonly sandbox: SandboxRecord; readonly ports: readonly PublishedPort[] } | null {
  const ports = openPorts.get(service.id) ?? service.ports;
  if (!ports.some(({ hostMode }) => hostMode)) return null;
  const serving = state.membersOfService(service.id).filter((sandbox) => members.state(sandbox, service.health) === "serving");
  const [sandbox] = serving.sort((a, b) => (a.createdAt < b.createdAt ? -1 : 1));
  return sandbox === undefined ? null : { sandbox, ports: listOf(ports, true) };
}

/** By record, because rules are compared by the identity of the objects they come from. */
const lists = { true: new WeakMap<object, readonly PublishedPort[]>(), false: new WeakMap<object, readonly PublishedPort[]>() };

function listOf(ports: readonly PublishedPort[], isHostMode: boolean): readonly PublishedPort[] {
  const known = lists[`${isHostMode}`];
  return known.getOrInsertComputed(ports, () => ports.filter(({ hostMode = false }) => hostMode === isHostMode));
}
