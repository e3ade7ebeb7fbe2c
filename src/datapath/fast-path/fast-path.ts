// The fast path: flows that the kernel forwards without the engine, after the engine has judged them (native/bpf/forward.c). Each bridge
// domain has a number in the kernel, its generation. A flow has the number that its domain had in the engine. If the two differ, the engine
// gets its packets.
//
//   raise the numbers in the kernel ─> change tables, start a capture ... ─> tell the engines the new numbers
//                                   └─ what engines hand over in the meantime has an old number, so it has no effect
//
// Packets are therefore never forwarded by tables that a call has changed. An engine with old tables must not have new numbers, so it gets
// them last, as rows of its tables. Like all rows, they survive an engine that traps and a worker that dies.
//
// The kernel also knows which domains are plain. It exchanges no packet of any other domain with other hosts, whatever an engine says.
//
// While no engine runs, the kernel bridges by the tables of stations.ts. They only count in the generation for which they were completed.
import { PORT_MAX } from "../../../wasm/shared/limits.ts";
import type { Programs } from "../../ports/fast-path.ts";
import type { DatapathLog } from "../datapath-api.ts";
import { Delta } from "../desired/delta.ts";
import type { DesiredState } from "../desired/desired-state.ts";
import type { EngineRows } from "../sync/engine-rows.ts";
import { imageOf } from "../sync/image.ts";
import type { Descriptors, TableSync } from "../sync/table-sync.ts";
import { BACKEND_INDEXES, backends } from "../tables/backends.ts";
import { DOMAIN_INDEXES, type DomainDeclaration, domains, generationRow } from "../tables/domains.ts";
import { PORT_INDEXES, ports } from "../tables/ports.ts";
import { concernedDomains } from "./concerned-domains.ts";
import { Stations } from "./stations.ts";

/** The part of DatapathState that this file needs. */
interface Tables {
  readonly desired: DesiredState;
  readonly rows: EngineRows;
  readonly shards: readonly { readonly sync: TableSync }[];
  readonly log: DatapathLog;
}

/** Counters of the kernel for each port: rx packets, rx bytes, tx packets, tx bytes. */
export const KERNEL_COUNTERS = 4;
/** The kernel has counters of services' members behind those of ports. */
const MEMBER_COUNTS = PORT_MAX;

export class FastPath {
  /** Null: the engine forwards everything. */
  kernel: Programs | null = null;
  /** Null: traffic ends with the engine. */
  #stations: Stations | null = null;
  #loggedBridged = 0;
  readonly #tables: Tables;
  /** Packets that the kernel forwarded from ports that were removed. */
  #fromRemoved = 0n;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  /** Call this before the first change. `outageS`: for how long the kernel may forward without the engine. */
  start(kernel: Programs | null, outageS: number): void {
    this.kernel = kernel;
    kernel?.allowOutages(outageS);
    this.#stations = kernel === null || outageS === 0 ? null : new Stations(kernel, this.#tables);
  }

  /** Changes the desired state and the tables. Call it only within `serially`, as the functions below. */
  async change(delta: Delta, descriptors: Descriptors, apply: () => Promise<void>): Promise<void> {
    if (this.kernel === null) return await apply();
    // New ports and members may have the numbers of removed ones.
    this.kernel.forgetKernelCounts([...this.#ports(delta, "before"), ...this.#newMembers(delta)]);
    this.kernel.setPlainDomains(this.#noLongerPlain(delta), false);
    await this.judgeAnew(concernedDomains(delta, this.#tables.desired), async () => {
      await apply();
      this.#stations?.follow(delta, descriptors);
    });
    this.#fromRemoved += received(this.kernel.kernelCounts(this.#ports(delta, "after")));
  }

  /** Gives ports of these bridge domains other interfaces. The kernel would go on sending to the former ones. */
  async reconnect(concerned: readonly string[], descriptors: Descriptors, apply: () => Promise<void>): Promise<void> {
    await this.judgeAnew(concerned, async () => {
      await apply();
      this.#stations?.follow(new Delta(), descriptors);
    });
  }

  /** The ports that don't exist on this side of the change. */
  #ports(delta: Delta, side: "before" | "after"): number[] {
    const indexes = this.#tables.rows.indexes.of(PORT_INDEXES);
    return [...delta.of(ports)].filter(([, change]) => change[side] === undefined).map(([name]) => indexes.ensure(name));
  }

  #noLongerPlain(delta: Delta): number[] {
    const indexes = this.#tables.rows.indexes.of(DOMAIN_INDEXES);
    return [...delta.of(domains)].filter(([, { after }]) => !isPlain(after)).map(([name]) => indexes.ensure(name));
  }

  #newMembers(delta: Delta): number[] {
    const indexes = this.#tables.rows.indexes.of(BACKEND_INDEXES);
    const added = [...delta.of(backends)].filter(([, { before }]) => before === undefined);
    return added.map(([name]) => MEMBER_COUNTS + indexes.ensure(name));
  }

