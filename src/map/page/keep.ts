// Adds new parts to a picture and leaves everything else where it is: people look for a box where they last saw it, and click there. A new
// box gets the free place nearest to those that it talks to, in its own frame. If there is none, the frame gets another row, and everything
// below moves down.
import { type Frame, type Layout, PADDING, type Rect, type Spacing, TITLE_HEIGHT } from "./layout.ts";
import type { Edge, Unit } from "./tiers.ts";

export interface Wanted {
  readonly frames: readonly Frame[];
  /** Clients outside. */
  readonly callers: readonly Unit[];
  readonly called: readonly Unit[];
  readonly edges: readonly Edge[];
  readonly width: number;
  readonly spacing: Spacing;
}

/** What a line that leads up costs, in pixels of distance. */
const UPWARD = 300;
const EPSILON = 0.01;

const bottomOf = ({ y, height }: Rect): number => y + height;
const lowest = (rects: Iterable<Rect>): number => Math.max(0, ...[...rects].map(bottomOf));
const middleOf = ({ x, width }: Rect): number => x + width / 2;

/** Reports whether two are nearer to each other than this. */
const isNear = (a: Rect, b: Rect, dx: number, dy: number): boolean =>
  a.x < b.x + b.width + dx - EPSILON &&
  b.x < a.x + a.width + dx - EPSILON &&
  a.y < b.y + b.height + dy - EPSILON &&
  b.y < a.y + a.height + dy - EPSILON;

export class IncrementalLayout {
  /** Units by key. */
  readonly places: Map<string, Rect>;
  readonly frames: Map<string, Rect>;
  /** How far everything has moved down because of new clients above. */
  lift = 0;
  readonly #wanted: Wanted;
  /** The frame that a unit is in. */
  readonly #frameOf: ReadonlyMap<string, string>;

  /** `places`: where units are, or where their predecessors were. */
  constructor(places: ReadonlyMap<string, Rect>, frames: ReadonlyMap<string, Rect>, wanted: Wanted) {
    this.#wanted = wanted;
    this.#frameOf = new Map(wanted.frames.flatMap(({ key, units }) => units.map((unit) => [unit.key, key])));
    const isThere = new Set(wanted.frames.map(({ key }) => key));
    this.places = new Map(places);
    this.frames = new Map([...frames].filter(([key]) => isThere.has(key)));
  }

  get height(): number {
    return lowest([...this.places.values(), ...this.frames.values()]);
  }

  /** Finds a place for all units. Returns false if the window is too narrow. `arrange`: arranges a new frame, starting at 0. */
  add(arrange: (frame: Frame) => Layout): boolean {
    const { frames, callers, called } = this.#wanted;
    for (const unit of [...frames.flatMap(({ units }) => units), ...callers, ...called]) this.#resize(unit);
    for (const frame of frames) {
      if (!this.frames.has(frame.key)) this.#addFrame(frame.key, arrange(frame));
      for (const unit of frame.units) if (!this.places.has(unit.key) && !this.#addInside(unit, frame)) return false;
    }
    for (const unit of callers) if (!this.places.has(unit.key)) this.#addCaller(unit);
    for (const unit of called) if (!this.places.has(unit.key)) this.#addCalled(unit);
    return true;
  }

  /** Moves everything that starts at y or below down, and extends frames around y. */
  #insertSpace(y: number, height: number): void {
    const moved = (rect: Rect): Rect => (rect.y >= y - EPSILON ? { ...rect, y: rect.y + height } : rect);
    for (const [key, rect] of this.places) this.places.set(key, moved(rect));
    for (const [key, rect] of this.frames) {
      const isAround = rect.y < y - EPSILON && bottomOf(rect) > y + EPSILON;
      this.frames.set(key, isAround ? { ...rect, height: rect.height + height } : moved(rect));
    }
  }

