// Finds out whether VXLAN's port is closed between this host and others, as by a security group that was made or tightened after they
// joined. VXLAN gives no answers, so the two hosts send a word to each other's ports (src/api/hosts/overlay-probe.ts). Encrypted networks
// need no such test, because their paths have pings (../tcp-fallback/diagnostics.ts).
//
// Each host tries one other at a time, and only those that share an unencrypted network with it. So its traffic doesn't grow with the
// cluster. While all ports are open, it tests two hosts a minute: a firewall that closes a port closes it for most of the others too.

import type { Clock, Timers } from "../../base/clock.ts";
import { ignore, type Job, job } from "../../base/jobs.ts";
import type { Said } from "../../base/phrase.ts";
import { type Diagnostic, diagnostic } from "../../diagnostics/diagnostic.ts";
import { overlayAddress } from "../node-places.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import { isStationary } from "../sites.ts";
import type { ClusterWire } from "../wire.ts";
import { endsWith, hostsToTest, needsOf, type OverlayPeers, usesPlainVxlan } from "./overlay-peers.ts";

export interface ClosedPortsOptions extends OverlayPeers {
  readonly wire: Pick<ClusterWire, "findShut" | "findShutHere">;
  readonly clock: Clock;
  readonly timers: Timers;
}

interface Tested {
  readonly atMs: number;
  readonly shut: readonly Said[];
}

const LOOK_MS = 5000;
/** A test takes about 50 small datagrams and a TLS connection, which costs more than all else that an idle host does in 10 s. */
const ROUTINE_MS = 30_000;
/** So many tests can follow each other without that pause, such as those of a host that has just started. */
const QUICK_TESTS = 10;
const AGAIN_MS = 60_000;
/** If something is closed, an administrator may be about to open it. */
const SHUT_AGAIN_MS = 10_000;
/** How many hosts are tested at the same time when a user waits. */
const AT_ONCE = 16;

export class ClosedPorts {
  readonly #options: ClosedPortsOptions;
  readonly #tested = new Map<NodeId, Tested>();
  #shutHere: readonly Diagnostic[] = [];
  #looks: Job | null = null;
  /** How many hosts that seem open may be tested now. */
  #allowed = QUICK_TESTS;
  /** The test that users are waiting for. */
  #all: Promise<unknown> | null = null;

  constructor(options: ClosedPortsOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#options.wire.findShut === undefined) return;
    this.#looks = job("overlay-port-probes", () => this.#look(), { everyMs: LOOK_MS, failed: ignore, timers: this.#options.timers });
  }

  async #look(): Promise<void> {
    for (const id of this.#tested.keys()) if (!this.#sharesPlain(this.#options.replica.nodes.get(id))) this.#tested.delete(id);
    if (this.#allowed < QUICK_TESTS) this.#allowed += LOOK_MS / ROUTINE_MS;
    const isRoutineDue = this.#allowed >= 1;
    if (!isRoutineDue && [...this.#tested.values()].every(({ shut }) => shut.length === 0)) return;
    const due = this.#due(({ shut }) => (shut.length > 0 ? SHUT_AGAIN_MS : AGAIN_MS));
    const next = due.find((node) => isRoutineDue || this.#shutWith(node).length > 0);
    if (next === undefined) return;
    const known = this.#shutWith(next);
    if (known.length === 0) this.#allowed--;
    const first = await this.#ask(next);
    // No warning should appear because a host was busy for a few seconds.
    const shut = first.length > known.length ? await this.#ask(next) : first;
    this.#note(next, shut);
    // The same firewall may be in front of any other host.
    if (known.length === 0 && shut.length > 0) this.#allowed = Math.max(this.#allowed, this.#options.replica.nodes.size);
    // And it may have been opened for all of them.
    if (shut.length < known.length) await this.#testAtOnce(this.#due(() => 0).filter((node) => this.#shutWith(node).length > 0));
  }

  async end(): Promise<void> {
    await this.#looks?.end();
  }

  /** Tests the ports of other hosts now, because a user is waiting. */
  async all(): Promise<void> {
    if (this.#options.wire.findShut === undefined) return;
    const isShut = (node: NodeRow): number => Number(this.#shutWith(node).length > 0);
    // The user may just have followed a warning's advice.
    const due = this.#due(() => 0).sort((one, other) => isShut(other) - isShut(one));
    this.#all ??= this.#testAtOnce(due).finally(() => {
      this.#all = null;
    });
    await this.#all;
  }

  /** Only tests the first of them. */
  async #testAtOnce(nodes: readonly NodeRow[]): Promise<void> {
    await Promise.all(nodes.slice(0, AT_ONCE).map(async (node) => this.#note(node, await this.#ask(node))));
  }

  /** Reads this host's own firewall, because the probes need another host, and can't name a command. */
  async readFirewall(): Promise<void> {
    const { wire, replica, self, addresses } = this.#options;
    const [here, others] = [replica.nodes.get(self), [...replica.nodes.values()].filter(({ id }) => id !== self)];
    const used = addresses.filter((own) => others.some((node) => overlayAddress(node.addresses, addresses) === own));
    const plain = others.flatMap((node) => (this.#sharesPlain(node) ? (overlayAddress(addresses, node.addresses) ?? []) : []));
    const mayJoin = others.length === 0 && [...replica.networks.values()].some(usesPlainVxlan);
    const own = used.length > 0 ? used : addresses;
    this.#shutHere = (here && isStationary(here) && (await wire.findShutHere?.(own, mayJoin ? "neighbours" : plain))) || [];
  }

  /** What is closed between this host and others, and by its own firewall. */
  diagnostics(): readonly Diagnostic[] {
    const distances = this.#options.distances();
    const near = [...this.#options.replica.nodes.values()].filter(({ id }) => distances.get(id) !== Number.POSITIVE_INFINITY);
    const closed = diagnostic("cluster-port-closed");
    return [...near.flatMap((node) => this.#shutWith(node).map((one) => closed`${one}`)), ...this.#shutHere];
  }

  /** What the last test has found, in sentences. */
  #shutWith(node: NodeRow): readonly Said[] {
    const shut = this.#tested.get(node.id)?.shut ?? [];
    return shut.length > 0 && this.#sharesPlain(node) ? shut : [];
  }

  /** The hosts whose last test is old enough. */
  #due(ageMs: (last: Tested) => number): NodeRow[] {
    const { replica, self, clock } = this.#options;
    const here = replica.nodes.get(self);
    if (here !== undefined && !isStationary(here)) return []; // firewalls only let answers in
    const nowMs = clock.monotonicMs();
    const isOld = (node: NodeRow): boolean => {
      const last = this.#tested.get(node.id);
      return (last === undefined || nowMs - last.atMs >= ageMs(last)) && this.#sharesPlain(node);
    };
    return hostsToTest(this.#options, isOld, (node) => this.#tested.get(node)?.atMs);
  }

  #sharesPlain(node: NodeRow | undefined): boolean {
    return node !== undefined && needsOf(this.#options, node)?.plain === true;
  }

  #note({ id }: NodeRow, shut: readonly Said[]): void {
    this.#tested.set(id, { atMs: this.#options.clock.monotonicMs(), shut });
  }

  /** A test without a result leaves the last one in force. */
  async #ask(node: NodeRow): Promise<readonly Said[]> {
    const ends = endsWith(this.#options, node);
    return (ends && (await this.#options.wire.findShut!(ends).catch(() => null))) ?? this.#shutWith(node);
  }
}
