// Counts the results of `npm test` or the gate, and prints the end of their output. The last line is `N passed, N failed`.
import { posix } from "node:path";
import { bold, red, report, step } from "../../scripts/steps.mjs";

const WIDTH = 100;

const wrapped = (names: readonly string[]) => names.join(", ").replaceAll(new RegExp(`(.{1,${WIDTH - 4}})(?: |$)`, "g"), "    $1\n");

/** Longer lists are given by folders. */
const NAMES_MAX = 60;

/** Replaces the names of a folder by their number, if the list is long. */
function shortened(names: readonly string[]) {
  if (names.length <= NAMES_MAX) return names;
  return [...new Set(names.map(posix.dirname))].map((folder) => {
    const inside = names.filter((name) => posix.dirname(name) === folder);
    return inside.length === 1 ? inside.join() : `${folder}/ (${inside.length})`;
  });
}

export class Tally {
  passed = 0;
  failures: string[] = [];
  /** By the reason. */
  #notRun: Map<string, string[]> = new Map();

  /** Runs a check that counts as a test. */
  async check(name: string, work: () => Promise<unknown>) {
    try {
      await step(name, () => work().then(() => undefined));
      this.passed += 1;
    } catch (error) {
      report(error);
      this.failures.push(name);
    }
  }

  /**
   * Reports whether a test can run, and otherwise notes each reason.
   * @param lacks see machine.ts
   */
  admits(name: string, needs: readonly string[], lacks: ReadonlyMap<string, string>) {
    const reasons = new Set(needs.flatMap((need) => lacks.get(need) ?? []));
    for (const reason of reasons) this.leaveOut(name, reason);
    return reasons.size === 0;
  }

  /** @param name of a test */
  leaveOut(name: string, reason: string) {
    this.#notRun.set(reason, [...(this.#notRun.get(reason) ?? []), name]);
  }

  /** @param isStrict whether a test that wasn't run is a failure */
  summary(isStrict: boolean): { text: string; code: number } {
    const notRun = new Set([...this.#notRun.values()].flat()).size;
    const failed = this.failures.length + (isStrict ? notRun : 0);
    const lines = [
      ...[...this.#notRun].map(([reason, names]) => `${bold("Not run,")} because ${reason}\n${wrapped(shortened(names)).trimEnd()}`),
      ...this.failures.map((line) => red(`failed: ${line}`)),
      ...(notRun === 0 ? [] : [`Files not run: ${notRun}${isStrict ? ", which count as failures" : ""}`]),
      `${this.passed} passed, ${failed} failed`,
    ];
    return { text: lines.join("\n"), code: failed === 0 && this.passed > 0 ? 0 : 1 };
  }

  /** Runs the work, prints the summary, and sets the exit code. */
  async conclude(isStrict: boolean, work: () => Promise<unknown>) {
    await work().catch((error) => {
      report(error);
      this.failures.push("the set-up, see above");
    });
    const { text, code } = this.summary(isStrict);
    console.log(text);
    process.exitCode = code;
  }
}
