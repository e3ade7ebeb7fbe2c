// What is left of the saved layers after failures. test/nightly/docker-converting-layers-*.test.ts have real crashes.
// @needs linux
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { afterEach, beforeEach, expect, it } from "vitest";
import { forbidden } from "../../../../../src/base/errors.ts";
import type { Container } from "../../../../../src/cli/compose/docker.ts";
import {
  addCopy,
  copiesFolder,
  copiesIn,
  readArchive,
  removeSpareCopies,
  spareBytes,
} from "../../../../../src/cli/converting/layers/copies.ts";

let folder: string;
beforeEach(() => {
  folder = copiesFolder(mkdtempSync(join(tmpdir(), "weft-copies-")), "shop");
});
afterEach(() => rmSync(dirname(folder), { recursive: true }));

const add = (name: string): Promise<void> =>
  addCopy(folder, { name, source: `old ${name}`, deleted: [] }, Readable.from([Buffer.from(name)]));
const containers = (...ids: string[]): Container[] => ids.map((Id) => ({ Id }) as Container);

it("lets only the owner read a copy", async () => {
  await add("web");
  expect(["", "web.tar", "web.json"].map((file) => statSync(join(folder, file)).mode & 0o777)).toEqual([0o700, 0o600, 0o600]);
});

it("keeps nothing of an archive that fails, and passes on its error", async () => {
  async function* failing(): AsyncGenerator<Buffer> {
    yield Buffer.from("half");
    throw forbidden("Docker has stopped");
  }
  await expect(addCopy(folder, { name: "web", source: "old", deleted: [] }, failing())).rejects.toThrow(/^Docker has stopped$/);
  expect(readdirSync(folder)).toEqual([]);
});

it("keeps only the copies whose containers are gone", async () => {
  await add("web");
  await add("db");
  writeFileSync(join(folder, "half.tar.new"), "x".repeat(1000));
  const present = containers("old web", "new db");
  expect(spareBytes(folder, present)).toBe(1000 + "web".length + statSync(join(folder, "web.json")).size);
  await removeSpareCopies(folder, present);
  expect(readdirSync(folder).sort()).toEqual(["db.json", "db.tar"]);
  expect(await text(readArchive(folder, "db"))).toBe("db");
  await removeSpareCopies(folder, containers("old db"));
  expect([existsSync(folder), copiesIn(folder)]).toEqual([false, []]);
});

it("removes nothing if a record can't be read", async () => {
  await add("web");
  writeFileSync(join(folder, "web.json"), "{");
  await expect(removeSpareCopies(folder, containers("old web"))).rejects.toThrow(`cannot read ${folder}`);
  expect(readdirSync(folder).sort()).toEqual(["web.json", "web.tar"]);
});
