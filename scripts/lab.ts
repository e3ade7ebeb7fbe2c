// A lab: network namespaces and processes on this machine under one name. It can always be removed, even by a later run if this one is
// killed: processes are listed in /run/<name>/processes, and the names of namespaces begin with that of the lab.
//
// Programs enter a namespace by `nsenter --net=`. `ip netns exec` would also create a mount namespace, and other processes wouldn't see the
// namespaces that a daemon creates in it.
import { spawn } from "node:child_process";
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { ROOT, run, StepError } from "./steps.mjs";

const TERMINATE_MS = 5000;

/** Returns the start time of a process in ticks. Together with the pid, this identifies the process. */
function startTime(pid: number) {
  try {
    return (
      readFileSync(`/proc/${pid}/stat`, "utf8")
        .replace(/^.*\) /s, "")
        .split(" ")[19] ?? null
    );
  } catch {
    return null;
  }
}

export class Lab {
  name: string;
  /** The folder for sockets, state and logs. */
  folder;
  ownerFile;
  processFile;
  /** Whether a signal has arrived. The lab is then being removed, so running steps are expected to fail. */
  interrupted;
  tearing: Promise<void> | null;

  /** @param name prefix of everything that the lab creates: "weft-demo" */
  constructor(name: string) {
    this.name = name;
    this.folder = `/run/${name}`;
    this.ownerFile = join(this.folder, "owner");
    this.processFile = join(this.folder, "processes");
    this.interrupted = false;
    this.tearing = null;
  }

  /**
   * Reserves the name. Refuses if its owner is alive; otherwise removes what the owner left behind. From then on, a signal removes the lab.
   */
  async claim() {
    if (existsSync(this.ownerFile)) {
      const [pid, started] = readFileSync(this.ownerFile, "utf8").trim().split(" ");
      if (startTime(Number(pid)) === started) {
        throw new StepError(`${this.name} is already running as process ${pid}: wait for it, or stop it with \`kill ${pid}\``);
      }
      await this.tearDown();
    } else if (this.namespaces().length > 0) {
      throw new StepError(
        `namespaces named ${this.namespaces().join(", ")} already exist, and it is unknown what created them: remove each with \`ip netns delete NAME\``,
      );
    }
    mkdirSync(this.folder, { recursive: true });
    writeFileSync(this.ownerFile, `${process.pid} ${startTime(process.pid)}\n`);
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as NodeJS.Signals[]) {
      process.once(signal, () => {
        this.interrupted = true;
        console.error(`\n${signal}: cleaning up`);
        this.tearDown().finally(() => process.exit(1));
      });
    }
  }

  /** Returns the names of the lab's namespaces. */
  namespaces() {
    if (!existsSync("/run/netns")) return [];
    return readdirSync("/run/netns").filter((name) => name.startsWith(`${this.name}-`));
  }

  /** @param short "a" for `weft-demo-a` */
  namespacePath(short: string) {
    return `/run/netns/${this.name}-${short}`;
  }

  /** Starts a program that may outlive this process, with its output going to a file, and returns its pid. */
  start(namespacePath: string | null, argv: string[], options: { log: string; env?: Record<string, string> }) {
    const [program, ...rest] = inNamespace(namespacePath, argv);
    const log = openSync(options.log, "a");
    const env = { ...process.env, ...options.env };
    const child = spawn(program ?? "", rest, { cwd: ROOT, detached: true, stdio: ["ignore", log, log], env });
    closeSync(log);
    const pid = child.pid;
    if (pid === undefined) throw new StepError(`${program} could not be started`);
    child.unref();
    appendFileSync(this.processFile, `${pid} ${startTime(pid)}\n`);
    return pid;
  }

  /** Resolves when a process has ended. */
  async ended(pid: number) {
    const alive = watch(pid);
    while (alive()) await wait(20);
  }

  /** Ends a process started by `start`, with SIGTERM and if necessary SIGKILL. */
  async end(pid: number) {
    const alive = watch(pid);
    if (!alive()) return;
    const signal = (name: NodeJS.Signals) => {
      try {
        process.kill(pid, name);
      } catch (error) {
        if (alive()) throw error; // otherwise it has just ended by itself
      }
    };
    signal("SIGTERM");
    for (const deadline = Date.now() + TERMINATE_MS; alive() && Date.now() < deadline;) await wait(20);
    if (alive()) signal("SIGKILL");
    while (alive()) await wait(20);
  }

  /**
   * Removes some of the lab's namespaces and their interfaces.
   * @param shorts as for namespacePath
   */
  async removeNamespaces(shorts: string[]) {
    const wanted = shorts.map((short) => `${this.name}-${short}`);
    for (const name of this.namespaces().filter((one) => wanted.includes(one))) await run(["ip", "netns", "delete", name]);
  }

  /** Removes everything with the lab's name. It can be called twice, even concurrently. */
  tearDown() {
    this.tearing ??= this.removeAll().finally(() => {
      this.tearing = null;
    });
    return this.tearing;
  }

  async removeAll() {
    const lines = existsSync(this.processFile) ? readFileSync(this.processFile, "utf8").trim().split("\n") : [];
    const ours = lines.map((line) => line.split(" ")).filter(([pid, started]) => started !== "null" && startTime(Number(pid)) === started);
    await Promise.all(ours.map(([pid]) => this.end(Number(pid))));
    // All processes in the lab's namespaces belong to it, no matter who started them.
    const mounts = [...this.namespaces().map((name) => `/run/netns/${name}`), ...namespaceMountsBelow(this.folder)];
    await Promise.all(processesInside(mounts).map((pid) => this.end(pid)));
    for (const name of this.namespaces()) await run(["ip", "netns", "delete", name]);
    for (const path of namespaceMountsBelow(this.folder)) await run(["umount", path]);
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Returns a function that reports whether the process is still running, even if another process gets its pid. */
function watch(pid: number) {
  const started = startTime(pid);
  return () => started !== null && startTime(pid) === started && !/^State:\s+Z/m.test(statusOf(pid));
}

function statusOf(pid: number) {
  try {
    return readFileSync(`/proc/${pid}/status`, "utf8");
  } catch {
    return "";
  }
}

function namespaceMountsBelow(folder: string) {
  return readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .filter((line) => line.includes(" - nsfs "))
    .map((line) => line.split(" ")[4] ?? "")
    .filter((path) => path.startsWith(`${folder}/`));
}

/** @param paths of network namespaces */
function processesInside(paths: string[]) {
  const inodes = new Set(paths.map((path) => statSync(path, { throwIfNoEntry: false })?.ino));
  const found = [];
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      if (inodes.has(statSync(`/proc/${pid}/ns/net`).ino)) found.push(Number(pid));
    } catch {
      // the process has ended, or belongs to the kernel
    }
  }
  return found;
}

/** Returns the command that runs `argv` in a namespace. */
export function inNamespace(namespacePath: string | null, argv: string[]) {
  return namespacePath === null ? argv : ["nsenter", `--net=${namespacePath}`, ...argv];
}
