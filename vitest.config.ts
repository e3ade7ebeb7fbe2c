// There are two projects. The tests of "host" create namespaces, TAPs and daemons with real traffic. Each of its files has its own lab
// (test/support/hosts.ts), which other files don't see. The tests of "unit" run Weft's code in vitest's own process; those in test/kernel
// need root for that. More files run at a time than two cores could, because tests also wait, and host tests most of all.
// `--no-file-parallelism` runs one.
import { defineConfig } from "vitest/config";
import { testFiles } from "./scripts/tests/imports.mjs";
import { COMPILED, compiledSources } from "./test/support/vitest/compiled-sources.ts";
import { LongestFirst } from "./test/support/vitest/longest-first.ts";

/** scripts/tests/run-files.mjs names the files that this machine can run. vitest's arguments choose among them. */
const FILES = process.env.WEFT_TEST_FILES?.split(" ") ?? testFiles();
const SETUP = ["environment", "undeclared", "equal-bytes"].map((name) => `test/support/vitest/${name}.ts`);
/** They create many short-lived objects. */
const FOR_SIMULATIONS = ["--min-semi-space-size=32", "--max-semi-space-size=32"];
/** These save CPU time, because V8's background threads have no idle core here. */
const V8_FLAGS = ["--single-threaded-gc", "--no-turbo-inlining", "--no-flush-bytecode"];
const isHostTest = (file: string): boolean => /^test\/(e2e|interop|nightly)\//.test(file);
/** "short" in a whole run of `npm test`, and in the gate. */
const length = process.env.WEFT_TEST_LENGTH;

export default defineConfig({
  plugins: length === "short" ? [compiledSources(import.meta.dirname)] : [],
  test: {
    server: { deps: { external: [COMPILED, /\/scripts\/.*\.mjs$/] } },
    globalSetup: ["test/global-setup.ts"],
    pool: "forks",
    // Files of one process share the modules that they import. Whatever a file changes for all of the process, it changes back.
    isolate: false,
    // vitest's defaults are too short on a busy machine with old CPUs, where a job may rest for 5 s. But a poll mustn't last until a
    // periodic check or a time limit makes up for a lost event, as many do after 10 to 30 s.
    expect: { poll: { timeout: 10_000, interval: 20 } },
    maxWorkers: 4,
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        extends: true,
        test: {
          name: "unit",
          execArgv: [...FOR_SIMULATIONS, ...V8_FLAGS],
          setupFiles: [...SETUP, "test/support/vitest/setup-unit.ts"],
          include: FILES.filter((file) => !isHostTest(file)),
          testTimeout: 90_000,
          hookTimeout: 90_000,
        },
      },
      {
        extends: true,
        test: {
          name: "host",
          execArgv: V8_FLAGS,
          setupFiles: [...SETUP, "test/support/vitest/setup-host.ts", "test/support/worlds/setup.ts"],
          include: FILES.filter(isHostTest),
          // Each look is a command for a daemon, which takes CPU time from it. The daemon reviews its warnings every 30 s.
          expect: { poll: { timeout: 20_000, interval: 80 } },
          testTimeout: 240_000,
          hookTimeout: 240_000,
        },
      },
    ],
  },
});
