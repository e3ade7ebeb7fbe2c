// The watched connections and drops, combined from the records of all workers: one worker may have seen the packets of one direction, and
// another worker the rest.
//
//   worker 0 ─ records ─┐
//   worker 1 ─ records ─┼─> take ─> connection: parts of each worker and the kernel, added up ─> settle ─> what has changed or ended
//   kernel ─── records ─┘
//
// A record has the engine's totals, so losing one does no harm. After a trap, or when the engine needed its slot, a connection starts from
// zero there. Then its former totals are kept, and the new ones added.
//
// The kernel only reports what known flows have added since the last reading. Where a connection begins and ends is known
// from the engines, which get the first packets of each flow, and all that open or close TCP connections.
import * as abi from "../../../wasm/shared/abi.ts";
import { WATCHED_DOMAINS_LENGTH } from "../../../wasm/shared/layout.ts";
import { CONNECTION_TCP_S, WATCHED_DATAGRAM_S } from "../../../wasm/shared/limits.ts";
import { DROP_NAMES, DROP_TEXTS } from "../../../wasm/shared/names.ts";
import { IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP } from "../../../wasm/shared/protocol.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { addressText, readAddress } from "../address-codec.ts";
import type { UnnamedTraffic, WatchedConnection, WatchedDrop } from "../datapath-api.ts";

const FINISHED = abi.WATCHED_FIRST_FINISHED | abi.WATCHED_SECOND_FINISHED;
/** Clients give up on an unanswered TCP connection after about two minutes. */
const UNANSWERED_S = 130;
/** How long other workers may still send the rest of an ended connection. */
const ENDED_MS = 10_000;
/** How many dropped pairs are kept. Any more are only counted, until others are forgotten. */
const DROPS_MAX = 10_000;
const DROP_KEPT_MS = 300_000;
/** Engines get a packet of each known flow once a minute. */
const JUDGED_MS = 60_000;

/** What one worker has seen. */
interface Part {
  readonly beganMs: number;
  /** When the engine's current totals start. */
  readonly countedMs: number;
  readonly state: number;
  /** Bytes from both ends, then packets from both ends. */
  readonly counts: readonly number[];
  /** The same, from before `countedMs`. */
  readonly before: readonly number[];
}

const COUNTS = [abi.WATCHED_FIRST_BYTES, abi.WATCHED_SECOND_BYTES, abi.WATCHED_FIRST_PACKETS, abi.WATCHED_SECOND_PACKETS] as const;
const NOTHING: readonly number[] = [0, 0, 0, 0];
/** The kernel's records have the same fields as the engines', up to the counts. */
const FAST_RECORD_LENGTH = abi.WATCHED_BEGAN;
const countsAt = (view: DataView, at: number): number[] => COUNTS.map((field) => Number(view.getBigUint64(at + field, true)));
const added = (a: readonly number[], b: readonly number[]): number[] => a.map((value, i) => value + b[i]!);

function endsAt(record: DataView, at: number): [first: SocketAddress, second: SocketAddress] {
  const protocol = record.getUint8(at + abi.WATCHED_PROTOCOL);
  const hasPorts = protocol !== IP_PROTOCOL_ICMP && protocol !== IP_PROTOCOL_ICMPV6;
  const place = (address: number, port: number): SocketAddress => ({
    address: addressText(readAddress(record, at + address)),
    port: hasPorts ? record.getUint16(at + port) : 0,
  });
  return [place(abi.WATCHED_FIRST, abi.WATCHED_PORTS), place(abi.WATCHED_SECOND, abi.WATCHED_PORTS + 2)];
}

export class Connection {
  readonly number: number;
  readonly domain: string;
  readonly protocol: number;
  readonly first: SocketAddress;
  readonly second: SocketAddress;
  readonly vip: string | null;
  readonly parts: Part[] = [];
  /** What the kernel has forwarded, as `counts` of a part. */
  byKernel = NOTHING;
  /** When it was last used, according to the readings. */
  seenMs = 0;
  /** 0: it is still open. */
  endedMs = 0;

  constructor(number: number, domain: string, record: DataView, at: number) {
    this.number = number;
    this.domain = domain;
    this.protocol = record.getUint8(at + abi.WATCHED_PROTOCOL);
    [this.first, this.second] = endsAt(record, at);
    const vip = addressText(readAddress(record, at + abi.WATCHED_VIP));
    this.vip = vip === "::" ? null : vip;
  }

