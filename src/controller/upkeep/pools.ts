// Keeps the address pools consistent with the stored endpoints: opens them on start, and later looks for leaked addresses.

import type { Ipam, LeasedAddresses } from "../../ipam/ipam.ts";
import { LEASE_PREFIX } from "../../ipam/leases.ts";
import type { EndpointRecord, Id, NetworkRecord } from "../../records/records.ts";
import { endpointKey, networkKey, ULA_KEY } from "../../store/keys.ts";
import { commit } from "../state/commit.ts";
import type { Context, ControllerOptions } from "../state/context.ts";
import { DOOR_ADDRESS_PREFIX } from "../state/door-addresses.ts";
import { keptAddresses, keptKey } from "../state/leases.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../state/locks.ts";
import { reservationKey, reservationsOn } from "../state/reservations.ts";
import type { State } from "../state/state.ts";
import { addressSpaceOf } from "../views/networks.ts";

/**
 * Opens the pools of all networks. Endpoints that contradict their network or each other are set aside, and so are networks with invalid
 * pools.
 */
export function openPools({ ipam, drivers }: Pick<ControllerOptions, "ipam" | "drivers">, state: State): void {
  const kept = keptAddresses(state);
  for (const network of [...state.networks.values()]) {
    const space = addressSpaceOf({ drivers }, network);
    if (space === null) continue;
    /** Opens the network's pools with these endpoints. Returns the reason if that fails, or null. */
    const open = (endpoints: readonly EndpointRecord[]): string | null => {
      try {
        ipam.openNetwork(network, space, endpoints, state.ipam);
        return null;
      } catch (error) {
        return (error as Error).message;
      }
    };
    if (open(state.endpointsOfNetwork(network.id)) !== null) leaveOutContradictions(state, network, open);
    const ofEngines = kept.filter((one) => one.network === network.id).map(({ address }) => ({ ipv4: address, ipv6: null }));
    takeOthers(ipam, state, network.id, ofEngines);
  }
}

function leaveOutContradictions(state: State, network: NetworkRecord, open: (endpoints: readonly EndpointRecord[]) => string | null): void {
  const endpoints = state.endpointsOfNetwork(network.id);
  const reason = open([]);
  if (reason !== null) {
    for (const endpoint of endpoints) state.leaveOut(endpointKey(endpoint.id), endpoint, null);
    state.leaveOut(networkKey(network.id), network, reason);
    return;
  }
  const accepted: EndpointRecord[] = [];
  for (const endpoint of endpoints) {
    const contradiction = open([...accepted, endpoint]);
    if (contradiction === null) accepted.push(endpoint);
    else state.leaveOut(endpointKey(endpoint.id), endpoint, contradiction);
  }
  open(accepted);
}

/** Reserves the addresses of endpoints that are set aside, and those that container engines hold without a container. */
function takeOthers(ipam: Ipam, state: State, networkId: Id, ofEngines: readonly LeasedAddresses[]): void {
  const taken = [...takenAddresses(state, networkId), ...ofEngines];
  if (state.networks.has(networkId) && taken.length > state.endpointsOfNetwork(networkId).length) ipam.reconcileNetwork(networkId, taken);
}

/** The addresses of the network's endpoints, including this host's and those that are set aside. */
function takenAddresses(state: State, networkId: Id): LeasedAddresses[] {
  const setAside = state.setAside.of("endpoint").filter(({ recovered }) => recovered.networkId === networkId);
  const addresses = setAside.flatMap(({ recovered }) => recovered.addresses.map((address) => ({ ipv4: address, ipv6: null })));
  // In a cluster, its managers keep the addresses of hosts.
  const { host, cluster } = state.networks.get(networkId) ?? {};
  return [...state.endpointsOfNetwork(networkId), ...addresses, ...(host === undefined || cluster ? [] : [host])];
}

export const RECONCILE_INTERVAL_MS = 3600_000;

export interface ReconcileReport {
  /** Addresses that were reserved without an endpoint: "NETWORK ADDRESS". */
  readonly freed: readonly string[];
  /** Addresses of endpoints that weren't reserved. */
  readonly claimed: readonly string[];
  /** Deleted keys of pools whose networks don't exist. */
  readonly keys: readonly string[];
  /** How many pools and addresses were returned to IPAM plugins. */
  readonly released: number;
  /** How many can't be returned yet, because their plugins don't answer. */
  readonly waiting: number;
}

export interface ReconcileFigures {
  /** ISO 8601; empty before the first reconciliation. */
  readonly lastAt: string;
  /** The sum of freed, claimed, keys and released since the daemon started. */
  readonly reclaimed: number;
  readonly waiting: number;
}

export const NOTHING_RECONCILED: ReconcileFigures = { lastAt: "", reclaimed: 0, waiting: 0 };

/**
 * Compares the pools, their stored entries and the leases of IPAM plugins with the stored networks and endpoints, and corrects them. All of
 * this is computed from records anyway, so a difference means a bug that would otherwise only show when addresses run out.
 */
export async function reconcile(context: Context): Promise<ReconcileReport> {
  const freed: string[] = [];
  const claimed: string[] = [];
  for (const { id } of [...context.state.networks.values()]) {
    // One network at a time, so requests for addresses on others continue.
    await context.locks.run([exclusive(networkLock({ id }))], async () => {
      const network = context.state.networks.get(id);
      if (network === undefined || network.configOnly || addressSpaceOf(context, network) === null) return;
      const corrected = context.ipam.reconcileNetwork(id, [...takenAddresses(context.state, id), ...context.leases.of(id)]);
      freed.push(...corrected.freed.map((address) => `${network.name} ${address}`));
      claimed.push(...corrected.claimed.map((address) => `${network.name} ${address}`));
    });
  }
  const keys = await context.locks.run([exclusive(NETWORKS_LOCK)], () => deleteOrphanedKeys(context));
  const { released, waiting } = await context.ipam.reconcileLeases();
  const report = { freed, claimed, keys, released, waiting };
  if (freed.length + claimed.length + keys.length + released > 0) {
    context.log("warn", "released leaked addresses", { ...report });
  }
  if (waiting > 0) context.log("warn", "cannot release addresses and pools yet, because their IPAM plugins don't answer", { waiting });
  return report;
}

/** Deletes what IPAM stored for pools whose networks don't exist, and returns the keys. */
async function deleteOrphanedKeys(context: Pick<Context, "state" | "ipam" | "drivers" | "store" | "leases">): Promise<string[]> {
  const { state, ipam } = context;
  if (state.setAside.of("network").length > 0) return []; // because their pools are unknown
  const known = new Set(
    [...state.networks.values()].flatMap((network) => {
      const space = network.configOnly ? null : addressSpaceOf(context, network);
      return space === null ? [] : ipam.keysOf(network, space);
    }),
  );
  for (const one of context.leases.asked) known.add(keptKey(one));
  for (const id of state.networks.keys()) for (const one of reservationsOn(context, id)) known.add(reservationKey(one));
  const outlivesNetwork = (key: string): boolean => key === ULA_KEY || key.startsWith(LEASE_PREFIX) || key.startsWith(DOOR_ADDRESS_PREFIX);
  const orphans = [...state.ipam.keys()].filter((key) => !outlivesNetwork(key) && !known.has(key));
  if (orphans.length > 0) await commit(context, [], orphans);
  return orphans;
}
