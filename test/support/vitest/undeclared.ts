// Keeps the declarations of needs true (test/runner/needs.ts). A test that runs without root can't start a program that it hasn't
// declared, although this machine may have it. Otherwise the test would only fail for people who lack the program.
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { delimiter, join, relative } from "node:path";
import { expect } from "vitest";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { TEST_PACKAGES } from "../../../scripts/setup.ts";
import { IS_WINDOWS, ROOT, withSlashes } from "../../../scripts/steps.mjs";
import { needsOf } from "../../runner/needs.ts";

const STAND_INS = join(ROOT, "build/undeclared");
/** Without those of the last file in this process. */
const folders = process.env.PATH!.split(delimiter).filter((folder) => !folder.startsWith(STAND_INS));
const needs = needsOf(withSlashes(relative(ROOT, expect.getState().testPath!)));

// The stand-ins are scripts for sh.
if (!needs.includes("root") && !IS_WINDOWS) {
  const undeclared = Object.entries({ ...TEST_PACKAGES, cargo: "cargo" }).filter(([name]) => !needs.includes(name));
  const key = createHash("sha256").update(JSON.stringify(undeclared)).digest("hex").slice(0, 16);
  const folder = await makeOnce(join(STAND_INS, key), async (made) => {
    for (const [name, program] of undeclared) {
      const script = `#!/bin/sh\necho 'this test runs ${program}: declare that with "// @needs ${name}"' >&2\nexit 127\n`;
      if (program !== null) writeFileSync(join(made, program), script, { mode: 0o755 });
    }
  });
  folders.unshift(folder);
}
process.env.PATH = folders.join(delimiter);
