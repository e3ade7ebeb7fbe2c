// Prints the medians and ranges of the samples, and how they compare with the targets.
import { bold, cyan, dim, green, red } from "../scripts/steps.mjs";
import { type Summary, summary } from "./statistics.ts";
import { RATIOS, TARGETS } from "./targets.ts";
import { judge, type Samples, type Verdict, valuesOf } from "./verdicts.ts";

const range = (s: Summary, digits: number) => `${s.median.toFixed(digits)} ${dim(`[${s.min.toFixed(digits)}-${s.max.toFixed(digits)}]`)}`;

/** @param titles of subjects */
export function print(
  samples: Samples,
  questions: Record<string, { metrics: Record<string, { title: string; unit: string; digits: number }> }>,
  titles: Record<string, string>,
): Verdict[] {
  for (const [question, bySubject] of Object.entries(samples)) {
    for (const [metric, { title, unit, digits }] of Object.entries(questions[question]?.metrics ?? {})) {
      const rows = Object.keys(bySubject).map((subject) => ({ subject, values: valuesOf(samples, question, subject, metric) }));
      const measured = rows.filter((row) => row.values.length > 0);
      if (measured.length > 0) console.log(`\n${bold(title)}, ${unit}: median [min-max]`);
      for (const { subject, values } of measured)
        console.log(`  ${(titles[subject] ?? subject).padEnd(30)} ${range(summary(values), digits)}`);
    }
  }
  const verdicts = TARGETS.map((target) => judge(samples, target)).filter((verdict) => verdict !== null);
  if (verdicts.length > 0) console.log(`\n${bold("Against the targets")}: median of the rounds' figures [min-max]`);
  for (const verdict of verdicts) {
    const bound = verdict.atLeast === undefined ? `<= ${verdict.atMost}` : `>= ${verdict.atLeast}`;
    const word = verdict.reached ? green("reached") : red("missed");
    console.log(`  ${verdict.figure.padEnd(50)} ${cyan(bound.padEnd(7))} ${word.padEnd(8)} ${range(verdict, 2)}`);
  }
  const ratios = RATIOS.map((one) => judge(samples, one)).filter((one) => one !== null);
  if (ratios.length > 0) console.log(`\n${bold("Ratios without a target")}: median of the rounds' figures [min-max]`);
  for (const ratio of ratios) console.log(`  ${ratio.figure.padEnd(50)} ${" ".repeat(16)} ${range(ratio, 2)}`);
  return verdicts;
}
