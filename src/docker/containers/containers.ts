// What Docker doesn't tell its drivers: the names, aliases and labels of containers, their health, and that it is about to stop one.
// Docker's own API provides this. It is asked after a container has joined, because Docker would otherwise wait for itself. Until then, the
// container has what Docker's files say (identity.ts).
//
//   joined ─> rounds, until Docker lists the container ─> name, aliases, labels, service
//                                                      └─> events: a container is renamed, paused, unhealthy, or about to stop
import { constants } from "node:os";
import { setTimeout as wait } from "node:timers/promises";
import { ignore, type Job, job } from "../../base/jobs.ts";
import { shortId } from "../../base/text.ts";
import { race } from "../../base/waiting.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { noteDockerRuns } from "../../netns/dockerd.ts";
import { SERVICE_LABEL, wantsService } from "../../projects/labels.ts";
import { GatewayBridge } from "../gateway/bridge.ts";
import type { Gateways } from "../gateway/gateways.ts";
import { containerIn, type DockerContext } from "../host.ts";
import { type Connected, endpointsOf, type NetworkAnswer } from "../mirror/answers.ts";
import { DockerApi, type DockerEvent, DockerRefusal } from "../mirror/api.ts";
import { LanRanges } from "../networks/lan-ranges.ts";
import type { DockerNetwork } from "../records.ts";
import type { HealthConfig } from "../sleep/early-health.ts";
import type { StateAnswer } from "../sleep/engine-sleeper.ts";
import { DockerSleeper } from "../sleep/sleeper.ts";
import { bridgeGateways, extraHosts } from "./extra-hosts.ts";
import { bare, beforeService, descriptionOf } from "./identity.ts";
import { type LabelledContainer, sortLabels } from "./labels.ts";
import { LateLists } from "./late-lists.ts";
import { DockerListing, labelsAmong } from "./listing.ts";
import { listSources } from "./lists.ts";
import { DockerNames } from "./names.ts";
import { notReadyIn } from "./readiness.ts";

const PAUSE_FIRST_MS = 20;
/** After about a minute, the container is given up until Docker's next request. */
const PAUSE_LAST_MS = 30_000;
const SETTLE_PAUSE_LAST_MS = 500;
/** When the pauses have grown this long, Docker has had enough time to move an interface into a running container. */
const UNSEEN_PAUSE_MS = 2000;
const VERSION_MS = 3000;
const STOP_SIGNAL = "SIGTERM";
const STATE_PAUSE_MS = 500;
const LIST_PAUSE_MS = 500;
/** The events after which a container can or can no longer serve. */
const STATE_EVENTS = ["health_status", "pause", "unpause"];
/** The events after which names may lead elsewhere. The last two are those of networks. */
const NAME_EVENTS = ["rename", "connect", "disconnect"];

interface ContainerAnswer extends LabelledContainer, Connected, Pick<StateAnswer, "State"> {
  readonly Config: LabelledContainer["Config"] & { readonly Hostname: string; readonly StopSignal?: string };
  readonly HostConfig?: { readonly ExtraHosts?: readonly string[] | null };
}

export interface DockerContainersOptions extends Pick<DockerContext, "host" | "records" | "log" | "driver" | "settings"> {
  /** The socket of Docker's API. */
  readonly socket: string;
  readonly gateways: Pick<Gateways, "open">;
  /** Called when Docker's networks may have changed, or a placeholder has left one. */
  readonly networksChanged?: () => void;
  /** Removes the containers that have ended while Docker's events weren't followed. */
  readonly removeEnded?: () => Promise<unknown>;
  /** Called when Docker's events begin to arrive, and with each event of a container. */
  readonly following?: () => void;
  /** Called when Docker has started a container, connected a running one to a network, or disconnected it. */
  readonly reconnected?: (namespacePath: string) => void;
  readonly happened?: (action: string, container: string, name: string) => void;
}