  get state(): number {
    return this.parts.reduce((state, part) => state | part.state, 0);
  }

  get counts(): number[] {
    return this.parts.reduce((sum, { before, counts }) => added(sum, added(before, counts)), [...this.byKernel]);
  }

  /** The part of the worker that knows which end opened it: the one that has seen it, or else the first that saw a packet. */
  get #witness(): Part {
    const witnesses = this.parts.filter(({ state }) => (state & abi.WATCHED_SEEN_BEGIN) !== 0);
    return (witnesses.length > 0 ? witnesses : this.parts.flat()).reduce((a, b) => (b.beganMs < a.beganMs ? b : a));
  }

  /**
   * `originMs`: the date when the engine's clock was 0. `guessUntil`: until this time of that clock, other protocols' connections may be
   * older than the watching.
   */
  view(originMs: number, guessUntil: number): WatchedConnection {
    const witness = this.#witness;
    const isKnown = (witness.state & abi.WATCHED_SEEN_BEGIN) !== 0;
    const mayBeOlder = !isKnown && (this.protocol === IP_PROTOCOL_TCP || witness.beganMs < guessUntil);
    // The side with the lower port is usually the server.
    const isGuessed = mayBeOlder && this.first.port !== this.second.port;
    const isBySecond = isGuessed ? this.first.port < this.second.port : (witness.state & abi.WATCHED_BY_SECOND) !== 0;
    const [firstBytes, secondBytes, firstPackets, secondPackets] = this.counts as [number, number, number, number];
    return {
      number: this.number,
      domain: this.domain,
      protocol: this.protocol,
      client: isBySecond ? this.second : this.first,
      server: isBySecond ? this.first : this.second,
      vip: this.vip,
      clientBytes: isBySecond ? secondBytes : firstBytes,
      clientPackets: isBySecond ? secondPackets : firstPackets,
      serverBytes: isBySecond ? firstBytes : secondBytes,
      serverPackets: isBySecond ? firstPackets : secondPackets,
      beganMs: originMs + witness.beganMs,
      isOlder: !isKnown && this.protocol === IP_PROTOCOL_TCP,
      hasEnded: this.endedMs !== 0,
    };
  }

  /** Reports whether it is over at this time of the engine's clock. */
  isOver(nowMs: number): boolean {
    const silentS = (nowMs - this.seenMs) / 1000;
    if (this.protocol !== IP_PROTOCOL_TCP) return silentS > WATCHED_DATAGRAM_S;
    const { state, counts } = this;
    if ((state & abi.WATCHED_RESET) !== 0 || (state & FINISHED) === FINISHED) return true;
    return silentS > (counts[2] === 0 || counts[3] === 0 ? UNANSWERED_S : CONNECTION_TCP_S);
  }
}

/** Reports whether a record is about a later connection between the same ends. */
function isNext({ parts, protocol, seenMs }: Connection, worker: number, countedMs: number, state: number): boolean {
  const part = parts[worker];
  if (part === undefined || part.countedMs === countedMs) return false;
  return protocol === IP_PROTOCOL_TCP ? (state & abi.WATCHED_SEEN_BEGIN) !== 0 : countedMs - seenMs > WATCHED_DATAGRAM_S * 1000;
}

/** Identical drops, counted together. */
interface DropTotal {
  readonly drop: { -readonly [Key in keyof WatchedDrop]: WatchedDrop[Key] };
  /** The engine's clock at the latest one. */
  seenMs: number;
}

/** What the kernel has forwarded of a connection that no engine has reported yet. */
interface Early {
  counts: readonly number[];
  seenMs: number;
  /** Whether engines have had time to report it since, and then were told to look for it. */
  state: "new" | "unreported" | "wanted";
}

export interface BookChanges {
  readonly connections: ReadonlySet<Connection>;
  readonly drops: ReadonlySet<WatchedDrop>;
  readonly goneDrops: readonly number[];
  readonly unnamed: readonly UnnamedTraffic[];
}

export interface Names {
  readonly domain: (index: number) => string | undefined;
  readonly port: (index: number) => string | undefined;
}

