// Hosts with podman and a Weft each, in separate namespaces (engine-hosts.ts). Debian 12's podman makes networks by CNI, and the newest by
// netavark.
// @needs docker partner:podman partner:podman:debian12
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import type { Outcome } from "../oracle/machine.ts";
import { dockerPackages } from "../oracle/packages.ts";
import { OracleLab } from "../oracle/world.ts";
import { type Edition, unpackPartner } from "../packages/partners.ts";
import { succeeded } from "../weft-host.ts";
import { addMachines, connectMachines, EngineHost, peerAddress } from "./engine-hosts.ts";

const BACKENDS: Readonly<Record<Edition, string>> = { debian12: "cni", newest: "netavark" };

/** The limits match a machine without CAP_SYS_RESOURCE. */
const settings = (edition: Edition): string => `
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1000:1000"]
pids_limit = 0
[network]
network_backend = "${BACKENDS[edition]}"
cni_plugin_dirs = ["/opt/cni/bin"]
network_config_dir = "/etc/${edition === "debian12" ? "cni/net.d" : "containers/networks"}"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
`;

const STORAGE = `[storage]
driver = "vfs"
graphroot = "/run/graph"
runroot = "/run/runroot"
`;

/** Every container has this root, which only contains busybox. */
export const ROOTFS = "/run/rootfs";
const TOOLS = ["sh", "sleep", "ping", "wget", "httpd", "cat", "nslookup", "ip"];

export class PodmanHost extends EngineHost {
  /** Writes podman's settings and installs Weft's plugin. */
  async prepare(edition: Edition): Promise<void> {
    // podman 6 requires control groups v2, which may be mounted elsewhere on the machine.
    if (edition === "newest") await this.shell("mount -t cgroup2 none /sys/fs/cgroup");
    await this.write("/etc/containers/containers.conf", settings(edition));
    await this.write("/etc/containers/storage.conf", STORAGE);
    await this.write("/etc/containers/policy.json", '{"default":[{"type":"insecureAcceptAnything"}]}');
    const links = TOOLS.map((name) => `ln -s busybox ${ROOTFS}/bin/${name}`).join("; ");
    const folders = ["bin", "etc", "proc", "sys", "dev", "run", "tmp"].map((name) => `${ROOTFS}/${name}`).join(" ");
    const plugin = join(ROOT, "build/weft-cni");
    await this.shell(`mkdir -p /opt/cni/bin /usr/lib/netavark ${folders}; cp /usr/lib/cni/* /opt/cni/bin
      cp ${plugin} /opt/cni/bin/weft; cp ${plugin} /usr/lib/netavark/weft; cp /usr/bin/busybox ${ROOTFS}/bin/busybox; ${links}`);
  }

  startWeft(): Promise<void> {
    return this.serveWeft(["--node-name", this.machine.short]);
  }

  try(...argv: string[]): Promise<Outcome> {
    return this.machine.do(["podman", ...argv]);
  }

  async podman(...argv: string[]): Promise<string> {
    return succeeded("podman", argv, await this.try(...argv));
  }

  /** Starts a container that sleeps, unless `program` is given. */
  start(name: string, options: readonly string[], program: readonly string[] = ["sleep", "100000"]): Promise<string> {
    const own = ["--name", name, "--cap-add", "NET_RAW", "--cgroup-parent", `/${this.machine.lab.name}`]; // ping needs NET_RAW
    return this.podman("run", "-d", ...own, ...options, "--rootfs", ROOTFS, ...program);
  }
}

export interface PodmanHosts {
  readonly hosts: readonly [PodmanHost, PodmanHost];
  end(): Promise<void>;
}

/** Two connected hosts. Weft isn't running yet. */
export async function podmanHosts(edition: Edition): Promise<PodmanHosts> {
  await dockerPackages(); // the first process of a machine
  const programs = await unpackPartner("podman", edition);
  const lab = new OracleLab(`weft-t${process.pid}-podman`);
  lab.claim();
  try {
    const machines = addMachines(lab, 2);
    for (const machine of machines) machine.use(programs);
    await Promise.all(machines.map((machine) => machine.start()));
    await connectMachines(lab);
    const hosts = machines.map((machine, at) => new PodmanHost(machine, peerAddress(at))) as [PodmanHost, PodmanHost];
    await Promise.all(hosts.map((host) => host.prepare(edition)));
    return { hosts, end: () => lab.tearDown() };
  } catch (error) {
    await lab.tearDown();
    throw error;
  }
}
