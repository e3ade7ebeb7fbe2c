// What holds in a Kubernetes cluster with Weft's network while policies, nodes and programs come and go.

import { afterAll, beforeAll, expect, it } from "vitest";
import { IMAGE } from "../support/containers/containerd-hosts.ts";
import { eventually } from "../support/daemon.ts";
import { type KubernetesCluster, type KubernetesNode, STATIC_PODS } from "../support/kubernetes/kubernetes-cluster.ts";
import { podRanges, runningCluster, startWeft } from "../support/kubernetes/kubernetes-network.ts";
import { askFrom, deployment, readyPods, type WebPod } from "../support/kubernetes/kubernetes-pods.ts";
import { wording } from "../support/wording.ts";

const CHANGE_MS = 60_000;

let cluster: KubernetesCluster;
/** Two on each node. */
let pods: readonly WebPod[];
let guarded: readonly WebPod[];

beforeAll(async () => {
  cluster = await runningCluster("weft");
  await cluster.api.apply(policy("guarded", { podSelector: { matchLabels: { app: "guarded" } }, policyTypes: ["Ingress"] }));
  await cluster.api.apply(deployment("web", 6), deployment("guarded", 3));
  pods = await readyPods(cluster, "web");
  guarded = await readyPods(cluster, "guarded");
}, 1_800_000);
afterAll(() => cluster?.end(), 60_000);

const policy = (name: string, spec: object): object => ({
  apiVersion: "networking.k8s.io/v1",
  kind: "NetworkPolicy",
  metadata: { name },
  spec,
});

const targetsOf = (all: readonly WebPod[]): string[] => all.flatMap(({ addresses }) => addresses.map((address) => `${address} 80`));

/** The names of the pods that answer each of the others, in both families. */
async function answering(from: readonly WebPod[], to: readonly WebPod[]): Promise<readonly string[]> {
  const answers = await Promise.all(from.map((pod) => askFrom(cluster, pod, targetsOf(to))));
  return answers.flat().map(({ pod }) => pod);
}
const named = (from: readonly WebPod[], to: readonly WebPod[]): string[] => from.flatMap(() => to.flatMap(({ name }) => [name, name]));

/** Everybody reaches the open pods, and nobody the guarded ones. `withinMs`: how long new pods may be closed, until their nodes hear of them. */
async function isAsAllowed(withinMs = 0): Promise<void> {
  if (withinMs > 0) await expect.poll(() => answering(pods, pods), { timeout: withinMs }).toEqual(named(pods, pods));
  else expect(await answering(pods, pods)).toEqual(named(pods, pods));
  expect(new Set(await answering(pods.slice(0, 3), guarded))).toEqual(new Set([""]));
}

it("follows a policy", async () => {
  await isAsAllowed();
  const [from, ...others] = pods as [WebPod, ...WebPod[]];
  await cluster.api.kubectl("label", "pod", from.name, "may=enter");
  const ingress = [{ from: [{ podSelector: { matchLabels: { may: "enter" } } }] }];
  await cluster.api.apply(policy("guests", { podSelector: { matchLabels: { app: "guarded" } }, ingress }));
  await expect.poll(() => answering([from], guarded), { timeout: CHANGE_MS }).toEqual(named([from], guarded));
  expect(new Set(await answering(others.slice(0, 2), guarded))).toEqual(new Set([""]));
  await cluster.api.kubectl("delete", "networkpolicy", "guests");
  await expect.poll(async () => new Set(await answering([from], guarded)), { timeout: CHANGE_MS }).toEqual(new Set([""]));
});

it("lets nothing out of a pod before its policy holds", async () => {
  const [server] = pods as [WebPod];
  // It tries from its first moment on, for three seconds.
  const attempts = targetsOf([server])
    .map((target) => `printf 'GET /cgi-bin/who HTTP/1.0\\r\\n\\r\\n' | busybox timeout 1 busybox nc ${target} | busybox tail -n 1`)
    .join("; ");
  const command = ["/bin/sh", "-c", `end=$(($(busybox date +%s) + 3)); while [ $(busybox date +%s) -lt $end ]; do ${attempts}; done`];
  const eager = (app: string, at: number): object => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: `${app}-${at}`, labels: { app } },
    spec: { restartPolicy: "Never", containers: [{ name: "web", image: IMAGE, command }] },
  });
  await cluster.api.apply(policy("mute", { podSelector: { matchLabels: { app: "mute" } }, policyTypes: ["Egress"] }));
  const all = ["mute", "free"].flatMap((app) => Array.from({ length: 6 }, (_, at) => eager(app, at)));
  await cluster.api.apply(...all);
  for (const app of ["mute", "free"]) {
    await cluster.api.kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod", "-l", `app=${app}`, "--timeout=120s");
  }
  const said = (app: string, at: number): Promise<string> => cluster.api.kubectl("logs", `${app}-${at}`);
  for (let at = 0; at < 6; at++) {
    expect(await said("free", at)).toContain(server.name);
    expect(await said("mute", at)).toMatch(/^(nc: can't connect to remote host.*\n?)+$/);
  }
  await cluster.api.kubectl("delete", "pod", "-l", "app in (mute, free)", "--now");
});

