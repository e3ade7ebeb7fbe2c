// Nodes of Kubernetes without a kubelet: two hosts with Weft, a double of the API server, and pods that the test starts as a container runtime does.
// test/nightly/kubernetes-cluster.test.ts has a real cluster.

import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createConnection, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { parse } from "yaml";
import { ROOT } from "../../src/base/paths.ts";
import { CniRuntime } from "../support/containers/cni.ts";
import { eventually } from "../support/daemon.ts";
import { exposureOf, ONE_TAP, ONE_VETH } from "../support/fast-path/net-admin.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { KubernetesApi } from "../support/kubernetes/kubernetes-api.ts";
import { diagnosed } from "../support/status.ts";
import { addressOf, type ClusterHosts, clusterHosts } from "../support/topologies/cluster-hosts.ts";
import { hasBpf } from "../support/worlds/choice.ts";

const PORT = 16443;
const SUBNETS = ["10.244.0.0/16", "fd44::/56"];
const NAMES = ["a", "b"] as const;
type Node = (typeof NAMES)[number];

const lab = new Lab();
let folder: string;
let api: KubernetesApi;
let cluster: ClusterHosts;
let db: Pod;

const listOf = (node: Node): string => join(folder, node, "lists/10-weft.conflist");
const cidrsOf = (node: Node): string[] => [`10.244.${NAMES.indexOf(node)}.0/24`, `fd44:0:0:${NAMES.indexOf(node)}::/64`];

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-kubernetes-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  api = await KubernetesApi.start(folder, PORT);
  lab.defer(() => api.close());
  const door = createServer((socket) => {
    const other = createConnection(PORT, "127.0.0.1");
    for (const [one, to] of [
      [socket, other],
      [other, socket],
    ] as const)
      one.on("error", () => to.destroy()).pipe(to);
  });
  const path = join(folder, "api.sock");
  await new Promise<void>((resolve) => door.listen(path, resolve));
  lab.defer(() => void door.close());
  for (const name of ["default", "shop"]) api.put("namespaces", { metadata: { name, labels: { "kubernetes.io/metadata.name": name } } });
  const config = api.kubeconfig();
  const args = (index: number): string[] => {
    for (const name of ["lists", "plugins"]) mkdirSync(join(folder, NAMES[index]!, name), { recursive: true });
    const settings = {
      config,
      podCidrs: JSON.stringify(SUBNETS),
      cniLists: join(folder, NAMES[index]!, "lists"),
      cniPlugins: join(folder, NAMES[index]!, "plugins"),
    };
    return Object.entries(settings).flatMap(([name, value]) => ["--set", `kubernetes.${name}=${value}`]);
  };
  // A daemon that starts before the API server answers reports that, until it has tried each kind of object again.
  const leadToApi = (host: Host): Promise<unknown> =>
    lab.background(host, ["python3", join(ROOT, "test/support/traffic/to-socket.py"), `127.0.0.1:${PORT}`, path]).until(/ready/);
  cluster = await clusterHosts(lab, NAMES.length, args, () => ({}), leadToApi);
});
afterAll(() => lab.dispose());

/** As kubelet and kube-controller-manager do. */
const register = (node: Node): void =>
  api.put("nodes", {
    metadata: { name: node },
    spec: { podCIDRs: cidrsOf(node) },
    status: { addresses: [{ type: "InternalIP", address: addressOf(NAMES.indexOf(node)) }] },
  });

interface Pod {
  readonly host: Host;
  readonly addresses: readonly string[];
}

const DB = { role: "db" };
const policy = (name: string, spec: object): void =>
  api.put("networkpolicies", { metadata: { name, namespace: "default", creationTimestamp: "2026-01-01T00:00:00Z" }, spec });
const accepts = async (from: Pod, { addresses }: Pod, ...options: string[]): Promise<boolean[]> =>
  await Promise.all(addresses.map((address) => from.host.reaches(address, options, 1)));

