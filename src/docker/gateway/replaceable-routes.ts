// Default routes of containers with NET_ADMIN. A VPN client runs `ip route replace default dev tun0`, and expects that no route is left if
// the tunnel fails. So Weft's route has the kernel's default metric there, as Docker's would.
//
// But Docker can't add its own route beside that one, which it tries when a user connects the running container to a bridge, or
// disconnects it. Docker stores the new endpoint some tens of milliseconds earlier. So Weft watches Docker's store, and gives its route the
// next metric until it has arranged the container again.
import { type FSWatcher, watch } from "node:fs";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import type { ContainerKernel, ContainerLayout } from "../../netns/container-kernel.ts";
import { isAboutToJoin } from "../files/container.ts";
import { type DataRoot, orNull } from "../files/data-root.ts";
import type { DockerRecords } from "../records.ts";

export interface ReplaceableRoutesOptions {
  readonly records: Pick<DockerRecords, "network">;
  readonly files: DataRoot;
  readonly kernel: Pick<ContainerKernel, "setRouteMetrics">;
}

const yielded = (routes: ContainerLayout["routes"]): ContainerLayout["routes"] =>
  routes.map((route) => ({ ...route, isReplaceable: false }));

export class ReplaceableRoutes {
  readonly #options: ReplaceableRoutesOptions;
  /** By the paths of containers' namespaces. */
  readonly #routes = new Map<string, ContainerLayout["routes"]>();
  /** Not the locks of gateways.ts, which are held for too long: until the host's rules are in place. */
  readonly #locks = new KeyedLocks();
  #watched: { readonly path: string; readonly watcher: FSWatcher | null } | null = null;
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
      await this.#options.kernel.setRouteMetrics(path, this.#isAboutToJoin(path) ? yielded(routes) : routes);
    });
  }

  forget(path: string): void {
    this.#routes.delete(path);
    this.#watchStore();
  }

  keepOnly(paths: ReadonlySet<string>): void {
    for (const path of this.#routes.keys()) if (!paths.has(path)) this.forget(path);
  }

  /** The store's path changes when dockerd restarts. */
  #watchStore(): void {
    const path = this.#routes.size === 0 ? null : this.#options.files.storePath;
    if (path === (this.#watched?.path ?? null)) return;
    this.#watched?.watcher?.close();
    const open = (file: string): FSWatcher => watch(file, { persistent: false }, () => this.#storeChanged()).on("error", () => {});
    this.#watched = path === null ? null : { path, watcher: orNull(() => open(path)) };
  }

  #isAboutToJoin(path: string): boolean {
    const { files, records } = this.#options;
    return orNull(() => isAboutToJoin(files, path, (network) => records.network(network) !== undefined)) === true;
  }

  #storeChanged(): void {
    const { files, kernel } = this.#options;
    const { revision } = files;
    if (revision === this.#revision) return;
    this.#revision = revision;
    for (const [path, routes] of this.#routes) {
      if (!this.#isAboutToJoin(path)) continue;
      // If this fails, Docker reports it to the user.
      this.#locks.run([exclusive(path)], () => kernel.setRouteMetrics(path, yielded(routes))).catch(() => {});
    }
  }
}
