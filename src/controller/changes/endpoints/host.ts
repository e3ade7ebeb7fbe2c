// This host's own endpoints on overlays (drivers/overlay/gateway.ts). It has one while one of its sandboxes is on the network, or while
// clients outside reach the network through this host.
//
//   a sandbox joins:     the host joins first, so the sandbox has egress from the start
//   a sandbox leaves:    the host leaves after the last one
//
// It joins an internal overlay only if its own Docker has created it, because Docker's host is on an internal bridge, too.
//
// Where the host can't have an address, its sandboxes leave through `weft_gwbridge` (gwbridge.ts), and a warning says why.

import { addressInUse, forbidden, WeftError } from "../../../base/errors.ts";
import type { Phrase } from "../../../base/phrase.ts";
import { isPortable } from "../../../cluster/portable-hosts.ts";
import { diagnostic, option, remedy, say } from "../../../diagnostics/diagnostic.ts";
import { newSubnetCommand } from "../../../diagnostics/recreate.ts";
import type { AddressLease } from "../../../ipam/ipam.ts";
import { canonicalAddress } from "../../../net/address.ts";
import { bareAddress } from "../../../net/text.ts";
import { subnetsOverlap } from "../../../records/project-networks.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import type { HostEndpoint, Id, NetworkRecord } from "../../../records/records.ts";
import { networkKey } from "../../../store/keys.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { isUsedElsewhereOnly } from "../../plan/host-conflicts.ts";
import { hiddenBy, hostAddresses, joinsByItself, mayLeaveByHost, sharesWithPeers, takenAddresses } from "../../plan/host-endpoints.ts";
import { getsHostClients } from "../../plan/return-routes.ts";
import { attempt, commit, commitThenApply, put } from "../../state/commit.ts";
import { type Context, newId } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { featureState } from "../../state/features.ts";
import { exclusive, networkLock } from "../../state/locks.ts";
import { heldNetwork, withAllEndpoints } from "../../views/networks.ts";
import { localNetworks } from "../../views/project-data/namesakes.ts";
import { requestBesideDoors } from "./beside-doors.ts";
import { reservedForHost } from "./reserved.ts";

/** How many calls are about to put sandboxes on a network, which keep this host on it. */
const hostUsersOf = featureState(() => new Map<Id, number>());

/** The networks that this host is leaving. Their records already lack its endpoint, but the cluster may still have its address. */
const departuresOf = featureState(() => new Map<Id, Promise<unknown>>());

const WARNING_KEY = "host on ";

/**
 * Runs `work`, which attaches a sandbox to these networks, after this host has joined the overlays among them. It stays off those that
 * Docker uses, because Docker doesn't choose a subnet that the host has a route to. `isAsked`: the host joins in any case, or the call
 * fails.
 */
export async function withHost<T>(
  context: Context,
  networks: readonly Pick<NetworkRecord, "id">[],
  work: () => Promise<T>,
  isAsked = false,
): Promise<T> {
  const { state } = context;
  const { routelessNetworks } = enginesOf(context);
  const hostUsers = hostUsersOf(context);
  const joins = (network: NetworkRecord): boolean =>
    network.host !== undefined ||
    isInternalOfEngine(context, network) ||
    (joinsByItself(context, network) && !routelessNetworks.some((isRouteless) => isRouteless(network.id)));
  const ids = networks.flatMap(({ id }) => {
    const network = state.networks.get(id);
    return network !== undefined && (isAsked || joins(network)) ? id : [];
  });
  if (ids.length === 0) return await work();
  for (const id of ids) hostUsers.set(id, (hostUsers.get(id) ?? 0) + 1);
  try {
    for (const id of ids) await (isAsked ? joinAsked(context, id) : joinHost(context, id));
    return await work();
  } finally {
    for (const id of ids) {
      const others = hostUsers.get(id)! - 1;
      if (others > 0) hostUsers.set(id, others);
      else hostUsers.delete(id);
    }
    await leaveUnused(context, ids);
  }
}

/** The addresses at which this host's containers expect it on an overlay. */
const expectedAt = (context: Pick<Context, "features">, id: Id): string[] =>
  enginesOf(context).gateways.flatMap((addressesOn) => addressesOn(id));

function isInternalOfEngine(context: Pick<Context, "drivers" | "egress" | "features" | "state">, network: NetworkRecord): boolean {
  if (!network.internal || context.egress !== true || expectedAt(context, network.id).length === 0) return false;
  return !sharesWithPeers(context, network) && context.drivers.get(network.driver).admitsHosts?.({ ...network, internal: false }) === true;
}

async function joinAsked(context: Context, id: Id): Promise<void> {
  await context.locks.run([exclusive(networkLock({ id }))], async () => {
    const network = context.state.networks.get(id);
    if (network === undefined || network.host !== undefined || isBridge(context, network)) return;
    await requireHost(context, network);
    await joinHeld(context, network);
  });
}

