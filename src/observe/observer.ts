// Observes what Docker's containers talk to, on any network, with passive BPF programs on their parent cgroup (native/bpf/observe.c).
//
//   cgroups ─ whose cgroup? ──┐
//   kernel ── counts, DNS ──> edges ─> sightings for the history, and lines for the live views
//   Docker ── containers ─────┘
//
// The programs are attached without Docker's API, which at boot only answers after it has started its containers. They stay while Docker
// restarts. Weft's own sandboxes and virtual machines are recorded with or without Docker (sandboxes.ts).
import { existsSync, mkdirSync } from "node:fs";
import { basename } from "node:path";
import { pause, systemTimers, threadsMs } from "../base/clock.ts";
import { unavailable } from "../base/errors.ts";
import { type Job, job } from "../base/jobs.ts";
import { render } from "../base/phrase.ts";
import { IS_ROOTLESS } from "../base/platform.ts";
import { someOf } from "../base/text.ts";
import type { EndView } from "../controller/views/ends.ts";
import type { DockerMirror } from "../docker/mirror/mirror.ts";
import type { Recorder } from "../history/types.ts";
import { allOwnAddresses } from "../net/own-addresses.ts";
import { whyDockerIsHidden } from "../netns/dockerd.ts";
import type { Observing } from "../ports/observed.ts";
import { Cgroups, hasCgroupV2, isOwnContainer, parentOf, type Source } from "./cgroups.ts";
import { type Container, Containers } from "./containers.ts";
import { Edges, IDLE_MS, type Line } from "./edges.ts";
import { type Engine, Peers } from "./peers.ts";
import { ObservedSandboxes, serviceAt } from "./sandboxes.ts";
import { type TunnelOptions, Tunnels } from "./tunnels.ts";
import { type Carried, EngineSource, sharing } from "./without-bpf.ts";

const READING_MS = 1000;
/** How long `catchUp` waits at most, for a Docker that is slow to describe a container. */
const CATCH_UP_MS = 5000;
const EXPIRY_MS = 5000;
const RETRY_MS = 60_000;
/** How often a view lists the containers that can't be observed. */
const LIST_MS = 3000;
/** How long a running container may lack its cgroup, and how long the views tell of missed packets. */
const SETTLED_MS = 2000;
const MISSED_MS = 60_000;
const WITHOUT_BPF = "BPF isn't available here, as in an unprivileged container: give the networks `driver: weft`";

/** What the observer asks of the host. */
export interface Machine {
  readonly isRootless: boolean;
  readonly hasCgroupV2: () => boolean;
  readonly parentOf: typeof parentOf;
}

const THIS_MACHINE: Machine = { isRootless: IS_ROOTLESS, hasCgroupV2, parentOf };

export interface ObserverOptions {
  readonly machine?: Machine;
  readonly isOn: boolean;
  readonly mirror: DockerMirror;
  readonly docker: { readonly api: string; readonly plugin: string | null };
  readonly native: Observing & TunnelOptions["native"];
  readonly engine: Engine;
  /** For sandboxes, and for hosts that forbid BPF. */
  readonly carried?: Carried;
  /** Reports whether a sandbox of Weft is a user's, and belongs in the history. Absent: none does. */
  readonly isUsers?: (sandbox: string) => boolean;
  /** Null: the history is off. */
  readonly recorder: Recorder | null;
  readonly log: { info(fields: object, message: string): void };
}

/** Why no container can be observed, whatever Docker does. Null: nothing is in the way. */
function obstacle(machine: Machine, isOn: boolean): string | null {
  if (machine.isRootless) return "the daemon runs without root, and only root can observe containers";
  if (!machine.hasCgroupV2())
    return "this host uses cgroup v1, and observation needs cgroup v2: boot with `systemd.unified_cgroup_hierarchy=1`";
  return isOn ? null : "observation is off: run `weft observe on`";
}

