// Compares samples with a target. A ratio is computed for each round, where both sides ran within seconds, and the median of the ratios
// is the result. So changes of the machine's load between rounds cancel out.
import { type Summary, summary } from "./statistics.ts";
import type { Target } from "./targets.ts";

/** question -> subject -> one entry per round */
export type Samples = Record<string, Record<string, Record<string, number>[]>>;

/** question -> subject -> why it couldn't be measured */
export type Absences = Record<string, Record<string, string>>;

/** A target is not judged unless everything that it compares was measured, because the missing subject may be the best. */
export type Verdict = Target & ((Summary & { reached: boolean }) | { reached: null; reasons: string[] });

/** Returns a value for each round. */
export function valuesOf(samples: Samples, question: string, subject: string, metric: string): number[] {
  return (samples[question]?.[subject] ?? []).map((sample) => sample[metric]).filter((value) => value !== undefined);
}

/** Compares the samples with a target. Null: they have no figure for its subject. */
export function judge(samples: Samples, target: Target, absences: Absences = {}): Verdict | null {
  const valuesFor = (subject: string) => valuesOf(samples, target.question, subject, target.metric);
  const own = valuesFor(target.subject);
  if (own.length === 0) return null;
  const others = [target.against ?? []].flat();
  const missing = others.filter((other) => valuesFor(other).length < own.length);
  if (missing.length > 0) {
    const reasons = missing.map((other) => `${other} is missing: ${absences[target.question]?.[other] ?? "this run didn't measure it"}`);
    return { ...target, reached: null, reasons };
  }
  const best = target.atMost === undefined ? Math.max : Math.min;
  const bestIn = (round: number) => best(...others.map((other) => valuesFor(other)[round]!));
  const figure = summary(others.length === 0 ? own : own.map((value, round) => value / bestIn(round)));
  const reached =
    figure.median >= (target.atLeast ?? Number.NEGATIVE_INFINITY) && figure.median <= (target.atMost ?? Number.POSITIVE_INFINITY);
  return { ...target, ...figure, reached };
}
