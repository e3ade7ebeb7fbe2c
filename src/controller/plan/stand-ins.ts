// What the host rewrites so that the cluster's front door recognises a sandbox with an allowlist (src/nat/stand-ins.ts).

import { DOOR_REPORTS } from "../../cluster/features.ts";
import type { Rewrite } from "../../nat/types.ts";
import { standInAddress } from "../../net/stand-ins.ts";
import { isIpv6 } from "../../net/text.ts";
import { HTTPS_PORT } from "../../records/domains.ts";
import { mayBeDoor } from "../../records/doors.ts";
import type { SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { PlanHost } from "../state/tracked-rows.ts";
import { doorServices } from "./door-ports.ts";
import { leadsToOtherHost } from "./own-sites.ts";
import { entranceTargets } from "./service-ports.ts";
import { callersAmong, type LimitedCaller, listsAnyOf, mayBeLimited } from "./site-callers.ts";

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
}

export const NO_REWRITES: DoorRewrites = { standIns: [], detours: [] };

/** Reports whether the host's version keeps the doors from recognising stand-ins. A manager passes the hosts' lists on to them. */
export const ignoresStandIns = (node: Pick<PlanHost, "role" | "labels" | "features">): boolean =>
  !node.features?.includes(DOOR_REPORTS) && (node.role === "manager" || mayBeDoor(node));

/** Only the rows of outdated hosts are read, so that others can change without concerning the sandbox. */
const hasOutdatedDoor = ({ cluster }: Pick<Records, "cluster">): boolean =>
  (cluster?.otherNodes() ?? []).some(({ id, features }) => !features?.includes(DOOR_REPORTS) && ignoresStandIns(cluster!.node(id)!));

/** The detours follow the sandbox's lookups, so apply/open-names.ts has this computed again after these. */
export function doorRewrites(context: Records & Pick<PlanContext, "openNames">, sandbox: SandboxRecord): DoorRewrites {
  // An earlier version's door would refuse the site that the list allows, so the sandbox keeps the host's address until that is upgraded.
  const keepsAddress = ({ names }: LimitedCaller): boolean => listsAnyOf(context, sandbox, names) && hasOutdatedDoor(context);
  const callers = callersAtDoor(context, [sandbox]).filter((caller) => !keepsAddress(caller));
  if (callers.length === 0) return NO_REWRITES;
  const door = clustersDoor(context)!;
  // A host that doesn't know its number yet must still not lend its own address.
  const host = context.cluster?.node(context.cluster.self?.id ?? "")?.number ?? 0;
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
  return { standIns, detours };
}
