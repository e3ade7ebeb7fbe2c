// Records how each job of the slow suite ended, and on which code, in build/slow/results.jsonl. The file only grows, so it survives an
// interrupted run, and shows how often a test has failed.
import { appendFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../steps.mjs";

export const SLOW_FOLDER = join(ROOT, "build/slow");
/** The seconds that each job took, which balance shards and put long jobs first. `--save-durations` writes it. */
export const DURATIONS = "test/nightly/durations.json";

/**
 * @typedef {object} Result
 * @property {string} name of the job
 * @property {string} code see `codeOf` in checkout.mjs
 * @property {boolean} passed
 * @property {number} tests
 * @property {number} seconds
 * @property {string[]} failures one line each
 */

export class Results {
  #path;
  /** @type {Result[]} */
  #all = [];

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

  /** @param {Result} result */
  add(result) {
    mkdirSync(dirname(this.#path), { recursive: true });
    // The line break comes first, in case the last line was cut off.
    appendFileSync(this.#path, `\n${JSON.stringify(result)}`);
    this.#all.push(result);
  }

  /** Returns a job's results on any code, the oldest first. @param {string} name */
  of(name) {
    return this.#all.filter((result) => result.name === name);
  }

  /** Returns a job's last result on this code. @param {string} name @param {string} code */
  last(name, code) {
    return this.of(name).findLast((result) => result.code === code);
  }
}
