// What a daemon knows of a Kubernetes cluster, while its API server cuts connections, forgets versions, refuses or is away.
import { pino } from "pino";
import { afterEach, beforeEach, expect, it } from "vitest";
import { systemTimers, type Timers } from "../../../src/base/clock.ts";
import { readKubeconfig } from "../../../src/kubernetes/access.ts";
import { KINDS, type Kind } from "../../../src/kubernetes/objects.ts";
import { readPolicySpec } from "../../../src/kubernetes/policy-spec.ts";
import { KubernetesWatch } from "../../../src/kubernetes/watch.ts";
import { partOf } from "../../../src/store/part.ts";
import { DamagedStore } from "../../support/fakes/damaged-store.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { KubernetesApi, type RawObject } from "../../support/kubernetes/kubernetes-api.ts";

const warnings: string[] = [];
const log = pino({ level: "warn" }, { write: (line) => void warnings.push((JSON.parse(line) as { msg: string }).msg) });
let api: KubernetesApi;
let store: DamagedStore;
const watches: KubernetesWatch[] = [];

const pod = (name: string, labels: Record<string, string> = {}, status: object = {}): RawObject => ({
  metadata: { name, namespace: "shop", labels },
  spec: { nodeName: "a", containers: [{ ports: [{ name: "http", containerPort: 8080 }] }] },
  status,
});

/** Long waits end when a test says so, and others twenty times as fast. */
const patience = new Set<() => void>();
const timers: Timers = {
  after(ms, run) {
    if (ms < 60_000) return systemTimers.after(ms / 20, run);
    patience.add(run);
    return () => void patience.delete(run);
  },
};

beforeEach(async () => {
  warnings.length = 0;
  api = await KubernetesApi.start(temporaryFolder());
  api.put("namespaces", { metadata: { name: "shop", labels: { team: "one" } } });
  store = new DamagedStore();
});

afterEach(async () => {
  for (const watch of watches.splice(0)) await watch.stop();
  await api.close();
});

interface Watched {
  readonly watch: KubernetesWatch;
  readonly reports: Kind[][];
  until(test: () => boolean): Promise<void>;
}

/** `watches`: how many are open when it resolves. */
async function begin({ watches: open = KINDS.length, config = api.kubeconfig() } = {}): Promise<Watched> {
  const reports: Kind[][] = [];
  const waiting = new Set<() => void>();
  const watch = new KubernetesWatch({
    ...{ access: await readKubeconfig(config), store: partOf(store, "kubernetes/"), timers, log },
    changed(kinds) {
      reports.push([...kinds]);
      for (const wake of waiting) wake();
    },
  });
  watches.push(watch);
  await watch.open();
  watch.start();
  const until = async (test: () => boolean): Promise<void> => {
    while (!test()) await new Promise<void>((resolve) => waiting.add(resolve));
  };
  if (open > 0) await api.until(() => api.watches === open);
  return { watch, reports, until };
}

it("lists in pages and follows what happens", async () => {
  for (let at = 0; at < 1100; at++) api.put("pods", pod(`p${at}`));
  const { watch, until } = await begin();
  expect(watch.objects.pods.size).toBe(1100);
  expect(api.requests.filter((one) => one.startsWith("GET /api/v1/pods?limit=500"))).toHaveLength(3);
  expect([watch.isConnected, watch.failure]).toEqual([true, null]);
  api.put("pods", pod("web", { app: "web" }, { podIPs: [{ ip: "10.1.0.2" }, { ip: "fd00::2" }] }));
  api.delete("pods", "shop/p0");
  await until(() => !watch.objects.pods.has("shop/p0"));
  expect(watch.objects.pods.get("shop/web")).toMatchObject({
    ...{ node: "a", labels: { app: "web" }, addresses: ["10.1.0.2", "fd00::2"], isOnHostNetwork: false, hasEnded: false },
    ports: [{ name: "http", protocol: "tcp", port: 8080 }],
  });
});

it("reports no change of what Weft doesn't need", async () => {
  api.put("pods", pod("web"));
  const { watch, reports, until } = await begin();
  const { generation } = watch;
  reports.splice(0);
  api.put("pods", pod("web", {}, { conditions: [{ type: "Ready", status: "True" }] }));
  api.put("pods", pod("web", { app: "web" }));
  await until(() => watch.objects.pods.get("shop/web")!.labels.app === "web");
  expect([reports, watch.generation]).toEqual([[["pods"]], generation + 1]);
});

it("is told what happens while its connections are cut", async () => {
  const { watch, until } = await begin();
  const lists = api.requests.filter((one) => one.includes("limit=500")).length;
  api.cut();
  api.put("pods", pod("web"));
  await until(() => watch.objects.pods.has("shop/web"));
  expect([api.requests.filter((one) => one.includes("limit=500")).length, watch.failure]).toEqual([lists, null]);
});

it("lists again when the server has forgotten its version", async () => {
  api.put("pods", pod("old"));
  const { watch, until } = await begin();
  api.cut();
  api.delete("pods", "shop/old");
  api.put("pods", pod("new"));
  api.compact();
  await until(() => watch.objects.pods.has("shop/new"));
  expect([...watch.objects.pods.keys()]).toEqual(["shop/new"]);
});

