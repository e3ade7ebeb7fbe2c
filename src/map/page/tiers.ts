// The tiers of a frame: clients are above their servers. Units get a floor by the longest path from a client, then their order on it from
// the places of their neighbours, and finally places as near to these as the widths permit.
//
// A line over several floors has its own gap on each of them: a narrow unit without height, so that no box covers the line.
import { byName } from "./text.ts";

export interface Unit {
  readonly key: string;
  readonly name: string;
  readonly width: number;
  readonly height: number;
}

export interface Edge {
  readonly from: string;
  readonly to: string;
}

const SWEEPS = 6;
/** More floors than this don't fit on a screen. Some lines lead sideways then. */
const FLOORS_MAX = 7;
/** With more lines, the paths between boxes would take more room than the boxes. */
const LANES_MAX = 60;
const LANE_WIDTH = 10;

export interface Placed extends Unit {
  /** The middle. */
  x: number;
}
type Neighbours = ReadonlyMap<string, readonly string[]>;

function neighboursBy(edges: readonly Edge[], own: (edge: Edge) => string, other: (edge: Edge) => string): Neighbours {
  const found = new Map<string, string[]>();
  for (const edge of edges) {
    const list = found.get(own(edge));
    if (list === undefined) found.set(own(edge), [other(edge)]);
    else list.push(other(edge));
  }
  return found;
}

/** Returns the floor of each unit. Among units that call each other in a circle, those that call more than they are called are above. */
function floorsOf(units: readonly Unit[], edges: readonly Edge[]): Map<string, number> {
  const calls = neighboursBy(
    edges,
    ({ from }) => from,
    ({ to }) => to,
  );
  const callers = neighboursBy(
    edges,
    ({ to }) => to,
    ({ from }) => from,
  );
  const lead = ({ key }: Unit): number => (calls.get(key)?.length ?? 0) - (callers.get(key)?.length ?? 0);
  const isTop = ({ key }: Unit): number => (callers.has(key) ? 0 : 1);
  const begin = [...units].sort((a, b) => isTop(b) - isTop(a) || lead(b) - lead(a) || byName(a.name, b.name));
  // The reverse post-order of a depth-first search puts each client before its servers, except in cycles.
  const order: string[] = [];
  const seen = new Set<string>();
  const visit = (key: string): void => {
    if (seen.has(key)) return;
    seen.add(key);
    for (const next of calls.get(key) ?? []) visit(next);
    order.unshift(key);
  };
  for (const { key } of begin) visit(key);
  const place = new Map(order.map((key, n) => [key, n]));
  const floors = new Map<string, number>();
  for (const key of order) {
    const above = (callers.get(key) ?? []).filter((one) => place.get(one)! < place.get(key)!);
    floors.set(key, Math.max(-1, ...above.map((one) => floors.get(one)!)) + 1);
  }
  // Clients without clients of their own are right above their first server.
  for (const key of order) {
    const below = (calls.get(key) ?? []).filter((one) => place.get(one)! > place.get(key)!).map((one) => floors.get(one)!);
    if (!callers.has(key) && below.length > 0) floors.set(key, Math.min(...below) - 1);
  }
  return floors;
}

/** Splits a floor into rows of at most this width. Neighbours go to different rows, so each row keeps the order of the whole floor. */
export function rowsOf(units: readonly Placed[], width: number, gap: number): Placed[][] {
  const total = units.reduce((sum, one) => sum + one.width + gap, -gap);
  // A unit that is too wide gets its own row.
  for (let count = Math.max(1, Math.min(units.length, Math.ceil(total / width))); ; count++) {
    const rows = Array.from({ length: count }, (_, row) => units.filter((_, n) => n % count === row));
    const fits = (row: readonly Placed[]): boolean => row.length < 2 || row.reduce((sum, one) => sum + one.width + gap, -gap) <= width;
    if (rows.every(fits)) return rows;
  }
}

/**
 * Moves the units of a row as close to their preferred places as their order and widths permit: the least sum of squares (pool adjacent
 * violators).
 */
export function settle(row: readonly Placed[], wish: (unit: Placed) => number, gap: number): void {
  let offset = 0;
  const pools: { sum: number; count: number }[] = [];
  const offsets = row.map((unit, n) => {
    if (n > 0) offset += (row[n - 1]!.width + unit.width) / 2 + gap;
    pools.push({ sum: wish(unit) - offset, count: 1 });
    while (pools.length > 1) {
      const [a, b] = pools.slice(-2) as [(typeof pools)[0], (typeof pools)[0]];
      if (a.sum / a.count < b.sum / b.count) break;
      pools.splice(-2, 2, { sum: a.sum + b.sum, count: a.count + b.count });
    }
    return offset;
  });
  let n = 0;
  for (const { sum, count } of pools) for (let left = count; left > 0; left--, n++) row[n]!.x = sum / count + offsets[n]!;
}

