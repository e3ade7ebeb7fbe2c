// test/unit mirrors src: the tests of src/a/b.ts are in test/unit/a/b.test.ts. A test of a whole folder, or of something that several of
// its files do together, is in that folder under a name of its own.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";

/** The folders that src doesn't have: for the engine in wasm/, and for documents, scripts, packaging and the tests' own support. */
const NOT_IN_SRC = ["wasm", "repository"];

const TESTS = readdirSync(join(ROOT, "test/unit"), { recursive: true, encoding: "utf8" }).filter((path) => path.endsWith(".test.ts"));
const isInSrc = (path: string): boolean => existsSync(join(ROOT, "src", path));

it("has tests at the top of test/unit only for files at the top of src", () => {
  const flat = TESTS.filter((path) => dirname(path) === "." && !isInSrc(path.replace(/\.test\.ts$/, ".ts")));
  expect(flat, "move these: the tests of src/a/b.ts belong in test/unit/a/b.test.ts").toEqual([]);
});

it("has the folders of src, and the named others", () => {
  const others = new Set(TESTS.map((path) => dirname(path)).filter((folder) => !isInSrc(folder)));
  expect(others, "name each folder of test/unit as the folder of src that it tests").toEqual(new Set(NOT_IN_SRC));
});

// Tools that remove a file's first import also remove the comment above it.
it("has a header comment in each file of src", () => {
  const paths = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" });
  const written = paths.filter((path) => path.endsWith(".ts") && !path.includes("generated/"));
  expect(written.length).toBeGreaterThan(1000);
  expect(written.filter((path) => !/^(\/[/*]|#!)/.test(readFileSync(join(ROOT, "src", path), "utf8")))).toEqual([]);
});
