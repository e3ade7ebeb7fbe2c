// Gives the controller what Docker doesn't tell its drivers about a running container: its name, aliases, labels and health, and that it is
// about to stop. Docker's API can only be asked after Join, so until then the container has what Docker's files say (identity.ts).
import { constants } from "node:os";
import { pause, systemTimers } from "../../base/clock.ts";
import { ignore } from "../../base/jobs.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import type { ContainerKernel } from "../../netns/container-kernel.ts";
import { SERVICE_LABEL, wantsService } from "../../projects/labels.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { Gateways } from "../gateway/gateways.ts";
import { awaitsLabels, startIn } from "../gateway/phases.ts";
import { containerIn, type DockerContext } from "../host.ts";
import { type SortedLabels, sortLabels } from "../labels.ts";
import { type Connected, endpointsOf, type Inspected, type Listed } from "../mirror/answers.ts";
import { type DockerEvent, DockerRefusal } from "../mirror/api.ts";
import { learnLanRanges } from "../networks/lan-ranges.ts";
import { DockerSleeper } from "../sleep/sleeper.ts";
import { bridgeGateways, extraHosts } from "./extra-hosts.ts";
import { bare, beforeService, descriptionOf } from "./identity.ts";
import { LateLists } from "./late-lists.ts";
import { listSources } from "./lists.ts";
import { DockerNames } from "./names.ts";
import { notReadyIn } from "./readiness.ts";

const STOP_SIGNAL = "SIGTERM";
const RETRY_MS = 500;
/** By then, an interface that Weft renames has its name. */
const RENAMED_MS = 2000;

export interface DescriptionsOptions extends DockerContext {
  readonly gateways: Pick<Gateways, "open" | "arrange">;
  readonly kernel: Pick<ContainerKernel, "links">;
}

const endpointIds = (container: Connected | null): string[] => endpointsOf(container).flatMap(({ EndpointID }) => EndpointID || []);

export class Descriptions {
  readonly sleeper: DockerSleeper;
  readonly names: DockerNames;
  readonly lateLists: LateLists;
  /** Docker's ids of the containers for which a later description may do more, as when their name is taken. */
  readonly incomplete = new Set<string>();
  /** The endpoints whose interfaces are down. A daemon with private mounts takes the veths with it, and the next one's are unconfigured. */
  readonly down = new Set<string>();
  readonly #options: DescriptionsOptions;
  /** The endpoints whose containers haven't been described, with the reason. */
  readonly #awaited = new Map<string, string>();
  /** By Docker's ids of the containers. */
  readonly #sandboxes = new Map<string, Pick<SandboxRecord, "id" | "namespacePath">>();
  readonly #locks = new KeyedLocks();

