// The kernel between the simulated dockerd and Weft: the containers' routes, the stubs that are still on docker_gwbridge, the host's rules
// for ports, and the clients that those have sent to a stub.
import type { HostNat, NatPlan } from "../../../src/nat/types.ts";
import type { ContainerKernel } from "../../../src/netns/container-kernel.ts";
import { MemoryNamespaces } from "../fakes/memory-namespaces.ts";
import { MemoryNat } from "../fakes/memory-nat.ts";
import type { Random } from "../random.ts";
import type { SimProcess } from "../sim/sim-process.ts";
import type { SimTime } from "../sim/sim-time.ts";
import { SimFiles } from "./files.ts";
import { SimRoutes } from "./routes.ts";

type Links = Awaited<ReturnType<ContainerKernel["links"]>>;

const STALL_MS = 1500;

export class SimKernel {
  readonly namespaces = new MemoryNamespaces();
  readonly files: SimFiles;
  /** The MACs of the veths that are plugged into Docker's bridges. */
  readonly plugged = new Set<string>();
  /** The ports at which the host's own programs listen, as in "tcp 8080". */
  readonly programs = new Set<string>();
  /** By the host's ports: the stub's address to which conntrack keeps sending a client, which came before Weft's rule. */
  readonly misled = new Map<number, string>();
  /** The share of changes of the host's rules that take seconds, and when the last of those ended or will end. */
  stalls = 0;
  stalledUntilMs = -1;
  readonly #time: SimTime;
  readonly #dice: Random;
  readonly #routes = new Map<string, SimRoutes>();
  readonly #macs: string[] = [];
  /** Weft's threads. Each reports whether it has ended. */
  readonly #threads = new Set<() => boolean>();
  /** Weft's rules stay when its daemon ends. */
  #publications: NatPlan["publications"] = [];

  constructor(time: SimTime, dice: Random) {
    this.#time = time;
    this.#dice = dice;
    this.files = new SimFiles(time);
  }

  /** Throws if the namespace doesn't exist. */
  routesIn(path: string): SimRoutes {
    this.namespaces.at(path);
    if (!this.#routes.has(path)) this.#routes.set(path, new SimRoutes());
    return this.#routes.get(path)!;
  }

  /** The address to which Weft's rules lead the clients of this port. */
  targetOf(port: number): string | undefined {
    return this.#publications.find(({ hostPort }) => hostPort === port)?.target;
  }

  /** Call this when Docker has created or configured a namespace. */
  wake(): void {
    for (const thread of this.#threads) if (thread()) this.#threads.delete(thread);
  }

  addVeth(name: string, mac: string): void {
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

  /** Does the work after one of these times, unless the daemon has ended. */
  async #later<T>(process: SimProcess, timesMs: readonly number[], work: () => T): Promise<T> {
    await new Promise<void>((resolve) => this.#time.timersOf(process).after(this.#dice.pick(timesMs), resolve));
    return work();
  }

  /** The address translation of one daemon. */
  natOf(process: SimProcess): HostNat {
    let applied: Promise<void> = Promise.resolve();
    return Object.assign(new MemoryNat(), {
      programs: this.programs,
      apply: ({ publications }: NatPlan): Promise<void> => {
        applied = applied.then(() => {
          const isStalled = this.#dice.chance(this.stalls);
          if (isStalled) this.stalledUntilMs = this.#time.nowMs + STALL_MS;
          return this.#later(process, isStalled ? [STALL_MS] : [1, 5, 40], () => {
            this.#publications = publications;
          });
        });
        return applied;
      },
      // A client that still finds no rule of Weft's is misled again by its next packet.
      forget: (addresses: readonly string[]): Promise<void> =>
        this.#later(process, [1], () => {
          for (const [port, address] of this.misled) if (addresses.includes(address) && this.targetOf(port)) this.misled.delete(port);
        }),
    });
  }

  /** The system calls of one daemon. Its threads end with it. */
  callsOf(process: SimProcess): ContainerKernel {
    const { namespaces } = this;
    const soon = <T>(work: () => T): Promise<T> => this.#later(process, [0, 0, 1, 3], work);
    const linksIn = (path: string | null): Links =>
      Array.from(namespaces.at(path).links, ([name, { mac = "" }]) => ({ name, mac, up: true, peer: this.#macs.indexOf(mac) })) as Links;
    const when = (isDue: () => boolean, timeoutMs: number, work: () => void): Promise<void> =>
      new Promise((resolve, reject) => {
        const thread = (): boolean => {
          if (!process.isAlive) return true;
          if (!isDue()) return false;
          work();
          resolve(soon(() => {}));
          return true;
        };
        if (!thread()) this.#threads.add(thread);
        this.#time.timersOf(process).after(timeoutMs, () => this.#threads.delete(thread) && reject(new Error("ETIMEDOUT")));
      });
    const exists = (path: string): boolean => namespaces.inode(path) !== null;
    const isConfigured = ({ up, all }: SimRoutes, macs: readonly string[]): boolean => all.length > 0 && macs.every((mac) => up.has(mac));
    return {
      ...this.files.callsOf(process),
      namespaceInode: (path) => namespaces.inode(path),
      links: async (path) => linksIn(path),
      closeNamespace: (path, isWhole) => soon(() => this.routesIn(path).close(isWhole)),
      openNamespace: (path) => soon(() => this.routesIn(path).open()),
      arrangeContainer: (layout) => soon(() => this.routesIn(layout.namespace).arrange(layout)),
      setRouteMetrics: (path, routes) => soon(() => this.routesIn(path).setMetrics(routes)),
      renameLink: (name, newName) => soon(() => this.#rename(name, newName)),
      unplugVeth: (peer) => soon(() => void this.plugged.delete(this.#macs[peer]!)),
      closeComingNamespace: (path, held, name, timeoutMs) =>
        when(
          () => exists(path),
          timeoutMs,
          () => this.#rename(held, name) && this.routesIn(path).close(true),
        ),
      awaitContainer: (layout, macs, timeoutMs) =>
        when(
          () => exists(layout.namespace) && isConfigured(this.routesIn(layout.namespace), macs),
          timeoutMs,
          () => this.routesIn(layout.namespace).arrange(layout),
        ),
    };
  }
}