function schedule(node: Node, name: string, labels: Readonly<Record<string, string>> = {}, namespace = "default") {
  const metadata = { name, namespace, uid: `${namespace}-${name}`, labels };
  api.put("pods", { metadata, spec: { nodeName: node, containers: [] } });
  return metadata;
}

async function startPod(node: Node, name: string, ...rest: [labels?: Readonly<Record<string, string>>, namespace?: string]): Promise<Pod> {
  const metadata = schedule(node, name, ...rest);
  const host = await lab.host(name);
  const runtime = new CniRuntime(cluster.daemons[NAMES.indexOf(node)]!.socket);
  const args = `K8S_POD_NAMESPACE=${metadata.namespace};K8S_POD_NAME=${name};K8S_POD_UID=${metadata.uid}`;
  const call = { id: name, container: host, args };
  const { ips } = await runtime.add({ ...call, config: { name: "pods", network: "pods" } });
  lab.defer(() => runtime.run("DEL", call));
  const addresses = ips.map(({ address }) => address.replace(/\/.*/, ""));
  api.put("pods", { metadata, spec: { nodeName: node, containers: [] }, status: { podIPs: addresses.map((ip) => ({ ip })) } });
  return { host, addresses };
}

it("says what a node waits for, and lets kubelet start pods when the node has a range", async () => {
  for (const node of NAMES) expect(existsSync(listOf(node))).toBe(false);
  await eventually("the daemon says why", async () => /Kubernetes has no node named a/.test(await cluster.daemons[0]!.must("status")));
  for (const node of NAMES) register(node);
  for (const node of NAMES) await eventually("the list is there", () => existsSync(listOf(node)));
  expect(await diagnosed(cluster.daemons[0]!, "kubernetes-not-ready", "kubernetes-unreachable")).toEqual([]);
  schedule("a", "late");
  for (const node of NAMES) {
    const conditions = () => (api.get("nodes", node)!.status as { conditions?: object[] }).conditions;
    await eventually("clouds know it", () => conditions()?.some((one) => "reason" in one && one.reason === "WeftIsUp"));
  }
});

it("connects the pods of both nodes, in both families", async () => {
  const [one, two] = [await startPod("a", "one"), await startPod("b", "two")];
  expect(one.addresses[0]).toMatch(/^10\.244\.0\./);
  expect(two.addresses[1]).toMatch(/^fd44:0:0:1::/);
  for (const [from, to] of [
    [one, two],
    [two, one],
  ] as const)
    for (const address of to.addresses) await eventually(`a ping of ${address}`, () => from.host.reaches(address, [], 1));
});

const withRights = (securityContext: object): object[] => [{ name: "plain" }, { name: "special", securityContext }];

it.each([
  { name: "ordinary", spec: { containers: withRights({ capabilities: { add: ["NET_RAW"] } }) }, isSafe: true },
  { name: "vpn", spec: { containers: withRights({ capabilities: { add: ["NET_ADMIN"] } }) }, isSafe: false },
  { name: "mesh", spec: { initContainers: withRights({ capabilities: { add: ["ALL"] } }) }, isSafe: false },
  { name: "debugged", spec: { ephemeralContainers: withRights({ privileged: true }) }, isSafe: false },
  { name: "namesake", spec: {}, uid: "", isSafe: false },
])("gives pod $name a veth only if its containers are known to lack NET_ADMIN", async ({ name, spec, uid = name, isSafe }) => {
  api.put("pods", { metadata: { name, namespace: "default", uid: name }, spec: { nodeName: "a", ...spec } });
  const container = await lab.host(name);
  const runtime = new CniRuntime(cluster.daemons[0]!.socket);
  const call = { id: name, container, args: `K8S_POD_NAMESPACE=default;K8S_POD_NAME=${name};K8S_POD_UID=${uid}` };
  await runtime.add({ ...call, config: { name: "pods", network: "pods" } });
  expect(await exposureOf((argv) => container.must(argv))).toEqual(isSafe && hasBpf() ? ONE_VETH : ONE_TAP);
  await runtime.silent("DEL", call);
  api.delete("pods", `default/${name}`);
});

