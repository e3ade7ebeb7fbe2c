// The program with which docs/api.md starts, and the one in README.md, as a user runs them.
// @needs tcp
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { temporaryFolder } from "../support/folders.ts";
import { codeOf } from "../support/manual/pages.ts";
import { installPackage, TMPDIR } from "../support/portable/programs.ts";

/** Runs the text as a program that has installed the package. */
function runProgram(text: string): Promise<{ stdout: string; stderr: string }> {
  const folder = temporaryFolder();
  installPackage(join(folder, "node_modules/weft"));
  const program = join(folder, "example.mjs");
  writeFileSync(program, text);
  return promisify(execFile)(process.execPath, [program], { env: { [TMPDIR]: folder, HOME: folder } });
}

it("has at most 20 lines, gets its answer, and ends by itself", async () => {
  const { text } = codeOf("docs/api.md")[0]!;
  expect(text.trimEnd().split("\n").length).toBeLessThanOrEqual(20);
  expect(await runProgram(text)).toEqual({ stdout: "hello\n", stderr: "" });
});

it("runs the README's shorter program", async () => {
  const { text } = codeOf("README.md").find((block) => block.text.includes("startHost"))!;
  expect(await runProgram(text)).toEqual({ stdout: "", stderr: "" });
});
