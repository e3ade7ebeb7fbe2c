import { unavailable, type WeftError } from "../base/errors.ts";

/** The command line is wrong. The exit code is 2; other failures end with 1. */
export class UsageError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "UsageError";
  }
}

/** The failure was already reported on stderr, and only the exit code is left. */
export class ReportedError extends Error {
  constructor() {
    super("reported");
    this.name = "ReportedError";
  }
}

/** For macOS and Windows. */
export const noHostError = (): WeftError => unavailable("the daemon only runs on Linux: name a host that has it, with -H or WEFT_HOST");