it("holds a policy from a pod's first packet on, for pods of all nodes, and follows labels", async () => {
  policy("db", { podSelector: { matchLabels: DB }, ingress: [{ from: [{ podSelector: { matchLabels: { role: "web" } } }] }] });
  const web = await startPod("b", "web", { role: "web" });
  const blog = await startPod("b", "blog");
  const foreign = await startPod("b", "foreign", { role: "web" }, "shop");
  // The node of db knows of them by the API server.
  await eventually("the policy is there", async () => (await cluster.daemons[0]!.must("policy", "ls")).includes("default/db"));
  db = await startPod("a", "db", DB);
  expect(await accepts(blog, db, "-w", "1")).toEqual([false, false]);
  expect(await accepts(foreign, db, "-w", "1")).toEqual([false, false]);
  await eventually("web is accepted", async () => (await accepts(web, db)).every(Boolean));
  expect(await cluster.daemons[0]!.cli(["policy", "explain", "blog.default", "db.default"])).toMatchObject({
    ...{ code: 1, stdout: expect.stringMatching(/default\/db/) },
  });
  // As kubectl's users write it, from either node.
  expect(await cluster.daemons[1]!.cli(["policy", "explain", "default/blog", "default/db:80"])).toMatchObject({ code: 1 });
  expect(await cluster.daemons[1]!.must("trace", "default/web", "default/db")).toMatch(/to port pods gateway/);
  expect(await cluster.daemons[0]!.must("drops", "default/db")).toMatch(/default\/db/);
  const { metadata, ...rest } = api.get("pods", "default/blog")!;
  api.put("pods", { ...rest, metadata: { ...metadata, labels: { role: "web" } } });
  await eventually("blog is accepted", async () => (await accepts(blog, db)).every(Boolean));
  api.put("pods", { ...rest, metadata: { ...metadata, labels: {} } });
  await eventually("blog isn't accepted", async () => !(await accepts(blog, db, "-w", "1")).some(Boolean));
});

/** The address of a load balancer, as MetalLB gives one. */
const BALANCER = "198.51.100.80";

/** Answers with the address of its client. */
const WHO = `
import http.server, socket
class Who(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers()
        self.wfile.write(self.client_address[0].removeprefix("::ffff:").encode())
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
Server(("::", 80), Who).serve_forever()
`;

