// Embedded hosts in the tests of an app, with the real jest, vitest, nock and msw.
// @needs mocking-tools tcp
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { temporaryFolder } from "../support/folders.ts";
import { mockingTools } from "../support/programs/mocking-tools.ts";

const TOOLS = await mockingTools();
const FIXTURES = join(ROOT, "test/fixtures/app-globals");
const SCENARIO = join(ROOT, "test/support/portable/app-globals.cjs");
const MOMENTS: readonly string[] = createRequire(import.meta.url)(SCENARIO).MOMENTS;

/** The process has to end by itself. */
async function expectToPass(argv: readonly string[], variables: Readonly<Record<string, string>>): Promise<void> {
  const folder = temporaryFolder();
  const env = { TMPDIR: folder, HOME: folder, NO_COLOR: "1", LIBRARY: join(ROOT, "build/library.cjs"), SCENARIO, TOOLS, ...variables };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, argv, {
    env,
    cwd: folder,
    timeout: 120_000,
    killSignal: "SIGKILL",
  });
  expect(stdout + stderr).toContain("1 passed");
}

describe.each(MOMENTS)("installed %s", (MOMENT) => {
  it("jest's fake timers don't matter", async () => {
    const config = JSON.stringify({ rootDir: FIXTURES, testRegex: "jest\\.cjs$", transform: {} });
    await expectToPass([join(TOOLS, "node_modules/jest/bin/jest.js"), "--config", config], { MOMENT });
  });

  it.each(["forks", "threads"])("vitest's fake timers don't matter in %s", async (pool) => {
    const folder = temporaryFolder();
    const config = join(folder, "vitest.config.mjs");
    const settings = { root: FIXTURES, cacheDir: folder, test: { include: ["vitest.mjs"], pool } };
    writeFileSync(config, `export default ${JSON.stringify(settings)};`);
    await expectToPass([join(ROOT, "node_modules/vitest/vitest.mjs"), "run", "--config", config], { MOMENT });
  });

  it.each(["nock", "msw", "nock-14", "msw-2"])("%s doesn't matter, and still answers the app", async (MOCK) => {
    await expectToPass([join(FIXTURES, "mocks.cjs")], { MOMENT, MOCK });
  });
});
