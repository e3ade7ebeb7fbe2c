// Hosts for tests, made of network namespaces. A lab creates them, connects them by veth pairs, runs programs in them, and removes all of
// it, even if the test process ends early.
//
// Programs enter a namespace by `nsenter --net=PATH`. `ip netns exec` would also create a private mount namespace. Other processes wouldn't
// see the namespaces that a daemon mounts there, and they would disappear with it. Names begin with `weft-t<pid>-`, by which `npm test`
// recognises what a run has left behind.
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { RESET_SYSCTLS } from "../../scripts/default-sysctls.ts";
import { world } from "./worlds/choice.ts";

export interface Outcome {
  /** 128 + n if signal n ended it, as in a shell. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ExecuteOptions {
  readonly input?: string;
  readonly timeoutMs?: number;
  readonly env?: Readonly<Record<string, string>>;
}

const TIMEOUT_MS = 30_000;
/** With -W instead, ping would wait only two round trips for the last reply. */
const PATIENT = ["-w", "10"];
const PING = fileURLToPath(new URL("traffic/ping.py", import.meta.url));

/** Runs a program until it ends. Rejects only if the program can't be started or takes too long. */
export function execute(argv: readonly string[], options: ExecuteOptions = {}): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    const [program, ...rest] = argv;
    const child = spawn(program!, rest, {
      stdio: ["pipe", "pipe", "pipe"],
      env: { ...process.env, ...options.env },
    });
    const stdout: Buffer[] = [];
    const stderr: Buffer[] = [];
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    const timer = setTimeout(() => {
      child.kill("SIGKILL");
      reject(new Error(`\`${argv.join(" ")}\` did not end within ${timeoutMs} ms\n${Buffer.concat(stderr)}${Buffer.concat(stdout)}`));
    }, timeoutMs);
    child.stdout.on("data", (chunk: Buffer) => stdout.push(chunk));
    child.stderr.on("data", (chunk: Buffer) => stderr.push(chunk));
    child.stdin.on("error", () => {}); // the program may end without reading everything
    child.on("error", (error) => {
      clearTimeout(timer);
      reject(error);
    });
    child.on("close", (code, signal) => {
      clearTimeout(timer);
      resolve({
        code: code ?? 128 + (signalNumbers[signal!] ?? 0),
        stdout: Buffer.concat(stdout).toString(),
        stderr: Buffer.concat(stderr).toString(),
      });
    });
    child.stdin.end(options.input ?? "");
  });
}

const signalNumbers: Readonly<Record<string, number>> = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGQUIT: 3,
  SIGABRT: 6,
  SIGKILL: 9,
  SIGSEGV: 11,
  SIGTERM: 15,
};

/** Runs a program that must succeed, and returns its standard output. */
export async function must(argv: readonly string[], options: ExecuteOptions = {}): Promise<string> {
  const outcome = await execute(argv, options);
  if (outcome.code !== 0) throw new Error(`\`${argv.join(" ")}\` ended with ${outcome.code}:\n${outcome.stderr}${outcome.stdout}`);
  return outcome.stdout;
}

/** A program that runs in the background of the test. */
export class Background {
  readonly child: ChildProcess;
  readonly argv: readonly string[];
  readonly ended: Promise<number>;
  stdout = "";
  stderr = "";
  /** Whether `end` was called while the program ran. */
  wasEnded = false;
  #over = false;
  readonly #waiting = new Set<() => void>();

