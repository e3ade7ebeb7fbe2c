// What scripts/publish-files.ts needs: a maintainer's key, and a folder like that of `npm run release`, which would take many minutes.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { debsOf } from "../../../scripts/publish/apt-repository.ts";
import { ROOT } from "../../../src/base/paths.ts";

export const PUBLISH_FILES = join(ROOT, "scripts/publish-files.ts");

/** Returns a secret key, made as CONTRIBUTING.md says. */
export function newKey(expiry = "never"): string {
  const home = mkdtempSync(join(tmpdir(), "weft-t"));
  const gpg = (...argv: string[]): string => execFileSync("gpg", ["--homedir", home, "--batch", ...argv], { stdio: "pipe" }).toString();
  try {
    gpg("--passphrase", "", "--quick-generate-key", "Weft releases", "ed25519", "sign", expiry);
    return gpg("--armor", "--export-secret-keys");
  } finally {
    execFileSync("gpgconf", ["--homedir", home, "--kill", "all"]);
    rmSync(home, { recursive: true, force: true });
  }
}

/** Writes a package without files. `file` is named as by Debian: NAME_VERSION_ARCHITECTURE.deb. */
function emptyPackage(file: string, description: string): void {
  const [name, version, architecture] = basename(file, ".deb").split("_");
  const root = `${file}.root`;
  mkdirSync(join(root, "DEBIAN"), { recursive: true });
  const fields = [
    `Package: ${name}`,
    `Version: ${version}`,
    `Architecture: ${architecture}`,
    "Maintainer: tests",
    `Description: ${description}`,
  ];
  writeFileSync(join(root, "DEBIAN/control"), `${fields.join("\n")}\n`);
  execFileSync("dpkg-deb", ["--root-owner-group", "-Znone", "--build", root, file]);
  rmSync(root, { recursive: true });
}

/** Returns a new folder in `parent` with a release. It has these real packages, and empty ones for the rest. */
export function releaseWith(parent: string, version: string, packages: readonly string[] = []): string {
  const folder = mkdtempSync(join(parent, `release-${version}-`));
  for (const path of packages) symlinkSync(path, join(folder, basename(path)));
  for (const name of debsOf(version)) if (!existsSync(join(folder, name))) emptyPackage(join(folder, name), basename(folder));
  writeFileSync(join(folder, `weft-cli-${version}.tgz`), `weft-cli ${version}`);
  writeFileSync(join(folder, `release-notes-${version}.md`), `# Weft ${version}\n\nRead [this](docs/upgrade.md#downgrade).\n`);
  writeFileSync(join(folder, "SHA256SUMS"), execFileSync("sh", ["-c", "sha256sum *"], { cwd: folder }));
  return folder;
}

/** Changes one byte in the middle of a file, or the first place with this text. Returns a function that undoes it. */
export function tamper(file: string, text?: string): () => void {
  const original = readFileSync(file);
  const changed = Buffer.from(original);
  const at = text === undefined ? original.length >> 1 : original.indexOf(text);
  changed.writeUInt8(original.readUInt8(at) ^ 1, at);
  writeFileSync(file, changed);
  return () => writeFileSync(file, original);
}