  /**
   * Does something after which engines may treat packets of these bridge domains (null: of all) differently. Engines get all of these
   * packets from before it begins.
   */
  async judgeAnew<Result>(concerned: Iterable<string> | null, action: () => Promise<Result>): Promise<Result> {
    if (this.kernel === null) return await action();
    const names = concerned === null ? this.#all() : [...concerned];
    if (names.length === 0) return await action();
    const generations = this.#raise(this.kernel, names);
    try {
      return await action();
    } finally {
      await this.#tell(names, generations);
    }
  }

  get outlastsEngine(): boolean {
    return this.#stations !== null;
  }

  /** Call this before the engines stop. Reports whether the kernel goes on forwarding; otherwise all flows have ended. */
  stop(keepsInterfaces: boolean): boolean {
    if (this.kernel === null) return false;
    const goesOn = keepsInterfaces && this.outlastsEngine;
    if (goesOn) this.kernel.beginOutage();
    else this.#raise(this.kernel, this.#all());
    return goesOn;
  }

  /** How many connections the kernel has bridged while the engines of this daemon were hung or being replaced. */
  get bridged(): number {
    return this.kernel?.bridgedConnections() ?? 0;
  }

  /** Logs those since the last call. */
  logBridged(): void {
    const { bridged } = this;
    const connections = bridged - this.#loggedBridged;
    this.#loggedBridged = bridged;
    if (connections === 0) return;
    this.#tables.log("warn", "the packet engine stalled: the kernel forwarded connections that the map doesn't show", { connections });
  }

  #all(): string[] {
    return [...this.#tables.desired.all(domains)].map(({ id }) => id);
  }

  #raise(kernel: Programs, names: readonly string[]): readonly number[] {
    const indexes = this.#tables.rows.indexes.of(DOMAIN_INDEXES);
    return kernel.raiseGenerations(names.map((name) => indexes.ensure(name)));
  }

  /** The change may have removed some of the domains, or failed to add them. */
  async #tell(names: readonly string[], raised: readonly number[]): Promise<void> {
    const { desired, rows, shards, log } = this.#tables;
    names.forEach((name, i) => {
      if (desired.get(domains, name) === undefined) rows.generations.delete(name);
      else rows.generations.set(name, raised[i]!);
    });
    const present = names.filter((name) => rows.generations.has(name));
    if (present.length === 0) return;
    const indexes = rows.indexes.of(DOMAIN_INDEXES);
    const plain = present.filter((name) => isPlain(desired.get(domains, name))).map((name) => indexes.ensure(name));
    this.kernel?.setPlainDomains(plain, true);
    for (const name of present) this.#stations?.complete(name, rows.generations.get(name)!);
    const patch = imageOf(present.map((name) => generationRow(indexes.ensure(name), rows.generations.get(name)!)));
    // A worker that has died doesn't matter: the next one gets all rows.
    const told = await Promise.allSettled(shards.map(({ sync }) => sync.apply(patch)));
    for (const one of told) if (one.status === "rejected") log("debug", `cannot tell an engine its generations: ${one.reason}`);
  }

  /** What the kernel forwarded for these ports, KERNEL_COUNTERS numbers for each, and how many packets that was on the whole host. */
  counts(ports: readonly number[]): { readonly ports: BigUint64Array; readonly packets: bigint } {
    const counts = this.kernel?.kernelCounts([...ports]) ?? new BigUint64Array(ports.length * KERNEL_COUNTERS);
    return { ports: counts, packets: this.#fromRemoved + received(counts) };
  }

  /** What the kernel forwarded to members of services, and what from there: KERNEL_COUNTERS numbers for each of the engine's members. */
  memberCounts(members: readonly number[]): BigUint64Array {
    return (
      this.kernel?.kernelCounts(members.map((member) => MEMBER_COUNTS + member)) ?? new BigUint64Array(members.length * KERNEL_COUNTERS)
    );
  }
}

const isPlain = (domain: DomainDeclaration | undefined): boolean => domain !== undefined && domain.encrypted !== true;

/** Each packet was received from one port. */
function received(counts: BigUint64Array): bigint {
  let packets = 0n;
  for (let i = 0; i < counts.length; i += KERNEL_COUNTERS) packets += counts[i]!;
  return packets;
}
