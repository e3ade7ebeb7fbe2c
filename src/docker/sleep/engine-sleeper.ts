// Puts containers to sleep and wakes them, with what `docker stop`, `start`, `pause` and `unpause` do. podman has the same API. Each engine
// has a subclass, which finds out what is known about its containers.
import { forbidden, unavailable } from "../../base/errors.ts";
import { type Said, say } from "../../base/phrase.ts";
import type { SleeperPlace } from "../../controller/changes/sleep/placeholders.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { NotReady } from "../../controller/state/members.ts";
import type { Sleeper } from "../../controller/types.ts";
import { ADD_PAUSE } from "../../controller/views/sleep.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { portsAt } from "../../nat/listeners.ts";
import { canonicalAddress } from "../../net/address.ts";
import { PROTOCOLS } from "../../net/port-spec.ts";
import type { Id, PublishedPort, SandboxRecord, SleepMode } from "../../records/records.ts";
import type { Bindings, Inspected, Listed } from "../mirror/answers.ts";
import { type DockerApi, DockerRefusal } from "../mirror/api.ts";
import { anonymousData } from "./anonymous-volumes.ts";
import { type HealthConfig, healthCommand } from "./early-health.ts";
import { hasFile, storedFile } from "./stored-files.ts";

/** A container may have a stop timeout of its own. */
const ACTION_MS = 120_000;
export const WAKING: NotReady = { state: "starting", reason: "it is waking" };

/** What is used of the engine's description of a container. */
export type StateAnswer = Pick<Inspected, "State" | "HostConfig" | "NetworkSettings"> &
  Pick<Listed, "Mounts"> & {
    /** The host's folder of `podman run --rootfs`. */
    readonly Rootfs?: string;
  };

const listed = (bindings: Bindings | undefined) =>
  Object.entries(bindings ?? {}).flatMap(([port, all]) => (all ?? []).map((one) => ({ port, ...one })));

/** Reports whether the container's user has named this address for the port. */
export const namesAddress = ({ HostConfig }: Pick<StateAnswer, "HostConfig">, { protocol, port, hostAddress }: PublishedPort): boolean =>
  HostConfig?.PortBindings?.[`${port}/${protocol}`]?.some(({ HostIp }) => HostIp && canonicalAddress(HostIp) === hostAddress) === true;

const publishedIn = (answer: StateAnswer): PublishedPort[] =>
  listed(answer.NetworkSettings?.Ports).flatMap(({ port, HostIp, HostPort }): PublishedPort | [] => {
    const protocol = PROTOCOLS.find((one) => port.endsWith(`/${one}`));
    if (protocol === undefined || !(Number(HostPort) > 0)) return [];
    const hostAddress = HostIp ? canonicalAddress(HostIp) : null;
    const found = { protocol, hostAddress, hostPort: Number(HostPort), port: Number.parseInt(port, 10), count: 1 };
    return hostAddress === null || namesAddress(answer, found) ? found : { ...found, isDefaultAddress: true };
  });

/** Reports whether the engine may choose other ports of the host when it starts the container again. */
const hasLoosePorts = ({ HostConfig }: StateAnswer): boolean =>
  HostConfig?.PublishAllPorts === true || listed(HostConfig?.PortBindings).some(({ HostPort = "" }) => !/^[1-9]\d*$/.test(HostPort));

/** How long `weft status` tells of a container that was removed while it slept. */
const REMOVED_MS = { pruned: 7 * 24 * 3600_000, missed: 24 * 3600_000 };
/** Docker reports a prune when it has removed all containers. */
const PRUNE_MS = 60_000;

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
  /** The paths of its anonymous volumes with data. */
  readonly anonymous: readonly string[];
  /** Whether its root folder is removed with it. */
  readonly hasLayer: boolean;
  readonly published: readonly PublishedPort[];
  readonly hasLoosePorts: boolean;
}

/** A container that was removed while it slept. */
interface Removed {
  readonly atMs: number;
  /** When its warning ends. 0: it has none, because the user may have removed it on purpose. */
  untilMs: number;
}

export abstract class EngineSleeper implements Sleeper {
  readonly #options: EngineSleeperOptions;
  /** Running containers, by the engine's ids. */
  protected readonly known = new Map<string, Known>();
  /** Containers that may serve although they have a placeholder, with its id. */
  readonly #admitted = new Map<string, Id>();
  /** For each container that was found to have files outside volumes, the path of one. */
  readonly #storedFiles = new Map<string, string>();
  /** By the containers' names. */
  readonly #removed = new Map<string, Removed>();
  readonly containers: NonNullable<Sleeper["containers"]>;

