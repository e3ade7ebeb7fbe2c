// Makes Weft the gateway of Docker's containers, after Docker has connected them and before their programs start.
//
//   Join ─> the container is closed ─> Docker adds its interfaces ─> arrange ─> it is open ─> the program starts
//
// `arrange` takes the stub off docker_gwbridge (path.ts), publishes the ports that Docker has bound (ports.ts), sets the default routes
// (routes.ts), and renames interfaces (interface-names.ts). The stub stays in the container, because Docker finds it by name.
//
// From version 28.1, Docker sends EndpointOperInfo after each change to a container's networks, and waits for the answer. Earlier versions
// don't if the container has a stub, so Weft also watches Docker's store. Docker starts the program whatever happens, so a failure or a
// crash must leave the container closed:
//
//   Docker 28 and newer   a table in the namespace drops its packets, until `arrange` removes it
//   up to Docker 27       the namespace comes later. Until the stub is off the bridge or that table is in place, the interface is held: it
//                         has another name, so the start would fail
//
// phases.ts names the phases of a start, and chooses each next action. This file gathers its facts, and carries it out.
import { pause, systemTimers } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import type { SandboxView } from "../../controller/types.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { ContainerKernel, ContainerLayout } from "../../netns/container-kernel.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { DockerHost } from "../host.ts";
import { containerIn, type DockerContext } from "../host.ts";
import { readContainer, type StoredContainer, type StoredEndpoint } from "../mirror/files/container.ts";
import type { DockerEndpoint } from "../records.ts";
import { type Arrangement, arrangementOf, defaultRoutes } from "./arrangement.ts";
import { withHostEnds } from "./host-ends.ts";
import { type Cause, isShut, nextAction, phaseOf, progressOf, type Start, startIn } from "./phases.ts";
import { ReplaceableRoutes } from "./replaceable-routes.ts";
import { dockersChoice } from "./routes.ts";

/** After this time, Weft only goes on waiting for a namespace if Docker is still starting its container. */
const START_MS = 120_000;
/** Docker takes at least ten times as long from its last change of the store to the start of the program, and longer for many. */
const WATCH_MS = 8;

export interface GatewaysOptions extends Pick<DockerContext, "docker" | "records" | "log" | "settings"> {
  readonly host: Pick<DockerHost, "containers" | "sandboxes">;
  readonly kernel: ContainerKernel;
}

const heldName = (hostName: string): string => `${hostName}h`;

/** What only this daemon knows of a start. The rest is stored (phases.ts). */
interface Work {
  /** While Docker connects the container: until when Weft waits for that, and the version of Docker's records at the last look. */
  watch: { untilMs: number; seen: string | null; isBusy: boolean } | null;
  /** Settles when no thread waits to close the namespace. */
  closing: Promise<unknown> | null;
  /** Set while a thread waits to arrange it. `isOutdated`: Docker has finished another change meanwhile. */
  thread: { isOutdated: boolean } | null;
  /** Why it couldn't be arranged, and why some of its ports aren't published. */
  failure: string | null;
  conflict: string | null;
}

/** An action, with what it needs. */
type Step =
  | { readonly action: "wait" | "defer" | "open" }
  | {
      readonly action: "publish" | "arrange" | "arrange-later";
      readonly view: SandboxView;
      readonly endpoints: readonly StoredEndpoint[];
      readonly arrangement: Arrangement;
    };

export class Gateways {
  readonly #options: GatewaysOptions;
  readonly #replaceable: ReplaceableRoutes;
  readonly #locks = new KeyedLocks();
  /** By the paths of containers' namespaces. */
  readonly #starts = new Map<string, Work>();
  #isWatching = false;

  constructor(options: GatewaysOptions) {
    this.#options = options;
    this.#replaceable = new ReplaceableRoutes({ ...options, files: options.docker.files });
  }

  /** Reports whether the container's programs may be able to change its routes. */
  hasNetAdmin(namespacePath: string): boolean {
    return this.#options.docker.capabilities.riskIn(namespacePath) !== null;
  }

