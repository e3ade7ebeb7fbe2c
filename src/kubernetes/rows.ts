// Translates the API server's objects into those of a Weft cluster: nodes are hosts, their pod ranges are ranges of one routed network, and
// pods are endpoints. Everything follows from names and addresses, so nodes reach each other without exchanging anything.
import { hash } from "node:crypto";
import { memo } from "../base/memo.ts";
import { shortId } from "../base/text.ts";
import { DIRECT } from "../cluster/host-traits.ts";
import { PROTOCOL_WORD } from "../cluster/protocol-number.ts";
import type { EndpointRow, NodeId, NodeRow, RangeRow } from "../cluster/rows.ts";
import { formatAddress } from "../net/address.ts";
import { macFromNumber, macToNumber } from "../net/mac.ts";
import { containsPrefix, firstAddress, type Prefix, parsePrefix } from "../net/prefix.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import type { PolicyRecord } from "../records/policies.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import type { Encapsulation } from "../routes/types.ts";
import { flannelOf } from "./flannel.ts";
import type { KubernetesObjects, NamespaceObject, NodeObject, PodObject } from "./objects.ts";
import { podLabels } from "./policies.ts";
import type { ServiceStation } from "./services.ts";

export interface PodNetworkSettings {
  /** The subnets that contain the nodes' ranges. */
  readonly podCidrs: readonly string[];
  readonly encapsulate: Encapsulation;
  readonly vni: number;
  /** The UDP port of VXLAN on all nodes. */
  readonly vxlanPort: number;
}

export const POD_NETWORK = "pods";
/** Prefix length of a node's range, in case its cluster assigns other lengths. Nothing is claimed with it. */
const RANGE_LENGTHS = { 4: 24, 6: 64 } as const;

export const POD_NETWORK_ID: Id = hash("sha256", "the pod network of Kubernetes");

export const nodeId = (name: string): NodeId => hash("sha256", `node ${name}`).slice(0, 32);

/** A locally administered MAC as a number. The node uses it on the link between nodes (drivers/routed/transit.ts). */
const nodeNumber = (name: string): number => {
  const bytes = hash("sha256", name, "buffer");
  return ((bytes[0]! & 0xfc) | 0x02) * 2 ** 40 + bytes.readUIntBE(1, 5);
};

/** The same record on all nodes. */
export function podNetwork(settings: PodNetworkSettings, policies: readonly PolicyRecord[]): NetworkRecord {
  const { podCidrs, encapsulate, vni } = settings;
  const mode = "nat-unprotected";
  return {
    ...{ id: POD_NETWORK_ID, name: POD_NETWORK, createdAt: new Date(0).toISOString(), role: "user", driver: "routed" },
    ...{ scope: "global", cluster: true, internal: false, attachable: true, ingress: false, configOnly: false, configFrom: null },
    ...{ enableIpv4: podCidrs.some((one) => !isIpv6(one)), enableIpv6: podCidrs.some(isIpv6) },
    ...{ ipamDriver: "default", ipamOptions: {}, ipam: [], labels: {} },
    options: {
      "weft.encapsulate": encapsulate,
      // Kubernetes requires that everything with a route to a pod can connect to it, unless policies forbid it.
      "com.docker.network.bridge.gateway_mode_ipv4": mode,
      "com.docker.network.bridge.gateway_mode_ipv6": mode,
    },
    driverState: {
      divisions: podCidrs.map((subnet) => ({ subnet, length: RANGE_LENGTHS[isIpv6(subnet) ? 6 : 4] })),
      vnis: [vni],
      ...{ interfaceName: `br-${shortId(POD_NETWORK_ID)}`, transitName: `rt-${shortId(POD_NETWORK_ID)}` },
      ...{ gatewayMac: macFromNumber(nodeNumber(POD_NETWORK)), byHost: true },
    },
    ...(policies.length === 0 ? {} : { policies }),
  };
}

/** The MAC of a Weft node on the link between nodes. */
export const nodeMac = (name: string): string => macFromNumber(nodeNumber(name));

/**
 * Reports whether flannel connects the node's pods. Without VXLAN, a Weft node that has written the same annotations for flannel counts
 * too.
 */
export function isOfFlannel(node: NodeObject): boolean {
  const flannel = flannelOf(node);
  return flannel !== null && ![flannel.macs[4], flannel.macs[6]].includes(nodeMac(node.name));
}

/** For IPv6, flannel's VXLAN is a separate device, and so a separate host here. */
const byIpv6 = (name: string): string => `${name} over IPv6`;

/**
 * Empty: it has no address yet. Fields that only Weft clusters use are empty. `isOwn`: it is this node, whose annotations may still be
 * flannel's.
 */
