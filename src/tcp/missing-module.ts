// What a build without the TCP module tells its user. Only clones and installations from git can lack it, and both have its sources.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { quotedPath, TCP_COMPILER } from "../system/advice.ts";

const SCRIPT = "scripts/add-tcp-module.mjs";

/** Returns the problem and its remedy. `root`: the folder of the clone or the installation. */
export function howToAddModule(root: string): string {
  const script = join(root, SCRIPT);
  // A traced copy, as in Next.js's standalone output, has only the files that the library loads.
  const remedy = existsSync(script)
    ? `run \`node ${quotedPath(script)}\`, and start again`
    : `run \`node node_modules/weft/${SCRIPT}\` in your project, and build your program again`;
  return `this build of Weft lacks the TCP module: ${remedy}. That command compiles it, and needs ${TCP_COMPILER}`;
}
