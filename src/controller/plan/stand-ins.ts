// What the host rewrites so that a front door recognises the host's own programs, and sandboxes with an allowlist (src/nat/stand-ins.ts).

import type { ProgramRewrite, Rewrite } from "../../nat/types.ts";
import { programsStandIn, standInAddress } from "../../net/stand-ins.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { hasDoorThatIgnoresPrograms } from "../../previous-release/doors.ts";
import { HTTPS_PORT } from "../../records/domains.ts";
import { isDoor, mayBeDoor } from "../../records/doors.ts";
import type { SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { doorServices } from "./door-ports.ts";
import { leadsToOtherHost } from "./own-sites.ts";
import { entranceTargets } from "./service-ports.ts";
import { callersAmong, type LimitedCaller, mayBeLimited } from "./site-callers.ts";

type Records = Pick<PlanContext, "state" | "drivers" | "attached" | "names" | "cluster" | "door">;

const clustersDoor = (context: Pick<PlanContext, "state">): ServiceRecord | undefined => doorServices(context).find((one) => one.cluster);

/** The sandboxes' addresses that need a stand-in, each with the cluster's private names that it may visit. */
function callersAtDoor(context: Records, sandboxes: Iterable<SandboxRecord>): LimitedCaller[] {
  const limited = [...sandboxes].filter((one) => mayBeLimited(context, one));
  if (limited.length === 0 || clustersDoor(context) === undefined) return [];
  const services = [...context.state.services.values()].filter(({ cluster }) => cluster);
  return callersAmong(context, limited, services, context.door?.listed ?? []);
}

/** The different sets of private names for which this host has stand-ins. */
export function standInLists(context: Records): string[][] {
  const lists = callersAtDoor(context, context.state.sandboxes.values()).map(({ names }) => names.toSorted());
  return [...new Map(lists.map((names) => [names.join(" "), names])).values()];
}

export interface DoorRewrites {
  readonly standIns: readonly Rewrite[];
  readonly detours: readonly Rewrite[];
  readonly programs: readonly ProgramRewrite[];
}

export const NO_REWRITES: DoorRewrites = { standIns: [], detours: [], programs: [] };

/** A host that doesn't know its number yet must still not lend its own address. */
const ownNumber = ({ cluster }: Pick<Records, "cluster">): number => cluster?.node(cluster.self?.id ?? "")?.number ?? 0;

/** The detours follow the sandbox's lookups, so apply/open-names.ts has this computed again after these. */
export function doorRewrites(context: Records & Pick<PlanContext, "openNames">, sandbox: SandboxRecord): DoorRewrites {
  const callers = callersAtDoor(context, [sandbox]);
  if (callers.length === 0) return NO_REWRITES;
  const door = clustersDoor(context)!;
  const host = ownNumber(context);
  // If the door has other ports, the usual ones belong to the user's web server.
  const hasUsualPort = door.ports.some(({ hostPort, port }) => hostPort === HTTPS_PORT && port === HTTPS_PORT);
  const looked = hasUsualPort ? context.openNames.of(sandbox.id) : [];
  const elsewhere = new Set(looked.flatMap(({ name, address }) => (leadsToOtherHost(context, name, address) ? address : [])));
  const standIns: Rewrite[] = [];
  const detours: Rewrite[] = [];
  for (const { address: vip, family } of entranceTargets(context, door)) {
    const isOfFamily = (address: string): boolean => isIpv6(address) === (family === 6);
    for (const { address: from, names } of callers.filter(({ address }) => isOfFamily(address))) {
      standIns.push({ from, to: vip, as: standInAddress(host, names, family) });
      for (const to of [...elsewhere].filter(isOfFamily)) detours.push({ from, to, as: vip });
    }
  }
  return { ...NO_REWRITES, standIns, detours };
}

/** The host's addresses on the network to which the service's ports lead. */
export function entranceGateways({ state, drivers }: Pick<Records, "state" | "drivers">, { id }: ServiceRecord): string[] {
  const entrance = state.endpointsOfService(id).find(({ service }) => service?.entrance);
  const network = state.networks.get(entrance?.networkId ?? "");
  if (network === undefined) return [];
  const interfaces = drivers.get(network.driver).hostInterfaces(network);
  return interfaces.flatMap(({ addresses = [] }) => addresses.map(bareAddress));
}

/**
 * At the cluster's door, all of a host's programs would have one address, which its containers have too. At the host's own door, only those
 * that call a loopback address or the gateway would share theirs.
 */
export function programRewrites(context: Pick<Records, "state" | "drivers" | "cluster">, service: ServiceRecord): ProgramRewrite[] {
  if (!isDoor(service)) return [];
  if (service.cluster && hasDoorThatIgnoresPrograms(context.cluster, mayBeDoor)) return [];
  return entranceTargets(context, service).map(({ address: to, family }) => {
    if (service.cluster) return { to, as: programsStandIn(ownNumber(context), family) };
    const gateways = entranceGateways(context, service).filter((one) => isIpv6(one) === (family === 6));
    return { from: [family === 4 ? "127.0.0.0/8" : "::1", ...gateways], to, as: programsStandIn(0, family) };
  });
}