export class Book {
  readonly #names: Names;
  readonly #connections = new Map<string, Connection>();
  readonly #drops = new Map<string, DropTotal>();
  readonly #early = new Map<string, Early>();
  /** The domains that were watched at the kernel's last reading, a bit for each. */
  #counted: Uint8Array = new Uint8Array(WATCHED_DOMAINS_LENGTH);
  #changed = new Set<Connection>();
  #changedDrops = new Set<WatchedDrop>();
  #unnamed: UnnamedTraffic[] = [];
  #next = 1;
  #nextDrop = 1;
  #sweptMs = 0;

  constructor(names: Names) {
    this.#names = names;
  }

  get connections(): Connection[] {
    return [...this.#connections.values()].filter(({ endedMs }) => endedMs === 0);
  }

  get drops(): WatchedDrop[] {
    return [...this.#drops.values()].map(({ drop }) => drop);
  }

  /** Takes records of a worker. `nowMs`: the engine's clock. */
  take(worker: number, records: Uint8Array, nowMs: number): void {
    const bytes = Buffer.from(records.buffer, records.byteOffset, records.byteLength);
    const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
    for (let at = 0; at < records.length; at += abi.WATCHED_LENGTH_EACH) {
      const countedMs = view.getFloat64(at + abi.WATCHED_BEGAN, true);
      const state = view.getUint8(at + abi.WATCHED_STATE);
      const key = bytes.toString("latin1", at, at + abi.WATCHED_STATE);
      const known = this.#connections.get(key);
      // The rest of a connection that has ended.
      if (known !== undefined && known.endedMs !== 0 && countedMs <= known.endedMs) continue;
      const goesOn = known !== undefined && known.endedMs === 0 && !isNext(known, worker, countedMs, state);
      const one = goesOn ? known : this.#begin(key, view, at);
      if (one === null) continue;
      if (known !== undefined && !goesOn && known.endedMs === 0) {
        known.endedMs = countedMs;
        this.#changed.add(known);
      }
      const part = one.parts[worker];
      one.parts[worker] = {
        beganMs: part?.beganMs ?? countedMs,
        countedMs,
        // An engine that hasn't seen it for a while can't know which end opened it.
        state: part === undefined ? state : part.state | (state & ~abi.WATCHED_BY_SECOND),
        counts: countsAt(view, at),
        before: part === undefined ? NOTHING : part.countedMs === countedMs ? part.before : added(part.before, part.counts),
      };
      one.seenMs = nowMs;
      this.#changed.add(one);
    }
  }

  #noteUnnamed(record: DataView, at: number): void {
    const domain = this.#names.domain(record.getUint16(at + abi.WATCHED_DOMAIN, true));
    if (domain === undefined) return;
    const [first, second] = endsAt(record, at);
    const [client, server] = first.port < second.port ? [second, first] : [first, second];
    this.#unnamed.push({ domain, client, server });
  }

  /**
   * Takes what the kernel has forwarded since its last reading, after the engines' records. `domains`: a bit for each watched domain. What
   * was forwarded before a domain was watched doesn't count.
   *
   * Reports whether there is traffic that no engine can name. Engines don't note older connections by segments without data, but these
   * lead to known flows, too. So engines should judge all flows again.
   */
  takeKnown(records: Uint8Array, domains: Uint8Array, nowMs: number): boolean {
    const bytes = Buffer.from(records.buffer, records.byteOffset, records.byteLength);
    const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
    for (let at = 0; at < records.length; at += FAST_RECORD_LENGTH) {
      const domain = view.getUint16(at + abi.WATCHED_DOMAIN, true);
      if ((this.#counted[domain >> 3]! & (1 << (domain & 7))) === 0) continue;
      const key = bytes.toString("latin1", at, at + abi.WATCHED_STATE);
      const early: Early = this.#early.get(key) ?? { counts: NOTHING, seenMs: 0, state: "new" };
      const counts = countsAt(view, at);
      if (counts[0]! + counts[1]! > 0 && !this.#connections.has(key)) this.#noteUnnamed(view, at);
      early.counts = added(early.counts, counts);
      early.seenMs = nowMs;
      this.#early.set(key, early);
    }
    this.#counted = domains;
    let isWanting = false;
    for (const [key, early] of this.#early) {
      const one = this.#connections.get(key);
      if (one === undefined && nowMs - early.seenMs <= JUDGED_MS) {
        const hasData = early.counts[0]! + early.counts[1]! > 0;
        if (early.state === "new") early.state = "unreported";
        else if (early.state === "unreported" && hasData) {
          early.state = "wanted";
          isWanting = true;
        }
        continue;
      }
      this.#early.delete(key);
      if (one === undefined || one.endedMs !== 0) continue;
      one.byKernel = added(one.byKernel, early.counts);
      one.seenMs = nowMs;
      this.#changed.add(one);
    }
    return isWanting;
  }

  /** Returns null if the record's network was removed in the meantime. */
  #begin(key: string, view: DataView, at: number): Connection | null {
    const domain = this.#names.domain(view.getUint16(at + abi.WATCHED_DOMAIN, true));
    if (domain === undefined) return null;
    const one = new Connection(this.#next++, domain, view, at);
    this.#connections.set(key, one);
    return one;
  }

  /** Returns how many packets didn't fit. `nowMs`: the engine's clock; `atMs`: the same time since 1970. */
  takeDrops(records: Uint8Array, nowMs: number, atMs: number): number {
    const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
    let unlisted = 0;
    for (let at = 0; at < records.length; at += abi.DROP_RECORD_LENGTH) {
      const domain = this.#names.domain(view.getUint16(at + abi.DROP_RECORD_DOMAIN, true));
      if (domain === undefined) continue;
      const reason = view.getUint8(at + abi.DROP_RECORD_REASON);
      const packets = Number(view.getBigUint64(at + abi.DROP_RECORD_PACKETS, true));
      const drop = {
        domain,
        port: this.#names.port(view.getUint16(at + abi.DROP_RECORD_FROM, true)) ?? "",
        source: addressText(readAddress(view, at + abi.DROP_RECORD_SOURCE)),
        destination: addressText(readAddress(view, at + abi.DROP_RECORD_RECEIVER)),
        protocol: view.getUint8(at + abi.DROP_RECORD_PROTOCOL),
        serverPort: view.getUint16(at + abi.DROP_RECORD_PORT, true),
        isAnswer: view.getUint8(at + abi.DROP_RECORD_IS_ANSWER) !== 0,
        reason: DROP_NAMES[reason] ?? String(reason),
        text: DROP_TEXTS[reason] ?? "",
      };
      const key = Object.values(drop).join(" ");
      let total = this.#drops.get(key);
      if (total === undefined) {
        if (this.#drops.size === DROPS_MAX) {
          unlisted += packets;
          continue;
        }
        total = { drop: { ...drop, number: this.#nextDrop++, packets: 0, lastMs: 0 }, seenMs: 0 };
        this.#drops.set(key, total);
      }
      total.drop.packets += packets;
      total.drop.lastMs = atMs;
      total.seenMs = nowMs;
      this.#changedDrops.add(total.drop);
    }
    return unlisted;
  }

  /** Ends what is over, once the records of all workers have arrived. Returns what has changed since the last call. */
  settle(nowMs: number): BookChanges {
    const isDue = nowMs - this.#sweptMs > ENDED_MS / 2;
    if (isDue) this.#sweptMs = nowMs;
    for (const one of isDue ? this.#connections.values() : this.#changed) {
      if (one.endedMs !== 0 || !one.isOver(nowMs)) continue;
      one.endedMs = nowMs;
      this.#changed.add(one);
    }
    if (isDue)
      for (const [key, { endedMs }] of this.#connections) if (endedMs !== 0 && nowMs - endedMs > ENDED_MS) this.#connections.delete(key);
    const changes = {
      connections: this.#changed,
      drops: this.#changedDrops,
      goneDrops: isDue ? this.#forgetDrops(nowMs) : [],
      unnamed: this.#unnamed,
    };
    this.#unnamed = [];
    this.#changed = new Set();
    this.#changedDrops = new Set();
    return changes;
  }

  #forgetDrops(nowMs: number): number[] {
    const old = [...this.#drops].filter(([, { seenMs }]) => nowMs - seenMs > DROP_KEPT_MS);
    for (const [key] of old) this.#drops.delete(key);
    return old.map(([, { drop }]) => drop.number);
  }
}
