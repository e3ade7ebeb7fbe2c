// What the daemon knows of a cluster by a real API server, and by the double that quick tests use: the two answer alike.
import { pino } from "pino";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { systemTimers } from "../../src/base/clock.ts";
import { readKubeconfig } from "../../src/kubernetes/access.ts";
import { KubernetesClient, type WatchEvent } from "../../src/kubernetes/client.ts";
import { KubernetesWatch } from "../../src/kubernetes/watch.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { removeFolders, temporaryFolder } from "../support/folders.ts";
import { KubernetesApi, type RawObject } from "../support/kubernetes/kubernetes-api.ts";
import { KubernetesServer } from "../support/kubernetes/kubernetes-server.ts";

interface Server {
  /** Kubeconfig files of an administrator and of somebody without rights. */
  readonly admin: string;
  readonly nobody: string;
  apply(kind: "Node" | "Namespace" | "Pod" | "NetworkPolicy", object: RawObject): Promise<void>;
  delete(kind: "Node" | "Pod", name: string, namespace?: string): Promise<void>;
  /** Afterwards it doesn't know what happened before. */
  restart(): Promise<void>;
  remove(): Promise<void>;
}

async function realServer(): Promise<Server> {
  const server = await KubernetesServer.start();
  return {
    ...{ admin: server.admin, nobody: server.kubeconfig("nobody") },
    apply: (kind, object) => server.apply({ apiVersion: kind === "NetworkPolicy" ? "networking.k8s.io/v1" : "v1", kind, ...object }),
    async delete(kind, name, namespace = "default") {
      await server.kubectl("delete", kind, name, `--namespace=${namespace}`, "--grace-period=0", "--force");
    },
    async restart() {
      await server.stop();
      await server.run();
    },
    remove: () => server.remove(),
  };
}

const COLLECTIONS = { Node: "nodes", Namespace: "namespaces", Pod: "pods", NetworkPolicy: "networkpolicies" } as const;

async function double(): Promise<Server> {
  const api = await KubernetesApi.start(temporaryFolder());
  const { port } = api;
  return {
    ...{ admin: api.kubeconfig(), nobody: api.kubeconfig("nobody") },
    apply: async (kind, object) => api.put(COLLECTIONS[kind], object),
    delete: async (kind, name, namespace) => api.delete(COLLECTIONS[kind], namespace ? `${namespace}/${name}` : name),
    async restart() {
      await api.close();
      api.compact();
      await api.listen(port);
    },
    remove: () => api.close(),
  };
}

const NODES = "/api/v1/nodes";
const POD: RawObject = {
  metadata: { name: "web", namespace: "default", labels: { app: "web" } },
  spec: { containers: [{ name: "web", image: "web", ports: [{ name: "http", containerPort: 8080 }] }] },
};

afterAll(removeFolders);

