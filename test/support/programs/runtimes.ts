// The runtimes that run the library in tests, from their makers' npm packages. They are installed under build/runtimes.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT, run } from "../../../scripts/steps.mjs";

const NODE = `node-linux-${process.arch}`;
const BUN = `@oven/bun-linux-${process.arch === "arm64" ? "aarch64" : process.arch}`;

/** @param name of the package */
const folderOf = (name: string, version: string) => join(ROOT, "build/runtimes", `${name.replace("/", "-")}-${version}`);

/**
 * Returns the program's path.
 * @param name of the package
 * @param version or a tag
 * @param program in it
 */
async function installed(name: string, version: string, program: string) {
  const folder = await makeOnce(folderOf(name, version), async (made) => {
    await run(["npm", "install", "--prefix", made, "--ignore-scripts", "--no-audit", "--no-fund", `${name}@${version}`]);
  });
  return join(folder, "node_modules", name, program);
}

/** A Node that Weft refuses. It knows neither `using` nor TypeScript. */
export const oldNode = () => installed(NODE, "18.20.8", "bin/node");

/** Bun 1.3 ignores agents. */
export const otherRuntimes = async () => ({
  "Bun 1.3": [await installed(BUN, "1.3.11", "bin/bun")],
  "Bun 1.5": [await installed(BUN, "1.5.0", "bin/bun")],
  "Deno 2.9": [await installed(`@deno/linux-${process.arch}-glibc`, "2.9.11", "deno"), "run", "--allow-all"],
});
