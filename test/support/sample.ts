// Shortens long lists of seeds or similar cases for the gate and a whole `npm test`. The slow suite runs each file that imports this
// module with all its cases (test/runner/jobs.ts), and so does `npm test -- FILE`. Cases that guard security aren't sampled.

const IS_SHORT = process.env.WEFT_TEST_LENGTH === "short";

/** Returns every `step`th case in the short length, and otherwise all. The result has at least one. */
export function sample<Case>(step: number, cases: readonly Case[]): readonly Case[] {
  if (!IS_SHORT) return cases;
  return cases.length < step ? cases.slice(-1) : cases.filter((_, at) => (at + 1) % step === 0);
}

/** Returns how often to run a property: a third of `runs` in the short length. */
export const sampleRuns = (runs: number): number => (IS_SHORT ? Math.ceil(runs / 3) : runs);
