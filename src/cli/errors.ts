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
