// A machine for one of the two engines: namespaces for network, mounts, processes and host name, the same for both. A link leads to a
// client outside, which is a namespace too, and the only thing that the engine can reach.
//
//   outside (192.0.2.2) ── 192.0.2.1 uplink | machine: init, engine, its containers
//
// /run is empty, and changes to /etc, /opt and /var/lib stay in memory. All processes end with the machine's first one (--kill-child), and
// the mounts with the last one. Only control groups would stay; removeGroups removes them.
import { spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import type { Lab } from "../../../scripts/lab/lab.ts";
import { inNamespace } from "../../../scripts/lab/netns.ts";
import { StepError } from "../../../scripts/steps.mjs";
import { programEnvironment, programPath } from "./packages.ts";

export const HOST_ADDRESS = "192.0.2.1";
export const OUTSIDE_ADDRESS = "192.0.2.2";
export const HOST_ADDRESS6 = "2001:db8::1";
export const OUTSIDE_ADDRESS6 = "2001:db8::2";
const READY_MS = 10_000;
const COMMAND_MS = 60_000;

/** Folders in /etc, /opt and /var/lib with the settings and the state of programs that may be installed on the real machine. */
const HIDDEN = ["weft", "docker", "containerd", "containers", "cni", "kubernetes", "kubelet"];

const UNSHARE = ["unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--uts", "--mount-proc"];

const SETUP = `set -e
hostname oracle
mount -t tmpfs -o mode=755 tmpfs /run
for folder in etc opt var/lib; do
  mkdir -p /run/layers/$folder/upper /run/layers/$folder/work
  # To an overlay, this device means that the name was removed.
  for name in ${HIDDEN.join(" ")}; do mknod /run/layers/$folder/upper/$name c 0 0; done
  mount -t overlay -o lowerdir=/$folder,upperdir=/run/layers/$folder/upper,workdir=/run/layers/$folder/work overlay /$folder
done
rm -f /etc/resolv.conf
printf 'nameserver ${OUTSIDE_ADDRESS}\\nsearch example.test\\n' > /etc/resolv.conf
printf '127.0.0.1\\tlocalhost\\n' > /etc/hosts
if [ -n "$2" ]; then
  mkdir -p /run/layers/usr/upper /run/layers/usr/work
  mount -t overlay -o lowerdir=$2:/usr,upperdir=/run/layers/usr/upper,workdir=/run/layers/usr/work overlay /usr
  ldconfig
  # These links are normally made when the package is installed.
  for name in iptables ip6tables; do for end in "" -save -restore; do ln -sf xtables-nft-multi /usr/sbin/$name$end; done; done
fi
echo ready
exec "$1" -s -- sleep infinity`;

export interface Outcome {
  code: number;
  stdout: string;
  stderr: string;
}

export function outcome(
  argv: string[],
  options: { input?: string | Buffer; env?: Record<string, string>; timeoutMs?: number } = {},
): Promise<Outcome> {
  const [program, ...rest] = argv as [string, ...string[]];
  return new Promise((resolve, reject) => {
    const child = spawn(program, rest, { stdio: ["pipe", "pipe", "pipe"], env: { ...process.env, ...options.env } });
    let [stdout, stderr] = ["", ""];
    child.stdout.on("data", (bytes: Buffer) => {
      stdout += bytes;
    });
    child.stderr.on("data", (bytes: Buffer) => {
      stderr += bytes;
    });
    child.stdin.on("error", () => {});
    child.stdin.end(options.input ?? "");
    const timer = setTimeout(() => child.kill("SIGKILL"), options.timeoutMs ?? COMMAND_MS);
    child.on("error", reject);
    child.on("close", (code, signal) => {
      clearTimeout(timer);
      resolve({ code: code ?? 128, stdout, stderr: signal === null ? stderr : `${stderr}ended by ${signal}` });
    });
  });
}

/** Returns the `ip` commands that give a link its addresses, and set it up. */
const addressing = (link: string, ipv4: string, ipv6: string): string[] => [
  `address add ${ipv4}/24 dev ${link}`,
  `address add ${ipv6}/64 dev ${link} nodad`,
  `link set ${link} up`,
];

export class Machine {
  readonly lab: Lab;
  readonly short: string;
  /** The pid of its first process, once it has started. */
  init = 0;
  environment: Record<string, string> = programEnvironment();
  programs = "";

  constructor(lab: Lab, short: string) {
    this.lab = lab;
    this.short = short;
  }

  /**
   * Mounts other programs and their libraries over the machine's own whenever it starts. They can't be mixed with those of
   * `programEnvironment`.
   * @param folder like /usr
   */
  use(folder: string): void {
    this.programs = folder;
    const { LD_LIBRARY_PATH: _, XTABLES_LIBDIR: __, ...environment } = this.environment;
    this.environment = { ...environment, PATH: process.env.PATH ?? "" };
  }

  async start(): Promise<void> {
    const { lab, short } = this;
    const outside = `${short}-out`;
    for (const name of [short, outside]) await lab.addNamespace(name);
    await lab.ip(short, [`link add uplink type veth peer name eth0 netns ${lab.namespaceName(outside)}`]);
    await lab.ip(outside, addressing("eth0", OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6));
    await lab.ip(short, [...addressing("uplink", HOST_ADDRESS, HOST_ADDRESS6), `route add default via ${OUTSIDE_ADDRESS}`]);

    const log = join(lab.folder, `${short}-machine.log`);
    rmSync(log, { force: true });
    const argv = [...UNSHARE, "sh", "-c", SETUP, "sh", programPath("tini"), this.programs];
    const parent = lab.start(lab.namespacePath(short), argv, { log, env: this.environment });
    for (const deadline = Date.now() + READY_MS; !readFileSync(log, "utf8").includes("ready"); await wait(10)) {
      if (Date.now() > deadline) throw new StepError(`the namespaces of ${short} could not be made`, readFileSync(log, "utf8"));
    }
    this.init = Number(readFileSync(`/proc/${parent}/task/${parent}/children`, "utf8").trim());
    lab.adopt(this.init);
  }

  /** Returns the command that runs `argv` inside. */
  inside(argv: string[]): string[] {
    return ["nsenter", "--target", String(this.init), "--mount", "--pid", "--net", "--uts", "--", ...argv];
  }

  do(argv: string[], options: { input?: string | Buffer; timeoutMs?: number } = {}): Promise<Outcome> {
    return outcome(this.inside(argv), { ...options, env: this.environment });
  }

  /** Runs a command as the client outside. */
  outside(argv: string[], options: { input?: string; timeoutMs?: number } = {}): Promise<Outcome> {
    const enter = inNamespace(this.lab.namespacePath(`${this.short}-out`), argv);
    return outcome(enter, { ...options, env: this.environment });
  }

  /**
   * Starts a program in the background.
   * @param name of its log
   */
  serve(argv: string[], name: string): number {
    return this.lab.start(null, this.inside(argv), { log: join(this.lab.folder, `${name}.log`), env: this.environment });
  }

  /** @param name of its log */
  serveOutside(argv: string[], name: string): number {
    return this.lab.start(this.lab.namespacePath(`${this.short}-out`), argv, {
      log: join(this.lab.folder, `${name}.log`),
      env: this.environment,
    });
  }
}

/** Removes the control groups of that name in every hierarchy, the innermost first. */
export function removeGroups(name: string): void {
  const remove = (folder: string) => {
    // With version 1 of control groups, the processes of a paused container only end when they are thawed.
    if (existsSync(join(folder, "freezer.state"))) writeFileSync(join(folder, "freezer.state"), "THAWED");
    for (const entry of readdirSync(folder, { withFileTypes: true })) if (entry.isDirectory()) remove(join(folder, entry.name));
    rmdirSync(folder);
  };
  const root = "/sys/fs/cgroup";
  if (!existsSync(root)) return;
  for (const folder of [join(root, name), ...["freezer", ...readdirSync(root)].map((one) => join(root, one, name))])
    if (existsSync(folder)) remove(folder);
}
