// A real API server of Kubernetes, with its own etcd. It is enough for tests of the API's clients: no controllers run, so Nodes, Pods and
// EndpointSlices are what a test writes. kubernetes-cluster.ts adds everything else, and kubernetes-api.ts is a double for quick tests.
// @needs etcd kubernetes
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { durationMs } from "../../../src/cli/values.ts";
import { type Certificate, TestAuthority } from "../certificates.ts";
import { eventually } from "../daemon.ts";
import { type EtcdPlace, EtcdServer, freePorts } from "../etcd/etcd.ts";
import { must } from "../hosts.ts";
import { etcdServer } from "../programs/etcd-server.ts";
import { kubernetesPrograms, NODE_PROGRAMS } from "../programs/kubernetes-node.ts";

const READY_MS = 120_000;
/** The time limit of kubectl, in addition to its own `--timeout`. */
const KUBECTL_MS = 30_000;
const LOOPBACK: EtcdPlace = { address: "127.0.0.1", argv: (program) => program };

/** The ranges of ClusterIPs. */
export const SERVICES = ["10.96.0.0/16", "fd96::/112"];

export interface ApiOptions {
  /** Where server, etcd and kubectl run. */
  readonly place?: EtcdPlace;
  /** Default: a free port on this machine. */
  readonly port?: number;
  /** More flags for kube-apiserver. They come last. */
  readonly flags?: readonly string[];
}

export class KubernetesServer {
  /** "https://127.0.0.1:PORT" */
  readonly url: string;
  readonly folder: string;
  /** Signs the certificates of the server and of its clients. */
  readonly authority: TestAuthority;
  /** A kubeconfig file with full rights. */
  readonly admin: string;
  /** Signs the tokens of service accounts. */
  readonly #tokens: Certificate;
  readonly #place: EtcdPlace;
  readonly #port: number;
  readonly #flags: readonly string[];
  readonly #etcd: EtcdServer;
  #server: ChildProcess | null = null;

  /** Builds the programs first if necessary, which takes half an hour. Resolves when the server is ready. */
  static async start({ place = LOOPBACK, port, flags = [] }: ApiOptions = {}): Promise<KubernetesServer> {
    await Promise.all([kubernetesPrograms(), etcdServer()]);
    const etcd = await EtcdServer.start([], { ...place, address: "127.0.0.1" });
    const api = new KubernetesServer(place, port ?? (await freePorts(1))[0]!, flags, etcd);
    try {
      await api.run();
    } catch (error) {
      await api.remove();
      throw error;
    }
    return api;
  }

  private constructor(place: EtcdPlace, port: number, flags: readonly string[], etcd: EtcdServer) {
    this.url = `https://${place.address}:${port}`;
    this.folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-api-`));
    this.authority = new TestAuthority(this.folder, "authority");
    this.#tokens = this.authority.sign("tokens", "DNS:tokens");
    this.admin = this.kubeconfig("admin", "system:masters");
    this.#place = place;
    this.#port = port;
    this.#flags = flags;
    this.#etcd = etcd;
  }

  get tokenKey(): string {
    return this.#tokens.key;
  }

  /** Writes a kubeconfig file for a user: `kubeconfig("system:node:a", "system:nodes")`. */
  kubeconfig(user: string, group = ""): string {
    const { cert, key } = this.authority.sign(user, `DNS:${user.replaceAll(":", ".")}`, group);
    const path = join(this.folder, `${user}.kubeconfig`);
    const named = [{ name: "test", cluster: { server: this.url, "certificate-authority": this.authority.cert } }];
    const users = [{ name: "test", user: { "client-certificate": cert, "client-key": key } }];
    const contexts = [{ name: "test", context: { cluster: "test", user: "test" } }];
    writeFileSync(path, JSON.stringify({ apiVersion: "v1", kind: "Config", clusters: named, users, contexts, "current-context": "test" }));
    return path;
  }

  /** Starts the server. After `stop`, restarts it with the same data and address. */
  async run(): Promise<void> {
    const { cert, key } = this.authority.sign("server", `IP:${this.#place.address},IP:127.0.0.1,IP:10.96.0.1,DNS:kubernetes.default.svc`);
    const admin = join(this.folder, "admin");
    const alone = this.#place === LOOPBACK;
    const flags = [
      `--etcd-servers=${this.#etcd.url}`,
      `--bind-address=${this.#place.address}`,
      `--secure-port=${this.#port}`,
      "--authorization-mode=Node,RBAC",
      "--allow-privileged=true",
      `--client-ca-file=${this.authority.cert}`,
      `--tls-cert-file=${cert}`,
      `--tls-private-key-file=${key}`,
      `--kubelet-client-certificate=${admin}.pem`,
      `--kubelet-client-key=${admin}.key`,
      "--kubelet-preferred-address-types=InternalIP",
      "--service-account-issuer=https://kubernetes.default.svc",
      `--service-account-key-file=${this.#tokens.cert}`,
      `--service-account-signing-key-file=${this.tokenKey}`,
      `--service-cluster-ip-range=${SERVICES.join(",")}`,
      "--enable-admission-plugins=NodeRestriction",
      // Without controllers there are no service accounts, and a loopback address can't be an endpoint.
      ...(alone ? ["--disable-admission-plugins=ServiceAccount", "--endpoint-reconciler-type=none", "--advertise-address=192.0.2.1"] : []),
      ...this.#flags,
    ];
    const [program, ...args] = this.#place.argv([join(NODE_PROGRAMS, "kube-apiserver"), ...flags]);
    const child = spawn(program!, args, { stdio: ["ignore", "ignore", "pipe"] });
    this.#server = child;
    const log = join(this.folder, "kube-apiserver.log");
    child.stderr!.on("data", (bytes: Buffer) => appendFileSync(log, bytes));
    const ready = (): Promise<boolean> => {
      if (child.exitCode !== null) throw new Error(`kube-apiserver has ended:\n${readFileSync(log, "utf8").slice(-2000)}`);
      return this.kubectl("get", "--raw", "/readyz").then(
        () => true,
        () => false,
      );
    };
    await eventually("kube-apiserver is ready", ready, READY_MS);
  }

  async stop(): Promise<void> {
    const child = this.#server;
    this.#server = null;
    if (child === null || child.exitCode !== null) return;
    const exited = once(child, "exit");
    // In another place, the process that was started has entered that place, and waits for the server.
    const path = `/proc/${child.pid}/task/${child.pid}/children`;
    const inner = existsSync(path) ? Number(readFileSync(path, "utf8").split(" ")[0]) : 0;
    process.kill(inner || child.pid!, "SIGKILL");
    await exited;
  }

  async remove(): Promise<void> {
    await this.stop();
    await this.#etcd.remove();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Runs kubectl as the administrator, and returns what it prints. It may wait as long as its `--timeout=DURATION` says. */
  async kubectl(...args: readonly string[]): Promise<string> {
    const own = args.find((one) => one.startsWith("--timeout="))?.split("=")[1];
    const timeoutMs = KUBECTL_MS + (own === undefined ? 0 : durationMs(own));
    return (await must(this.#place.argv(["kubectl", `--kubeconfig=${this.admin}`, ...args]), { timeoutMs })).trim();
  }

  /** Creates or updates objects. */
  apply(...objects: readonly object[]): Promise<void> {
    return this.applyText(objects.map((one) => JSON.stringify(one)).join("\n"));
  }

  async applyText(input: string): Promise<void> {
    const apply = ["apply", "--server-side", "--force-conflicts", "-f", "-"];
    await must(this.#place.argv(["kubectl", `--kubeconfig=${this.admin}`, ...apply]), { input });
  }
}
