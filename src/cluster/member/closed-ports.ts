// Finds ports for overlays that are closed between this host and others, as by a security group that was made or tightened after they
// joined. VXLAN and ESP give no answers, so the two hosts send a word to each other's ports (src/api/hosts/overlay-probe.ts).
//
// Each host tries one other at a time, and only those that it has networks in common with. So the traffic of a host doesn't grow with the
// cluster. While all ports are open, it tests two hosts a minute: a firewall that closes a port closes it for most of the others too.

import type { Clock, Timers } from "../../base/clock.ts";
import { ignore, type Job, job } from "../../base/jobs.ts";
import type { Said } from "../../base/phrase.ts";
import { type Diagnostic, diagnostic } from "../../diagnostics/diagnostic.ts";
import { overlayAddress } from "../node-places.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import { isSameSite, isStationary } from "../sites.ts";
import { SLOWER_MEANWHILE } from "../tcp-fallback/diagnostics.ts";
import type { ClusterWire, PortsRequest } from "../wire.ts";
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
    for (const id of this.#tested.keys()) if (!this.#options.replica.nodes.has(id)) this.#tested.delete(id);
    if (this.#allowed < QUICK_TESTS) this.#allowed += LOOK_MS / ROUTINE_MS;
    const shutOf = ({ id }: NodeRow): readonly Said[] => this.#tested.get(id)?.shut ?? [];
    const isRoutineDue = this.#allowed >= 1;
    if (!isRoutineDue && [...this.#tested.values()].every(({ shut }) => shut.length === 0)) return;
    const due = this.#due(({ shut }) => (shut.length > 0 ? SHUT_AGAIN_MS : AGAIN_MS));
    const next = due.find((node) => isRoutineDue || shutOf(node).length > 0);
    if (next === undefined) return;
    const known = shutOf(next);
    if (known.length === 0) this.#allowed--;
    const first = await this.#ask(next);
    // No warning should appear because a host was busy for a few seconds.
    const shut = first.length > known.length ? await this.#ask(next) : first;
    this.#note(next, shut);
    // The same firewall may be in front of any other host.
    if (known.length === 0 && shut.length > 0) this.#allowed = Math.max(this.#allowed, this.#options.replica.nodes.size);
  }

  async end(): Promise<void> {
    await this.#looks?.end();
  }

  /** Tests the ports of other hosts now, because a user is waiting. */
  async all(): Promise<void> {
    if (this.#options.wire.findShut === undefined) return;
    const asked = this.#due(() => 0).slice(0, AT_ONCE);
    this.#all ??= Promise.all(asked.map(async (node) => this.#note(node, await this.#ask(node)))).finally(() => {
      this.#all = null;
    });
    await this.#all;
  }

  /** Reads this host's own firewall, because the probes need another host, and can't name a command. */
  async readFirewall(): Promise<void> {
    const { wire, replica, self, addresses } = this.#options;
    const [here, others] = [replica.nodes.get(self), [...replica.nodes.values()].filter(({ id }) => id !== self)];
    const own = addresses.find((one) => others.some((node) => overlayAddress([one], node.addresses) !== null)) ?? addresses[0]!;
    const plain = others.flatMap((node) => (this.#needs(node)?.plain ? (overlayAddress([own], node.addresses) ?? []) : []));
    const mayJoin = others.length === 0 && [...replica.networks.values()].some(usesPlainVxlan);
    this.#shutHere = (here && isStationary(here) && (await wire.findShutHere?.(own, mayJoin ? undefined : plain))) || [];
  }

  /** What is closed between this host and others. `overTcp`: the hosts that encrypted traffic reaches by the TCP fallback. */
  warnings(overTcp: readonly NodeRow[]): readonly Diagnostic[] {
    const distances = this.#options.distances();
    const near = [...this.#options.replica.nodes.values()].filter(({ id }) => distances.get(id) !== Number.POSITIVE_INFINITY);
    const closed = diagnostic("cluster-port-closed");
    const ofHost = (node: NodeRow): Diagnostic[] =>
      this.shutWith(node).map((one) => (overTcp.includes(node) ? closed`${one}. ${SLOWER_MEANWHILE}` : closed`${one}`));
    return [...near.flatMap(ofHost), ...this.#shutHere];
  }

  /** What the last test has found, in sentences. */
  shutWith(node: NodeRow): readonly Said[] {
    return this.#needs(node) === null ? [] : (this.#tested.get(node.id)?.shut ?? []);
  }

  /** The hosts whose last test is old enough. */
  #due(ageMs: (last: Tested) => number): NodeRow[] {
    const { replica, self, clock } = this.#options;
    const here = replica.nodes.get(self);
    if (here !== undefined && !isStationary(here)) return []; // firewalls only let answers in
    const nowMs = clock.monotonicMs();
    const isOld = (node: NodeRow): boolean => {
      const last = this.#tested.get(node.id);
      return (last === undefined || nowMs - last.atMs >= ageMs(last)) && this.#needs(node) !== null;
    };
    return hostsToTest(this.#options, isOld, (node) => this.#tested.get(node)?.atMs);
  }

  /** Between sites, only public addresses need open ports. */
  #needs(node: NodeRow): PortsRequest["needs"] | null {
    const here = this.#options.replica.nodes.get(this.#options.self);
    const hasPorts = here === undefined || isSameSite(here, node) || (here.public ?? node.public) !== undefined;
    return hasPorts ? needsOf(this.#options, node) : null;
  }

  #note({ id }: NodeRow, shut: readonly Said[]): void {
    this.#tested.set(id, { atMs: this.#options.clock.monotonicMs(), shut });
  }

  async #ask(node: NodeRow): Promise<readonly Said[]> {
    const [ends, needs] = [endsWith(this.#options, node), this.#needs(node)];
    if (ends === null || needs === null) return [];
    return (await this.#options.wire.findShut!({ ...ends, needs }).catch(() => null)) ?? [];
  }
}
