// For tests of what must happen at once. No wait ends, so no retry or time limit can bring the result later, however long the test waits.
import { systemTimers, type Timers } from "../../../src/base/clock.ts";

export const stoppedTimers: Timers = { after: (ms, run) => (ms === 0 ? systemTimers.after(0, run) : () => {}) };
