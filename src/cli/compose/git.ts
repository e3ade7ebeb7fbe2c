// Finds out whether git tracks a file. A change there dirties the checkout, and may stop the next `git pull` or be lost at the next deploy.
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { type Environment, runProgram } from "../docker-programs.ts";
import { exists, realPath } from "./files.ts";

const NOT_TRACKED = 1;

const isInCheckout = (folder: string): boolean =>
  existsSync(join(folder, ".git")) || (dirname(folder) !== folder && isInCheckout(dirname(folder)));

/** A file in a checkout counts as tracked if git is missing, or refuses to read another user's repository. */
export async function isTracked(path: string, env: Environment): Promise<boolean> {
  const real = resolve(realPath(path));
  if (!exists(path) || !isInCheckout(dirname(real))) return false;
  // A repository's settings can name a program as its monitor, which sudo would run as root.
  const git = ["git", "-c", "core.fsmonitor=false", "--literal-pathspecs"];
  const { code } = await runProgram([...git, "ls-files", "--error-unmatch", "--", basename(real)], { env, cwd: dirname(real) });
  return code !== NOT_TRACKED;
}
