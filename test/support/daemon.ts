// A Weft daemon in a test host, and the CLI for it. Tests use the CLI for what they test (`cli`, `json`), and the API for figures and state
// that they read repeatedly.
//
// Call `law` after each scenario: rx + cloned + originated = tx + drops must hold for all packets that the engine received.
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { ApiClient } from "../../src/api/client.ts";
import type { Sandbox__Output } from "../../src/api/generated/weft/v1/Sandbox.ts";
import { ROOT } from "../../src/base/paths.ts";
import { cli } from "./cli.ts";
import { atExit, type Background, type ExecuteOptions, execute, Host, type Lab, namespaceMounts, type Outcome } from "./hosts.ts";
import { WeftHost } from "./weft-host.ts";
import { WORKERS } from "./workers.ts";
import { furnish, hasBpf, world } from "./worlds/choice.ts";

export const WEFT = join(ROOT, "bin", "weft");

/** The machine's own may name a search domain, or a server on loopback. Worlds and tests can set another. */
const RESOLV_CONF = join(ROOT, "test/support/dns/resolv.conf");

/** Runs a program as on a kernel without BPF, where the engine forwards every packet. */
export const WITHOUT_BPF: readonly string[] = ["/usr/bin/python3", "-IS", join(ROOT, "test/support/failures/without.py"), "bpf"];

/** Arguments that let a test crash the daemon's engine. */
export const TRAPS = ["--set", "datapath.trapOnSignal=true"];

export interface DaemonOptions {
  /** For static peers. Hosts of a cluster get their address from `weft cluster init` or `join`. */
  readonly underlayAddress?: string;
  readonly vxlanPort?: number;
  readonly nodeName?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** More arguments for `weft daemon`. */
  readonly args?: readonly string[];
  /** A program that starts the daemon, with its arguments. */
  readonly by?: readonly string[];
  /** The program of another version. Read at each start. Default: WEFT. */
  readonly weft?: string;
}

export interface Figures {
  readonly counters: Readonly<Record<string, bigint>>;
  /** By port id. `name` is "<sandbox>/<interface>", or the id itself. */
  readonly ports: readonly {
    readonly id: string;
    readonly name: string;
    readonly rx: bigint;
    readonly tx: bigint;
    readonly drops: bigint;
  }[];
  readonly drops: bigint;
  readonly lawDifference: bigint;
  readonly rebuilds: number;
  readonly mended: number;
}

const ASKS: ReadonlySet<string> = new Set([
  "network",
  "project",
  "service",
  "domain",
  "peer",
  "port",
  "connections",
  "info",
  "drops",
  "fdb",
  "neigh",
  "vtep",
  "audit",
  "status",
  "policy",
  "node",
  "rm",
  "logs",
  "route",
  "ps",
  "trace",
  "inspect",
  "sa",
  "stats",
  "dns",
]);

/** Reports whether a command starts no program and needs no terminal, signals or standard input. */
function onlyAsks([group = "", ...rest]: readonly string[]): boolean {
  if (group === "sandbox") return !rest.includes("exec");
  if (group === "cluster") return !rest.includes("store");
  return ASKS.has(group);
}

/** The polling interval grows with the wait, because polling takes CPU time from the daemons. */
const pauseAfter = (waitedMs: number): number => Math.min(10 + waitedMs / 8, 400);

/** Waits until `look` returns a true value. Rejects with `what` after `timeoutMs`, which is long enough for a busy machine. */
export async function eventually<T>(what: string, look: () => Promise<T> | T, timeoutMs = 30_000): Promise<NonNullable<T>> {
  for (const startedAt = Date.now(); ; await pause(pauseAfter(Date.now() - startedAt))) {
    const found = await look();
    if (found) return found;
    if (Date.now() > startedAt + timeoutMs) throw new Error(`within ${timeoutMs} ms it did not come true that ${what}`);
  }
}

