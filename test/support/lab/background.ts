// A program that runs in the background of a test. It has its own process group, so its children end with it.
import { type ChildProcess, spawn } from "node:child_process";
import { exitCodeOf } from "../../../scripts/lab/at-exit.ts";
import { send } from "../../../scripts/lab/processes.ts";
import { TIMEOUT_MS } from "./execute.ts";
import { processLab } from "./process-lab.ts";

const END_MS = 20_000;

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
    this.child = spawn(program!, rest, { stdio: ["pipe", "pipe", "pipe"], env: { ...process.env, ...env }, detached: true });
    if (this.child.pid !== undefined) processLab().adopt(this.child.pid);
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
        this.#look();
        resolve(code);
      };
      this.child.on("error", (error) => {
        this.stderr += String(error);
        finish(127);
      });
      this.child.on("exit", () => send(-this.pid, "SIGKILL"));
      this.child.on("close", (code, signal) => finish(code ?? exitCodeOf(signal!)));
    });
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
  until(pattern: RegExp, timeoutMs = TIMEOUT_MS): Promise<RegExpExecArray> {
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
    const timer = setTimeout(() => processLab().kill(this.pid), END_MS);
    return await this.ended.finally(() => clearTimeout(timer));
  }
}