it("keeps connections, rules and pods when the daemons are killed", async () => {
  for (const node of cluster.nodes) await node.killWeft();
  for (const node of cluster.nodes) await startWeft(cluster, node);
  await isAsAllowed();
});

it("goes on without the API server, and starts pods", async () => {
  const { api, nodes } = cluster;
  const [, node] = nodes as readonly [KubernetesNode, KubernetesNode];
  // kubectl exec needs the API server, so the pods' programs are asked from here on by the runtime.
  const [client] = pods.filter((pod) => pod.node === node.name) as [WebPod];
  const container = await node.crictl("ps", "-q", "--label", `io.kubernetes.pod.name=${client.name}`);
  const reaches = async (target: string): Promise<boolean> => {
    const script = `printf 'GET /cgi-bin/who HTTP/1.0\\r\\n\\r\\n' | busybox timeout 3 busybox nc ${target}`;
    return (await node.try("crictl", "exec", container, "/bin/sh", "-c", script)).stdout.includes("200 OK");
  };
  const reached = (all: readonly WebPod[]) => Promise.all(targetsOf(all).map(reaches));
  await api.stop();
  try {
    await node.killWeft();
    await startWeft(cluster, node);
    expect(new Set(await reached(pods))).toEqual(new Set([true]));
    expect(new Set(await reached(guarded))).toEqual(new Set([false]));
    const pod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "late", namespace: "default" },
      spec: { containers: [{ name: "web", image: IMAGE, command: ["/bin/busybox", "httpd", "-f", "-h", "/bin"] }] },
    };
    await node.write(`${STATIC_PODS}/late.json`, JSON.stringify(pod));
    const sandbox = await eventually("the pod runs", () => node.crictl("pods", "-q", "--state", "ready", "--name", "late"), CHANGE_MS);
    const { status } = JSON.parse(await node.crictl("inspectp", "-o", "json", sandbox));
    const late = [status.network.ip, ...status.network.additionalIps.map(({ ip }: { ip: string }) => ip)];
    expect(late).toHaveLength(2);
    // Nobody knows yet whether a policy is for it, so it may be closed until the API server is back.
    await node.do("ping", "-c", "1", "-W", "5", late[0]);
  } finally {
    await api.run();
  }
  await node.do("rm", `${STATIC_PODS}/late.json`);
  await isAsAllowed();
});

/** Waits until the node is ready with a range that it hasn't had, and all pods reach those that it has then. */
async function returnsElsewhere(at: number, before: readonly string[]): Promise<void> {
  const { api, nodes } = cluster;
  const { name } = nodes[at]!;
  await eventually(`${name} has another range`, async () => (await podRanges(cluster))[at]!.join() !== before.join(), CHANGE_MS);
  await api.kubectl("wait", "--for=condition=Ready", "node", name, "--timeout=60s");
  // Pods of the node that was deleted go with it, and others take their places.
  for (const app of ["web", "guarded"]) await api.kubectl("rollout", "restart", `deployment/${app}`);
  [pods, guarded] = [await readyPods(cluster, "web"), await readyPods(cluster, "guarded")];
  expect(pods.map(({ node }) => node)).toContain(name);
  await isAsAllowed(CHANGE_MS);
}

it("follows a node that is deleted and made again with another range", async () => {
  const { api, nodes } = cluster;
  const [at, node] = [2, nodes[2]!];
  const before = (await podRanges(cluster))[at]!;
  await api.kubectl("delete", "node", node.name);
  await node.kill("kubelet");
  await node.startKubelet(api);
  await returnsElsewhere(at, before);
}, 300_000);

it("follows a node that gets another name", async () => {
  const { api, nodes } = cluster;
  const [at, node] = [2, nodes[2]!];
  const before = (await podRanges(cluster))[at]!;
  await api.kubectl("delete", "node", node.name);
  for (const program of ["kubelet", "weft", "kube-proxy"]) await node.kill(program);
  node.name = "renamed";
  await node.startKubelet(api);
  await startWeft(cluster, node);
  await node.startProxy(api, "nftables");
  await returnsElsewhere(at, before);
  for (const one of nodes) {
    expect(one.log("weft")).not.toContain(wording("src/controller/changes/networks/idle-bridge.ts", "withdrawing network"));
    expect(one.log("weft")).not.toContain(wording("src/controller/upkeep/restore.ts", "could not be restored"));
  }
}, 300_000);
