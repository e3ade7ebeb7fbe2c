// Docker's containers and networks, for all parts of the daemon. This folder reads Docker's events, lists and files.
//
//   an event ─> marks what it has outdated ─> one job lists that again ─> a new snapshot ─> the listeners
//
// Docker may drop events, so `refresh` lists everything. Lists never wait for a container's lock. Inspecting a container does, so its
// answer comes after a start or stop that is in progress. Unknown isn't absent: the snapshot is then null, and methods reject.
import { systemTimers, within } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import { compareText, shortId } from "../../base/text.ts";
import { type Connected, type Inspected, isRunning, type Listed, type NetworkAnswer, ownerOf } from "./answers.ts";
import { DockerApi, type DockerEvent, DockerTimeout, filters, ifRefused, PATIENT_MS, PROMPT_MS } from "./api.ts";
import type { Dockerd } from "./dockerd.ts";
import { DockerCapabilities } from "./files/capabilities.ts";
import { GATEWAY_BRIDGE } from "./files/container.ts";
import { DataRoot } from "./files/data-root.ts";

/** The events after which a list may differ. */
const OF_LISTS = ["create", "start", "die", "destroy", "rename", "connect", "disconnect"];
const OTHERS = ["attach", "kill", "stop", "prune", "health_status", "pause", "unpause"];
const EVENTS = filters({ type: ["container", "network"], event: [...OF_LISTS, ...OTHERS] });
/** With more outdated containers than this, all are listed. */
const FILTER_MAX = 50;
/** After the end of its events, a stopping Docker may still wait for its containers. */
const STOP_MS = 30_000;

export interface Snapshot {
  /** Differs for each data root. It is the id of the network `none`, because the id in /info only does so from Docker 23 on. */
  readonly installation: string;
  /** Stopped ones too. An object stays the same until its container is listed again. */
  readonly containers: readonly Listed[];
  readonly networks: readonly NetworkAnswer[];
}

export interface Listener {
  /** Called at once, before the snapshot shows the event. */
  happened?(event: DockerEvent): void;
  /** Called after each reading, and when Docker has ended. `before` null: anything may have happened. */
  changed(before: Snapshot | null): void;
}

export class DockerMirror {
  /** For commands, and for the code that podman shares. */
  readonly api: DockerApi;
  readonly dockerd: Dockerd;
  readonly files: DataRoot;
  readonly capabilities: DockerCapabilities;
  snapshot: Snapshot | null = null;
  version: string | undefined;
  /** Whether Docker's events arrive. */
  isFollowed = false;
  /** Why the last reading failed. */
  failure: Error | null = null;
  readonly #listeners: Listener[] = [];
  readonly #readings: Job = job("docker-mirror", () => this.#read());
  readonly #details = new Map<string, { readonly asked: Promise<Inspected | null>; answer?: Inspected | null }>();
  /** Ids of containers, and the words "containers" and "networks". */
  #outdated = new Set<string>();
  #isReading = false;
  #wantsEvents = false;
  #stopping = { pid: null as number | null, untilMs: 0 };

  constructor(dockerd: Dockerd) {
    this.dockerd = dockerd;
    this.api = new DockerApi(dockerd);
    this.files = new DataRoot(() => dockerd.root());
    this.capabilities = new DockerCapabilities(this.files);
  }

  listen(listener: Listener): void {
    this.#listeners.push(listener);
  }

  get isRunning(): boolean {
    if (this.isFollowed) return !this.dockerd.isStopping();
    const { pid, untilMs } = this.#stopping;
    return this.api.isDockerRunning && !(pid !== null && performance.now() < untilMs && pid === this.dockerd.pid());
  }

  /** Whether the snapshot shows all events so far. */
  get isCurrent(): boolean {
    return this.snapshot !== null && this.#outdated.size === 0 && !this.#isReading;
  }

