// The package weft-caddy as `npm run package` makes it.
import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { addToHash } from "../../../scripts/build.mjs";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianArchitecture } from "../../../scripts/package.mjs";
import { makeCaddyDeb } from "../../../scripts/package-caddy.mjs";
import { ACME_SOURCE, caddyFor } from "../../../scripts/release/caddy.mjs";
import { ROOT } from "../../../src/base/paths.ts";

const INPUTS = ["package.json", "scripts/package-caddy.mjs", "scripts/bill-of-materials.mjs", "scripts/release/caddy.mjs", ACME_SOURCE];

/** Returns the path of the package. */
export async function caddyPackage(): Promise<string> {
  const hash = createHash("sha256");
  for (const path of INPUTS) addToHash(hash, path);
  const architecture = debianArchitecture();
  const folder = await makeOnce(join(ROOT, "build/caddy-packages", hash.digest("hex").slice(0, 16)), async (made) =>
    makeCaddyDeb(architecture, await caddyFor(architecture), made),
  );
  return join(folder, readdirSync(folder)[0]!);
}
