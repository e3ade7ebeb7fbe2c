// The arithmetic of the benchmarks, because wrong medians and ratios would not be noticed, their list in bench/README.md, and their start.
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { judge, summary, TARGETS } from "../../../bench/report.ts";
import { QUESTIONS } from "../../../bench/run.ts";
import { ROOT } from "../../../src/base/paths.ts";

describe("summary", () => {
  it.each([
    [[3], { median: 3, min: 3, max: 3 }],
    [[9, 1, 5], { median: 5, min: 1, max: 9 }],
    [[4, 1, 3, 2], { median: 2.5, min: 1, max: 4 }],
    // Sorts by number, not by text.
    [[10, 9, 100], { median: 10, min: 9, max: 100 }],
  ])("of %j", (values, expected) => {
    expect(summary(values)).toEqual(expected);
  });
});

describe("judge", () => {
  const target = { figure: "f", question: "q", metric: "m", subject: "ours", against: "theirs", atLeast: 0.5 };
  const samples = (ours: number[], theirs: number[]) => ({ q: { ours: ours.map((m) => ({ m })), theirs: theirs.map((m) => ({ m })) } });

  it("takes ratios within rounds, so that a slow round of the machine does not count", () => {
    // The ratios are 0.5, 0.6 and 0.4. The machine was ten times slower in the second round.
    expect(judge(samples([5, 0.6, 4], [10, 1, 10]), target)).toMatchObject({ median: 0.5, min: 0.4, max: 0.6, reached: true });
  });

  it("takes the best of several, round by round, and nothing where none of them was measured", () => {
    const all = { q: { ours: [{ m: 8 }, { m: 9 }], one: [{ m: 1 }, { m: 3 }], two: [{ m: 4 }, { m: 2 }] } };
    expect(judge(all, { ...target, against: ["one", "two", "missing"] })).toMatchObject({ min: 2, max: 3 });
    expect(judge(all, { ...target, against: ["missing"] })).toBeNull();
  });

  it("says missed below the bound and above it", () => {
    expect(judge(samples([4], [10]), target)?.reached).toBe(false);
    const { atLeast: _, ...rest } = target;
    expect(judge(samples([14], [10]), { ...rest, atMost: 1.3 })?.reached).toBe(false);
    expect(judge(samples([13], [10]), { ...rest, atMost: 1.3 })?.reached).toBe(true);
  });

  it("has nothing to say about what was not measured", () => {
    expect(judge({}, target)).toBeNull();
    expect(judge(samples([1], []), target)).toBeNull();
  });

  it("knows each target's bound", () => {
    expect(TARGETS.filter((one) => (one.atLeast === undefined) === (one.atMost === undefined))).toEqual([]);
  });
});

describe("bench/README.md", () => {
  it("lists each benchmark by its name for --only", () => {
    const [, section = ""] = readFileSync(join(ROOT, "bench/README.md"), "utf8").split("## What is measured\n");
    const listed = [...section.split("\n## ")[0]!.matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name);
    expect(listed).toEqual(Object.keys(QUESTIONS));
  });
});

// Other tests fill this checkout's build/, which hides a benchmark that needs a download before it has started.
it("loads every benchmark in a checkout without build/", () => {
  const clone = mkdtempSync(join(tmpdir(), "weft-bench-"));
  onTestFinished(() => rmSync(clone, { recursive: true }));
  for (const name of ["bench", "scripts", "package.json"]) cpSync(join(ROOT, name), join(clone, name), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
  const program = 'const { QUESTIONS } = await import("./bench/run.ts"); console.log(Object.keys(QUESTIONS).join())';
  const output = execFileSync(process.execPath, ["--input-type=module", "--eval", program], { cwd: clone, encoding: "utf8" });
  expect(output.trim()).toBe(Object.keys(QUESTIONS).join());
});
