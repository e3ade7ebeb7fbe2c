// The network of a whole Kubernetes cluster of real programs: three nodes with kubelet and kube-proxy, and pods that the scheduler places.
// WEFT_TEST_NETWORK=reference runs the same with CNI's reference plugins, which shows that the tests demand what Kubernetes does.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { KubernetesCluster, KubernetesNode, ProxyMode } from "../support/kubernetes/kubernetes-cluster.ts";
import { runningCluster } from "../support/kubernetes/kubernetes-network.ts";
import { type Answer, ask, askFrom, deployment, readyPods, service, type WebPod } from "../support/kubernetes/kubernetes-pods.ts";

const NETWORK = process.env.WEFT_TEST_NETWORK === "reference" ? "reference" : "weft";
const PODS = 30;
const NODE_PORT = 30080;
const HOST_PORT = 8080;
const FAMILIES = [0, 1] as const;

let cluster: KubernetesCluster;
let pods: readonly WebPod[];

beforeAll(async () => {
  cluster = await runningCluster(NETWORK);
  await cluster.api.apply(deployment("web", PODS), service("web", { type: "NodePort" }, { nodePort: NODE_PORT }));
  pods = await readyPods(cluster, "web");
}, 1_800_000);
afterAll(() => cluster?.end(), 60_000);

/** What isn't as it should be, a line each. */
const wrongOnes = (targets: readonly string[], answers: readonly Answer[], isRight: (answer: Answer, at: number) => boolean): string[] =>
  answers.flatMap((answer, at) => (isRight(answer, at) ? [] : [`${targets[at]}: ${answer.pod || "no answer"}, client ${answer.client}`]));

it(`connects ${PODS} pods with each other, which see their addresses`, async () => {
  expect(new Set(pods.map(({ node }) => node)).size).toBe(3);
  for (const family of FAMILIES) {
    for (const from of pods) {
      const others = pods.filter((pod) => pod !== from);
      const targets = others.map(({ addresses }) => `${addresses[family]} 80`);
      const isRight = ({ pod, client }: Answer, at: number) => pod === others[at]!.name && client === from.addresses[family];
      expect(wrongOnes(targets, await askFrom(cluster, from, targets), isRight), from.name).toEqual([]);
    }
  }
}, 600_000);

/** By which clients reach services: a pod on each node, the nodes themselves, and a machine that isn't of the cluster. */
function clients(): readonly { name: string; isOutside: boolean; ask: (targets: readonly string[]) => Promise<readonly Answer[]> }[] {
  const ofPod = ({ name }: KubernetesNode) => {
    const pod = pods.find(({ node }) => node === name)!;
    return { name: `a pod on ${name}`, isOutside: false, ask: (targets: readonly string[]) => askFrom(cluster, pod, targets) };
  };
  const ofNode = (node: KubernetesNode) => ({
    name: `node ${node.name}`,
    isOutside: false,
    ask: (targets: readonly string[]) => ask((...argv) => node.machine.do(argv), targets),
  });
  const outside = {
    name: "outside",
    isOutside: true,
    ask: (targets: readonly string[]) => ask((...argv) => cluster.client(...argv), targets),
  };
  return [...cluster.nodes.map(ofPod), ...cluster.nodes.map(ofNode), outside];
}

describe.each<ProxyMode>(["nftables", "iptables"])("with kube-proxy by %s", (mode) => {
  beforeAll(async () => {
    for (const node of cluster.nodes) await node.changeProxy(cluster.api, mode);
  });

  it("leads clients to services by ClusterIP, and by the port of each node", async () => {
    const clusterIps = (await cluster.api.kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIPs[*]}")).split(" ");
    expect(clusterIps).toHaveLength(2);
    const byNode = cluster.nodes.flatMap(({ addresses }) => addresses.map((address) => `${address} ${NODE_PORT}`));
    for (const client of clients()) {
      const targets = [...(client.isOutside ? [] : clusterIps.map((address) => `${address} 80`)), ...byNode];
      const all = () => client.ask(targets).then((answers) => wrongOnes(targets, answers, ({ pod }) => pod !== ""));
      // kube-proxy writes its rules when it has seen all objects.
      await expect.poll(all, { timeout: 60_000, message: client.name }).toEqual([]);
    }
  });

  it("shows a pod the address of a client on its own node", async () => {
    const [server, client] = pods.filter(({ node }) => node === pods[0]!.node) as [WebPod, WebPod];
    await cluster.api.kubectl("label", "pod", server.name, "--overwrite", `only=${mode}`);
    await cluster.api.apply(service(`only-${mode}`, {}, {}, { only: mode }));
    const clusterIps = (await cluster.api.kubectl("get", "service", `only-${mode}`, "-o", "jsonpath={.spec.clusterIPs[*]}")).split(" ");
    const targets = clusterIps.map((address) => `${address} 80`);
    const expected = client.addresses.map((address) => ({ pod: server.name, client: address }));
    await expect.poll(() => askFrom(cluster, client, targets), { timeout: 60_000 }).toEqual(expected);
    // It reaches itself, too.
    expect(wrongOnes(targets, await askFrom(cluster, server, targets), ({ pod }) => pod === server.name)).toEqual([]);
    await cluster.api.kubectl("delete", "service", `only-${mode}`);
  });

  it("publishes hostPorts", async () => {
    await cluster.api.apply(deployment("host", 3, { hostPort: HOST_PORT }));
    const published = await readyPods(cluster, "host");
    const expected = cluster.nodes.flatMap((node) => {
      const { name } = published.find((pod) => pod.node === node.name)!;
      return node.addresses.map((address) => ({ name, target: `${address} ${HOST_PORT}` }));
    });
    const targets = expected.map(({ target }) => target);
    for (const client of clients()) {
      const isRight = ({ pod }: Answer, at: number) => pod === expected[at]!.name;
      expect(wrongOnes(targets, await client.ask(targets), isRight), client.name).toEqual([]);
    }
    await cluster.api.kubectl("delete", "deployment", "host", "--cascade=foreground");
  });
});
