// A lab: network namespaces and processes on this machine under one name, for the demo, `npm run try`, benchmarks and tests.
//
// It is removed by `tearDown`, or else when this process exits. If this process is killed, the next one that claims the name removes it
// (inventory.ts). Besides what is listed, it owns the namespaces that are mounted below its folder, and all processes in its namespaces.
import { spawn, spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, rmSync } from "node:fs";
import { RESET_SYSCTLS } from "../default-sysctls.ts";
import { ROOT, run, StepError } from "../steps.mjs";
import { atExit } from "./at-exit.ts";
import { Inventory } from "./inventory.ts";
import { inNamespace, namespaceMounts, netnsPath } from "./netns.ts";
import { end, ended, identify, isRunning, kill, type ProcessId, processesInside, retryBlocking, send } from "./processes.ts";

export class Lab implements AsyncDisposable {
  readonly name: string;
  /** For sockets, state and logs. It exists while the lab is claimed. */
  readonly folder: string;
  readonly #inventory: Inventory;
  /** Null: this object hasn't claimed the name, and so owns nothing. */
  #withdrawExitStep: (() => void) | null = null;

  /** @param name the prefix of everything that the lab creates, such as "weft-demo" */
  constructor(name: string) {
    if (!/^\w[\w-]*$/.test(name)) throw new StepError(`"${name}" can't be the name of a lab: use letters, digits and hyphens`);
    this.name = name;
    this.folder = `/run/${name}`;
    this.#inventory = new Inventory(this.folder);
  }

