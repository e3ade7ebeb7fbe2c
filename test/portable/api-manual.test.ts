// The program with which docs/api.md starts, as a user runs it.
// @needs tcp
import { execFile } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { temporaryFolder } from "../support/folders.ts";
import { codeOf } from "../support/manual/pages.ts";

it("has at most 20 lines, gets its answer, and ends by itself", async () => {
  const { text } = codeOf("docs/api.md")[0]!;
  expect(text.trimEnd().split("\n").length).toBeLessThanOrEqual(20);
  const folder = temporaryFolder();
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(ROOT, join(folder, "node_modules/weft"));
  const program = join(folder, "example.mjs");
  writeFileSync(program, text);
  const output = await promisify(execFile)(process.execPath, [program], { env: { TMPDIR: folder, HOME: folder } });
  expect(output).toEqual({ stdout: "hello\n", stderr: "" });
});
