// How the engine's module is compiled, and kept for the next process.
// @needs engine
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Script } from "node:vm";
import { expect, it } from "vitest";
import { ENGINE_RELEASE_PATH } from "../../../src/base/paths.ts";
import { readCompiled } from "../../../src/datapath/compiled-engine.ts";
import { compileEngine, createMemory, instantiateEngine } from "../../../src/datapath/module.ts";
import { temporaryFolder } from "../../support/folders.ts";

it("leaves V8's flags as they were, so that V8 takes the code that an earlier process has stored", async () => {
  const source = "(() => 1)()";
  const cachedData = new Script(source).createCachedData();
  const stored = join(temporaryFolder(), "engine.cache");
  for (const _ of ["compiled", "stored"]) {
    await compileEngine(ENGINE_RELEASE_PATH, stored);
    expect(new Script(source, { cachedData }).cachedDataRejected).toBe(false);
  }
});

/** Node 26 has no way to store compiled code. */
const CAN_STORE = Number.parseInt(process.versions.node, 10) < 26;

it("is compiled once, and again for another engine or after damage, if this Node can store code", async () => {
  const folder = temporaryFolder();
  const stored = join(folder, "engine.cache");
  const engine = readFileSync(ENGINE_RELEASE_PATH);
  instantiateEngine(await compileEngine(ENGINE_RELEASE_PATH, stored), createMemory());
  expect(readdirSync(folder)).toEqual(CAN_STORE ? ["engine.cache"] : []);
  if (!CAN_STORE) return;

  const { ino } = statSync(stored);
  instantiateEngine(await compileEngine(ENGINE_RELEASE_PATH, stored), createMemory());
  expect(statSync(stored).ino).toBe(ino);
  expect(readCompiled(stored, engine)).toBeInstanceOf(WebAssembly.Module);
  expect(readCompiled(stored, Buffer.concat([engine, Buffer.alloc(1)]))).toBeNull();

  const damaged = readFileSync(stored);
  damaged[damaged.length >> 1]! ^= 1;
  writeFileSync(stored, damaged);
  expect(readCompiled(stored, engine)).toBeNull();
  instantiateEngine(await compileEngine(ENGINE_RELEASE_PATH, stored), createMemory());
  expect(readCompiled(stored, engine)).toBeInstanceOf(WebAssembly.Module);
});

it("works where its code can't be stored", async () => {
  instantiateEngine(await compileEngine(ENGINE_RELEASE_PATH, "/proc/weft/engine.cache"), createMemory());
});
