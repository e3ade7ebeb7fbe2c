// Where texts next to lines are placed: on the line, near its middle, and where they hide neither a box nor other texts.
import type { Rect } from "./layout.ts";
import { type Curve, pointOf } from "./lines.ts";
import type { Scene } from "./scene.ts";
import { clamp } from "./space.ts";

export type Spots = Map<string, { readonly x: number; readonly y: number }>;

/** From the middle of a line towards both ends. */
const TRIES = Array.from({ length: 23 }, (_, n) => 0.5 + Math.ceil(n / 2) * (n % 2 === 0 ? 0.04 : -0.04));
const ABOVE_TIP = [15, 35];
const LETTER = 6.6;
const BOLD_LETTER = 7.4;
const HEIGHTS = { mark: 24, label: 16 };
/** How far down the title of a frame or an open group reaches. */
const TITLE = 26;
/** How far a button moves away from its line in each attempt, if the line has no room for it. */
const ASIDE = 8;
const DIRECTIONS = [
  [1, 0],
  [-1, 0],
  [0, 1],
  [0, -1],
] as const;
/** The space before and within a frame's title. */
const TITLE_SPACE = 34;

/**
 * Returns what texts mustn't hide: boxes, and the titles of frames and open groups. `places`: where the boxes are at the moment. `titles`:
 * those of the frames.
 */
export function textsOf({ frames, units }: Scene, places: ReadonlyMap<string, Rect>, titles: ReadonlyMap<string, string>): Rect[] {
  const open = new Set([...places.keys()].map((key) => (units.get(key) === key ? undefined : units.get(key))));
  return [
    ...[...places].map(([key, rect]) => (open.has(key) ? { ...rect, height: TITLE } : rect)),
    ...[...frames].map(([key, rect]) => ({ ...rect, width: (titles.get(key) ?? "").length * BOLD_LETTER + TITLE_SPACE, height: TITLE })),
  ];
}

/**
 * `marks`: the widths of buttons on lines, which always get a place, if need be beside their line. `labels`: the texts of other lines.
 * `named`: the lines whose text is a domain. It belongs right above the arrow, because the front door's lines are too close together
 * further up.
 */
export function spotsFor(
  curves: ReadonlyMap<string, Curve>,
  texts: readonly Rect[],
  mapWidth: number,
  marks: ReadonlyMap<string, number>,
  labels: ReadonlyMap<string, string>,
  named: ReadonlySet<string>,
): Spots {
  const spots: Spots = new Map();
  const taken = [...texts];
  const place = (key: string, width: number, height: number, isNeeded: boolean): void => {
    const curve = curves.get(key);
    if (curve === undefined) return;
    const [tipX, tipY] = pointOf(curve, 1);
    const above = named.has(key) ? ABOVE_TIP.map((up) => [tipX, tipY - up] as const) : [];
    const points = [...above, ...TRIES.map((t) => pointOf(curve, t))];
    // This ends, because there is room below the picture.
    for (let away = 0; away === 0 || isNeeded; away += ASIDE) {
      for (const [dx, dy] of away === 0 ? DIRECTIONS.slice(0, 1) : DIRECTIONS) {
        for (const point of points) {
          const x = clamp(point[0] + dx * away - width / 2, 0, mapWidth - width);
          const y = Math.max(0, point[1] + dy * away - height / 2);
          if (taken.some((one) => x < one.x + one.width && one.x < x + width && y < one.y + one.height && one.y < y + height)) continue;
          taken.push({ x, y, width, height });
          spots.set(key, { x: x + width / 2, y: y + height / 2 });
          return;
        }
      }
    }
  };
  for (const [key, width] of marks) place(key, width + 2, HEIGHTS.mark, true);
  for (const [key, text] of labels) place(key, text.length * LETTER + 8, HEIGHTS.label, false);
  return spots;
}
