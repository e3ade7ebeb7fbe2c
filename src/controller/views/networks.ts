// Finds, lists and shows networks.

import { notFound, WeftError } from "../../base/errors.ts";
import type { Use } from "../../base/references.ts";
import { someOf } from "../../base/text.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { AddressSpace } from "../../ipam/default-pools.ts";
import { isEncrypted } from "../../records/encryption.ts";
import { shownNetworkName } from "../../records/projects.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { DEFAULT_BRIDGE, DEFAULT_NETWORK } from "../../records/roles.ts";
import { overlapWarning } from "../plan/host-conflicts.ts";
import { lanWarnings } from "../plan/lan.ts";
import { clusterPeers } from "../plan/other-hosts.ts";
import { admissiblePeers, leftOutWarnings } from "../plan/peers.ts";
import type { ViewContext } from "../state/context.ts";
import { enginesOf } from "../state/engines.ts";
import { byName, resolve } from "../state/names.ts";
import { unaskedHostsOf } from "../state/unasked-hosts.ts";
import type { NetworkView } from "../types.ts";
import { composeNetworks, networkCalled } from "./compose-names.ts";
import { firewallWarnings } from "./firewalls.ts";
import { plainWarnings } from "./plain-networks.ts";
import { orphanedPolicies } from "./project-policies.ts";

/** For the name that Compose gives a project's network. */
const NOT_OF_CLUSTER =
  "this host only sees its own networks, and those that span the cluster. If the project runs on another host, run `weft project convert --cluster` in its folder there";

/** `reference`: see state/names.ts. */
export function findNetwork(
  context: Pick<ViewContext, "state"> & Partial<Pick<ViewContext, "features" | "cluster">>,
  reference: string,
  use?: Use,
): NetworkRecord {
  const name = reference === DEFAULT_NETWORK ? DEFAULT_BRIDGE : reference;
  return resolve("network", name, context.state.networks, (exact) => networkCalled(context, exact), {
    matches: (text) => composeNetworks(context, text),
    shown: shownNetworkName,
    use,
    advice: context.cluster?.self?.isManager === false && name.endsWith("_default") ? NOT_OF_CLUSTER : undefined,
  });
}

/**
 * The network with this id, whose lock the caller holds. `reference` named it before the caller waited for the lock. It isn't looked up
 * again, because the network may have been removed in the meantime, and another network may have its name.
 */
export function heldNetwork({ state }: Pick<ViewContext, "state">, id: Id, reference: string): NetworkRecord {
  const network = state.networks.get(id);
  if (network === undefined) throw notFound(`network ${reference} not found`);
  return network;
}

export function listNetworks({ state, pending }: Pick<ViewContext, "state" | "pending">): NetworkRecord[] {
  return [...state.networks.values()].filter(({ id }) => !pending.has(id)).sort(byName);
}

const INCOMPLETE = "no manager answers, so this host only knows the sandboxes on networks that it is on";

/**
 * Returns the result of `view`, which sees all endpoints of the network, even on a worker that isn't on it. Without `reference`, it sees
 * those of all networks. If some are missing, `view` gets a warning, and its error for an unknown sandbox gives the reason.
 */
export async function withAllEndpoints<T>(
  context: Pick<ViewContext, "cluster" | "features" | "state">,
  reference: string | undefined,
  view: (warnings: readonly Diagnostic[]) => T,
): Promise<T> {
  const { cluster, state } = context;
  if (!cluster?.self) return view([]);
  return await cluster.withEndpointsOf(
    reference ? [findNetwork(context, reference, "show").id] : [...state.networks.keys()],
    (isComplete) => {
      try {
        return view(isComplete ? [] : [diagnostic("endpoints-unknown")`${INCOMPLETE}: ${remedy`run the command on a manager`}`]);
      } catch (error) {
        if (isComplete || !(error instanceof WeftError) || error.code !== "NOT_FOUND") throw error;
        throw notFound(`${error.message}. It may be on another host: ${INCOMPLETE}`);
      }
    },
  );
}

/** After this long, a host that is up has tried the subnets or ports, and warns itself. */
const UNASKED_MS = 60_000;

/** Names the hosts about which nothing was known when the network or service got these subnets or ports. Null: there are none left. */
export function unaskedWarning(
  { features, cluster, clock }: Pick<ViewContext, "features" | "cluster" | "clock">,
  id: Id,
  wanted: readonly string[],
): Diagnostic | null {
  const unasked = unaskedHostsOf({ features }).get(id);
  if (unasked === undefined || cluster === undefined) return null;
  const isRecent = Date.parse(clock.nowIso()) - Date.parse(unasked.at) < UNASKED_MS;
  const distances = cluster.distances();
  const isUnheard = (node: NodeRow): boolean => cluster.inUseBy(node) === null && distances.get(node.id) === Number.POSITIVE_INFINITY;
  const silent = cluster.otherNodes().filter((node) => isRecent || isUnheard(node));
  const hosts = unasked.hosts.filter((name) => silent.some((node) => node.name === name));
  if (hosts.length === 0 || wanted.length === 0) return null;
  const hostUnconfirmed = diagnostic("host-unconfirmed", hosts[0]);
  return hostUnconfirmed`${hosts.length === 1 ? "host" : "hosts"} ${someOf(hosts)} didn't confirm in time that ${wanted.join(" or ")} is free there: ${remedy`${command("weft status")} on that host warns if it isn't`}`;
}

export function inspectNetwork(context: ViewContext, reference: string): NetworkView {
  const { state, pending } = context;
  const network = findNetwork(context, reference, "show");
  if (pending.has(network.id)) throw notFound(`network ${reference} not found`);
  const endpoints = state
    .endpointsOfNetwork(network.id)
    .filter(({ id, sandboxId }) => !pending.has(id) && (sandboxId === null || !pending.has(sandboxId)))
    .sort(byName)
    .map((endpoint) => ({ endpoint, sandbox: endpoint.sandboxId === null ? null : (state.sandboxes.get(endpoint.sandboxId) ?? null) }));
  const driver = context.drivers.get(network.driver);
  const domains = (driver.declareNetwork(network, []).domains ?? []).map(({ id }) => id);
  const peers = driver.hasPeers
    ? [
        ...admissiblePeers(context, network).filter(({ networkId }) => networkId === null || networkId === network.id),
        ...clusterPeers(context, network),
      ]
    : [];
  const subnets = addressSpaceOf(context, network) === null ? {} : context.ipam.usage(network.id);
  const chosenOptions = driver.chosenOptions?.(network) ?? {};
  const overlap = overlapWarning(context, network.id);
  const late = unaskedWarning(
    context,
    network.id,
    network.ipam.map(({ subnet }) => subnet),
  );
  const warnings = [
    ...[overlap, late].filter((one) => one !== null),
    ...plainWarnings(context, network),
    ...(driver.warnings?.(network) ?? []),
    ...orphanedPolicies(context, network),
    ...enginesOf(context).plugins.flatMap((one) => one.networkWarning?.(network) ?? []),
    ...lanWarnings(context, network.id),
    ...firewallWarnings(context, [network]),
    ...leftOutWarnings(context, network),
  ];
  return { network, endpoints, peers, domains, subnets, encrypted: isEncrypted(network), chosenOptions, warnings };
}

/** Null: the network has no address pools. */
export function addressSpaceOf({ drivers }: Pick<ViewContext, "drivers">, network: Pick<NetworkRecord, "driver">): AddressSpace | null {
  return drivers.get(network.driver).addressSpace;
}
