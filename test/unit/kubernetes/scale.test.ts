// A cluster of 1,000 nodes, 10,000 pods and 1,000 policies, as each of its nodes follows it. The durations of the tests say what that costs.
import { pino } from "pino";
import { afterAll, beforeAll, expect, it } from "vitest";
import { systemTimers } from "../../../src/base/clock.ts";
import { readKubeconfig } from "../../../src/kubernetes/access.ts";
import { policiesOf } from "../../../src/kubernetes/policies.ts";
import { KubernetesWatch } from "../../../src/kubernetes/watch.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { KubernetesApi, type RawObject } from "../../support/kubernetes/kubernetes-api.ts";

const [NODES, PODS, POLICIES, NAMESPACES] = [1000, 10_000, 1000, 100];
const store = new MemoryStore();
const wakes = new Set<() => void>();
let api: KubernetesApi;
let watch: KubernetesWatch;
let reports = 0;

/** The fields that Weft doesn't read are most of a pod. */
const rest = (at: number): object => ({
  managedFields: Array.from({ length: 3 }, () => ({ manager: "kubelet", fieldsV1: { "f:status": { "f:conditions": "x".repeat(500) } } })),
  ownerReferences: [{ kind: "ReplicaSet", name: `app-${at % 500}`, controller: true }],
});

const pod = (at: number, { labels = {}, status = {} } = {}): RawObject => ({
  metadata: {
    ...{ name: `app-${at}`, namespace: `team-${at % NAMESPACES}`, uid: `uid-${at}` },
    ...{ labels: { app: `app-${at % 500}`, "pod-template-hash": `${at % 500}`, ...labels }, ...rest(at) },
  },
  spec: {
    nodeName: `node-${at % NODES}`,
    containers: [
      { name: "app", image: "registry.example/app", ports: [{ name: "http", containerPort: 8080 + (at % 3) }], env: "y".repeat(1500) },
    ],
  },
  status: { phase: "Running", podIPs: [{ ip: `10.${at >> 16}.${(at >> 8) & 255}.${at & 255}` }], ...status },
});

const policy = (at: number): RawObject => ({
  metadata: { name: `policy-${at}`, namespace: `team-${at % NAMESPACES}` },
  spec: {
    podSelector: { matchLabels: { app: `app-${at % 500}` } },
    policyTypes: ["Ingress"],
    ingress: [
      { from: [{ podSelector: { matchLabels: { app: `app-${(at + NAMESPACES) % 500}` } } }], ports: [{ port: at % 2 ? "http" : 8080 }] },
    ],
  },
});

const until = async (test: () => boolean): Promise<void> => {
  while (!test()) await new Promise<void>((resolve) => wakes.add(resolve));
};

beforeAll(async () => {
  api = await KubernetesApi.start(temporaryFolder());
  for (let at = 0; at < NAMESPACES; at++) api.put("namespaces", { metadata: { name: `team-${at}` } });
  for (let at = 0; at < NODES; at++)
    api.put("nodes", { metadata: { name: `node-${at}` }, spec: { podCIDRs: [`10.${at >> 8}.${at & 255}.0/24`] } });
  for (let at = 0; at < PODS; at++) api.put("pods", pod(at));
  for (let at = 0; at < POLICIES; at++) api.put("networkpolicies", policy(at));
  watch = new KubernetesWatch({
    ...{ access: await readKubeconfig(api.kubeconfig()), store, timers: systemTimers, log: pino({ level: "silent" }) },
    changed(kinds) {
      reports += kinds.size;
      for (const wake of wakes) wake();
      wakes.clear();
    },
  });
});

afterAll(async () => {
  await watch.stop();
  await api.close();
});

it("is listed", async () => {
  await watch.open();
  watch.start();
  await until(() => watch.isConnected);
  expect([watch.objects.nodes.size, watch.objects.pods.size, watch.objects.policies.size]).toEqual([NODES, PODS, POLICIES]);
});

it("has its policies read", () => {
  expect(policiesOf(watch.objects).length).toBeGreaterThan(POLICIES);
});

it("has a pod more", async () => {
  const before = policiesOf(watch.objects);
  api.put("pods", pod(PODS));
  await until(() => watch.objects.pods.size === PODS + 1);
  expect(policiesOf(watch.objects)).toBe(before);
});

it("has a pod with another label", async () => {
  reports = 0;
  api.put("pods", pod(0, { labels: { canary: "yes" } }));
  await until(() => reports > 0);
  expect(watch.objects.pods.get("team-0/app-0")!.labels.canary).toBe("yes");
});

it("has 10,000 changes of status that mean nothing to Weft", async () => {
  const { generation } = watch;
  for (let at = 0; at < PODS; at++) api.put("pods", pod(at, { status: { conditions: [{ type: "Ready", status: "True" }] } }));
  api.put("pods", pod(PODS + 1));
  await until(() => watch.objects.pods.size === PODS + 2);
  // The first pod has lost its label.
  expect(watch.generation).toBe(generation + 2);
});
