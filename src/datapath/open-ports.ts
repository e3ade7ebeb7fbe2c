// The ports that have a descriptor: TAPs, virtual machines, and packet sockets on the parents of macvlan networks. They are stored by
// interface (its namespace and name), because a port may take over another port's interface. A plan says what has to be opened, configured,
// handed over and closed when the declared ports change.
//
// A packet socket's interface belongs to the host: it is neither configured nor deleted, and while it is missing, the port waits.

import type { AdoptedTaps } from "../ports/adopted-taps.ts";
import { areGatewaysConnected } from "../ports/fast-path.ts";
import { settleAll } from "../ports/port.ts";
import { isOfHost, type OpenTap } from "../ports/tap.ts";
import { connectGateway, type Veths } from "../ports/veths.ts";
import type { DatapathLog } from "./datapath-api.ts";
import type { OpenPortDeclaration, PortDeclaration, TapPortDeclaration } from "./declarations.ts";
import type { Delta } from "./desired/delta.ts";
import type { DatapathIo } from "./io.ts";
import { KERNEL_IO } from "./kernel-io.ts";
import type { PortHandover } from "./messages.ts";
import { Placement } from "./placement.ts";
import type { Indexes } from "./sync/indexes.ts";
import type { Descriptors } from "./sync/table-sync.ts";
import { interfaceKey, ports } from "./tables/ports.ts";

/** How many interfaces are opened or deleted at a time. Each needs a thread of the addon in another namespace. */
const IN_PARALLEL = 24;

export interface OpenPort {
  readonly port: OpenPortDeclaration;
  /** LOST if the interface is missing and couldn't be recreated. */
  readonly fd: number;
  /** A parent's socket for untagged frames (parent-links.ts). */
  readonly sender?: number | undefined;
  /** The index of the veth to its sandbox, or 0. */
  readonly veth: number;
  /** Why a gateway has no veth although it should. */
  readonly whyNoVeth?: string;
  /** Numbers the openings, because the system reuses descriptors. */
  readonly opening: number;
  /** The worker that reads it. */
  readonly worker: number;
}

/** Replaces a missing descriptor. */
export const LOST = -1;

let openings = 0;

export interface PortPlan {
  readonly open: readonly OpenPortDeclaration[];
  /** Open, but with another MAC or MTU. */
  readonly configure: readonly { readonly from: TapPortDeclaration; readonly to: TapPortDeclaration }[];
  /** Open as another port. */
  readonly handOver: readonly { readonly from: OpenPort; readonly to: OpenPortDeclaration }[];
  /** Open, and moved into another namespace by another program. */
  readonly move: readonly { readonly from: OpenPort; readonly to: TapPortDeclaration }[];
  /** Open, but no longer declared. */
  readonly close: readonly OpenPort[];
}

const hasDescriptor = (port: PortDeclaration | undefined): port is OpenPortDeclaration => port !== undefined && port.kind !== "uplink";

export class OpenPorts {
  readonly placement = new Placement();
  /** What opens and closes the ports. */
  io: DatapathIo = KERNEL_IO;
  /** The TAPs of the daemon that this one replaces, during the start. */
  adopted: AdoptedTaps | null = null;
  /** Null: the kernel forwards nothing by itself, and there are no veths. */
  veths: Veths | null = null;
  readonly #open = new Map<string, OpenPort>();
  /** The logged reason why an interface couldn't be reopened. */
  readonly #logged = new Map<string, string>();
  /** Interfaces that are being deleted. */
  readonly #closing = new Map<string, Promise<void>>();

  get all(): OpenPort[] {
    return [...this.#open.values()];
  }

  /** Ports without a descriptor. */
  get lost(): OpenPort[] {
    return this.all.filter(({ fd }) => fd === LOST);
  }

  /** Reports whether a port has this interface. */
  has({ port }: OpenPort): boolean {
    return this.#open.has(interfaceKey(port));
  }

  named(id: string): OpenPort | undefined {
    return this.all.find(({ port }) => port.id === id);
  }

  /** Opens many TAPs in one call, as on start. Those returned without a descriptor have to be opened one by one. */
  async #openTaps(wanted: readonly OpenPortDeclaration[]): Promise<ReadonlyMap<OpenPortDeclaration, OpenTap>> {
    const isReady = (port: OpenPortDeclaration): port is TapPortDeclaration =>
      port.kind === "tap" && !this.#closing.has(interfaceKey(port));
    const taps = this.adopted === null ? wanted.filter(isReady) : [];
    const opened = taps.length > 1 ? ((await this.io.openTaps?.(taps, this.veths)) ?? []) : [];
    return new Map(opened.flatMap((tap, i) => (tap === null ? [] : [[taps[i]!, tap]])));
  }

