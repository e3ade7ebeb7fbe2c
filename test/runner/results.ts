// Records how each job of the slow suite ended, and on which code, in build/slow/results.jsonl. The file only grows, so it survives an
// interrupted run, and shows how often a test has failed.
import { appendFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../../scripts/steps.mjs";

export const SLOW_FOLDER = join(ROOT, "build/slow");
/** The seconds that each job took, which balance shards and put long jobs first. `--save-durations` writes it. */
export const DURATIONS = "test/nightly/durations.json";

export interface Result {
  /** of the job */
  name: string;
  /** see `codeOf` in checkout.ts */
  code: string;
  passed: boolean;
  tests: number;
  seconds: number;
  /** one line each */
  failures: string[];
}

export class Results {
  #path;
  #all: Result[] = [];

  constructor(path = join(SLOW_FOLDER, "results.jsonl")) {
    this.#path = path;
    for (const line of existsSync(path) ? readFileSync(path, "utf8").split("\n") : []) {
      try {
        this.#all.push(JSON.parse(line));
      } catch {
        // The line is empty, or its writer was killed.
      }
    }
  }

  add(result: Result) {
    mkdirSync(dirname(this.#path), { recursive: true });
    // The line break comes first, in case the last line was cut off.
    appendFileSync(this.#path, `\n${JSON.stringify(result)}`);
    this.#all.push(result);
  }

  /** Returns a job's results on any code, the oldest first. */
  of(name: string) {
    return this.#all.filter((result) => result.name === name);
  }

  /** Returns a job's last result on this code. */
  last(name: string, code: string) {
    return this.of(name).findLast((result) => result.code === code);
  }
}
