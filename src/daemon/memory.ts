// The daemon's memory: warns of a limit that is too low, and returns free memory to the kernel.
//
// Under such a limit, the kernel evicts Node's code instead of killing the daemon, which then only seems to hang. So the warning is logged
// before anything large is loaded.
import { type Job, job } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import { render } from "../base/phrase.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { native } from "../ports/native.ts";

/** Enough for a start after a crash, while the kernel still holds the tables of the daemon before. docs/host.md names it. */
const MINIMUM_MB = 160;
const TRIM_MS = 30_000;

/** Reads the limit each time, because it can be changed while the daemon runs. Without one, Node returns nothing, 0 or a huge number. */
export function memoryWarnings(): Diagnostic[] {
  const limitMb = Math.floor((process.constrainedMemory() || Number.POSITIVE_INFINITY) / 2 ** 20);
  if (limitMb >= MINIMUM_MB) return [];
  return [
    diagnostic(
      "memory-limit-low",
    )`the daemon's memory is limited to ${limitMb} MB, but it needs ${MINIMUM_MB} MB, or it may stall or be killed when it starts: ${remedy`raise MemoryMax= and MemoryHigh= of its service, or the limit of its container`}`,
  ];
}

/** Logs the warnings, and returns free memory periodically. */
export function watchMemory(log: Logger): Job {
  for (const { phrase } of memoryWarnings()) log.warn(render(phrase));
  return job("memory-trim", () => native().trimMemory(), { everyMs: TRIM_MS });
}
