// What is special about putting Docker's containers to sleep: its health checks, updaters, and the tasks of a swarm.
import { type Said, say } from "../../base/phrase.ts";
import type { SleeperPlace } from "../../controller/changes/sleep/placeholders.ts";
import type { NotReady } from "../../controller/state/members.ts";
import { ADD_PAUSE } from "../../controller/views/sleep.ts";
import { DOMAIN_LABEL, SERVICE_LABEL, SLEEP, wantsService } from "../../projects/labels.ts";
import type { Id, SandboxRecord, SleepMode } from "../../records/records.ts";
import type { DockerContext } from "../host.ts";
import { isRunning, nameOf, ownerAmong } from "../mirror/answers.ts";
import { anonymousData } from "./anonymous-volumes.ts";
import { awaitHealth, type HealthConfig } from "./early-health.ts";
import { EngineSleeper, type StateAnswer, WAKING } from "./engine-sleeper.ts";
import { proxyThatDrops } from "./label-proxies.ts";
import { Successors } from "./successors.ts";

/** No client waits longer. */
const EARLY_MS = 600_000;

/** On a cluster's network, it only becomes a member when a manager has created the service. */
function asksForService(config: HealthConfig = {}): boolean {
  const labels = config.Labels ?? {};
  return wantsService({ engine: "docker", labels }) || Boolean(labels[SERVICE_LABEL]);
}

type Answer = StateAnswer & { readonly Config?: HealthConfig & { readonly Env?: readonly string[] | null } };

export interface DockerSleeperOptions extends Pick<DockerContext, "docker" | "host" | "records"> {
  /** Asks Docker for the container's state, which leads to `noted`. */
  readonly learnState: (container: string) => Promise<void>;
}

export class DockerSleeper extends EngineSleeper {
  readonly successors: Successors;
  readonly #options: DockerSleeperOptions;
  /** Docker calls a container unhealthy from its pause until its next check, which may be half a minute away. */
  readonly #resumed = new Set<string>();
  /** Members of services for which Docker has no result yet, and whether Weft's own run of their check has succeeded. */
  readonly #early = new Map<string, { hasPassed: boolean }>();
  /** The names of each running container's environment variables. */
  readonly #variables = new Map<string, readonly string[]>();

  constructor(options: DockerSleeperOptions) {
    const { docker, host, records } = options;
    super({ engine: "docker", api: docker.api, sleep: host.sleep, absence: () => (docker.isRunning ? null : "Docker isn't running") });
    this.#options = options;
    this.successors = new Successors({ docker, records, sleep: host.sleep, taken: (name) => this.replaced(name) });
  }

  protected learn(container: string): Promise<void> {
    return this.#options.learnState(container);
  }

  /** Notes Docker's answer about a container. Returns why it isn't ready, instead of the `usual` one. */
  noted(container: string, sandbox: Id, answer: Answer, usual: NotReady | null): NotReady | null {
    const { Running, Paused, Health } = answer.State ?? {};
    if (Running) this.#variables.set(container, answer.Config?.Env?.map((one) => one.split("=")[0]!) ?? []);
    const isMember = (): boolean => this.#options.host.sandboxes.list().some((one) => one.sandbox.id === sandbox && one.sandbox.service);
    if (Health?.Status !== "starting" || !Running) this.#early.delete(container);
    else if (!this.#early.has(container) && (this.placeholderOf(container) !== undefined || asksForService(answer.Config) || isMember()))
      void this.#checkEarly(container, answer.Config ?? {});
    if (this.note(container, sandbox, answer)) return WAKING;
    if (!Paused && this.#early.get(container)?.hasPassed) return null;
    const isUnchecked = !Paused && Health?.Status === "unhealthy" && Health.FailingStreak === 0;
    if (!isUnchecked && !Paused) this.#resumed.delete(container);
    return isUnchecked && this.#resumed.has(container) ? null : usual;
  }

  async #checkEarly(container: string, config: HealthConfig): Promise<void> {
    const [early, endMs] = [{ hasPassed: false }, performance.now() + EARLY_MS];
    this.#early.set(container, early);
    const isNeeded = (): boolean => this.#early.get(container) === early && performance.now() < endMs;
    early.hasPassed = await awaitHealth(this.#options.docker.api, container, config, isNeeded);
    if (early.hasPassed) await this.learn(container).catch(() => {});
  }

  /** Its ports may have changed with its networks, and others may have joined its namespace. */
  async prepare(sandbox: SandboxRecord): Promise<void> {
    const container = this.find(sandbox);
    if (container !== undefined) await this.asked(() => Promise.all([this.learn(container), this.#options.docker.current()]));
  }

  /** Call this when the container has ended. */
  ended(container: string): void {
    this.#early.delete(container);
    this.#variables.delete(container);
  }

  whyNoSleep(sandbox: SandboxRecord, mode: SleepMode): Said | null {
    const container = this.find(sandbox) ?? "";
    if (!this.known.has(container)) return "Docker hasn't identified the container yet";
    const running = this.#options.docker.snapshot?.containers.filter(isRunning) ?? [];
    const sharer = running.find((one) => ownerAmong(running, one)?.Id === container);
    if (sharer !== undefined) return `container ${nameOf(sharer)} uses its network, and would lose it`;
    const listed = running.find(({ Id }) => Id === container);
    const proxy = listed && proxyThatDrops(listed, this.#variables.get(container) ?? [], mode, running);
    if (proxy !== undefined)
      return `the proxy ${nameOf(proxy)} would drop its route while it sleeps, so no visitor could wake it: remove ${SLEEP}. Or replace the container's settings for that proxy, with ${DOMAIN_LABEL} or with a route to its service's name in the proxy's own file`;
    if (mode === "stop" && "com.docker.swarm.task.id" in sandbox.labels) return say`its swarm would replace it when it stops: ${ADD_PAUSE}`;
    return this.whyNoStop(container, mode);
  }

  override async wake(sandbox: SandboxRecord, mode: SleepMode): Promise<null> {
    if (mode === "pause") this.#resumed.add(this.idOf(sandbox));
    this.successors.forget(this.idOf(sandbox));
    return await super.wake(sandbox, mode);
  }

  override async removed(container: string, wasMissed = false): Promise<void> {
    this.#resumed.delete(container);
    this.ended(container);
    this.successors.forget(container);
    await super.removed(container, wasMissed);
  }

  protected override anonymousDataOf(container: string): string[] | null {
    const listed = this.#options.docker.snapshot?.containers.find(({ Id }) => Id === container);
    return listed === undefined ? null : anonymousData(listed);
  }

  protected override vacated(place: SleeperPlace): Promise<void> {
    return this.successors.vacated(place);
  }
}