  constructor(options: DescriptionsOptions) {
    this.#options = options;
    this.sleeper = new DockerSleeper({ ...options, learnState: (container) => this.#learnState(container) });
    this.names = new DockerNames(options);
    this.lateLists = new LateLists(options);
  }

  expect(endpoint: string): void {
    this.#awaited.set(endpoint, "Docker doesn't list it on its network");
  }

  /** Reports whether one of the container's endpoints has joined since its last description. */
  awaits(container: Listed): boolean {
    return endpointIds(container).some((id) => this.#awaited.has(id));
  }

  /** Reports whether a description is missing. `isLate`: a container that is closed until then gets a warning. */
  isAwaiting(isLate: boolean): boolean {
    this.forgetEnded();
    for (const [id, reason] of isLate ? this.#awaited : []) this.lateLists.unanswered(id, this.#options.docker.failure?.message ?? reason);
    return this.#awaited.size > 0;
  }

  forgetEnded(): void {
    const { records } = this.#options;
    for (const id of this.#awaited.keys()) if (!records.endpoint(id)?.joined) this.#described(id);
    for (const id of this.down) if (!records.endpoint(id)?.joined) this.down.delete(id);
    const paths = new Set(Array.from(records.endpoints.values(), ({ joined }) => joined));
    for (const [id, { namespacePath }] of this.#sandboxes)
      if (!paths.has(namespacePath)) for (const known of [this.#sandboxes, this.incomplete]) known.delete(id);
    this.names.forgetOthers(paths);
  }

  /** Returns Docker's answer. Rejects unless the container still runs with the listed endpoints. */
  async describe(listed: Listed): Promise<Inspected> {
    const { host, docker, records } = this.#options;
    const ids = endpointIds(listed);
    try {
      docker.forget(listed.Id);
      const answer = await docker.details(listed.Id);
      if (!answer?.State?.Running || endpointIds(answer).join() !== ids.join()) throw new Error("Docker is still changing it");
      const view = containerIn(host, ids.map((id) => records.endpoint(id)?.joined).find(Boolean));
      if (view !== undefined) await this.#apply(view.sandbox, answer);
      for (const id of ids) this.#described(id);
      return answer;
    } catch (error) {
      for (const id of ids) if (this.#awaited.has(id)) this.#awaited.set(id, (error as Error).message);
      throw error;
    }
  }

  #described(endpoint: string): void {
    this.#awaited.delete(endpoint);
    this.names.described(endpoint);
  }

  async #apply(sandbox: SandboxRecord, answer: Inspected): Promise<void> {
    const { host, docker, records, gateways, kernel } = this.#options;
    const [{ Id }, name, path] = [answer, bare(answer.Name), sandbox.namespacePath];
    const sorted = await sortLabels(docker.api, records, Id, answer);
    await this.lateLists.apply(sandbox, listSources(Id, answer, sorted), answer);
    const isMoving = (): boolean => containerIn(host, path)?.endpoints.some(({ endpoint }) => endpoint.guest?.isMoved === false) ?? false;
    for (let waitedMs = 0; isMoving(); waitedMs += RETRY_MS) {
      if (waitedMs >= RENAMED_MS) return;
      await pause(systemTimers, RETRY_MS);
    }
    const inherited = records.endpointsIn(path).filter(([, one]) => !awaitsLabels(one));
    const links = inherited.length === 0 ? [] : await kernel.links(path).catch(() => []);
    for (const [id, { mac }] of inherited) this.down[links.some((one) => one.mac === mac && !one.up) ? "add" : "delete"](id);
    if (docker.snapshot !== null) await learnLanRanges(host, docker.snapshot);
    await this.sleeper.successors.running(Id, name, () => this.sleeper.placeholderOf(Id));
    this.#sandboxes.set(Id, { id: sandbox.id, namespacePath: path });
    void gateways.arrange(path);
    await this.#learnState(Id, docker.known(Id) === answer);
    this.sleeper.started(Id);
    this.sleeper.replaced(name);
    const isNamed = await this.#name(sandbox, answer, sorted);
    const { awaitsLists, ids } = startIn(records, path);
    const isWhole = isNamed && !awaitsLists && !ids.some((id) => this.down.has(id));
    this.incomplete[isWhole ? "delete" : "add"](Id);
  }

  /** Reports whether it has got its name. */
  async #name(sandbox: SandboxRecord, container: Inspected, sorted: SortedLabels): Promise<boolean> {
    const { host, docker, records, settings, log } = this.#options;
    const { Id: id, Name, Config, HostConfig, State } = container;
    const bridge = docker.snapshot?.networks.find((one) => one.Name === "bridge");
    const hosts = extraHosts(HostConfig?.ExtraHosts ?? [], settings, bridgeGateways(bridge));
    const descriptions = endpointsOf(container).flatMap(({ NetworkID = "", Aliases: aliases = null }) => {
      const network = records.network(NetworkID)?.network;
      return network === undefined ? [] : descriptionOf({ id, container, sorted, hosts, network, aliases });
    });
    const fresh = endpointIds(container).filter((one) => awaitsLabels(records.endpoint(one)));
    let reason: string | null = null;
    for (const one of descriptions) reason = await host.containers.describe(sandbox.id, fresh.length > 0 ? beforeService(one) : one);
    if (reason !== null && !this.incomplete.has(id))
      log.warn({ container: bare(Name), reason }, "a container can only be found by its aliases, until its name is free");
    // Its labels only apply once, because users can choose another service later.
    if (fresh.length === 0) return reason === null;
    const service = sorted.labels[SERVICE_LABEL];
    try {
      if (wantsService({ engine: "docker", labels: sorted.labels })) await host.containers.applyDomainLabel(sandbox.id);
      else if (service && !(await host.containers.enlist(sandbox.id, service))) return reason === null;
    } finally {
      for (const one of descriptions) if (beforeService(one) !== one) await host.containers.describe(sandbox.id, one);
    }
    // Now that it is a member, Weft runs its health check early.
    if (State?.Health?.Status === "starting") void this.#followState(id);
    for (const one of fresh) {
      const now = records.endpoint(one);
      if (now !== undefined) await records.setEndpoint(one, { ...now, stopSignal: Config.StopSignal || STOP_SIGNAL });
    }
    return reason === null;
  }

  /** Asks whether the container can serve. One request at a time, so the last answer counts. `isFresh`: Docker has just been asked. */
  #learnState(container: string, isFresh = false): Promise<void> {
    const { host, docker } = this.#options;
    return this.#locks.run([exclusive(container)], async () => {
      const answer = await (isFresh ? docker.details(container) : docker.inspect(container));
      if (answer === null) throw new DockerRefusal("the container was removed", 404);
      const { id } = this.#sandboxes.get(container) ?? {};
      if (id !== undefined) host.containers.setNotReady(id, this.sleeper.noted(container, id, answer, notReadyIn(answer.State)));
    });
  }

  /** Asks until there is an answer, unless the container or Docker has ended. */
  async #followState(container: string): Promise<void> {
    const isOver = (error: Error): boolean => error instanceof DockerRefusal || !this.#options.docker.isFollowed;
    while (!(await this.#learnState(container).then(() => true, isOver))) await pause(systemTimers, RETRY_MS);
  }

  /** Handles what can't wait for the next snapshot, or doesn't show there. */
  happened({ Type, Action, Actor: { ID, Attributes = {} } }: DockerEvent): void {
    const { host, records, gateways, log } = this.#options;
    if (["rename", "connect", "disconnect", "die", "destroy"].includes(Action)) this.names.changed();
    const sandbox = this.#sandboxes.get(Type === "network" ? (Attributes.container ?? "") : ID);
    if (Type === "network" && sandbox !== undefined) void gateways.arrange(sandbox.namespacePath);
    if (Type === "network") return;
    // The next search tries again.
    if (["create", "rename", "start", "destroy"].includes(Action)) this.sleeper.successors.review().catch(ignore);
    if (Action === "prune") this.sleeper.pruned();
    if (Action === "die") this.sleeper.ended(ID);
    if (sandbox === undefined) return;
    // Docker may not answer requests about a paused container until a health check that is running in it has timed out.
    if (Action === "pause") host.containers.setNotReady(sandbox.id, notReadyIn({ Paused: true }));
    if (/^(health_status|pause|unpause)/.test(Action)) void this.#followState(ID);
    const signals = records.endpointsIn(sandbox.namespacePath).map(([, { stopSignal }]) => stopSignal);
    if (Action !== "kill" || !signals.some((one) => ends(Number(Attributes.signal), one))) return;
    const failed = ({ message }: Error): void => log.warn({ container: Attributes.name, reason: message }, "cannot drain a container");
    host.containers.drain(sandbox.id).catch(failed);
  }
}

/** Reports whether Docker uses this signal to stop containers. Other signals may mean anything to the program. */
function ends(signal: number, stopSignal: string | null): boolean {
  const name = (stopSignal ?? STOP_SIGNAL).replace(/^(?!SIG|\d)/, "SIG");
  return signal === constants.signals.SIGKILL || signal === (constants.signals[name as NodeJS.Signals] ?? Number(name));
}
