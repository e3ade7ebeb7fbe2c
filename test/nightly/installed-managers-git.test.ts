// The installation from git with the current npm and pnpm, by the commands of docs/install.md. It builds the last commit, without compilers.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { ManagedProject, printedCommands } from "../support/packages/managed-project.ts";

it.each([
  ["npm", "npm ci"],
  ["pnpm", "pnpm install --frozen-lockfile"],
] as const)("%s builds Weft, and a later `%s` installs it again", { timeout: 1_800_000 }, async (manager, again) => {
  const project = await ManagedProject.create(manager);
  for (const command of printedCommands("From git", manager, `file://${ROOT}`)) await project.must(command);
  await project.expectLibraryToWork();

  rmSync(join(project.path, "node_modules"), { recursive: true });
  await project.must(again.split(" "));
  await project.expectDaemonToWork();
});