  /** Reserves the name, unless this object has done so. Refuses if the last owner still runs, and otherwise removes what it has left. */
  claim(): void {
    if (this.#withdrawExitStep !== null) return;
    const owner = this.#inventory.owner();
    if (owner !== null && isRunning(owner))
      throw new StepError(`${this.name} is already running as process ${owner.pid}: wait for it, or stop it with \`kill ${owner.pid}\``);
    if (owner !== null) this.#removeAll();
    this.#inventory.create();
    this.#withdrawExitStep = atExit(() => this.removeNow());
  }

  /** Lets the lab outlive this process. */
  keep(): void {
    this.#withdrawExitStep?.();
    this.#withdrawExitStep = null;
  }

  /** @param short "a" for weft-demo-a */
  namespaceName(short: string): string {
    return `${this.name}-${short}`;
  }

  namespacePath(short: string): string {
    return netnsPath(this.namespaceName(short));
  }

  /**
   * Creates a namespace with its loopback up, and with the kernel's default settings instead of this machine's. Returns its path.
   * @param sysctls more settings, by their paths below /proc/sys. Those that the kernel lacks are left out
   */
  async addNamespace(short: string, sysctls: Readonly<Record<string, string>> = {}): Promise<string> {
    this.claim();
    const name = this.namespaceName(short);
    const path = netnsPath(name);
    if (existsSync(path))
      throw new StepError(`the namespace ${name} already exists: if nothing needs it, remove it with \`ip netns delete ${name}\``);
    // It is listed first, because this process may be killed at any time.
    this.#inventory.addNamespace(name);
    await run(["ip", "netns", "add", name]);
    const settings = Object.entries(sysctls).map(([file, value]) => `echo ${value} > /proc/sys/${file}`);
    await this.run(short, ["sh", "-c", [...settings, `${RESET_SYSCTLS} && ip link set lo up`].join("; ")]);
    return path;
  }

  /** Removes those of these namespaces that the lab has, with their interfaces. */
  async removeNamespaces(shorts: readonly string[]): Promise<void> {
    if (this.#withdrawExitStep === null) return;
    for (const name of shorts.map((short) => this.namespaceName(short))) {
      if (this.#namespaces().includes(name)) await run(["ip", "netns", "delete", name]);
      this.#inventory.forgetNamespace(name);
    }
  }

  /** Runs a program in a namespace until it ends, and returns its output. */
  run(short: string, argv: readonly string[], options?: { input: string }): Promise<string> {
    return run(inNamespace(this.namespacePath(short), argv), options);
  }

  /** Runs several `ip` commands in a namespace, in one process. */
  ip(short: string, lines: readonly string[]): Promise<string> {
    return this.run(short, ["ip", "-batch", "-"], { input: `${lines.join("\n")}\n` });
  }

  /** Starts a program that may outlive this process, with its output going to a file, and returns its pid. */
  start(namespacePath: string | null, argv: readonly string[], options: { log: string; env?: Record<string, string> }): number {
    this.claim();
    const [program = "", ...rest] = namespacePath === null ? argv : inNamespace(namespacePath, argv);
    const log = openSync(options.log, "a");
    const env = { ...process.env, ...options.env };
    const child = spawn(program, rest, { cwd: ROOT, detached: true, stdio: ["ignore", log, log], env });
    closeSync(log);
    if (child.pid === undefined) {
      child.once("error", () => {}); // Node also reports the failure as an event.
      throw new StepError(`${program} could not be started`);
    }
    child.unref();
    this.adopt(child.pid);
    return child.pid;
  }

  /** Makes a process that has just started end with the lab. */
  adopt(pid: number): void {
    this.claim();
    const adopted = identify(pid);
    if (adopted !== null) this.#inventory.addProcess(adopted);
  }

  /** Resolves when a process has ended. */
  async ended(pid: number): Promise<void> {
    const target = identify(pid);
    if (target !== null) await ended(target);
  }

  /** Ends a process that the lab has started or adopted, with SIGTERM and if necessary SIGKILL. Does nothing to another process. */
  async end(pid: number): Promise<void> {
    const target = this.#ownProcess(pid);
    if (target !== undefined) await end(target);
  }

  /** The same with SIGKILL at once, also for the process's group. */
  kill(pid: number): void {
    const target = this.#ownProcess(pid);
    if (target !== undefined) kill(target);
  }

  /** Asks all processes to end, and then removes everything. It can be called twice, even concurrently. */
  async tearDown(): Promise<void> {
    if (this.#withdrawExitStep === null) return;
    await Promise.all(this.#inventory.processes().map(end));
    await Promise.all(this.#processesInside().map(end));
    this.removeNow();
    if (this.#withdrawExitStep !== null)
      throw new StepError(`${this.#mounts().join(", ")} of ${this.name} can't be removed: end the programs that use it, and run again`);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.tearDown();
  }

  /** Kills all processes, and removes everything. If a namespace is busy, the lab stays claimed, so that this can be repeated. */
  removeNow(): void {
    if (this.#withdrawExitStep === null) return;
    const isRemoved = this.#removeAll();
    this.#withdrawExitStep();
    this.#withdrawExitStep = isRemoved ? null : atExit(() => this.removeNow());
  }

  /** Removes the lab if another process has claimed it, and has certainly ended. */
  removeIfAbandoned(): void {
    if (this.#inventory.isAbandoned()) this.#removeAll();
  }

  /** Removes what a subclass has created, after the processes have been killed. */
  protected removeMore(): void {}

  /** Reports whether everything is gone. */
  #removeAll(): boolean {
    for (const target of this.#inventory.processes()) kill(target);
    // A process may start another one until it has ended.
    retryBlocking(() => {
      const inside = this.#processesInside();
      for (const { pid } of inside) send(pid, "SIGKILL");
      return inside.length === 0;
    });
    for (const name of this.#namespaces()) spawnSync("ip", ["netns", "delete", name]);
    for (const path of this.#mountsInFolder()) spawnSync("umount", ["--lazy", path]);
    if (this.#mounts().length > 0) return false;
    this.removeMore();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
    return true;
  }

  #ownProcess(pid: number): ProcessId | undefined {
    return this.#withdrawExitStep === null ? undefined : this.#inventory.processes().findLast((one) => one.pid === pid);
  }

  #namespaces(): string[] {
    return this.#inventory.namespaces().filter((name) => existsSync(netnsPath(name)));
  }

  #mountsInFolder(): string[] {
    return namespaceMounts(`${this.folder}/`);
  }

  #mounts(): string[] {
    return [...this.#namespaces().map(netnsPath), ...this.#mountsInFolder()];
  }

  #processesInside(): ProcessId[] {
    return processesInside(this.#mounts());
  }
}