export function nodeRows(node: NodeObject, { vxlanPort }: PodNetworkSettings, isOwn: boolean): NodeRow[] {
  const { name, labels } = node;
  const flannel = !isOwn && isOfFlannel(node) ? flannelOf(node) : null;
  const addresses = [...new Set([...(flannel?.addresses ?? []), ...node.addresses])];
  if (addresses.length === 0) return [];
  const row = (id: NodeId, number: number, own: readonly string[], traits: readonly string[]): NodeRow => ({
    ...{ id, number, name, role: "worker", availability: "active", labels: { ...labels } },
    ...{ addresses: [...own], vxlanPort, clusterPort: 0, fingerprints: [], publicKey: "", exchangeKey: "", version: "" },
    // Nodes exchange nothing, so none ever awaits an upgrade.
    features: [PROTOCOL_WORD, ...traits],
    joinedAt: "",
  });
  // flannel's VXLAN doesn't accept plain packets.
  if (flannel?.type !== "vxlan") return [row(nodeId(name), nodeNumber(name), addresses, [DIRECT])];
  return ([4, 6] as const).flatMap((family) => {
    const [mac, own] = [flannel.macs[family], addresses.filter((one) => isIpv6(one) === (family === 6))];
    return mac === null || own.length === 0 ? [] : row(nodeId(family === 4 ? name : byIpv6(name)), macToNumber(mac), own, []);
  });
}

interface NodeRanges {
  readonly id: NodeId;
  readonly prefixes: readonly Prefix[];
  readonly ranges: readonly [string, RangeRow][];
}

type Strays = { readonly own: NodeRanges | undefined; readonly ranges: readonly [string, RangeRow][] };

// Each change of a pod needs the ranges of all others.
const strays = new WeakMap<EndpointRow, Strays>();

const nodeRangesOf = memo((node: NodeObject): NodeRanges => {
  const id = nodeId(node.name);
  const prefixes = node.podCidrs.map((cidr) => parsePrefix(cidr));
  const isApart = isOfFlannel(node) && flannelOf(node)?.type === "vxlan";
  const ranges = prefixes.map((prefix): [string, RangeRow] => {
    const holder = isApart && prefix.family === 6 ? nodeId(byIpv6(node.name)) : id;
    return [formatAddress(firstAddress(prefix)), { node: holder, length: prefix.length }];
  });
  return { id, prefixes, ranges };
});

/** The ranges of a node, by their first addresses. `isOwn`: as in `nodeRows`. */
export function rangeRows(node: NodeObject, isOwn: boolean): readonly [string, RangeRow][] {
  const { id, ranges } = nodeRangesOf(node);
  return isOwn ? ranges.map(([first, range]) => [first, { ...range, node: id }]) : ranges;
}

/**
 * Pods outlive their node's range if the node is deleted and recreated, because it gets another range. Each pod keeps its address until it
 * is gone.
 */
export function strayRanges(nodes: KubernetesObjects["nodes"], pods: readonly EndpointRow[]): [string, RangeRow][] {
  const known = new Map([...nodes.values()].map(nodeRangesOf).map((place) => [place.id, place]));
  return pods.flatMap((pod) => {
    const own = known.get(pod.node);
    const last = strays.get(pod);
    if (last !== undefined && last.own === own) return last.ranges;
    const ranges = own === undefined ? [] : outside(pod, own);
    strays.set(pod, { own, ranges });
    return ranges;
  });
}

const outside = ({ node, ipv4, ipv6 }: EndpointRow, { prefixes }: NodeRanges): [string, RangeRow][] =>
  [ipv4, ipv6].flatMap((text): [string, RangeRow][] => {
    if (text === null) return [];
    const prefix = parsePrefix(text);
    return prefixes.some((range) => containsPrefix(range, prefix)) ? [] : [[bareAddress(text), { node, length: prefix.length }]];
  });

/**
 * `keys`: the labels that policies use. The row also says which of them the pod lacks, because some policies select by that. Null: others
 * know nothing about the pod, because it has the node's addresses, or none, or because its labels aren't all known.
 */
export function endpointRow(pod: PodObject, namespace: NamespaceObject | undefined, keys: readonly string[]): EndpointRow | null {
  const { name, uid, node, addresses, isOnHostNetwork, hasEnded } = pod;
  if (isOnHostNetwork || hasEnded || addresses.length === 0 || node === "" || namespace === undefined) return null;
  const id = hash("sha256", `pod ${uid}`);
  return {
    ...{ id, networkId: POD_NETWORK_ID, node: nodeId(node), name: podName(pod), sandboxId: id, hostname: name, aliases: [] },
    ...{ mac: null, ipv4: withLength(addresses, 4), ipv6: withLength(addresses, 6), linkLocal: [], serves: [] },
    labels: { ...Object.fromEntries(keys.map((key) => [key, null])), ...podLabels(pod, namespace) },
  };
}

/** The addresses of a service, which no pod has. A load balancer gets a separate row. */
export function serviceRow({ name, addresses, labels }: ServiceStation): EndpointRow {
  const id = hash("sha256", `service ${name} ${addresses.join()}`);
  return {
    ...{ id, networkId: POD_NETWORK_ID, node: "", name, sandboxId: id, hostname: "", aliases: [], mac: null, linkLocal: [], serves: [] },
    ...{ ipv4: withLength(addresses, 4), ipv6: withLength(addresses, 6), labels },
  };
}

function withLength(addresses: readonly string[], family: 4 | 6): string | null {
  const address = addresses.find((one) => isIpv6(one) === (family === 6));
  return address === undefined ? null : `${address}/${family === 4 ? 32 : 128}`;
}

/** The name that Weft's sandboxes have for pods. */
export const podName = ({ name, namespace }: Pick<PodObject, "name" | "namespace">): string => `${name}.${namespace}`;