it("begins a list again that the server can't continue", async () => {
  for (let at = 0; at < 600; at++) api.put("pods", pod(`p${at}`));
  const forget = api.until(() => api.requests.some((one) => one.startsWith("GET /api/v1/pods?limit"))).then(() => api.compact());
  const { watch } = await begin();
  await forget;
  expect([watch.objects.pods.size, watch.isConnected]).toEqual([600, true]);
});

it("replaces a watch that is silent, and goes on from the last bookmark", async () => {
  const { watch, until } = await begin();
  api.put("nodes", { metadata: { name: "a" } });
  await until(() => watch.objects.nodes.has("a"));
  const asked = api.requests.length;
  for (const end of [...patience]) end();
  await api.until(() => api.watches === KINDS.length && api.requests.length === asked + 2 * KINDS.length);
  api.bookmark();
  api.put("nodes", { metadata: { name: "b" } });
  await until(() => watch.objects.nodes.has("b"));
  expect(watch.isConnected).toBe(true);
});

it("follows a server whose data are those of a backup", async () => {
  api.put("pods", pod("old"));
  const backup = api.backup();
  const { watch, until } = await begin();
  api.delete("pods", "shop/old");
  api.put("pods", pod("new"));
  await until(() => watch.objects.pods.has("shop/new"));
  api.restore(backup);
  await until(() => watch.objects.pods.has("shop/old"));
  expect([...watch.objects.pods.keys()]).toEqual(["shop/old"]);
});

it("says what it may not read, and goes on with the rest", async () => {
  api.forbid("networkpolicies");
  const { watch, until } = await begin({ watches: KINDS.length - 1 });
  await until(() => watch.failure !== null);
  expect(watch.isConnected).toBe(false);
  expect(watch.failure).toMatch(/^the API server at https:\S+ refuses the request: networkpolicies is forbidden: .*; bind the role /);
  expect(watch.objects.namespaces.has("shop")).toBe(true);
  api.forbid("networkpolicies", false);
  await until(() => watch.isConnected);
  expect(watch.failure).toBeNull();
});

it("has the last objects while no server answers", async () => {
  api.put("pods", pod("web", { app: "web" }));
  api.put("networkpolicies", { metadata: { name: "one", namespace: "shop" }, spec: { podSelector: {} } });
  const first = await begin();
  const [port, config] = [api.port, api.kubeconfig()];
  await first.watch.stop();
  await api.close();
  const { watch, until } = await begin({ watches: 0, config });
  await until(() => watch.failure !== null);
  expect(watch.failure).toMatch(/^the API server at https:\S+ doesn't answer: .*ECONNREFUSED/);
  expect([watch.objects.pods, watch.objects.policies]).toEqual([first.watch.objects.pods, first.watch.objects.policies]);
  await api.listen(port);
  api.delete("pods", "shop/web");
  await until(() => watch.isConnected);
  expect(watch.objects.pods.size).toBe(0);
});

it("closes the namespace of a policy whose stored copy is damaged, until a server answers", async () => {
  api.put("networkpolicies", { metadata: { name: "one", namespace: "shop" }, spec: { podSelector: {} } });
  const first = await begin();
  const [port, config] = [api.port, api.kubeconfig()];
  await first.watch.stop();
  await api.close();
  store.broken.add("kubernetes/policies/shop/one");
  const { watch, until } = await begin({ watches: 0, config });
  const stored = [...watch.objects.policies.values()];
  await api.listen(port);
  expect(stored).toMatchObject([{ name: "one", namespace: "shop" }]);
  expect(readPolicySpec(stored[0]!)).toMatchObject({ ingress: [], egress: [] });
  await until(() => watch.isConnected);
  expect(watch.objects.policies).toEqual(first.watch.objects.policies);
});

it("waits for a pod and its namespace", async () => {
  api.put("pods", { ...pod("web"), metadata: { name: "web", namespace: "new", uid: "first" } });
  const { watch } = await begin();
  const known = watch.pod("new", "web", "second", 60_000);
  api.delete("pods", "new/web");
  api.put("pods", { ...pod("web"), metadata: { name: "web", namespace: "new", uid: "second" } });
  api.put("namespaces", { metadata: { name: "new" } });
  expect(await known).toMatchObject({ name: "web", uid: "second" });
  const unknown = watch.pod("new", "web", "third", 60_000);
  for (const end of [...patience]) end();
  expect(await unknown).toBeNull();
});

it("warns of a policy that it can't read in full", async () => {
  const { watch, until } = await begin();
  api.put("networkpolicies", { metadata: { name: "one", namespace: "shop" }, spec: { podSelector: {}, ingress: [{ from: [{}] }] } });
  await until(() => watch.objects.policies.size === 1);
  expect(warnings).toEqual([expect.stringMatching(/^policy shop\/one: cannot read ingress\[0\]\.peers\[0\], so it allows nothing/)]);
});

it("leaves out what has no name", async () => {
  const { watch, until } = await begin();
  api.put("nodes", { metadata: { name: "" } });
  api.put("nodes", { metadata: { name: "a" } });
  await until(() => watch.objects.nodes.has("a"));
  expect([[...watch.objects.nodes.keys()], warnings]).toEqual([["a"], ["ignoring a Kubernetes object that can't be read"]]);
});