export class DockerContainers {
  readonly #options: DockerContainersOptions;
  readonly api: DockerApi;
  /** For all parts of the plugin. */
  readonly context: DockerContext;
  readonly sleeper: DockerSleeper;
  readonly names: DockerNames;
  readonly listing: DockerListing;
  readonly lanRanges: LanRanges;
  readonly lateLists: LateLists;
  readonly gatewayBridge: GatewayBridge;
  readonly #relisting: Job;
  /** The endpoints whose containers are still being looked for. */
  readonly #awaited = new Set<string>();
  /** The endpoints of containers that couldn't have their names. */
  readonly #unnamed = new Set<string>();
  /** The names of running containers in whose namespaces no interface was found, by their endpoints. */
  readonly #unseen = new Map<string, string>();
  /** The sandboxes of containers, by Docker's ids. */
  readonly #sandboxes = new Map<string, string>();
  readonly #locks = new KeyedLocks();
  /** Docker's names for its networks, by id. */
  #networkNames = new Map<string, string>();
  /** Docker's networks at the last check. */
  #networks: ReadonlyMap<string, DockerNetwork> = new Map();
  /** How often Docker has reported a new name. */
  #renames = 0;
  #pauseMs = PAUSE_FIRST_MS;
  #timer: NodeJS.Timeout | undefined;
  #isSettling = false;
  /** Whether an interface may still be on the host. */
  #isUnsettled = false;
  #isAsking = false;
  #isFollowing = false;
  #isOver = false;