const isBridge = ({ drivers }: Pick<Context, "drivers">, network: NetworkRecord): boolean => drivers.get(network.driver).joinsHost(network);

/** Throws if containers can't use this host's address on the network as their gateway. */
export async function requireGateway(context: Context, { id, name }: Pick<NetworkRecord, "id" | "name">): Promise<void> {
  const network = heldNetwork(context, id, name);
  if (network.internal)
    throw forbidden(
      say`network ${name} is internal, so no traffic can leave through it: ${remedy`leave out weft.gateway, or create the network without ${option("internal")}`}`,
    );
  if (isBridge(context, network)) return;
  if (context.egress !== true)
    throw forbidden(
      say`this host isn't a gateway for overlays, because its daemon has the setting egress=false: ${remedy`leave out weft.gateway`}`,
    );
  if (network.host === undefined) await requireHost(context, network);
}

/** Only rejects if a sandbox couldn't join either. */
async function joinHost(context: Context, id: Id): Promise<void> {
  if (context.state.networks.get(id)?.host !== undefined) return;
  await context.locks.run([exclusive(networkLock({ id }))], async () => {
    const network = context.state.networks.get(id);
    if (network === undefined || network.host !== undefined) return;
    try {
      const reason = await hiddenBy(context, network);
      if (reason !== null) throw addressInUse(say`${reason}; ${howToFreeSubnet(context, network)}`);
      await joinHeld(context, network);
      context.warnings.delete(WARNING_KEY + id);
    } catch (error) {
      if (error instanceof WeftError && ["UNAVAILABLE", "FORBIDDEN", "NOT_FOUND"].includes(error.code)) throw error;
      // A portable host's programs are sandboxes, and need no address of the host.
      const self = context.cluster?.node(context.cluster.self?.id ?? "");
      if (self !== undefined && isPortable(self)) return;
      const hostWithoutAddress = diagnostic("host-without-address", network.name);
      const warning = hostWithoutAddress`this host has no address on network ${network.name}, so its programs can't reach the sandboxes there: ${error as Error}`;
      context.warnings.set(WARNING_KEY + id, warning);
    }
  });
}

/**
 * Joins networks where this host couldn't have an address when its sandboxes were attached, for example because a VPN led there. Warnings
 * that still apply remain.
 */
export async function joinAgain(context: Context): Promise<void> {
  const { state, warnings } = context;
  for (const id of [...state.networks.keys()]) {
    if (!warnings.has(WARNING_KEY + id)) continue;
    await joinHost(context, id);
    // The last sandbox may have left while joinHost waited for the network's lock.
    await leaveUnused(context, [id]);
  }
}

/** Hosts choose the same subnets before they join. A project of this host gives way more easily than one that spans the cluster. */
function howToFreeSubnet(context: Context, network: NetworkRecord): Phrase {
  const own = network.cluster ? localNetworks(context).find((one) => subnetsOverlap(one, network)) : undefined;
  if (own === undefined) return remedy`create the network again with another ${option("subnet")}`;
  const name = shownNetworkName(own);
  return remedy`network ${name} gets a free subnet when it is recreated, unless its file sets one: run ${newSubnetCommand([name])}`;
}

/** Throws if this host can't have the endpoint on the network that the user asks for. */
export async function requireHost(context: Context, network: NetworkRecord): Promise<void> {
  const { name, driver } = network;
  if (context.drivers.get(driver).admitsHosts === undefined)
    throw forbidden(
      say`this host can't be the gateway of network ${name}, because its driver is ${driver}: ${remedy`use a bridge or an overlay`}`,
    );
  if (sharesWithPeers(context, network)) {
    throw forbidden(
      say`this host can't have an address on network ${name}, because it doesn't know which addresses the other hosts use: ${remedy`create a cluster with \`weft cluster init\``}`,
    );
  }
  if (!context.drivers.get(driver).admitsHosts?.(network))
    throw forbidden(
      say`this host can't have an address on network ${name}, which has several subnets: ${remedy`create one with a single subnet`}`,
    );
  const reason = await hiddenBy(context, network);
  if (reason !== null) {
    throw addressInUse(say`this host can't have an address on network ${name}: ${reason}; ${howToFreeSubnet(context, network)}`);
  }
}

/**
 * The caller holds the network. `changes`: to the network's record, stored together with the endpoint. `claimed`: its addresses, if it
 * already has some.
 */
