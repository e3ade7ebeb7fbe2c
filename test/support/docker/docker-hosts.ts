// Hosts with a dockerd and a Weft each, in separate namespaces (engine-hosts.ts). Docker's programs are Debian's in the edition that
// WEFT_PARTNERS chooses (partners.ts), or with WEFT_TEST_DOCKER=moby those of the newest engine (test/support/oracle/engines.ts), which take
// long to build.
// @needs docker partner:docker
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { addMachines, connectMachines, EngineHost, killServed, peerAddress } from "../containers/engine-hosts.ts";
import { eventually } from "../daemon.ts";
import { DockerSide } from "../oracle/docker.ts";
import { buildMoby, type Engine, engine } from "../oracle/engines.ts";
import { HOST_ADDRESS, type Machine, type Outcome } from "../oracle/machine.ts";
import { dockerPackages } from "../oracle/packages.ts";
import { OracleLab } from "../oracle/world.ts";
import { chosenPartner } from "../packages/partners.ts";
import { succeeded } from "../weft-host.ts";

const PLUGIN = "/run/docker/plugins/weft.sock";
const SOCKET = "/run/weft/weft.sock";
export const SWARM_PLUGIN = "weft:swarm";
const ENGINE = process.env.WEFT_TEST_DOCKER ?? "debian";
/** Unpacked here, because a test's setup has a time limit. */
const PROGRAMS = ENGINE === "moby" ? null : await chosenPartner("docker");

/** The engine that the machine has in its /usr. */
const engineOf = ({ environment }: Machine): Engine => ({
  dockerd: "/usr/sbin/dockerd",
  docker: "/usr/bin/docker",
  arguments: [],
  environment,
});

export class DockerHost extends EngineHost {
  /** Survives a reboot. */
  readonly disk: string;
  readonly #docker: DockerSide;
  readonly #settings: readonly string[];
  #hasPlugin = false;

  constructor(machine: Machine, address: string, settings: readonly string[]) {
    super(machine, address);
    this.#settings = settings.flatMap((one) => ["--set", one]);
    this.disk = mkdtempSync(join(tmpdir(), `${machine.lab.name}-`));
    this.#docker = new DockerSide(machine, machine.programs === "" ? engine(ENGINE) : engineOf(machine));
    this.#docker.dataRoot = join(this.disk, "docker");
    // There is no registry where a swarm could look for newer images.
    machine.environment = { ...machine.environment, WEFT_SOCKET: SOCKET, DOCKER_SERVICE_PREFER_OFFLINE_IMAGE: "1" };
  }

  async startDocker(...options: string[]): Promise<void> {
    await this.#docker.start(options);
  }

  /** Without its plugin, Docker needs minutes to start. */
  async startDockerWithin(readyMs: number, ...options: string[]): Promise<void> {
    await this.#docker.start(options, readyMs);
  }

  async stopDocker(): Promise<void> {
    const pid = killServed(this.#docker.daemon, "SIGTERM");
    await eventually("Docker has ended", () => !existsSync(`/proc/${pid}`), 60_000);
  }

  killDocker(): void {
    killServed(this.#docker.daemon);
  }

  /** `options`: more arguments for this run. */
  async startWeft(...options: readonly string[]): Promise<void> {
    await this.serveWeft(this.#weftOptions("--set", `docker.plugin=${PLUGIN}`, ...options));
  }

  /** Holds Docker's socket as systemd does. Weft starts on the first request to Docker. */
  awaitDocker(): void {
    this.spawnWeft(this.#weftOptions(), ["systemd-socket-activate", "-l", PLUGIN]);
  }

  #weftOptions(...more: readonly string[]): string[] {
    return ["--socket", SOCKET, "--state-dir", join(this.disk, "weft"), "--node-name", this.machine.short, ...more, ...this.#settings];
  }

  /** Kills everything at the same time, as a power cut does. Neither daemon is running afterwards. */
  async reboot(): Promise<void> {
    const { machine } = this;
    const { lab, short, init } = machine;
    process.kill(init, "SIGKILL");
    await eventually("the machine is off", () => !existsSync(`/proc/${init}`));
    await lab.removeNamespaces([short, `${short}-out`]);
    await machine.start();
  }

  get log(): string {
    return readFileSync(this.#logPath, "utf8");
  }

  get #logPath(): string {
    return join(this.machine.lab.folder, `weft-${this.machine.short}.log`);
  }

  /** Docker's errors only say that the plugin is gone, and the log is deleted with the lab. */
  printCrash(): void {
    const [crash] = (existsSync(this.#logPath) && /^.*(FATAL|panicked at)[\s\S]{0,3000}/m.exec(this.log)) || [];
    if (crash !== undefined) console.error(`the daemon of host ${this.machine.short} has crashed:\n${crash}`);
  }

  /** An action of the oracle's world: "start", NAME, OPTION... runs a container that sleeps; "exec", NAME, ARGUMENT... runs busybox in it. */
  try(...action: string[]): Promise<Outcome> {
    return this.#docker.act(action);
  }

  async docker(...action: string[]): Promise<string> {
    return succeeded("docker", action, await this.try(...action));
  }

  /** See apps/images.ts. */
  loadImage(archive: string): Promise<string> {
    return this.command("load", "--input", archive);
  }

  /** Adds the managed plugin, for services. */
  async addPlugin(): Promise<void> {
    await this.command("plugin", "create", SWARM_PLUGIN, join(ROOT, "build/docker-plugin"));
    await this.command("plugin", "enable", SWARM_PLUGIN);
    this.#hasPlugin = true;
  }

  /** Its control group isn't below the lab's. */
  async endPlugin(): Promise<void> {
    if (this.#hasPlugin) await this.#docker.cli(["plugin", "disable", "--force", SWARM_PLUGIN]);
  }

  /** Runs Docker's command line with exactly these arguments. */
  async command(...argv: string[]): Promise<string> {
    return succeeded("docker", argv, await this.#docker.cli(argv));
  }
}

export interface DockerHosts {
  readonly hosts: readonly DockerHost[];
  end(): Promise<void>;
}

/**
 * Neither daemon is running yet. Two hosts are connected, and more aren't. `settings`: for Weft's daemons, such as "vxlanPort=4790".
 * `programs`: another edition of Docker.
 */
export async function dockerHosts(count: number, settings: readonly string[] = [], programs = PROGRAMS): Promise<DockerHosts> {
  await dockerPackages();
  if (ENGINE === "moby") await buildMoby();
  const lab = new OracleLab(`weft-t${process.pid}-docker`);
  lab.claim();
  try {
    const machines = addMachines(lab, count);
    if (programs !== null) for (const machine of machines) machine.use(programs);
    await Promise.all(machines.map((machine) => machine.start()));
    if (count === 2) await connectMachines(lab);
    const hosts = machines.map((machine, at) => new DockerHost(machine, count === 2 ? peerAddress(at) : HOST_ADDRESS, settings));
    const end = async (): Promise<void> => {
      for (const host of hosts) host.printCrash();
      await Promise.all(hosts.map((host) => host.endPlugin()));
      await lab.tearDown();
      for (const { disk } of hosts) rmSync(disk, { recursive: true, force: true });
    };
    return { hosts, end };
  } catch (error) {
    await lab.tearDown();
    throw error;
  }
}
