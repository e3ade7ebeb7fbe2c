// The remedy for a build without the TCP module. test/nightly/installed-library.test.ts runs its command.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { howToAddModule } from "../../../src/tcp/missing-module.ts";
import { temporaryFolder } from "../../support/folders.ts";

const folder = temporaryFolder();

it("names the script of a clone", () => {
  expect(howToAddModule(ROOT)).toContain(join(ROOT, "scripts/add-tcp-module.mjs"));
});

it("quotes a path for the shell", () => {
  const root = join(folder, "my shop");
  const script = join(root, "scripts/add-tcp-module.mjs");
  mkdirSync(join(root, "scripts"), { recursive: true });
  writeFileSync(script, "");
  expect(howToAddModule(root)).toContain(process.platform === "win32" ? `run \`node "${script}"\`` : `run \`node '${script}'\``);
});

it("sends the user of a traced copy to the project", () => {
  expect(howToAddModule(folder)).toContain("run `node node_modules/weft/scripts/add-tcp-module.mjs` in your project");
});
