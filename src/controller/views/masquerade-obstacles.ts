// Predicts whether the cluster would accept a new network with `weft.ports.masquerade`, so that converting can leave the option out instead
// of failing. The rules are those of checks/network-claim.ts. An obstacle follows "because".
import { orNull, unavailable } from "../../base/errors.ts";
import { PORTS_MASQUERADE } from "../../drivers/options.ts";
import { isProjectNetwork } from "../../records/network-claims.ts";
import type { ComposeNames } from "../../records/projects.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { staysHere } from "./project-data/namesakes.ts";

/** For a network that stays as it is. */
export function masqueradeObstacleOf(_: ViewContext, { name, cluster, options }: NetworkRecord): string | null {
  const { key, read } = PORTS_MASQUERADE;
  if (read(options[key] ?? "false", key)) return null;
  return `${cluster ? "the cluster's" : "Weft's"} network ${name} doesn't have it`;
}

/** For a network with this driver that this host creates. */
export function driverMasqueradeObstacle(context: ViewContext, name: string): string | null {
  const driver = context.drivers.get(name);
  const options = orNull(() => driver.readOptions({ [PORTS_MASQUERADE.key]: "true" }));
  return options === null ? `${name} networks can't have it` : null;
}

/** For a network with `ipam: { driver: weft }`. `isShared`: its project is about to be shared. */
export function claimMasqueradeObstacle(context: ViewContext, { project, composeName }: ComposeNames, isShared = false): string | null {
  const { cluster } = context;
  if (!cluster?.self || (!isShared && staysHere(context, project))) return null;
  const networks = cluster.networks();
  if (networks === null) throw unavailable("this host doesn't know the cluster's networks at the moment: see `weft cluster status`");
  const existing = networks.find((one) => one.name === composeName && isProjectNetwork(one));
  if (existing === undefined) return null;
  const self = cluster.node(cluster.self.id)?.name;
  const isClaimedElsewhere = cluster.networkClaims?.claimants(composeName).some((name) => name !== self) === true;
  // Otherwise it goes with this host's claim.
  return isClaimedElsewhere || cluster.endpointsOf(existing.id).length > 0 ? masqueradeObstacleOf(context, existing) : null;
}
