// How the daemon finds the API server and says who it is.
// @needs ipv6
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { awaitKubeconfig, readKubeconfig, readServiceAccount } from "../../../src/kubernetes/access.ts";
import { KubernetesClient } from "../../../src/kubernetes/client.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { KubernetesApi } from "../../support/kubernetes/kubernetes-api.ts";

const READY = { type: "Ready", status: "True" };
let folder: string;
let api: KubernetesApi;
const clients: KubernetesClient[] = [];

beforeEach(async () => {
  folder = temporaryFolder();
  api = await KubernetesApi.start(folder);
  api.put("nodes", {
    metadata: { name: "a", labels: { zone: "one" }, annotations: { old: "yes" } },
    status: { phase: "Running", conditions: [READY] },
  });
});

afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await api.close();
});

function clientBy(...access: ConstructorParameters<typeof KubernetesClient>): KubernetesClient {
  const client = new KubernetesClient(...access);
  clients.push(client);
  return client;
}

const namesOf = async (client: KubernetesClient): Promise<string[]> => {
  const names: string[] = [];
  for await (const { items } of client.list("/api/v1/nodes"))
    names.push(...(items as { metadata: { name: string } }[]).map(({ metadata }) => metadata.name));
  return names;
};

it.each(["token", "tokenFile", "certificate", "data"] as const)("uses a kubeconfig with a user's %s", async (by) => {
  expect(await namesOf(clientBy(await readKubeconfig(api.kubeconfig(by))))).toEqual(["a"]);
});

it("reads a renewed token and certificate", async () => {
  for (const [by, file] of [
    ["tokenFile", "token"],
    ["certificate", "weft.pem"],
  ] as const) {
    const access = await readKubeconfig(api.kubeconfig(by));
    const valid = readFileSync(join(folder, file));
    writeFileSync(join(folder, file), by === "tokenFile" ? "expired" : "");
    const client = clientBy(access);
    await expect(namesOf(client)).rejects.toThrow(
      `refuses the request: Unauthorized; renew the certificate or token of the kubeconfig ${folder}`,
    );
    writeFileSync(join(folder, file), valid);
    expect(await namesOf(client)).toEqual(["a"]);
  }
});

it("uses a pod's service account, by IPv6 too", async () => {
  await api.close();
  await api.listen(0, "::1");
  const account = api.serviceAccount();
  const access = readServiceAccount({ KUBERNETES_SERVICE_HOST: "::1", KUBERNETES_SERVICE_PORT: String(api.port) }, account);
  expect([access.server, await namesOf(clientBy(access))]).toEqual([`https://[::1]:${api.port}`, ["a"]]);
  expect(() => readServiceAccount({}, account)).toThrow("set kubernetes.config");
});

