// Prints the medians and ranges of the samples, and how they compare with the targets.
import { bold, cyan, dim, green, red } from "../scripts/steps.mjs";
import { type Summary, summary } from "./statistics.ts";
import { RATIOS, TARGETS } from "./targets.ts";
import { type Absences, judge, type Samples, type Verdict, valuesOf } from "./verdicts.ts";

const FIGURE_COLUMNS = 56;

const range = (s: Summary, digits: number) => `${s.median.toFixed(digits)} ${dim(`[${s.min.toFixed(digits)}-${s.max.toFixed(digits)}]`)}`;

/** @param titles of subjects */
export function print(
  samples: Samples,
  questions: Record<string, { subjects: string[]; metrics: Record<string, { title: string; unit: string; digits: number }> }>,
  titles: Record<string, string>,
  absences: Absences,
): Verdict[] {
  for (const [question, { subjects, metrics }] of Object.entries(questions)) {
    for (const [metric, { title, unit, digits }] of Object.entries(metrics)) {
      const rows = subjects.map((subject) => ({ subject, values: valuesOf(samples, question, subject, metric) }));
      const measured = rows.filter((row) => row.values.length > 0);
      if (measured.length > 0) console.log(`\n${bold(title)}, ${unit}: median [min-max]`);
      for (const { subject, values } of measured)
        console.log(`  ${(titles[subject] ?? subject).padEnd(36)} ${range(summary(values), digits)}`);
    }
  }
  const verdicts = TARGETS.map((target) => judge(samples, target, absences)).filter((verdict) => verdict !== null);
  if (verdicts.length > 0) console.log(`\n${bold("Against the targets")}: median of the rounds' figures [min-max]`);
  for (const verdict of verdicts) {
    const bound = verdict.atLeast === undefined ? `<= ${verdict.atMost}` : `>= ${verdict.atLeast}`;
    const start = `  ${verdict.figure.padEnd(FIGURE_COLUMNS)} ${cyan(bound.padEnd(7))}`;
    if (verdict.reached === null) console.log([`${start} ${red("not judged")}`, ...verdict.reasons].join("\n    "));
    else console.log(`${start} ${(verdict.reached ? green("reached") : red("missed")).padEnd(8)} ${range(verdict, 2)}`);
  }
  const ratios = RATIOS.map((one) => judge(samples, one)).filter((one) => one !== null && one.reached !== null);
  if (ratios.length > 0) console.log(`\n${bold("Ratios without a target")}: median of the rounds' figures [min-max]`);
  for (const ratio of ratios) console.log(`  ${ratio.figure.padEnd(FIGURE_COLUMNS)} ${" ".repeat(16)} ${range(ratio, 2)}`);
  return verdicts;
}