export async function joinHeld(
  context: Context,
  network: NetworkRecord,
  changes: Pick<NetworkRecord, "exposed"> = {},
  claimed?: AddressLease,
): Promise<NetworkRecord> {
  const { id, name } = network;
  const lease = claimed ?? (await claimAddresses(context, network));
  const draft = { id: newId(context), ipv4: lease.ipv4, ipv6: lease.ipv6, mac: null };
  const takenMacs = new Set(context.state.endpointsOfNetwork(id).flatMap(({ mac }) => mac ?? []));
  const { mac } = context.drivers.get(network.driver).createEndpoint(network, { ...draft, takenMacs, hostMacs: new Set() }, context.host);
  const host: HostEndpoint = {
    id: draft.id,
    mac: mac!,
    ipv4: draft.ipv4,
    ipv6: draft.ipv6,
    isGateway: context.egress === true && !network.internal,
  };
  const joined: NetworkRecord = { ...network, host, ...changes };
  await commitThenApply(context, {
    what: `this host's endpoint on network ${name}`,
    commit: async () => {
      try {
        return await commit(context, [put(networkKey(id), joined), ...lease.puts]);
      } catch (error) {
        await context.ipam.releaseAddresses(id, lease);
        throw error;
      }
    },
    apply: () => applyNetwork(context, joined),
    release: async () => {
      await settleRest(context);
      await context.ipam.releaseAddresses(id, lease);
    },
    remedy: "the next start of the daemon applies it",
  });
  context.log("info", "this host has joined a network", { network: name, addresses: [host.ipv4, host.ipv6].filter((one) => one !== null) });
  return joined;
}

export async function claimAddresses(context: Context, network: NetworkRecord): Promise<AddressLease> {
  const reserved = reservedForHost(context, network);
  if (reserved !== null) return reserved;
  const taken = await withAllEndpoints(context, network.id, () => takenAddresses(context, network));
  const ofEngines = enginesOf(context).plugins.map((one) => one.staticAddresses?.(network.id));
  for (const address of ofEngines.flatMap((some) => some ?? [])) taken.add(canonicalAddress(bareAddress(address)));
  const hasContainers = ofEngines.some((some) => some !== undefined);
  for (const wanted of hostAddresses(network, taken, expectedAt(context, network.id), hasContainers)) {
    try {
      return await requestBesideDoors(context, network.id, wanted);
    } catch (error) {
      // Another host has just claimed it, or it is a front door's.
      if (!(error instanceof WeftError) || error.code !== "ADDRESS_IN_USE") throw error;
    }
  }
  return await requestBesideDoors(context, network.id, { ipv4: null, ipv6: null });
}

/** Reports whether this host needs its endpoint on the network. */
function isUsed(
  context: Pick<Context, "drivers" | "egress" | "features" | "state">,
  { id, exposed, host, internal }: NetworkRecord,
): boolean {
  const { egress, state } = context;
  const hostUsers = hostUsersOf(context);
  if (exposed !== undefined) return true;
  const hasSandbox = state.endpointsOfNetwork(id).some((endpoint) => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    if (sandbox === undefined) return host !== undefined && endpoint.service?.entrance === true;
    if (internal) return true;
    return mayLeaveByHost(sandbox, endpoint) || getsHostClients(context, sandbox);
  });
  return egress === true && (hostUsers.has(id) || hasSandbox);
}

/** Removes this host from those networks where it has no sandboxes left. The next start retries failures. */
export async function leaveUnused(context: Context, ids: Iterable<Id>): Promise<void> {
  const { state, warnings } = context;
  const departures = departuresOf(context);
  for (const id of ids) {
    const found = state.networks.get(id);
    // A front door needs no address of the host there.
    if (found !== undefined && isUsedElsewhereOnly(context, found) && !hostUsersOf(context).has(id)) warnings.delete(WARNING_KEY + id);
    if (found === undefined || isUsed(context, found)) continue;
    warnings.delete(WARNING_KEY + id);
    // Another call may have started. The user's next command may remove the network, which a manager refuses until that has finished.
    if (departures.has(id)) await departures.get(id);
    if (found.host === undefined) continue;
    await context.locks.run([exclusive(networkLock({ id }))], async () => {
      const network = state.networks.get(id);
      if (network?.host === undefined || isUsed(context, network)) return;
      const departure = attempt(context, `taking this host off network ${network.name}`, () => leaveHeld(context, network));
      departures.set(id, departure);
      await departure.finally(() => departures.delete(id));
    });
  }
}

/** The caller holds the network. */
export async function leaveHeld(context: Context, network: NetworkRecord): Promise<void> {
  const { host, ...left } = network;
  if (host === undefined) return;
  await commitThenApply(context, {
    what: `the end of this host's endpoint on network ${network.name}`,
    commit: () => commit(context, [put(networkKey(network.id), left)]),
    apply: () => settle(context, [network.id]),
    release: () => applyNetwork(context, network),
    remedy: "the next start of the daemon removes it",
  });
  await context.ipam.releaseAddresses(network.id, host);
  context.log("info", "this host has left a network", { network: network.name });
}
