// This host's own endpoints on overlays: where it may have one, which address it requests, and how the cluster's other hosts see it.

import { hostSandboxId } from "../../cluster/rows.ts";
import type { OwnEndpoint } from "../../cluster/view.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import { describeReserved, reservedPrefixes } from "../../ipam/reserved-prefixes.ts";
import { canonicalAddress, formatAddress } from "../../net/address.ts";
import { parsePrefix, prefixSize } from "../../net/prefix.ts";
import { PrefixSet } from "../../net/prefix-set.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { type EndpointRecord, isServedByEngine, type NetworkRecord, type SandboxRecord } from "../../records/records.ts";
import { EGRESS_NETWORK, isMesh } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { attachedSubnets, hostNeeds, subnetsOf } from "./host-conflicts.ts";

/**
 * Of a `weft_gwbridge` that is only for what sandboxes don't have by this host's own endpoints. Without the label, it provides egress for
 * all overlays.
 */
export const FALLBACK_LABEL = "weft.fallback";

/** The priority of a Docker container's endpoints that can carry its outbound traffic. Without one, it uses Docker's own bridge. */
export const BY_HOST = 1;

/** Reports whether the sandbox can use this host's address on the endpoint's network for egress. */
export const mayLeaveByHost = (sandbox: Pick<SandboxRecord, "engine">, { gwPriority }: Pick<EndpointRecord, "gwPriority">): boolean =>
  !isServedByEngine(sandbox) || gwPriority === BY_HOST;

/** Reports whether this host joins the network automatically, as soon as one of its sandboxes does. */
export function joinsByItself(
  { cluster, drivers, egress, state }: Pick<ViewContext, "cluster" | "drivers" | "egress" | "state">,
  network: NetworkRecord,
): boolean {
  const isOfCluster = network.cluster && (cluster?.self ?? null) !== null;
  if (egress !== true || !isOfCluster || !drivers.get(network.driver).admitsHosts?.(network)) return false;
  const bridge = state.networkByName(EGRESS_NETWORK);
  return bridge === undefined || bridge.labels[FALLBACK_LABEL] !== undefined;
}

/** Reports whether hosts outside a cluster share the network, whose addresses this host doesn't know. */
export const sharesWithPeers = ({ state }: Pick<PlanContext, "state">, { id, cluster }: NetworkRecord): boolean =>
  !cluster && [...state.peers.values()].some(({ networkId }) => networkId === null || networkId === id);

/** What this host could no longer reach if it had an address on the network, as a text. Null: nothing. */
export async function hiddenBy(
  context: Pick<ViewContext, "drivers" | "namespaces" | "nameServers" | "state">,
  network: NetworkRecord,
): Promise<string | null> {
  const attached = (await attachedSubnets(context)).map((prefix) => ({ prefix, what: ", which this host is attached to" }));
  // A project's overlay from before the cluster may have the subnet of one of the cluster's, and then gets the routes.
  const isApart = (one: NetworkRecord): boolean => !network.cluster && one.cluster && one.host === undefined && !isMesh(one);
  const others = subnetsOf([...context.state.networks.values()].filter((one) => one.id !== network.id && !isApart(one))).map(
    ({ name, prefix }) => ({ prefix, what: ` of network ${name}` }),
  );
  const taken = new PrefixSet([...attached, ...others, ...reservedPrefixes(await hostNeeds(context))]);
  for (const { subnet } of network.ipam) {
    const found = taken.overlapping(parsePrefix(subnet));
    if (found !== undefined) return `${subnet} overlaps ${describeReserved(found)}`;
  }
  return null;
}

/** In larger subnets, hosts start after this many addresses. */
const OFFSET_MAX = 65_534n;
const CANDIDATES_MAX = 4096n;

/** The addresses on the network that are known to be in use. */
export function takenAddresses({ state, cluster }: Pick<PlanContext, "state" | "cluster">, network: NetworkRecord): Set<string> {
  const taken = new Set<string>();
  const take = (text: string | null): unknown => text !== null && taken.add(canonicalAddress(bareAddress(text)));
  for (const { ipv4, ipv6 } of [...state.endpointsOfNetwork(network.id), ...(cluster?.endpointsOf(network.id) ?? [])]) {
    take(ipv4);
    take(ipv6);
  }
  for (const { gateway, auxAddresses } of network.ipam) for (const text of [gateway, ...Object.values(auxAddresses)]) take(text);
  return taken;
}

/**
 * The addresses to request, in turn: those where containers expect this host, then the last unused ones of the range, to leave the first
 * ones to sandboxes. Both families use the same position in their ranges. `sparesEnd`: leaves out the last sixteenth, because Compose
 * files often have static addresses such as .254.
 */
export function* hostAddresses(
  network: NetworkRecord,
  taken: ReadonlySet<string>,
  expected: readonly string[] = [],
  sparesEnd = false,
): Generator<Pick<EndpointRecord, "ipv4" | "ipv6">> {
  if (expected.length > 0 && !expected.some((address) => taken.has(canonicalAddress(address))))
    yield { ipv4: expected.find((address) => !isIpv6(address)) ?? null, ipv6: expected.find(isIpv6) ?? null };
  const pair = subnetPairs(network.ipam)[0];
  const ranges = [pair?.ipv4, pair?.ipv6].map((config) => (config ? parsePrefix(config.ipRange ?? config.subnet) : null));
  const present = ranges.filter((range) => range !== null);
  if (present.length === 0) return;
  const sizes = present.map(prefixSize);
  const end = [OFFSET_MAX, ...sizes.map((size) => size - 2n)].reduce((least, one) => (one < least ? one : least));
  const last = sparesEnd ? end - end / 16n : end;
  const at = (range: (typeof ranges)[number], offset: bigint): string | null =>
    range && formatAddress({ family: range.family, value: range.value + offset });
  for (let offset = last; offset > 0n && offset > last - CANDIDATES_MAX; offset--) {
    const [ipv4, ipv6] = [at(ranges[0]!, offset), at(ranges[1]!, offset)];
    if (![ipv4, ipv6].some((text) => text !== null && taken.has(text))) yield { ipv4, ipv6 };
  }
}

const rows = new WeakMap<NetworkRecord, OwnEndpoint>();

/** The host's endpoint as sent to other hosts. Undefined: it has none. */
export function hostRow({ cluster }: Pick<PlanContext, "cluster">, network: NetworkRecord): OwnEndpoint | undefined {
  const node = cluster?.self?.id;
  if (network.host === undefined || node === undefined) return undefined;
  let row = rows.get(network);
  if (row === undefined) {
    const { id, mac, ipv4, ipv6 } = network.host;
    // A row needs a name, and this one can't take a sandbox's.
    const name = node.slice(0, 12);
    row = {
      endpoint: {
        ...{ id, networkId: network.id, name, aliases: [], mac, ipv4, ipv6, interfaceName: null },
        requested: { ipv4: null, ipv6: null, linkLocal: [] },
      },
      sandbox: { id: hostSandboxId(node), name, hostname: name, exposed: [], ports: [], sysctls: {} },
      member: null,
    };
    rows.set(network, row);
  }
  return row;
}