it("refuses a server with another authority's certificate", async () => {
  const stranger = await KubernetesApi.start(temporaryFolder());
  const access = await readKubeconfig(api.kubeconfig());
  await expect(namesOf(clientBy({ ...access, server: stranger.url }))).rejects.toThrow(/doesn't answer: .*certificate/);
  await stranger.close();
});

/** Changes the cluster of the kubeconfig, and returns the file's path. */
function withCluster(change: (cluster: Record<string, unknown>) => void): string {
  const path = api.kubeconfig();
  const config = JSON.parse(readFileSync(path, "utf8"));
  change(config.clusters[0].cluster);
  writeFileSync(path, JSON.stringify(config));
  return path;
}

it("asks for the server by its tls-server-name, as a proxy needs it", async () => {
  const named = (name: string) => readKubeconfig(withCluster((cluster) => (cluster["tls-server-name"] = name)));
  expect([await namesOf(clientBy(await named("kubernetes"))), api.serverName]).toEqual([["a"], "kubernetes"]);
  expect([await namesOf(clientBy(await named("127.0.0.1"))), api.serverName]).toEqual([["a"], false]);
  await expect(namesOf(clientBy(await named("other")))).rejects.toThrow(/doesn't answer: .*other/);
});

it("trusts the system's authorities if a kubeconfig names none", async () => {
  let authority = "";
  const path = withCluster((cluster) => {
    authority = String(cluster["certificate-authority"]);
    delete cluster["certificate-authority"];
  });
  await expect(namesOf(clientBy(await readKubeconfig(path)))).rejects.toThrow(/doesn't answer: .*certificate/);
  vi.stubEnv("SSL_CERT_FILE", authority);
  expect(await namesOf(clientBy(await readKubeconfig(path)))).toEqual(["a"]);
  vi.unstubAllEnvs();
});

it("gives up a server that is silent in the middle of its answer", async () => {
  const client = clientBy(await readKubeconfig(api.kubeconfig()), 100);
  api.stall();
  await expect(namesOf(client)).rejects.toThrow("doesn't answer: no answer for 0.1 s");
});

it("asks again when the server has closed an idle connection", async () => {
  const client = clientBy(await readKubeconfig(api.kubeconfig()));
  const { port } = api;
  expect(await namesOf(client)).toEqual(["a"]);
  await api.close();
  await api.listen(port);
  expect(await namesOf(client)).toEqual(["a"]);
});

it("patches annotations and status apart", async () => {
  const client = clientBy(await readKubeconfig(api.kubeconfig()));
  await client.patch("/api/v1/nodes/a", { metadata: { annotations: { "weft.key": "k", old: null } }, status: { phase: "none" } });
  await client.patch("/api/v1/nodes/a/status", { status: { conditions: [{ type: "NetworkUnavailable", status: "False" }] } });
  expect(api.get("nodes", "a")).toMatchObject({
    metadata: { labels: { zone: "one" }, annotations: { "weft.key": "k" } },
    status: { phase: "Running", conditions: [{ type: "NetworkUnavailable", status: "False" }, READY] },
  });
  expect(api.get("nodes", "a")!.metadata.annotations).not.toHaveProperty("old");
  await expect(client.patch("/api/v1/nodes/b", {})).rejects.toMatchObject({ code: "NOT_FOUND", status: 404 });
});

it.each([
  [
    { user: { exec: { command: "aws" } } },
    'the user "weft" has the field exec. Weft doesn\'t start programs to get credentials: configure',
  ],
  [{ user: { "auth-provider": { name: "gcp" } } }, 'the user "weft" has the field auth-provider. '],
  [
    { cluster: { server: "http://192.0.2.1:8080" } },
    'the server "http://192.0.2.1:8080" doesn\'t use https: set a URL such as https://192.0.2.1:6443',
  ],
  [{ context: { cluster: "other" } }, 'has no cluster "other". Available: test'],
  [{ "current-context": "other" }, 'has no context "other". Available: test'],
  [{ clusters: "none" }, "clusters: Invalid input"],
])("refuses %o", async (change, message) => {
  const path = api.kubeconfig();
  const config = JSON.parse(readFileSync(path, "utf8")) as Record<string, Record<string, unknown>[] | string>;
  for (const [field, value] of Object.entries(change)) {
    const within = config[`${field}s`];
    if (Array.isArray(within)) within[0]![field] = { ...(within[0]![field] as object), ...(value as object) };
    else config[field] = value as string;
  }
  writeFileSync(path, JSON.stringify(config));
  await expect(readKubeconfig(path)).rejects.toThrow(`the kubeconfig ${path}`);
  await expect(readKubeconfig(path)).rejects.toThrow(message);
});

it("names a kubeconfig that is missing or no YAML", async () => {
  await expect(readKubeconfig(join(folder, "none"))).rejects.toThrow(/^the kubeconfig \S+: cannot read \S+: no such file/);
  writeFileSync(join(folder, "bad"), "a: [");
  await expect(readKubeconfig(join(folder, "bad"))).rejects.toThrow(/^the kubeconfig \S+ isn't YAML: /);
});

it("waits for a file that comes when the node joins its cluster", async () => {
  const path = api.kubeconfig();
  renameSync(path, `${path}.later`);
  const client = clientBy(await awaitKubeconfig(path));
  await expect(namesOf(client)).rejects.toThrow(/the kubeconfig .*: cannot read /);
  renameSync(`${path}.later`, path);
  expect(await namesOf(client)).toEqual(["a"]);
});