  /** Call this every few seconds, to keep the snapshot current. */
  follow(): void {
    this.#wantsEvents = true;
    if (!(this.isFollowed && this.isCurrent) && this.isRunning) this.#readings.cause();
  }

  /** Lists the container with this id again soon, or everything. */
  refresh(id?: string): void {
    for (const one of id === undefined ? ["containers", "networks"] : [id]) this.#outdated.add(one);
    this.#readings.cause();
  }

  /** Returns a snapshot that shows all events so far. */
  async current(): Promise<Snapshot> {
    if (!(this.isFollowed && this.isCurrent)) await this.#readings.next();
    if (this.failure !== null || this.snapshot === null) throw this.failure ?? new Error("Docker isn't running");
    return this.snapshot;
  }

  /** The same while Docker may be waiting for Weft. Null: it doesn't answer in time. */
  promptly(): Promise<Snapshot | null> {
    return within(systemTimers, PROMPT_MS, this.current()).catch(() => null);
  }

  /** Lists everything now, the newest container first. */
  read(): Promise<Snapshot> {
    this.refresh();
    return this.current();
  }

  /** The same for a user's command. If Docker is too slow for the snapshot, this asks again and waits longer. */
  async readPatiently(): Promise<Pick<Snapshot, "containers" | "networks">> {
    try {
      return await this.read();
    } catch (error) {
      if (!(error instanceof DockerTimeout)) throw error;
      const containers = await this.api.get<Listed[]>("/containers/json?all=1", PATIENT_MS);
      return { containers, networks: await this.#networks(PATIENT_MS) };
    }
  }

  /** Asks Docker now. Null: it has no container with this name, or with an id that starts so. */
  inspect(container: string, timeoutMs?: number): Promise<Inspected | null> {
    return this.api.find<Inspected>(`/containers/${container}/json`, timeoutMs);
  }

  /** The same for a network, with its endpoints. These include the containers that are still starting. */
  network(network: string): Promise<NetworkAnswer | null> {
    return this.api.find<NetworkAnswer>(`/networks/${network}`);
  }

  /** Like `inspect`, but the answer lasts until the container's next event, or `forget`. */
  async details(id: string): Promise<Inspected | null> {
    const entry = this.#details.getOrInsertComputed(id, () => ({ asked: this.inspect(id) }));
    entry.asked.catch(() => this.forget(id));
    entry.answer = await entry.asked;
    return entry.answer;
  }

  /** That answer. Undefined: it is unknown. */
  known(id: string): Inspected | null | undefined {
    return this.#details.get(id)?.answer;
  }

  forget(id: string): void {
    this.#details.delete(id);
  }

  /** How the container has ended since its last start. Docker remembers the last 256 events since its own start. */
  async endings(container: string): Promise<string[]> {
    const wanted = filters({ container: [container], event: ["start", "kill", "die", "stop"] });
    const actions: string[] = [];
    await this.api.events(`since=1&until=${(Date.now() / 1000).toFixed(3)}&${wanted}`, ({ Action }) => actions.push(Action));
    return actions.slice(actions.lastIndexOf("start") + 1);
  }

  /** The ids of the container's networks. Until its first start, Docker only knows their names. */
  networksOf({ NetworkSettings }: Connected): string[] {
    const all = this.snapshot?.networks ?? [];
    const idOf = (key: string): string => (all.find(({ Name }) => Name === key) ?? all.find(({ Id }) => Id.startsWith(key)))?.Id ?? key;
    return Object.entries(NetworkSettings?.Networks ?? {}).map(([name, { NetworkID }]) => NetworkID || idOf(name));
  }

  networkName(id: string): string {
    return this.snapshot?.networks.find(({ Id }) => Id === id)?.Name ?? shortId(id);
  }

  end(): Promise<void> {
    this.#listeners.length = 0;
    this.api.close();
    return this.#readings.end();
  }

  async #read(): Promise<void> {
    this.#isReading = true;
    try {
      const isNew = !this.isFollowed;
      if (isNew && this.#wantsEvents) await this.#subscribe();
      if (isNew) this.#details.clear();
      const snapshot = await this.#list(isNew || this.failure !== null ? null : this.snapshot);
      [this.failure, this.#isReading] = [null, false];
      this.#publish(isNew || this.isFollowed ? snapshot : null);
    } catch (error) {
      [this.failure, this.#isReading] = [error as Error, false];
      this.#outdated.add("containers");
      this.#publish(this.isFollowed ? this.snapshot : null);
    }
  }

  async #list(before: Snapshot | null): Promise<Snapshot> {
    const outdated = this.#outdated;
    this.#outdated = new Set();
    const hasNetworks = !outdated.delete("networks") && before !== null;
    const isWhole = before === null || outdated.has("containers") || outdated.size > FILTER_MAX;
    const query = isWhole ? "" : `&${filters({ id: [...outdated] })}`;
    const listed = isWhole || outdated.size > 0 ? await this.api.get<Listed[]>(`/containers/json?all=1${query}`) : [];
    // After the containers, so that it has all their networks.
    const networks = hasNetworks ? before.networks : await this.#networks();
    const ids = new Set(listed.map(({ Id }) => Id));
    for (const id of isWhole ? this.#details.keys() : []) if (!ids.has(id)) this.forget(id);
    const others = isWhole ? [] : before.containers.filter(({ Id }) => !outdated.has(Id) && !ids.has(Id));
    return { installation: networks.find(({ Name }) => Name === "none")?.Id ?? "", containers: [...listed, ...others], networks };
  }

  /** Docker's order is random. */
  async #networks(timeoutMs?: number): Promise<NetworkAnswer[]> {
    return (await this.api.get<NetworkAnswer[]>("/networks", timeoutMs)).sort((a, b) => compareText(a.Id, b.Id));
  }

  #publish(snapshot: Snapshot | null): void {
    const before = this.snapshot;
    this.snapshot = snapshot;
    for (const listener of this.#listeners) listener.changed(before);
  }

  /** A proxy may refuse events. `follow` then lists everything each time. */
  async #subscribe(): Promise<void> {
    this.version = (await this.api.get<{ Version?: string }>("/version").catch(ifRefused))?.Version;
    const pid = this.dockerd.pid();
    await new Promise<void>((resolve) => {
      const begun = (): void => {
        [this.isFollowed, this.snapshot] = [true, null];
        resolve();
      };
      const ended = (): void => {
        resolve();
        if (!this.isFollowed) return;
        [this.isFollowed, this.#stopping] = [false, { pid, untilMs: performance.now() + STOP_MS }];
        this.#publish(null);
      };
      this.api.events(EVENTS, (event) => this.#happened(event), begun).then(ended, ended);
    });
  }

  #happened(event: DockerEvent): void {
    const { Type, Action, Actor } = event;
    const id = Type === "network" ? Actor.Attributes?.container : Actor.ID;
    if (id !== undefined) this.forget(id);
    const running = this.snapshot?.containers.find((one) => one.Id === id && isRunning(one));
    // Docker sends a network's event before it updates its list. Another event follows, unless the container keeps its state. Older Dockers
    // also send "die" too early, which is the only event of a sidecar's end.
    if (running !== undefined && (Type === "network" || (Action === "die" && ownerOf(running) !== undefined))) {
      const refresh = (): void => this.refresh(id);
      this.details(running.Id).then(refresh, refresh);
    } else if (OF_LISTS.includes(Action) && (Type !== "network" || id === undefined)) this.refresh(id ?? "networks");
    // Docker may create that network for a container, without an event.
    if (Action === "start" && !this.snapshot?.networks.some(({ Name }) => Name === GATEWAY_BRIDGE)) this.refresh("networks");
    for (const listener of this.#listeners) listener.happened?.(event);
  }
}
