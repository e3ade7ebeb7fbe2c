// What the gate runs besides its own files, so that it guards what users get: the TCP module, and the shipped Caddy.
import { execFileSync } from "node:child_process";
import { ACME_SOURCE, PATCHES } from "../../scripts/release/caddy.ts";
import { ROOT } from "../../scripts/steps.mjs";

/** These check more if the build has the TCP module, which `npm test` doesn't compile. */
export const AGAIN_WITH_TCP = ["test/portable/api.test.ts", "test/portable/demo.test.ts"];

/** These slow tests run the Caddy of weft-caddy. With it, the journey installs that package too. */
export const SHIPPED_CADDY_TESTS = ["test/nightly/door-packaged-caddy.test.ts", "test/nightly/door-optional-files.test.ts"];

const DOOR_SOURCES = ["scripts/release/caddy.ts", "scripts/package-caddy.ts", PATCHES, ACME_SOURCE, "src/doors"];

/** Returns the files of Caddy's recipe and of src/doors that differ from a commit, including uncommitted ones. */
export function changedDoorFiles(commit: string, checkout: string = ROOT) {
  const git = (...argv: string[]) =>
    execFileSync("git", ["-c", `safe.directory=${checkout}`, ...argv, "--", ...DOOR_SOURCES], { cwd: checkout, encoding: "utf8" });
  const listed = git("diff", "--name-only", commit) + git("ls-files", "--others", "--exclude-standard");
  return listed.split("\n").filter((line) => line !== "");
}
