// The curves of lines. They lead around all boxes and groups but their own, because a line that passes behind a box seems to end there.
// They only depend on where the boxes are, so they also suit a picture to which boxes were added.
import type { Rect } from "./layout.ts";
import type { Curve, Line } from "./lines.ts";
import type { Scene } from "./scene.ts";
import { type Cell, cellsAround, clamp, type End, type Gate, pathThrough, type Step } from "./space.ts";

type Side = "top" | "bottom" | "left" | "right";
const NEAR = 220;
const PORT_GAP = 16;
/** The length of a curve's handles, as a share of its height. */
const HANDLE = 0.45;
/** The distances from boxes and between lines, where there is room for them. */
const CLEARANCE = 9;
const LANE = 6;
/** More lines get ways that are found faster, and may be longer. */
const THOROUGH_MAX = 150;
/** More lines would fill all gaps, and take too long. Only those with problems lead around boxes then. */
const ROUTED_MAX = 300;

/** Returns the sides where a line leaves and arrives. `boxes`: what mustn't be between two neighbours. */
function sidesOf(from: Rect, to: Rect, boxes: readonly Rect[]): [Side, Side] {
  if (from.y + from.height <= to.y) return ["bottom", "top"];
  if (to.y + to.height <= from.y) return ["top", "bottom"];
  const isRight = from.x < to.x;
  const [left, right] = isRight ? [from.x + from.width, to.x] : [to.x + to.width, from.x];
  const [top, bottom] = [Math.min(from.y, to.y), Math.max(from.y + from.height, to.y + to.height)];
  const isBetween = ({ x, y, width, height }: Rect): boolean => x + 1 < right && x + width - 1 > left && y < bottom && y + height > top;
  if (right >= left && right - left < NEAR && !boxes.some(isBetween)) return isRight ? ["right", "left"] : ["left", "right"];
  return ["bottom", "bottom"];
}

interface Tip {
  readonly rect: Rect;
  readonly side: Side;
  /** Where the line leads, along this side. */
  readonly toward: number;
  x: number;
  y: number;
}

const isLevel = (side: Side): boolean => side === "left" || side === "right";

/** Places the ends of lines next to each other on one side of a box, in the order of their directions. */
function spread(tips: Tip[]): void {
  tips.sort((a, b) => a.toward - b.toward);
  const [{ rect, side }] = tips as [Tip];
  const step = Math.min(PORT_GAP, ((isLevel(side) ? rect.height : rect.width) * 0.7) / tips.length);
  tips.forEach((tip, n) => {
    const shift = (n - (tips.length - 1) / 2) * step;
    tip.x = isLevel(side) ? rect.x + (side === "right" ? rect.width : 0) : rect.x + rect.width / 2 + shift;
    tip.y = isLevel(side) ? rect.y + rect.height / 2 + shift : rect.y + (side === "bottom" ? rect.height : 0);
  });
}

interface Point {
  readonly x: number;
  readonly y: number;
}

/** Returns where a curve that leaves `a` and reaches `b` vertically is at this height. */
function crossing(a: Point, b: Point, y: number): number {
  const share = (y - a.y) / (b.y - a.y);
  let t = 0.5;
  for (let step = 0.25; step > 1e-5; step /= 2) t += 3 * t * (1 - t) * (HANDLE + t * (1 - 2 * HANDLE)) + t ** 3 < share ? step : -step;
  return a.x + (b.x - a.x) * t * t * (3 - 2 * t);
}

function clearOf({ left, right }: Gate, x: number): number {
  const room = Math.min(CLEARANCE, (right - left) / 2);
  return clamp(x, left + room, right - room);
}

/** Takes the free place in a gate that is nearest to x. The fuller the gate, the closer its lines. */
function takeLane(gate: Gate, x: number): Point {
  const { left, right, y, lanes, load } = gate;
  const [wish, gap] = [clearOf(gate, x), Math.min(LANE, (right - left) / (load + 1))];
  const isFree = (one: number): boolean => one >= left && one <= right && lanes.every((lane) => Math.abs(lane - one) > gap * 0.99);
  const free = [wish, ...lanes.flatMap((lane) => [lane - gap, lane + gap])].filter(isFree);
  const [lane = wish] = free.sort((a, b) => Math.abs(a - wish) - Math.abs(b - wish));
  lanes.push(lane);
  return { x: lane, y };
}

/** Returns the curves from a to b, without a. One that would miss a gate is split there. All gates lead in the same direction. */
function sweep(a: Point, b: Point, gates: readonly Gate[]): number[] {
  let [worst, most] = [-1, 0];
  for (const [n, gate] of gates.entries()) {
    const x = crossing(a, b, gate.y);
    const missed = Math.abs(clearOf(gate, x) - x);
    if (missed > most) [worst, most] = [n, missed];
  }
  const gate = gates[worst];
  const reach = (b.y - a.y) * HANDLE;
  if (gate === undefined) return [a.x, a.y + reach, b.x, b.y - reach, b.x, b.y];
  const point = takeLane(gate, crossing(a, b, gate.y));
  return [...sweep(a, point, gates.slice(0, worst)), ...sweep(point, b, gates.slice(worst + 1))];
}

