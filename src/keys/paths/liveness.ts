// Whether datagrams arrive from a peer, and from where: when the last one arrived, when to send one unasked, and the address and port
// that its own come from.
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { backOff } from "../../base/backoff.ts";
import type { AssociationEntry } from "../../datapath/datapath-api.ts";
import { parseAddress } from "../../net/address.ts";
import { isRoamingAddress } from "../../net/roaming-address.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress } from "../../net/stream-address.ts";
import type { PeerTraffic } from "../key-service.ts";

// ── traffic ──

/** The longest time between two readings of the associations' counters. */
export const READING_INTERVAL_MS = 10_000;

type Figures = Pick<AssociationEntry, "id" | "peer" | "direction" | "sequence" | "packets" | "bytes" | "longestIpv6Bytes">;

/** The result of the last readings of a peer. */
export interface Talk {
  /** Whether the latest interval had network traffic in either direction. */
  readonly isBusy: boolean;
  /**
   * For how many readings in a row something was sent and nothing received. Dummies count half: they need no answer, but the peer sends its
   * own just as often.
   */
  readonly unheard: number;
  /** The mean length of the networks' packets that arrived in the latest interval. */
  readonly arrivingBytes: number;
  /** The longest IPv6 packet that networks had for the peer since the start. */
  readonly longestIpv6Bytes: number;
}

/** After this many readings without an answer, the peer gets a ping, and after the second number it counts as silent. */
export const UNHEARD_DOUBTFUL = 1;
export const UNHEARD_MAX = 3;

const QUIET: Talk = { isBusy: false, unheard: 0, arrivingBytes: 0, longestIpv6Bytes: 0 };

/** Associations count the headers of VXLAN and Ethernet as part of each packet. */
const COUNTED_HEADER_BYTES = 8 + 14;

const SILENT: PeerTraffic = { heardAt: null, sentSince: 0 };

interface Counted {
  readonly sequence: bigint;
  readonly packets: bigint;
  readonly bytes: bigint;
}

const silenceOf = ({ out, sealed }: { readonly out: number; readonly sealed: number }): number => (out > 0 ? 1 : sealed > 0 ? 0.5 : 0);

/** How much a counter has grown. If it has shrunk, it belongs to a new key with the same id. */
const grownBy = (now: bigint, before: bigint = 0n): number => Number(before > now ? now : now - before);

/** Computes from the counters of security associations when each peer was last active, and how much was sent to it since. */
export class TrafficLog {
  /** Each association's counters at the last reading. */
  #counted = new Map<string, Counted>();
  readonly #peers = new Map<string, PeerTraffic & Talk>();

  read(entries: readonly Figures[], nowIso: string): void {
    const before = this.#counted;
    this.#counted = new Map(entries.map(({ id, sequence, packets, bytes }) => [id, { sequence, packets, bytes }]));
    const grown = new Map<string, { in: number; out: number; sealed: number; bytes: number; inBytes: number; ipv6Bytes: number }>();
    for (const { id, peer, direction, sequence, packets, bytes, longestIpv6Bytes } of entries) {
      const sum = grown.getOrInsert(peer, { in: 0, out: 0, sealed: 0, bytes: 0, inBytes: 0, ipv6Bytes: 0 });
      const last = before.get(id);
      sum[direction] += grownBy(packets, last?.packets);
      if (direction === "out") sum.sealed += grownBy(sequence, last?.sequence); // including dummies
      sum.bytes += grownBy(bytes, last?.bytes); // of networks only: dummies have none
      if (direction === "in") sum.inBytes += grownBy(bytes, last?.bytes);
      sum.ipv6Bytes = Math.max(sum.ipv6Bytes, longestIpv6Bytes);
    }
    for (const [peer, sum] of grown) {
      const { heardAt, sentSince, unheard, longestIpv6Bytes } = this.#peers.get(peer) ?? { ...SILENT, ...QUIET };
      const talk = {
        // A packet that the engine drops for its length has no bytes here.
        isBusy: sum.bytes > 0 || sum.ipv6Bytes > longestIpv6Bytes,
        arrivingBytes: Math.max(0, Math.floor(sum.inBytes / Math.max(1, sum.in)) - COUNTED_HEADER_BYTES),
        longestIpv6Bytes: Math.max(longestIpv6Bytes, sum.ipv6Bytes),
      };
      if (sum.in > 0) this.#peers.set(peer, { ...talk, heardAt: nowIso, sentSince: 0, unheard: 0 });
      else this.#peers.set(peer, { ...talk, heardAt, sentSince: sentSince + sum.out, unheard: unheard + silenceOf(sum) });
    }
  }