  async #openPort(port: OpenPortDeclaration, worker: number, opened?: OpenTap): Promise<OpenPort> {
    const open = async (): Promise<OpenTap> => {
      if (opened !== undefined) return opened;
      const adopted = port.kind === "tap" ? await this.adopted?.take(port, this.veths) : null;
      return adopted ?? (await this.io.openPort(port, this.veths));
    };
    return { port, ...(await open()), opening: ++openings, worker };
  }

  plan(delta: Delta): PortPlan {
    const changes = delta.of(ports);
    const toOpen: OpenPortDeclaration[] = [];
    const configure: { from: TapPortDeclaration; to: TapPortDeclaration }[] = [];
    const handOver: { from: OpenPort; to: OpenPortDeclaration }[] = [];
    const move: { from: OpenPort; to: TapPortDeclaration }[] = [];
    const wanted = new Set<string>();
    for (const { after: port } of changes.values()) {
      if (!hasDescriptor(port)) continue;
      const key = interfaceKey(port);
      wanted.add(key);
      const existing = this.#open.get(key);
      const moved = existing === undefined && port.kind === "tap" ? this.#movedTo(port) : undefined;
      if (moved !== undefined) {
        wanted.add(interfaceKey(moved.port));
        move.push({ from: moved, to: port as TapPortDeclaration });
        continue;
      }
      if (existing === undefined || existing.fd === LOST) {
        toOpen.push(port);
        continue;
      }
      const { port: from } = existing;
      if (from.kind === "tap" && port.kind === "tap" && (from.mac !== port.mac || from.mtuBytes !== port.mtuBytes)) {
        configure.push({ from, to: port });
      }
      if (from.id !== port.id) handOver.push({ from: this.placement.isForFirst(port) ? { ...existing, worker: 0 } : existing, to: port });
    }
    const close: OpenPort[] = [];
    for (const { before: port } of changes.values()) {
      if (!hasDescriptor(port)) continue;
      const key = interfaceKey(port);
      const existing = this.#open.get(key);
      if (existing !== undefined && !wanted.has(key)) close.push(existing);
    }
    return { open: toOpen, configure, handOver, move, close };
  }

  /** The descriptor stays with the interface, wherever that moves. */
  #movedTo({ id, movedFrom }: TapPortDeclaration): OpenPort | undefined {
    const before = movedFrom === undefined ? undefined : this.named(id);
    const isIt = before?.port.kind === "tap" && before.port.namespacePath === null && before.port.interfaceName === movedFrom;
    return isIt && before.fd !== LOST ? before : undefined;
  }

  /**
   * Opens and configures what the plan says. Opened ports are added to `fresh`. Returns the failures, by port. `awaitParents`: a packet
   * socket without its interface isn't a failure; the port is LOST.
   */
  async prepare(plan: PortPlan, fresh: Map<string, OpenPort>, awaitParents = false): Promise<Map<string, unknown>> {
    const failures = new Map<string, unknown>();
    if (plan.open.length + plan.configure.length === 0) return failures;
    const missing = plan.open.filter((port) => !fresh.has(interfaceKey(port)));
    const workers = this.placement.choose(missing, [...this.#open.values(), ...fresh.values()]);
    const placed = missing.map((port, i) => ({ port, worker: workers[i]! }));
    const taps = await this.#openTaps(missing);
    const opened = await settleAll(placed, IN_PARALLEL, async ({ port, worker }) => {
      const key = interfaceKey(port);
      await this.#closing.get(key);
      try {
        fresh.set(key, await this.#openPort(port, worker, taps.get(port)));
      } catch (error) {
        if (port.kind !== "packet" || !awaitParents) throw error;
        fresh.set(key, { port, fd: LOST, veth: 0, opening: ++openings, worker });
      }
    });
    const configured = await settleAll(plan.configure, IN_PARALLEL, ({ to }) => this.io.configureTap(to));
    opened.forEach((result, i) => {
      if (result.status === "rejected") failures.set(missing[i]!.id, result.reason);
    });
    configured.forEach((result, i) => {
      if (result.status === "rejected") failures.set(plan.configure[i]!.to.id, result.reason);
    });
    return failures;
  }

  /** The descriptors that the poller releases and gets. */
  descriptors(plan: PortPlan, fresh: ReadonlyMap<string, OpenPort>, indexes: Indexes): Descriptors {
    const handedOver = plan.handOver.map(({ from, to }) => ({ ...from, port: to }));
    const opened = plan.open.map((port) => fresh.get(interfaceKey(port))!).filter(({ fd }) => fd !== LOST);
    return {
      release: [...plan.close, ...plan.handOver.map(({ from }) => from)].map(({ port }) => indexes.ensure(port.id)),
      attach: [...handedOver, ...opened].map((port) => handoverOf(port, indexes)),
    };
  }

  /** Records that the plan was carried out. Moves the ports that it opened out of `fresh`. */
  commit(plan: PortPlan, fresh: Map<string, OpenPort>): void {
    for (const { port } of plan.close) {
      this.#open.delete(interfaceKey(port));
      this.#logged.delete(interfaceKey(port));
    }
    for (const { from, to } of plan.move) {
      this.#open.delete(interfaceKey(from.port));
      this.set({ ...from, port: to });
    }
    for (const { to } of plan.configure) this.set({ ...this.#open.get(interfaceKey(to))!, port: to });
    for (const { from, to } of plan.handOver) this.set({ ...from, port: to });
    for (const port of plan.open) {
      const key = interfaceKey(port);
      this.set({ ...fresh.get(key)!, port });
      fresh.delete(key);
    }
  }

  /** Restores MACs and MTUs after a failed plan. */
  async revert(plan: PortPlan): Promise<void> {
    await settleAll(plan.configure, IN_PARALLEL, ({ from }) => this.io.configureTap(from));
  }

  /** Closes the ports and deletes their interfaces. Only a change that opens one of the same interfaces has to wait for it. */
  close(closing: readonly OpenPort[], log: DatapathLog): Promise<void> {
    if (closing.length === 0) return Promise.resolve();
    const closed = closePorts(this.io, closing, false, log).finally(() => {
      for (const { port } of closing) this.#closing.delete(interfaceKey(port));
    });
    for (const { port } of closing) this.#closing.set(interfaceKey(port), closed);
    return closed;
  }

  /** Resolves when all interfaces that were being deleted are gone. */
  async closed(): Promise<void> {
    await Promise.all(this.#closing.values());
  }

  /** Replaces what is known about the port's interface. */
  set(port: OpenPort): void {
    const key = interfaceKey(port.port);
    this.#open.set(key, port);
    if (port.fd !== LOST) this.#logged.delete(key);
  }

  /**
   * Reopens ports, and returns those that succeeded, for `set`. The reason of a failure is logged once, not at each attempt: the interface
   * may be gone for good, together with its namespace.
   */
  async reopen(lost: readonly OpenPort[], log: DatapathLog): Promise<OpenPort[]> {
    const results = await settleAll(lost, IN_PARALLEL, ({ port, worker }) => this.#openPort(port, worker));
    results.forEach((result, i) => {
      if (result.status === "fulfilled") return;
      const { port } = lost[i]!;
      const { message } = result.reason as Error;
      if (this.#logged.get(interfaceKey(port)) === message) return;
      this.#logged.set(interfaceKey(port), message);
      log("error", `${message}; port ${port.id} stays without its interface until it can be opened`);
    });
    return results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
  }

  /**
   * Creates the veths of gateways again if another program has deleted them, and brings them up. Known flows between the host and
   * sandboxes are lost until then, because the kernel has nowhere else to send them.
   */
  async connectGateways(log: DatapathLog): Promise<void> {
    const connected = this.#connectedGateways;
    const results = await settleAll(connected, IN_PARALLEL, ({ port }) =>
      connectGateway(this.veths!, (port as TapPortDeclaration).interfaceName),
    );
    for (const result of results) if (result.status === "rejected") log("warn", (result.reason as Error).message);
  }

  get #connectedGateways(): readonly OpenPort[] {
    return this.all.filter(({ port, veth, fd }) => port.kind === "tap" && isOfHost(port) && veth !== 0 && fd !== LOST);
  }

  /** Does so only if one of the veths is missing or down. */
  async checkGateways(log: DatapathLog): Promise<void> {
    const veths = this.#connectedGateways.map(({ veth }) => veth);
    if (!(await areGatewaysConnected(veths))) await this.connectGateways(log);
  }

  /** Forgets all ports and returns them; the caller closes the descriptors. */
  clear(): OpenPort[] {
    const { all } = this;
    this.#open.clear();
    this.#logged.clear();
    this.placement.firstWorkerOnly = new Set();
    return all;
  }
}

/** What the poller needs to poll the port. */
export function handoverOf({ port, fd, sender, veth, worker }: OpenPort, indexes: Indexes): PortHandover {
  const kind = port.kind === "machine" && port.tap !== undefined ? "packet" : port.kind;
  return {
    port: indexes.ensure(port.id),
    kind,
    fds: sender === undefined ? [fd] : [fd, sender],
    worker,
    ...(veth === 0 ? {} : { veth }),
  };
}

export const descriptorsOf = (open: readonly OpenPort[]): number[] =>
  open.flatMap(({ fd, sender }) => (fd === LOST ? [] : sender === undefined ? [fd] : [fd, sender]));

/** Closes descriptors, and deletes TAPs unless they are kept. Failures are only logged, because nothing depends on them. */
export async function closePorts(io: DatapathIo, open: readonly OpenPort[], keepInterfaces: boolean, log: DatapathLog): Promise<void> {
  if (open.length === 0) return;
  const isKept = ({ port }: OpenPort): boolean => keepInterfaces || port.kind === "packet";
  const closed = Promise.allSettled([io.close(descriptorsOf(open.filter(isKept)))]);
  const deleted = await settleAll(
    open.filter((one) => !isKept(one)),
    IN_PARALLEL,
    async (one) => {
      if (one.port.kind !== "packet") await io.deletePort(one.port, descriptorsOf([one]));
    },
  );
  const results = [...(await closed), ...deleted];
  for (const result of results) if (result.status === "rejected") log("warn", (result.reason as Error).message);
}
