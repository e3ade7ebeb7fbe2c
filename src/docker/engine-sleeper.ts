// Puts containers to sleep and wakes them, with what `docker stop`, `start`, `pause` and `unpause` do. podman has the same API. Each engine
// has a subclass, which finds out what is known about its containers.
import { forbidden, unavailable } from "../base/errors.ts";
import type { CnmController } from "../controller/controller.ts";
import type { Obstacle } from "../controller/state/members.ts";
import type { Sleeper } from "../controller/types.ts";
import { portsAt } from "../nat/listeners.ts";
import type { Id, SandboxRecord, SleepWay } from "../records/records.ts";
import { type DockerApi, DockerRefusal } from "./api.ts";

/** A container may have a stop timeout of its own. */
const ACTION_MS = 120_000;
export const WAKING: Obstacle = { state: "starting", reason: "it is waking" };

export const isUnknown = (error: unknown): boolean => error instanceof DockerRefusal && error.status === 404;

/** What is used of the engine's description of a container. */
export interface StateAnswer {
  readonly State?: {
    readonly Status?: string;
    readonly Running?: boolean;
    readonly Paused?: boolean;
    readonly Pid?: number;
    readonly Health?: { readonly Status: string; readonly FailingStreak?: number } | null;
  };
  readonly HostConfig?: { readonly AutoRemove?: boolean };
}

export interface EngineSleeperOptions {
  readonly engine: "docker" | "podman";
  readonly api: DockerApi;
  readonly sleep: CnmController["sleep"];
  /** Why the API can't be asked; null: it can. */
  readonly absence: () => string | null;
}

interface Known {
  readonly sandbox: Id;
  readonly pid: number;
  readonly isRemovedAtEnd: boolean;
}

export abstract class EngineSleeper implements Sleeper {
  readonly #options: EngineSleeperOptions;
  /** Running containers, by the engine's ids. */
  protected readonly known = new Map<string, Known>();
  /** Containers that may serve although they have a stand-in, with its id. */
  readonly #admitted = new Map<string, Id>();
  readonly containers: NonNullable<Sleeper["containers"]>;

  constructor(options: EngineSleeperOptions) {
    this.#options = options;
    this.containers = {
      engine: options.engine,
      idOf: (sandbox) => this.idOf(sandbox),
      sandboxOf: (container) => this.known.get(container)?.sandbox,
      pidOf: (sandbox) => this.known.get(this.find(sandbox) ?? "")?.pid || undefined,
      isRunning: async (container) => (await this.#state(container)).Running === true,
      admit: async (standIn) => {
        this.#admitted.set(this.idOf(standIn), standIn.id);
        await this.asked(() => this.learn(this.idOf(standIn)));
      },
    };
  }

  abstract obstacle(sandbox: SandboxRecord, way: SleepWay): string | null;

  /** Asks the engine for the container's state, and passes it to `note`. */
  protected abstract learn(container: string): Promise<void>;

  /** Reports whether the container is waking, so that it must not serve yet. */
  protected note(container: string, sandbox: Id, { State = {}, HostConfig }: StateAnswer): boolean {
    if (State.Running === false && !State.Paused) this.known.delete(container);
    else this.known.set(container, { sandbox, pid: State.Pid ?? 0, isRemovedAtEnd: HostConfig?.AutoRemove === true });
    const standIn = this.standInOf(container);
    return standIn !== undefined && this.#admitted.get(container) !== standIn.id;
  }

  /** Call this when a container has joined a network. If it was asleep, someone else has started it. */
  started(container: string): void {
    const standIn = this.standInOf(container);
    if (standIn !== undefined) void this.#options.sleep.wake(standIn.id, { by: this.#options.engine, ports: [] });
  }

  /** Call this when the engine has removed a container. */
  async removed(container: string): Promise<void> {
    for (const some of [this.known, this.#admitted]) some.delete(container);
    const standIn = this.standInOf(container);
    if (standIn !== undefined) await this.#options.sleep.removeStandIn(standIn.id);
  }

  /** Call this from time to time. Finds sleeping containers that were removed while the engine's events weren't followed. */
  async findRemoved(): Promise<void> {
    const { api, absence } = this.#options;
    const sleeping = this.#standIns().map((standIn) => this.idOf(standIn));
    if (sleeping.length === 0 || absence() !== null) return;
    const listed = new Set((await api.get<{ Id: string }[]>("/containers/json?all=true")).map(({ Id }) => Id));
    for (const container of sleeping) if (!listed.has(container)) await this.removed(container);
  }

  #standIns(): SandboxRecord[] {
    return this.#options.sleep.standIns().filter(({ asleep }) => asleep!.container!.engine === this.#options.engine);
  }

  protected standInOf(container: string): SandboxRecord | undefined {
    return this.#standIns().find(({ asleep }) => asleep!.container!.id === container);
  }

  protected find({ id, asleep, container }: SandboxRecord): string | undefined {
    return (asleep?.container ?? container)?.id ?? [...this.known].find(([, { sandbox }]) => sandbox === id)?.[0];
  }

  protected idOf(sandbox: SandboxRecord): string {
    const container = this.find(sandbox);
    if (container === undefined) throw unavailable(`${this.#options.api.name} hasn't said yet which container it is`);
    return container;
  }

  /** The obstacle that all engines have. */
  protected removal(container: string, way: SleepWay): string | null {
    if (way === "pause" || !this.known.get(container)?.isRemovedAtEnd) return null;
    return `${this.#options.api.name} would remove it when it stops: run it without --rm, or let the service pause`;
  }

  async ports(sandbox: SandboxRecord, protocol: "tcp" | "udp"): Promise<readonly string[]> {
    const pid = this.known.get(this.idOf(sandbox))?.pid ?? 0;
    return pid === 0 ? [] : await portsAt(pid, protocol);
  }

  async sleep(sandbox: SandboxRecord, way: SleepWay): Promise<void> {
    const container = this.idOf(sandbox);
    await this.#post(container, way);
    if (way === "stop") this.known.delete(container);
  }

  async wake(sandbox: SandboxRecord, way: SleepWay): Promise<null> {
    const container = this.idOf(sandbox);
    await this.#post(container, way === "stop" ? "start" : "unpause").catch(async (error: Error) => {
      const { Status, Running, Paused } = await this.#state(container);
      // podman refuses to start a container that it is still stopping.
      if (Status === "stopping") throw unavailable("it is still stopping");
      if (way === "stop" ? !Running : Paused) throw error;
    });
    await this.asked(() => this.learn(container));
    return null;
  }

  /** Only the engine stops and removes its containers, and one that is stopped stays so by itself. */
  async release(): Promise<void> {}

  #post(container: string, action: string): Promise<void> {
    return this.asked(() => this.#options.api.post(`/containers/${container}/${action}`, ACTION_MS));
  }

  async #state(container: string): Promise<NonNullable<StateAnswer["State"]>> {
    return (await this.asked(() => this.#options.api.get<StateAnswer>(`/containers/${container}/json`))).State ?? {};
  }

  /** Only the engine's own refusals are final. */
  protected async asked<T>(ask: () => Promise<T>): Promise<T> {
    const { api, absence } = this.#options;
    const reason = absence();
    if (reason !== null) throw unavailable(reason);
    try {
      return await ask();
    } catch (error) {
      const { message } = error as Error;
      throw error instanceof DockerRefusal
        ? forbidden(`${api.name} says: ${message}`)
        : unavailable(`${api.name} doesn't answer: ${message}`);
    }
  }
}
