// Weft reads the bytes that Compose accepts in a project's files, and an edit changes no others. test/support/converting/stories.ts
// has such files with the real Compose.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { amendment, writeDraft } from "../../../../src/cli/compose/drafts.ts";
import { fileListOf } from "../../../../src/cli/compose/file-list.ts";
import { readAnyText, writeText } from "../../../../src/cli/compose/files.ts";
import type { Target } from "../../../../src/cli/compose/targets.ts";
import { documentsOf, variablesInFile } from "../../../../src/cli/compose/without-compose.ts";
import { temporaryFolder } from "../../../support/folders.ts";

const YAML = "services:\r\n  web: { labels: { city: Zürich } }\r\n";

function saved(name: string, bytes: Buffer, folder = temporaryFolder()): string {
  writeFileSync(join(folder, name), bytes);
  return join(folder, name);
}

const targetAt = (path: string, files: readonly string[]): Target => ({
  path,
  files,
  isTracked: false,
  needsConsent: false,
  mayBeIgnored: false,
});

it.each([
  ["UTF-8 with a mark", Buffer.from(`\ufeff${YAML}`)],
  ["UTF-16", Buffer.from(`\ufeff${YAML}`, "utf16le")],
  ["UTF-16, the other byte first", Buffer.from(`\ufeff${YAML}`, "utf16le").swap16()],
])("reads YAML in %s", (_, bytes) => {
  expect(documentsOf([["compose.yaml", bytes]])[0]!.root).toEqual({ services: { web: { labels: { city: "Zürich" } } } });
});

it("refuses to edit YAML in UTF-16, by its name", () => {
  const path = saved("compose.yaml", Buffer.from(`\ufeff${YAML}`, "utf16le"));
  expect(() => amendment("", targetAt(path, [path]), [[["name"], "shop"]])).toThrow(`${path}: it is not UTF-8: save it as UTF-8`);
});

it("reads .env with a mark or Latin-1, and drops no byte from a value", () => {
  expect(variablesInFile(saved(".env", Buffer.from("\ufeffA=ü")))).toEqual({ A: "ü" });
  const latin = saved(".env", Buffer.from("# für\nA=inter\xadnet\nB='\xe4'\nC=1", "latin1"));
  expect(variablesInFile(latin)).toEqual({ A: "inter\ufffdnet", B: "\ufffd", C: "1" });
});

it("finds COMPOSE_FILE after a byte order mark in a .env that isn't UTF-8", () => {
  const variables = (more: string): Buffer => Buffer.from(`\xef\xbb\xbfCOMPOSE_FILE=a.yml${more}\r\nP=gr\xfc\xdfe\r\n`, "latin1");
  const folder = temporaryFolder();
  const files = [saved("a.yml", Buffer.from(YAML), folder), join(folder, "b.yml")];
  const envFile = saved(".env", variables(""), folder);
  const target = { ...targetAt(files[1]!, files), list: fileListOf({ folder, envFiles: [] }, {})! };
  writeDraft(amendment(folder, target, [[["name"], "shop"]]));
  expect(readFileSync(envFile)).toEqual(variables(":b.yml"));
});

it.each<BufferEncoding>(["utf8", "latin1"])("only changes COMPOSE_FILE in a .env in %s, and restores it", (encoding) => {
  const variables = (more: string): Buffer => Buffer.from(`# für\r\nCOMPOSE_FILE=a.yml${more} # \x85ÿ\r\nKEY=Ã©ä\r\n`, encoding);
  const folder = temporaryFolder();
  const main = saved("a.yml", Buffer.from(YAML), folder);
  const envFile = saved(".env", variables(""), folder);
  const override = join(folder, "b.yml");
  const found = readAnyText(envFile);
  const target = { ...targetAt(override, [main, override]), list: fileListOf({ folder, envFiles: [] }, {})! };
  writeDraft(amendment(folder, target, [[["name"], "shop"]]));
  expect(readFileSync(envFile)).toEqual(variables(":b.yml"));
  writeText(envFile, found, main);
  expect(readFileSync(envFile)).toEqual(variables(""));
});