export class Observer {
  readonly containers: Containers;
  /** When the kernel was last read, by the clock of the lines. */
  readMs = 0;
  readonly #options: ObserverOptions;
  readonly #machine: Machine;
  #obstacle: string | null;
  #readings: Job | null = null;
  #attached: { readonly folder: string; readonly cgroups: Source; readonly edges: Edges; readonly tunnels?: Tunnels } | null = null;
  #sandboxes: ObservedSandboxes | null = null;
  #sandboxesReadMs = 0;
  readonly #carried: (() => Carried) | undefined;
  readonly #peers: Peers;
  #failure: { readonly reason: string; readonly atMs: number } | null = null;
  /** The dockerd whose settings were last read. */
  #dockerd: { readonly pid: number | null; readonly parent: ReturnType<typeof parentOf> } | null = null;
  #isDockerSilent = false;
  #listedMs = Number.NEGATIVE_INFINITY;
  #expiredMs = 0;
  #missedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ObserverOptions) {
    this.#options = options;
    this.#machine = options.machine ?? THIS_MACHINE;
    this.#obstacle = obstacle(this.#machine, options.isOn);
    this.containers = new Containers(options.mirror, basename(options.docker.plugin ?? "weft", ".sock"), threadsMs);
    this.#peers = new Peers(this.containers, options.engine, allOwnAddresses);
    this.#carried = options.carried && sharing(options.carried);
    if (this.#obstacle === null) this.#startReading();
  }

