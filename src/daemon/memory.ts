// The daemon's memory: warns of a limit that is too low, and returns free memory to the kernel.
//
// Under such a limit, the kernel evicts Node's code instead of killing the daemon, which then only seems to hang. So the warning is logged
// before anything large is loaded.
import type { Logger } from "../base/log.ts";
import { type Repeated, repeat } from "../base/repeat.ts";
import { native } from "../ports/native.ts";

/** Enough for a start after a crash, while the kernel still holds the tables of the daemon before. docs/operations.md names it. */
const MINIMUM_MB = 160;
const TRIM_MS = 30_000;

/** Reads the limit each time, because it can be changed while the daemon runs. Without one, Node returns nothing, 0 or a huge number. */
export function memoryWarnings(): string[] {
  const limitMb = Math.floor((process.constrainedMemory() || Number.POSITIVE_INFINITY) / 2 ** 20);
  if (limitMb >= MINIMUM_MB) return [];
  return [
    `the daemon's memory is limited to ${limitMb} MB, but it needs ${MINIMUM_MB} MB, or it may stall or be killed when it starts: raise MemoryMax= and MemoryHigh= of its service, or the limit of its container`,
  ];
}

/** Logs the warnings, and returns free memory periodically. */
export function watchMemory(log: Logger): Repeated {
  for (const warning of memoryWarnings()) log.warn(warning);
  return repeat(
    async () => native().trimMemory(),
    TRIM_MS,
    (error) => log.warn({ err: error }, "cannot return free memory"),
  );
}
