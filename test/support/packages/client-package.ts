// The package weft-cli, as a user installs it.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { makeClientTarball } from "../../../scripts/package-client.ts";
import { type Lab, must } from "../hosts.ts";

export interface ClientProject {
  /** An otherwise empty project. */
  readonly folder: string;
  readonly tarball: string;
  /** The command that npm has linked. */
  readonly weft: string;
  /** The script behind it. */
  readonly script: string;
}

/** Packs this build, and installs it without a network. The lab removes the project. */
export async function installClient(lab: Lab): Promise<ClientProject> {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const tarball = join(folder, await makeClientTarball(folder));
  writeFileSync(join(folder, "package.json"), '{ "private": true, "type": "module" }\n');
  const install = ["npm", "install", "--prefix", folder, "--cache", join(folder, ".npm"), "--offline", "--no-audit", "--no-fund", tarball];
  await must(install, { timeoutMs: 110_000 });
  return { folder, tarball, weft: join(folder, "node_modules/.bin/weft"), script: join(folder, "node_modules/weft-cli/bin/weft.cjs") };
}
