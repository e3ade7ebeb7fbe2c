// Which signals stop a daemon, and which it ignores.
import { IS_WINDOWS } from "./name.ts";

/** On Windows, these are Ctrl-C, Ctrl-Break, and closing the console, after which the process has some seconds left. */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = IS_WINDOWS ? ["SIGINT", "SIGBREAK", "SIGHUP"] : ["SIGTERM", "SIGINT"];

/** They ask other programs to reopen their log or reload their settings, and shells send SIGHUP to their jobs at logout. */
export const HINT_SIGNALS: readonly NodeJS.Signals[] = IS_WINDOWS ? [] : ["SIGHUP", "SIGUSR1", "SIGUSR2"];
