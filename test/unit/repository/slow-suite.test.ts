// `npm run slow`: which files it chooses, how it divides them, and what it makes of their results.
import { spawnSync } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { AREAS, areasOf } from "../../runner/areas.ts";
import { allJobs, selected } from "../../runner/jobs.ts";
import { runQueue } from "../../runner/queue.ts";
import { DURATIONS, Results } from "../../runner/results.ts";
import { shards } from "../../runner/shards.ts";
import { verdict } from "../../runner/verdict.ts";
import { temporaryFolder } from "../../support/folders.ts";

const JOBS = allJobs(false);
const namesOf = (jobs: readonly { name: string }[]): string[] => jobs.map(({ name }) => name);

describe("the choice of files", () => {
  it("has an area for each file, and a file for each area", () => {
    expect(namesOf(JOBS.filter(({ file }) => areasOf(file).length === 0)), "add these to test/runner/areas.ts").toEqual([]);
    expect(new Set(JOBS.flatMap(({ file }) => areasOf(file)))).toEqual(new Set(Object.keys(AREAS)));
  });

  it("takes areas, names and paths together, each file once", () => {
    const chosen = namesOf(selected(JOBS, ["podman", "podman-sleep", "test/nightly/grafana.test.ts"]));
    expect(chosen).toEqual([
      "grafana",
      "lan-containers",
      "podman-cni",
      "podman-lists",
      "podman-restricted-ports",
      "podman-sleep",
      "podman",
    ]);
  });

  it("has files in each variant of the deep run, and no name twice", () => {
    const deep = allJobs(true);
    const variants = ["", "whole", "large", "newest", "moby", "workers-2", "workers-4"];
    expect([...new Set(deep.map(({ variant }) => variant))]).toEqual(variants);
    expect(new Set(namesOf(deep)).size).toBe(deep.length);
  });

  it("has the files of which the gate only runs a sample, and no other file of the gate", () => {
    const { stdout } = spawnSync("grep", ["-rlE", "support/sample[.]ts", "--include=*.test.ts", "test"], { cwd: ROOT, encoding: "utf8" });
    const outside = JOBS.map(({ file }) => file).filter((file) => !file.startsWith("test/nightly/"));
    expect(outside).toEqual(stdout.trim().split("\n").sort());
  });

  it("has durations only of jobs that exist", () => {
    const recorded = Object.keys(JSON.parse(readFileSync(join(ROOT, DURATIONS), "utf8")));
    expect(namesOf(allJobs(true))).toEqual(expect.arrayContaining(recorded));
  });

  it.each([
    [["dockr"], /"dockr" selects no test: .* docker, /],
    [["--shard", "9/8"], /--shard is "9\/8": .* such as 2\/8/],
    [["--jobs", "0"], /--jobs is "0"/],
    [["--format", "json"], /--format needs results, but --list runs no test/],
    [["--base", "main"], /add --changed/],
    [["--sharde"], /Unknown option '--sharde'.*--help/],
  ])("refuses %j", (argv, message) => {
    const { status, stderr } = spawnSync(process.execPath, ["test/runner/slow.ts", "--list", ...argv], { cwd: ROOT, encoding: "utf8" });
    expect([status, stderr]).toEqual([1, expect.stringMatching(message)]);
  });
});

describe("shards", () => {
  const BUILDS = [100, 1200].map((seconds) => ({ name: `build of ${seconds} s`, seconds }));
  const job = fc.record({ name: fc.string(), seconds: fc.nat(900), prerequisites: fc.subarray(BUILDS) });

  it("have each job once, in whatever order the jobs are given", async () => {
    const divided = fc.property(fc.uniqueArray(job, { selector: ({ name }) => name }), fc.integer({ min: 1, max: 9 }), (jobs, count) => {
      const parts = shards(jobs, count);
      expect(parts).toHaveLength(count);
      expect(namesOf(parts.flat()).sort()).toEqual(namesOf(jobs).sort());
      expect(shards(jobs.toReversed(), count)).toEqual(parts);
    });
    await fc.assert(divided);
  });

  it("make a long build once, and give the other jobs to the other shards", () => {
    const jobs = [..."abcdefghi"].map((name, at) => ({ name, seconds: 100, prerequisites: at < 3 ? BUILDS : [] }));
    expect(shards(jobs, 3).map((part) => namesOf(part).join(""))).toEqual(["abc", "dfh", "egi"]);
  });
});

describe("results", () => {
  const result = { name: "keys", code: "1", passed: true, tests: 3, seconds: 9, failures: [] };

  it("count only for the code that they ran on, the last one wins, and a cut line loses no other", () => {
    const path = join(temporaryFolder(), "results.jsonl");
    new Results(path).add(result);
    appendFileSync(path, '\n{"name":"ke');
    new Results(path).add({ ...result, passed: false });
    const results = new Results(path);
    expect([results.last("keys", "1")?.passed, results.last("keys", "2"), results.of("keys").length]).toEqual([false, undefined, 2]);
  });
});

describe("the verdict on vitest's report", () => {
  function failuresOf(status: string, tests: readonly string[], exitCode: number, allowSkipped = false): string[] {
    const path = join(temporaryFolder(), "report.json");
    const failureMessages = [`Error: no\nanswer\n    at ask (${ROOT}/helper.ts:3:1)\n    at ${join(ROOT, "a.test.ts")}:12:5`];
    const assertionResults = tests.map((one) => ({ status: one, fullName: "it", failureMessages }));
    const testResults = [{ name: join(ROOT, "a.test.ts"), status, message: "", assertionResults }];
    writeFileSync(path, JSON.stringify({ numPassedTests: tests.filter((one) => one === "passed").length, testResults }));
    return verdict(path, exitCode, { allowSkipped }).failures;
  }

  it("passes only a run in which tests ran and nothing else happened", () => {
    expect(failuresOf("passed", ["passed"], 0)).toEqual([]);
    expect(failuresOf("failed", ["passed", "failed"], 1)).toEqual(["a.test.ts:12: it: Error: no answer"]);
    expect(failuresOf("failed", ["skipped"], 1)).toEqual(["a.test.ts: a hook failed"]);
    expect(failuresOf("passed", ["passed", "skipped"], 0)).toEqual(["skipped: it"]);
    expect(failuresOf("passed", ["passed", "skipped"], 0, true)).toEqual([]);
    expect(failuresOf("passed", ["skipped"], 0, true)).toEqual(["no test ran"]);
    expect(failuresOf("passed", ["passed"], 1)).toEqual([expect.stringContaining("exit code 1")]);
    expect(verdict("/nonexistent", 0).failures).toEqual(["vitest left no report"]);
  });
});

it("runs as many jobs at once as it may, and nothing beside one that needs the machine", async () => {
  const running = new Set<string>();
  const seen: string[] = [];
  const jobs = [..."abcXd"].map((name) => ({ name, alone: name === "X" }));
  await runQueue(jobs, 2, async ({ name }) => {
    seen.push([...running.add(name)].join(""));
    await new Promise(setImmediate);
    running.delete(name);
  });
  expect(seen).toEqual(["a", "ab", "bc", "X", "d"]);
});
