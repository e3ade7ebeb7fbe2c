// The patches of pinned sources are applied exactly, or not at all.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { applyPatch } from "../../../scripts/apply-patch.mjs";
import { temporaryFolder } from "../../support/folders.ts";

const PATCH = "Why.\n\n--- a/file\n+++ b/file\n@@ -1,2 +1,2 @@ heading\n one\n-two\n+$&\n";

function patched(text: string): string {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "file"), text);
  expect(applyPatch(PATCH, folder)).toEqual(["file"]);
  return readFileSync(join(folder, "file"), "utf8");
}

it("replaces a hunk's lines wherever they are", () => {
  expect(patched("zero\none\ntwo\nthree\n")).toBe("zero\none\n$&\nthree\n");
});

it.each([
  ["one\nthree\n", "0 times"],
  ["one\ntwo\none\ntwo\n", "2 times"],
])("refuses %j", (text, message) => {
  expect(() => patched(text)).toThrow(message);
});
