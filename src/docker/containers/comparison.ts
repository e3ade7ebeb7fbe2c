// Compares each container in the mirror with what Weft has, and runs the action for its state (states.ts). It does so after each change on
// either side, and after each action. An action that fails is repeated after the next snapshot.
//
// Some changes have no event: a start that fails, and any change while Docker restores its containers. Docker repeats a request for up to
// 30 s, so a start may even fail when Weft is already back. While such a change is likely, the mirror is refreshed after growing pauses.
import { systemTimers } from "../../base/clock.ts";
import { ignore, type Job, job } from "../../base/jobs.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import {
  type EndpointAnswer,
  endpointsOf,
  type Inspected,
  isRunning,
  type Listed,
  nameOf,
  ownerAmong,
  ownerOf,
  userNetworksOf,
} from "../mirror/answers.ts";
import type { Descriptions } from "./descriptions.ts";
import type { DroppedNetworks } from "./dropped-networks.ts";
import type { FailedStarts } from "./failed-starts.ts";
import { ACTIONS, type Action, type Facts, type Link, type State, stateOf } from "./states.ts";

const PAUSE_MS = { first: 1000, last: 32_000 };
/** Each inspection costs Docker a few milliseconds, and a host may have thousands of stopped containers. */
const INSPECTIONS_MAX = 8;
const STARTS_MAX = 4;

export interface Compared {
  readonly container: Listed;
  readonly state: State;
  /** The container whose namespace it uses. */
  readonly owner: Listed | undefined;
  /** Docker's ids of the networks that it has lost. */
  readonly lost: readonly string[];
  /** The names of those that Docker has deleted from its record, and that Weft doesn't put back. */
  readonly dropped: readonly string[];
  /** Whether Weft is starting it now. Its record then says that no start is wanted, in case this one harms the daemon. */
  readonly isRetried: boolean;
  /** Changes with its name, its networks and their links. */
  readonly signature: string;
  /** Docker's answer about it as it runs now, with the aliases and options that lists leave out. Undefined: there is none yet. */
  readonly described: Inspected | undefined;
}

export interface ComparisonOptions extends DockerContext {
  readonly descriptions: Descriptions;
  readonly starts: FailedStarts;
  readonly dropped: DroppedNetworks;
}

export class Comparison {
  readonly #options: ComparisonOptions;
  readonly #runs: Job = job("docker-containers", () => this.#act(), { pauseMs: 1 });
  /** These three are by Docker's ids of containers. */
  readonly #verified = new Map<string, { readonly signature: string; readonly answer: Inspected }>();
  readonly #busy = new Map<string, Action>();
  readonly #failed = new Set<string>();
  #cancel = ignore;
  #pauseMs = 0;
  #suspiciousUntilMs = 0;

  constructor(options: ComparisonOptions) {
    this.#options = options;
  }

  /** Call this when the facts may have changed. */
  readonly cause = this.#runs.cause;

  /** Call this with each snapshot. `isFirst`: Docker may have done anything before it. */
  changed(isFirst: boolean): void {
    this.#failed.clear();
    if (isFirst) this.#verified.clear();
    this.cause();
  }

  /** Whether a start may have failed recently. */
  get isSuspicious(): boolean {
    return performance.now() < this.#suspiciousUntilMs;
  }

  /** Has the container described again. */
  doubt(id: string): void {
    this.#verified.delete(id);
    this.cause();
  }

