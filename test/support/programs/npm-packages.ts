// Installs npm packages of other projects into a folder of build/, once, and without running their scripts.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT, run } from "../../../scripts/steps.mjs";

/**
 * Returns the folder, whose node_modules has the packages.
 * @param name of the folder below build/partners. It must change with the packages' versions
 */
export function npmPackages(name: string, packages: readonly string[]): Promise<string> {
  return makeOnce(join(ROOT, "build/partners", name), (made) =>
    run(["npm", "install", "--prefix", made, "--ignore-scripts", "--no-audit", "--no-fund", ...packages]),
  );
}
