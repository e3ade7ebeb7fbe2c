// The tarballs with the current npm, pnpm and Yarn, by the commands of docs/install.md.
// @needs tcp
import { once } from "node:events";
import { copyFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { makeTarball } from "../../scripts/package.ts";
import { makeClientTarball } from "../../scripts/package-client.ts";
import { lmdbAddons } from "../../scripts/release/inputs.ts";
import { VERSION } from "../../src/config/defaults.ts";
import { temporaryFolder } from "../support/folders.ts";
import { ManagedProject, printedCommands } from "../support/packages/managed-project.ts";
import type { Manager } from "../support/packages/package-managers.ts";

const TIMEOUT_MS = 300_000;
const folder = temporaryFolder();
let tarball: string;
let clientTarball: string;

beforeAll(async () => {
  tarball = await makeTarball(folder, await lmdbAddons());
  clientTarball = await makeClientTarball(folder);
}, TIMEOUT_MS);

/** Installs a tarball by the page's command for Weft's own. */
async function install(project: ManagedProject, manager: Manager, file: string): Promise<void> {
  copyFileSync(join(folder, file), join(project.path, file));
  for (const command of printedCommands("With Node alone", manager)) await project.must(command.map((word) => word.replace(tarball, file)));
}

describe.each([
  { name: "npm", manager: "npm", linker: null },
  { name: "pnpm", manager: "pnpm", linker: null },
  { name: "Yarn with Plug'n'Play", manager: "yarn", linker: null },
  { name: "Yarn with node_modules", manager: "yarn", linker: "node-modules" },
] as const)("$name", { timeout: TIMEOUT_MS }, ({ manager, linker }) => {
  async function projectWith(file: string): Promise<ManagedProject> {
    const project = await ManagedProject.create(manager);
    if (linker !== null) writeFileSync(join(project.path, ".yarnrc.yml"), `nodeLinker: ${linker}\n`);
    await install(project, manager, file);
    expect(existsSync(join(project.path, ".pnp.cjs"))).toBe(manager === "yarn" && linker === null);
    return project;
  }

  it("installs weft, whose command and library run a host", async () => {
    const project = await projectWith(tarball);
    expect(await project.weft("--version")).toBe(`${VERSION}\n`);
    await project.expectDaemonToWork();
    await project.expectLibraryToWork();
  });

  it("installs weft-cli, whose command runs", async () => {
    const project = await projectWith(clientTarball);
    expect(await project.weft("--version")).toBe(`${VERSION}\n`);
  });
});

it.each(["npm", "pnpm"] as const)("the process that %s's command starts is the daemon", { timeout: TIMEOUT_MS }, async (manager) => {
  const project = await ManagedProject.create(manager);
  await install(project, manager, tarball);
  const command = [join(project.path, "node_modules/.bin/weft")];

  const killed = await project.startDaemon(command);
  expect(readFileSync(`/proc/${killed.pid}/cmdline`, "utf8")).toContain("bin/start.cjs\0daemon\0");
  killed.kill("SIGKILL");
  await once(killed, "close");

  // It would refuse to start if the first one still had the state.
  const stopped = await project.startDaemon(command);
  stopped.kill("SIGUSR1");
  await project.weft("network", "ls");
  stopped.kill("SIGTERM");
  const [code] = await once(stopped, "close");
  expect(code).toBe(0);
});
