// Current versions of npm, pnpm and Yarn, from their makers' npm packages. build/package-managers keeps them.
// @needs package-managers
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { run } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";

export type Manager = "npm" | "pnpm" | "yarn";

const NPM_VERSION = "12.2.3";
const PNPM_VERSION = "12.32.0";
const YARN_VERSION = "4.19.0";

/** Returns the path of a program in a package. */
async function unpacked(name: string, version: string, program: string): Promise<string> {
  const folder = await makeOnce(join(ROOT, "build/package-managers", `${name.replace("/", "-")}-${version}`), async (made) => {
    // Without --force, npm refuses the packages of other systems.
    await run(["npm", "install", "--prefix", made, "--force", "--ignore-scripts", "--no-audit", "--no-fund", `${name}@${version}`]);
  });
  return join(folder, "node_modules", name, program);
}

/** Returns the paths of the programs. Yarn is one file, which runs on all systems. */
export async function packageManagers(): Promise<Readonly<Record<Manager | "npx" | "node" | "pnpm.exe", string>>> {
  return {
    node: process.execPath,
    npm: await unpacked("npm", NPM_VERSION, "bin/npm-cli.js"),
    npx: await unpacked("npm", NPM_VERSION, "bin/npx-cli.js"),
    pnpm: await unpacked(`@pnpm/exe.linux-${process.arch}`, PNPM_VERSION, "pnpm"),
    "pnpm.exe": await unpacked("@pnpm/exe.win32-x64", PNPM_VERSION, "pnpm.exe"),
    yarn: await unpacked("@yarnpkg/cli-dist", YARN_VERSION, "bin/yarn.js"),
  };
}
