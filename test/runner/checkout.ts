// Which files of the checkout decide the result of a slow test, and their hash. A test depends on the product, on its own sources, and on
// the documents that it or a helper declares, as files or as folders:
//
//   // @reads README.md docs/
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { lstatSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, StepError } from "../../scripts/steps.mjs";
import { RECORD } from "./durations.ts";
import { declared, sourcesOf } from "./imports.ts";
import { DURATIONS } from "./results.ts";
import { substanceOf } from "./substance.ts";

/** vitest runs these before each test file. */
const SETUP_FILES = ["vitest/environment", "vitest/equal-bytes", "vitest/setup-unit", "vitest/setup-host", "worlds/setup"].map(
  (name) => `test/support/${name}.ts`,
);

export const isDocument = (path: string) => /\.md$|^docs\//.test(path);

/** Reports whether a file counts for every test. Any other counts only for the tests that import it or declare it. */
export const isCommon = (path: string) =>
  !isDocument(path) && path !== DURATIONS && path !== RECORD && !/^(test|bench)\/.*\.ts$|^\.(github|ci)\/|^biome\.json$/.test(path);

/** Returns a function that reports whether a test imports or reads a file. */
export function usedBy(file: string): (path: string) => boolean {
  const sources = new Set([file, ...SETUP_FILES].flatMap((one) => [...sourcesOf(one).keys()]));
  const read = declared(file, "reads");
  return (path) => sources.has(path) || read.some((one) => path === one || (one.endsWith("/") && path.startsWith(one)));
}

const hashOf = (value: unknown) => createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 16);

/** The files as they are now, with uncommitted changes. */
export class Checkout {
  #root;
  #hashes: Map<string, string> = new Map();

  constructor(root = ROOT) {
    this.#root = root;
    const paths = this.#list("ls-files", "-z", "--cached", "--others", "--exclude-standard");
    if (paths === undefined)
      throw new StepError(`git can't list the files of ${root}: the slow suite needs git, and a clone with the history`);
    for (const path of paths.sort()) {
      if (lstatSync(join(root, path), { throwIfNoEntry: false })?.isFile())
        this.#hashes.set(path, hashOf(substanceOf(path, readFileSync(join(root, path)))));
    }
  }

  /** Returns undefined if git fails. */
  #git(...argv: string[]) {
    try {
      return execFileSync("git", ["-c", `safe.directory=${this.#root}`, ...argv], { cwd: this.#root, stdio: "pipe", maxBuffer: 2 ** 26 });
    } catch {
      return undefined;
    }
  }

  #list(...argv: string[]) {
    return this.#git(...argv)
      ?.toString()
      .split("\0")
      .slice(0, -1);
  }

  /** Returns a hash of all that decides a job's result. */
  codeOf(file: string, env: Readonly<Record<string, string | undefined>>) {
    const isUsed = usedBy(file);
    const settings = Object.entries(env).filter(([name]) => name.startsWith("WEFT_"));
    return hashOf([settings.sort(), [...this.#hashes].filter(([path]) => isCommon(path) || isUsed(path))]);
  }

  /**
   * Returns the files that have changed in more than comments, since this branch left another.
   * @param other default: the remote's main branch, or else the local one
   */
  changes(other?: string) {
    const names = other === undefined ? ["origin/HEAD", "origin/main", "main"] : [other];
    const base = names.map((name) => this.#git("merge-base", "HEAD", name)?.toString().trim()).find(Boolean);
    const edited = base && this.#list("diff", "-z", "--name-only", "--no-renames", base);
    const added = this.#list("ls-files", "-z", "--others", "--exclude-standard");
    if (!edited || !added) throw new StepError(`git can't compare with "${names.at(-1)}": name a commit or a branch, as in --base HEAD~3`);
    const differs = (path: string) => {
      const before = this.#git("show", `${base}:${path}`);
      return before === undefined || hashOf(substanceOf(path, before)) !== this.#hashes.get(path);
    };
    return { base, paths: [...edited, ...added].filter(differs) };
  }
}
