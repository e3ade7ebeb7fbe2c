// Compares samples with a target. A ratio is computed for each round, where both sides ran within seconds, and the median of the ratios
// is the result. So changes of the machine's load between rounds cancel out.
import { type Summary, summary } from "./statistics.ts";
import type { Target } from "./targets.ts";

/** question -> subject -> one entry per round */
export type Samples = Record<string, Record<string, Record<string, number>[]>>;

export type Verdict = Target & Summary & { reached: boolean };

/** Returns a value for each round. */
export function valuesOf(samples: Samples, question: string, subject: string, metric: string): number[] {
  return (samples[question]?.[subject] ?? []).map((sample) => sample[metric]).filter((value) => value !== undefined);
}

/** Returns the highest value of several subjects for each round. */
function bestOf(all: number[][]) {
  const rounds = Math.max(...all.map((values) => values.length));
  return Array.from({ length: rounds }, (_, i) => Math.max(...all.map((values) => values[i] ?? 0)));
}

/** Compares the samples with a target. Null: they have no figure for it. */
export function judge(samples: Samples, target: Target): Verdict | null {
  const own = valuesOf(samples, target.question, target.subject, target.metric);
  const other = target.against
    ? bestOf([target.against].flat().map((one) => valuesOf(samples, target.question, one, target.metric)))
    : null;
  const rounds = other ? own.slice(0, other.length).map((value, i) => value / (other[i] ?? Number.NaN)) : own;
  if (rounds.length === 0) return null;
  const figure = summary(rounds);
  const reached =
    figure.median >= (target.atLeast ?? Number.NEGATIVE_INFINITY) && figure.median <= (target.atMost ?? Number.POSITIVE_INFINITY);
  return { ...target, ...figure, reached };
}
