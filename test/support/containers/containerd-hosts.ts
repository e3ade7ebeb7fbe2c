// Kubernetes' nodes without a kubelet: hosts with a containerd and a Weft each, in separate namespaces, and crictl in kubelet's place. What
// they have in common with those of other engines is in engine-hosts.ts. /var/lib/{weft,containerd,cni,kubelet} outlive a restart of the
// host, and everything else of it doesn't. kubernetes-cluster.ts adds a kubelet to each.
//
// Pods have an image that contains only busybox. It is imported, because there is no registry to pull it from.
// @needs kubernetes-node partner:containerd

import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { eventually } from "../daemon.ts";
import { type Machine, type Outcome, removeGroups } from "../oracle/machine.ts";
import { programPath } from "../oracle/packages.ts";
import { OracleLab } from "../oracle/world.ts";
import { chosenPartner } from "../packages/partners.ts";
import { kubernetesNode, NODE_PROGRAMS, REFERENCE_PLUGINS } from "../programs/kubernetes-node.ts";
import { succeeded } from "../weft-host.ts";
import { type Image, makeImage } from "./container-image.ts";
import { addMachines, connectMachines, EngineHost, killServed, peerAddress } from "./engine-hosts.ts";

const PLUGIN = join(ROOT, "build/weft-cni");
/** Contains only busybox and /bin/sh. */
export const IMAGE = "weft.test/busybox:1";
/** Its first program sleeps, so it also works as a pause image. */
const BUSYBOX = (): Image => ({
  tag: IMAGE,
  files: { "bin/busybox": programPath("busybox") },
  links: { "bin/sh": "busybox" },
  entrypoint: ["/bin/busybox", "sleep", "100000"],
});
const KEPT = ["weft", "containerd", "cni", "kubelet"];
const PLUGINS = "/opt/cni/bin";
const SOCKET = "/run/containerd/containerd.sock";

const CONFIG = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${IMAGE}"
  disable_apparmor = true
  restrict_oom_score_adj = true
