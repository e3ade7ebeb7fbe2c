// A cluster that moves from flannel to Weft node by node: both connect its pods, and later Weft alone does.
// @needs flannel
import { join } from "node:path";
import { afterEach, expect, it } from "vitest";
import { KubernetesCluster, type KubernetesNode, PODS } from "../support/kubernetes/kubernetes-cluster.ts";
import { podRanges } from "../support/kubernetes/kubernetes-network.ts";
import { askFrom, deployment, readyPods } from "../support/kubernetes/kubernetes-pods.ts";
import { flannel, NODE_PROGRAMS } from "../support/programs/kubernetes-node.ts";

/** Where the kernel's VXLAN devices listen if nobody says anything else. */
const FLANNEL_PORT = 8472;

let cluster: KubernetesCluster;
afterEach(() => cluster?.end(), 60_000);

const startWeft = (node: KubernetesNode, encapsulate: string): Promise<void> =>
  node.startWeft(
    `kubernetes.config=${cluster.api.kubeconfig(`system:node:${node.name}`, "system:nodes")}`,
    `kubernetes.podCidrs=${JSON.stringify(PODS)}`,
    `kubernetes.encapsulate=${encapsulate}`,
    `vxlanPort=${FLANNEL_PORT}`,
  );

/** As flannel's manifest does, with CNI's plugin that flannel's own one calls. */
async function startFlannel(node: KubernetesNode, type: string, own: readonly string[]): Promise<void> {
  const [network, ipv6] = PODS;
  await node.write(
    "/etc/kube-flannel/net-conf.json",
    JSON.stringify({ Network: network, EnableIPv6: true, IPv6Network: ipv6, Backend: { Type: type } }),
  );
  const config = cluster.api.kubeconfig(`flannel-${node.name}`, "system:masters");
  node.start("flanneld", [
    ...["env", `NODE_NAME=${node.name}`, join(NODE_PROGRAMS, "flanneld")],
    ...[config, "/etc/kube-flannel/net-conf.json", "lan"],
  ]);
  const ipam = { type: "host-local", ranges: own.map((subnet) => [{ subnet }]), routes: [{ dst: "0.0.0.0/0" }, { dst: "::/0" }] };
  const bridge = { type: "bridge", bridge: "cni0", isGateway: true, hairpinMode: true, mtu: 1430, ipam };
  await node.write("/etc/cni/net.d/10-flannel.conflist", JSON.stringify({ cniVersion: "1.0.0", name: "cbr0", plugins: [bridge] }));
}

/** Pairs of pods that don't reach each other, with the address. */
async function apart(): Promise<string[]> {
  const pods = await readyPods(cluster, "web");
  const answers = await Promise.all(
    pods.map(async (from) => {
      const others = pods.filter((pod) => pod !== from).flatMap(({ name, addresses }) => addresses.map((address) => ({ name, address })));
      const targets = others.map(({ address }) => `${address} 80`);
      const found = await askFrom(cluster, from, targets);
      return others.flatMap(({ name, address }, at) => (found[at]!.pod === name ? [] : `${from.node} to ${address}`));
    }),
  );
  return answers.flat();
}

it.each([
  ["vxlan", "auto"],
  ["host-gw", "never"],
])(
  "shares a network with flannel by %s, and takes over its nodes",
  async (type, encapsulate) => {
    await flannel();
    cluster = await KubernetesCluster.boot();
    const api = await cluster.startControlPlane();
    const [a, b, c] = cluster.nodes as readonly [KubernetesNode, KubernetesNode, KubernetesNode];
    for (const node of cluster.nodes) {
      await node.startContainerd();
      await node.startKubelet(api);
    }
    const ranges = await podRanges(cluster);
    await api.applyText(await a.weft("kubernetes", "manifest", "--packages"));
    await startFlannel(c, type, ranges[2]!);
    for (const node of [a, b]) await startWeft(node, encapsulate);
    await api.kubectl("wait", "--for=condition=Ready", "node", "--all", "--timeout=120s");
    await api.apply(deployment("web", 6));
    await expect.poll(apart, { timeout: 60_000 }).toEqual([]);

    await api.kubectl("drain", "c", "--ignore-daemonsets", "--force", "--delete-emptydir-data", "--timeout=120s");
    await c.kill("flanneld");
    await c.do(
      "sh",
      "-c",
      "rm /etc/cni/net.d/10-flannel.conflist; ip link del flannel.1; ip link del flannel-v6.1; ip link del cni0; ip route flush proto static; true",
    );
    await startWeft(c, encapsulate);
    await api.kubectl("uncordon", "c");
    await api.kubectl("rollout", "restart", "deployment/web");
    await expect.poll(apart, { timeout: 120_000 }).toEqual([]);
    expect(new Set((await readyPods(cluster, "web")).map(({ node }) => node)).size).toBe(3);
  },
  900_000,
);
