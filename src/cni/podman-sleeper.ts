// Puts podman's containers to sleep. podman has no daemon: systemd starts its API for each request. So it is only asked when a container
// starts, falls asleep or wakes, and its events aren't followed. With CNI, only that API can tell whether a container is podman's.

import { existsSync } from "node:fs";
import type { Said } from "../base/phrase.ts";
import type { CnmController } from "../controller/controller.ts";
import type { Listed } from "../docker/mirror/answers.ts";
import { DockerApi, ifUnknown } from "../docker/mirror/api.ts";
import { anonymousData } from "../docker/sleep/anonymous-volumes.ts";
import { awaitHealth, type HealthConfig } from "../docker/sleep/early-health.ts";
import { EngineSleeper, type StateAnswer, WAKING } from "../docker/sleep/engine-sleeper.ts";
import { isPod } from "../projects/labels.ts";
import { missingUnits } from "../projects/time-units.ts";
import type { Id, SandboxRecord, SleepMode } from "../records/records.ts";
import { hasAttachedClient } from "./podman-attached.ts";
import { applyPodmanLabels } from "./podman-labels.ts";

/** What only podman's own description of a container has. */
interface PodmanAnswer extends StateAnswer {
  readonly Pod?: string;
  readonly Created?: string;
  readonly State?: NonNullable<StateAnswer["State"]> & { readonly ConmonPid?: number };
  readonly Config?: HealthConfig & { readonly Labels?: Readonly<Record<string, string>> | null };
}

type PodmanHost = Pick<CnmController, "containers" | "sleep" | "grandfathering">;

/** podman's later results aren't followed, so a member whose check still fails by then serves as after its first start. */
const CHECK_MS = 600_000;

const FOREIGN = "it isn't one of podman's containers, and Weft can't start those of other runtimes";

export class PodmanSleeper extends EngineSleeper {
  readonly #host: PodmanHost;
  readonly #api: DockerApi;
  readonly #absence: () => string | null;
  /** Why containers can't sleep, by their sandboxes. `way`: they can in the other one. */
  readonly #notReady = new Map<Id, { readonly text: Said; readonly way?: SleepMode }>();
  /** The sandboxes of containers that were started again, and whether they still wait for their HEALTHCHECK. */
  readonly #isChecking = new Map<Id, boolean>();
  /** The pids of the monitors of running containers, by their sandboxes. */
  readonly #conmons = new Map<Id, number>();

