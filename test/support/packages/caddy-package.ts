// The package weft-caddy as `npm run package` makes it. Compiling Caddy takes minutes, so with WEFT_TEST_CADDY=debian, the package
// has Debian's newest Caddy instead. The gate sets that while the door and Caddy's recipe are as released.
import { createHash } from "node:crypto";
import { copyFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianArchitecture } from "../../../scripts/package.ts";
import { makeCaddyDeb } from "../../../scripts/package-caddy.ts";
import { ACME_SOURCE, caddyFor, PATCHES } from "../../../scripts/release/caddy.ts";
import { addToHash } from "../../../scripts/stages.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { unpackPartner } from "./partners.ts";

const INPUTS = [
  "package.json",
  "scripts/package-caddy.ts",
  "scripts/bill-of-materials.ts",
  "scripts/release/caddy.ts",
  ACME_SOURCE,
  PATCHES,
];

/** Fills a folder as `caddyFor` does. */
async function withDebiansCaddy(folder: string): Promise<void> {
  copyFileSync(join(await unpackPartner("door", "newest"), "bin/caddy"), join(folder, "caddy"));
  writeFileSync(join(folder, "weft-acme"), "#!/bin/sh\necho 'this test needs WEFT_TEST_CADDY=own' >&2; exit 1\n", { mode: 0o755 });
  writeFileSync(join(folder, "modules.json"), "[]");
  writeFileSync(join(folder, "LICENSES"), "");
}

/** Returns the path of the package. */
export async function caddyPackage(): Promise<string> {
  const isDebians = process.env.WEFT_TEST_CADDY === "debian";
  const hash = createHash("sha256").update(isDebians ? "debian" : "");
  for (const path of INPUTS) addToHash(hash, path);
  const architecture = debianArchitecture();
  const folder = await makeOnce(join(ROOT, "build/caddy-packages", hash.digest("hex").slice(0, 16)), async (made) =>
    makeCaddyDeb(
      architecture,
      await (isDebians ? makeOnce(join(ROOT, "build/debian-caddy"), withDebiansCaddy) : caddyFor(architecture)),
      made,
    ),
  );
  return join(folder, readdirSync(folder)[0]!);
}
