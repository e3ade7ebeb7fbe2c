// Where texts next to lines are placed: on the line, near its middle, and where they hide neither a box nor other texts.
import type { Rect } from "./layout.ts";
import { type Curve, pointOf } from "./lines.ts";

export type Spots = Map<string, { readonly x: number; readonly y: number }>;

const TRIES = [0.5, 0.42, 0.58, 0.34, 0.66, 0.26, 0.74, 0.18, 0.82];
const ABOVE_TIP = [15, 35];
const LETTER = 6.6;
const HEIGHT = 20;
/** The edges and the icon of a button on a line. */
const MARK = 34;

/**
 * `marks`: the texts of buttons on lines, which always get a place. `labels`: the texts of other lines. `named`: the lines whose text is
 * a domain. It belongs right above the arrow, because the front door's lines are too close together further up.
 */
export function spotsFor(
  curves: ReadonlyMap<string, Curve>,
  places: ReadonlyMap<string, Rect>,
  marks: ReadonlyMap<string, string>,
  labels: ReadonlyMap<string, string>,
  named: ReadonlySet<string>,
): Spots {
  const spots: Spots = new Map();
  const taken: Rect[] = [];
  const overlap = (a: Rect, b: Rect): number =>
    Math.max(0, Math.min(a.x + a.width, b.x + b.width) - Math.max(a.x, b.x)) *
    Math.max(0, Math.min(a.y + a.height, b.y + b.height) - Math.max(a.y, b.y));
  const place = (key: string, width: number, isNeeded: boolean): void => {
    const curve = curves.get(key);
    if (curve === undefined) return;
    let [best, least]: [Rect | undefined, number] = [undefined, Number.POSITIVE_INFINITY];
    const [tipX, tipY] = pointOf(curve, 1);
    const above = named.has(key) ? ABOVE_TIP.map((up) => [tipX, tipY - up] as const) : [];
    for (const [x, y] of [...above, ...TRIES.map((t) => pointOf(curve, t))]) {
      const rect = { x: x - width / 2, y: y - HEIGHT / 2, width, height: HEIGHT };
      let hidden = 0;
      for (const other of taken) hidden += 3 * overlap(rect, other);
      for (const other of places.values()) if (other.height < 60) hidden += overlap(rect, other);
      if (hidden < least) [best, least] = [rect, hidden];
      if (hidden === 0) break;
    }
    if (best === undefined || (least > 0 && !isNeeded)) return;
    taken.push(best);
    spots.set(key, { x: best.x + width / 2, y: best.y + HEIGHT / 2 });
  };
  for (const [key, text] of marks) place(key, text.length * LETTER + MARK, true);
  for (const [key, text] of labels) place(key, text.length * LETTER + 8, false);
  return spots;
}
