// vitest's pool of child processes, with each worker confined (test/runner/confinement.ts). vitest itself keeps its privileges, so
// confined tests and host tests share one run and one queue.
import { ForksPoolWorker, type PoolOptions, type PoolRunnerInitializer } from "vitest/node";

class ConfinedWorker extends ForksPoolWorker {
  override readonly name = "confined";
  readonly #program: string;

  constructor(options: PoolOptions, [program, ...rest]: readonly string[]) {
    super({ ...options, execArgv: [...rest, process.execPath, ...options.execArgv] });
    this.#program = program!;
  }

  /** vitest has no option for the program that it forks. Node's default is `process.execPath`, which is read before this returns. */
  override start(): Promise<void> {
    const node = process.execPath;
    process.execPath = this.#program;
    try {
      return super.start();
    } finally {
      process.execPath = node;
    }
  }
}

/** `prefix`: the command that starts each worker's Node. */
export const confinedPool = (prefix: readonly string[]): PoolRunnerInitializer => ({
  name: "confined",
  createPoolWorker: (options) => new ConfinedWorker(options, prefix),
});