function curveOf(from: Tip, to: Tip, steps: readonly Step[]): Curve {
  if (isLevel(from.side)) {
    const reach = (to.x - from.x) * HANDLE;
    return [from.x, from.y, from.x + reach, from.y, to.x - reach, to.y, to.x, to.y];
  }
  if (steps.length === 0 && from.side === to.side) return [from.x, from.y, from.x, from.y + 44, to.x, to.y + 44, to.x, to.y];
  const curve = [from.x, from.y];
  let [last, gates]: [Point, Gate[]] = [from, []];
  for (const [n, { cell, isDown, x }] of steps.entries()) {
    const next = steps[n + 1];
    if ((next?.isDown ?? to.side === "top") === isDown) {
      if (next !== undefined) gates.push(next.gate!);
      continue;
    }
    // The way turns back in this cell.
    const entry = gates.pop();
    if (entry !== undefined) {
      const point = takeLane(entry, x);
      curve.push(...sweep(last, point, gates));
      last = point;
    }
    const exit = next === undefined ? to : takeLane(next.gate!, next.x);
    const depth = Math.min(cell.bottom - cell.top, 16 + Math.abs(exit.x - last.x) / 10);
    const y = isDown ? cell.top + depth : cell.bottom - depth;
    curve.push(last.x, y, exit.x, y, exit.x, exit.y);
    [last, gates] = [exit, []];
  }
  return last === to ? curve : [...curve, ...sweep(last, to, gates)];
}

const endOf = ({ x, y, width, height }: Rect, side: Side): End => ({
  x: x + width / 2,
  y: side === "bottom" ? y + height : y,
  isBottom: side === "bottom",
});

/** Returns each line's curve. The first lines get the best ways. */
export function curvesOf(lines: readonly Line[], { places, units, width }: Pick<Scene, "places" | "units" | "width">): Map<string, Curve> {
  /** The open group that a box is in. */
  const groupOf = (key: string): string | undefined => (units.get(key) === key ? undefined : units.get(key));
  const spaces = new Map<string, { readonly boxes: readonly Rect[]; readonly cells: readonly Cell[] }>();
  const sides = new Map<string, Tip[]>();
  const tipAt = (key: string, side: Side, rect: Rect, next: Rect, step: Step | undefined): Tip => {
    const tip = { rect, side, toward: isLevel(side) ? next.y + next.height / 2 : (step?.x ?? next.x + next.width / 2), x: 0, y: 0 };
    const name = `${side} ${rect.height} ${key}`;
    sides.set(name, [...(sides.get(name) ?? []), tip]);
    return tip;
  };
  const paths = lines.flatMap((line) => {
    if (!places.has(line.from) || !places.has(line.to)) return [];
    // A line enters only the groups that have one of its ends.
    const entered = [groupOf(line.from), groupOf(line.to)];
    const name = entered.join("\n");
    if (!spaces.has(name)) {
      const isBlocking = (key: string): boolean => (groupOf(key) === undefined ? !entered.includes(key) : entered.includes(groupOf(key)));
      const boxes = [...places].flatMap(([key, rect]) => (isBlocking(key) ? rect : []));
      spaces.set(name, { boxes, cells: cellsAround(boxes, width) });
    }
    const { boxes, cells } = spaces.get(name)!;
    // Between a group and its own member, it ends at the group's lower edge.
    const [from, to] = [line.from, line.to].map((key): Rect => {
      const rect = places.get(key)!;
      return entered.includes(key) ? { ...rect, y: rect.y + rect.height, height: 0 } : rect;
    }) as [Rect, Rect];
    const [out, into] = sidesOf(from, to, boxes);
    const isDirect = isLevel(out) || (lines.length > ROUTED_MAX && line.kind === "traffic");
    const steps = isDirect ? [] : pathThrough(cells, endOf(from, out), endOf(to, into), lines.length > THOROUGH_MAX);
    const [second, last] = steps.length > 1 ? [steps[1], steps.at(-1)] : [];
    return [[line.key, tipAt(line.from, out, from, to, second), tipAt(line.to, into, to, from, last), steps] as const];
  });
  for (const tips of sides.values()) spread(tips);
  return new Map(paths.map(([key, from, to, steps]) => [key, curveOf(from, to, steps)]));
}

/** Returns a curve for boxes that aren't at their places yet. `from` and `to`: how far they are from there. */
export const shifted = (curve: Curve, from: readonly number[], to: readonly number[]): Curve =>
  curve.map((value, n) => {
    // A handle moves with its point.
    const share = Math.round(Math.floor(n / 2) / 3) / ((curve.length - 2) / 6);
    return value + from[n % 2]! * (1 - share) + to[n % 2]! * share;
  });