  /** Call this when Docker is about to change a container. `mayFail`: Weft was down, or has refused a request. */
  watch(mayFail: boolean, pauseMs = PAUSE_MS.first): void {
    const { docker, descriptions } = this.#options;
    if (mayFail) this.#suspiciousUntilMs = performance.now() + 2 * PAUSE_MS.last + PAUSE_MS.first;
    if (pauseMs === this.#pauseMs) return;
    this.#pauseMs = pauseMs;
    this.#cancel();
    this.#cancel = systemTimers.after(pauseMs, () => {
      for (const one of docker.snapshot?.containers ?? []) if (this.isSuspicious && !isRunning(one)) docker.forget(one.Id);
      // A container that has just joined shows that Docker is running.
      const isAwaited = descriptions.isAwaiting(pauseMs > PAUSE_MS.first);
      if (isAwaited || (docker.isRunning && (this.isSuspicious || this.#failed.size > 0))) docker.refresh();
      if (pauseMs < PAUSE_MS.last && !docker.api.isClosed) this.watch(false, 2 * pauseMs);
    });
  }

  end(): Promise<void> {
    this.#cancel();
    return this.#runs.end();
  }

  /** Empty while Docker's containers are unknown. */
  compare(containers = this.#options.docker.snapshot?.containers ?? []): Compared[] {
    const { docker, descriptions, starts, dropped } = this.#options;
    const startedMs = ({ Id }: Listed): number => Date.parse(docker.known(Id)?.State?.StartedAt ?? "");
    return containers.map((container) => {
      const { Id, State, Labels } = container;
      const owner = ownerAmong(containers, container) ?? successorOfOwner(containers, container);
      const places = endpointsOf(container).map((one) => ({ ...one, link: this.#linkOf(one) }));
      const signature = JSON.stringify([nameOf(container), places.map(({ EndpointID, link }) => [EndpointID, link])]);
      const verified = this.#verified.get(Id);
      const described = verified?.signature === signature ? verified.answer : undefined;
      const state = stateOf({
        status: isRunning(container) ? "running" : ["exited", "created"].includes(State) ? "stopped" : "changing",
        use: this.#useOf(container, owner),
        links: places.flatMap(({ link }) => link ?? []),
        isVerified: described !== undefined && !descriptions.awaits(container),
        isInspected: docker.known(Id) !== undefined && (owner === undefined || docker.known(owner.Id) !== undefined),
        // Docker gives a container a new namespace at each start, and others can only join that of a running one.
        isLeftBehind: owner !== undefined && isRunning(owner) && startedMs(container) < startedMs(owner),
        isManaged: !isRunning(container) && Boolean(Labels?.["com.docker.swarm.task.id"] || descriptions.sleeper.placeholderOf(Id)),
        ...starts.factsOf(container, owner?.Id),
      });
      const lost = places.flatMap(({ link, NetworkID = "" }) => (link === "lost" ? NetworkID : []));
      const isRetried = this.#busy.get(Id) === "start";
      return { container, state, owner, signature, described, lost, dropped: dropped.of(container), isRetried };
    });
  }

  #isOwn(network: string, orIpam = false): boolean {
    const { docker, records, driver } = this.#options;
    const { Driver, IPAM } = docker.snapshot?.networks.find(({ Id }) => Id === network) ?? {};
    return records.network(network) !== undefined || Driver === driver || (orIpam && IPAM?.Driver === driver);
  }

  #useOf(container: Listed, owner: Listed | undefined): Facts["use"] {
    const isOnWeft = (one: Listed): boolean => this.#options.docker.networksOf(one).some((id) => this.#isOwn(id, !isRunning(one)));
    const { dropped } = this.#options;
    if (isOnWeft(container)) return "own";
    if (!isRunning(container) && (dropped.lacksFirst(container) || dropped.of(container).length > 0)) return "own";
    if (owner !== undefined && isOnWeft(owner)) return "shared";
    return isRunning(container) && userNetworksOf(container).length > 0 ? "unknown" : "none";
  }

  #linkOf({ EndpointID, NetworkID = "" }: EndpointAnswer): Link | null {
    const { host, records, descriptions } = this.#options;
    if (!EndpointID || !this.#isOwn(NetworkID)) return null;
    const [path, network] = [records.endpoint(EndpointID)?.joined ?? "", records.network(NetworkID)?.network ?? ""];
    return descriptions.down.has(EndpointID) ? "lost" : (host.containers.interfaceState("docker", path, network) ?? "lost");
  }

  #act(): void {
    const { docker, descriptions } = this.#options;
    const all = this.compare();
    const running = new Set(all.flatMap(({ container }) => (isRunning(container) ? container.Id : [])));
    for (const id of this.#verified.keys()) if (!running.has(id)) this.#verified.delete(id);
    descriptions.forgetEnded();
    const count = (...actions: Action[]): number => [...this.#busy.values()].filter((one) => actions.includes(one)).length;
    const idle = all.filter(({ container: { Id } }) => !this.#busy.has(Id) && !this.#failed.has(Id));
    for (const one of idle) {
      const action = ACTIONS[one.state];
      if (action !== null && action !== "start" && (action !== "inspect" || count(action) < INSPECTIONS_MAX)) void this.#run(action, one);
    }
    // The oldest first, because Compose creates a container after those that it depends on.
    const createdMs = ({ container }: Compared): number => Date.parse(docker.known(container.Id)?.Created ?? "");
    if (count("inspect", "note") > 0) return;
    // One container of a project at a time. Those without a project may also depend on each other.
    const projectOf = ({ container }: Compared): string => container.Labels?.[PROJECT_LABEL] ?? "";
    const starting = new Set(all.filter(({ container }) => this.#busy.get(container.Id) === "start").map(projectOf));
    for (const one of idle.filter(({ state }) => state === "due").sort((a, b) => createdMs(a) - createdMs(b))) {
      if (starting.has(projectOf(one)) || count("start") >= STARTS_MAX) continue;
      starting.add(projectOf(one));
      void this.#run("start", one);
    }
  }

  async #run(action: Action, { container, owner }: Compared): Promise<void> {
    const { docker, starts, log } = this.#options;
    const { Id } = container;
    this.#busy.set(Id, action);
    try {
      if (action === "describe") await this.#describe(container);
      else if (action === "inspect") await Promise.all([docker.details(Id), owner && docker.details(owner.Id)]);
      else await starts[action](Id);
    } catch (error) {
      log.debug({ container: nameOf(container), action, reason: (error as Error).message }, "an action for a container has failed");
      this.#failed.add(Id);
    }
    this.#busy.delete(Id);
    this.cause();
  }

  /** The links are read before Docker is asked. One that is lost because the container is stopping is then never confirmed. */
  async #describe(container: Listed): Promise<void> {
    const { host, records, descriptions } = this.#options;
    await host.containers.settle(endpointsOf(container).flatMap(({ EndpointID = "" }) => records.endpoint(EndpointID)?.joined ?? []));
    const { signature } = this.compare([container])[0]!;
    const answer = await descriptions.describe(container);
    this.#verified.set(container.Id, { signature, answer });
  }
}

/** Finds the container that has replaced a sidecar's owner, among the services on which Compose has made the sidecar depend. */
function successorOfOwner(all: readonly Listed[], sidecar: Listed): Listed | undefined {
  if (ownerOf(sidecar) === undefined) return undefined;
  const needed = `,${sidecar.Labels?.["com.docker.compose.depends_on"]}`;
  const project = all.filter((one) => one.Labels?.[PROJECT_LABEL] === sidecar.Labels?.[PROJECT_LABEL] && ownerOf(one) === undefined);
  return project
    .sort((a, b) => (b.Created ?? 0) - (a.Created ?? 0))
    .find(({ Labels }) => needed.includes(`,${Labels?.[COMPOSE_SERVICE_LABEL]}:`));
}