`;

export interface PodOptions {
  /** HOST:POD or ADDRESS:HOST:POD. */
  readonly ports?: readonly string[];
  readonly dns?: { readonly servers: readonly string[]; readonly searches?: readonly string[] };
  readonly annotations?: Readonly<Record<string, string>>;
  /** Arguments of busybox. Without any, the pod only has its sandbox. */
  readonly command?: readonly string[];
}

export class Pod {
  readonly node: ContainerdHost;
  readonly name: string;
  readonly id: string;
  readonly #container: string;

  constructor(node: ContainerdHost, name: string, id: string, container: string) {
    this.node = node;
    this.name = name;
    this.id = id;
    this.#container = container;
  }

  /** The addresses that Kubernetes would show. */
  async addresses(): Promise<string[]> {
    const { status } = JSON.parse(await this.node.crictl("inspectp", "-o", "json", this.id));
    const { ip, additionalIps = [] } = status.network;
    return [ip, ...additionalIps.map((one: { ip: string }) => one.ip)];
  }

  /** Runs busybox in the pod's container. */
  try(...argv: string[]): Promise<Outcome> {
    return this.node.try("crictl", "exec", "--sync", this.#container, "/bin/busybox", ...argv);
  }

  async do(...argv: string[]): Promise<string> {
    return succeeded(`busybox in ${this.name}`, argv, await this.try(...argv));
  }

  async remove(): Promise<void> {
    await this.node.crictl("rmp", "-f", this.id);
  }
}

export class ContainerdHost extends EngineHost {
  /** The host's name in Weft. */
  name: string;
  /** What survives a restart of the host, and the configurations of pods. */
  protected readonly folder: string;
  /** The control group of everything that runs in pods. */
  protected readonly group: string;
  readonly #programs = new Map<string, number>();

  constructor(machine: Machine, address: string, folder: string) {
    super(machine, address);
    this.name = machine.short;
    this.folder = folder;
    this.group = `${machine.lab.name}/${machine.short}`;
    machine.environment = { ...machine.environment, PATH: `${NODE_PROGRAMS}:${machine.environment.PATH}` };
    for (const name of KEPT) mkdirSync(join(folder, name), { recursive: true });
  }

  /** Boots the host without starting any program. `conflist`: what a user writes to /etc/cni/net.d; null: nothing. */
  async boot(conflist: object | null): Promise<void> {
    const { machine } = this;
    await machine.start();
    const mounts = KEPT.map((name) => `mkdir -p /var/lib/${name} && mount --bind ${join(this.folder, name)} /var/lib/${name}`);
    const plugins = [
      `rm -rf ${PLUGINS}`,
      `mkdir -p ${PLUGINS} /etc/cni/net.d /etc/containerd`,
      `ln -s ${REFERENCE_PLUGINS}/* ${PLUGINS}`,
      `cp ${PLUGIN} ${PLUGINS}/weft`,
    ];
    await this.do("sh", "-ec", [...mounts, ...plugins].join("\n"));
    await this.write("/etc/containerd/config.toml", CONFIG);
    await this.write("/etc/crictl.yaml", `runtime-endpoint: unix://${SOCKET}\nimage-endpoint: unix://${SOCKET}\ntimeout: 60\n`);
    if (conflist !== null) await this.write("/etc/cni/net.d/10-pods.conflist", JSON.stringify(conflist));
  }

  /** Kills everything on the host at the same time. `boot` starts it again. */
  async powerOff(): Promise<void> {
    const { init, lab, short } = this.machine;
    process.kill(init, "SIGKILL");
    await eventually(`host ${short} is off`, () => !existsSync(`/proc/${init}`));
    await lab.removeNamespaces([short, `${short}-out`]);
    // This file signals that the machine is ready.
    rmSync(join(lab.folder, `${short}-machine.log`));
    await eventually("its control groups are gone", () => {
      try {
        removeGroups(this.group);
        return true;
      } catch {
        return false;
      }
    });
    this.#programs.clear();
  }

  /** `settings`: "datapath.spinUs=0". */
  async startWeft(...settings: readonly string[]): Promise<void> {
    await this.serveWeft(["--node-name", this.name, ...settings.flatMap((one) => ["--set", one])]);
  }

  async startContainerd(): Promise<void> {
    this.start("containerd", [this.#program("containerd")]);
    await eventually("containerd serves", async () => (await this.try("crictl", "info")).code === 0);
    await this.importImage(BUSYBOX());
  }

  /** Imports an image into containerd under the name that pods use, unless it is already there. */
  async importImage(image: Image): Promise<void> {
    const isThere = async () => (await this.try("crictl", "inspecti", image.tag)).code === 0;
    if (await isThere()) return;
    const archive = join(this.folder, "image.tar");
    await makeImage(archive, image);
    await this.importArchive(archive, image.tag);
    rmSync(archive);
  }

  /** The same with the output of `docker save` or `npm run package`. */
  async importArchive(archive: string, tag: string): Promise<void> {
    await this.do(this.#program("ctr"), "-n", "k8s.io", "images", "import", archive);
    await eventually(`containerd has ${tag}`, async () => (await this.try("crictl", "inspecti", tag)).code === 0);
  }

  #program(name: string): string {
    return this.machine.programs === "" ? programPath(name) : name;
  }

  /** Starts a program in the background. `kill` ends it. */
  start(name: string, argv: string[]): void {
    this.#programs.set(name, this.machine.serve(argv, `${name}-${this.machine.short}`));
  }

  /** Everything that a program has written since the host was created. */
  log(name: string): string {
    return readFileSync(join(this.machine.lab.folder, `${name}-${this.machine.short}.log`), "utf8");
  }

  /** Kills a daemon, and waits until it has ended. */
  async kill(name: string): Promise<void> {
    if (name === "weft") return await this.killWeft();
    const daemon = killServed(this.#programs.get(name)!);
    await eventually(`${name} has ended`, () => !existsSync(`/proc/${daemon}`));
  }

  try(program: string, ...argv: string[]): Promise<Outcome> {
    return this.machine.do([program, ...argv]);
  }

  async do(program: string, ...argv: string[]): Promise<string> {
    return succeeded(program, argv, await this.try(program, ...argv));
  }

  crictl(...argv: string[]): Promise<string> {
    return this.do("crictl", ...argv);
  }

  async pod(name: string, options: PodOptions = {}): Promise<Pod> {
    const file = join(this.folder, `${name}.pod.json`);
    writeFileSync(file, JSON.stringify(this.#podConfig(name, options)));
    const id = await this.crictl("runp", file);
    if (options.command === undefined) return new Pod(this, name, id, "");
    const containerFile = join(this.folder, `${name}.container.json`);
    const container = { metadata: { name }, image: { image: IMAGE }, command: ["/bin/busybox", ...options.command], linux: {} };
    writeFileSync(containerFile, JSON.stringify(container));
    const containerId = await this.crictl("create", id, containerFile, file);
    await this.crictl("start", containerId);
    return new Pod(this, name, id, containerId);
  }

  #podConfig(name: string, { ports = [], dns, annotations = {} }: PodOptions): object {
    return {
      metadata: { name, namespace: "default", uid: `uid-${name}` },
      hostname: name,
      annotations,
      port_mappings: ports.map((text) => {
        const [, address = "", hostPort, podPort] = /^(?:(.*):)?(\d+):(\d+)$/.exec(text) ?? [];
        return { host_ip: address, host_port: Number(hostPort), container_port: Number(podPort) };
      }),
      ...(dns === undefined ? {} : { dns_config: dns }),
      linux: { cgroup_parent: `/${this.group}`, security_context: { namespace_options: {} } },
    };
  }
}

export interface ContainerdHosts {
  readonly hosts: readonly ContainerdHost[];
  /** Connects the two hosts. Needed again after a host was off. */
  connect(): Promise<void>;
  end(): Promise<void>;
}

/** The hosts are initially off. */
export async function containerdHosts(count: 1 | 2): Promise<ContainerdHosts> {
  await kubernetesNode();
  const programs = await chosenPartner("containerd");
  const lab = new OracleLab(`weft-t${process.pid}-node`);
  lab.claim();
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-node-`));
  const machines = addMachines(lab, count);
  if (programs !== null) for (const machine of machines) machine.use(programs);
  const hosts = machines.map((machine, at) => new ContainerdHost(machine, peerAddress(at), join(folder, machine.short)));
  return {
    hosts,
    connect: () => connectMachines(lab),
    end: async () => {
      await lab.tearDown();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
