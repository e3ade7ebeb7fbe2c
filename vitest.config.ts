// The tests of the project "host" create namespaces, TAPs and daemons with real traffic. Each of its files has its own lab
// (test/support/hosts.ts), which other files don't see. The others run Weft's code in vitest's own processes: "kernel" as root, and "unit"
// and "unit-ipv6" without privileges (test/runner/confinement.ts), as are those of test/portable. More files run at a time than two
// cores could, because tests also wait, and host tests most of all. `--no-file-parallelism` runs one.
import { readFileSync } from "node:fs";
import { defineConfig, type TestProjectInlineConfiguration } from "vitest/config";
import { withSlashes } from "./scripts/steps.mjs";
import { CONFINED, confinement } from "./test/runner/confinement.ts";
import { testFiles } from "./test/runner/imports.ts";
import { projectOf } from "./test/runner/needs.ts";
import { confinedPool } from "./test/support/vitest/confined-pool.ts";
import { LongestFirst } from "./test/support/vitest/longest-first.ts";

const { WEFT_TEST_FILES, WEFT_TEST_LIST } = process.env;
/** test/runner/run-files.ts lists the files that this machine can run, and run-job.ts names one. vitest's arguments choose among them. */
const FILES = (WEFT_TEST_LIST === undefined ? WEFT_TEST_FILES : readFileSync(WEFT_TEST_LIST, "utf8"))?.split(" ") ?? testFiles();
const SETUP = ["compile-cache", "environment", "undeclared", "equal-bytes"].map((name) => `test/support/vitest/${name}.ts`);
/** They create many short-lived objects. */
const FOR_SIMULATIONS = ["--min-semi-space-size=32", "--max-semi-space-size=32"];
/** These save CPU time, because V8's background threads have no idle core here. */
const V8_FLAGS = ["--single-threaded-gc", "--no-turbo-inlining", "--no-flush-bytecode"];
/** Node loads these itself. vitest would transform them for each file of host tests, and its getters would slow down simulations. */
const LOADED_BY_NODE = new RegExp(`^${RegExp.escape(withSlashes(import.meta.dirname))}/(src|wasm/shared|scripts|test/runner)/`);

const filesOf = (project: string): string[] => FILES.filter((file) => projectOf(file) === project);
const IN_PROCESS = {
  execArgv: [...FOR_SIMULATIONS, ...V8_FLAGS],
  setupFiles: [...SETUP, "test/support/vitest/setup-unit.ts"],
  testTimeout: 90_000,
  hookTimeout: 90_000,
};

const unitProject = (name: string, loopback: { hasIpv6: boolean }): TestProjectInlineConfiguration => ({
  extends: true,
  test: {
    ...IN_PROCESS,
    name,
    include: filesOf(name),
    pool: process.env[CONFINED] === "1" ? confinedPool(confinement(loopback)) : "forks",
    setupFiles: [...IN_PROCESS.setupFiles, "test/support/vitest/plain-machine.ts"],
  },
});

export default defineConfig({
  // vitest's default would replace `using` by calls of a helper.
  oxc: { target: "esnext" },
  test: {
    server: { deps: { external: [LOADED_BY_NODE] } },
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
      unitProject("unit", { hasIpv6: false }),
      unitProject("unit-ipv6", { hasIpv6: true }),
      { extends: true, test: { ...IN_PROCESS, name: "kernel", include: filesOf("kernel") } },
      {
        extends: true,
        test: {
          name: "host",
          execArgv: V8_FLAGS,
          setupFiles: [...SETUP, "test/support/vitest/setup-host.ts", "test/support/worlds/setup.ts"],
          include: filesOf("host"),
          // Each look is a command for a daemon, which takes CPU time from it. The daemon reviews its warnings every 30 s.
          expect: { poll: { timeout: 20_000, interval: 80 } },
          testTimeout: 240_000,
          hookTimeout: 240_000,
        },
      },
    ],
  },
});
