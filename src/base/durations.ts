// Durations in Go's form: "10s", "500ms", "1m30s". A bare number means seconds, and "2d" days.
import { invalidArgument } from "./errors.ts";

const UNIT_MS: Readonly<Record<string, number>> = { "": 1000, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The longest time for a timer, which would fire immediately with a longer one. */
const DURATION_MAX_MS = 2 ** 31 - 1;

const DURATION = /^(?:\d+(?:\.\d+)?|(?:\d+(?:\.\d+)?(?:ms|s|m|h|d))+)$/;

/** Null: it isn't a duration. */
export const tryDurationMs = (text: string): number | null =>
  DURATION.test(text)
    ? [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h|d|)/g)].reduce((sum, [, digits, unit]) => sum + Number(digits) * UNIT_MS[unit!]!, 0)
    : null;

/** Throws INVALID_ARGUMENT unless a timer can wait for this long. */
export function parseDurationMs(text: string): number {
  const ms = tryDurationMs(text);
  if (ms === null) throw invalidArgument(`invalid duration "${text}": write 10s, 500ms or 1m30s`);
  if (ms > DURATION_MAX_MS) throw invalidArgument(`invalid duration "${text}": at most ${Math.floor(DURATION_MAX_MS / UNIT_MS.h!)}h`);
  return Math.ceil(ms);
}
