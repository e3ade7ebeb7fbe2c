// Weft's packages as `npm run package` makes them, for tests that install them. They are made once for each build, and stay in
// build/test-packages under the hash of everything that goes into them.
// @needs tcp
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianArchitecture, makeDeb, makeTarball, packImage } from "../../../scripts/package.ts";
import { nodeFor } from "../../../scripts/release/inputs.ts";
import { addToHash } from "../../../scripts/stages.mjs";
import { ROOT } from "../../../src/base/paths.ts";

const CACHE = join(ROOT, "build/test-packages");
/** What goes into the packages besides `files` of package.json. */
const OTHER_INPUTS = [
  "package.json",
  "README.md",
  "LICENSE",
  "packaging",
  "scripts/package.ts",
  "scripts/package-image.ts",
  "scripts/bill-of-materials.ts",
  "scripts/release/lock.json",
];

function inputsHash(): string {
  const { files } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { files: readonly string[] };
  // A pattern counts as the whole folder in which it starts.
  const paths = new Set([...files.map((pattern) => pattern.replace(/\/[^/]*\*.*/, "")), ...OTHER_INPUTS]);
  const hash = createHash("sha256");
  for (const path of paths) addToHash(hash, path);
  return hash.digest("hex").slice(0, 16);
}

async function packageEndingIn(ending: string): Promise<string> {
  const key = inputsHash();
  const folder = await makeOnce(join(CACHE, key), async (made) => {
    for (const old of readdirSync(CACHE).filter((name) => !name.startsWith(key)))
      rmSync(join(CACHE, old), { recursive: true, force: true });
    const architecture = debianArchitecture();
    await makeDeb(await makeTarball(made), architecture, await nodeFor(architecture), made, ["-Znone"]);
  });
  return join(folder, readdirSync(folder).find((name) => name.endsWith(ending))!);
}

/** Returns the path of the package for Debian. */
export const debianPackage = (): Promise<string> => packageEndingIn(".deb");

/** Returns the path of the tarball for npm. */
export const npmPackage = (): Promise<string> => packageEndingIn(".tgz");

/** Returns the path of the container image. */
export async function imagePackage(): Promise<string> {
  const tarball = await npmPackage();
  const folder = await makeOnce(join(dirname(tarball), "image"), (made) =>
    packImage(`../${basename(tarball)}`, debianArchitecture(), made),
  );
  return join(folder, readdirSync(folder)[0]!);
}
