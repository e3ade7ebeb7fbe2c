// The free space between boxes, and a short way through it. Horizontal cuts along the boxes' edges divide it into rectangular cells.
// A way is a list of gates between cells, and whatever stays in a cell from one gate to the next touches no box.
import type { Rect } from "./layout.ts";

/** What lines keep away from boxes at least. It is less than half of the smallest gap, so every gap stays open. */
const MARGIN = 2.5;
/** What turning back costs, in pixels of distance. */
const TURN = 60;
/** What each line in a gate of one pixel costs the next, so lines prefer wide and empty gaps. */
const CROWDING = 250;
/** A hasty search takes what is left of a way to be this much longer than a straight line. It tries far fewer gates. */
const DETOUR = 1.5;

export interface Cell {
  readonly left: number;
  readonly right: number;
  readonly top: number;
  bottom: number;
  readonly gates: Gate[];
}

export interface Gate {
  readonly left: number;
  readonly right: number;
  readonly y: number;
  readonly above: Cell;
  readonly below: Cell;
  /** How many ways lead through it. */
  load: number;
  /** Where curves cross it. */
  readonly lanes: number[];
}

export interface Step {
  /** Undefined: this is the start. */
  readonly gate: Gate | undefined;
  /** The cell behind the gate, and whether the way enters it from above. */
  readonly cell: Cell;
  readonly isDown: boolean;
  readonly x: number;
  readonly y: number;
}

/** A point on the top or bottom edge of a box. */
export interface End {
  readonly x: number;
  readonly y: number;
  readonly isBottom: boolean;
}

export const clamp = (value: number, least: number, most: number): number => Math.max(least, Math.min(most, value));

/** Edges that differ by rounding errors would make cells without height. */
const snap = (y: number): number => Math.round(y * 8) / 8;

/** Returns the cells around the boxes, which may be at most `width` to the right. */
export function cellsAround(boxes: readonly Rect[], width: number): Cell[] {
  const walls = boxes
    .map(({ x, y, ...size }) => [x - MARGIN, x + size.width + MARGIN, snap(y - MARGIN), snap(y + size.height + MARGIN)] as const)
    .sort(([a], [b]) => a - b);
  const cuts = [...new Set(walls.flatMap(([, , top, bottom]) => [top, bottom]))].sort((a, b) => a - b);
  // Frames end soon after their last box, and the picture may end with them.
  cuts.push(cuts.at(-1)! + 14);
  const cells: Cell[] = [];
  let former: Cell[] = [];
  for (let n = 1; n < cuts.length; n++) {
    const [top, bottom] = [cuts[n - 1]!, cuts[n]!];
    const band: Cell[] = [];
    let left = 0;
    for (const [right, next] of [...walls.filter((wall) => wall[2] <= top && wall[3] >= bottom), [width, width] as const]) {
      if (right > left) {
        let cell = former.find((one) => one.left === left && one.right === right);
        if (cell === undefined) {
          cell = { left, right, top, bottom, gates: [] };
          cells.push(cell);
          for (const above of former) {
            const gate = { left: Math.max(left, above.left), right: Math.min(right, above.right), y: top, above, below: cell };
            if (gate.left >= gate.right) continue;
            const shared = { ...gate, load: 0, lanes: [] };
            for (const one of [above, cell]) one.gates.push(shared);
          }
        }
        cell.bottom = bottom;
        band.push(cell);
      }
      left = Math.max(left, next);
    }
    former = band;
  }
  return cells;
}

function cellAt(cells: readonly Cell[], { x, y, isBottom }: End): Cell | undefined {
  const near = y + (isBottom ? 1 : -1) * (MARGIN + 0.1);
  return cells.find(({ left, right, top, bottom }) => left <= x && x <= right && top <= near && near <= bottom);
}

/** Math.hypot is several times slower. */
const distance = (x: number, y: number): number => Math.sqrt(x * x + y * y);

interface Reached extends Step {
  readonly before: Reached | undefined;
  readonly cost: number;
  /** With what is probably left. */
  readonly estimate: number;
}

/** Returns the steps from one box to another (A*), and adds the way to its gates' loads. Empty: there is no way. */
export function pathThrough(cells: readonly Cell[], from: End, to: End, isHasty: boolean): Step[] {
  const [first, last] = [cellAt(cells, from), cellAt(cells, to)];
  if (first === undefined) return [];
  const open: Reached[] = [{ ...from, gate: undefined, cell: first, isDown: from.isBottom, before: undefined, cost: 0, estimate: 0 }];
  const least = new Map<Gate, number>();
  for (let step = open.pop(); step !== undefined; step = open.pop()) {
    if (step.cell === last) return stepsTo(step);
    if (step.gate !== undefined && step.cost > least.get(step.gate)!) continue;
    for (const gate of step.cell.gates) {
      const { left, right, y } = gate;
      const isDown = gate.above === step.cell;
      // It aims straight at the end.
      const x = clamp(step.x + (to.x - step.x) * clamp((y - step.y) / (to.y - step.y || 1), 0, 1), left, right);
      const extra = (isDown === step.isDown ? 0 : TURN) + ((gate.load + 1) * CROWDING) / (right - left + 4);
      const cost = step.cost + distance(x - step.x, y - step.y) + extra;
      if (cost >= (least.get(gate) ?? Number.POSITIVE_INFINITY)) continue;
      least.set(gate, cost);
      const estimate = cost + (isHasty ? DETOUR : 1) * distance(to.x - x, to.y - y);
      insert(open, { gate, cell: isDown ? gate.below : gate.above, isDown, x, y, before: step, cost, estimate });
    }
  }
  return [];
}

/** Keeps the lowest estimate at the end. */
function insert(open: Reached[], step: Reached): void {
  let [low, high] = [0, open.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (open[middle]!.estimate > step.estimate) low = middle + 1;
    else high = middle;
  }
  open.splice(low, 0, step);
}

function stepsTo(last: Reached): Step[] {
  const steps: Step[] = [];
  for (let step: Reached | undefined = last; step !== undefined; step = step.before) {
    steps.unshift(step);
    if (step.gate !== undefined) step.gate.load += 1;
  }
  return steps;
}
