// The released commits, the oldest first. What worked with any of them must keep working, and tests build them from git's history.
// Add a release's commit after it has been tagged: the gate then runs a cluster with it.
import { execFileSync } from "node:child_process";
import { ROOT, StepError } from "../steps.mjs";

export const RELEASES = /** @type {const} */ ([
  "a31d310", // 0.1.0
  "9ff34374", // the first whose hosts work in a cluster with all later ones
  "3af883dc", // 0.2.0
  "f6c00dad", // 0.2.0 with domains
  "16d71a77", // 0.3.0
  "6a45e6b1", // 0.4.0
  "f0f60344", // 0.5.0
  "a0cfabe8", // 0.6.0
  "dd7f5695", // 0.7.0
]);

/** Commits that tests build although they weren't released. */
export const UNRELEASED = /** @type {const} */ ([
  "d2c93bd7", // has routed networks, but not their direct mode
]);

/** @typedef {(typeof RELEASES | typeof UNRELEASED)[number]} Commit */

export const LATEST_RELEASE = /** @type {Commit} */ (RELEASES.at(-1));

/** Throws unless the commit is in this checkout's history. @param {Commit} commit */
export function requireCommit(commit) {
  try {
    execFileSync("git", ["-c", `safe.directory=${ROOT}`, "cat-file", "-e", `${commit}^{commit}`], { cwd: ROOT, stdio: "ignore" });
  } catch {
    throw new StepError(`tests build commit ${commit}, which isn't here: use a clone, and if it is shallow, run \`git fetch --unshallow\``);
  }
}