describe.each([
  { of: "the double", start: double },
  { of: "kube-apiserver", start: realServer },
])("$of", ({ start }) => {
  let server: Server;
  let client: KubernetesClient;

  beforeAll(async () => {
    server = await start();
    client = new KubernetesClient(await readKubeconfig(server.admin));
    for (const name of ["a", "b", "c"]) await server.apply("Node", { metadata: { name, annotations: { old: "yes" } } });
  }, 3_600_000);

  afterAll(async () => {
    client.close();
    await server.remove();
  });

  it("lists at one version, and says what has happened since", async () => {
    const pages = [];
    for await (const page of client.list(NODES, undefined, 2)) pages.push(page);
    expect(pages.map(({ items }) => items.length)).toEqual([2, 1]);
    expect(new Set(pages.map(({ version }) => version)).size).toBe(1);
    const ending = new AbortController();
    const seen: string[] = [];
    const options = { version: pages[0]!.version, seconds: 60, signal: ending.signal, heard: () => {} };
    const each = (events: readonly WatchEvent[]): void => {
      for (const { type, object } of events) seen.push(`${type} ${(object as RawObject).metadata.name}`);
      if (seen.at(-1)!.startsWith("DELETED")) ending.abort();
    };
    const watched = expect(client.watch(NODES, options, each)).rejects.toThrow("aborted");
    await server.apply("Node", { metadata: { name: "d" } });
    await client.patch(`${NODES}/d`, { metadata: { annotations: { "weft.key": "k" } } });
    await server.delete("Node", "d");
    await watched;
    expect(seen.filter((one) => !one.startsWith("BOOKMARK"))).toEqual(["ADDED d", "MODIFIED d", "DELETED d"]);
  });

  it("changes annotations and conditions, each by its own path", async () => {
    const condition = (type: string, status: string): object => ({ status: { conditions: [{ type, status }] } });
    await client.patch(`${NODES}/a/status`, condition("Ready", "True"));
    await client.patch(`${NODES}/a/status`, condition("NetworkUnavailable", "False"));
    await client.patch(`${NODES}/a`, { metadata: { annotations: { old: null, "weft.key": "k" } }, ...condition("Ready", "False") });
    const node = await client.get<RawObject & { status: { conditions: { type: string; status: string }[] } }>(`${NODES}/a`);
    expect(node.metadata.annotations).toEqual({ "weft.key": "k" });
    expect(node.status.conditions.map(({ type, status }) => `${type}=${status}`).sort()).toEqual([
      "NetworkUnavailable=False",
      "Ready=True",
    ]);
  });

  it("refuses strangers, unknown objects and versions that it has forgotten", async () => {
    const stranger = new KubernetesClient(await readKubeconfig(server.nobody));
    await expect(stranger.get(NODES)).rejects.toMatchObject({ status: 403, message: expect.stringContaining("nodes is forbidden: User") });
    stranger.close();
    await expect(client.patch(`${NODES}/none`, {})).rejects.toMatchObject({
      status: 404,
      message: expect.stringContaining('nodes "none" not found'),
    });
    const version = String(await client.version(NODES));
    await server.apply("Node", { metadata: { name: "b", labels: { zone: "one" } } });
    await server.restart();
    const options = { version, seconds: 60, signal: new AbortController().signal, heard: () => {} };
    const errors: unknown[] = [];
    await client.watch(NODES, options, (events) => errors.push(...events));
    expect(errors).toMatchObject([
      {
        type: "ERROR",
        object: { code: 410, reason: "Expired", message: expect.stringMatching(/^too old resource version: \d+ \(\d+\)$/) },
      },
    ]);
  }, 180_000);

  it("is followed through a restart", async () => {
    const wakes = new Set<() => void>();
    const watch = new KubernetesWatch({
      ...{ access: await readKubeconfig(server.admin), store: new MemoryStore(), timers: systemTimers, log: pino({ level: "silent" }) },
      changed() {
        for (const wake of wakes) wake();
      },
    });
    const until = async (test: () => boolean): Promise<void> => {
      while (!test()) await new Promise<void>((resolve) => wakes.add(resolve));
    };
    await watch.open();
    watch.start();
    await until(() => watch.isConnected);
    await server.apply("Namespace", { metadata: { name: "default", labels: { team: "one" } } });
    await server.apply("Pod", POD);
    await server.apply("NetworkPolicy", {
      metadata: { name: "one", namespace: "default" },
      spec: { podSelector: {}, policyTypes: ["Ingress"] },
    });
    await until(() => watch.objects.pods.size + watch.objects.policies.size === 2);
    expect(watch.objects.pods.get("default/web")).toMatchObject({
      labels: { app: "web" },
      ports: [{ name: "http", protocol: "tcp", port: 8080 }],
    });
    await server.restart();
    await server.delete("Pod", "web", "default");
    await until(() => watch.objects.pods.size === 0 && watch.isConnected);
    expect(watch.objects.policies.get("default/one")!.spec).toEqual({ podSelector: {}, policyTypes: ["Ingress"] });
    await watch.stop();
  }, 180_000);
});
