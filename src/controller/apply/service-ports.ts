// Published ports of the cluster's services on this host. A service opens them on all hosts, and another host may have a sandbox or a
// program that uses one:
//
//   when ports are published   they must be free on all hosts that are up (agreed-ports.ts)
//   later                      a host that joins, or was down, leaves the port to its user, warns about it, and tries again with each
//                              comparison
//
// A portable worker opens none of them, and so has no say in which are free.

import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../base/errors.ts";
import { render } from "../../base/phrase.ts";
import type { PortAnswer } from "../../cluster/protocol.ts";
import { diagnostic, say } from "../../diagnostics/diagnostic.ts";
import { isOwnAddress } from "../../net/own-addresses.ts";
import { NO_PORT, textOf } from "../../records/published-ports.ts";
import type { Id, PublishedPort, ServiceRecord } from "../../records/records.ts";
import { traitsOf } from "../../records/traits.ts";
import { doorServices } from "../plan/door-ports.ts";
import type { ApplyContext } from "../state/context.ts";
import { exclusive, PORTS_LOCK } from "../state/locks.ts";
import { unaskedHostsOf } from "../state/unasked-hosts.ts";
import { releasePorts } from "./host-rules.ts";
import { handoverOf, leftPorts } from "./left-ports.ts";

type Refusal = { readonly port: PublishedPort; readonly reason: string | Error };

export const isElsewhere = ({ hostAddress }: PublishedPort): boolean => hostAddress !== null && !isOwnAddress(hostAddress);

/** Returns the ports that this host can't open, with the reasons. The others, except a door's, are reserved until rules are applied. */
async function refusals({ state, nat }: ApplyContext, ports: readonly PublishedPort[], service: Id): Promise<Refusal[]> {
  const refused: Refusal[] = [];
  // Front doors share their ports (plan/door-ports.ts).
  const doors = doorServices({ state }).map(({ id }) => id);
  const owners = doors.includes(service) ? doors : [service];
  for (const port of ports) {
    const { protocol, hostAddress, hostPort, count } = port;
    if (hostPort === NO_PORT || isElsewhere(port)) continue;
    const other = state.ports.findConflict(port, ...owners);
    if (other !== undefined) {
      const { name } = state.sandboxes.get(other.owner) ?? state.services.get(other.owner)!;
      refused.push({ port, reason: `${state.sandboxes.has(other.owner) ? "sandbox" : "service"} ${name} uses it` });
      continue;
    }
    try {
      for (const address of hostAddress === null ? ["0.0.0.0", "::"] : [hostAddress])
        await nat?.reserve({ protocol, hostAddress: address, hostPort, count }, doors.includes(service));
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      refused.push({ port, reason: error });
    }
  }
  return refused;
}

/** Returns which of these ports this host can't open, for another host. Nothing stays reserved. */
export async function refusedPorts(context: ApplyContext, ports: readonly PublishedPort[], service: Id): Promise<PortAnswer> {
  if (context.nat?.skipsClusterPorts) return { reasons: {}, addresses: [] };
  return await context.locks.run([exclusive(PORTS_LOCK)], async () => {
    const refused = await refusals(context, ports, service);
    await releasePorts(context);
    return {
      reasons: Object.fromEntries(refused.map(({ port, reason }) => [textOf(port), render(say`${reason}`)])),
      addresses: ports.flatMap((port) => (port.hostAddress === null || isElsewhere(port) ? [] : port.hostAddress)),
    };
  });
}

const WARNING_KEY = "ports of service ";

/** Finds out which ports of the service this host can open. Call this before the host's rules are applied. The caller holds PORTS_LOCK. */
export async function settlePorts(context: ApplyContext, service: ServiceRecord): Promise<void> {
  const { openPorts, warnings } = context;
  const { id, name, ports } = service;
  const handover = traitsOf(service).yieldsPorts ? handoverOf(context) : null;
  if (context.nat?.skipsClusterPorts) {
    if (ports.length === 0) openPorts.delete(id);
    else if (openPorts.get(id)?.length !== 0) openPorts.set(id, []);
    warnings.delete(WARNING_KEY + id);
    return;
  }
  const wanted = handover?.isOff ? [] : ports;
  const refused = await refusals(context, wanted, id);
  if (handover !== null && !handover.isOff) {
    const taken = refused.map(({ port }) => port);
    for (const port of await leftPorts(context, service, taken, handover.waitMs)) refused.push({ port, reason: handover.reason });
  }
  const key = WARNING_KEY + id;
  const open = wanted.filter((port) => !isElsewhere(port) && !refused.some((one) => one.port === port));
  if (open.length === ports.length) openPorts.delete(id);
  else if (!isDeepStrictEqual(openPorts.get(id), open)) openPorts.set(id, open);
  if (refused.length === 0) {
    warnings.delete(key);
    return;
  }
  const all = refused
    .map(({ port, reason }) => say`port ${textOf(port)} of service ${name} can't be opened on this host: ${reason}`)
    .reduce((before, next) => say`${before}; ${next}`);
  warnings.set(key, diagnostic("service-port-taken", name)`${handover === null ? all : say`${all}. ${handover.advice}`}`);
}

/** The services whose ports this host may still have open, although it leaves them to others by now. */
function closingServices(context: ApplyContext): Id[] {
  const doors = handoverOf(context).isOff ? doorServices(context) : [];
  const services = context.nat?.skipsClusterPorts ? [...context.state.services.values()].filter(({ ports }) => ports.length > 0) : doors;
  return services.flatMap(({ id, cluster }) => (cluster ? id : []));
}

/** Opens ports that this host couldn't open, if they are free now, and follows its label for the door's. */
export async function retryPorts(context: ApplyContext): Promise<void> {
  const closing = closingServices(context);
  if (context.openPorts.size + closing.length === 0) return;
  await context.locks.run([exclusive(PORTS_LOCK)], async () => {
    for (const id of new Set([...context.openPorts.keys(), ...closing])) {
      const service = context.state.services.get(id);
      if (service === undefined) forgetPorts(context, id);
      else await settlePorts(context, service);
    }
    await releasePorts(context);
  });
}

export function forgetPorts({ openPorts, features, warnings }: Pick<ApplyContext, "openPorts" | "features" | "warnings">, id: Id): void {
  unaskedHostsOf({ features }).delete(id);
  openPorts.delete(id);
  warnings.delete(WARNING_KEY + id);
}
