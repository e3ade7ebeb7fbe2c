// Records how each job of the slow suite ended, and on which code, in build/slow/results.jsonl. The file only grows, so it survives an
// interrupted run, and shows how often a test has failed.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { appendFileSync, existsSync, lstatSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../steps.mjs";
import { sourcesOf } from "./imports.mjs";

export const SLOW_FOLDER = join(ROOT, "build/slow");
/** The seconds that each job took, which balance shards and put long jobs first. `--save-durations` writes it. */
export const DURATIONS = "test/nightly/durations.json";

/** vitest runs these before each test file. */
const SETUP_FILES = ["vitest/environment", "vitest/equal-bytes", "vitest/setup-unit", "worlds/setup"].map(
  (name) => `test/support/${name}.ts`,
);

/**
 * @typedef {object} Result
 * @property {string} name of the job
 * @property {string} code see `codeOf`
 * @property {boolean} passed
 * @property {number} tests
 * @property {number} seconds
 * @property {string[]} failures one line each
 */

/** Returns a hash of the checkout, with uncommitted changes. It leaves out the tests' TypeScript, of which each job has its own part. */
export function checkoutHash(root = ROOT) {
  const argv = ["-c", `safe.directory=${root}`, "ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const paths = execFileSync("git", argv, { cwd: root, encoding: "utf8", maxBuffer: 2 ** 26 }).split("\0");
  const hash = createHash("sha256");
  for (const path of paths.filter((one) => !/^test\/.*\.ts$/.test(one) && one !== DURATIONS).sort()) {
    if (lstatSync(join(root, path), { throwIfNoEntry: false })?.isFile()) hash.update(`${path}\0`).update(readFileSync(join(root, path)));
  }
  return hash.digest("hex");
}

/**
 * Returns a hash of all that decides a job's result: the checkout, the test with what it imports, and its settings.
 * @param {string} checkout from `checkoutHash`
 * @param {string} file
 * @param {Readonly<Record<string, string | undefined>>} env
 */
export function codeOf(checkout, file, env) {
  const settings = Object.entries(env).filter(([name]) => name.startsWith("WEFT_"));
  const sources = [file, ...SETUP_FILES].flatMap((one) => [...sourcesOf(one)]);
  return createHash("sha256")
    .update(JSON.stringify([checkout, settings.sort(), sources]))
    .digest("hex")
    .slice(0, 16);
}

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
