// Follows the daemon's urgent diagnostics for the map. They have no stream, so this asks for the status every few seconds.
import type { Diagnostic__Output } from "../../api/generated/weft/v1/Diagnostic.ts";
import type { MapProblem } from "../../map/line.ts";

const REFRESH_MS = 5000;
/** The manager calls each host. */
const CLUSTER_REFRESH_MS = 15_000;

interface Status {
  readonly diagnostics: readonly Diagnostic__Output[];
  readonly clusterDiagnostics: readonly Diagnostic__Output[];
  readonly clusterHosts: number;
}

const isError = ({ severity }: Diagnostic__Output): boolean => severity === "error";
const keyOf = ({ code, subject }: Diagnostic__Output): string => `${code} ${subject}`;

export class Problems {
  readonly #ask: () => Promise<Status>;
  readonly #refreshMs: number;
  #askedMs = Number.NEGATIVE_INFINITY;
  #isAsking = false;
  #failure: Error | undefined;
  /** Those of the last answer. Undefined: there was none. */
  #keys: ReadonlySet<string> | undefined;
  #shown: readonly MapProblem[] = [];

  constructor(ask: () => Promise<Status>, isCluster: boolean) {
    this.#ask = ask;
    this.#refreshMs = isCluster ? CLUSTER_REFRESH_MS : REFRESH_MS;
  }

  /** Returns the latest problems, errors first. Only the first call waits for the daemon, so a slow host doesn't hold up the readings. */
  async current(nowMs: number): Promise<readonly MapProblem[]> {
    if (!this.#isAsking && Math.abs(nowMs - this.#askedMs) >= this.#refreshMs) {
      this.#askedMs = nowMs;
      const reading = this.#read();
      if (this.#keys === undefined) await reading;
    }
    if (this.#failure !== undefined) throw this.#failure;
    return this.#shown;
  }

  async #read(): Promise<void> {
    this.#isAsking = true;
    try {
      const { diagnostics, clusterDiagnostics, clusterHosts } = await this.#ask();
      const urgent = (clusterHosts > 0 ? clusterDiagnostics : diagnostics).filter((one) => one.urgent);
      // Containers have warnings for a moment while they start, so a new one must be in two answers.
      const warnings = urgent.filter((one) => !isError(one) && (this.#keys?.has(keyOf(one)) ?? true));
      this.#keys = new Set(urgent.map(keyOf));
      this.#shown = [...urgent.filter(isError), ...warnings].map(({ code, subject, text, remedy, hosts }) => ({
        code,
        subject,
        text,
        remedy,
        hosts,
      }));
    } catch (error) {
      this.#failure = error as Error;
    }
    this.#isAsking = false;
  }
}
