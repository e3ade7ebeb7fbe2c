// The network of a cluster's pods: Weft's, or that of CNI's reference plugins with routes between the nodes. By the latter, tests show that they demand
// what Kubernetes does, and nothing else.
import { eventually } from "../daemon.ts";
import { KubernetesCluster, type KubernetesNode, PODS } from "./kubernetes-cluster.ts";

/** Starts the cluster, and waits until its nodes are ready. */
export async function runningCluster(network: "weft" | "reference"): Promise<KubernetesCluster> {
  const cluster = await KubernetesCluster.boot();
  try {
    const api = await cluster.startControlPlane();
    for (const node of cluster.nodes) await node.startContainerd();
    for (const node of cluster.nodes) await node.startKubelet(api);
    await (network === "weft" ? useWeft(cluster) : useReferencePlugins(cluster));
    for (const node of cluster.nodes) await node.startProxy(api, "nftables");
    await api.kubectl("wait", "--for=condition=Ready", "node", "--all", "--timeout=120s");
  } catch (error) {
    await cluster.end();
    throw error;
  }
  return cluster;
}

/** What an administrator does on nodes with Weft's package. */
export async function useWeft(cluster: KubernetesCluster): Promise<void> {
  const [first] = cluster.nodes;
  const manifest = await first!.weft("kubernetes", "manifest", "--packages");
  await cluster.api.applyText(manifest);
  for (const node of cluster.nodes) await startWeft(cluster, node);
}

/** Starts a node's daemon with the same rights as kubelet. */
export const startWeft = ({ api }: KubernetesCluster, node: KubernetesNode): Promise<void> =>
  node.startWeft(
    `kubernetes.config=${api.kubeconfig(`system:node:${node.name}`, "system:nodes")}`,
    `kubernetes.podCidrs=${JSON.stringify(PODS)}`,
  );
/** Resolves to each node's ranges when the controllers have assigned them. */
export function podRanges({ api, nodes }: KubernetesCluster): Promise<readonly (readonly string[])[]> {
  const ranges = async ({ name }: KubernetesNode): Promise<string[] | null> =>
    JSON.parse((await api.kubectl("get", "node", name, "--ignore-not-found", "-o", "json")) || "{}").spec?.podCIDRs ?? null;
  return Promise.all(nodes.map((node) => eventually(`${node.name} has ranges`, () => ranges(node))));
}

export async function useReferencePlugins(cluster: KubernetesCluster): Promise<void> {
  const all = await podRanges(cluster);
  for (const [at, node] of cluster.nodes.entries()) {
    const ipam = { type: "host-local", ranges: all[at]!.map((subnet) => [{ subnet }]), routes: [{ dst: "0.0.0.0/0" }, { dst: "::/0" }] };
    const plugins = [
      { type: "bridge", bridge: "cni0", isGateway: true, hairpinMode: true, ipam },
      { type: "portmap", capabilities: { portMappings: true }, snat: true },
    ];
    for (const [other, ranges] of all.entries()) {
      if (other === at) continue;
      for (const [family, range] of ranges.entries()) {
        const via = family === 0 ? cluster.nodes[other]!.address : `fd80::${other + 1}`;
        await node.do("ip", "route", "replace", range, "via", via);
      }
    }
    const [ipv4, ipv6] = PODS;
    const leave = [`ip saddr ${ipv4} ip daddr != ${ipv4} masquerade`, `ip6 saddr ${ipv6} ip6 daddr != ${ipv6} masquerade`];
    const rules = leave.map((rule) => `add rule inet pods leave oifname != "cni0" ${rule}`);
    const table = "add table inet pods; add chain inet pods leave { type nat hook postrouting priority 100; }";
    await node.do("nft", [table, ...rules].join("; "));
    await node.write("/etc/cni/net.d/10-pods.conflist", JSON.stringify({ cniVersion: "1.0.0", name: "pods", plugins }));
  }
}
