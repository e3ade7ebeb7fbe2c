// Measures the path MTU of plain networks with padded UDP packets, as RFC 8899 describes. The engine learns it from ICMP errors, but many
// routers and firewalls send none. src/controller/upkeep/cluster/paths.ts gives the results to the engine. Encrypted traffic tests its own
// path (src/keys/paths/mtu-probes.ts).
//
// Not every host can send probes. So each probe also says what its sender has measured, and the other host assumes the same for the way
// back.

import type { Clock, Timers } from "../../base/clock.ts";
import { invalidArgument, notFound } from "../../base/errors.ts";
import { ignore, type Job, job } from "../../base/jobs.ts";
import { udpLimit } from "../../net/udp-limit.ts";
import { needsEspProbes } from "../../previous-release/esp-probes.ts";
import { linkMtu } from "../link-mtu.ts";
import { managerAt } from "../manager-place.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import type { ClusterWire } from "../wire.ts";
import { endsWith, hostsToTest, needsOf, type OverlayPeers } from "./overlay-peers.ts";

export interface PathMtusOptions extends OverlayPeers {
  readonly wire: Pick<ClusterWire, "findLengths">;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Called when `limits` has changed. */
  readonly onPathMtus: () => void;
  /** A clone sends no probes, because the other host would take its results for the original's. */
  readonly mayBeClone: () => boolean;
}

const LOOK_MS = 5000;
/** A probe costs a TLS connection. So each host gets one soon, and after that, one host gets one in this time. */
const ROUTINE_MS = 60_000;
const LENGTHS = { count: 20, least: 576, most: 65_535 } as const;
/** What a probe says if the path carries all that the two links do. */
const UNLIMITED = LENGTHS.most;

export class PathMtus {
  readonly #options: PathMtusOptions;
  /** By this host, and by the other one. Paths without a limit have no entry. */
  readonly #measured = new Map<NodeId, number>();
  readonly #told = new Map<NodeId, number>();
  readonly #testedAtMs = new Map<NodeId, number>();
  #routineAtMs = 0;
  #looks: Job | null = null;

  constructor(options: PathMtusOptions) {
    this.#options = options;
  }

  start(): void {
    const { wire, timers } = this.#options;
    if (wire.findLengths !== undefined)
      this.#looks = job("path-mtu-probes", () => this.#look(), { everyMs: LOOK_MS, failed: ignore, timers });
  }

  async end(): Promise<void> {
    await this.#looks?.end();
  }

  /** The longest IP packet that reaches each host whose path is narrower than the links at its ends. */
  get limits(): ReadonlyMap<NodeId, number> {
    const both = [...this.#measured, ...this.#told];
    return new Map(both.sort(([, one], [, other]) => other - one));
  }

  /** Another host has said what it has measured. */
  tell(node: NodeId, bytes: number): void {
    if (bytes >= LENGTHS.least) this.#store(this.#told, node, bytes);
  }

  /** Returns the lengths of UDP packets that reach the overlay port of the host with this name. For `weft doctor`. */
  async lengths(name: string, isEncrypted: boolean, lengths: readonly number[]): Promise<readonly number[]> {
    const { replica, self, distances, mayBeClone } = this.#options;
    const { count, least, most } = LENGTHS;
    if (lengths.length > count || lengths.some((length) => length < least || length > most))
      throw invalidArgument(
        `invalid lengths ${lengths.slice(0, count + 1).join(", ")}: use at most ${count}, of ${least} to ${most} bytes`,
      );
    const node = [...replica.nodes.values()].find((one) => one.name === name && one.id !== self);
    if (node === undefined) throw notFound(`no other host is named ${name}: see \`weft node ls\``);
    if (mayBeClone() || distances().get(node.id) === Number.POSITIVE_INFINITY) return [];
    const arrived = await this.#send(node, isEncrypted, lengths);
    // The user shouldn't have to wait for this host's turn.
    if (arrived.length < lengths.length) this.#testedAtMs.delete(node.id);
    return arrived;
  }

  async #look(): Promise<void> {
    for (const known of [this.#measured, this.#told, this.#testedAtMs])
      for (const id of known.keys()) if (!this.#options.replica.nodes.has(id)) known.delete(id);
    if (this.#options.mayBeClone()) return;
    const nowMs = this.#options.clock.monotonicMs();
    const isRoutineDue = nowMs >= this.#routineAtMs;
    const isDue = (node: NodeRow): boolean => (isRoutineDue || !this.#testedAtMs.has(node.id)) && this.#kindsWith(node).length > 0;
    const [node] = hostsToTest(this.#options, isDue, (id) => this.#testedAtMs.get(id));
    if (node === undefined) return;
    this.#routineAtMs = nowMs + ROUTINE_MS;
    this.#testedAtMs.set(node.id, nowMs);
    const kinds = this.#kindsWith(node);
    const found = (await Promise.all(kinds.map((isEncrypted) => this.#measure(node, isEncrypted)))).filter((bytes) => bytes !== null);
    if (found.length === 0) return;
    // One more probe brings the news to the other host.
    if (this.#store(this.#measured, node.id, Math.min(...found))) await this.#send(node, kinds[0]!, [LENGTHS.least]);
  }

  /** Returns the ports to probe: true for ESP's, and false for VXLAN's. */
  #kindsWith(node: NodeRow): boolean[] {
    const { plain = false, encrypted = false } = needsOf(this.#options, node) ?? {};
    return [...(plain ? [false] : []), ...(encrypted && needsEspProbes(node) ? [true] : [])];
  }

  /** Returns null if nothing has arrived, which says nothing about the MTU. */
  async #measure(node: NodeRow, isEncrypted: boolean): Promise<number | null> {
    const here = this.#options.replica.nodes.get(this.#options.self);
    const ends = endsWith(this.#options, node);
    if (here?.mtuBytes === undefined || ends === null) return null;
    let hasArrived = false;
    const full = Math.min(linkMtu(here.mtuBytes, here, node), LENGTHS.most);
    const limit = await udpLimit(managerAt(ends.place, 0).host, full, async (lengths) => {
      const arrived = await this.#send(node, isEncrypted, lengths);
      hasArrived ||= arrived.length > 0;
      return arrived;
    });
    return hasArrived ? (limit ?? UNLIMITED) : null;
  }

  async #send(node: NodeRow, isEncrypted: boolean, lengths: readonly number[]): Promise<readonly number[]> {
    const ends = endsWith(this.#options, node);
    const pathMtuBytes = this.#measured.get(node.id) ?? UNLIMITED;
    return (ends && (await this.#options.wire.findLengths?.({ ...ends, isEncrypted, lengths, pathMtuBytes }))) ?? [];
  }

  /** Reports whether that is news. */
  #store(known: Map<NodeId, number>, node: NodeId, bytes: number): boolean {
    if ((known.get(node) ?? UNLIMITED) === Math.min(bytes, UNLIMITED)) return false;
    if (bytes < UNLIMITED) known.set(node, bytes);
    else known.delete(node);
    this.#options.onPathMtus();
    return true;
  }
}
