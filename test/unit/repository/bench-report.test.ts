// The arithmetic of the benchmarks, because wrong medians and ratios would not be noticed, their list in bench/README.md, and their start.
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempDisposableSync, readFileSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { p99, summary } from "../../../bench/statistics.ts";
import type { Target } from "../../../bench/targets.ts";
import { judge } from "../../../bench/verdicts.ts";
import { ROOT } from "../../../src/base/paths.ts";

const LIST = `const { QUESTIONS } = await import("./bench/run.ts");
  const { TARGETS } = await import("./bench/targets.ts");
  console.log(JSON.stringify({ names: Object.keys(QUESTIONS), targets: TARGETS }));`;

let loaded: { names: string[]; targets: Target[] };

// Another process loads the benchmarks, or this file would need all that their helpers need. It loads a copy, because other tests fill this
// checkout's build/, which hides a benchmark that needs a download before it has started.
beforeAll(() => {
  using clone = mkdtempDisposableSync(join(tmpdir(), "weft-bench-"));
  for (const name of ["bench", "scripts", "src", "wasm/shared", "test/support", "package.json"])
    cpSync(join(ROOT, name), join(clone.path, name), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(clone.path, "node_modules"));
  loaded = JSON.parse(execFileSync(process.execPath, ["--input-type=module", "--eval", LIST], { cwd: clone.path, encoding: "utf8" }));
});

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

it.each([
  [1, 1],
  [100, 99],
  [200, 198],
  [201, 199],
])("takes the 99th percentile of 1 to %i by its nearest rank", (count, expected) => {
  expect(p99(Array.from({ length: count }, (_, n) => count - n))).toBe(expected);
});

describe("judge", () => {
  const target = { figure: "f", question: "q", metric: "m", subject: "ours", against: "theirs", atLeast: 0.5 };
  const samples = (ours: number[], theirs: number[]) => ({ q: { ours: ours.map((m) => ({ m })), theirs: theirs.map((m) => ({ m })) } });

  it("takes ratios within rounds, so that a slow round of the machine does not count", () => {
    // The ratios are 0.5, 0.6 and 0.4. The machine was ten times slower in the second round.
    expect(judge(samples([5, 0.6, 4], [10, 1, 10]), target)).toMatchObject({ median: 0.5, min: 0.4, max: 0.6, reached: true });
  });

  const rivals = { q: { ours: [{ m: 8 }, { m: 9 }], one: [{ m: 1 }, { m: 3 }], two: [{ m: 4 }, { m: 2 }], brief: [{ m: 1 }] } };

  it("takes the highest of several, round by round", () => {
    expect(judge(rivals, { ...target, against: ["one", "two"] })).toMatchObject({ min: 2, max: 3, reached: true });
  });

  it("takes the lowest of several where less is better", () => {
    const { atLeast: _, ...rest } = target;
    expect(judge(rivals, { ...rest, against: ["one", "two"], atMost: 3 })).toMatchObject({ min: 4.5, max: 8, reached: false });
  });

  it("doesn't judge against the remaining subjects if one couldn't be measured, and says why", () => {
    const verdict = judge(rivals, { ...target, against: ["one", "weak"] }, { q: { weak: "it has no TSO" } });
    expect(verdict).toMatchObject({ reached: null, reasons: ["weak is missing: it has no TSO"] });
    expect(verdict).not.toHaveProperty("median");
  });

  it.each([["unselected"], ["brief"]])("doesn't judge against the subject %s, which lacks a round", (against) => {
    expect(judge(rivals, { ...target, against })).toMatchObject({ reached: null, reasons: [expect.stringContaining(against)] });
  });

  it("says missed below the bound and above it", () => {
    expect(judge(samples([4], [10]), target)?.reached).toBe(false);
    const { atLeast: _, ...rest } = target;
    expect(judge(samples([14], [10]), { ...rest, atMost: 1.3 })?.reached).toBe(false);
    expect(judge(samples([13], [10]), { ...rest, atMost: 1.3 })?.reached).toBe(true);
  });

  it("has nothing to say about what was not measured", () => {
    expect(judge({}, target)).toBeNull();
    expect(judge(samples([], [1]), target)).toBeNull();
  });

  it.each(["veth", "plain NIC"])("holds an encrypted overlay on a %s against both other tunnels, in every column", (link) => {
    const against = [`${link}: nebula`, `${link}: Tailscale's wireguard-go`];
    expect(loaded.targets.filter(({ subject }) => subject === `${link}: Weft`)).toMatchObject([
      { metric: "gbps1", against, atLeast: 3 },
      { metric: "machineSecondsPerGb", against, atMost: 1 },
      { metric: "overloadKpps", against, atLeast: 1.5 },
      { metric: "p50Us", against, atMost: 1 },
    ]);
  });

  it("knows each target's bound", () => {
    expect(loaded.targets.filter((one) => (one.atLeast === undefined) === (one.atMost === undefined))).toEqual([]);
  });
});

describe("bench/README.md", () => {
  it("lists each benchmark by its name for --only", () => {
    const [, section = ""] = readFileSync(join(ROOT, "bench/README.md"), "utf8").split("## What is measured\n");
    const listed = [...section.split("\n## ")[0]!.matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name);
    expect(listed).toEqual(loaded.names);
  });
});

it("loads every benchmark in a checkout without build/", () => {
  expect(loaded.names).toEqual(expect.arrayContaining([...new Set(loaded.targets.map(({ question }) => question))]));
  expect(loaded.names).toContain("tcp");
});
