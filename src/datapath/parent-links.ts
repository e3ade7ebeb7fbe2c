// What the stations of macvlan and ipvlan networks have from their parent, apart from its frames:
//
//   carrier    their TAPs have one while the parent has, as the kernel's macvlan interfaces do. keepalived tracks it
//   siblings   they reach the kernel's macvlan interfaces on the parent, such as the host's "shim" (native/src/network/siblings.rs). The
//              parent's socket carries the frames of all modes, so that needs mode bridge for all untagged stations
//
// Both follow shortly after a change, because the kernel takes tens of milliseconds to delete an interface. Only the end of
// access to siblings is part of the change that causes it.
import { backOff } from "../base/backoff.ts";
import { systemTimers } from "../base/clock.ts";
import { hostLinks, openSiblings, setSiblings } from "../ports/packet.ts";
import { closeFds } from "../ports/port.ts";
import { setTapCarrier } from "../ports/tap.ts";
import type { DatapathLog } from "./datapath-api.ts";
import type { DesiredState } from "./desired/desired-state.ts";
import { acceptedBy } from "./macvlan-parents.ts";
import { handoverOf, LOST, type OpenPort, type OpenPorts } from "./open-ports.ts";
import type { EngineRows } from "./sync/engine-rows.ts";
import type { Patch } from "./sync/image.ts";
import type { Descriptors } from "./sync/table-sync.ts";
import { PORT_INDEXES, ports } from "./tables/ports.ts";

/** The interfaces of a daemon that has just ended keep their MACs for a moment, and a sibling may keep one for good. */
const RETRY_MS = 200;
const RETRY_MAX_MS = 30_000;

/** What this needs of DatapathState. */
interface Parts {
  readonly desired: DesiredState;
  readonly openPorts: OpenPorts;
  readonly rows: EngineRows;
  readonly log: DatapathLog;
  serially(work: () => Promise<void>): Promise<void>;
  apply(patch: Patch, descriptors: Descriptors): Promise<unknown>;
  setParentFilters(): void;
}

export class ParentLinks {
  readonly #state: Parts;
  /** What the TAPs were last given, by the numbers of their openings. */
  #carriers = new Map<number, boolean>();
  /** The openings of sockets whose parent can't have macvlan interfaces. It has no siblings then. */
  readonly #alone = new Set<number>();
  /** The parents' own MACs, by the ids of their ports. */
  macs: ReadonlyMap<string, string> = new Map();
  #retryMs = RETRY_MS;
  #isDue = false;
  #isRunning = false;
  #cancelRetry = (): void => {};

  constructor(state: Parts) {
    this.#state = state;
  }

  /** Call this when ports or the host's interfaces have changed. */
  follow(): void {
    this.#isDue = true;
    if (!this.#isRunning) void this.#run();
  }

  /** Stops sending to the siblings of parents that now have an isolated station. Call this within the change that declared it. */
  async isolate(): Promise<void> {
    const connected = this.#parents.filter(({ sender }) => sender !== undefined);
    if (connected.length === 0) return;
    const accepted = acceptedBy(this.#state.desired.all(ports));
    for (const { port, opening } of connected) if (accepted.get(port.id)?.siblings === null) await this.#setSender(opening, undefined);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#isDue) {
      this.#isDue = false;
      this.#cancelRetry();
      await this.#round().catch((error: NodeJS.ErrnoException) => {
        // repair.ts reports a parent that has gone.
        if (error.code !== "ENODEV") this.#state.log("warn", `cannot monitor a parent interface: ${error.message}`);
      });
    }
    this.#isRunning = false;
  }

  get #parents(): OpenPort[] {
    return this.#state.openPorts.all.filter(({ port }) => port.kind === "packet");
  }

  async #round(): Promise<void> {
    if (this.#parents.length === 0) return;
    const links = await hostLinks();
    const found = this.#parents.flatMap((open) => {
      const link = links.find(({ name }) => open.port.kind === "packet" && name === open.port.interfaceName);
      return link === undefined || open.fd === LOST ? [] : [{ open, link }];
    });
    this.macs = new Map(found.map(({ open, link }) => [open.port.id, link.mac]));
    this.#state.setParentFilters();
    const [, ...connected] = await Promise.all([
      this.#setCarriers(new Set(found.flatMap(({ open, link }) => (link.running ? open.port.id : [])))),
      ...found.map(({ open, link }) => this.#connectSiblings(open, link.name)),
    ]);
    if (!connected.includes(false)) this.#retryMs = RETRY_MS;
    else {
      this.#cancelRetry = systemTimers.after(this.#retryMs, () => this.follow());
      this.#retryMs = backOff(this.#retryMs, RETRY_MAX_MS);
    }
  }

  /** `running`: the ids of the parents that have a carrier. */
  async #setCarriers(running: ReadonlySet<string>): Promise<void> {
    const { desired, openPorts } = this.#state;
    const parentOf = new Map([...desired.all(ports)].flatMap((port) => (port.kind === "uplink" ? [[port.domain, port.parent]] : [])));
    const before = this.#carriers;
    this.#carriers = new Map();
    const changes = openPorts.all.flatMap(({ port, fd, opening }) => {
      const parent = port.kind === "tap" && !port.isService && fd !== LOST ? parentOf.get(port.domain) : undefined;
      if (parent === undefined) return [];
      this.#carriers.set(opening, running.has(parent));
      return before.get(opening) === running.has(parent) ? [] : setTapCarrier(fd, running.has(parent));
    });
    // A TAP may just have been deleted, and kernels before Linux 5.0 refuse.
    await Promise.allSettled(changes);
  }

  /** Reports false if it has to be tried again. */
  async #connectSiblings({ port, opening, sender }: OpenPort, name: string): Promise<boolean> {
    const macs = acceptedBy(this.#state.desired.all(ports)).get(port.id)?.siblings;
    if (!macs?.size) {
      this.#alone.delete(opening);
      if (sender !== undefined) await this.#state.serially(() => this.#setSender(opening, undefined));
    } else if (sender !== undefined) {
      const taken = await setSiblings(name, sender, macs);
      return taken.length === 0;
    } else if (!this.#alone.has(opening)) {
      const opened = await openSiblings(name).catch((error: Error) => {
        this.#alone.add(opening);
        this.#state.log("info", `sandboxes on ${name} can't reach the kernel's macvlan interfaces there: ${error.message}`);
      });
      if (opened !== undefined) await this.#state.serially(() => this.#setSender(opening, opened));
    }
    return true;
  }

  /** Has the workers send by this socket, and closes the former one. No other change may run at the same time. */
  async #setSender(opening: number, sender: number | undefined): Promise<void> {
    const state = this.#state;
    let unused = sender;
    try {
      const current = this.#parents.find((one) => one.opening === opening && one.fd !== LOST);
      if (current === undefined) return;
      // An isolated station may have come while the socket was being opened.
      if (sender !== undefined && !acceptedBy(state.desired.all(ports)).get(current.port.id)?.siblings) return;
      const handover = handoverOf({ ...current, sender }, state.rows.indexes.of(PORT_INDEXES));
      await state.apply(new Map(), { release: [handover.port], attach: [handover] });
      state.openPorts.set({ ...current, sender });
      unused = current.sender;
      state.setParentFilters();
      this.follow();
    } finally {
      if (unused !== undefined) await closeFds([unused]);
    }
  }
}
