// What is special about putting Docker's containers to sleep: its health checks, its unused networks, updaters, and the tasks of a swarm.
import { type Said, say } from "../../base/phrase.ts";
import type { SleeperPlace } from "../../controller/changes/sleep/placeholders.ts";
import type { NotReady } from "../../controller/state/members.ts";
import { ADD_PAUSE } from "../../controller/views/sleep.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import { DOMAIN_LABEL, SERVICE_LABEL, SLEEP, wantsService } from "../../projects/labels.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { Id, SandboxRecord, SleepMode } from "../../records/records.ts";
import type { DockerContext } from "../host.ts";
import { isRunning, isStopped, type Listed, nameOf, ownerAmong, userNetworksOf } from "../mirror/answers.ts";
import { ownExitCode } from "../mirror/files/identity.ts";
import type { Snapshot } from "../mirror/mirror.ts";
import { anonymousData } from "./anonymous-volumes.ts";
import { Attachments } from "./attachments.ts";
import { awaitHealth, type HealthConfig } from "./early-health.ts";
import { EngineSleeper, type StateAnswer, WAKING } from "./engine-sleeper.ts";
import { proxyThatDrops } from "./label-proxies.ts";
import { Successors } from "./successors.ts";
import { keepersAmong, lostNetworkOf, lostNetworkWarnings, networkKeptBy } from "./unused-networks.ts";

/** No client waits longer. */
const EARLY_MS = 600_000;

/** On a cluster's network, it only becomes a member when a manager has created the service. */
function asksForService(config: HealthConfig = {}): boolean {
  const labels = config.Labels ?? {};
  return wantsService({ engine: "docker", labels }) || Boolean(labels[SERVICE_LABEL]);
}

const areNeighbours = (one: Listed, other: Listed): boolean => userNetworksOf(one).some((name) => userNetworksOf(other).includes(name));

type Answer = StateAnswer & { readonly Config?: HealthConfig & { readonly Env?: readonly string[] | null } };

export interface DockerSleeperOptions extends Pick<DockerContext, "docker" | "host" | "records"> {
  /** Asks Docker for the container's state, which leads to `noted`. */
  readonly learnState: (container: string) => Promise<void>;
}

export class DockerSleeper extends EngineSleeper {
  readonly successors: Successors;
  readonly attachments: Attachments;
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
    this.attachments = new Attachments(options);
  }

  protected learn(container: string): Promise<void> {
    return this.#options.learnState(container);
  }

  protected isAttached(container: string): boolean {
    return this.attachments.has(container);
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
    if (container === undefined) return;
    await this.asked(() => Promise.all([this.learn(container), this.#options.docker.current(), this.attachments.catchUp()]));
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

  keptNetwork(sandbox: SandboxRecord, isStopping: (other: Id) => boolean): string | undefined {
    const all = this.#options.docker.snapshot?.containers ?? [];
    const container = this.find(sandbox);
    const listed = all.find(({ Id }) => Id === container);
    // One that has a placeholder is stopping, or is waking and may fail.
    const isLeaving = ({ Id }: Listed): boolean => this.placeholderOf(Id) !== undefined || isStopping(this.known.get(Id)?.sandbox ?? "");
    return listed && networkKeptBy(listed, all, isLeaving);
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

  canWake(placeholder: SandboxRecord): boolean {
    const { snapshot } = this.#options.docker;
    const listed = snapshot?.containers.find(({ Id }) => Id === this.idOf(placeholder));
    return listed === undefined || lostNetworkOf(listed, snapshot!) === undefined;
  }

  /**
   * Call this from time to time. Wakes the containers of which a prune would take more than the container: an earlier version has stopped
   * them, or their last neighbour has gone since. A user who has stopped a container of a project may want all of it to stay stopped.
   */
  wakeEndangered(snapshot: Snapshot): void {
    const { containers } = snapshot;
    const projectOf = ({ Labels }: Listed): string | undefined => Labels?.[PROJECT_LABEL];
    const asleep = this.#sleepingIn(snapshot);
    const isStoppedByUser = (one: Listed): boolean =>
      isStopped(one) && !asleep.includes(one) && ownExitCode(this.#options.docker.files, one.Id) === null;
    const isLeftStopped = (one: Listed): boolean =>
      containers.some((other) => projectOf(other) === projectOf(one) && areNeighbours(one, other) && isStoppedByUser(other));
    const sleeping = asleep.filter((one) => lostNetworkOf(one, snapshot) === undefined && !isLeftStopped(one));
    const withData = sleeping.filter((one) => anonymousData(one).length > 0);
    for (const { Id } of new Set([...withData, ...keepersAmong([...withData, ...sleeping], containers)])) this.wakeUncalled(Id);
  }

  override warnings(): Diagnostic[] {
    const { snapshot } = this.#options.docker;
    return [...super.warnings(), ...(snapshot === null ? [] : lostNetworkWarnings(this.#sleepingIn(snapshot), snapshot))];
  }

  #sleepingIn({ containers }: Snapshot): Listed[] {
    const ids = new Set(this.placeholders().map((placeholder) => this.idOf(placeholder)));
    return containers.filter((one) => ids.has(one.Id) && isStopped(one));
  }

  protected override vacated(place: SleeperPlace): Promise<void> {
    return this.successors.vacated(place);
  }
}
