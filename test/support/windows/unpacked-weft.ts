// The package weft as a dependency of the Windows machine's folder WORK. Linux unpacks it, which is quicker than npm under Wine.
// @needs tcp
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { makeTarball } from "../../../scripts/package.ts";
import { lmdbAddons } from "../../../scripts/release/inputs.ts";
import { temporaryFolder } from "../folders.ts";
import { must } from "../hosts.ts";
import { type WindowsMachine, WORK } from "./windows-machine.ts";

/** The words that start `weft`. */
export const WEFT: readonly string[] = ["node", "--", `${WORK}\\node_modules\\weft\\bin\\start.cjs`];

export async function unpackWeft(machine: WindowsMachine): Promise<void> {
  const folder = temporaryFolder();
  const tarball = join(folder, await makeTarball(folder, await lmdbAddons()));
  const installed = machine.file("node_modules/weft");
  mkdirSync(installed, { recursive: true });
  await must(["tar", "-xzf", tarball, "-C", installed, "--strip-components=1"]);
}
