// The latest release. Its hosts must work in a cluster with this checkout's, so tests build it from git's history. Of older releases, only
// the stored data must open, and test/fixtures/releases has that. After a release has been tagged, name it here, and record its data.
import { execFileSync } from "node:child_process";
import { ROOT, StepError } from "../../../scripts/steps.mjs";

export const LATEST_VERSION = "0.7.0";
export const LATEST_RELEASE = "dd7f5695";

export type Commit = typeof LATEST_RELEASE;

/** Throws unless the commit is in this checkout's history. */
export function requireCommit(commit: Commit) {
  try {
    execFileSync("git", ["-c", `safe.directory=${ROOT}`, "cat-file", "-e", `${commit}^{commit}`], { cwd: ROOT, stdio: "ignore" });
  } catch {
    throw new StepError(`tests build commit ${commit}, which isn't here: use a clone, and if it is shallow, run \`git fetch --unshallow\``);
  }
}
