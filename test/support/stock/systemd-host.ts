// A copy of this machine in which systemd runs (systemd-host.sh), for tests that install packages and boot.
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { eventually } from "../daemon.ts";
import { execute, Host, must } from "../hosts.ts";
import { ServiceHost } from "../weft-host.ts";

const SCRIPT = fileURLToPath(new URL("systemd-host.sh", import.meta.url));
/** It takes a few seconds on an idle machine. */
const BOOT_MS = 180_000;

/** The machine may have the package. */
const WITHOUT_WEFT = "if dpkg-query --status weft >/dev/null 2>&1; then dpkg --purge weft; fi";

/** The tests' own Node and npm may be anywhere. */
const PATH = `/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:${dirname(process.execPath)}`;

const childOf = (pid: number): number => Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ")[0]);

export interface Outcome {
  readonly code: number;
  readonly output: string;
}

/** Gives a host its interfaces, at each boot, while systemd starts. */
export type Plug = (network: Host) => Promise<void>;

let hosts = 0;

export class SystemdHost extends ServiceHost {
  readonly #name = `weft-systemd-${process.pid}-${++hosts}`;
  readonly #folder = join("/tmp", this.#name);
  readonly #process: ChildProcess;
  readonly #plug: Plug | undefined;
  readonly #isLxc: boolean;
  #ended = false;

  private constructor(files: string | undefined, system: string, plug: Plug | undefined, hasCgroupV2: boolean, isLxc: boolean) {
    super();
    this.#isLxc = isLxc;
    this.#plug = plug;
    mkdirSync(this.#folder);
    if (files === undefined) mkdirSync(join(this.#folder, "files"));
    else symlinkSync(files, join(this.#folder, "files"));
    // The mounts get their own namespace, so they end with it.
    const env = { ...process.env, ...(hasCgroupV2 && { WEFT_TEST_CGROUP_V2: "1" }), ...(isLxc && { WEFT_TEST_LXC: "1" }) };
    this.#process = spawn("unshare", ["-m", "bash", SCRIPT, this.#name, system], { stdio: "inherit", env });
    this.#process.once("exit", () => {
      this.#ended = true;
    });
  }

  /** `files`: a folder that becomes /share there; default: a new one. `system`: the root folder of another machine to copy. */
  static async boot(files?: string, system = "/", plug?: Plug, hasCgroupV2 = false, isLxc = false): Promise<SystemdHost> {
    const host = new SystemdHost(files, system, plug, hasCgroupV2, isLxc);
    try {
      await host.#booted(0);
      await host.must("sh", "-c", WITHOUT_WEFT);
    } catch (error) {
      await host.end();
      throw error;
    }
    return host;
  }

  /** The pid of systemd, or 0. `unshare` becomes the script, whose child is another `unshare`, whose child is systemd. */
  #init(): number {
    if (this.#ended) throw new Error("the host has ended");
    try {
      const init = childOf(childOf(this.#process.pid!));
      return basename(readFileSync(`/proc/${init}/comm`, "utf8").trim()) === "systemd" ? init : 0;
    } catch {
      return 0;
    }
  }

  async #booted(before: number): Promise<void> {
    await eventually("systemd runs", () => ![0, before].includes(this.#init()), BOOT_MS);
    await this.#plug?.(this.network);
    const state = async (): Promise<string> => (await this.run("systemctl", "is-system-running", "--wait")).output;
    await eventually("systemd has started everything", async () => /running|degraded/.test(await state()), BOOT_MS);
  }

  /** Its network namespace. After each boot, it only has a loopback and what `plug` adds. */
  get network(): Host {
    return new Host(`/proc/${this.#init()}/ns/net`);
  }

  /** Its root folder, as seen from this machine. */
  get root(): string {
    return `/proc/${this.#init()}/root`;
  }

  async reboot(): Promise<void> {
    const before = this.#init();
    await this.run("systemctl", "reboot");
    await this.#booted(before);
  }

  /** Kills all processes at once, and boots again. The machine has no network until `unplugged` resolves. */
  async cutPower(unplugged?: Promise<unknown>): Promise<void> {
    const before = this.#init();
    await this.run("systemctl", "reboot", "--force", "--force");
    await unplugged;
    await this.#booted(before);
  }

  /** Returns the command line that runs a program on the host, without the test's environment. */
  argv(argv: readonly string[]): string[] {
    const enter = [
      "nsenter",
      "-t",
      String(this.#init()),
      "-m",
      "-p",
      "-n",
      "-u",
      "-i",
      "-C",
      "-r",
      "-w",
      ...(this.#isLxc ? ["-U"] : []),
      "--",
    ];
    return ["env", "-i", `PATH=${PATH}`, "DEBIAN_FRONTEND=noninteractive", ...enter, ...argv];
  }

  execute(argv: readonly string[]): ReturnType<typeof execute> {
    return execute(this.argv(argv), { timeoutMs: BOOT_MS });
  }

  /** Runs a program on the host, and returns all that it printed as one text. */
  run(...argv: readonly string[]): Promise<Outcome> {
    const [program, ...rest] = this.argv(argv);
    return new Promise((done) => {
      execFile(program!, rest, { timeout: BOOT_MS }, (error, stdout, stderr) => {
        done({ code: error === null ? 0 : Number(error.code ?? -1), output: (stdout + stderr).trim() });
      });
    });
  }

  /** The same, but throws on failure. */
  async must(...argv: readonly string[]): Promise<string> {
    const { code, output } = await this.run(...argv);
    if (code !== 0) throw new Error(`\`${argv.join(" ")}\` ended with ${code}: ${output}`);
    return output;
  }

  /** Returns the paths outside of /run and /tmp that were made or changed on the host, and still exist. */
  async changedPaths(): Promise<string[]> {
    const changes = join(`/proc/${this.#process.pid}/root`, this.#folder, "changes/upper");
    // Devices stand for what was removed.
    return (await must(["find", changes, "-mindepth", "1", "-not", "-type", "c", "-printf", "/%P\\n"])).trimEnd().split("\n");
  }

  /** Copies a file to the host, and returns its path there. */
  give(path: string): string {
    copyFileSync(path, join(this.#folder, "files", basename(path)));
    return `/share/${basename(path)}`;
  }

  async end(): Promise<void> {
    const init = this.#ended ? 0 : this.#init();
    if (init !== 0) process.kill(init, "SIGKILL");
    if (!this.#ended) await new Promise((done) => this.#process.once("exit", done));
    if (existsSync(this.#folder)) rmSync(this.#folder, { recursive: true });
  }
}
