// Removes networks that no endpoint uses, with everything stored for them.

import { forbidden, WeftError } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import { howToUnclaim } from "../../../cluster/manager/network-claims.ts";
import type { ClusterView } from "../../../cluster/view.ts";
import { isMadeByLabels } from "../../../projects/labels.ts";
import { isProjectNetwork } from "../../../records/network-claims.ts";
import type { EndpointRecord, Id, NetworkRecord } from "../../../records/records.ts";
import { isEgress, isMesh, policyOf } from "../../../records/roles.ts";
import { networkKey, peerKey } from "../../../store/keys.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { withdrawRemote } from "../../apply/other-hosts.ts";
import { forgetOverlaps } from "../../apply/overlaps.ts";
import { forgetKeys } from "../../apply/peer-keys.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { refuseUsedConfiguration } from "../../checks/network-request.ts";
import { brokenWarning } from "../../plan/broken-interfaces.ts";
import { attempt, commit, withdrawThenCommit } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import type { NetworkHold } from "../../state/engines.ts";
import { enginesOf } from "../../state/engines.ts";
import { keepPolicies } from "../../state/kept-policies.ts";
import { lastAddressesOf } from "../../state/last-addresses.ts";
import { keptKey } from "../../state/leases.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../../state/locks.ts";
import { refusePredefinedRemoval } from "../../state/names.ts";
import { changeReservations, reservationKey, reservationsOn } from "../../state/reservations.ts";
import { unaskedHostsOf } from "../../state/unasked-hosts.ts";
import { isDoorInUse } from "../../views/doors.ts";
import { addressSpaceOf, findNetwork, heldNetwork, listNetworks } from "../../views/networks.ts";
import { letNetworkGo } from "./kept-claims.ts";

/** Removes a network that a user names, unless it is predefined. `vacate` first removes what goes with the network. */
export async function removeUserNetwork(
  context: Context,
  reference: string,
  vacate?: (context: Context, network: NetworkRecord) => Promise<void>,
): Promise<NetworkRecord> {
  refusePredefinedRemoval(reference);
  const network = findNetwork(context, reference, "remove");
  const { id, name } = network;
  refusePredefinedRemoval(name);
  const remedy = holdOf(context, network)?.remedy;
  if (remedy) throw forbidden(`network ${name} is in use by a container engine: ${remedy}`);
  // Other removals take their locks at once, and so keep their place among concurrent calls.
  if (network.composeName !== undefined || isDoorInUse(context) || [...context.state.services.values()].some(isMadeByLabels)) {
    await vacate?.(context, network);
    await context.door.host?.release(network);
  } else if (context.door.host?.isBeingLeft?.(network)) await context.door.host.release(network);
  return removeNetwork(context, id, reference);
}

/** Null: no container engine needs the network. */
export const holdOf = (context: Pick<Context, "features" | "cluster">, network: NetworkRecord): NetworkHold | null =>
  enginesOf(context)
    .networkHolds.map((hold) => hold(network))
    .find((one) => one !== null) ?? claimOn(context, network);

/** The engines of other hosts hold a project's network too, even while its containers are stopped. */
function claimOn({ cluster }: Pick<Context, "cluster">, network: NetworkRecord): NetworkHold | null {
  const hosts = network.cluster && cluster?.self && isProjectNetwork(network) ? (cluster.networkClaims?.claimants(network.name) ?? []) : [];
  return hosts.length === 0 ? null : { remedy: howToUnclaim(hosts) };
}

/** Removes the unused networks that `match` accepts. Skips those that get an endpoint or are removed in the meantime. */
export async function pruneNetworks(context: Context, match: (network: NetworkRecord) => boolean): Promise<NetworkRecord[]> {
  const { state } = context;
  // A container engine may hold addresses of the network for containers on a network of another driver.
  const isUnused = ({ id, exposed }: NetworkRecord): boolean =>
    exposed === undefined && state.endpointsOfNetwork(id).length === 0 && !context.leases.asked.some(({ network }) => network === id);
  const pruned: NetworkRecord[] = [];
  for (const network of listNetworks(context)) {
    // Configuration networks never have endpoints, so that says nothing about their use.
    if (!policyOf(network).isPrunable || network.configOnly || !match(network) || !isUnused(network)) continue;
    if (holdOf(context, network) !== null) continue;
    try {
      pruned.push(await removeUserNetwork(context, network.id));
    } catch (error) {
      const isLeft = state.networks.has(network.id) && isUnused(network);
      if (isLeft || !(error instanceof WeftError) || (error.code !== "FORBIDDEN" && error.code !== "NOT_FOUND")) throw error;
    }
  }
  return pruned;
}

/**
 * Removes any network, even a predefined one. `reference`: what the caller called it, for messages. `isGone`: the cluster no longer has it,
 * so it is only removed from this host.
 */
