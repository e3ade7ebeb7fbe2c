// A whole Kubernetes cluster of real programs: nodes a, b, c are machines with containerd, kubelet and kube-proxy (containerd-hosts.ts), and a
// has etcd, the API server, the controllers and the scheduler too. Which network pods have is up to the test.
//
//   lan: client (10.80.0.100, fd80::64) ─┬─ a (10.80.0.1, fd80::1) ─ each with its own path to "the internet", 192.0.2.2
//                                        ├─ b (10.80.0.2, fd80::2)
//                                        └─ c (10.80.0.3, fd80::3)
// @needs kubernetes-node partner:containerd
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "../../../scripts/steps.mjs";
import { ContainerdHost } from "../containers/containerd-hosts.ts";
import { addMachines, peerAddress } from "../containers/engine-hosts.ts";
import { OUTSIDE_ADDRESS6, type Outcome, outcome } from "../oracle/machine.ts";
import { OracleLab } from "../oracle/world.ts";
import { chosenPartner } from "../packages/partners.ts";
import { kubernetesNode, NODE_PROGRAMS } from "../programs/kubernetes-node.ts";
import { succeeded } from "../weft-host.ts";
import { KubernetesServer, SERVICES } from "./kubernetes-server.ts";

export type ProxyMode = "nftables" | "iptables";

/** The ranges of pods. Each node has a /24 and a /64. */
export const PODS = ["10.244.0.0/16", "fd44::/56"];
const API_PORT = 6443;
const CLIENT = ["10.80.0.100/24", "fd80::64/64"];

/**
 * Kernel settings that kubelet requires, as files in /proc/sys. It would change them for the whole computer, so each node gets its own
 * files there.
 */
