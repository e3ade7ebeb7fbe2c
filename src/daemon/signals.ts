// How the daemon reacts to signals and bugs. The first SIGTERM or SIGINT stops it regularly; a second one and any bug end it immediately.
// SIGHUP, SIGUSR1 and SIGUSR2 have no effect.
import { constants } from "node:os";
import type { Logger } from "../base/log.ts";
import { HINT_SIGNALS, STOP_SIGNALS } from "../system/signals.ts";

const SIGNALLED = 128;

/** Waits for the first signal that stops it. Later ones end the process. */
export function firstSignal(log: Logger): { readonly came: Promise<NodeJS.Signals>; readonly seen: () => boolean } {
  let seen = false;
  const came = new Promise<NodeJS.Signals>((done) => {
    for (const signal of STOP_SIGNALS) {
      process.on(signal, () => {
        if (seen) {
          log.warn({ signal }, "second signal: ending immediately");
          process.exit(SIGNALLED + constants.signals[signal]);
        }
        seen = true;
        done(signal);
      });
    }
  });
  return { came, seen: () => seen };
}

/** Ignores the signals that are hints. The listener also keeps SIGUSR1 from opening Node's debugger. */
export function surviveHints(log: Logger): void {
  for (const signal of HINT_SIGNALS) {
    process.on(signal, () =>
      log.info({ signal }, "nothing to reopen or reload: the log goes to stderr, and settings are only read at the start"),
    );
  }
}

/** Ends the process after a bug, because its state may be wrong. Everything it needs is in the store, or persists in the kernel. */
export function dieOnBugs(log: Logger): void {
  for (const event of ["uncaughtException", "unhandledRejection"] as const) {
    process.on(event, (error: unknown) => {
      log.fatal({ err: error }, event);
      process.exit(1);
    });
  }
}
