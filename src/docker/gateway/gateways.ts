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
// Routes are only set when their inputs change. A container's programs may have deleted the default route on purpose, as VPN clients do.
import { pause, systemTimers } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { ContainerKernel, ContainerLayout } from "../../netns/container-kernel.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { DockerHost } from "../host.ts";
import { containerIn, type DockerContext } from "../host.ts";
import { isConnected, readContainer, type StoredContainer, type StoredEndpoint } from "../mirror/files/container.ts";
import type { DockerEndpoint } from "../records.ts";
import { type Arrangement, arrangementOf, defaultRoutes } from "./arrangement.ts";
import { withHostEnds } from "./host-ends.ts";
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
const isClosed = (endpoint: DockerEndpoint): boolean => endpoint.isClosed === true || endpoint.held !== undefined;

/** All maps and sets are by the paths of containers' namespaces. */
export class Gateways {
  readonly #options: GatewaysOptions;
  readonly #replaceable: ReplaceableRoutes;
  readonly #locks = new KeyedLocks();
  /** Containers that Docker is connecting, and until when Weft waits for that. */
  readonly #watched = new Map<string, number>();
  #isWatching = false;
  /** Threads that wait to close a namespace, and to arrange it. */
  readonly #closing = new Map<string, Promise<unknown>>();
  readonly #awaited = new Set<string>();
  /** Why containers couldn't be arranged, and why some of their ports aren't published. */
  readonly #failures = new Map<string, string>();
  readonly #conflicts = new Map<string, string>();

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
        this.#closing.set(path, Promise.allSettled([this.#closing.get(path), closing]));
      }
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
  async open(path: string): Promise<void> {
    const { records } = this.#options;
    const isReadable = orNull(() => this.read(path)) !== null;
    if (isReadable || records.endpointsIn(path).some(([, one]) => one.path === "stub")) return await this.arrange(path);
    const ids = records.endpointsIn(path).map(([id]) => id);
    await this.#inTurn(path, () => this.#finish(path, ids, { inputs: "", stub: undefined }));
  }

  /** Call this when Docker has finished a change. Never rejects: a failure becomes a warning, and the next call tries again. */
  arrange(namespacePath: string): Promise<void> {
    return this.#attempt(namespacePath, true);
  }

  /** Call this at the start, and from time to time. `isThorough`: Docker may have changed containers without telling Weft. */
  async review(isThorough: boolean): Promise<void> {
    const { records } = this.#options;
    const endpoints = records.joined.map((id) => records.endpoint(id)!);
    const all = new Set(endpoints.map(({ joined }) => joined!));
    for (const known of [this.#failures, this.#conflicts, this.#closing])
      for (const path of known.keys()) if (!all.has(path)) known.delete(path);
    this.#replaceable.keepOnly(all);
    for (const { joined } of endpoints.filter(isClosed)) if (!this.#failures.has(joined!)) this.#watch(joined!);
    // A route that has made room for Docker's stays aside if Docker then fails.
    const unfinished = endpoints.flatMap((one) => (one.arranged === undefined || isClosed(one) || one.hasNetAdmin ? one.joined! : []));
    for (const path of isThorough ? all : new Set([...unfinished, ...this.#failures.keys(), ...this.#conflicts.keys()]))
      await this.#attempt(path, false);
  }

  /** Call this before an endpoint is removed from its container. After the last one, Docker sends no more requests about the container. */
  leave(id: string): Promise<void> {
    const { records, kernel, log } = this.#options;
    const path = records.endpoint(id)?.joined ?? "";
    return this.#inTurn(path, async () => {
      const endpoint = records.endpoint(id);
      if (endpoint?.held !== undefined) await kernel.renameLink(heldName(endpoint.held), endpoint.held);
      if (endpoint === undefined || records.endpointsIn(path).length > 1 || kernel.namespaceInode(path) === null) return;
      this.#replaceable.forget(path);
      if (endpoint.awaitsLists && isClosed(endpoint)) await kernel.openNamespace(path);
      const view = containerIn(this.#options.host, path);
      if (!isClosed(endpoint) && (endpoint.path === undefined || !view?.sandbox.foreign?.length)) return;
      // Docker believes that its own default routes are still there.
      const { endpoints } = this.read(path);
      const remaining = endpoints.filter((one) => one.id !== id && !one.isOnGatewayBridge).map(({ mac }) => mac);
      const routes = defaultRoutes(dockersChoice(endpoints)).filter(({ mac }) => remaining.includes(mac));
      const own = view?.endpoints.flatMap(({ gatewayIpv4, gatewayIpv6 }) => [gatewayIpv4 ?? [], gatewayIpv6 ?? []].flat()) ?? [];
      const droppedGateways = routes.length > 0 ? own : [];
      if (remaining.length > 0) await kernel.arrangeContainer({ namespace: path, names: {}, routes, droppedGateways });
    }).catch(({ message }: Error) => log.debug({ reason: message }, "cannot restore a container's default route"));
  }

  warningsOf({ id, name, namespacePath }: SandboxRecord): Diagnostic[] {
    const [failure, conflict] = [this.#failures.get(namespacePath), this.#conflicts.get(namespacePath)];
    const [cutOff, idle] = [diagnostic("container-cut-off", name), diagnostic("container-ports-idle", name)];
    return [
      failure &&
        this.#needsArranging(namespacePath) &&
        (!this.#options.host.containers.hasEnded(id) || this.isStarting(namespacePath)) &&
        cutOff`container ${name} may be cut off, because Weft couldn't set up its routes and ports (${failure}): ${remedy`run ${command(`docker restart ${name}`)}`}`,
      conflict && idle`some ports of container ${name} don't reach it, because ${conflict}: ${remedy`choose other ports`}`,
    ].flatMap((one) => one || []);
  }

  end(): void {
    this.#watched.clear();
    this.#replaceable.keepOnly(new Set());
  }

  #watch(path: string): void {
    if (!this.#watched.has(path)) this.#watched.set(path, performance.now() + START_MS);
    if (!this.#isWatching) void this.#followStore();
  }

  async #followStore(): Promise<void> {
    const { docker, records } = this.#options;
    this.#isWatching = true;
    const [seen, busy] = [new Map<string, string>(), new Set<string>()];
    let [revision, versions] = [null as bigint | null, new Map<string, string>()];
    while (this.#watched.size > 0) {
      await pause(systemTimers, WATCH_MS * Math.min(this.#watched.size, 5));
      const [paths, before] = [[...this.#watched.keys()], revision];
      revision = docker.files.revision;
      // Reading each container after each change would keep the main thread busy while many start.
      const found = revision === before && paths.every((path) => versions.has(path)) ? undefined : docker.files.versions(paths);
      if (found !== undefined) versions = new Map(paths.map((path, at) => [path, found?.[at] ?? String(revision)]));
      const closed = new Set([...records.endpoints.values()].filter(isClosed).map(({ joined }) => joined));
      for (const [path, endMs] of this.#watched) {
        const isOpen = !closed.has(path);
        if (performance.now() > endMs && this.isStarting(path)) this.#watched.set(path, endMs + START_MS);
        const isLate = !isOpen && performance.now() > this.#watched.get(path)!;
        if (isLate && !this.#failures.has(path)) this.#failed(path, "Docker hasn't finished connecting it");
        if (isOpen || isLate) for (const known of [this.#watched, seen]) known.delete(path);
        else if (!busy.has(path) && seen.get(path) !== versions.get(path)) {
          seen.set(path, versions.get(path)!);
          busy.add(path);
          void this.#attempt(path, false).then(() => busy.delete(path));
        }
      }
    }
    this.#isWatching = false;
  }

  #inTurn<T>(path: string, work: () => Promise<T>): Promise<T> {
    return this.#locks.run([exclusive(path)], work);
  }

  #attempt(path: string, isFinal: boolean): Promise<void> {
    return this.#inTurn(path, () => this.#arrange(path, isFinal)).catch(({ message }: Error) => this.#failed(path, message));
  }

  #failed(namespacePath: string, reason: string): void {
    if (this.#needsArranging(namespacePath)) this.#failures.set(namespacePath, reason);
  }

  /** Containers that Docker routes by itself work anyway, once their lists are known. */
  #needsArranging(namespacePath: string): boolean {
    return this.#options.records.endpointsIn(namespacePath).some(([, one]) => one.path === "stub" || (isClosed(one) && !one.awaitsLists));
  }

  async #update(id: string, change: (endpoint: DockerEndpoint) => DockerEndpoint): Promise<void> {
    const endpoint = this.#options.records.endpoint(id);
    if (endpoint?.joined) await this.#options.records.setEndpoint(id, change(endpoint));
  }

  /** `isFinal`: Docker has bound all ports that it is going to bind. */
  async #arrange(path: string, isFinal: boolean): Promise<void> {
    const { host, records, kernel } = this.#options;
    const own = records.endpointsIn(path);
    if (own.length === 0 || this.#awaited.has(path)) return;
    const container = this.read(path);
    const { isStarting, endpoints } = container;
    const isBinding = endpoints.some(({ isOnGatewayBridge, hasPorts, bound }) => isOnGatewayBridge && hasPorts && bound.length === 0);
    const ids = own.map(([id]) => id);
    if (!isConnected(container, ids) || (isStarting ? isBinding && !isFinal : kernel.namespaceInode(path) === null)) return;
    const view = containerIn(host, path);
    if (view === undefined) return;

    const arrangement = arrangementOf(container, view, records, this.#options.settings());
    const { stub, routes, layout, inputs } = arrangement;
    const held = own.flatMap(([, one]) => one.held ?? []);
    // Docker has routed a starting container correctly if it wasn't closed.
    const isDue =
      layout !== null && own.every(([, one]) => one.arranged !== inputs) && (!isStarting || own.some(([, one]) => isClosed(one)));
    if (isDue && stub !== undefined) await this.#unplug(path, stub);
    const routing = host.containers.route(view.sandbox.id, await withHostEnds(kernel, view.sandbox, endpoints, routes)).then((conflict) => {
      if (conflict === null) this.#conflicts.delete(path);
      else this.#conflicts.set(path, conflict);
    });
    // Docker may not be waiting, so a container with a stub gets its routes first. Any other may need the host's rules to confine it.
    if (stub === undefined) await routing;
    else routing.catch(() => {});
    for (const name of held) await kernel.renameLink(heldName(name), name).catch(() => {});
    const whole = isDue ? { ...layout, namespace: path } : null;
    if (whole !== null && isStarting && held.length > 0) return this.#arrangeLater(whole, endpoints, routing, ids, arrangement);
    await this.#replaceable.keep(path, layout?.routes ?? [], async () => whole && (await kernel.arrangeContainer(whole)));
    await routing;
    await this.#finish(path, ids, arrangement);
  }

  #arrangeLater(
    layout: ContainerLayout,
    endpoints: readonly StoredEndpoint[],
    routing: Promise<void>,
    ids: string[],
    arrangement: Arrangement,
  ): void {
    const path = layout.namespace;
    this.#awaited.add(path);
    const macs = endpoints.flatMap(({ mac }) => mac || []);
    // This waits for Docker, so Docker must not wait for a lease meanwhile.
    this.#replaceable.forget(path);
    const wait = (): Promise<void> => this.#options.kernel.awaitContainer(layout, macs, START_MS);
    const arranging = this.#replaceable.keep(path, layout.routes, () => this.#patiently(path, wait));
    Promise.all([arranging, routing])
      .then(() => this.#inTurn(path, () => this.#finish(path, ids, arrangement)))
      .catch(({ message }: Error) => this.#failed(path, message))
      .finally(() => this.#awaited.delete(path));
  }

  async #finish(path: string, ids: readonly string[], { inputs, stub }: Pick<Arrangement, "inputs" | "stub">): Promise<void> {
    const { records, kernel } = this.#options;
    const due = ids.filter((id) => {
      const endpoint = records.endpoint(id);
      return endpoint !== undefined && (endpoint.arranged !== inputs || isClosed(endpoint));
    });
    if (due.some((id) => isClosed(records.endpoint(id)!))) {
      await this.#closing.get(path);
      await kernel.openNamespace(path);
    }
    const done = { arranged: inputs, ...(stub && { stub: stub.id }) };
    await Promise.all(due.map((id) => this.#update(id, ({ isClosed: _, held: __, ...rest }) => ({ ...rest, ...done }))));
    for (const known of [this.#closing, this.#failures]) known.delete(path);
  }

  /** Up to Docker 27, both ends are on the host at first. */
  async #unplug(path: string, { mac, hostName }: StoredEndpoint): Promise<void> {
    const { kernel } = this.#options;
    const inside = async () => (kernel.namespaceInode(path) === null ? [] : await kernel.links(path));
    const isStub = (one: { mac: string; name: string }): boolean => one.mac === mac || one.name === hostName;
    // Docker may move it at any moment, but only in this direction.
    const link = (await kernel.links(null)).find(({ name }) => name === hostName) ?? (await inside()).find(isStub);
    if (link?.peer === undefined) throw new Error("its interface on docker_gwbridge wasn't found");
    await kernel.unplugVeth(link.peer, link.index);
  }
}
