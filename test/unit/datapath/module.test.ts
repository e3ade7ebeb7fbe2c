// How the engine's module is compiled.
// @needs engine
import { Script } from "node:vm";
import { expect, it } from "vitest";
import { ENGINE_RELEASE_PATH } from "../../../src/base/paths.ts";
import { compileEngine, createMemory, instantiateEngine } from "../../../src/datapath/module.ts";

it("leaves V8's flags as they were, so that V8 takes the code that an earlier process has stored", () => {
  const source = "(() => 1)()";
  const cachedData = new Script(source).createCachedData();
  instantiateEngine(compileEngine(ENGINE_RELEASE_PATH), createMemory());
  expect(new Script(source, { cachedData }).cachedDataRejected).toBe(false);
});
