// Listens to the daemon's jobs (src/base/jobs.ts), for the log, the metrics and the diagnostic `job-failing`.
import { WeftError } from "../base/errors.ts";
import { type JobReport, jobOwner, jobReports } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import type { JobFigures } from "../base/metrics.ts";
import { type Diagnostic, diagnostic } from "./diagnostic.ts";

/** One failure may be a race with another program. */
const FAILURES_MIN = 3;

export class JobWatch {
  readonly figures = new Map<string, JobFigures>();
  readonly #failing = new Map<string, { readonly count: number; readonly error: Error }>();
  readonly #log: Pick<Logger, "warn" | "error">;
  readonly #listener: (message: unknown) => void;
  /** Called when a job begins or stops to keep failing. */
  changed = (): void => {};

  /** Failures don't count once `isOver`, because subsystems then end beneath their jobs. */
  constructor(log: Pick<Logger, "warn" | "error">, isOver: () => boolean) {
    this.#log = log;
    const own = jobOwner.getStore();
    this.#listener = (message) => {
      const report = message as JobReport;
      if (!isOver() && (report.owner ?? own) === own) this.#heard(report);
    };
    jobReports.subscribe(this.#listener);
  }

  /** Stops listening. */
  end(): void {
    jobReports.unsubscribe(this.#listener);
  }

  #heard({ name, ms, error }: JobReport): void {
    const before = this.#failing.get(name);
    if (ms !== undefined) {
      const { runs, seconds, failures } = this.figures.get(name) ?? { runs: 0, seconds: 0, failures: 0 };
      this.figures.set(name, { runs: runs + 1, seconds: seconds + ms / 1000, failures: failures + Number(error !== undefined) });
    }
    const count = error === undefined ? 0 : (before?.count ?? 0) + 1;
    if (error === undefined) this.#failing.delete(name);
    else this.#failing.set(name, { count, error });
    if (count === 1) this.#log[error instanceof WeftError ? "warn" : "error"]({ err: error, job: name }, "a background job failed");
    if (count >= FAILURES_MIN !== (before?.count ?? 0) >= FAILURES_MIN) this.changed();
  }

  warnings(): Diagnostic[] {
    return [...this.#failing].flatMap(([name, { count, error }]) =>
      count < FAILURES_MIN
        ? []
        : diagnostic("job-failing", name)`the background job ${name} keeps failing, and Weft keeps trying: ${error}`,
    );
  }
}
