// A service's rows in one direction, and which of them gives way when there is no room for another.
//
// Some services go wherever their users ask: a feed reader to any name on port 443, and a torrent client to any address and port. Their
// further peers are no news. These rows give way first, so one that returns causes no second notice.
import type { Subject } from "./names.ts";
import type { Row } from "./types.ts";

/** With more servers than this on a port, one more is no news. */
export const SERVERS_MAX = 20;
/** With more ports than this in a range, one more is no news. */
const PORTS_MAX = 8;
/** Where the ranges begin. Most servers have ports below 10,000, and most peers have higher ones. */
const RANGES = [0, 1024, 10_000];
/** The usual TCP ports of mining pools belong to no range, so peers at random ports don't hide them. */
const POOL_PORTS = new Set([3333, 4444, 5555, 7777, 9999, 10_128, 14_433, 14_444]);
const IDLE_MS = 7 * 86_400_000;

export type KeptRow = { -readonly [K in keyof Row]: Row[K] };

interface Tally {
  readonly key: string;
  count: number;
}

/** The rows of a group have the same name, or none. Tallies are shared by all rows that they count. */
interface Counted {
  readonly row: KeptRow;
  readonly hasName: boolean;
  readonly onPort: Tally;
  /** Those that have a name if this one has, and otherwise those without. */
  readonly alikeOnPort: Tally;
  readonly groupOnPort: Tally;
  /** How many different ports its group has in the range. */
  readonly portsInRange: Tally;
}

const rowKey = (row: Subject): string => `${row.peer.kind} ${row.peer.name} ${row.protocol} ${row.port} ${row.isTunnelled === true}`;

/** Rows with the same key are on the same port, and equally far away. */
export const portKey = ({ peer, protocol, port, isTunnelled }: Subject): string =>
  `${peer.isPublic} ${protocol} ${port} ${isTunnelled === true}`;

function rangeOf({ protocol, port }: Subject): string {
  const isApart = port === 0 || (protocol === "tcp" && POOL_PORTS.has(port));
  return isApart ? `${protocol} ${port}` : String(RANGES.findLast((first) => first <= port));
}

const isOpenEnded = ({ hasName, onPort, alikeOnPort, portsInRange }: Counted): boolean =>
  (hasName ? alikeOnPort : onPort).count > SERVERS_MAX || portsInRange.count > PORTS_MAX;

/** Higher ranks give way later. */
function rankOf(one: Counted): number {
  const { row, hasName } = one;
  return (row.noticedMs === 0 ? 0 : 8) + (isOpenEnded(one) ? 0 : 4) + (hasName ? 2 : 0) + (row.peer.isPublic ? 0 : 1);
}

/** No row may displace one that has displaced it, unless both are open-ended. They would cause notices in turn. */
function mayDisplace(added: Counted, old: Counted, nowMs: number): boolean {
  const isNewPort = added.onPort.count === 1;
  const isIdle = nowMs - old.row.lastMs > IDLE_MS;
  if (isOpenEnded(added)) {
    const isAlike = isOpenEnded(old) && old.row.peer.isPublic === added.row.peer.isPublic;
    const isBare = !old.hasName && old.row.noticedMs === 0;
    return isAlike && (isIdle || (isBare && (isNewPort || added.hasName)));
  }
  if (isOpenEnded(old) || isIdle) return true;
  const isLastOnPort = old.onPort.count === 1;
  return added.hasName && !old.hasName ? isNewPort || !isLastOnPort : isNewPort && !isLastOnPort;
}

export class ServiceRows {
  readonly #rows = new Map<string, Counted>();
  readonly #tallies = new Map<string, Tally>();

  get size(): number {
    return this.#rows.size;
  }

  all(): KeptRow[] {
    return Array.from(this.#rows.values(), ({ row }) => row);
  }

  get(subject: Subject): KeptRow | undefined {
    return this.#rows.get(rowKey(subject))?.row;
  }

  /** How many rows have the subject's port. */
  countOnPort(subject: Subject): number {
    return this.#tallies.get(portKey(subject))?.count ?? 0;
  }

  /** Reports whether the row is one of so many that it is no news. */
  isOpenEnded(row: Row): boolean {
    return isOpenEnded(this.#rows.get(rowKey(row))!);
  }

  put(row: KeptRow): void {
    const port = portKey(row);
    const hasName = ["name", "service", "host"].includes(row.peer.kind);
    const group = hasName ? `${row.peer.kind} ${row.peer.name}` : `bare ${row.peer.isPublic} ${row.isTunnelled === true}`;
    const counted: Counted = {
      row,
      hasName,
      onPort: this.#tally(port),
      alikeOnPort: this.#tally(`${hasName ? "names" : "addresses"} on ${port}`),
      groupOnPort: this.#tally(`${group} on ${port}`),
      portsInRange: this.#tally(`${group} in ${rangeOf(row)}`),
    };
    this.#rows.set(rowKey(row), counted);
    this.#count(counted, 1);
  }

  remove(row: Row): void {
    this.#count(this.#rows.get(rowKey(row))!, -1);
    this.#rows.delete(rowKey(row));
  }

  /** Returns the row that should go to make room for one that was just put, which may be that one itself. */
  leastTelling(row: KeptRow, nowMs: number): KeptRow {
    const added = this.#rows.get(rowKey(row))!;
    let least = row;
    let leastRank = Number.POSITIVE_INFINITY;
    for (const old of this.#rows.values()) {
      // A shared row only goes if its port is one of many.
      const isShared = old.row.peer.name === "" && old.portsInRange.count <= PORTS_MAX;
      if (old === added || isShared || !mayDisplace(added, old, nowMs)) continue;
      const rank = rankOf(old);
      if (rank > leastRank || (rank === leastRank && old.row.lastMs >= least.lastMs)) continue;
      least = old.row;
      leastRank = rank;
    }
    return least;
  }

  #tally(key: string): Tally {
    return this.#tallies.getOrInsert(key, { key, count: 0 });
  }

  #count({ onPort, alikeOnPort, groupOnPort, portsInRange }: Counted, step: 1 | -1): void {
    const isOnlyOne = groupOnPort.count === (step === 1 ? 0 : 1);
    for (const tally of [onPort, alikeOnPort, groupOnPort, ...(isOnlyOne ? [portsInRange] : [])]) {
      tally.count += step;
      if (tally.count === 0) this.#tallies.delete(tally.key);
    }
  }
}
