// What the parts of the data path share. Each field has one writer, which its comment names. Changes run one at a time, by `serially`;
// readers in between see the last complete state.
import { notFound, unavailable } from "../base/errors.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import type { UnderlaySockets } from "../ports/underlay.ts";
import type { DatapathLog, DatapathOptions } from "./datapath-api.ts";
import type { Delta } from "./desired/delta.ts";
import { DesiredState } from "./desired/desired-state.ts";
import { FastPath } from "./fast-path/fast-path.ts";
import type { LoadedFastPath } from "./fast-path/load.ts";
import type { DatapathIo } from "./io.ts";
import { ParentFilters } from "./macvlan-parents.ts";
import type { PortHandover } from "./messages.ts";
import { handoverOf, LOST, type OpenPort, OpenPorts } from "./open-ports.ts";
import { ParentLinks } from "./parent-links.ts";
import { firstWorkerDomains, handoversFor, mayMoveDomains, rowsFor } from "./placement.ts";
import type { ShardClient } from "./shard-client.ts";
import { EngineRows } from "./sync/engine-rows.ts";
import type { Patch } from "./sync/image.ts";
import type { Descriptors, TableSync } from "./sync/table-sync.ts";
import { BACKEND_INDEXES } from "./tables/backends.ts";
import { DOMAIN_INDEXES, domains } from "./tables/domains.ts";
import { HOST_INDEXES } from "./tables/hosts.ts";
import { domainOf, PORT_INDEXES, ports } from "./tables/ports.ts";
import type { CaptureSelection } from "./tables/table.ts";
import type { EngineNames } from "./trace/trace.ts";

/** What stays the same while the data path runs. */
export interface Settings {
  readonly module: WebAssembly.Module;
  readonly options: DatapathOptions;
  readonly addresses: readonly string[];
  readonly vxlanPort: number;
  readonly fdbSlots: number;
  readonly spinUs: number;
  readonly workers: number;
  readonly fastPath: LoadedFastPath;
  readonly startedAt: string;
}

/** The main thread's side of a shard: its worker and its tables. */
export interface ShardHandle {
  /** From 0; the index in `shards`. */
  readonly number: number;
  readonly client: ShardClient;
  readonly sync: TableSync;
}

/** A port, and the worker that is to read it. */
type Move = readonly [port: OpenPort, to: number];

const NOTHING: Descriptors = { release: [], attach: [] };

export class DatapathState {
  /** What owners declare. Written by changes.ts. */
  desired = new DesiredState();
  /** Null: the data path isn't running. Written by datapath.ts. */
  settings: Settings | null = null;
  /** Written by datapath.ts. */
  log: DatapathLog = () => {};
  /** All have the same tables, except for associations, and share the ports (placement.ts). Written by shard-supervisor.ts. */
  shards: readonly ShardHandle[] = [];
  /** The sockets of all workers. Written by shard-supervisor.ts. */
  underlays: readonly UnderlaySockets[] = [];
  readonly openPorts = new OpenPorts();
  readonly rows = new EngineRows(this.openPorts.placement);
  readonly fastPath = new FastPath(this);
  readonly names: EngineNames = {
    port: (index) => this.rows.indexes.of(PORT_INDEXES).nameOf(index),
    domain: (index) => this.rows.indexes.of(DOMAIN_INDEXES).nameOf(index),
    vtep: (index) => this.rows.indexes.of(HOST_INDEXES).nameOf(index),
    backend: (index) => this.rows.indexes.of(BACKEND_INDEXES).nameOf(index),
  };
  readonly parentLinks = new ParentLinks(this);
  readonly #parentFilters = new ParentFilters();
  readonly #queue = new SerialQueue();

  get io(): DatapathIo {
    return this.openPorts.io;
  }

  serially<T>(work: () => Promise<T>): Promise<T> {
    return this.#queue.run(work);
  }

  /** Starts something that observes packets. The engines get all packets from then on, even those that the kernel forwarded before. */
  async observe<Result>(start: () => Promise<Result>): Promise<Result> {
    if (this.fastPath.kernel === null) return await start();
    return await this.serially(() => this.fastPath.judgeAnew(null, start));
  }

  /** Throws unless the data path is running. */
  requireSettings(): Settings {
    if (this.settings === null) throw unavailable("the datapath is not running");
    return this.settings;
  }

  /** The shard that handles all ESP and all flows to VIPs. Throws unless the data path is running. */
  get firstShard(): ShardHandle {
    this.requireSettings();
    const [first] = this.shards;
    if (first === undefined) throw unavailable("the datapath's workers are being replaced; try again");
    return first;
  }