  constructor(argv: readonly string[], env: Readonly<Record<string, string>> = {}) {
    this.argv = argv;
    const [program, ...rest] = argv;
    // The program gets its own process group, so its children end with it.
    this.child = spawn(program!, rest, { stdio: ["pipe", "pipe", "pipe"], env: { ...process.env, ...env }, detached: true });
    running.add(this);
    this.child.stdin!.on("error", () => {});
    this.child.stdout!.setEncoding("utf8").on("data", (text: string) => {
      this.stdout += text;
      this.#look();
    });
    this.child.stderr!.setEncoding("utf8").on("data", (text: string) => {
      this.stderr += text;
      this.#look();
    });
    this.ended = new Promise((resolve) => {
      const finish = (code: number) => {
        this.#over = true;
        running.delete(this);
        this.#look();
        resolve(code);
      };
      this.child.on("error", (error) => {
        this.stderr += String(error);
        finish(127);
      });
      this.child.on("exit", () => this.#killGroup());
      this.child.on("close", (code, signal) => finish(code ?? 128 + (signalNumbers[signal!] ?? 0)));
    });
  }

  #killGroup(): void {
    killGroup(this.child);
  }

  get pid(): number {
    return this.child.pid!;
  }

  get over(): boolean {
    return this.#over;
  }