  /** `socket`: of podman's API. */
  constructor(socket: string, host: PodmanHost) {
    const api = new DockerApi(socket, "podman");
    const absence = (): string | null =>
      existsSync(socket) ? null : `Weft needs podman's API at ${socket} for that: run \`systemctl enable --now podman.socket\``;
    super({ engine: "podman", api, sleep: host.sleep, absence });
    [this.#host, this.#api, this.#absence] = [host, api, absence];
  }

  /** Call this when a container has got its sandbox, before it joins a service. If it was asleep, it must not serve until it listens. */
  created({ id, name, container }: SandboxRecord): void {
    this.replaced(name);
    if (this.placeholderOf(container!.id) === undefined) return;
    this.#host.containers.setNotReady(id, WAKING);
    this.started(container!.id);
  }

  /** Call this for a new sandbox, without making podman wait for it. Does nothing without podman's API, or for others' containers. */
  async applyLabels(sandbox: SandboxRecord): Promise<void> {
    const { containers } = this.#host;
    if (this.getsLabels(sandbox)) await applyPodmanLabels(this.#api, containers, sandbox, () => this.prepare(sandbox)).catch(ifUnknown);
    // No labels will come, so its ports stop waiting for them.
    const waiting = containers.list().find(({ id, awaitsLabels }) => id === sandbox.id && awaitsLabels);
    if (waiting !== undefined) await containers.label(waiting.id, waiting.labels);
  }

  /** Reports whether podman's API may have more labels of this container. */
  getsLabels(container: Pick<SandboxRecord, "labels">): boolean {
    return this.#absence() === null && !isPod(container);
  }

  /** Call this from time to time. Forgets containers that have ended, and wakes those that an earlier version shouldn't have stopped. */
  async review(): Promise<void> {
    const running = new Set(this.#host.containers.list().map(({ id }) => id));
    for (const noted of [this.#notReady, this.#isChecking, this.#conmons])
      for (const id of noted.keys()) if (!running.has(id)) noted.delete(id);
    for (const [container, { sandbox }] of this.known) if (!running.has(sandbox)) this.known.delete(container);
    await this.reviewStoredFiles();
    if (this.placeholders().length === 0 || this.#absence() !== null) return;
    const all = await this.#api.get<Listed[]>("/containers/json?all=true");
    await this.findRemoved(all);
    for (const one of all) if (anonymousData(one).length > 0) this.wakeUncalled(one.Id);
  }

  close(): void {
    this.#isChecking.clear();
    this.#api.close();
  }

  whyNoSleep(sandbox: SandboxRecord, mode: SleepMode): Said | null {
    const noted = this.#notReady.get(sandbox.id);
    if (noted !== undefined && (noted.way ?? mode) === mode) return noted.text;
    return this.#absence() ?? this.whyNoStop(this.idOf(sandbox), mode);
  }

  async prepare(sandbox: SandboxRecord): Promise<void> {
    const isForeign = (error: Error): void => {
      ifUnknown(error);
      this.#notReady.set(sandbox.id, { text: FOREIGN });
    };
    await this.asked(() => this.learn(this.idOf(sandbox)).catch(isForeign));
  }

  protected isAttached(container: string): boolean {
    const conmon = this.#conmons.get(this.known.get(container)?.sandbox ?? "");
    return conmon !== undefined && hasAttachedClient(conmon);
  }

  protected async learn(container: string): Promise<void> {
    const answer = await this.#api.get<PodmanAnswer>(`/v4.0.0/libpod/containers/${container}/json`);
    const { id } = this.#host.containers.list().find((one) => one.container!.id === container) ?? {};
    if (id === undefined) return;
    if (answer.State?.ConmonPid) this.#conmons.set(id, answer.State.ConmonPid);
    // podman shows no labels before a container starts, so only its sleep can be refused.
    const [withoutUnit] = this.#host.grandfathering.predates("0.8.0", answer.Created) ? [] : missingUnits(answer.Config?.Labels ?? {});
    // The interfaces of a pod belong to its infra container, which runs none of its programs.
    if (answer.Pod) this.#notReady.set(id, { text: "it is a pod, and Weft only puts single containers to sleep" });
    else if (withoutUnit !== undefined) this.#notReady.set(id, { text: withoutUnit });
    else if (answer.Config?.Labels?.PODMAN_SYSTEMD_UNIT !== undefined)
      this.#notReady.set(id, {
        text: "only systemd may stop and start it: add pause to the service's sleep setting, as in 10m,pause",
        way: "stop",
      });
    if (answer.Config?.Healthcheck && this.placeholderOf(container) !== undefined && !this.#isChecking.has(id))
      void this.#check(container, id, answer.Config);
    this.#host.containers.setNotReady(id, this.note(container, id, answer) || this.#isChecking.get(id) ? WAKING : null);
  }

  async #check(container: string, id: Id, config: HealthConfig): Promise<void> {
    const { containers } = this.#host;
    const endMs = performance.now() + CHECK_MS;
    const isNeeded = (): boolean => this.#isChecking.has(id) && containers.list().some((one) => one.id === id);
    this.#isChecking.set(id, true);
    await awaitHealth(this.#api, container, config, () => isNeeded() && performance.now() < endMs);
    if (!isNeeded()) return;
    this.#isChecking.set(id, false);
    // Otherwise `learn` follows when it listens.
    if (this.placeholderOf(container) === undefined) containers.setNotReady(id, null);
    else await this.learn(container).catch(() => {});
  }
}
