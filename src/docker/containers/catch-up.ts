// Repairs what Docker couldn't do while Weft was down, as soon as both run: it removes the containers, networks and endpoints that have
// ended, and then starts the containers that should run.
//
// Docker repeats a request for up to 30 s, so its start of a container may only fail when Weft is already back. It reports that with no
// event. There are therefore several rounds, after pauses that double.
import { systemTimers } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { NetworkAnswer } from "../mirror/answers.ts";
import type { DockerDriver } from "../plugin/driver.ts";
import type { DockerNetwork } from "../records.ts";
import { FailedStarts, type FailedStartsOptions } from "./failed-starts.ts";
import { removeStaleEndpoints } from "./stale-endpoints.ts";

const PAUSE_FIRST_MS = 1000;
const PAUSE_LAST_MS = 32_000;

export interface CatchUpOptions extends FailedStartsOptions {
  readonly network: Pick<DockerDriver, "removeEnded" | "deleteNetwork">;
}

export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly starts: FailedStarts;
  readonly #rounds: Job;
  /** The networks of the last daemon, until the first round. Docker may be about to store a newer one that it doesn't list. */
  #inherited: ReadonlyMap<string, DockerNetwork>;
  #cancel = (): void => {};
  /** Whether the last round has failed. */
  #isBehind = false;
  #isOver = false;

  constructor(options: CatchUpOptions) {
    this.#options = options;
    this.starts = new FailedStarts(options);
    this.#inherited = new Map(options.records.networks);
    const failed = ({ message: reason }: Error): void => {
      if (!this.#isBehind && !this.#isOver) options.log.warn({ reason }, "cannot check what Docker did while Weft was down: retrying");
      this.#isBehind = true;
    };
    this.#rounds = job("docker-catch-up", () => this.#round(), { pauseMs: 0, failed });
  }

  /** Call this when Docker's API has begun to answer, or Weft has refused a request because it or its manager was down. */
  begin(pauseMs = PAUSE_FIRST_MS): void {
    this.#cancel();
    this.#rounds.cause();
    if (pauseMs <= PAUSE_LAST_MS && !this.#isOver) this.#cancel = systemTimers.after(pauseMs, () => this.begin(2 * pauseMs));
  }

  /** Call this from time to time. */
  retry(): void {
    if (this.#isBehind) this.#rounds.cause();
  }

  /** Call this often. It costs nothing unless a manager has returned. */
  followManager(): void {
    if (this.starts.isDue && !this.#isBehind) this.#rounds.cause();
  }

  async end(): Promise<void> {
    this.#isOver = true;
    this.#cancel();
    await this.#rounds.end();
  }

  async #round(): Promise<void> {
    const { api, records, network, driver, isDockerRunning } = this.#options;
    if (!isDockerRunning()) return;
    await network.removeEnded();
    const listed = await api.get<NetworkAnswer[]>("/networks");
    for (const [NetworkID, record] of this.#inherited) {
      if (records.network(NetworkID) === record && !listed.some(({ Id }) => Id === NetworkID)) await network.deleteNetwork({ NetworkID });
    }
    this.#inherited = new Map();
    const own = listed.filter(({ Id }) => records.network(Id) !== undefined);
    const needing = listed.filter((one) => own.includes(one) || one.IPAM?.Driver === driver);
    if (needing.length === 0) await this.starts.forgetSettled();
    else {
      await removeStaleEndpoints(
        this.#options,
        own.map(({ Id }) => Id),
      );
      await this.starts.review(new Map(needing.map(({ Id, Name }) => [Id, Name])));
    }
    this.#isBehind = false;
  }
}