  #look(): void {
    for (const look of [...this.#waiting]) look();
  }

  /** Resolves when the output so far matches. Rejects if the program ends first. */
  until(pattern: RegExp, timeoutMs = 30_000): Promise<RegExpExecArray> {
    return new Promise((resolve, reject) => {
      const settle = (finish: () => void) => {
        this.#waiting.delete(look);
        clearTimeout(timer);
        finish();
      };
      const failure = (why: string) => new Error(`\`${this.argv.join(" ")}\` ${why} ${pattern}:\n${this.stderr}${this.stdout}`);
      const look = () => {
        const match = pattern.exec(this.stdout) ?? pattern.exec(this.stderr);
        if (match) settle(() => resolve(match));
        else if (this.#over) settle(() => reject(failure("ended before it printed")));
      };
      const timer = setTimeout(() => settle(() => reject(failure(`printed in ${timeoutMs} ms nothing like`))), timeoutMs);
      this.#waiting.add(look);
      look();
    });
  }

  /** Ends the program, and waits until it has ended. A program that ignores the signal for 20 s is killed. */
  async end(signal: NodeJS.Signals = "SIGTERM"): Promise<number> {
    this.wasEnded ||= !this.#over;
    if (!this.#over) this.child.kill(signal);
    const timer = setTimeout(() => this.#killGroup(), 20_000);
    const code = await this.ended;
    clearTimeout(timer);
    return code;
  }
}

// ── cleaning up when this process ends ───────────────────────────────────────────────────────────────────────────────

const running = new Set<Background>();
const namespaces = new Set<string>();
/** Only called at exit, so it is synchronous. */
const lastResorts = new Set<() => void>();

function killGroup(child: ChildProcess): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
  } catch {
    // everything has already ended
  }
}

/** Removes what no lab has removed. */
export function removeRemains(): void {
  for (const background of running) killGroup(background.child);
  for (const resort of lastResorts) resort();
  for (const name of namespaces) spawnSync("ip", ["netns", "del", name], { stdio: "ignore" });
  for (const name of namespaces) if (!existsSync(`/run/netns/${name}`)) namespaces.delete(name);
  for (const set of [running, lastResorts]) set.clear();
}

let hooked = false;
function hookExit(): void {
  if (hooked) return;
  hooked = true;
  process.on("exit", removeRemains);
  for (const [signal, number] of [
    ["SIGTERM", 15],
    ["SIGINT", 2],
    ["SIGHUP", 1],
  ] as const) {
    process.once(signal, () => process.exit(128 + number)); // the default action would skip the exit hook
  }
}

/** Calls `resort` if the process ends before the returned function is called. */
export function atExit(resort: () => void): () => void {
  hookExit();
  lastResorts.add(resort);
  return () => lastResorts.delete(resort);
}

/** Returns the paths of namespaces mounted below `folder`. */
export function namespaceMounts(folder: string): string[] {
  return readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .filter((line) => line.includes(" - nsfs "))
    .map((line) => line.split(" ")[4]!)
    .filter((path) => path.startsWith(folder));
}

// ── hosts ────────────────────────────────────────────────────────────────────────────────────────────────────────────

export interface LinkInfo {
  readonly ifindex: number;
  readonly ifname: string;
  readonly mtu: number;
  readonly address: string;
  readonly operstate: string;
  readonly flags: readonly string[];
}

/** A network namespace, and what tests do in it. It can also be a namespace that another program created, such as a sandbox. */
export class Host {
  readonly path: string;
  /** A time namespace for its programs. */
  clock: string | undefined;

  constructor(path: string) {
    this.path = path;
  }

  argv(argv: readonly string[]): string[] {
    return ["nsenter", `--net=${this.path}`, ...this.timed(argv)];
  }

  /** The command line of a program that should have the host's clock, wherever else it runs. */
  timed(argv: readonly string[]): readonly string[] {
    return this.clock === undefined ? argv : ["nsenter", `--time=${this.clock}`, ...argv];
  }

  execute(argv: readonly string[], options?: ExecuteOptions): Promise<Outcome> {
    return execute(this.argv(argv), options);
  }

  must(argv: readonly string[], options?: ExecuteOptions): Promise<string> {
    return must(this.argv(argv), options);
  }

  background(argv: readonly string[], env?: Readonly<Record<string, string>>): Background {
    hookExit();
    return new Background(this.argv(argv), env);
  }

  /** Runs `ip` commands, one per line, in a single process. */
  ip(commands: string): Promise<string> {
    return this.must(["ip", "-batch", "-"], { input: commands });
  }

  async links(): Promise<LinkInfo[]> {
    return JSON.parse(await this.must(["ip", "-json", "link"])) as LinkInfo[];
  }

  async link(name: string): Promise<LinkInfo> {
    return (JSON.parse(await this.must(["ip", "-json", "link", "show", "dev", name])) as LinkInfo[])[0]!;
  }

  /** Sets the offloads of an interface: `{ tso: "off" }`. */
  ethtool(name: string, features: Readonly<Record<string, "on" | "off">>): Promise<string> {
    return this.must(["ethtool", "-K", name, ...Object.entries(features).flat()]);
  }

  /**
   * Sends exactly `count` echo requests, and returns how many were answered. For tests in which none may be lost. With `intervalS` 0, sends
   * each request after the previous reply, to test their order.
   */
  async pings(destination: string, count: number, intervalS: number): Promise<{ sent: number; received: number }> {
    const argv = ["python3", PING, destination, String(count), String(intervalS)];
    const timeoutMs = TIMEOUT_MS + count * intervalS * 1000;
    const [sent, received] = (await this.must(argv, { timeoutMs })).trim().split(" ").map(Number);
    return { sent: sent!, received: received! };
  }

  /**
   * Reports whether a path works: true if `count` echo requests are answered, false if none is. Sends one every 50 ms, and more than `count`
   * if some are lost or late, so it says nothing about loss: `pings` does.
   *
   * It waits long enough for a busy machine. Where no answer is expected, shorten that with ping's option `-w 1`.
   *
   * If only some are answered, the rest gets more time. If that doesn't help, the path neither works nor is closed, and this throws.
   * To wait for a path to close, pass a `count` of 1, which has no such case.
   */
  async reaches(destination: string, options: readonly string[] = [], count = 3): Promise<boolean> {
    const answeredWith = async (...more: readonly string[]): Promise<number> => {
      const argv = ["ping", "-n", "-i", "0.05", "-c", String(count), ...more, destination];
      const { stdout, stderr } = await this.execute(argv);
      const received = /(\d+) received/.exec(stdout)?.[1];
      // Without a route, ping ends at `connect`. Any other early end, such as for a misspelt address, says nothing about the path.
      if (received === undefined && !stderr.includes("connect: ")) throw new Error(`${argv.join(" ")} sent nothing: ${stderr.trim()}`);
      // With -w, ping sends until `count` are answered. Late replies can exceed that number.
      return Math.min(count, Number(received ?? 0));
    };
    const answered = await answeredWith(...PATIENT, ...options);
    if (answered === 0) return false;
    if (answered === count) return true;
    const again = await answeredWith(...options, ...PATIENT);
    if (again === count) return true;
    throw new Error(`${destination} is neither reached nor cut off: it answered ${answered} of ${count} echo requests, and then ${again}`);
  }
}

/** The files of one process each load this module, and mustn't use the same names. */
const counted = globalThis as { weftLabs?: number };

export class Lab {
  readonly prefix: string;
  readonly #programs: Background[] = [];
  readonly #undo: (() => unknown)[] = [];
  #around: Lab | undefined;
  #wires = 0;

  constructor() {
    hookExit();
    counted.weftLabs = (counted.weftLabs ?? 0) + 1;
    this.prefix = `weft-t${process.pid}-${counted.weftLabs}`;
  }

  /** A lab for the surroundings of this lab's hosts. It is removed after them. */
  get around(): Lab {
    if (this.#around === undefined) {
      const around = new Lab();
      this.#around = around;
      this.#undo.unshift(() => around.dispose());
    }
    return this.#around;
  }

  /** Registers `undo` to be called when the lab is removed, in reverse order. */
  defer(undo: () => unknown): void {
    this.#undo.push(undo);
  }

  /**
   * Creates a host with its loopback up, and with the kernel's default settings instead of this machine's. IPv6's duplicate address
   * detection is off, because it would take seconds.
   */
  async host(name: string): Promise<Host> {
    const full = `${this.prefix}-${name}`;
    namespaces.add(full);
    await must(["ip", "netns", "add", full]);
    this.defer(async () => {
      // The file is busy while another test has a copy of its mount. `removeRemains` then removes it, and the run checks for leftovers.
      if ((await execute(["ip", "netns", "del", full])).code === 0) namespaces.delete(full);
    });
    const host = new Host(`/run/netns/${full}`);
    const sysctls = ["all", "default"].map((scope) => `echo 0 > /proc/sys/net/ipv6/conf/${scope}/accept_dad`);
    await host.must(["sh", "-c", `${sysctls.join("; ")}; ${RESET_SYSCTLS} && ip link set lo up`]);
    return host;
  }

  #nextMtu(): number {
    const { mtusBytes = [1500] } = world();
    return mtusBytes[this.#wires++ % mtusBytes.length]!;
  }

  /** Connects two hosts with a veth pair: [host, interface, addresses with prefix length]. */
  async wire(a: readonly [Host, string, ...string[]], b: readonly [Host, string, ...string[]], mtuBytes = this.#nextMtu()): Promise<void> {
    const [hostA, nameA] = a;
    const [hostB, nameB] = b;
    await must([
      ...["ip", "link", "add", nameA, "mtu", String(mtuBytes), "netns", hostA.path],
      ...["type", "veth", "peer", "name", nameB, "mtu", String(mtuBytes), "netns", hostB.path],
    ]);
    for (const [host, name, ...addresses] of [a, b]) {
      await host.ip([...addresses.map((address) => `address add ${address} dev ${name} nodad`), `link set ${name} up`].join("\n"));
    }
  }

  /** Unmounts a namespace, as its owner might without telling the daemon. */
  umount(path: string): Promise<string> {
    return must(["umount", "-l", path]);
  }

  /** Starts a program in a host. It ends with the lab. */
  background(host: Host, argv: readonly string[], env?: Readonly<Record<string, string>>): Background {
    const background = host.background(argv, env);
    this.#programs.push(background);
    this.defer(() => background.end());
    return background;
  }

  /** Ends all programs started so far. */
  async endPrograms(): Promise<void> {
    await Promise.all(this.#programs.splice(0).map((program) => program.end("SIGKILL")));
  }

  /** Removes everything, even after a failure, and reports the first failure. */
  async dispose(): Promise<void> {
    const errors: unknown[] = [];
    for (const undo of this.#undo.splice(0).reverse()) {
      try {
        await undo();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}