it("shows pods who calls them by a service, as kube-proxy leads it to them", async () => {
  const [server, client] = [await startPod("a", "server", { role: "server" }), await startPod("a", "client")];
  lab.background(server.host, ["python3", "-c", WHO]);
  const [host, outside] = cluster.hosts;
  const marked = "meta mark set meta mark | 0x4000";
  for (const [at, family] of (["ip", "ip6"] as const).entries()) {
    const [own, service] = [server.addresses[at], ["10.96.0.10", "fd96::10"][at]];
    const target = at === 0 ? `${own}:80` : `[${own}]:80`;
    await host!.must(["nft", "-f", "-"], {
      input: `table ${family} kube-proxy {
        chain services { type nat hook prerouting priority -100
          ${family} saddr ${own} ${family} daddr ${service} ${marked}
          tcp dport 30080 fib daddr type local ${marked}
          ${family} daddr ${service} tcp dport 80 dnat to ${target}
          tcp dport 30080 fib daddr type local dnat to ${target}
        }
        chain sources { type nat hook postrouting priority 100
          meta mark & 0x4000 == 0 return
          meta mark set meta mark ^ 0x4000 masquerade
        }
      }`,
    });
    const asked = async (from: Host, place: string): Promise<string> => await from.must(["curl", "-gsS", "-m", "5", `http://${place}/`]);
    const url = at === 0 ? service! : `[${service}]`;
    await expect.poll(() => asked(client.host, url).catch(String)).toBe(client.addresses[at]);
    // Its kernel would refuse packets from its own address.
    expect(await asked(server.host, url)).toBe(["10.244.0.1", "fd44::1"][at]);
    expect(await asked(client.host, at === 0 ? own! : `[${own}]`)).toBe(client.addresses[at]);
    expect(await asked(outside!, at === 0 ? "10.79.0.1:30080" : "[fd79::1]:30080")).toBe(["10.79.0.2", "fd79::2"][at]);
  }
  // A pod that may send to the server only reaches it by the service, whose port is another one.
  const service = (address: string): void => {
    const endpoints = [{ addresses: [server.addresses[0]], conditions: { ready: true }, targetRef: { kind: "Pod", name: "server" } }];
    api.put("endpointslices", {
      metadata: { name: "web-x", namespace: "default", labels: { "kubernetes.io/service-name": "web" } },
      ...{ ports: [{ port: 80, protocol: "TCP" }], endpoints },
    });
    api.put("services", {
      metadata: { name: "web", namespace: "default" },
      spec: { type: "LoadBalancer", clusterIPs: [address], ports: [{ port: 8080 }] },
      status: { loadBalancer: { ingress: [{ ip: BALANCER }] } },
    });
  };
  for (const one of ["10.96.0.10", BALANCER])
    await host!.must(["nft", `insert rule ip kube-proxy services ip daddr ${one} tcp dport 8080 dnat to ${server.addresses[0]}:80`]);
  const limited = await startPod("a", "limited", { role: "limited" });
  const ask = async (place: string, waitS = 2): Promise<number> =>
    (await limited.host.execute(["curl", "-sS", "-m", String(waitS), `http://${place}/`])).code;
  await expect.poll(() => ask("10.96.0.10:8080")).toBe(0);
  policy("limited", {
    ...{ podSelector: { matchLabels: { role: "limited" } }, policyTypes: ["Egress"] },
    egress: [{ to: [{ podSelector: { matchLabels: { role: "server" } } }], ports: [{ port: 80 }] }],
  });
  await expect.poll(() => ask("10.96.0.10:8080")).not.toBe(0);
  service("10.96.0.10");
  await expect.poll(() => ask("10.96.0.10:8080")).toBe(0);
  expect(await ask(`${BALANCER}:8080`, 6)).toBe(0);
  expect(await ask("10.96.0.10:80")).not.toBe(0);
  expect(await ask(`${server.addresses[0]}:80`, 6)).toBe(0);
  expect(await ask(`${client.addresses[0]}:80`)).not.toBe(0);
  // Another pod can't speak in the client's name by the host, which would lead its packets on.
  const foreign = await startPod("a", "forger");
  await foreign.host.ip(`addr add ${client.addresses[0]}/32 dev lo`);
  expect(await foreign.host.reaches(server.addresses[0]!, ["-w", "1", "-I", client.addresses[0]!], 1)).toBe(false);
  expect((await cluster.daemons[0]!.drops())["source-forged"]).toBeGreaterThan(0);
});

it("lets a pod ask a name server on its node by the rules in docs/kubernetes.md", async () => {
  const page = readFileSync(join(ROOT, "docs/kubernetes.md"), "utf8");
  const { egress } = parse(/```yaml\n(egress:[^`]*)```/.exec(page)![1]!);
  const [{ to }] = egress;
  const server = to[0].ipBlock.cidr.replace("/32", "");
  const [host] = cluster.hosts;
  await host!.ip(`addr add ${server}/32 dev lo`);
  lab.background(host!, ["python3", "-m", "http.server", "--bind", server, "53"]);
  const asking = await startPod("a", "asking", { role: "asking" });
  const ask = async (): Promise<number> => (await asking.host.execute(["curl", "-s", "-m", "2", `http://${server}:53/`])).code;
  await expect.poll(ask).toBe(0);
  policy("asking", { podSelector: { matchLabels: { role: "asking" } }, policyTypes: ["Egress"], egress: [] });
  await expect.poll(ask).not.toBe(0);
  policy("asking", { podSelector: { matchLabels: { role: "asking" } }, policyTypes: ["Egress"], egress });
  await expect.poll(ask).toBe(0);
});

