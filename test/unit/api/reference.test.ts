// docs/api-reference.md has what the proto files say. With -u, this writes the page.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { apiReference } from "../../support/manual/api-reference.ts";
import { expectSections } from "../../support/manual/made-sections.ts";

const FOLDER = "proto/weft/v1";
const calls = apiReference();

it("docs/api-reference.md is current", () => expectSections("docs/api-reference.md", FOLDER, "test/unit/api/reference.test.ts", { calls }));

it("has each call that clients can make", () => {
  const files = readdirSync(join(ROOT, FOLDER)).filter((name) => name !== "between.proto");
  const text = files.map((name) => readFileSync(join(ROOT, FOLDER, name), "utf8")).join("\n");
  const declared = Array.from(text.matchAll(/^ *rpc (\w+)\((?:stream )?(\w+)\)/gm), ([, name, request]) => `${name} ${request}`);
  const listed = Array.from(calls.matchAll(/^- \*\*(\w+)\*\*[^[]*\[(\w+)\]/gm), ([, name, request]) => `${name} ${request}`);
  expect(declared).toContain("Create CreateNetworkRequest");
  expect(listed.sort()).toEqual(declared.sort());
});

it("has no two headings with the same anchor", () => {
  const anchors = Array.from(calls.matchAll(/^#+ (.*)$/gm), ([, heading]) => heading!.toLowerCase());
  expect(anchors).toEqual([...new Set(anchors)]);
});