const KERNEL = { "vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1 };

const PROXY = join(NODE_PROGRAMS, "kube-proxy");
const PROXY_CONFIG = "/etc/kubernetes/proxy.json";

/** Kubelet starts the pods defined here even without the API server. */
export const STATIC_PODS = "/etc/kubernetes/manifests";

export class KubernetesNode extends ContainerdHost {
  #proxy: ProxyMode | null = null;

  /** The addresses at which others reach the node, IPv4 first. */
  get addresses(): readonly [string, string] {
    return [this.address, this.address.replace("10.80.0.", "fd80::")];
  }

  override async boot(conflist: object | null): Promise<void> {
    await super.boot(conflist);
    const files = Object.entries(KERNEL).map(([name, value]) => {
      const file = `/run/kernel/${name.replace("/", "-")}`;
      return `echo ${value} > ${file}; mount --bind ${file} /proc/sys/${name}`;
    });
    // The control groups of pods are below the node's, in every hierarchy.
    const groups = `for one in /sys/fs/cgroup/*/; do mkdir -p $one/${this.group} || true; done`;
    // Without a default route, the kernel has no route to service addresses. kube-proxy only replaces them after routing.
    const route = `ip -6 route add default via ${OUTSIDE_ADDRESS6}`;
    await this.do(
      "sh",
      "-ec",
      [route, `mkdir -p /run/kernel ${STATIC_PODS}`, ...files, "mount -t tmpfs tmpfs /var/log", groups].join("\n"),
    );
  }

  async startKubelet(api: KubernetesServer): Promise<void> {
    const config = {
      apiVersion: "kubelet.config.k8s.io/v1beta1",
      kind: "KubeletConfiguration",
      authentication: { x509: { clientCAFile: api.authority.cert }, webhook: { enabled: true }, anonymous: { enabled: false } },
      authorization: { mode: "Webhook" },
      cgroupDriver: "cgroupfs",
      cgroupRoot: `/${this.group}`,
      enforceNodeAllocatable: [],
      failCgroupV1: false,
      failSwapOn: false,
      protectKernelDefaults: true,
      containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock",
      volumePluginDir: "/var/lib/kubelet/volumeplugins",
      clusterDomain: "cluster.local",
      clusterDNS: ["10.96.0.10"],
      // The disk belongs to the computer, so its usage says nothing about the node.
      evictionHard: { "memory.available": "1%", "nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%" },
      imageGCHighThresholdPercent: 100,
      staticPodPath: STATIC_PODS,
    };
    await this.write("/etc/kubernetes/kubelet.json", JSON.stringify(config));
    this.start("kubelet", [
      join(NODE_PROGRAMS, "kubelet"),
      "--config=/etc/kubernetes/kubelet.json",
      `--kubeconfig=${api.kubeconfig(`system:node:${this.name}`, "system:nodes")}`,
      `--hostname-override=${this.name}`,
      `--node-ip=${this.addresses.join(",")}`,
    ]);
  }

  /** Replaces a kube-proxy that runs in another mode, including its rules. */
  async changeProxy(api: KubernetesServer, mode: ProxyMode): Promise<void> {
    if (this.#proxy === mode) return;
    await this.kill("kube-proxy");
    await this.do(PROXY, `--config=${PROXY_CONFIG}`, "--cleanup");
    await this.startProxy(api, mode);
  }

  async startProxy(api: KubernetesServer, mode: ProxyMode): Promise<void> {
    this.#proxy = mode;
    const config = {
      apiVersion: "kubeproxy.config.k8s.io/v1alpha1",
      kind: "KubeProxyConfiguration",
      clientConnection: { kubeconfig: api.kubeconfig("system:kube-proxy") },
      mode,
      clusterCIDR: PODS.join(","),
      hostnameOverride: this.name,
      // These settings affect the whole computer.
      conntrack: { maxPerCore: 0, min: 0, tcpEstablishedTimeout: "0s", tcpCloseWaitTimeout: "0s" },
    };
    await this.write(PROXY_CONFIG, JSON.stringify(config));
    this.start("kube-proxy", [PROXY, `--config=${PROXY_CONFIG}`]);
  }

  startControllers(api: KubernetesServer): void {
    const common = ["--leader-elect=false", "--bind-address=127.0.0.1"];
    this.start("kube-controller-manager", [
      join(NODE_PROGRAMS, "kube-controller-manager"),
      `--kubeconfig=${api.kubeconfig("system:kube-controller-manager")}`,
      "--use-service-account-credentials",
      `--service-account-private-key-file=${api.tokenKey}`,
      `--root-ca-file=${api.authority.cert}`,
      "--allocate-node-cidrs",
      `--cluster-cidr=${PODS.join(",")}`,
      `--service-cluster-ip-range=${SERVICES.join(",")}`,
      ...common,
    ]);
    this.start("kube-scheduler", [
      join(NODE_PROGRAMS, "kube-scheduler"),
      `--kubeconfig=${api.kubeconfig("system:kube-scheduler")}`,
      ...common,
    ]);
  }
}

export class KubernetesCluster {
  readonly nodes: readonly KubernetesNode[];
  readonly #lab: OracleLab;
  readonly #folder: string;
  #api: KubernetesServer | null = null;

  /** The nodes are on, and know each other. No program is running yet. */
  static async boot(count = 3): Promise<KubernetesCluster> {
    await kubernetesNode();
    const programs = await chosenPartner("containerd");
    const lab = new OracleLab(`weft-t${process.pid}-k8s`);
    lab.claim();
    const cluster = new KubernetesCluster(lab, count, programs);
    try {
      await Promise.all(cluster.nodes.map((node) => node.boot(null)));
      await cluster.#connect();
    } catch (error) {
      await cluster.end();
      throw error;
    }
    return cluster;
  }

  private constructor(lab: OracleLab, count: number, programs: string | null) {
    this.#lab = lab;
    this.#folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-k8s-`));
    const machines = addMachines(lab, count);
    if (programs !== null) for (const machine of machines) machine.use(programs);
    this.nodes = machines.map((machine, at) => new KubernetesNode(machine, peerAddress(at), join(this.#folder, machine.short)));
  }

  get api(): KubernetesServer {
    if (this.#api === null) throw new Error("the cluster has no API server yet: call startControlPlane");
    return this.#api;
  }

  /** Starts etcd, the API server, the controllers and the scheduler on the first node. */
  async startControlPlane(): Promise<KubernetesServer> {
    const [first] = this.nodes;
    const place = { address: first!.address, argv: (program: readonly string[]) => first!.machine.inside([...program]) };
    this.#api = await KubernetesServer.start({ place, port: API_PORT });
    first!.startControllers(this.#api);
    return this.#api;
  }

  async #connect(): Promise<void> {
    const lan = `${this.#lab.name}-lan`;
    await this.#lab.addNamespace("lan");
    await run(["ip", "-n", lan, "link", "add", "lan", "type", "bridge"]);
    for (const address of CLIENT) await run(["ip", "-n", lan, "address", "add", address, "dev", "lan", "nodad"]);
    await run(["ip", "-n", lan, "link", "set", "lan", "up"]);
    for (const at of this.nodes.keys()) await this.connect(at);
  }

  /** Connects a node to the others. Needed again after it was off. */
  async connect(at: number): Promise<void> {
    const { machine, address } = this.nodes[at]!;
    const [name, lan] = [`${this.#lab.name}-${machine.short}`, `${this.#lab.name}-lan`];
    await run(["ip", "-n", lan, "link", "add", "name", `to-${machine.short}`, "type", "veth", "peer", "name", "lan", "netns", name]);
    await run(["ip", "-n", lan, "link", "set", `to-${machine.short}`, "master", "lan", "up"]);
    await run(["ip", "-n", name, "address", "add", `${address}/24`, "dev", "lan"]);
    await run(["ip", "-n", name, "address", "add", `fd80::${at + 1}/64`, "dev", "lan", "nodad"]);
    await run(["ip", "-n", name, "link", "set", "lan", "up"]);
  }

  /** Runs a program as a machine outside the cluster, on the nodes' link. */
  client(...argv: string[]): Promise<Outcome> {
    return outcome(["nsenter", `--net=${this.#lab.namespacePath("lan")}`, "--", ...argv]);
  }

  /** Runs busybox in a pod's first container. */
  async exec(pod: string, ...argv: string[]): Promise<string> {
    return succeeded("kubectl exec", [pod, ...argv], await this.tryExec(pod, ...argv));
  }

  tryExec(pod: string, ...argv: string[]): Promise<Outcome> {
    const kubectl = ["kubectl", `--kubeconfig=${this.api.admin}`, "exec", pod, "--", "/bin/busybox", ...argv];
    return this.nodes[0]!.machine.do(kubectl);
  }

  async end(): Promise<void> {
    await this.#api?.remove();
    await this.#lab.tearDown();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
