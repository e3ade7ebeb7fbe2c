// Recreates deleted interfaces. The poller reports ports whose descriptor failed; an audit retries those that couldn't be recreated
// immediately.
//
// The parents of macvlan networks belong to the host. Once a second, the data path checks whether a missing parent exists again, which
// costs one system call per parent.
import { type Job, job } from "../base/jobs.ts";
import type { DatapathState } from "./datapath-state.ts";
import { interfaceOf, isWithoutParent } from "./macvlan-parents.ts";
import { descriptorsOf, handoverOf, LOST, type OpenPort } from "./open-ports.ts";
import { domainOf, PORT_INDEXES } from "./tables/ports.ts";

const WATCH_INTERVAL_MS = 1000;

export class Repair {
  readonly #state: DatapathState;
  #watching: Job | undefined;
  #checking = false;
  readonly #listeners: ((port: string) => void)[] = [];

  constructor(state: DatapathState) {
    this.#state = state;
  }

  /** `listener` restores the addresses and routes of the new interface, which the data path doesn't know. */
  onRecreated(listener: (port: string) => void): void {
    this.#listeners.push(listener);
  }

  /** The poller has released a port because of an error. */
  portFailed(port: string, error: string): void {
    const { log, openPorts } = this.#state;
    log("warn", "a port failed and is no longer polled", { port, error });
    const failed = openPorts.named(port);
    if (failed === undefined) return;
    this.#recreate(() => {
      const current = openPorts.named(port);
      return current?.opening === failed.opening && current.fd !== LOST ? [current] : [];
    }).catch((reason: Error) => log("error", `cannot create the interface of port ${port} again: ${reason.message}`));
  }

  /** Tries to open the ports that have no interface, and connects gateways whose veth another program has changed. */
  async retry(): Promise<void> {
    await this.#recreate(() => this.#state.openPorts.lost);
    await this.#state.serially(() => this.#state.openPorts.connectGateways(this.#state.log));
  }

  /** Starts or stops looking for missing parents. */
  watchParents(watch: boolean): void {
    void this.#watching?.end();
    if (watch) this.#watching = job("parent-interfaces", () => this.#checkParents(), { everyMs: WATCH_INTERVAL_MS });
  }

  #checkParents(): void {
    const { openPorts, log } = this.#state;
    if (this.#checking || !openPorts.all.some(isWithoutParent)) return;
    this.#checking = true;
    this.#recreate(() => openPorts.all.filter(isWithoutParent))
      .catch((error: Error) => log("warn", `cannot open packet sockets again: ${error.message}`))
      .finally(() => {
        this.#checking = false;
      });
  }

  /** Reopens ports once no change is in progress. `select` then returns which. */
  async #recreate(select: () => readonly OpenPort[]): Promise<void> {
    await this.#state.serially(async () => {
      const ports = this.#state.settings === null ? [] : select();
      if (ports.length > 0) await this.#reopen(ports);
    });
  }

  async #reopen(ports: readonly OpenPort[]): Promise<void> {
    const { openPorts, log, rows, fastPath } = this.#state;
    const indexes = rows.indexes.of(PORT_INDEXES);
    const opened = await openPorts.reopen(ports, log);
    const failed = ports.filter(({ fd }) => fd !== LOST);
    try {
      const release = failed.map(({ port }) => indexes.ensure(port.id));
      const attach = opened.map((port) => handoverOf(port, indexes));
      const concerned = ports.flatMap(({ port }) => domainOf(port) ?? []);
      await fastPath.reconnect(concerned, { release, attach }, () => this.#state.apply(new Map(), { release, attach }));
    } catch (error) {
      await this.#state.io.close(descriptorsOf(opened));
      throw error;
    }
    for (const port of failed) openPorts.set({ ...port, fd: LOST });
    for (const port of opened) openPorts.set(port);
    await this.#state.io.close(descriptorsOf(failed));
    this.#state.updateParentFilters();
    for (const { port } of opened) {
      if (port.kind === "packet") {
        log("warn", "a parent interface exists again", { port: port.id, interface: port.interfaceName });
        continue;
      }
      log("warn", "created a deleted interface again", { port: port.id, interface: interfaceOf(port) });
      for (const listener of this.#listeners) listener(port.id);
    }
  }
}