export class Daemon extends WeftHost {
  readonly host: Host;
  readonly stateDir: string;
  readonly socket: string;
  readonly #lab: Lab;
  readonly #options: DaemonOptions;
  /** Arguments required by the host's world. */
  #worldly: readonly string[] = [];
  readonly #namespacePaths = new Set<string>();
  #process: Background | undefined;
  #api: ApiClient;

  /** Starts a daemon in `host` with a new state directory. The lab removes the daemon with its sandboxes and networks. */
  constructor(lab: Lab, host: Host, options: DaemonOptions = {}) {
    super();
    this.host = host;
    this.#lab = lab;
    this.#options = options;
    this.stateDir = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
    this.socket = join(this.stateDir, "api.sock");
    this.#api = new ApiClient(this.socket);
    const forget = atExit(() => this.#unmount());
    lab.defer(async () => {
      try {
        await this.#destroy();
      } finally {
        this.#api.close();
        this.#unmount();
        rmSync(this.stateDir, { recursive: true, force: true });
        forget();
      }
    });
  }

  static async start(lab: Lab, host: Host, options: DaemonOptions = {}): Promise<Daemon> {
    const daemon = new Daemon(lab, host, options);
    await daemon.start();
    return daemon;
  }

  /** The command line of `weft daemon` for this host and state. */
  argv(options: DaemonOptions = this.#options): string[] {
    const { underlayAddress, vxlanPort, nodeName, args = [], by = [], weft = WEFT } = options;
    const argv = [...by, weft, "daemon", "--state-dir", this.stateDir, "--socket", this.socket];
    if (nodeName !== undefined) argv.push("--node-name", nodeName);
    if (underlayAddress !== undefined) argv.push("--underlay-address", underlayAddress);
    if (vxlanPort !== undefined) argv.push("--vxlan-port", String(vxlanPort));
    return [...argv, "--set", `datapath.workers=${WORKERS}`, "--set", `resolvConf=${RESOLV_CONF}`, ...this.#worldly, ...args];
  }

  #spawn(args: readonly string[]): Background {
    return this.host.background([...(hasBpf() ? [] : WITHOUT_BPF), ...this.argv(), ...args], this.#env);
  }

  get #env(): Readonly<Record<string, string>> {
    return { ...world().env, ...this.#options.env };
  }

  get api(): ApiClient {
    return this.#api;
  }

  get pid(): number {
    return this.#process!.pid;
  }

  /** Everything that the daemon has logged since its last start. */
  get log(): string {
    return this.#process === undefined ? "" : this.#process.stdout + this.#process.stderr;
  }

  /** Starts the daemon, and waits until it is serving. `args`: more arguments for this run. */
  async start(args: readonly string[] = []): Promise<void> {
    // Cleaning up starts a daemon too, which would hide why the last one has ended.
    if (this.#process?.over && !this.#process.wasEnded) console.error(`a daemon ended with ${await this.#process.ended}:\n${this.log}`);
    this.#worldly = await furnish(this.#lab, this.host);
    this.#process = this.#spawn(args);
    await this.#serves();
  }

  /** Replaces the daemon with another one, and returns the exit code of the old one. */
  async replace(): Promise<number> {
    const before = this.#process!;
    this.#process = this.#spawn(["--replace"]);
    const code = await before.ended;
    await this.#serves();
    return code;
  }

  async #serves(): Promise<void> {
    this.#api.close(); // a client whose daemon has disappeared would wait before reconnecting
    this.#api = new ApiClient(this.socket);
    const ready = await Promise.race([this.cli(["status", "--wait", "60s"]), this.#process!.ended.then(() => undefined)]);
    if (ready?.code !== 0) throw new Error(`the daemon does not serve: ${ready?.stderr ?? "it ended"}\n${this.log}`);
  }

  startWeft(): Promise<void> {
    return this.start();
  }

  async killWeft(): Promise<void> {
    await this.#process!.end("SIGKILL");
  }

  /** Stops all of its threads. They run until one of them has received the signal. */
  async hang(): Promise<void> {
    process.kill(this.pid, "SIGSTOP");
    const tasks = `/proc/${this.pid}/task`;
    // A thread may end after it was listed.
    const stateOf = (task: string): Promise<string> => readFile(`${tasks}/${task}/status`, "utf8").catch(() => "");
    await eventually("the daemon hangs", async () =>
      (await Promise.all(readdirSync(tasks).map(stateOf))).every((text) => /^State:\s+T/m.test(text)),
    );
  }

  resume(): void {
    process.kill(this.pid, "SIGCONT");
  }

  /** Stops the daemon with SIGTERM, and returns its exit code. */
  async sigterm(): Promise<number> {
    return await this.#process!.end("SIGTERM");
  }

  /**
   * Makes the engine execute `unreachable`, as a bug would. Resolves when the signal has been sent. The daemon must have been started with
   * TRAPS.
   */
  async trap(): Promise<void> {
    process.kill(this.pid, "SIGUSR2");
  }

  // ── commands ─────────────────────────────────────────────────────────────────────────────────────────────────────

  execute(argv: readonly string[]): Promise<Outcome> {
    return this.host.execute(argv);
  }

  /** Commands that only query the daemon run in this process, because starting Node takes ten times as long. */
  async cli(args: readonly string[], options: ExecuteOptions = {}): Promise<Outcome> {
    const argv = ["--socket", this.socket, ...args];
    if (Object.keys(options).length > 0 || !onlyAsks(args)) {
      return execute(this.host.timed([WEFT, ...argv]), { ...options, env: { ...world().env, ...options.env } });
    }
    const { code, stdout, stderr } = await cli(argv);
    return { code, stdout, stderr };
  }

  /** Like `weft`, but keeps the spaces at the start of the output. */
  async must(...args: readonly string[]): Promise<string> {
    const outcome = await this.cli(args);
    if (outcome.code !== 0) throw new Error(`\`weft ${args.join(" ")}\` ended with ${outcome.code}: ${outcome.stderr}${outcome.stdout}`);
    return outcome.stdout.trimEnd();
  }

  // ── state ────────────────────────────────────────────────────────────────────────────────────────────────────────

  async sandbox(name: string): Promise<Sandbox__Output> {
    const sandbox = (await this.api.call("sandbox", "Inspect", { sandbox: name })).sandbox!;
    this.#namespacePaths.add(sandbox.namespacePath);
    return sandbox;
  }

  /** Returns a sandbox as a host, to run programs in it. */
  async enter(name: string): Promise<Host> {
    return new Host((await this.sandbox(name)).namespacePath);
  }

  async enterAll(...names: readonly string[]): Promise<Host[]> {
    return await Promise.all(names.map((name) => this.enter(name)));
  }

  /** Returns everything that is stored and shown, as one text. If two texts are equal, nothing has changed. */
  async state(): Promise<string> {
    const [networks, sandboxes, services, peers] = await Promise.all([
      this.api.call("network", "List", {}),
      this.api.call("sandbox", "List", {}),
      this.api.call("service", "List", {}),
      this.api.call("staticPeer", "List", {}),
    ]);
    const views = await Promise.all(networks.networks.map(({ id }) => this.api.call("network", "Inspect", { network: id })));
    return JSON.stringify({ views, sandboxes, services, peers }, null, 1);
  }

  async figures(): Promise<Figures> {
    for await (const stats of this.api.stream("diagnostics", "Stats", {})) {
      return {
        counters: Object.fromEntries(stats.counters.map(({ name, value }) => [name, BigInt(value)])),
        ports: stats.ports.map(({ port, rxPackets, txPackets, drops }) => ({
          id: port?.id ?? "",
          name: port?.sandboxName ? `${port.sandboxName}/${port.interfaceName}` : (port?.id ?? ""),
          rx: BigInt(rxPackets),
          tx: BigInt(txPackets),
          drops: BigInt(drops),
        })),
        drops: BigInt(stats.drops),
        lawDifference: BigInt(stats.lawDifference),
        rebuilds: stats.rebuilds,
        mended: stats.mended,
      };
    }
    throw new Error("the daemon sent no figures");
  }

  /** Returns the drop counters for all reasons. */
  async drops(): Promise<Record<string, number>> {
    const { reasons } = await this.api.call("diagnostics", "Drops", { all: true });
    return Object.fromEntries(reasons.map(({ name, packets }) => [name, Number(packets)]));
  }

  /** Checks that the counters of `weft stats` add up, and that the engine wasn't replaced. */
  async law(rebuilds = 0): Promise<void> {
    const { counters, drops, lawDifference, rebuilds: rebuilt } = await this.figures();
    const got = counters.rx! + counters.cloned! + counters.originated!;
    if (got !== counters.tx! + drops || lawDifference !== 0n) {
      const sums = Object.entries({ ...counters, drops, lawDifference }).map(([name, value]) => `${name} ${value}`);
      throw new Error(`packets are lost or doubled without a reason: ${sums.join(", ")}\n${JSON.stringify(await this.drops())}`);
    }
    if (rebuilt !== rebuilds) throw new Error(`the engine trapped and was rebuilt ${rebuilt} times, not ${rebuilds}\n${this.log}`);
  }

  /** Overwrites the database of the stopped daemon with garbage. The returned function restores it. */
  async corruptStore(): Promise<() => void> {
    const files = readdirSync(this.stateDir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name))
      .filter((path) => /\.(mdb|lmdb|db)$/.test(path));
    if (files.length === 0) throw new Error(`no database under ${this.stateDir}: ${readdirSync(this.stateDir).join(" ")}`);
    const contents = files.map((path) => readFileSync(path));
    for (const [i, path] of files.entries()) {
      writeFileSync(path, Buffer.alloc(contents[i]!.length, 0xa5));
    }
    return () => {
      for (const [i, path] of files.entries()) writeFileSync(path, contents[i]!);
    };
  }

  openFds(): number {
    return readdirSync(`/proc/${this.pid}/fd`).length;
  }

  residentBytes(): number {
    return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"))![1]) * 1024;
  }

  // ── cleaning up ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Removes its sandboxes, services and networks, except for predefined ones. */
  async clear(): Promise<void> {
    if (this.#process!.over) await this.start(); // cleans up after a crash as a user would
    const { sandboxes } = await this.api.call("sandbox", "List", {});
    for (const { id, namespacePath, ownsNamespace } of sandboxes) {
      if (ownsNamespace) this.#namespacePaths.add(namespacePath);
      await this.api.call("sandbox", "Remove", { sandbox: id, force: true });
    }
    const { services } = await this.api.call("service", "List", {});
    // Workers can't remove their cluster's services, and leave them behind with the cluster.
    for (const { id, cluster } of services) {
      const removed = this.api.call("service", "Remove", { service: id });
      await (cluster ? removed.catch(() => {}) : removed);
    }
    const { networks } = await this.api.call("network", "List", {});
    for (const { id } of networks) await this.api.call("network", "Remove", { network: id }).catch(() => {}); // predefined networks stay
  }

  async #destroy(): Promise<void> {
    if (this.#process === undefined) return;
    if (this.#process.over) await this.start();
    // A daemon replaces the front doors that are removed, and they survive it.
    const { services } = await this.api.call("service", "List", { brief: true });
    const hasDoors = existsSync(join(this.stateDir, "doors")) || services.some(({ domains }) => domains.length > 0);
    if (!hasDoors) await this.clear();
    const code = await this.sigterm();
    if (hasDoors) await this.host.must([...this.argv(), "--purge", "--yes"]);
    if (code !== 0) throw new Error(`the daemon ended with ${code} after SIGTERM\n${this.log}`);
  }

  /** Returns the namespaces of its sandboxes that still exist. */
  #unmount(): void {
    this.#process?.child.kill("SIGKILL");
    const known = namespaceMounts("/").filter((path) => this.#namespacePaths.has(path));
    for (const path of new Set([...namespaceMounts(this.stateDir), ...known])) spawnSync("umount", ["-l", path]);
    spawnSync("umount", ["-l", this.stateDir], { stdio: "ignore" });
  }
}
