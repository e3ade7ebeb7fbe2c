// Puts Docker's containers to sleep and wakes them, with what `docker stop`, `start`, `pause` and `unpause` do.
import { forbidden, unavailable } from "../base/errors.ts";
import type { Obstacle } from "../controller/state/members.ts";
import type { Sleeper } from "../controller/types.ts";
import { portsAt } from "../nat/listeners.ts";
import type { Id, SandboxRecord, SleepWay } from "../records/records.ts";
import { type DockerApi, DockerRefusal } from "./api.ts";
import type { DockerHost } from "./host.ts";

/** A container may have a stop timeout of its own. */
const ACTION_MS = 120_000;
const NOT_FOUND = 404;
const WAKING: Obstacle = { state: "starting", reason: "it is waking" };

/** What is used of Docker's description of a container. */
export interface StateAnswer {
  readonly State?: {
    readonly Running?: boolean;
    readonly Paused?: boolean;
    readonly Pid?: number;
    readonly Health?: { readonly Status: string; readonly FailingStreak?: number } | null;
  };
  readonly HostConfig?: { readonly AutoRemove?: boolean };
}

export interface DockerSleeperOptions {
  readonly api: DockerApi;
  readonly host: Pick<DockerHost, "sleep">;
  readonly isDockerRunning: () => boolean;
  /** Asks Docker for the container's state, which leads to `noted`. */
  readonly learnState: (container: string) => Promise<void>;
}

interface Known {
  readonly sandbox: Id;
  readonly pid: number;
  readonly isRemovedAtEnd: boolean;
}

export class DockerSleeper implements Sleeper {
  readonly #options: DockerSleeperOptions;
  /** By Docker's ids. */
  readonly #known = new Map<string, Known>();
  /** Containers that may serve although they have a stand-in, with its id. */
  readonly #admitted = new Map<string, Id>();
  /** Docker calls a container unhealthy from its pause until its next check, which may be half a minute away. */
  readonly #resumed = new Set<string>();

  constructor(options: DockerSleeperOptions) {
    this.#options = options;
  }

  /** Notes Docker's answer about a container. Returns the obstacle that it has instead of the `usual` one. */
  noted(container: string, sandbox: Id, { State = {}, HostConfig }: StateAnswer, usual: Obstacle | null): Obstacle | null {
    if (State.Running === false) this.#known.delete(container);
    else this.#known.set(container, { sandbox, pid: State.Pid ?? 0, isRemovedAtEnd: HostConfig?.AutoRemove === true });
    const standIn = this.#standInOf(container);
    if (standIn !== undefined && this.#admitted.get(container) !== standIn.id) return WAKING;
    const isUnchecked = !State.Paused && State.Health?.Status === "unhealthy" && State.Health.FailingStreak === 0;
    if (!isUnchecked && !State.Paused) this.#resumed.delete(container);
    return isUnchecked && this.#resumed.has(container) ? null : usual;
  }

  /** Call this when a container has joined a network. If it was asleep, someone else has started it. */
  started(container: string): void {
    const standIn = this.#standInOf(container);
    if (standIn !== undefined) void this.#options.host.sleep.wake(standIn.id, { by: "docker", ports: [] });
  }

  /** Call this when Docker has removed a container. */
  async removed(container: string): Promise<void> {
    for (const some of [this.#known, this.#resumed, this.#admitted]) some.delete(container);
    const standIn = this.#standInOf(container);
    if (standIn !== undefined) await this.#options.host.sleep.removeStandIn(standIn.id);
  }

  /** Call this from time to time. Finds containers that were removed while Docker's events weren't followed. */
  async findRemoved(): Promise<void> {
    for (const standIn of this.#options.isDockerRunning() ? this.#options.host.sleep.standIns() : []) {
      const container = this.#idOf(standIn);
      const isGone = (error: Error): boolean => error instanceof DockerRefusal && error.status === NOT_FOUND;
      if (await this.#options.api.get(`/containers/${container}/json`).then(() => false, isGone)) await this.removed(container);
    }
  }

  #standInOf(container: string): SandboxRecord | undefined {
    return this.#options.host.sleep.standIns().find(({ asleep }) => asleep!.container!.id === container);
  }

  #find({ id, asleep }: SandboxRecord): string | undefined {
    return asleep?.container?.id ?? [...this.#known].find(([, { sandbox }]) => sandbox === id)?.[0];
  }

  #idOf(sandbox: SandboxRecord): string {
    const container = this.#find(sandbox);
    if (container === undefined) throw unavailable("Docker hasn't said yet which container it is");
    return container;
  }

  readonly containers: NonNullable<Sleeper["containers"]> = {
    idOf: (sandbox) => this.#idOf(sandbox),
    sandboxOf: (container) => this.#known.get(container)?.sandbox,
    isRunning: async (container) => (await this.#state(container)).Running === true,
    admit: async (standIn) => {
      this.#admitted.set(this.#idOf(standIn), standIn.id);
      await this.#asked(() => this.#options.learnState(this.#idOf(standIn)));
    },
  };

  obstacle(sandbox: SandboxRecord, way: SleepWay): string | null {
    const known = this.#known.get(this.#find(sandbox) ?? "");
    if (known === undefined) return "Docker hasn't said yet which container it is";
    if (way === "pause") return null;
    if ("com.docker.swarm.task.id" in sandbox.labels) return "its swarm would replace it when it stops: let the service pause";
    return known.isRemovedAtEnd ? "Docker would remove it when it stops: run it without --rm, or let the service pause" : null;
  }

  async ports(sandbox: SandboxRecord, protocol: "tcp" | "udp"): Promise<readonly string[]> {
    const pid = this.#known.get(this.#idOf(sandbox))?.pid ?? 0;
    return pid === 0 ? [] : await portsAt(pid, protocol);
  }

  async sleep(sandbox: SandboxRecord, way: SleepWay): Promise<void> {
    const container = this.#idOf(sandbox);
    await this.#post(container, way);
    if (way === "stop") this.#known.delete(container);
  }

  async wake(sandbox: SandboxRecord, way: SleepWay): Promise<null> {
    const container = this.#idOf(sandbox);
    if (way === "stop") await this.#post(container, "start");
    else {
      this.#resumed.add(container);
      await this.#post(container, "unpause").catch(async (error: Error) => {
        if ((await this.#state(container)).Paused) throw error;
      });
      await this.#asked(() => this.#options.learnState(container));
    }
    return null;
  }

  /** Only Docker stops and removes its containers, and one that is stopped stays so by itself. */
  async release(): Promise<void> {}

  #post(container: string, action: string): Promise<void> {
    return this.#asked(() => this.#options.api.post(`/containers/${container}/${action}`, ACTION_MS));
  }

  async #state(container: string): Promise<NonNullable<StateAnswer["State"]>> {
    return (await this.#asked(() => this.#options.api.get<StateAnswer>(`/containers/${container}/json`))).State ?? {};
  }

  /** Only Docker's own refusals are final. */
  async #asked<T>(ask: () => Promise<T>): Promise<T> {
    if (!this.#options.isDockerRunning()) throw unavailable("Docker isn't running");
    try {
      return await ask();
    } catch (error) {
      const { message } = error as Error;
      throw error instanceof DockerRefusal ? forbidden(`Docker says: ${message}`) : unavailable(`Docker doesn't answer: ${message}`);
    }
  }
}
