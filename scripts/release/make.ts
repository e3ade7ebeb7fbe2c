// Makes a release within the folder that scripts/release.ts has prepared: builds everything, the addon and the programs also for arm64, and packs
// it.

import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { billForArm64 } from "../bill-of-materials.ts";
import { build } from "../build.ts";
import { lmdbTarget } from "../lmdb-addons.ts";
import { makeDeb, makeTarball, OUTPUT, packImage } from "../package.ts";
import { makeCaddyDeb } from "../package-caddy.ts";
import { makeClientTarball } from "../package-client.ts";
import { ROOT, report, run, StepError, step } from "../steps.mjs";
import { debianSystem } from "./debian-system.ts";
import { MOUNTS, mountedCaddy, mountedNode } from "./inputs.ts";

const ARM64 = join(ROOT, "build/arm64");
const ARCHITECTURES = ["amd64", "arm64"] as const;

/** Has cargo take crates from the folder, and from nowhere else. LTO makes the programs smaller. */
const CARGO_SETTINGS = `[source.crates-io]
replace-with = "folder"
[source.folder]
directory = "${MOUNTS.crates}"
[net]
offline = true
[profile.release]
lto = "thin"
`;

const { version }: { version: string } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));

/** Returns the version's part of CHANGELOG.md. */
function releaseNotes() {
  const parts = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8").split(/^## /m);
  const part = parts.find((one) => one.startsWith(`[${version}]`));
  if (part === undefined)
    throw new StepError(`CHANGELOG.md has no part for ${version}, the version in package.json: add \`## [${version}] - DATE\``);
  return `# Weft ${part.replace(/^\[(.*?)\]/, "$1").trim()}\n`;
}

async function buildForArm64() {
  await run(["node", join(ROOT, "scripts/build-native.ts"), "arm64"]);
  const { name, file } = lmdbTarget("linux-arm64");
  copyFileSync(join(MOUNTS.systems, name, file), join(ARM64, "lmdb.node"));
  writeFileSync(join(ARM64, "weft.cdx.json"), billForArm64(readFileSync(join(ROOT, "build/weft.cdx.json"), "utf8")));
}

function writeLists() {
  copyFileSync(join(ROOT, "build/weft.cdx.json"), join(OUTPUT, `weft-${version}-amd64.cdx.json`));
  copyFileSync(join(ARM64, "weft.cdx.json"), join(OUTPUT, `weft-${version}-arm64.cdx.json`));
  const lines = readdirSync(OUTPUT)
    .sort()
    .map(
      (name) =>
        `${createHash("sha256")
          .update(readFileSync(join(OUTPUT, name)))
          .digest("hex")}  ${name}\n`,
    );
  writeFileSync(join(OUTPUT, "SHA256SUMS"), lines.join(""));
}

try {
  const notes = releaseNotes();
  mkdirSync(join(ROOT, ".cargo"), { recursive: true });
  writeFileSync(join(ROOT, ".cargo/config.toml"), CARGO_SETTINGS);
  process.env.WEFT_TCP_RUST = MOUNTS.tcpRust;
  const time = new Date(Number(process.env.SOURCE_DATE_EPOCH) * 1000).toISOString();
  await build([], { commit: process.argv[2] ?? "", time });
  await step("native addon for arm64 (cargo)", buildForArm64);
  mkdirSync(OUTPUT, { recursive: true });
  writeFileSync(join(OUTPUT, `release-notes-${version}.md`), notes);
  const tarball = await step("npm tarball", () => makeTarball(OUTPUT, MOUNTS.systems));
  await step("npm tarball of weft-cli", () => makeClientTarball(OUTPUT));
  for (const architecture of ARCHITECTURES) {
    await step(`Debian package for ${architecture}`, () => makeDeb(tarball, architecture, mountedNode(architecture)));
    await step(`Caddy's package for ${architecture}`, () => makeCaddyDeb(architecture, mountedCaddy(architecture), OUTPUT));
    await step(`container image for ${architecture}`, () =>
      packImage(tarball, architecture, OUTPUT, mountedCaddy(architecture), debianSystem(architecture)),
    );
  }
  await step("lists and hashes", writeLists);
} catch (error) {
  report(error);
  process.exit(1);
}
