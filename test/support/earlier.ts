// Earlier versions of Weft, built from this repository's history.
import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../src/base/paths.ts";

/**
 * With Debian 12's nft, Linux 7.3 refuses the rules of these versions (see `TRACKED` in src/nat/rules.ts). The change has no effect on what
 * hosts say to each other.
 */
const FOR_NEW_KERNELS = "s/meta l4proto \\./ct protocol ./";

/** Tests don't measure their speed, and the addon's own code takes most of the build. */
const QUICK_BUILD = "\n[profile.release.package.weft_native]\nopt-level = 1\ncodegen-units = 16\n";

const run = (program: string, ...argv: readonly string[]): unknown => execFileSync(program, argv, { cwd: ROOT, stdio: "pipe" });

function checkOut(commit: string, folder: string): void {
  try {
    run("git", "cat-file", "-e", `${commit}^{commit}`);
  } catch {
    throw new Error(`commit ${commit} isn't in this clone, and tests build it: get the whole history with \`git fetch --unshallow\``);
  }
  const unfinished = `${folder}.${process.pid}`;
  mkdirSync(join(unfinished, "native"), { recursive: true });
  try {
    // Cargo reuses the other crates that are compiled there. The sources get a later time, or it would reuse today's addon as well.
    if (existsSync(join(ROOT, "native/target"))) run("cp", "--archive", "native/target", join(unfinished, "native"));
    run("sh", "-c", 'git archive "$0" | tar --extract --touch --directory "$1"', commit, unfinished);
    run("sed", "-i", FOR_NEW_KERNELS, join(unfinished, "src/nat/rules.ts"));
    appendFileSync(join(unfinished, "native/Cargo.toml"), QUICK_BUILD);
    // Bundles can't find their addons if the packages are behind a symbolic link.
    run("cp", "--archive", "--link", "node_modules", unfinished);
    // Another test file may have done the same in the meantime.
    if (!existsSync(folder)) renameSync(unfinished, folder);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

/** Returns the program built from a commit. The build takes a minute or two, and stays in build/earlier-COMMIT. */
export function earlierWeft(commit: string): string {
  const folder = join(ROOT, "build", `earlier-${commit}`);
  if (!existsSync(folder)) checkOut(commit, folder);
  execFileSync(process.execPath, ["scripts/build.mjs"], { cwd: folder });
  return join(folder, "bin", "weft");
}
