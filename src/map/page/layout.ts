// Computes where everything is. Each network is a frame with clients above their servers, so lines lead down. Outside clients are above all
// frames, and outside servers below them. The front door is between these clients and the other frames. Units are boxes or groups of them.
//
// Layout libraries aren't used. Force-directed ones draw the same network differently each time, with arrows in all directions. ELK is 20
// times as large as this page, makes 60 boxes three windows wide, and only draws lines for places that it has chosen itself.
import { byName } from "./text.ts";
import { arrange, type Edge, keepWithin, type Placed, rowsOf, settle, type Unit } from "./tiers.ts";

export interface Frame {
  readonly key: string;
  readonly units: readonly Unit[];
  /** Whether it is the front door's. */
  readonly isDoor?: boolean;
  /** The keys of the frames with its clients. It is never beside one of them. */
  readonly callers?: ReadonlySet<string | undefined>;
}

export interface Rect {
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
}

export interface Spacing {
  /** Between neighbours, between floors, and between rows of one floor. */
  readonly gap: number;
  readonly floor: number;
  readonly row: number;
}

export interface Layout {
  readonly places: ReadonlyMap<string, Rect>;
  readonly frames: ReadonlyMap<string, Rect>;
  readonly height: number;
}

export const PADDING = 18;
export const TITLE_HEIGHT = 26;

/** Arranges rows below each other, centred at x = 0, and returns their size. */
function stack(
  floors: readonly (readonly Placed[][])[],
  places: Map<string, Rect>,
  top: number,
  spacing: Spacing,
): { left: number; right: number; bottom: number } {
  let [left, right, y] = [0, 0, top];
  for (const rows of floors) {
    for (const row of rows) {
      const height = Math.max(...row.map((unit) => unit.height));
      for (const unit of row) {
        // Units without height only keep a gap open for a line.
        if (unit.height > 0)
          places.set(unit.key, { x: unit.x - unit.width / 2, y: y + (height - unit.height) / 2, width: unit.width, height: unit.height });
        left = Math.min(left, unit.x - unit.width / 2);
        right = Math.max(right, unit.x + unit.width / 2);
      }
      y += height + spacing.row;
    }
    y += spacing.floor - spacing.row;
  }
  return { left, right, bottom: y - spacing.floor };
}

interface Block {
  readonly key: string;
  readonly places: ReadonlyMap<string, Rect>;
  readonly frame: Pick<Rect, "width" | "height">;
  /** Including those next to the frame. */
  readonly width: number;
  readonly height: number;
}

/** The arguments of `layOut` that hold for all frames. */
interface Setting {
  readonly edges: readonly Edge[];
  readonly quiet: ReadonlySet<string>;
  readonly hubs: ReadonlySet<string>;
  readonly width: number;
  readonly spacing: Spacing;
}

/**
 * Arranges one frame, and adds its units to the last two arguments. `above`: the units of earlier frames. `anchors`: how far these are from
 * their frame's middle.
 */
function blockOf(
  { key, units, isDoor }: Frame,
  { edges, quiet, hubs, width, spacing }: Setting,
  above: Set<string>,
  anchors: Map<string, number>,
): Block {
  const own = new Set(units.map((unit) => unit.key));
  const near = edges.filter(({ from, to }) => own.has(from) || own.has(to));
  // The front door would leave an empty frame.
  const beside = units.filter((unit) => hubs.has(unit.key) && !isDoor);
  const rest = units.filter((unit) => !beside.includes(unit));
  const busy = rest.filter((unit) => !quiet.has(unit.key));
  const still = rest.filter((unit) => quiet.has(unit.key)).map((unit) => ({ ...unit, x: 0 }));
  const asideWidth = beside.length === 0 ? 0 : Math.max(...beside.map((unit) => unit.width)) + 2 * spacing.gap;
  const inner = width - 2 * PADDING - asideWidth;
  const places = new Map<string, Rect>();
  const rows = rowsOf(still, Math.min(inner, Math.max(480, 1.6 * Math.sqrt(still.length * 8000))), spacing.gap);
  for (const row of rows) settle(row, () => 0, spacing.gap);
  const { left, right, bottom } = stack(
    [...(busy.length > 0 ? arrange(busy, near, above, anchors, inner, spacing.gap) : []), ...(still.length > 0 ? [rows] : [])],
    places,
    TITLE_HEIGHT + PADDING,
    spacing,
  );
  for (const one of own) above.add(one);
  for (const [one, rect] of places) anchors.set(one, rect.x + (rect.width - left - right) / 2);
  const moved = new Map([...places].map(([key, rect]) => [key, { ...rect, x: rect.x - left + PADDING }]));
  const frame = { width: right - left + 2 * PADDING, height: rest.length === 0 ? 0 : bottom + PADDING };
  let y = 0;
  for (const { key: hub, ...size } of beside) {
    moved.set(hub, { ...size, x: frame.width + 2 * spacing.gap, y });
    y += size.height + spacing.row;
  }
  return { key, places: moved, frame, width: frame.width + asideWidth, height: Math.max(frame.height, y - spacing.row) };
}