/** Moves a row that would extend beyond the edge, and compresses it if it is too wide. The middle is at x = 0. */
export function keepWithin(row: readonly Placed[], width: number, gap: number): void {
  const edges = (): [number, number] => [row[0]!.x - row[0]!.width / 2, row.at(-1)!.x + row.at(-1)!.width / 2];
  for (const share of [0.8, 0.5, 0]) {
    const [left, right] = edges();
    if (right - left <= width) break;
    settle(row, (unit) => (unit.x - (left + right) / 2) * share, gap);
  }
  const [left, right] = edges();
  const over = Math.max(0, -width / 2 - left) - Math.max(0, right - width / 2);
  for (const unit of row) unit.x += over;
}

/** The names of a line's passages, starting from its client. */
const laneOf = ({ from, to }: Edge, n: number): string => `${n}\n${from}\n${to}`;

/** Returns what is next to what, after adding the passages of lines across several floors to `levels`. */
function connect(
  edges: readonly Edge[],
  floors: ReadonlyMap<string, number>,
  above: ReadonlySet<string>,
  levels: readonly Placed[][],
): Map<string, string[]> {
  const around = new Map<string, string[]>();
  const join = (a: string, b: string): void => {
    around.set(a, [...(around.get(a) ?? []), b]);
    around.set(b, [...(around.get(b) ?? []), a]);
  };
  const floorOf = (key: string): number => floors.get(key) ?? (above.has(key) ? -1 : levels.length);
  const span = ({ from, to }: Edge): [number, number] => [floorOf(from), floorOf(to)];
  const count = edges.reduce((sum, edge) => sum + Math.max(0, Math.abs(span(edge)[1] - span(edge)[0]) - 1), 0);
  for (const edge of edges) {
    const [first, last] = span(edge);
    const step = Math.sign(last - first);
    const keys = [edge.from];
    for (let floor = first + step, n = 0; count <= LANES_MAX && step !== 0 && floor !== last; floor += step, n++) {
      const key = laneOf(edge, n);
      levels[floor]!.push({ key, name: key, width: LANE_WIDTH, height: 0, x: 0 });
      keys.push(key);
    }
    keys.push(edge.to);
    for (let n = 1; n < keys.length; n++) join(keys[n - 1]!, keys[n]!);
  }
  return around;
}

/**
 * Returns the rows of a frame, from top to bottom, by floor. `edges`: including those that lead out of the frame. `above`: what is above
 * the frame; everything else outside it is below. `anchors`: the places of units in other frames, as far as they are known.
 */
export function arrange(
  units: readonly Unit[],
  edges: readonly Edge[],
  above: ReadonlySet<string>,
  anchors: ReadonlyMap<string, number>,
  width: number,
  gap: number,
): Placed[][][] {
  const own = new Set(units.map(({ key }) => key));
  const floors = floorsOf(
    units,
    edges.filter(({ from, to }) => own.has(from) && own.has(to)),
  );
  const count = Math.max(0, ...floors.values()) + 1;
  if (count > FLOORS_MAX) for (const [key, floor] of floors) floors.set(key, Math.floor((floor * FLOORS_MAX) / count));
  const levels: Placed[][] = Array.from({ length: Math.min(count, FLOORS_MAX) }, () => []);
  for (const unit of units) levels[floors.get(unit.key)!]!.push({ ...unit, x: 0 });
  const around = connect(edges, floors, above, levels);
  const placed = new Map(levels.flat().map((unit) => [unit.key, unit]));
  const wish = (unit: Placed): number => {
    const others = (around.get(unit.key) ?? []).flatMap((key) => placed.get(key)?.x ?? anchors.get(key) ?? []);
    return others.length === 0 ? unit.x : others.reduce((sum, x) => sum + x, 0) / others.length;
  };
  let rows: Placed[][][] = [];
  for (const level of levels) {
    level.sort((a, b) => byName(a.name, b.name));
    for (const row of rowsOf(level, width, gap)) settle(row, () => 0, gap);
  }
  for (let sweep = 0; sweep < SWEEPS; sweep++) {
    rows = (sweep % 2 === 0 ? levels : [...levels].reverse()).map((level) => {
      const wishes = new Map(level.map((unit) => [unit, wish(unit)]));
      level.sort((a, b) => wishes.get(a)! - wishes.get(b)! || byName(a.name, b.name));
      const parts = rowsOf(level, width, gap);
      for (const row of parts) settle(row, (unit) => wishes.get(unit)!, gap);
      return parts;
    });
    if (sweep % 2 === 1) rows.reverse();
  }
  for (const row of rows.flat()) keepWithin(row, width, gap);
  return rows;
}
