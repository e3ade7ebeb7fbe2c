// What each entry says to a Node that is too old. That Node is a real one, because it would stop at syntax that it doesn't know.
// @needs linux bundle old-node
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { oldNode } from "../../support/programs/runtimes.ts";

const NODE = await oldNode();
const VERSION = spawnSync(NODE, ["-p", "process.versions.node"], { encoding: "utf8" }).stdout.trim();
const SENTENCE = `${NODE} is Node ${VERSION}, but Weft needs 26 or newer: install that from https://nodejs.org/en/download\n`;
const SCRIPTS: Record<string, string> = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")).scripts;

function outcome(node: string, line: string): [status: number | null, output: string] {
  const env = { PATH: `${dirname(node)}${delimiter}${process.env.PATH}`, WEFT_ROOTLESS: "0" };
  const { status, stdout, stderr } = spawnSync("sh", ["-c", line], { cwd: ROOT, env, encoding: "utf8" });
  return [status, stdout + stderr];
}

it("ends each command and script with one sentence", () => {
  const commands = ["bin/weft version", "bin/weft.cjs version", "node bin/start.cjs", "node scripts/add-tcp-module.mjs", ".ci/run"];
  for (const line of [...commands, SCRIPTS.bench!, SCRIPTS.lint!]) expect(outcome(NODE, line), line).toEqual([1, `weft: ${SENTENCE}`]);
  // The others start as these two do.
  for (const line of Object.values(SCRIPTS)) expect(line).toMatch(/^node (-r \.\/scripts\/check-node\.cjs|scripts\/check-node\.cjs &&) /);
});

it.each(["library.mjs", "library.entry.cjs", "client/index.mjs", "client/index.entry.cjs"])("throws it from build/%s", (entry) => {
  const program = `import("./build/${entry}").catch((error) => console.log(error.message))`;
  // Older Nodes also report the error of a CommonJS import as unhandled.
  expect(outcome(NODE, `node --unhandled-rejections=none -e '${program}'`)).toEqual([0, SENTENCE]);
});

it.each(["bun", "deno"])("accepts %s, whichever Node it claims to be", (runtime) => {
  const program = `process.versions.${runtime} = "2.0.0"; require("./bin/node-version.cjs").throwIfOld()`;
  expect(outcome(NODE, `node -e '${program}'`)).toEqual([0, ""]);
});

it("says that scripts need type stripping", () => {
  expect(outcome(process.execPath, `NODE_OPTIONS=--no-strip-types ${SCRIPTS.bench} --help`)).toEqual([
    1,
    expect.stringMatching(/^weft: .* is a Node without type stripping, .*--no-strip-types\n$/),
  ]);
});