/** Adds outside units to `places`, each near those that it is connected to. Returns the bottom of their rows. */
function placeStrip(
  units: readonly Unit[],
  top: number,
  places: Map<string, Rect>,
  { edges, width, spacing }: Pick<Setting, "edges" | "width" | "spacing">,
): number {
  const middle = (unit: Placed): number => {
    const others = edges
      .flatMap(({ from, to }) => (from === unit.key ? [to] : to === unit.key ? [from] : []))
      .flatMap((key) => places.get(key) ?? []);
    return others.length === 0 ? 0 : others.reduce((sum, rect) => sum + rect.x + rect.width / 2, 0) / others.length - width / 2;
  };
  const wishes = new Map(units.map((unit) => [unit.key, middle({ ...unit, x: 0 })]));
  const sorted = units.map((unit) => ({ ...unit, x: 0 })).sort((a, b) => wishes.get(a.key)! - wishes.get(b.key)! || byName(a.name, b.name));
  const inner = width - 2 * PADDING;
  const rows = rowsOf(sorted, inner, spacing.gap);
  for (const row of rows) {
    settle(row, ({ key }) => wishes.get(key)!, spacing.gap);
    keepWithin(row, inner, spacing.gap);
  }
  const own = new Map<string, Rect>();
  const { bottom } = stack([rows], own, top, spacing);
  for (const [key, rect] of own) places.set(key, { ...rect, x: rect.x + width / 2 });
  return bottom;
}

/**
 * `callers` and `called` are outside. `quiet`: the keys of units without a connection, which are at the bottom of their frame. `hubs`:
 * units next to it.
 */
export function layOut(
  frames: readonly Frame[],
  callers: readonly Unit[],
  called: readonly Unit[],
  edges: readonly Edge[],
  quiet: ReadonlySet<string>,
  hubs: ReadonlySet<string>,
  width: number,
  spacing: Spacing,
): Layout {
  const door = frames.find(({ isDoor }) => isDoor);
  const above = new Set([...callers, ...(door?.units ?? [])].map(({ key }) => key));
  const anchors = new Map<string, number>();
  const blocks = frames.map((frame) => blockOf(frame, { edges, quiet, hubs, width, spacing }, above, anchors));

  const places = new Map<string, Rect>();
  const found = new Map<string, Rect>();
  let y = 0;
  const strip = (units: readonly Unit[]): void => {
    if (units.length > 0) y = placeStrip(units, y, places, { edges, width, spacing }) + spacing.floor;
  };
  // Clients are placed according to their servers, whose places aren't known yet. So room is left for them.
  const top = y;
  strip(callers);
  let shelf: Block[] = [];
  const put = (): void => {
    let x = (width - shelf.reduce((sum, one) => sum + one.width + spacing.gap, -spacing.gap)) / 2;
    for (const block of shelf) {
      found.set(block.key, { x, y, ...block.frame });
      for (const [key, rect] of block.places) places.set(key, { ...rect, x: rect.x + x, y: rect.y + y });
      x += block.width + spacing.gap;
    }
    y += Math.max(...shelf.map(({ height }) => height)) + spacing.gap * 2;
    shelf = [];
  };
  if (door !== undefined) {
    shelf = blocks.filter(({ key }) => key === door.key);
    put();
    // Room for its lines to spread.
    y += spacing.gap;
  }
  for (const block of blocks.filter(({ key }) => key !== door?.key)) {
    const isCalled = shelf.some(({ key }) => frames.find((frame) => frame.key === block.key)!.callers?.has(key));
    if (isCalled || (shelf.length > 0 && shelf.reduce((sum, one) => sum + one.width + spacing.gap, block.width) > width)) put();
    // Room for the lines between the frames.
    if (isCalled) y += spacing.floor - 2 * spacing.gap;
    shelf.push(block);
  }
  if (shelf.length > 0) put();
  y += called.length > 0 ? spacing.floor - 2 * spacing.gap : 0;
  strip(called);
  const bottom = y;
  y = top;
  strip(callers);
  return { places, frames: found, height: bottom };
}