  /** Gives a unit its current size. Groups grow downwards. A unit that has become wider gets another place. */
  #resize(unit: Unit): void {
    const rect = this.places.get(unit.key);
    if (rect === undefined || (rect.width === unit.width && rect.height === unit.height)) return;
    if (unit.width > rect.width + EPSILON) {
      this.places.delete(unit.key);
      return;
    }
    const more = unit.height - rect.height;
    if (more > 0) this.#insertSpace(bottomOf(rect), more);
    this.places.set(unit.key, { ...rect, width: unit.width, height: unit.height });
  }

  #around(key: string): { readonly above: readonly Rect[]; readonly below: readonly Rect[] } {
    const { edges } = this.#wanted;
    return {
      above: edges.flatMap(({ from, to }) => (to === key ? (this.places.get(from) ?? []) : [])),
      below: edges.flatMap(({ from, to }) => (from === key ? (this.places.get(to) ?? []) : [])),
    };
  }

  /** Returns the middle of the units that it talks to. */
  #wish(unit: Unit, otherwise: number): number {
    const { above, below } = this.#around(unit.key);
    const all = [...above, ...below];
    return all.length === 0 ? otherwise : all.reduce((sum, rect) => sum + middleOf(rect), 0) / all.length;
  }

  /** Returns a unit's frame as it would be with the unit at this place. */
  #frameWith(key: string, rect: Rect): Rect {
    const frame = this.frames.get(key)!;
    const [x, right] = [Math.min(frame.x, rect.x - PADDING), Math.max(frame.x + frame.width, rect.x + rect.width + PADDING)];
    return { x, y: frame.y, width: right - x, height: Math.max(frame.height, bottomOf(rect) + PADDING - frame.y) };
  }

  /** Reports whether a unit fits there, and whether its frame can extend that far. */
  #isFree(unit: Unit, rect: Rect): boolean {
    const { gap } = this.#wanted.spacing;
    const key = this.#frameOf.get(unit.key);
    const frame = key === undefined ? rect : this.#frameWith(key, rect);
    for (const [other, one] of this.places) {
      const isInside = key !== undefined && this.#frameOf.get(other) === key;
      if (isNear(isInside ? rect : frame, one, gap, gap / 2)) return false;
    }
    return ![...this.frames].some(([other, one]) => other !== key && isNear(frame, one, gap, gap));
  }

  /** Finds the best free place in the rows of `own`, and in rows that have become empty. */
  #findRoom(unit: Unit, own: readonly Unit[], wish: number): Rect | undefined {
    const { spacing, width } = this.#wanted;
    const frame = this.frames.get(this.#frameOf.get(unit.key) ?? "");
    const there = own.flatMap(({ key }) => this.places.get(key) ?? []);
    const rows = new Set(there.map(({ y }) => y));
    if (frame !== undefined)
      for (let y = frame.y + TITLE_HEIGHT + PADDING; y + unit.height + PADDING <= bottomOf(frame); y += unit.height + spacing.row)
        rows.add(y);
    const { above, below } = this.#around(unit.key);
    const beside = there.flatMap((one) => [one.x + one.width + spacing.gap, one.x - spacing.gap - unit.width]);
    const edges = frame === undefined ? [] : [frame.x + PADDING, frame.x + frame.width - PADDING - unit.width];
    let [best, least]: [Rect | undefined, number] = [undefined, Number.POSITIVE_INFINITY];
    for (const y of rows) {
      const upward = above.filter((one) => one.y > y).length + below.filter((one) => one.y < y).length;
      for (const x of [wish - unit.width / 2, ...edges, ...beside]) {
        const rect = { x, y, width: unit.width, height: unit.height };
        const more = frame === undefined ? 0 : this.#frameWith(this.#frameOf.get(unit.key)!, rect).width - frame.width;
        const cost = Math.abs(middleOf(rect) - wish) + upward * UPWARD + more;
        if (cost >= least || x < PADDING - EPSILON || x + unit.width > width - PADDING + EPSILON || !this.#isFree(unit, rect)) continue;
        [best, least] = [rect, cost];
      }
    }
    return best;
  }

  /** Places a unit in its frame, which may grow. */
  #addInside(unit: Unit, { key, units }: Frame): boolean {
    const { spacing } = this.#wanted;
    const frame = this.frames.get(key)!;
    const wish = this.#wish(unit, middleOf(frame));
    const free = this.#findRoom(unit, units, wish);
    let rect = free;
    if (rect === undefined) {
      const [first, last] = [frame.x + PADDING, frame.x + frame.width - PADDING - unit.width];
      if (last < first - EPSILON) return false;
      const rows = units.flatMap((one) => this.places.get(one.key) ?? []);
      const y = rows.length === 0 ? frame.y + TITLE_HEIGHT + PADDING : lowest(rows) + spacing.row;
      rect = { x: Math.max(first, Math.min(last, wish - unit.width / 2)), y, width: unit.width, height: unit.height };
    }
    const grown = this.#frameWith(key, rect);
    if (free === undefined && grown.height > frame.height) this.#insertSpace(bottomOf(frame), grown.height - frame.height);
    this.frames.set(key, grown);
    this.places.set(unit.key, rect);
    return true;
  }

  /** Places a new network below the others. */
  #addFrame(key: string, { frames, places }: Layout): void {
    const { gap } = this.#wanted.spacing;
    const own = frames.get(key)!;
    const y = lowest(this.frames.values()) + 2 * gap;
    this.#insertSpace(y - gap, own.height + 2 * gap);
    for (const [unit, rect] of places) this.places.set(unit, { ...rect, y: rect.y - own.y + y });
    this.frames.set(key, { ...own, y });
  }

  #addCaller(unit: Unit): void {
    const { callers, spacing, width } = this.#wanted;
    const wish = this.#wish(unit, width / 2);
    const free = this.#findRoom(unit, callers, wish);
    if (free !== undefined) {
      this.places.set(unit.key, free);
      return;
    }
    const height = unit.height + (callers.some(({ key }) => this.places.has(key)) ? spacing.row : spacing.floor);
    this.#insertSpace(0, height);
    this.lift += height;
    this.places.set(unit.key, this.#within(unit, wish, 0));
  }

  #addCalled(unit: Unit): void {
    const { called, spacing, width } = this.#wanted;
    const wish = this.#wish(unit, width / 2);
    const isFirst = !called.some(({ key }) => this.places.has(key));
    const y = this.height + (isFirst ? spacing.floor : spacing.row);
    this.places.set(unit.key, this.#findRoom(unit, called, wish) ?? this.#within(unit, wish, y));
  }

  #within({ width, height }: Unit, wish: number, y: number): Rect {
    const most = this.#wanted.width - PADDING - width;
    return { x: Math.max(0, Math.min(most, wish - width / 2)), y, width, height };
  }
}