  of(peer: string): PeerTraffic {
    const { heardAt, sentSince } = this.#peers.get(peer) ?? SILENT;
    return { heardAt, sentSince };
  }

  talkWith(peer: string): Talk {
    return this.#peers.get(peer) ?? QUIET;
  }

  /** Ends a silence before the next reading does. */
  heardFrom(peer: string): void {
    const known = this.#peers.get(peer);
    if (known !== undefined) this.#peers.set(peer, { ...known, unheard: 0 });
  }

  forget(peer: string): void {
    this.#peers.delete(peer);
  }
}

// ── probes ──

const SPI_FIRST_MS = 5000;
const SPI_LAST_MS = 3_600_000;
/** One in this many keepalives is a dummy. */
const KEEPALIVES_PER_DUMMY = 3;

/** Something repeated at growing intervals. `waitMs`: the latest interval. */
interface Due {
  readonly atMs: number;
  readonly waitMs: number;
}

function dueAfter(last: Due, nowMs: number, mostMs: number): Due {
  const waitMs = backOff(last.waitMs, mostMs);
  return { atMs: nowMs + waitMs, waitMs };
}

/**
 * When to send a peer something unprompted:
 *
 *   no path to it works       a handshake with another SPI after 5 s, then at growing intervals of up to an hour
 *   behind a NAT              a keepalive every 20 s (RFC 3948 section 4). Every third one is a dummy: the peer follows authentic
 *                             datagrams only, and so finds us again when the NAT has assigned another port
 */
export class ProbeSchedule {
  #newSpi: Due | null = null;
  #keepalive = { sentMs: 0, count: 0 };

  /** Reports whether it is time for another SPI, for a peer that no path reaches, and if so schedules the next one. */
  takeNewSpi(nowMs: number): boolean {
    this.#newSpi ??= { atMs: nowMs + SPI_FIRST_MS, waitMs: SPI_FIRST_MS };
    if (nowMs < this.#newSpi.atMs) return false;
    this.#newSpi = dueAfter(this.#newSpi, nowMs, SPI_LAST_MS);
    return true;
  }

  /** A path works, or is about to. */
  settle(): void {
    this.#newSpi = null;
  }

  /** Returns what to send to keep a NAT mapping alive, or null if nothing is due yet. */
  takeKeepalive(nowMs: number, everyMs: number): "dummy" | "keepalive" | null {
    if (nowMs - this.#keepalive.sentMs < everyMs) return null;
    const count = this.#keepalive.count + 1;
    this.#keepalive = { sentMs: nowMs, count };
    return count % KEEPALIVES_PER_DUMMY === 0 ? "dummy" : "keepalive";
  }
}

// ── addresses and ports ──

// Where a peer's ESP is sent over UDP: the peer's own address and port 4500, or what a NAT has mapped them to. The mapping may change at
// any time (RFC 7296 section 2.23), so we follow the source of the newest authentic datagram:
//
//   port      always
//   address   only if the two hosts have names (--peer-id). Otherwise the address is the peer's name
//
// This is no protection: an attacker who intercepts a datagram and forwards it from elsewhere receives what we send, still encrypted, until
// the peer's next datagram arrives.

/** Where the peer is expected at first. */
export const homeOf = (address: string): SocketAddress => ({ address, port: ESP_UDP_PORT });

/** Reports whether nothing can be sent yet, because the peer has to send first. */
export const isNowhere = ({ address }: SocketAddress): boolean => isRoamingAddress(address);

export const isSameRemote = (a: SocketAddress, b: SocketAddress): boolean => a.address === b.address && a.port === b.port;

/** Returns where the datagram of an event came from. */
export function sourceOf(event: { readonly sender: string; readonly senderPort: number }): SocketAddress {
  return { address: event.sender, port: event.senderPort };
}

/** Returns where to send from now on, after a datagram arrived from `source`. */
export function followed(current: SocketAddress, source: SocketAddress, isNamed: boolean): SocketAddress {
  if (source.port === 0 || isSameRemote(current, source)) return current;
  if (source.address === current.address || isStreamAddress(current.address)) return source;
  return isNamed && parseAddress(source.address).family === parseAddress(current.address).family ? source : current;
}