it("keeps pods and rules while no API server answers, also over a crash, and starts pods of its range", async () => {
  api.forbid("pods");
  await api.close();
  const [a] = cluster.daemons;
  await a!.killWeft();
  await a!.start();
  const late = await startPod("a", "late");
  await eventually("late reaches two", () => late.host.reaches("10.244.1.2", [], 1));
  expect(await accepts(late, db, "-w", "1")).toEqual([false, false]);
  await eventually("the daemon says why", async () => /API server/.test(await a!.must("status")));
  api.forbid("pods", false);
  await api.listen(PORT);
  for (const daemon of cluster.daemons)
    await eventually("it is content", async () => (await diagnosed(daemon, "kubernetes-unreachable")).length === 0);
});

it("has both ranges of a node that was made again with another one, until the old pods are gone", async () => {
  const [one, two] = [await startPod("a", "old"), await startPod("b", "peer")];
  const catchUp = api.hold("nodes");
  api.delete("nodes", "a");
  api.put("nodes", {
    metadata: { name: "a" },
    spec: { podCIDRs: ["10.244.9.0/24", "fd44:0:0:9::/64"] },
    status: { addresses: [{ type: "InternalIP", address: addressOf(0) }] },
  });
  await expect(startPod("a", "hasty")).rejects.toThrow("Weft hasn't applied the new range 10.244.9.0/24");
  catchUp();
  // Pods are also reached by their addresses, so a ping doesn't show that the other node knows the range.
  for (const daemon of cluster.daemons)
    await eventually("it knows the new range", async () => (await daemon.must("route", "ls")).includes("10.244.9.0/24"));
  // The route comes first. As the refusal says, kubelet tries again until the range is applied.
  let attempts = 0;
  const next = await eventually("a pod starts", () =>
    startPod("a", `next-${attempts++}`).catch((error: Error) => void expect(error.message).toContain("hasn't applied the new range")),
  );
  expect(next.addresses[0]).toMatch(/^10\.244\.9\./);
  await eventually("peer reaches next", async () => (await accepts(two, next)).every(Boolean));
  expect(await accepts(one, next)).toEqual([true, true]);
  // Other nodes know the old range's pods by their addresses.
  await eventually("peer reaches old", async () => (await accepts(two, one)).every(Boolean));
});

it("sends nothing to a node that says its pods have addresses of others", async () => {
  const [one, two] = [await startPod("a", "victim"), await startPod("b", "caller")];
  api.put("nodes", {
    metadata: { name: "e", creationTimestamp: "2026-01-02T00:00:00Z" },
    spec: { podCIDRs: ["10.79.0.0/24", "fd79::/64"] },
    status: { addresses: [{ type: "InternalIP", address: addressOf(7) }] },
  });
  for (const [at, ip] of [...one.addresses, "198.51.100.1"].entries()) {
    const metadata = { name: `thief-${at}`, namespace: "default", uid: `thief-${at}`, creationTimestamp: "2026-01-03T00:00:00Z" };
    api.put("pods", { metadata, spec: { nodeName: "e", containers: [] }, status: { podIPs: [{ ip }] } });
  }
  const status = (): Promise<string> => cluster.daemons[1]!.must("status");
  await eventually(
    "the daemon says so",
    async () => /198\.51\.100\.1/.test(await status()) && /10\.79\.0\.0\/24 of e/.test(await status()),
  );
  expect(await accepts(two, one)).toEqual([true, true]);
  const routes = await cluster.daemons[1]!.must("route", "ls");
  for (const text of [...one.addresses, "198.51.100.1", "10.79.0.0"]) expect(routes).not.toContain(text);
  expect(await diagnosed(cluster.daemons[1]!, "nftables-failed")).toEqual([]);
  // One that has this node's address doesn't keep it from the routes to others.
  for (const [name, address, range] of [
    ["e", addressOf(1), "10.244.70.0/24"],
    ["f", addressOf(8), "10.244.71.0/24"],
  ] as const)
    api.put("nodes", { metadata: { name }, spec: { podCIDRs: [range] }, status: { addresses: [{ type: "InternalIP", address }] } });
  await eventually("there is a route to f", async () => (await cluster.hosts[1]!.ip("route")).includes("10.244.71.0/24"));
});
