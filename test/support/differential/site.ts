// Where the differential test runs: a Docker host, and the servers around a project that never change.
//
//   outside    the host's router and name server, with an address "far" behind it. It has routes to the containers' subnets
//   the host   a program at port 9999
//   stranger   a container of another project, on a bridge of Docker's, with the published port 7000
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { run } from "../../../scripts/steps.mjs";
import { c23Compiler } from "../c-compiler.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../docker/docker-hosts.ts";
import { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS6 } from "../oracle/machine.ts";
import { programPath } from "../oracle/packages.ts";
import { formCluster, succeeded } from "../weft-host.ts";
import { IMAGE } from "./corpus.ts";

export const PROJECT = "case";
export const ROLES = ["single host", "worker", "manager"] as const;
export type Role = (typeof ROLES)[number];

export const FAR = "198.51.100.7";
export const HOST_PORT = 9999;
export const STRANGER = { name: "stranger", subnet: "10.99.0.0/24", hostPort: 7000 } as const;

export class Site {
  readonly host: DockerHost;
  /** The program's path on the host and outside. */
  readonly probe: string;
  readonly #world: DockerHosts;
  readonly #flags: readonly string[];
  #role: Role | null = null;

  private constructor(world: DockerHosts, flags: readonly string[]) {
    this.#world = world;
    this.#flags = flags;
    this.host = world.hosts[0]!;
    this.probe = join(this.host.disk, "image/probe");
  }

  /** Starts Docker with these flags. Weft doesn't run yet, so it can't affect the oracle. */
  static async start(flags: readonly string[]): Promise<Site> {
    const site = new Site(await dockerHosts(2), flags);
    try {
      // With nftables, Docker leaves this to the administrator, and refuses to start without it.
      if (flags.includes("--firewall-backend=nftables")) await site.sh("sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1");
      await Promise.all([site.host.startDocker(...flags), site.#compile()]);
      await Promise.all([site.#startServers(), site.#startStranger()]);
      return site;
    } catch (error) {
      await site.end();
      throw error;
    }
  }

  end(): Promise<void> {
    return this.#world.end();
  }

  /** Runs a script on the host, and returns its output. */
  async sh(script: string): Promise<string> {
    return succeeded("sh", [script], await this.host.machine.do(["sh", "-ec", script]));
  }

  async restartDocker(): Promise<void> {
    await this.host.stopDocker();
    await this.host.startDocker(...this.#flags);
  }

  async become(role: Role): Promise<void> {
    const { host } = this;
    const other = this.#world.hosts[1]!;
    if (this.#role === null) await host.startWeft();
    // The project's bridges would stay bridges, and a manager's overlays would go untested.
    else if (role === "manager") await host.weft("project", "rm", PROJECT);
    if (this.#role === "worker") await host.weft("cluster", "leave");
    if (role === "manager") await host.weft("cluster", "init", "--advertise-address", host.address);
    if (role === "worker") {
      await other.startWeft();
      await formCluster(other.address, other, host);
    }
    this.#role = role;
  }

  async #compile(): Promise<void> {
    const root = dirname(this.probe);
    mkdirSync(join(root, "bin"), { recursive: true });
    cpSync(programPath("busybox"), join(root, "bin/busybox"), { dereference: true });
    for (const name of ["sh", "ip", "hostname"]) symlinkSync("busybox", join(root, "bin", name));
    await run([...c23Compiler(), "-static", "-pthread", "-o", this.probe, join(import.meta.dirname, "probe.c")]);
  }

  async #startServers(): Promise<void> {
    const { machine } = this.host;
    const routes = [
      ...["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map((prefix) => `ip route add ${prefix} via ${HOST_ADDRESS}`),
      `ip route add fd00::/8 via ${HOST_ADDRESS6}`,
    ];
    machine.serveOutside(["env", "NAME=outside", "PORT=80", "ZONE=1", this.probe, "serve"], "outside");
    machine.serve(["env", "NAME=host", `PORT=${HOST_PORT}`, this.probe, "serve"], "host");
    const script = [`ip address add ${FAR}/32 dev lo`, ...routes, `${this.probe} ready outside`].join("\n");
    succeeded("sh", [script], await machine.outside(["sh", "-ec", script]));
    await this.sh(`ip route add default via ${OUTSIDE_ADDRESS6}; ${this.probe} ready host`);
  }

  async #startStranger(): Promise<void> {
    const { name, subnet, hostPort } = STRANGER;
    await this.sh(`
      tar -C ${dirname(this.probe)} -c . | docker import -c 'CMD ["/probe", "serve"]' -c 'ENV PATH=/bin' - ${IMAGE}
      docker network create --subnet ${subnet} ${name}
      docker run -d --name ${name} --network ${name} -p ${hostPort}:80 -e NAME=${name} -e PORT=80 ${IMAGE}`);
  }
}
