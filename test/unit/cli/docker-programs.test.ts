import { expect, it } from "vitest";
import { runProgram } from "../../../src/cli/docker-programs.ts";
import { temporaryFolder } from "../../support/folders.ts";

it.each([
  ["HUP", 0, "ran"],
  ["INT", 0, "ran"],
  ["KILL", null, ""],
])("starts a program again only if the terminal's signal has ended it: %s", async (signal, code, stdout) => {
  const script = `[ -e second ] || { : > second; kill -${signal} $$; }; printf ran`;
  expect(await runProgram(["/bin/sh", "-c", script], { env: {}, cwd: temporaryFolder() })).toMatchObject({ code, stdout });
});
