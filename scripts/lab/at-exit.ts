// Cleans up when this process exits, also because of a signal. Steps are synchronous, because nothing else runs at exit.
import { constants } from "node:os";

const steps = new Set<() => void>();
let isHooked = false;

/** Returns the exit code that a shell reports for a process that this signal ended. */
export const exitCodeOf = (signal: NodeJS.Signals): number => 128 + constants.signals[signal];

/** Runs the steps now, in the order of their registration, and forgets them. */
export function runExitSteps(): void {
  for (const step of [...steps]) {
    steps.delete(step);
    step();
  }
}

/** Runs `step` at exit, unless the returned function is called first. */
export function atExit(step: () => void): () => void {
  if (!isHooked) {
    isHooked = true;
    process.on("exit", runExitSteps);
    // A signal's default action would skip the event "exit". The listener stays, so that a second Ctrl-C doesn't cut the steps short.
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => process.exit(exitCodeOf(signal)));
  }
  steps.add(step);
  return () => void steps.delete(step);
}
