// The network of a cluster by one command, as the first line of docs/kubernetes.md has it: Weft's image, and what `weft kubernetes manifest` prints.
// @needs tcp
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { makeTarball, OUTPUT, packImage } from "../../scripts/package.ts";
import { run } from "../../scripts/steps.mjs";
import { eventually } from "../support/daemon.ts";
import { KubernetesCluster, PODS } from "../support/kubernetes/kubernetes-cluster.ts";
import { askFrom, deployment, readyPods, service } from "../support/kubernetes/kubernetes-pods.ts";

const IMAGE = "docker.io/library/weft:0.7.0";
let cluster: KubernetesCluster;

beforeAll(async () => {
  mkdirSync(OUTPUT, { recursive: true });
  const image = join(OUTPUT, "image.tar");
  const packed = await packImage(await makeTarball(), process.arch === "x64" ? "amd64" : "arm64");
  await run(["sh", "-c", 'gunzip -c "$1" > "$2"', "sh", join(OUTPUT, packed), image]);
  cluster = await KubernetesCluster.boot();
  const api = await cluster.startControlPlane();
  const start = async (node: KubernetesCluster["nodes"][number]): Promise<void> => {
    // systemd does that on ordinary hosts.
    await node.do("mount", "--make-rshared", "/");
    await node.startContainerd();
    await node.importArchive(image, IMAGE);
    await node.startKubelet(api);
    await node.startProxy(api, "nftables");
  };
  await Promise.all(cluster.nodes.map(start));
}, 600_000);
afterAll(() => cluster?.end(), 60_000);

/** Waits until a daemon of the newest version runs on each node. What they say is in the error. */
async function daemonsRun(): Promise<void> {
  const { api } = cluster;
  const rollout = () =>
    api.kubectl("-n", "kube-system", "rollout", "status", "daemonset/weft", "--timeout=20s").then(
      () => true,
      () => false,
    );
  try {
    await eventually("daemons run", rollout, 180_000);
  } catch (error) {
    const pods = await api.kubectl("-n", "kube-system", "describe", "pods", "-l", "app=weft");
    const logs = await api.kubectl("-n", "kube-system", "logs", "-l", "app=weft", "--tail=20").catch(String);
    throw new Error(`${(error as Error).message}\n${logs}\n${pods}`);
  }
}

it("makes the nodes ready, and connects their pods", async () => {
  const { api, nodes } = cluster;
  const ranges = PODS.flatMap((range) => ["--pod-cidr", range]);
  await api.applyText(await nodes[0]!.weft("kubernetes", "manifest", "--image", IMAGE, ...ranges));
  await daemonsRun();
  await api.kubectl("wait", "--for=condition=Ready", "node", "--all", "--timeout=25s");
  await api.apply(deployment("web", 6), service("web"));
  const pods = await readyPods(cluster, "web");
  const clusterIps = (await api.kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIPs[*]}")).split(" ");
  for (const from of pods) {
    const others = pods.filter((pod) => pod !== from);
    const targets = others.flatMap(({ addresses }) => addresses.map((address) => `${address} 80`));
    const answers = async () => (await askFrom(cluster, from, targets)).map(({ pod }) => pod);
    await expect.poll(answers, { timeout: 30_000 }).toEqual(others.flatMap(({ name, addresses }) => addresses.map(() => name)));
    const balanced = await askFrom(
      cluster,
      from,
      clusterIps.map((address) => `${address} 80`),
    );
    expect(balanced.map(({ pod }) => pod !== "")).toEqual([true, true]);
  }
  // Another daemon takes over: pods and their addresses stay.
  await api.kubectl("-n", "kube-system", "rollout", "restart", "daemonset/weft");
  await daemonsRun();
  const [from, to] = [pods[0]!, pods.find(({ node }) => node !== pods[0]!.node)!];
  await eventually(
    "they reach each other again",
    async () => (await askFrom(cluster, from, [`${to.addresses[0]} 80`]))[0]!.pod === to.name,
  );
}, 600_000);
