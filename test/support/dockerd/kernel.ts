// The kernel between the simulated dockerd and Weft: which namespaces are closed, and which stubs are still on docker_gwbridge.
import type { ContainerKernel } from "../../../src/netns/container-kernel.ts";
import { MemoryNamespaces } from "../fakes/memory-namespaces.ts";
import type { SimProcess } from "../sim/sim-process.ts";
import type { SimTime } from "../sim/sim-time.ts";

type Links = Awaited<ReturnType<ContainerKernel["links"]>>;

export class SimKernel {
  readonly namespaces = new MemoryNamespaces();
  readonly closed = new Set<string>();
  /** The MACs of the stubs that are plugged in. */
  readonly plugged = new Set<string>();
  /** The ports at which the host's own programs listen, as in "tcp 8080". */
  readonly programs = new Set<string>();
  readonly #macs: string[] = [];
  /** Weft's threads. Each reports whether it has ended. */
  readonly #threads = new Set<() => boolean>();

  /** Call this when Docker has created or configured a namespace. */
  wake(): void {
    for (const thread of this.#threads) if (thread()) this.#threads.delete(thread);
  }

  addStub(name: string, mac: string): void {
    this.namespaces.addLink(null, name);
    this.namespaces.link(null, name).mac = mac;
    this.#macs.push(mac);
    this.plugged.add(mac);
  }

  #rename(name: string, newName: string): boolean {
    const { links } = this.namespaces.at(null);
    if (links.has(name)) links.set(newName, links.get(name)!);
    return links.delete(name);
  }

  /** The system calls of one daemon. Its threads end with it. */
  callsOf(process: SimProcess, time: SimTime): ContainerKernel {
    const { namespaces, closed } = this;
    const linksIn = (path: string | null): Links =>
      Array.from(namespaces.at(path).links, ([name, { mac = "" }]) => ({ name, mac, up: true, peer: this.#macs.indexOf(mac) })) as Links;
    const when = (isDue: () => boolean, timeoutMs: number, work: () => void): Promise<void> =>
      new Promise((resolve, reject) => {
        const thread = (): boolean => {
          if (process.isAlive && isDue()) resolve(work());
          return !process.isAlive || isDue();
        };
        if (!thread()) this.#threads.add(thread);
        time.timersOf(process).after(timeoutMs, () => this.#threads.delete(thread) && reject(new Error("ETIMEDOUT")));
      });
    const exists = (path: string): boolean => namespaces.inode(path) !== null;
    const open = (path: string): void => void (namespaces.at(path) && closed.delete(path));
    return {
      namespaceInode: (path) => namespaces.inode(path),
      links: async (path) => linksIn(path),
      closeNamespace: async (path) => void closed.add(path),
      openNamespace: async (path) => open(path),
      arrangeContainer: async ({ namespace }) => open(namespace),
      renameLink: async (name, newName) => this.#rename(name, newName),
      unplugVeth: async (peer) => void this.plugged.delete(this.#macs[peer]!),
      closeComingNamespace: (path, held, name, timeoutMs) =>
        when(
          () => exists(path),
          timeoutMs,
          () => void (this.#rename(held, name) && closed.add(path)),
        ),
      awaitContainer: ({ namespace: path }, macs, timeoutMs) =>
        when(
          () => exists(path) && macs.every((mac) => linksIn(path).some((one) => one.mac === mac)),
          timeoutMs,
          () => open(path),
        ),
      leaseFile: () => false,
      setRouteMetrics: async () => {},
    };
  }
}
