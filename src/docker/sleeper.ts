// What is special about putting Docker's containers to sleep: its health checks, and the tasks of a swarm.
import type { Obstacle } from "../controller/state/members.ts";
import type { Id, SandboxRecord, SleepWay } from "../records/records.ts";
import type { DockerApi } from "./api.ts";
import { EngineSleeper, type StateAnswer, WAKING } from "./engine-sleeper.ts";
import type { DockerHost } from "./host.ts";

export interface DockerSleeperOptions {
  readonly api: DockerApi;
  readonly host: Pick<DockerHost, "sleep">;
  readonly isDockerRunning: () => boolean;
  /** Asks Docker for the container's state, which leads to `noted`. */
  readonly learnState: (container: string) => Promise<void>;
}

export class DockerSleeper extends EngineSleeper {
  readonly #learnState: DockerSleeperOptions["learnState"];
  /** Docker calls a container unhealthy from its pause until its next check, which may be half a minute away. */
  readonly #resumed = new Set<string>();

  constructor({ api, host, isDockerRunning, learnState }: DockerSleeperOptions) {
    super({ engine: "docker", api, sleep: host.sleep, absence: () => (isDockerRunning() ? null : "Docker isn't running") });
    this.#learnState = learnState;
  }

  protected learn(container: string): Promise<void> {
    return this.#learnState(container);
  }

  /** Notes Docker's answer about a container. Returns the obstacle that it has instead of the `usual` one. */
  noted(container: string, sandbox: Id, answer: StateAnswer, usual: Obstacle | null): Obstacle | null {
    if (this.note(container, sandbox, answer)) return WAKING;
    const { Paused, Health } = answer.State ?? {};
    const isUnchecked = !Paused && Health?.Status === "unhealthy" && Health.FailingStreak === 0;
    if (!isUnchecked && !Paused) this.#resumed.delete(container);
    return isUnchecked && this.#resumed.has(container) ? null : usual;
  }

  obstacle(sandbox: SandboxRecord, way: SleepWay): string | null {
    const container = this.find(sandbox) ?? "";
    if (!this.known.has(container)) return "Docker hasn't said yet which container it is";
    if (way === "stop" && "com.docker.swarm.task.id" in sandbox.labels)
      return "its swarm would replace it when it stops: let the service pause";
    return this.removal(container, way);
  }

  override async wake(sandbox: SandboxRecord, way: SleepWay): Promise<null> {
    if (way === "pause") this.#resumed.add(this.idOf(sandbox));
    return await super.wake(sandbox, way);
  }

  override async removed(container: string): Promise<void> {
    this.#resumed.delete(container);
    await super.removed(container);
  }
}
