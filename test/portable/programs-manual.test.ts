// The examples of docs/programs.md, as a user runs them. test/nightly/programs-postgres.test.ts runs the one that needs a database.
// @needs tcp
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { temporaryFolder } from "../support/folders.ts";
import { codeOf } from "../support/manual/pages.ts";
import { importOf, TMPDIR } from "../support/portable/programs.ts";

const EXAMPLES = codeOf("docs/programs.md").filter(({ language }) => language === "js");
const OUTPUTS = { "Serve HTTP": "hello\n", "Ports at localhost": "fetch failed\nhello\n" };
const RELEASED = codeOf("test/fixtures/released-programs.md");
const RELEASED_OUTPUTS = { Partition: "AbortError\nup\n", Relay: "+PONG\n" };

it("has no example of more than 15 lines, and none without a test", () => {
  expect(EXAMPLES.map(({ section }) => section)).toEqual(["Reach a database", ...Object.keys(OUTPUTS)]);
  for (const { text } of EXAMPLES) expect(text.trimEnd().split("\n").length).toBeLessThanOrEqual(15);
});

it.each(Object.entries({ ...OUTPUTS, ...RELEASED_OUTPUTS }))("runs %j, which ends by itself", async (heading, stdout) => {
  const folder = temporaryFolder();
  const { text } = [...EXAMPLES, ...RELEASED].find(({ section }) => section === heading)!;
  const program = join(folder, "example.mjs");
  writeFileSync(program, text.replace('"weft"', importOf("build/library.mjs")));
  expect(await promisify(execFile)(process.execPath, [program], { env: { [TMPDIR]: folder, HOME: folder } })).toEqual({
    stdout,
    stderr: "",
  });
});