  /** Resolves when the programs are attached or gone. Throws UNAVAILABLE, and stays off, if nothing can be observed. */
  async turn(isOn: boolean): Promise<void> {
    [this.#obstacle, this.#failure] = [obstacle(this.#machine, isOn), null];
    if (this.#obstacle === null) await this.#startReading().next();
    const reason = this.blindness;
    if (reason === null) return;
    const readings = this.#readings;
    [this.#obstacle, this.#readings] = [obstacle(this.#machine, false), null];
    await readings?.end();
    await this.#stop();
    if (isOn) throw unavailable(`cannot observe containers, because ${reason}`);
  }

  /** What `turn` hasn't achieved, as a sentence. Empty: all of Docker's containers are observed. */
  async shortfall(): Promise<string> {
    const { mirror, docker } = this.#options;
    if (!mirror.isRunning || (await mirror.read().catch(() => null)) === null) {
      const why = mirror.isRunning ? null : whyDockerIsHidden(docker.api);
      return `Weft observes no containers yet, because ${why ? render(why) : `no Docker answers at ${docker.api}: start it, or set docker.api`}`;
    }
    return this.#isPartial ? `Weft doesn't observe Docker's own networks, because ${WITHOUT_BPF}` : "";
  }

  get #isPartial(): boolean {
    return this.#attached?.cgroups instanceof EngineSource;
  }

  #startReading(): Job {
    const { engine, recorder } = this.#options;
    if (this.#sandboxes === null && this.#carried !== undefined && recorder !== null) {
      const parts = { engine, recorder, containers: this.containers, peers: this.#peers };
      this.#sandboxes = new ObservedSandboxes({ ...parts, carried: this.#carried(), isRecorded: this.#isRecorded });
    }
    this.#readings ??= job("observed-connections", () => this.#read(), { everyMs: READING_MS });
    return this.#readings;
  }

  get lines(): ReadonlySet<Line> {
    return this.#attached?.edges.lines ?? new Set();
  }

  /** Why no container is observed. Null: they are, or will be once Docker runs. */
  get blindness(): string | null {
    return this.#obstacle ?? this.#failure?.reason ?? null;
  }

  /** Views call this before each reading. Without observation or the plugin, Docker is only asked while a view is open. */
  async look(): Promise<void> {
    if (this.containers.isFollowed || threadsMs() - this.#listedMs < LIST_MS) return;
    const isFirst = threadsMs() - this.#listedMs > 2 * LIST_MS;
    this.#listedMs = threadsMs();
    const { mirror, docker } = this.#options;
    // A rootless Docker has no process that we could find, and neither has one beside the daemon's container.
    if (mirror.isRunning || (this.#machine.isRootless && existsSync(docker.api))) {
      const listed = mirror.promptly().then((snapshot) => (this.#isDockerSilent = snapshot === null));
      if (isFirst) await listed;
      return;
    }
    this.#isDockerSilent = false;
    if (this.#attached === null) for (const one of this.containers.all.values()) this.containers.stopped(one);
  }

  /** Resolves when the history has the traffic up to now. */
  async catchUp(): Promise<void> {
    const startMs = threadsMs();
    const waitWhile = async (isBehind: (edges: Edges) => boolean): Promise<void> => {
      while (this.#attached !== null && isBehind(this.#attached.edges) && threadsMs() - startMs < CATCH_UP_MS)
        await pause(systemTimers, READING_MS / 20);
    };
    // The engine reports its connections once a second, too.
    await waitWhile(() => this.readMs < startMs + (this.#isPartial ? READING_MS : 0));
    const { readMs } = this;
    await waitWhile((edges) => edges.holdsBack(readMs));
    while (this.#sandboxes?.isBusy && this.#sandboxesReadMs < startMs + READING_MS && threadsMs() - startMs < CATCH_UP_MS)
      await pause(systemTimers, READING_MS / 20);
  }

  /** Sentences on what the live views lack, and why. None: they show every container. The engine reports what is on Weft's networks. */
  unseen(): string[] {
    return this.#sentences(
      this.#unobserved().filter(this.#isBeside),
      (names) => `can't see the traffic of ${names} on Docker's own networks`,
    );
  }

  /** The same for the history, which needs observation on Weft's networks too, and the services of those containers. */
  unrecorded(): { readonly unseen: string[]; readonly unseenServices: string[] } {
    const all = this.#unobserved();
    const sandboxes = this.#obstacle === null ? [] : this.#options.engine.networks.ends().filter(this.#isRecorded);
    const unseenServices = [...new Set([...all.map(({ service }) => service), ...sandboxes.map(serviceAt)])].sort();
    const lack = (names: string): string => `can't record the traffic of ${names}`;
    const names = [...new Set(sandboxes.map(({ name }) => name))];
    const ofSandboxes = names.length === 0 ? [] : [`Weft ${lack(someOf(names))}, because ${this.#obstacle}`];
    return { unseen: [...this.#sentences(all, lack), ...ofSandboxes], unseenServices };
  }

  async end(): Promise<void> {
    await this.#readings?.end();
    await this.#stop();
  }

  async #stop(): Promise<void> {
    const sandboxes = this.#sandboxes;
    this.#sandboxes = null;
    await sandboxes?.close();
    await this.#detach();
  }

  readonly #isRecorded = ({ kind, host, id }: EndView): boolean =>
    (kind === "sandbox" || kind === "machine") && host === "" && this.#options.isUsers?.(id) === true;

  readonly #isBeside = (one: Container): boolean =>
    this.containers.placesOf(one).some(({ network }) => !network.isOfWeft && network.driver !== "null");

  /** The running containers that have a network, and that the programs don't see. */
  #unobserved(): Container[] {
    const nowMs = threadsMs();
    const isMissed = (one: Container): boolean =>
      this.blindness !== null ||
      (this.#isPartial ? this.#isBeside(one) : nowMs - one.sinceMs > SETTLED_MS && !this.#attached?.edges.observes(one));
    const hasNetwork = (one: Container): boolean => this.containers.placesOf(one).some(({ network }) => network.driver !== "null");
    return [...this.containers.all.values()].filter((one) => one.isRunning && isMissed(one) && hasNetwork(one) && !isOwnContainer(one.id));
  }

  #sentences(missed: readonly Container[], lack: (names: string) => string): string[] {
    const { mirror, docker } = this.#options;
    const hidden = mirror.isRunning || this.#machine.isRootless ? null : whyDockerIsHidden(docker.api);
    if (hidden !== null) return [`Weft sees none of Docker's containers, because ${render(hidden)}`];
    if ((this.#isDockerSilent && mirror.snapshot === null) || (mirror.failure !== null && mirror.isRunning))
      return ["Weft may not see all containers, because Docker's API doesn't answer"];
    const folder = this.#dockerd?.parent.folder ?? "Docker's cgroup";
    const reason =
      this.blindness ??
      (this.#isPartial
        ? WITHOUT_BPF
        : `only containers directly below ${folder} are observed: remove \`cgroup_parent\` or \`--cgroup-parent\``);
    const isFull = threadsMs() - this.#missedMs < MISSED_MS;
    return [
      ...(missed.length > 0 ? [`Weft ${lack(someOf(missed.map(({ name }) => name).sort()))}, because ${reason}`] : []),
      ...(isFull ? ["Weft misses some connections, because all containers together have too many peers"] : []),
    ];
  }

  async #read(): Promise<void> {
    const missed = (await this.#sandboxes?.read()) ?? 0;
    this.#sandboxesReadMs = threadsMs();
    if (this.#attached?.cgroups.exists === false) await this.#detach();
    if (this.#attached === null || !this.containers.isFollowed) await this.#attach();
    const { docker, mirror, recorder } = this.#options;
    if (this.#attached === null) {
      // Without Docker, the sandboxes are all that there is to observe.
      if (this.#sandboxes !== null && missed === 0 && !existsSync(docker.api)) recorder?.tick();
      return;
    }
    mirror.follow();
    const { cgroups, edges, tunnels } = this.#attached;
    const { ignored, gone } = edges.orders();
    const reading = await cgroups.read(ignored, gone, IDLE_MS);
    const nowMs = threadsMs();
    edges.follow(cgroups.news(), true, nowMs);
    if (edges.lacksCgroups(reading)) {
      cgroups.scan();
      edges.follow(cgroups.news(), true, nowMs);
    }
    this.#peers.begin(nowMs);
    edges.take((await tunnels?.mark(reading, nowMs)) ?? reading, nowMs);
    this.readMs = nowMs;
    if (reading.missedPackets + missed > 0) this.#missedMs = nowMs;
    else recorder?.tick();
    if (nowMs - this.#expiredMs < EXPIRY_MS) return;
    this.#expiredMs = nowMs;
    edges.expire(nowMs);
    this.containers.expire();
  }

  /** Attaches the programs where the running dockerd puts its containers, unless they are there. */
  async #attach(): Promise<void> {
    const { docker, mirror, native, engine, recorder, log } = this.#options;
    if (this.#failure !== null && threadsMs() - this.#failure.atMs < RETRY_MS) return;
    const pid = mirror.isRunning ? mirror.dockerd.pid() : null;
    const runsSystemd = existsSync("/run/systemd/system");
    // At boot, systemd holds Docker's socket before dockerd starts. Its settings are unknown then, and most hosts have the defaults.
    if (pid === null && (this.#dockerd !== null || !runsSystemd || !existsSync(docker.api))) return;
    if (pid !== this.#dockerd?.pid) this.#dockerd = { pid, parent: this.#machine.parentOf(mirror.dockerd.settings(), runsSystemd) };
    const { folder, isOfSystemd } = this.#dockerd.parent;
    if (this.#attached?.folder === folder || (isOfSystemd && !existsSync(folder))) return;
    await this.#detach();
    const newEdges = (): Edges => new Edges(this.containers, this.#peers, recorder);
    let cgroups: Cgroups | undefined;
    try {
      // Docker would create it for its first container, whose first packets would then be missed.
      mkdirSync(folder, { recursive: true });
      cgroups = new Cgroups(folder, native);
      const edges = newEdges();
      edges.follow(cgroups.news(), false, threadsMs());
      await native.startObserving(folder, edges.orders().ignored);
      edges.follow(cgroups.news(), false, threadsMs());
      const tunnels = new Tunnels({
        native,
        namespaceOf: cgroups.namespaceOf.bind(cgroups),
        ownerOf: (cgroup) => edges.ownerOf(cgroup),
        isAssigned: (address) => this.#peers.isAssigned(address),
      });
      this.#attached = { folder, cgroups, edges, tunnels };
      this.#failure = null;
      log.info({ cgroup: folder }, "observing Docker's containers");
    } catch (error) {
      await cgroups?.close();
      const { syscall, code, message } = error as NodeJS.ErrnoException;
      if (this.#carried !== undefined && (code === "EPERM" || code === "ENOSYS")) {
        [this.#attached, this.#failure] = [
          { folder, cgroups: new EngineSource(this.#carried(), engine, this.containers), edges: newEdges() },
          null,
        ];
        return log.info({ error: message }, "observing only Weft's networks, because BPF isn't available");
      }
      const reason = `the kernel doesn't accept the BPF programs that observe containers (${syscall ? `${syscall}: ${code}` : message})`;
      if (this.#failure === null) log.info({ error: message }, `containers on Docker's own networks aren't shown, because ${reason}`);
      this.#failure = { reason, atMs: threadsMs() };
    }
  }

  async #detach(): Promise<void> {
    const source = this.#attached?.cgroups;
    this.#attached = null;
    await source?.close();
  }
}