  /** Throws if Docker's files can't be read. */
  read(namespacePath: string): StoredContainer {
    return readContainer(this.#options.docker.files, namespacePath);
  }

  /** The interfaces in a container's namespace. Empty if Docker hasn't created that yet. */
  async linksIn(path: string): ReturnType<ContainerKernel["links"]> {
    const { kernel } = this.#options;
    return kernel.namespaceInode(path) === null ? [] : await kernel.links(path);
  }

  /** Docker may need many minutes for that, as for thousands of ports. */
  isStarting(path: string): boolean {
    return orNull(() => this.read(path).isStarting) === true;
  }

  /** Repeats a wait that has timed out. */
  async #patiently(path: string, wait: () => Promise<void>): Promise<void> {
    const lateMs = performance.now() + START_MS / 2;
    await wait().catch((error) =>
      performance.now() > lateMs && this.isStarting(path) ? this.#patiently(path, wait) : Promise.reject(error),
    );
  }

  /** Call this before Join is answered. `hostName`: of the interface that Docker is about to move. */
  close(id: string, hostName: string): Promise<void> {
    const { records, kernel } = this.#options;
    const path = records.endpoint(id)!.joined!;
    return this.#inTurn(path, async () => {
      const exists = kernel.namespaceInode(path) !== null;
      await this.#update(id, (one) => ({ ...one, ...(exists ? { isClosed: true } : { held: hostName }) }));
      if (exists) await kernel.closeNamespace(path, records.endpoint(id)?.awaitsLists === true);
      else if (await kernel.renameLink(hostName, heldName(hostName))) {
        const closing = this.#patiently(path, () => kernel.closeComingNamespace(path, heldName(hostName), hostName, START_MS));
        const work = this.#workOf(path);
        work.closing = Promise.allSettled([work.closing, closing]);
      }
      // Docker may give this endpoint the default route as soon as it has the answer.
      if (records.endpoint(id)?.path === "gateway") await this.#replaceable.makeRoom(path);
      this.#watch(path);
    });
  }

  /** Like `close`, for a container whose lists aren't known: other drivers' networks mustn't carry its traffic either. */
  async closeIfPossible(id: string, hostName: string): Promise<void> {
    const { records, kernel, docker, log } = this.#options;
    // Without dockerd's process, the namespace may appear where Weft can't see it. A held interface would then fail the start.
    if (kernel.namespaceInode(records.endpoint(id)!.joined!) === null && docker.dockerd.pid() === null) return;
    await this.close(id, hostName).catch(async ({ message }: Error) => {
      log.warn({ reason: message }, "cannot close a container's namespace: only Weft's networks wait for its allowlists");
      await this.#update(id, ({ isClosed: _, ...rest }) => rest);
    });
  }

  /** Ends that. Without Docker's files there is nothing to arrange, so the container keeps the routes that Docker has set. */
  open(path: string): Promise<void> {
    return this.#advance(path, "listed");
  }

  /** Call this when Docker has finished a change. Never rejects: a failure becomes a warning, and the next call tries again. */
  arrange(namespacePath: string): Promise<void> {
    return this.#advance(namespacePath, "finished");
  }

  /** Call this at the start, and from time to time. `isThorough`: Docker may have changed containers without telling Weft. */
  async review(isThorough: boolean): Promise<void> {
    const { records } = this.#options;
    const endpoints = records.joined.map((id) => records.endpoint(id)!);
    const all = new Set(endpoints.map(({ joined }) => joined!));
    for (const path of this.#starts.keys()) if (!all.has(path)) this.#starts.delete(path);
    this.#replaceable.keepOnly(all);
    for (const path of this.#shutPaths()) if (this.#workOf(path).failure === null) this.#watch(path);
    // A route that has made room for Docker's stays aside if Docker then fails.
    const unfinished = endpoints.flatMap((one) => (phaseOf(one) !== "arranged" || one.hasNetAdmin ? one.joined! : []));
    const troubled = [...this.#starts].flatMap(([path, { failure, conflict }]) => ((failure ?? conflict) === null ? [] : path));
    for (const path of isThorough ? all : new Set([...unfinished, ...troubled])) await this.#advance(path, "look");
  }

  /**
   * Prepares the container for losing an endpoint, and runs `remove`. Nothing is arranged in between, which would give the endpoint its
   * route back. After the last one, Docker sends no more requests about the container.
   */
  leave(id: string, remove?: () => Promise<void>): Promise<void> {
    const { records, log } = this.#options;
    const path = records.endpoint(id)?.joined ?? "";
    return this.#inTurn(path, async () => {
      await this.#handBack(id, path).catch(({ message }: Error) =>
        log.debug({ reason: message }, "cannot restore a container's default route"),
      );
      await remove?.();
    });
  }

  async #handBack(id: string, path: string): Promise<void> {
    const { records, kernel } = this.#options;
    const endpoint = records.endpoint(id);
    if (endpoint?.held !== undefined) await kernel.renameLink(heldName(endpoint.held), endpoint.held);
    if (endpoint?.isClosed) await this.#passOnClosing(path);
    if (endpoint === undefined || records.endpointsIn(path).length > 1 || kernel.namespaceInode(path) === null) return;
    this.#replaceable.forget(path);
    const wasShut = isShut(phaseOf(endpoint));
    if (endpoint.awaitsLists && wasShut) await kernel.openNamespace(path);
    const view = containerIn(this.#options.host, path);
    if (!wasShut && (endpoint.path === undefined || !view?.sandbox.foreign?.length)) return;
    // Docker believes that its own default routes are still there.
    const { endpoints } = this.read(path);
    const remaining = endpoints.filter((one) => one.id !== id && !one.isOnGatewayBridge).map(({ mac }) => mac);
    const routes = defaultRoutes(dockersChoice(endpoints), endpoint.hasNetAdmin).filter(({ mac }) => remaining.includes(mac));
    const own = view?.endpoints.flatMap(({ gatewayIpv4, gatewayIpv6 }) => [gatewayIpv4 ?? [], gatewayIpv6 ?? []].flat()) ?? [];
    const droppedGateways = routes.length > 0 ? own : [];
    if (remaining.length > 0) await kernel.arrangeContainer({ namespace: path, names: {}, routes, droppedGateways });
  }

  /** The table outlasts an endpoint that Docker has failed to connect. It goes when the container's other endpoints are arranged again. */
  async #passOnClosing(path: string): Promise<void> {
    const open = this.#options.records.endpointsIn(path).filter(([, one]) => !isShut(phaseOf(one)));
    await Promise.allSettled(open.map(([id]) => this.#update(id, (one) => ({ ...one, isClosed: true }))));
  }

  warningsOf({ id, name, namespacePath }: SandboxRecord): Diagnostic[] {
    const { failure, conflict } = this.#starts.get(namespacePath) ?? {};
    const cutOff = diagnostic("container-cut-off", name);
    const idle = diagnostic("container-ports-idle", name, { isUrgent: true });
    return [
      failure &&
        startIn(this.#options.records, namespacePath).needsArranging &&
        (!this.#options.host.containers.hasEnded(id) || this.isStarting(namespacePath)) &&
        cutOff`container ${name} may be cut off, because Weft couldn't set up its routes and ports (${failure}): ${remedy`run ${command(`docker restart ${name}`)}`}`,
      conflict && idle`some ports of container ${name} don't reach it, because ${conflict}: ${remedy`choose other ports`}`,
    ].flatMap((one) => one || []);
  }

  end(): void {
    for (const work of this.#starts.values()) work.watch = null;
    this.#replaceable.keepOnly(new Set());
  }

  #workOf(path: string): Work {
    return this.#starts.getOrInsert(path, { watch: null, closing: null, thread: null, failure: null, conflict: null });
  }

  #shutPaths(): ReadonlySet<string> {
    return new Set([...this.#options.records.endpoints.values()].flatMap((one) => (isShut(phaseOf(one)) ? one.joined! : [])));
  }

  #watch(path: string): void {
    this.#workOf(path).watch ??= { untilMs: performance.now() + START_MS, seen: null, isBusy: false };
    if (!this.#isWatching) void this.#followStore();
  }

  #watchedPaths(): string[] {
    return [...this.#starts].flatMap(([path, { watch }]) => (watch === null ? [] : path));
  }

  async #followStore(): Promise<void> {
    const { files } = this.#options.docker;
    this.#isWatching = true;
    let revision: bigint | null = null;
    let versions = new Map<string, string>();
    for (let count = this.#watchedPaths().length; count > 0; count = this.#watchedPaths().length) {
      await pause(systemTimers, WATCH_MS * Math.min(count, 5));
      const paths = this.#watchedPaths();
      const before: bigint | null = revision;
      revision = files.revision;
      // Reading each container after each change would keep the main thread busy while many start.
      const found = revision === before && paths.every((path) => versions.has(path)) ? undefined : files.versions(paths);
      if (found !== undefined) versions = new Map(paths.map((path, at) => [path, found?.[at] ?? String(revision)]));
      const shut = this.#shutPaths();
      for (const path of paths) {
        if (shut.has(path)) this.#lookIfChanged(path, versions.get(path)!);
        else this.#workOf(path).watch = null;
      }
    }
    this.#isWatching = false;
  }

  /** For a watched container that is still shut. `version` changes with Docker's records of it. */
  #lookIfChanged(path: string, version: string): void {
    const work = this.#workOf(path);
    const watch = work.watch!;
    if (performance.now() > watch.untilMs && this.isStarting(path)) watch.untilMs += START_MS;
    if (performance.now() > watch.untilMs) {
      if (work.failure === null) this.#failed(path, "Docker hasn't finished connecting it");
      work.watch = null;
    } else if (!watch.isBusy && watch.seen !== version) {
      watch.seen = version;
      watch.isBusy = true;
      void this.#advance(path, "look").then(() => {
        watch.isBusy = false;
      });
    }
  }

  #inTurn<T>(path: string, work: () => Promise<T>): Promise<T> {
    return this.#locks.run([exclusive(path)], work);
  }

  #failed(path: string, reason: string): void {
    if (startIn(this.#options.records, path).needsArranging) this.#workOf(path).failure = reason;
  }

  async #update(id: string, change: (endpoint: DockerEndpoint) => DockerEndpoint): Promise<void> {
    const endpoint = this.#options.records.endpoint(id);
    if (endpoint?.joined) await this.#options.records.setEndpoint(id, change(endpoint));
  }

  /** Carries out the next action. It only rejects if "open" fails, because no later look would repeat that. */
  #advance(path: string, cause: Cause): Promise<void> {
    return this.#inTurn(path, async () => {
      const start = startIn(this.#options.records, path);
      try {
        let step = this.#nextStep(start, cause);
        if (step.action === "arrange" && (await this.#noteNetAdmin(start))) step = this.#nextStep(start, cause);
        if (step.action === "defer") this.#workOf(path).thread!.isOutdated = true;
        if ("arrangement" in step) await this.#apply(start, step);
        if (step.action !== "open") return;
      } catch (error) {
        return this.#failed(path, (error as Error).message);
      }
      await this.#finish(start, { inputs: "", stub: undefined });
    });
  }

  /**
   * Join only asks that for containers that it closes. Any other has Docker's route, until it is connected to another driver's network.
   * Reports whether the records have changed.
   */
  async #noteNetAdmin({ path, phase, ids, hasNetAdmin }: Start): Promise<boolean> {
    if (isShut(phase) || hasNetAdmin || !this.hasNetAdmin(path)) return false;
    // On a full disk, the records only change in memory.
    await Promise.allSettled(ids.map((id) => this.#update(id, (one) => ({ ...one, hasNetAdmin: true }))));
    return true;
  }

  /** Gathers the facts for `nextAction`. Throws for "fail". */
  #nextStep(start: Start, cause: Cause): Step {
    const { host, records, kernel, settings } = this.#options;
    const { path } = start;
    const view = containerIn(host, path);
    const hasThread = Boolean(this.#starts.get(path)?.thread);
    let container: StoredContainer | null = null;
    let unreadable: unknown;
    try {
      if (start.phase !== "ended" && !hasThread) container = this.read(path);
    } catch (error) {
      unreadable = error;
    }
    let arrangement: Arrangement | undefined;
    const planned = (): Arrangement => {
      arrangement ??= arrangementOf(container!, view!, records, settings());
      return arrangement;
    };
    const action = nextAction(start, {
      cause,
      // Without a sandbox, Join is still under way, or the controller has ended the container.
      progress:
        container !== null && view === undefined ? "connecting" : progressOf(start, container, kernel.namespaceInode(path) !== null),
      hasThread,
      inputs: () => (planned().layout === null ? null : planned().inputs),
    });
    if (action === "fail") throw unreadable;
    if (action === "wait" || action === "defer" || action === "open") return { action };
    return { action, view: view!, endpoints: container!.endpoints, arrangement: planned() };
  }

  async #apply(start: Start, { action, view, endpoints, arrangement }: Extract<Step, { view: SandboxView }>): Promise<void> {
    const { host, kernel } = this.#options;
    const { path } = start;
    const { stub, routes, layout } = arrangement;
    if (action !== "publish" && stub !== undefined) await this.#unplug(path, stub);
    const routing = host.containers.route(view.sandbox.id, await withHostEnds(kernel, view.sandbox, endpoints, routes)).then((conflict) => {
      this.#workOf(path).conflict = conflict;
    });
    // Docker may not be waiting, so a container with a stub gets its routes first. Any other may need the host's rules to confine it.
    if (stub === undefined) await routing;
    else routing.catch(() => {});
    for (const name of start.held) await kernel.renameLink(heldName(name), name).catch(() => {});
    const whole = action === "publish" ? null : { ...layout!, namespace: path };
    if (action === "arrange-later") return this.#arrangeLater(start, whole!, endpoints, routing, arrangement);
    await this.#replaceable.keep(path, layout?.routes ?? [], async () => whole && (await kernel.arrangeContainer(whole)));
    await routing;
    await this.#finish(start, arrangement);
  }

  #arrangeLater(
    start: Start,
    layout: ContainerLayout,
    endpoints: readonly StoredEndpoint[],
    routing: Promise<void>,
    arrangement: Arrangement,
  ): void {
    const { path } = start;
    const work = this.#workOf(path);
    const thread = { isOutdated: false };
    work.thread = thread;
    const macs = endpoints.flatMap(({ mac }) => mac || []);
    // This waits for Docker, so Docker must not wait for a lease meanwhile.
    this.#replaceable.forget(path);
    const wait = (): Promise<void> => this.#options.kernel.awaitContainer(layout, macs, START_MS);
    const arranging = this.#replaceable.keep(path, layout.routes, () => this.#patiently(path, wait));
    Promise.all([arranging, routing])
      .then(() => this.#inTurn(path, () => this.#finish(start, arrangement)))
      .catch(({ message }: Error) => this.#failed(path, message))
      .finally(() => {
        work.thread = null;
        if (thread.isOutdated) void this.arrange(path);
      });
  }

  /** Opens the container, and only then stores that it is arranged. */
  async #finish({ path, ids }: Start, { inputs, stub }: Pick<Arrangement, "inputs" | "stub">): Promise<void> {
    const { records, kernel } = this.#options;
    const work = this.#workOf(path);
    const due = ids.filter((id) => {
      const endpoint = records.endpoint(id);
      return endpoint !== undefined && (endpoint.arranged !== inputs || isShut(phaseOf(endpoint)));
    });
    if (due.some((id) => isShut(phaseOf(records.endpoint(id)!)))) {
      await work.closing;
      await kernel.openNamespace(path);
    }
    const done = { arranged: inputs, ...(stub && { stub: stub.id }) };
    await Promise.all(due.map((id) => this.#update(id, ({ isClosed: _, held: __, ...rest }) => ({ ...rest, ...done }))));
    work.closing = null;
    work.failure = null;
  }

  /** Up to Docker 27, both ends are on the host at first. */
  async #unplug(path: string, { mac, hostName }: StoredEndpoint): Promise<void> {
    const { kernel } = this.#options;
    const isStub = (one: { mac: string; name: string }): boolean => one.mac === mac || one.name === hostName;
    // Docker may move it at any moment, but only in this direction.
    const link = (await kernel.links(null)).find(({ name }) => name === hostName) ?? (await this.linksIn(path)).find(isStub);
    if (link?.peer === undefined) throw new Error("its interface on docker_gwbridge wasn't found");
    await kernel.unplugVeth(link.peer, link.index);
  }
}
