// A file is replaced whole or not at all, and no link is followed.
// @needs linux
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { draftOf, replaceFile, replaceFileSync } from "../../../src/base/replace-file.ts";

let folder = "";
let path = "";
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "weft-t-replace-"));
  path = join(folder, "file");
});
afterEach(() => rmSync(folder, { recursive: true }));

const contents = (): Record<string, string> =>
  Object.fromEntries(readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), "utf8")]));

describe.each([
  ["replaceFileSync", replaceFileSync],
  ["replaceFile", replaceFile],
] as const)("%s", (_, replace) => {
  it("takes no mode from the old file, or from a draft that a crash has left", async () => {
    for (const one of [path, draftOf(path)]) writeFileSync(one, "old", { mode: 0o644 });
    await replace(path, "new", { mode: 0o600, flush: true });
    expect(contents()).toEqual({ file: "new" });
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it.each(["other", "missing"])("follows no link to the file %s", async (target) => {
    writeFileSync(join(folder, "other"), "old");
    for (const one of [path, draftOf(path)]) symlinkSync(target, one);
    await replace(path, "new");
    expect(contents()).toEqual({ file: "new", other: "old" });
  });
});

it("leaves the old file and no draft after an error", async () => {
  writeFileSync(path, "old");
  const fail = (): never => {
    throw new Error("failed");
  };
  expect(() => replaceFileSync(path, "new", { prepare: fail })).toThrow("failed");
  expect(contents()).toEqual({ file: "old" });
  async function* half(): AsyncGenerator<Buffer> {
    yield Buffer.from("half");
    fail();
  }
  await expect(replaceFile(path, half())).rejects.toThrow("failed");
  expect(contents()).toEqual({ file: "old" });
});

it("only creates a file if it is exclusive", () => {
  replaceFileSync(path, "first", { exclusive: true });
  expect(contents()).toEqual({ file: "first" });
  expect(() => replaceFileSync(path, "second", { exclusive: true })).toThrow("EEXIST");
  expect(contents()).toEqual({ file: "first" });
});
