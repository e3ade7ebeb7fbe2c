// vitest's fake timers don't affect the bundled library. test/nightly/programs-mocks.test.ts has jest, nock, msw, and new processes.
// @needs tcp
import { createRequire } from "node:module";
import { join } from "node:path";
import { afterEach, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";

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
  await useHosts({ moment, load, install: () => vi.useFakeTimers({ now: 0 }) });
  expect(vi.getTimerCount()).toBe(0);
});
