// What the kernel tells Weft about Docker's files: changes of the network store, and writers that wait for a read lease.
//
// A busy daemon gets both kinds of news late. Only a lease makes Docker wait for it.
import type { FileCalls } from "../../../src/netns/container-kernel.ts";
import type { SimProcess } from "../sim/sim-process.ts";
import type { SimTime } from "../sim/sim-time.ts";

/** fs.lease-break-time */
const BREAK_MS = 45_000;

interface Descriptor {
  readonly path: string;
  readonly process: SimProcess;
  isLeased: boolean;
}

interface Listener {
  readonly process: SimProcess;
  readonly run: () => void;
}

export class SimFiles {
  /** How long news takes to reach the daemon. */
  lagMs = 0;
  /** The files whose leases the kernel had to break, because Weft didn't let go. */
  readonly broken: string[] = [];
  readonly #time: SimTime;
  readonly #descriptors = new Map<number, Descriptor>();
  readonly #writers = new Set<string>();
  readonly #watchers = new Set<Listener>();
  readonly #handlers = new Set<Listener>();
  #lastFd = 2;

  constructor(time: SimTime) {
    this.#time = time;
  }

  /** The files that a running daemon has open. */
  get opened(): string[] {
    return [...this.#descriptors.values()].flatMap(({ path, process }) => (process.isAlive ? path : []));
  }

  /** Call this when Docker has written its network store. */
  storeChanged(): void {
    this.#tell(this.#watchers);
  }

  /** Opens the file for writing, which waits for its leases to end, and closes it a moment later. */
  async write(path: string): Promise<void> {
    const isLeased = (): boolean => [...this.#descriptors.values()].some((one) => one.path === path && one.isLeased && one.process.isAlive);
    this.#writers.add(path);
    if (isLeased()) this.#tell(this.#handlers);
    const endMs = this.#time.nowMs + BREAK_MS;
    do await this.#time.sleep(1);
    while (isLeased() && this.#time.nowMs < endMs);
    if (isLeased()) this.broken.push(path);
    this.#writers.delete(path);
  }

  #tell(listeners: ReadonlySet<Listener>): void {
    for (const one of listeners) this.#time.timersOf(one.process).after(this.lagMs, () => listeners.has(one) && one.run());
  }

  callsOf(process: SimProcess): FileCalls {
    const listen = (listeners: Set<Listener>, run: () => void): (() => void) => {
      const listener = { process, run };
      listeners.add(listener);
      return () => void listeners.delete(listener);
    };
    return {
      openFile: (path) => {
        this.#descriptors.set(++this.#lastFd, { path, process, isLeased: false });
        return this.#lastFd;
      },
      closeFile: (fd) => void this.#descriptors.delete(fd),
      leaseFile: (fd) => {
        const descriptor = this.#descriptors.get(fd)!;
        if (this.#writers.has(descriptor.path)) return false;
        descriptor.isLeased = true;
        return true;
      },
      watchLeases: (run) => listen(this.#handlers, run),
      watchFile: (_, run) => listen(this.#watchers, run),
    };
  }
}
