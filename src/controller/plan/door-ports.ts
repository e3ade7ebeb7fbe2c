// Which front door gets this host's ports, if it has its own and the cluster's. Its own does, because that serves both kinds of domain.
// Until it has passed its health check, the cluster's keeps them, so a new domain on a host-only network interrupts no other.
import { DOOR, HOST_DOOR, isDoor } from "../../records/doors.ts";
import { portsOverlap } from "../../records/published-ports.ts";
import type { PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";

type Ports = readonly PublishedPort[];

/** The services of the front doors that this host has: none, one, or the cluster's and then its own. */
export const doorServices = ({ state }: Pick<PlanContext, "state">): ServiceRecord[] =>
  [DOOR, HOST_DOOR].flatMap((name) => state.serviceByName(name) ?? []).filter(isDoor);

/** Rules are compared by the identity of the objects they come from. */
const remainders = new WeakMap<Ports, { readonly taken: Ports; readonly rest: Ports }>();

/** Returns `ports` of a door's service, without those that lead to the other door. */
export function withoutOtherDoors(
  context: Pick<PlanContext, "state" | "members" | "openPorts">,
  service: ServiceRecord,
  ports: Ports,
): Ports {
  const [shared, own] = doorServices(context);
  if (shared === undefined || own === undefined) return ports;
  const hasStarted = (one: SandboxRecord): boolean => Boolean(one.program) && context.members.state(one, own.health) !== "starting";
  const holder = context.state.membersOfService(own.id).some(hasStarted) ? own : shared;
  if (holder.id === service.id) return ports;
  const taken = context.openPorts.get(holder.id) ?? holder.ports;
  if (remainders.get(ports)?.taken !== taken)
    remainders.set(ports, { taken, rest: ports.filter((port) => !taken.some((one) => portsOverlap(port, one))) });
  return remainders.get(ports)!.rest;
}
