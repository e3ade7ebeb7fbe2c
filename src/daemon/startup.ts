// What the steps of the daemon's start have in common. bring-up.ts runs them.
import type { Logger } from "../base/log.ts";
import type { Config } from "../config/load.ts";
import type { DatapathLog } from "../datapath/datapath-api.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { InheritedSockets } from "./systemd.ts";
import type { Teardown } from "./teardown.ts";

/** What every step needs. */
export interface Startup {
  readonly config: Config;
  readonly log: Logger;
  readonly teardown: Teardown;
  /** Whether the daemon replaces a running one. */
  readonly replace: boolean;
  /** The pid of a daemon that systemd has left running for this one to replace (handover.ts), or null. */
  readonly predecessor: number | null;
  /** Whether Weft's own unit has started it. Nobody may be watching then, so it does all it can to keep serving. */
  readonly isService: boolean;
  readonly inherited: InheritedSockets;
  /** What is wrong with the daemon's settings, or with its last restart. */
  readonly warnings: () => readonly Diagnostic[];
  /** Reports whether a signal has arrived. */
  readonly stopping: () => boolean;
}

/** What the steps need that a portable daemon shares. */
export interface Common extends Pick<Startup, "config" | "log" | "teardown"> {
  /** Whether its state ends with its process, and so is written to no file. Absent: it doesn't. */
  readonly isShortLived?: boolean;
}

export const logTo =
  (log: Logger): DatapathLog =>
  (level, message, fields) =>
    log[level](fields ?? {}, message);

/** What isn't needed to forward packets is loaded while the main thread would only wait. */
export const lateModules = () => Promise.all([import("./serve.ts"), import("./doors.ts")]);