  /**
   * Applies a change to the tables of all shards, or of none. The first shard comes last, because it starts flows to new VIPs, and the
   * others must know by then whose datagrams to hand over.
   */
  async apply(patch: Patch, descriptors: Descriptors = NOTHING): Promise<void> {
    const { release, attach, keys } = descriptors;
    const applied: (() => Promise<void>)[] = [];
    try {
      for (const { sync, number } of [...this.shards].reverse()) {
        const undo = number === 0 ? null : this.#undo(sync, number, patch, descriptors);
        const sharedOut = { release, attach: handoversFor(number, attach), ...(number === 0 && keys !== undefined ? { keys } : {}) };
        await sync.apply(rowsFor(number, patch), sharedOut);
        if (undo !== null) applied.push(undo);
      }
    } catch (error) {
      // The shard that failed has restored its tables.
      for (const undo of applied) await undo().catch((reason: Error) => this.log("warn", reason.message));
      throw error;
    }
  }

  /** Prepares to undo a change in a shard, before it is applied. */
  #undo(sync: TableSync, number: number, patch: Patch, { release, attach }: Descriptors): () => Promise<void> {
    const before = sync.inverseOf(rowsFor(number, patch));
    const released = (release.length === 0 ? [] : this.openPorts.all)
      .filter(({ port, fd }) => fd !== LOST && release.includes(this.portIndex(port.id)))
      .map((port): PortHandover => handoverOf(port, this.rows.indexes.of(PORT_INDEXES)));
    return () => sync.apply(before, { release: attach.map(({ port }) => port), attach: handoversFor(number, released) });
  }

  /**
   * Finds out which bridge domains only the first worker can handle after the change. Moves their ports to it if others read them. Returns
   * the rows that tell the engines, and which domains it had before; `restore` undoes whatever isn't in the rows.
   */
  async gather(
    delta: Delta,
    captured: CaptureSelection,
  ): Promise<{ readonly rows: Patch; readonly before: ReadonlySet<string>; readonly restore: () => void }> {
    const { rows, openPorts, desired } = this;
    const { placement } = openPorts;
    if (placement.workers === 1 || !mayMoveDomains(delta)) return { rows: new Map(), before: new Set(), restore: () => {} };
    const before = placement.firstWorkerOnly;
    const after = firstWorkerDomains(desired, delta);
    const restore = (): void => {
      placement.firstWorkerOnly = before;
    };
    placement.firstWorkerOnly = after;
    try {
      await this.#moveToFirst();
    } catch (error) {
      restore();
      throw error;
    }
    const changed = [...desired.all(domains)].filter(({ id }) => before.has(id) !== after.has(id) && !delta.of(domains).has(id));
    return { rows: rows.domainPatch(changed, captured), before, restore };
  }

  /** Makes the first worker read the ports that it now has to. */
  async #moveToFirst(): Promise<void> {
    const { all, placement } = this.openPorts;
    await this.#move(all.filter((port) => port.worker !== 0 && placement.isForFirst(port.port)).map((port) => [port, 0]));
  }

  /** Distributes the ports of bridge domains that no longer have to belong to the first worker. `before`: those that did. */
  async spread(before: ReadonlySet<string>): Promise<void> {
    const { all, placement } = this.openPorts;
    const isFreed = ({ port }: OpenPort): boolean => before.has(domainOf(port) ?? "") && !placement.isForFirst(port);
    const freed = before.size === 0 ? [] : all.filter(isFreed);
    if (freed.length === 0) return;
    const workers = placement.choose(
      freed.map(({ port }) => port),
      all.filter((port) => !freed.includes(port)),
    );
    await this.#move(freed.map((port, index) => [port, workers[index]!]));
  }

  /** Has other workers read these ports. The worker that reads a port stops before the next one starts, so its frames stay in order. */
  async #move(moves: readonly Move[]): Promise<void> {
    const { openPorts, rows } = this;
    const indexes = rows.indexes.of(PORT_INDEXES);
    const due = moves.filter(([port, to]) => port.worker !== to && port.fd !== LOST);
    const [present, next] = [([port]: Move) => port.worker, ([, to]: Move) => to];
    for (const readerOf of [present, next]) {
      for (const { sync, number } of this.shards) {
        const own = due.filter((move) => readerOf(move) === number).map(([port, worker]) => handoverOf({ ...port, worker }, indexes));
        if (own.length > 0) await sync.apply(new Map(), { release: own.map(({ port }) => port), attach: handoversFor(number, own) });
      }
    }
    for (const [port, worker] of due) openPorts.set({ ...port, worker });
  }

  /** Call this after a change in the declared or open ports. */
  updateParentFilters(): void {
    this.setParentFilters();
    this.parentLinks.follow();
  }

  /** Sets which frames packet sockets accept. */
  setParentFilters(): void {
    this.#parentFilters.update(this.desired.all(ports), this.openPorts.all, this.log, this.parentLinks.macs);
  }

  portIndex(port: string): number {
    const index = this.rows.indexes.of(PORT_INDEXES).indexOf(port);
    if (index === undefined) throw notFound(`no port ${port}`);
    return index;
  }

  /** Throws NOT_FOUND unless the domain exists. */
  checkDomain(domain: string): void {
    if (this.desired.get(domains, domain) === undefined) throw notFound(`no bridge domain ${domain}`);
  }
}
