// Selects the system call at which a daemon is killed, by the file for fatal-native.cjs, and reads which calls it made.
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import type { Daemon } from "../daemon.ts";

/** No call ever has this number. */
const NEVER = -1;

export class Fate {
  readonly #folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-fate-`));
  readonly #file = join(this.#folder, "fate");

  /** The environment of the daemon. */
  readonly env = { WEFT_NATIVE: join(ROOT, "test/support/failures/fatal-native.cjs"), WEFT_TEST_FATE: this.#file };

  /** Returns the names of the calls that the operation makes, in order. */
  async calls(operation: () => Promise<unknown>): Promise<string[]> {
    this.decide(NEVER);
    await operation();
    const made = readFileSync(this.#file, "utf8").trim().split("\n").slice(1);
    this.revoke();
    return made;
  }

  /**
   * Runs the operation, but kills the daemon instead of making the call with that number. Then starts the next daemon. Reports whether the
   * operation succeeded anyway.
   */
  async strike(daemon: Daemon, fatal: number, operation: () => Promise<unknown>): Promise<boolean> {
    this.decide(fatal);
    const acknowledged = await operation().then(
      () => true,
      () => false,
    );
    this.revoke();
    await daemon.killWeft();
    await daemon.start();
    return acknowledged;
  }

  /** The file appears whole, because the daemon reads it at any time, and would take an empty one for the number 0. */
  decide(fatal: number): void {
    writeFileSync(`${this.#file}.new`, `${fatal}\n`);
    renameSync(`${this.#file}.new`, this.#file);
  }

  revoke(): void {
    rmSync(this.#file, { force: true });
  }

  dispose(): void {
    rmSync(this.#folder, { recursive: true });
  }
}