  constructor(options: EngineSleeperOptions) {
    this.#options = options;
    this.containers = {
      engine: options.engine,
      idOf: (sandbox) => this.idOf(sandbox),
      sandboxOf: (container) => this.known.get(container)?.sandbox,
      pidOf: (sandbox) => this.known.get(this.find(sandbox) ?? "")?.pid || undefined,
      hostPorts: (sandbox) => this.known.get(this.find(sandbox) ?? "")?.published ?? [],
      isRunning: async (container) => (await this.#state(container)).Running === true,
      admit: async (placeholder) => {
        this.#admitted.set(this.idOf(placeholder), placeholder.id);
        await this.asked(() => this.learn(this.idOf(placeholder)));
      },
    };
  }

  abstract whyNoSleep(sandbox: SandboxRecord, mode: SleepMode): Said | null;

  /** Asks the engine for the container's state, and passes it to `note`. */
  protected abstract learn(container: string): Promise<void>;

  /** Reports whether a client is attached to the container, which would exit when that stops. */
  protected abstract isAttached(container: string): boolean;

  /** Reports whether the container is waking, so that it must not serve yet. */
  protected note(container: string, sandbox: Id, answer: StateAnswer): boolean {
    const { State = {}, HostConfig } = answer;
    const ports = { published: publishedIn(answer), hasLoosePorts: hasLoosePorts(answer) };
    const losses = { isRemovedAtEnd: HostConfig?.AutoRemove === true, anonymous: anonymousData(answer), hasLayer: !answer.Rootfs };
    if (State.Running === false && !State.Paused) this.known.delete(container);
    else this.known.set(container, { sandbox, pid: State.Pid ?? 0, ...losses, ...ports });
    const placeholder = this.placeholderOf(container);
    return placeholder !== undefined && this.#admitted.get(container) !== placeholder.id;
  }

  /** Call this when a container has joined a network. If it was asleep, someone else has started it. */
  started(container: string): void {
    const placeholder = this.placeholderOf(container);
    if (placeholder !== undefined) void this.#options.sleep.wake(placeholder.id, { by: this.#options.engine, ports: [] });
  }

  /** Call this when the engine has removed a container. */
  async removed(container: string, wasMissed = false): Promise<void> {
    for (const some of [this.known, this.#admitted]) some.delete(container);
    const placeholder = this.placeholderOf(container);
    if (placeholder === undefined) return;
    const atMs = Date.now();
    const untilMs = wasMissed ? atMs + REMOVED_MS.missed : 0;
    this.#removed.set(placeholder.asleep!.container!.name, { atMs, untilMs });
    const place = await this.#options.sleep.removePlaceholder(placeholder.id);
    if (place !== null) await this.vacated?.(place);
  }

  /** Called when a container has been removed while it slept. */
  protected vacated?(place: SleeperPlace): Promise<void>;

  /** Call this when the engine has removed all stopped containers. */
  pruned(): void {
    for (const one of this.#removed.values()) if (Date.now() - one.atMs < PRUNE_MS) one.untilMs = one.atMs + REMOVED_MS.pruned;
  }

  /** Call this when a container with this name runs. */
  replaced(name: string): void {
    this.#removed.delete(name);
  }

  warnings(): Diagnostic[] {
    const { engine } = this.#options;
    for (const [name, { atMs, untilMs }] of this.#removed) if (Date.now() > Math.max(untilMs, atMs + PRUNE_MS)) this.#removed.delete(name);
    return [...this.#removed].flatMap(([name, removed]) => {
      if (removed.untilMs === 0) return [];
      const warn = diagnostic("container-not-wakeable", name);
      return warn`container ${name} was removed while it slept: ${remedy`create it again. \`${engine} system prune\` removes stopped containers, so if you prune, ${ADD_PAUSE}`}`;
    });
  }

  /** Call this from time to time. Finds sleeping containers that were removed while the engine's events weren't followed. */
  async findRemoved(all: readonly Listed[]): Promise<void> {
    const sleeping = this.placeholders().map((placeholder) => this.idOf(placeholder));
    if (sleeping.length === 0 || this.#options.absence() !== null) return;
    const present = new Set(all.map(({ Id }) => Id));
    for (const container of sleeping) if (!present.has(container)) await this.removed(container, true);
    // It may have been created again meanwhile, also on another kind of network.
    for (const name of all.flatMap(({ Names }) => Names ?? [])) this.replaced(name.replace(/^\//, ""));
  }

  /** Wakes a container that mustn't stay stopped, although no client has called. */
  protected wakeUncalled(container: string): void {
    const placeholder = this.placeholderOf(container);
    if (placeholder !== undefined) void this.#options.sleep.wake(placeholder.id, { by: "Weft", ports: [] });
  }

  protected placeholders(): SandboxRecord[] {
    return this.#options.sleep.placeholders().filter(({ asleep }) => asleep!.container!.engine === this.#options.engine);
  }

  placeholderOf(container: string): SandboxRecord | undefined {
    return this.placeholders().find(({ asleep }) => asleep!.container!.id === container);
  }

  protected find({ id, asleep, container }: SandboxRecord): string | undefined {
    return (asleep?.container ?? container)?.id ?? [...this.known].find(([, { sandbox }]) => sandbox === id)?.[0];
  }

  protected idOf(sandbox: SandboxRecord): string {
    const container = this.find(sandbox);
    if (container === undefined) throw unavailable(`${this.#options.api.name} hasn't identified the container yet`);
    return container;
  }

  /** The reasons that all engines have. */
  protected whyNoStop(container: string, mode: SleepMode): Said | null {
    const [known, { name }, { engine }] = [this.known.get(container), this.#options.api, this.#options];
    if (mode === "pause" || known === undefined) return null;
    if (known.isRemovedAtEnd) return say`${name} would remove it when it stops: run it without --rm, or ${ADD_PAUSE}`;
    if (known.anonymous.length > 0)
      return say`\`${engine} system prune\` would remove it while it sleeps, and a new container wouldn't get its anonymous volume at ${known.anonymous.join(" and ")}: ${remedy`mount a named volume there, which starts empty, or ${ADD_PAUSE}`}`;
    const file = this.#storedFiles.get(container);
    if (file !== undefined)
      return say`\`${engine} system prune\` would remove it while it sleeps, with the files that it has stored outside volumes, such as ${JSON.stringify(file)}: ${remedy`copy them out and mount a volume there, or ${ADD_PAUSE}`}`;
    if (this.isAttached(container))
      return say`a command in the foreground is attached to it, and would exit when it stops: ${remedy`start the container in the background instead, or ${ADD_PAUSE}`}`;
    if (!known.hasLoosePorts || known.published.length === 0) return null;
    return say`${name} would assign different host ports when it restarts: specify the host port, as in 8080:80, or ${ADD_PAUSE}`;
  }

  async findData(sandbox: SandboxRecord): Promise<void> {
    const container = this.idOf(sandbox);
    const { pid = 0, hasLayer = true } = this.known.get(container) ?? {};
    const file = hasLayer ? await this.asked(() => storedFile(this.#options.api, container, pid)) : null;
    if (file !== null) this.#storedFiles.set(container, file);
  }

  /** Call this from time to time. If the file that keeps a container awake has gone, the engine is asked again when that is idle. */
  async reviewStoredFiles(): Promise<void> {
    for (const [container, file] of this.#storedFiles) {
      const pid = this.known.get(container)?.pid;
      if (pid === undefined || !(await hasFile(pid, file))) this.#storedFiles.delete(container);
    }
  }

  async runningCommand(sandbox: SandboxRecord): Promise<string | null> {
    const { api, engine } = this.#options;
    const path = `/containers/${this.idOf(sandbox)}/json`;
    const { ExecIDs, Config = {} } = await this.asked(() => api.get<{ ExecIDs?: string[] | null; Config?: HealthConfig }>(path));
    for (const id of ExecIDs ?? []) {
      const exec = await api.find<{ Running: boolean; ProcessConfig: { entrypoint: string; arguments: string[] | null } }>(
        `/exec/${id}/json`,
      );
      if (!exec?.Running) continue;
      const words = [exec.ProcessConfig.entrypoint, ...(exec.ProcessConfig.arguments ?? [])];
      if (words.join() !== healthCommand(Config)?.join()) return `${engine} exec`;
    }
    return null;
  }

  async ports(sandbox: SandboxRecord, protocol: "tcp" | "udp"): Promise<readonly string[]> {
    const pid = this.known.get(this.idOf(sandbox))?.pid ?? 0;
    return pid === 0 ? [] : await portsAt(pid, protocol);
  }

  async sleep(sandbox: SandboxRecord, mode: SleepMode): Promise<void> {
    const container = this.idOf(sandbox);
    await this.#post(container, mode);
    if (mode === "stop") this.known.delete(container);
  }

  async wake(sandbox: SandboxRecord, mode: SleepMode): Promise<null> {
    const container = this.idOf(sandbox);
    await this.#post(container, mode === "stop" ? "start" : "unpause").catch(async (error: Error) => {
      const { Status, Running, Paused } = await this.#state(container);
      // podman refuses to start a container that it is still stopping.
      if (Status === "stopping") throw unavailable("it is still stopping");
      if (mode === "stop" ? !Running : Paused) throw error;
    });
    await this.asked(() => this.learn(container));
    return null;
  }

  /** Only the engine stops and removes its containers, and one that is stopped stays so by itself. */
  async release(): Promise<void> {}

  async #post(container: string, action: string): Promise<void> {
    await this.asked(() => this.#options.api.send("POST", `/containers/${container}/${action}`, undefined, ACTION_MS));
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