  constructor(options: DockerContainersOptions) {
    this.#options = options;
    const { host, records, log, driver, settings } = options;
    this.api = new DockerApi(options.socket);
    const context: DockerContext = {
      ...{ host, records, log, driver, settings, api: this.api },
      isDockerRunning: () => this.isDockerRunning,
      // A container that has just joined shows that Docker is running.
      ask: async <T>(path: string) =>
        this.isDockerRunning || this.#awaited.size > 0 ? await this.api.get<T>(path).catch(() => null) : null,
      networkName: (id) => this.#networkNames.get(id) ?? shortId(id),
    };
    this.context = context;
    this.listing = new DockerListing(this.api, records);
    this.#relisting = job("docker-listing", () => this.listing.readWithOptions(), { pauseMs: LIST_PAUSE_MS, failed: ignore });
    this.sleeper = new DockerSleeper({ ...context, listing: this.listing, learnState: (container) => this.#learnState(container) });
    this.names = new DockerNames({ ...context, isFollowing: () => this.#isFollowing });
    this.gatewayBridge = new GatewayBridge(context);
    this.lanRanges = new LanRanges(context);
    this.lateLists = new LateLists({ ...context, gateways: options.gateways });
    // Unknown ones were just started by Docker.
    this.learn(this.api.isDockerRunning ? records.joined : records.joined.filter((id) => records.endpoint(id)?.stopSignal === null));
  }

  /** Takes a few seconds at most, so Docker may be waiting for the answer. */
  async learnVersion(): Promise<void> {
    const answer = await race([this.api.get<{ Version?: string }>("/version").catch(() => null), wait(VERSION_MS, null, { ref: false })]);
    if (answer?.Version !== undefined) await this.#options.records.setVersion(answer.Version);
  }

  /** Call this when Docker has sent a request, which shows that it is running. From then on, changes to its containers are followed. */
  heard(): void {
    noteDockerRuns(this.#options.socket);
    if (!this.#isFollowing && this.#awaited.size === 0) this.learn(this.#options.records.joined);
  }

  /** Call this every few seconds. Docker's events also matter while it sends no requests. */
  listen(): void {
    if (this.#isFollowing || !this.api.isDockerRunning) return;
    // A starting Docker accepts connections long before it answers.
    this.api.get("/version").then(
      () => this.#follow(),
      () => {},
    );
  }

  joined(endpoint: string): void {
    this.names.starting(endpoint);
    this.learn([endpoint]);
  }

  /** Looks up the containers of these endpoints as soon as Docker lists them. */
  learn(endpoints: Iterable<string>): void {
    for (const id of endpoints) this.#awaited.add(id);
    this.names.changed();
    this.#pauseMs = PAUSE_FIRST_MS;
    this.#plan();
    void this.#settle();
  }

  get isDockerRunning(): boolean {
    return this.#isFollowing ? !this.api.isDockerStopping : this.api.isDockerRunning;
  }

  /** Warns about containers whose namespaces are hidden from this daemon. */
  unseenWarnings(): Diagnostic[] {
    for (const id of this.#unseen.keys()) if (!this.#options.records.endpoint(id)?.joined) this.#unseen.delete(id);
    return [...new Set(this.#unseen.values())].map((name) => {
      const warn = diagnostic("container-hidden", name);
      return warn`container ${name} has its network namespace where Weft can't see it, so its name and labels have no effect, and policies block it: ${remedy`run Weft where it sees dockerd's process, set docker.api to dockerd's own socket, and restart the container`}`;
    });
  }

  /** Call this from time to time. Retries to give containers their names, and to let them join services that didn't exist before. */
  async describeRefused(): Promise<void> {
    const again = [...this.#unnamed, ...this.lateLists.awaited];
    if (again.length > 0) this.learn(again);
    const running = this.#running();
    for (const [container, id] of this.#sandboxes) if (!running.has(id)) this.#sandboxes.delete(container);
    this.names.forgetOthers(running);
    await this.#options.host.containers.enlistRefused();
  }

  /**
   * To be called now and then. Returns the networks that Docker no longer has, although it never reported their removal. New networks are
   * left out, because Docker may be about to store them.
   */
  async lostNetworks(): Promise<readonly string[]> {
    const { records } = this.#options;
    const before = this.#networks;
    this.#networks = new Map(records.networks);
    if (!this.#isFollowing) return [];
    const listed = await this.api.get<{ Id: string; Name?: string }[]>("/networks");
    this.#networkNames = new Map(listed.map(({ Id, Name = shortId(Id) }) => [Id, Name]));
    return [...before].flatMap(([id, record]) => (records.network(id) === record && !this.#networkNames.has(id) ? [id] : []));
  }

  /** Call this from time to time. Forgets the verdicts and warnings on the labels of containers that Docker no longer has. */
  async forgetRemoved(): Promise<void> {
    const { records } = this.#options;
    // The list may be an old one, if Docker hasn't answered since.
    if (this.#isFollowing && this.listing.warnings().length > 0) this.#relisting.cause();
    const stopped = records.labelled.filter((id) => !this.#sandboxes.has(id));
    if (!this.#isFollowing || stopped.length === 0) return;
    const listed = new Set((await this.api.get<{ Id: string }[]>("/containers/json?all=1")).map(({ Id }) => Id));
    await Promise.all(stopped.filter((id) => !listed.has(id)).map((id) => records.setGivenLabels(id, null)));
  }

  close(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
    void this.#relisting.end();
    this.api.close();
  }

  /** Finds interfaces as soon as Docker has moved them, even while its API doesn't answer. */
  async #settle(): Promise<void> {
    this.#isUnsettled = true;
    if (this.#isSettling) return;
    this.#isSettling = true;
    try {
      for (let pauseMs = PAUSE_FIRST_MS; this.#isUnsettled && !this.#isOver; pauseMs = Math.min(2 * pauseMs, SETTLE_PAUSE_LAST_MS)) {
        await wait(pauseMs, undefined, { ref: false });
        this.#isUnsettled = false;
        if ((await this.#options.host.containers.settle()) > 0) this.#isUnsettled = true;
      }
    } catch (error) {
      this.#options.log.warn({ reason: (error as Error).message }, "a container has no connectivity yet: retrying within a minute");
    }
    this.#isSettling = false;
  }

  #running(): Set<string> {
    return new Set(this.#options.host.sandboxes.list().map(({ sandbox }) => sandbox.id));
  }

  #plan(): void {
    clearTimeout(this.#timer);
    if (this.#awaited.size === 0 || this.#isAsking || this.#isOver) return;
    this.#timer = setTimeout(() => void this.#round(), this.#pauseMs);
    this.#timer.unref();
  }

  async #round(): Promise<void> {
    const { records } = this.#options;
    this.#isAsking = true;
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_LAST_MS);
    const byNetwork = new Map<string, string[]>();
    for (const id of this.#awaited) {
      const endpoint = records.endpoint(id);
      if (endpoint?.joined) byNetwork.set(endpoint.networkId, [...(byNetwork.get(endpoint.networkId) ?? []), id]);
      else {
        for (const known of [this.#awaited, this.#unnamed]) known.delete(id);
        this.names.described(id);
      }
    }
    await Promise.all(Array.from(byNetwork, ([network, endpoints]) => this.#askNetwork(network, endpoints)));
    // New containers often replace others.
    this.names.forgetOthers(this.#running());
    // Docker creates that bridge for the first container, without an event.
    void this.gatewayBridge.check();
    this.#isAsking = false;
    this.#plan();
  }

  async #askNetwork(network: string, endpoints: readonly string[]): Promise<void> {
    try {
      const { Name, Containers } = await this.api.get<NetworkAnswer>(`/networks/${network}`);
      if (Name !== undefined) this.#networkNames.set(network, Name);
      void this.#follow();
      await this.lanRanges.learn(network);
      const listed = new Map(Object.entries(Containers ?? {}).map(([container, { EndpointID }]) => [EndpointID, container]));
      await Promise.all(
        endpoints.map(async (id) => {
          const container = listed.get(id);
          if (container === undefined) return this.#failed([id], new Error("Docker doesn't list it on its network"));
          await this.#askContainer(container, id).catch((error: Error) => this.#failed([id], error));
          if (!this.#awaited.has(id)) this.names.described(id);
        }),
      );
    } catch (error) {
      this.#failed(endpoints, error as Error);
    }
  }

  async #askContainer(container: string, id: string): Promise<void> {
    const { host, records } = this.#options;
    const renames = this.#renames;
    const answer = await this.api.get<ContainerAnswer>(`/containers/${container}/json`);
    const { Name, Config, HostConfig } = answer;
    const sorted = await sortLabels(this.api, records, container, answer);
    const { labels } = sorted;
    const hosts = await extraHosts(HostConfig?.ExtraHosts ?? [], this.#options.settings, () => bridgeGateways(this.api));
    // Docker answers as soon as it has started the container, which is earlier than the next search for its interface.
    await host.containers.settle();
    const endpoint = records.endpoint(id);
    const view = containerIn(host, endpoint?.joined);
    const network = records.network(endpoint?.networkId ?? "")?.network;
    // It may get other networks before it runs.
    if (endpoint?.awaitsLists && answer.State?.Running === false) throw new Error("Docker hasn't started it yet");
    if (view !== undefined) await this.lateLists.apply(view.sandbox, listSources(container, answer, sorted), answer);
    if (view?.endpoints.some((one) => one.network.id === network && one.endpoint.guest?.isMoved === false)) {
      if (answer.State?.Running && this.#pauseMs >= UNSEEN_PAUSE_MS) this.#unseen.set(id, bare(Name));
      throw new Error("Docker hasn't started it yet");
    }
    this.#unseen.delete(id);
    // Otherwise the answer may have the old name.
    if (renames === this.#renames) this.#awaited.delete(id);
    if (endpoint === undefined || view === undefined || network === undefined) return; // it has left again
    const { sandbox } = view;
    const { Aliases = null } = endpointsOf(answer).find(({ EndpointID }) => EndpointID === id) ?? {};
    await this.sleeper.running(container, bare(Name));
    this.#sandboxes.set(container, sandbox.id);
    this.#options.reconnected?.(sandbox.namespacePath);
    await this.#learnState(container);
    this.sleeper.started(container);
    this.sleeper.replaced(bare(Name));
    const description = descriptionOf({ id: container, container: answer, sorted, hosts, network, aliases: Aliases });
    const first = endpoint.stopSignal === null ? beforeService(description) : description;
    const reason = await host.containers.describe(sandbox.id, first);
    if (reason === null) this.#unnamed.delete(id);
    else if (!this.#unnamed.has(id)) {
      this.#unnamed.add(id);
      const container = bare(Name);
      this.#options.log.warn({ container, reason }, "a container can only be found by its aliases, until its name is free");
    }
    if (endpoint.stopSignal !== null) return;
    // Only once, because users can choose another service later.
    const service = labels[SERVICE_LABEL];
    try {
      if (wantsService({ engine: "docker", labels })) await host.containers.applyDomainLabel(sandbox.id);
      else if (service && !(await host.containers.enlist(sandbox.id, service))) return;
    } finally {
      if (first !== description) await host.containers.describe(sandbox.id, description);
    }
    // Now that it is a member, Weft runs its health check early.
    if (answer.State?.Health?.Status === "starting") void this.#followState(container);
    const now = records.endpoint(id);
    if (now !== undefined) await records.setEndpoint(id, { ...now, stopSignal: Config.StopSignal || STOP_SIGNAL });
  }

  #failed(endpoints: readonly string[], { message: reason }: Error): void {
    const isTriedAgain = this.#pauseMs < PAUSE_LAST_MS;
    for (const id of endpoints) {
      if (this.#pauseMs >= UNSEEN_PAUSE_MS) this.lateLists.unanswered(id, reason);
      if (isTriedAgain) {
        this.#awaited.add(id);
        continue;
      }
      this.#awaited.delete(id);
      if (this.#options.records.endpoint(id)?.stopSignal !== null) continue;
      this.#options.log.warn(
        { endpoint: id, reason },
        "cannot find out the name of a Docker container: others can only reach it by its address",
      );
    }
  }

  /** Ends when Docker does. Docker is followed again after its next request. */
  async #follow(): Promise<void> {
    if (this.#isFollowing || this.#isOver) return;
    this.#isFollowing = true;
    const learnStates = (): void => {
      this.names.changed();
      // While Docker starts, it may have taken minutes to answer.
      if (this.lateLists.awaited.length > 0) this.learn(this.lateLists.awaited);
      for (const container of this.#sandboxes.keys()) void this.#followState(container);
      this.#relisting.cause();
      this.#afterRemoval(Promise.all([this.#options.removeEnded?.(), this.sleeper.findRemoved()]));
      this.learnVersion().catch(() => {});
      this.#options.following?.();
    };
    const actions = ["create", "start", "kill", "die", "destroy", "prune", ...NAME_EVENTS, ...STATE_EVENTS];
    await this.api.follow(actions, learnStates, (event) => this.#happened(event)).catch(() => {});
    this.#isFollowing = false;
    this.listing.clear();
    this.names.changed();
  }

  /** Asks whether the container can serve. One request at a time, so the last answer counts. */
  async #learnState(container: string): Promise<void> {
    await this.#locks.run([exclusive(container)], async () => {
      const answer = await this.api.get<StateAnswer & { Config?: HealthConfig }>(`/containers/${container}/json`);
      const sandbox = this.#sandboxes.get(container);
      if (sandbox === undefined) return;
      this.#options.host.containers.setNotReady(sandbox, this.sleeper.noted(container, sandbox, answer, notReadyIn(answer.State)));
    });
  }

  /** Asks until there is an answer, unless the container or Docker has ended. */
  async #followState(container: string): Promise<void> {
    const isOver = (error: Error): boolean => error instanceof DockerRefusal || !this.#isFollowing;
    while (!this.#isOver && !(await this.#learnState(container).then(() => true, isOver)))
      await wait(STATE_PAUSE_MS, undefined, { ref: false });
  }

  /** Docker may have removed its network while a placeholder was still on it. */
  #afterRemoval(removal: Promise<unknown>): void {
    const { networksChanged, log } = this.#options;
    removal.then(networksChanged, (error: Error) => log.warn({ reason: error.message }, "cannot remove what is left of a container"));
  }

  #happened({ Type, Action, Actor: { ID, Attributes = {} } }: DockerEvent): void {
    if (NAME_EVENTS.includes(Action) || ["die", "destroy"].includes(Action)) this.names.changed();
    // A container's event has its labels. Without any, it only matters if it ends what the list shows.
    const isLabelled = Action === "die" && labelsAmong(Attributes).length > 0;
    const mayEnd = ["die", "destroy", ...NAME_EVENTS].includes(Action) && this.listing.isNeeded;
    if (["start", "die", "destroy"].includes(Action)) this.listing.forget(ID);
    // No event shows a container's driver_opts.
    if (isLabelled || mayEnd || Action === "start") this.#relisting.cause();
    if (Type === "network" && ["create", "destroy"].includes(Action)) this.#options.networksChanged?.();
    if (Type === "network") {
      const id = this.#sandboxes.get(Attributes.container ?? "");
      const view = id === undefined ? undefined : this.#options.host.sandboxes.list().find(({ sandbox }) => sandbox.id === id);
      if (view === undefined) return;
      const { namespacePath, egress, ingress } = view.sandbox;
      this.#options.reconnected?.(namespacePath);
      // If Docker's files can't be read, only its API shows a network that bypasses the lists.
      if ((egress ?? ingress) !== undefined) this.learn(this.#options.records.endpointsIn(namespacePath).map(([endpoint]) => endpoint));
      return;
    }
    // The next look tries again.
    if (["create", "rename", "start", "destroy"].includes(Action)) this.sleeper.successors.review().catch(() => {});
    if (Action === "prune") this.sleeper.pruned();
    if (Action === "die") this.sleeper.ended(ID);
    if (Action === "rename") this.#renames++;
    const { host, records, log } = this.#options;
    const { name = "", signal } = Attributes;
    this.#options.happened?.(Action, ID, name);
    if (Action === "destroy") this.#afterRemoval(this.sleeper.removed(ID));
    const { sandbox } = host.sandboxes.list().find((one) => one.sandbox.id === this.#sandboxes.get(ID)) ?? {};
    if (sandbox === undefined) return;
    const endpoints = records.endpointsIn(sandbox.namespacePath);
    // Docker may not answer requests about a paused container until a health check that is running in it has timed out.
    if (Action === "pause") host.containers.setNotReady(sandbox.id, notReadyIn({ Paused: true }));
    // "health_status: unhealthy"
    if (STATE_EVENTS.includes(Action.split(":")[0]!)) void this.#followState(ID);
    if (Action === "rename") this.learn(endpoints.map(([id]) => id));
    if (Action !== "kill" || !endpoints.some(([, { stopSignal }]) => ends(Number(signal), stopSignal))) return;
    host.containers
      .drain(sandbox.id)
      .catch((error: Error) => log.warn({ container: name, reason: error.message }, "cannot drain a container"));
  }
}

/** Reports whether Docker uses this signal to stop containers. Other signals may mean anything to the program. */
function ends(signal: number, stopSignal: string | null): boolean {
  const name = (stopSignal ?? STOP_SIGNAL).replace(/^(?!SIG|\d)/, "SIG");
  return signal === constants.signals.SIGKILL || signal === (constants.signals[name as NodeJS.Signals] ?? Number(name));
}
