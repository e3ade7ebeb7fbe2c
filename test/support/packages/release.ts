// What `npm run release` makes, which takes many minutes.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";

export const { version: VERSION } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };

/** Returns the folder with the release of a checkout's last commit. Builds the release if necessary. */
export function releaseOf(checkout: string): string {
  const run = (program: string, ...argv: readonly string[]): string => execFileSync(program, argv, { cwd: checkout, encoding: "utf8" });
  const folder = join(checkout, "build/release");
  const tarball = join(folder, `weft-${VERSION}.tgz`);
  const made = existsSync(tarball) ? JSON.parse(run("tar", "-xOf", tarball, "package/build/commit.json")).commit : undefined;
  if (made !== run("git", "rev-parse", "--short=12", "HEAD").trim()) run(process.execPath, "scripts/release.ts");
  return folder;
}
