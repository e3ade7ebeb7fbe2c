// Default routes of containers with NET_ADMIN. A VPN client runs `ip route replace default dev tun0`, and expects that no route is left if
// the tunnel fails. So Weft's route has the kernel's default metric there, as Docker's would.
//
// But Docker can't add its own route beside that one, which it tries when a user connects the running container to a bridge, or disconnects
// it. It doesn't tell the plugin beforehand, but it stores the new endpoint, and then writes the container's /etc/hosts. So Weft holds a
// lease on that file, which makes Docker wait while Weft sets that route or the VPN's aside, until the container is arranged again. Docker
// 29 writes the file too late. There, Weft sees the change of Docker's store, and has some tens of milliseconds.
import { systemTimers } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import type { ContainerKernel, ContainerLayout, FileCalls } from "../../netns/container-kernel.ts";
import { hostsFile, isAboutToJoin } from "../mirror/files/container.ts";
import type { DataRoot } from "../mirror/files/data-root.ts";
import type { DockerRecords } from "../records.ts";

export interface ReplaceableRoutesOptions {
  readonly records: Pick<DockerRecords, "network">;
  readonly files: DataRoot;
  readonly kernel: FileCalls & Pick<ContainerKernel, "setRouteMetrics">;
}

/** The pauses between attempts to lease a file that another process still has open for writing. */
const PAUSE_MS = { first: 2, last: 1024 };

const yielded = (routes: ContainerLayout["routes"]): ContainerLayout["routes"] =>
  routes.map((route) => ({ ...route, isReplaceable: false }));

export class ReplaceableRoutes {
  readonly #options: ReplaceableRoutesOptions;
  /** By the paths of containers' namespaces. */
  readonly #routes = new Map<string, ContainerLayout["routes"]>();
  /** The descriptors of their hosts files. */
  readonly #leases = new Map<string, number>();
  /** Not the locks of gateways.ts, which are held for too long: until the host's rules are in place. */
  readonly #locks = new KeyedLocks();
  #watched: { readonly path: string; readonly end: (() => void) | null } | null = null;
  /** Null: there are no leases. */
  #unwatchLeases: (() => void) | null = null;
  #revision: bigint | null = null;

  constructor(options: ReplaceableRoutesOptions) {
    this.#options = options;
  }

  /** Runs `arrange`, which may give the container these routes, and looks after them from then on. */
  keep(path: string, routes: ContainerLayout["routes"], arrange: () => Promise<unknown>): Promise<void> {
    return this.#locks.run([exclusive(path)], async () => {
      await arrange();
      if (!routes.some(({ isReplaceable }) => isReplaceable)) return;
      this.#routes.set(path, routes);
      this.#watchStore();
      this.#lease(path);
      await this.#options.kernel.setRouteMetrics(path, this.#isAboutToJoin(path) ? yielded(routes) : routes);
    });
  }

  /** Frees the default metric for Docker, until the next `keep`. Never rejects. If it fails, Docker reports that to the user. */
  async makeRoom(path: string): Promise<void> {
    const routes = this.#routes.get(path);
    if (routes === undefined) return;
    await this.#locks.run([exclusive(path)], () => this.#options.kernel.setRouteMetrics(path, yielded(routes))).catch(() => {});
  }

  forget(path: string): void {
    this.#routes.delete(path);
    this.#release(path);
    this.#watchStore();
  }

  keepOnly(paths: ReadonlySet<string>): void {
    for (const path of this.#routes.keys()) if (!paths.has(path)) this.forget(path);
  }

  #lease(path: string, pauseMs = PAUSE_MS.first): void {
    if (this.#leases.has(path) || !this.#routes.has(path)) return;
    const { files, kernel } = this.#options;
    const fd = orNull(() => kernel.openFile(hostsFile(files, path)));
    if (fd === null) return;
    this.#unwatchLeases ??= kernel.watchLeases(this.#writerWaits);
    this.#leases.set(path, fd);
    if (!kernel.leaseFile(fd)) this.#letWrite(path, pauseMs);
  }

  /** Takes the lease again afterwards. Docker 26 also writes the file at the end of a start, and a user may connect the container next. */
  #letWrite(path: string, pauseMs = PAUSE_MS.first): void {
    this.#release(path);
    if (pauseMs <= PAUSE_MS.last) systemTimers.after(pauseMs, () => this.#lease(path, 2 * pauseMs));
  }

  #release(path: string): void {
    const fd = this.#leases.get(path);
    if (fd !== undefined) this.#options.kernel.closeFile(fd);
    this.#leases.delete(path);
    if (this.#leases.size > 0) return;
    this.#unwatchLeases?.();
    this.#unwatchLeases = null;
  }

  readonly #writerWaits = (): void => {
    for (const [path, fd] of this.#leases) if (!this.#options.kernel.leaseFile(fd)) this.#yield(path).then(() => this.#letWrite(path));
  };

  /** The store's path changes when dockerd restarts. */
  #watchStore(): void {
    const path = this.#routes.size === 0 ? null : this.#options.files.storePath;
    if (path === (this.#watched?.path ?? null)) return;
    this.#watched?.end?.();
    this.#watched = path === null ? null : { path, end: orNull(() => this.#options.kernel.watchFile(path, () => this.#storeChanged())) };
  }

  #isAboutToJoin(path: string): boolean {
    const { files, records } = this.#options;
    return orNull(() => isAboutToJoin(files, path, (network) => records.network(network) !== undefined)) === true;
  }

  #storeChanged(): void {
    const { revision } = this.#options.files;
    if (revision === this.#revision) return;
    this.#revision = revision;
    for (const path of this.#routes.keys()) void this.#yield(path);
  }

  async #yield(path: string): Promise<void> {
    if (this.#routes.has(path) && this.#isAboutToJoin(path)) await this.makeRoom(path);
  }
}
