// Earlier versions of Weft, built from this repository's history.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../src/base/paths.ts";

/**
 * With Debian 12's nft, Linux 7.3 refuses the rules of these versions (see `TRACKED` in src/nat/rules.ts). The change has no effect on what
 * hosts say to each other.
 */
const FOR_NEW_KERNELS = "s/meta l4proto \\./ct protocol ./";

/** Returns the program built from a commit. The build takes a few minutes, and stays in build/earlier-COMMIT. */
export function earlierWeft(commit: string): string {
  const folder = join(ROOT, "build", `earlier-${commit}`);
  if (!existsSync(folder)) {
    mkdirSync(folder);
    execFileSync("sh", ["-c", `git archive ${commit} | tar --extract --directory ${folder}`], { cwd: ROOT });
    execFileSync("sed", ["-i", FOR_NEW_KERNELS, join(folder, "src/nat/rules.ts")]);
    // Bundles can't find their addons if the packages are behind a symbolic link.
    execFileSync("cp", ["--archive", "--link", join(ROOT, "node_modules"), folder]);
  }
  execFileSync(process.execPath, ["scripts/build.mjs"], { cwd: folder });
  return join(folder, "bin", "weft");
}
