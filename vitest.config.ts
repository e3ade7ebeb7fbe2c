// There are two projects. The tests of "host" create namespaces, TAPs and daemons with real traffic. Each of its files has its own lab
// (test/support/hosts.ts), which other files don't see. The tests of "unit" run Weft's code in vitest's own process; those in test/kernel
// need root for that. Three files run at a time, because a host test mostly waits. More saturate two cores if they are old.
// `--no-file-parallelism` runs one.
//
// `npm test` without arguments leaves out test/nightly, so that it ends within 30 minutes. `npm run slow` runs those files.
import { defineConfig } from "vitest/config";
import { COMPILED, compiledSources } from "./test/support/vitest/compiled-sources.ts";
import { LongestFirst } from "./test/support/vitest/longest-first.ts";

const LONG_TESTS = ["test/nightly/**/*.test.ts"];
const HOST_TESTS = ["test/e2e/**/*.test.ts", "test/interop/**/*.test.ts", "test/compliance/**/*.test.ts", ...LONG_TESTS];
/** "short" in the gate. */
const length = process.env.WEFT_TEST_LENGTH;

export default defineConfig({
  plugins: length === "short" ? [compiledSources(import.meta.dirname)] : [],
  test: {
    server: { deps: { external: [COMPILED] } },
    globalSetup: ["test/global-setup.ts"],
    pool: "forks",
    // Time limits only end tests that hang. vitest's defaults are too short on a busy machine with old CPUs.
    expect: { poll: { timeout: 10_000, interval: 20 } },
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        extends: true,
        test: {
          name: "unit",
          // Files of one process share the modules that they import. Whatever a file changes for all of the process, it changes back.
          isolate: false,
          // Simulations create many short-lived objects.
          execArgv: ["--min-semi-space-size=32", "--max-semi-space-size=32"],
          setupFiles: ["test/support/vitest/environment.ts", "test/support/vitest/equal-bytes.ts", "test/support/vitest/setup-unit.ts"],
          include: ["test/**/*.test.ts"],
          exclude: HOST_TESTS,
          testTimeout: 90_000,
          hookTimeout: 90_000,
        },
      },
      {
        extends: true,
        test: {
          name: "host",
          setupFiles: ["test/support/vitest/environment.ts", "test/support/vitest/equal-bytes.ts", "test/support/worlds/setup.ts"],
          include: HOST_TESTS,
          exclude: length === "short" ? LONG_TESTS : [],
          // Each look is a command for a daemon, which takes CPU time from it.
          expect: { poll: { timeout: 20_000, interval: 80 } },
          testTimeout: 240_000,
          hookTimeout: 240_000,
        },
      },
    ],
  },
});
