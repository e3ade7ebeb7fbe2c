// The system's tar is the oracle. test/nightly/docker-converting-layers-*.test.ts have Docker's archives.
// @needs linux
import { execFileSync } from "node:child_process";
import { linkSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { afterAll, expect, it } from "vitest";
import { END_OF_ARCHIVE, entriesOf, hardLinkArchive } from "../../../../../src/cli/converting/layers/tar.ts";

const LONG = "d".repeat(90);
const DEEP = `${LONG}/${"f".repeat(90)}`;
const folder = mkdtempSync(join(tmpdir(), "weft-tar-"));
afterAll(() => rmSync(folder, { recursive: true }));
mkdirSync(join(folder, LONG));
writeFileSync(join(folder, DEEP), "deep");
writeFileSync(join(folder, "ü =\n"), "x".repeat(513));
writeFileSync(join(folder, "empty"), "");
linkSync(join(folder, "ü =\n"), join(folder, "link"));

const tar = (argv: readonly string[], input?: Buffer): Buffer => execFileSync("tar", argv, { cwd: folder, input });
const archiveOf = (format: string): Buffer => tar(["-cf-", `--format=${format}`, LONG, "ü =\n", "empty", "link"]);

function inPieces(archive: Buffer, bytes: number): Readable {
  return Readable.from(
    Array.from({ length: Math.ceil(archive.length / bytes) }, (_, at) => archive.subarray(at * bytes, (at + 1) * bytes)),
  );
}

async function listed(archive: Readable): Promise<unknown[]> {
  const all: unknown[] = [];
  for await (const { path, isFolder, linkedTo, contentBytes } of entriesOf(archive)) all.push([path, isFolder, linkedTo, contentBytes]);
  return all;
}

it.each([
  ["ustar", 7],
  ["ustar", 65_536],
  ["pax", 7],
  ["pax", 512],
])("reads %s in pieces of %d bytes", async (format, bytes) => {
  expect(await listed(inPieces(archiveOf(format), bytes))).toEqual([
    [`/${LONG}`, true, null, 0],
    [`/${DEEP}`, false, null, 4],
    ["/ü =\n", false, null, 513],
    ["/empty", false, null, 0],
    ["/link", false, "/ü =\n", 0],
  ]);
});

it("passes on chosen entries as an archive", async () => {
  const chosen: Buffer[] = [];
  for await (const { path, blocks } of entriesOf(inPieces(archiveOf("pax"), 100)))
    if (path === `/${DEEP}`) chosen.push(await buffer(blocks));
  expect(String(tar(["-xOf-"], Buffer.concat([...chosen, END_OF_ARCHIVE])))).toBe("deep");
});

it("takes a size from the pax header, as for files from 8 GiB on", async () => {
  const { value } = await entriesOf(Readable.from([tar(["-cf-", "--format=pax", "--pax-option=size:=9000000000", "empty"])])).next();
  expect(value.contentBytes).toBe(9_000_000_000);
});

it.each([0, 100, 512, 1024, 1100])("throws if the archive ends after %d bytes", async (bytes) => {
  await expect(listed(inPieces(archiveOf("ustar").subarray(0, bytes), 512))).rejects.toThrow("ends too early");
});

it("closes the stream if the caller stops early", async () => {
  const stream = inPieces(archiveOf("pax"), 512);
  for await (const _first of entriesOf(stream)) break;
  expect(stream.destroyed).toBe(true);
});

it("writes a hard link for names of any length", () => {
  // Around these, a record's length gets another digit.
  for (const length of [1, 84, 85, 86, 87, 88, 89, 90, 91, 92, 988, 989]) {
    const path = `/${"x".repeat(length)}`;
    expect(
      String(tar(["-tvf-"], hardLinkArchive(path, path)))
        .split(" ")
        .slice(-4),
    ).toEqual([`.${path}`, "link", "to", `.${path}\n`]);
  }
});
