// Exponential backoff. It has no clock, state or jitter: callers bring their own, so seeded simulations can repeat their waits.

/** Returns the wait that follows `waitMs` after this many further failures. Each doubles it, up to `longestMs`. */
export const backOff = (waitMs: number, longestMs: number, failures = 1): number => Math.min(waitMs * 2 ** failures, longestMs);
