// vitest's fake timers don't affect the bundled library. test/nightly/programs-mocks.test.ts has jest, nock, msw, and new processes.
// @needs tcp
import { createRequire } from "node:module";
import { join } from "node:path";
import { afterEach, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { timersLeftBy } from "../support/fakes/own-timers.ts";

const require = createRequire(import.meta.url);
const { useHosts } = require(join(ROOT, "test/support/portable/app-globals.cjs"));
const LIBRARY = join(ROOT, "build/library.cjs");

function load(): unknown {
  delete require.cache[LIBRARY];
  return require(LIBRARY);
}

afterEach(() => {
  vi.useRealTimers();
  delete require.cache[LIBRARY];
});

it.each(["before the import", "after the start"])("runs a cluster with programs if they are installed %s", async (moment) => {
  const left = await timersLeftBy((install) => useHosts({ moment, load, install }));
  expect(left.join("\n\n")).toBe("");
});

it("finds the timers of the work that it measures, and not those of earlier files", async () => {
  const earlier = Promise.withResolvers<void>();
  setImmediate(() => {
    setTimeout(() => {}, 1000);
    earlier.resolve();
  });
  const left = await timersLeftBy(async (install) => {
    const realImmediate = setImmediate;
    install();
    await earlier.promise;
    await new Promise<void>((resolve) => {
      realImmediate(function leak() {
        setTimeout(() => {}, 1000);
        setInterval(() => {}, 1000);
        setImmediate(() => {});
        resolve();
      });
    });
  });
  expect(vi.getTimerCount()).toBe(4);
  expect(left).toEqual(Array(3).fill(expect.stringMatching(/\bleak\b.*fake-timers\.test\.ts/)));
});
