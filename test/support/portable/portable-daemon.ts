// `weft daemon --portable` as a process, and its commands. Without a host, they run in the test's own namespace.
// @needs bundle engine
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, type Weft } from "../../../src/api/library.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { type CliResult, cli } from "../cli.ts";

/** Lets root start a program that has no more rights over the network than any user. */
export const WITHOUT_CAPABILITIES: readonly string[] = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

export class PortableDaemon {
  readonly stateDir: string = mkdtempSync(join(tmpdir(), "weft-p"));
  readonly socket: string = join(this.stateDir, "weft.sock");
  api!: Weft;
  readonly #argv: readonly string[];
  #process!: ChildProcess;

  /** `by`: a program that starts it, such as `ip netns exec NAME`. */
  constructor(name: string, by: readonly string[] = [], flags: readonly string[] = []) {
    const own = ["--state-dir", this.stateDir, "--socket", this.socket, "--node-name", name, "--set", "resolvConf=/dev/null"];
    this.#argv = [...by, join(ROOT, "bin/weft"), "daemon", "--portable", ...own, ...flags];
  }

  /** Resolves when it serves. */
  async start(): Promise<this> {
    const child = spawn(this.#argv[0]!, this.#argv.slice(1), { stdio: ["ignore", "ignore", "pipe"] });
    this.#process = child;
    let log = "";
    await new Promise<void>((resolve, reject) => {
      child.stderr.on("data", (bytes) => {
        log += bytes;
        if (log.includes('"msg":"ready"')) resolve();
      });
      child.once("close", () => reject(new Error(`the portable daemon has ended:\n${log}`)));
    });
    this.api = await connect({ socket: this.socket });
    return this;
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal);
  }

  /** Returns its exit code. */
  async end(signal: NodeJS.Signals): Promise<number | null> {
    this.api?.close();
    if (this.#process.kill(signal)) await once(this.#process, "exit");
    return this.#process.exitCode;
  }

  async remove(): Promise<void> {
    await this.end("SIGKILL");
    rmSync(this.stateDir, { recursive: true });
  }

  cli(...args: readonly string[]): Promise<CliResult> {
    return cli(["--socket", this.socket, ...args]);
  }

  /** Returns the output of a command that must succeed. */
  async must(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.cli(...args);
    if (code !== 0) throw new Error(`\`weft ${args.join(" ")}\` ended with ${code}: ${stderr}${stdout}`);
    return stdout.trimEnd();
  }
}
