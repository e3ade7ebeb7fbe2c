// The cgroups of Docker's containers. All are children of one parent, and the name of each has its container's id. With systemd's driver,
// the host's own services have the same parent.
//
// A container may be gone within milliseconds, and the kernel only knows its cgroup by the folder's inode. So the parent is watched.
import { existsSync, type FSWatcher, readdirSync, statSync, watch } from "node:fs";
import { join } from "node:path";
import { orNull } from "../base/errors.ts";
import { readText } from "../base/read-text.ts";
import type { DockerSettings } from "../docker/mirror/settings.ts";
import type { Observed, Observing } from "../ports/observed.ts";
import type { Container } from "./containers.ts";

export const CGROUP_ROOT = "/sys/fs/cgroup";
const OWN_CGROUPS = readText("/proc/self/cgroup") ?? "";
const OF_CONTAINER = /^(?:docker-([0-9a-f]{64})\.scope|([0-9a-f]{64}))$/;

export const hasCgroupV2 = (): boolean => existsSync(join(CGROUP_ROOT, "cgroup.controllers"));

/** "a-b.slice" -> "a.slice/a-b.slice", as in systemd.slice(5). */
function slicePath(slice: string): string {
  const words = slice.replace(/\.slice$/, "").split("-");
  return slice === "-.slice" ? "" : words.map((_, last) => `${words.slice(0, last + 1).join("-")}.slice`).join("/");
}

/** Where dockerd puts its containers. `isOfSystemd`: systemd creates the folder, and nobody else may. */
export function parentOf(
  { cgroupDriver, cgroupParent }: Pick<DockerSettings, "cgroupDriver" | "cgroupParent">,
  runsSystemd: boolean,
): { readonly folder: string; readonly isOfSystemd: boolean } {
  const isOfSystemd = cgroupDriver === null ? runsSystemd : cgroupDriver === "systemd";
  return { folder: join(CGROUP_ROOT, isOfSystemd ? slicePath(cgroupParent ?? "system.slice") : (cgroupParent ?? "docker")), isOfSystemd };
}

export interface Cgroup {
  readonly id: number;
  /** Null: it isn't a container's. */
  readonly container: string | null;
  /** It has run before it was observed, although it is only reported now. */
  readonly isOlder?: boolean;
  /** Set for a sandbox, which Docker can't describe. */
  readonly sandbox?: Container | undefined;
}

/** Where readings come from: the BPF programs on these cgroups, or the engine (without-bpf.ts). */
export type Source = Pick<Cgroups, "exists" | "scan" | "news" | "read" | "close">;

/** Reports whether the daemon itself runs in this container. Its calls to other hosts and to ACME are no application's. */
export const isOwnContainer = (id: string): boolean => OWN_CGROUPS.includes(id);

function inodeOf(path: string): number | undefined {
  // ENODEV, while it is being removed
  const found = orNull(() => statSync(path, { throwIfNoEntry: false }));
  return found?.isDirectory() ? found.ino : undefined;
}

export class Cgroups {
  readonly folder: string;
  readonly #native: Observing;
  readonly #inode: number | undefined;
  readonly #watcher: FSWatcher;
  readonly #byName = new Map<string, Cgroup>();
  #added: Cgroup[] = [];
  #gone: Cgroup[] = [];

  constructor(folder: string, native: Observing) {
    this.folder = folder;
    this.#native = native;
    this.#inode = inodeOf(folder);
    this.#watcher = watch(folder, { persistent: false }, (_, name) => name !== null && this.#look(name)).on("error", () => {});
    this.scan();
  }

  /** Whether the parent is still the same cgroup. systemd removes a slice that nothing uses. */
  get exists(): boolean {
    return inodeOf(this.folder) === this.#inode;
  }

  /** Catches up on what the watch has missed. */
  scan(): void {
    const folders = readdirSync(this.folder, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? entry.name : []));
    for (const name of new Set([...folders, ...this.#byName.keys()])) this.#look(name);
  }

  /** What has changed since the last call. A cgroup may be in both lists. */
  news(): { readonly added: readonly Cgroup[]; readonly gone: readonly Cgroup[] } {
    const news = { added: this.#added, gone: this.#gone };
    [this.#added, this.#gone] = [[], []];
    return news;
  }

  read(ignored: number[], gone: number[], idleMs: number): Promise<Observed> {
    return this.#native.readObserved(ignored, gone, idleMs);
  }

  /** The path of the network namespace of the cgroup's processes. Null: it has none, or they are hidden from the daemon. */
  namespaceOf(id: number): string | null {
    const [name] = [...this.#byName].find(([, cgroup]) => cgroup.id === id) ?? [];
    if (name === undefined) return null;
    // With an init system, the processes are in a cgroup below.
    for (const below of ["", "init.scope"]) {
      const pid = Number.parseInt(readText(join(this.folder, name, below, "cgroup.procs")) ?? "", 10);
      if (pid > 0) return `/proc/${pid}/ns/net`;
    }
    return null;
  }

  close(): Promise<void> {
    this.#watcher.close();
    return this.#native.stopObserving();
  }

  #look(name: string): void {
    const [id, known] = [inodeOf(join(this.folder, name)), this.#byName.get(name)];
    if (id === known?.id) return;
    if (known !== undefined) this.#gone.push(known);
    this.#byName.delete(name);
    if (id === undefined) return;
    const [, inScope, container = inScope] = OF_CONTAINER.exec(name) ?? [];
    const cgroup = { id, container: container === undefined || isOwnContainer(container) ? null : container };
    this.#byName.set(name, cgroup);
    this.#added.push(cgroup);
  }
}