export async function removeNetwork(context: Context, id: Id, reference: string = id, isGone = false): Promise<NetworkRecord> {
  return context.locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock({ id }))], async () => {
    const { drivers, state } = context;
    const network = heldNetwork(context, id, reference);
    refuseUsedConfiguration(network, state.networks.values());
    const endpoints = state.endpointsOfNetwork(id);
    if (endpoints.length > 0) {
      const list = endpoints.map((endpoint) => `(name:"${endpoint.name}" id:"${shortId(endpoint.id)}")`).join(", ");
      throw forbidden(`network ${network.name} has active endpoints ${list}; ${howToDisconnect(context, network, endpoints)}`);
    }
    if (network.exposed !== undefined && network.host !== undefined && !isGone)
      throw forbidden(`network ${network.name} is exposed on this host: run \`weft network hide ${network.name}\` first`);
    if (!isGone) await keepPolicies(context, network);
    if (network.cluster && !isGone) await removeFromCluster(context, network);
    const ownPeers = [...state.peers.values()].filter(({ networkId }) => networkId === id).map(({ address }) => peerKey(id, address));
    const addressSpace = addressSpaceOf(context, network);
    const poolKeys = addressSpace === null ? [] : context.ipam.keysOf(network, addressSpace);
    const askedKeys = context.leases.asked.filter((one) => one.network === id).map(keptKey);
    const keptKeys = [...askedKeys, ...reservationsOn(context, id).map(reservationKey)];
    await withdrawThenCommit(context, {
      ids: [id],
      withdraw: async () => {
        await withdrawRemote(context, id);
        await settle(context, [id]);
      },
      commit: () => commit(context, [], [networkKey(id), ...ownPeers, ...poolKeys, ...keptKeys]),
      restore: () => attempt(context, `restoring network ${network.name}`, () => applyNetwork(context, network)),
    });
    context.ipam.closeNetwork(id);
    lastAddressesOf(context).forget(id);
    context.leases.forget(id);
    forgetOverlaps(context, id);
    context.warnings.delete(brokenWarning(id));
    unaskedHostsOf(context).delete(id);
    // A reservation that changed during the commit has been stored again.
    await attempt(context, "removing kept addresses", () => changeReservations(context, () => ({ deletes: reservationsOn(context, id) })));
    if (!network.configOnly) await context.ipam.releaseSubnets(network);
    if (ownPeers.length > 0) await attempt(context, "removing secrets of the network's peers", () => forgetKeys(context));
    await settleRest(context);
    // Another network may get the subnet immediately, and would conflict with these.
    if (drivers.get(network.driver).transit !== undefined)
      await attempt(context, "removing the routes to other hosts' ranges", () => context.ranges.apply());
    context.log("info", "network removed", { name: network.name, id: shortId(id) });
    return network;
  });
}

/**
 * The other hosts remove it as soon as they learn of it. If this host fails to remove its own part, it does so when it next follows the
 * cluster.
 */
async function removeFromCluster(context: Context, network: NetworkRecord): Promise<void> {
  const { cluster } = context;
  if (cluster === undefined || cluster.self === null) return;
  // Hosts can have networks that a restored manager doesn't know.
  if (cluster.networks()?.some(({ id }) => id === network.id) === false) return;
  const whyNoManager = cluster.whyNoManager();
  if (whyNoManager !== null) throw forbidden(`network ${network.name} can't be removed here: ${whyNoManager}`);
  refuseAbsent(cluster, network);
  await letNetworkGo(context, cluster, network.id);
  await cluster.removeNetwork(network);
}

/** Says how to continue if hosts that are down have sandboxes on the network. The manager names the hosts that are up. */
function refuseAbsent(cluster: ClusterView, { id, name }: NetworkRecord): void {
  const users = new Set(Array.from(cluster.endpointsOf(id), ({ node }) => node));
  const absent = cluster.otherNodes().filter((node) => users.has(node.id) && cluster.distances().get(node.id) === Number.POSITIVE_INFINITY);
  const [first, ...others] = absent.map((node) => node.name).sort();
  if (first === undefined) return;
  const [are, them, which] = others.length === 0 ? ["is", "it", "it is"] : ["are", "them", "one is"];
  throw forbidden(
    `network ${name} has active endpoints on ${[first, ...others].join(", ")}, which ${are} down: start ${them} and remove the sandboxes there. If ${which} gone for good, run \`weft node rm --force ${first}\`, and then repeat this command`,
  );
}

function howToDisconnect({ state }: Pick<Context, "state">, network: NetworkRecord, endpoints: readonly EndpointRecord[]): string {
  const service = endpoints.map((endpoint) => state.services.get(endpoint.service?.id ?? "")).find((one) => one !== undefined);
  if (service !== undefined && isMesh(network)) {
    return `service ${service.name} publishes ports through it: remove that service, or withdraw its ports with \`weft service update --publish-rm PORT ${service.name}\``;
  }
  if (service !== undefined) {
    return `service ${service.name} is on it: remove that service, or take it off the network with \`weft service update --network-rm ${network.name} ${service.name}\``;
  }
  if (!isEgress(network)) return "disconnect them first";
  return "Weft connects sandboxes to it automatically: remove them, disconnect them from their overlays, or connect each to a bridge that isn't internal";
}
