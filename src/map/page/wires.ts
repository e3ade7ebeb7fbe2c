// Draws the lines of a card, after the browser has laid out its boxes. Lines never leave their card.
import { type Call, STATES } from "../call.ts";
import { isExposed } from "../questions.ts";
import { become, makeSvg } from "./dom.ts";
import { type Link, lanesFor, OFFSET_PX } from "./lanes.ts";

export interface Wire {
  /** The `data-key` of two boxes. */
  readonly from: string;
  readonly to: string;
  readonly calls: readonly Call[];
}

/** The most notable state of these calls. */
export const stateOf = (calls: readonly Call[]): string => STATES.find((state) => calls.some((one) => one.state === state)) ?? "ok";

export const rateOf = (calls: readonly Call[]): number => calls.reduce((sum, { bytesPerS }) => sum + bytesPerS, 0);

const BEND_PX = 24;
const CORNER_PX = 5;
const DOT_PX = 3;

interface Route {
  readonly line: string;
  /** The arrow, and the dot where it joins a lane. */
  readonly tip: string;
}

const middleOf = ({ top, height }: DOMRect): number => top + height / 2;
const arrowAt = (x: number, y: number): string => `M${x - 0.5} ${y}l-6 -3.2v6.4z`;
const dotAt = (x: number, y: number): string => `M${x} ${y - DOT_PX}a${DOT_PX} ${DOT_PX} 0 1 0 0.01 0z`;

function alongLane({ from, to }: Link, laneX: number): Route {
  const startY = middleOf(from) + OFFSET_PX;
  const endY = middleOf(to) - OFFSET_PX;
  const cornerY = endY - CORNER_PX * Math.sign(endY - startY);
  return {
    line: `M${from.left} ${startY}H${laneX}V${cornerY}Q${laneX} ${endY} ${laneX + CORNER_PX} ${endY}H${to.left - 5}`,
    tip: `${arrowAt(to.left, endY)}${dotAt(laneX, startY)}`,
  };
}

/** To the next column. The lines are nearly straight, because curves would all be steep in the same place, and merge there. */
function across({ from, to }: Link, room: DOMRect): Route {
  const crossesLanes = from.right <= room.left;
  const startY = middleOf(from);
  const endY = middleOf(to) - (crossesLanes ? OFFSET_PX : 0);
  const endX = (crossesLanes ? room.left : to.left) - 5;
  const bend = Math.min(BEND_PX, (endX - from.right) / 2);
  return {
    line: `M${from.right} ${startY}C${from.right + bend} ${startY} ${endX - bend} ${endY} ${endX} ${endY}H${to.left - 5}`,
    tip: arrowAt(to.left, endY),
  };
}

/** Returns the wires whose boxes are shown, with their routes. The most notable come last, so that they are on top. */
function routed(card: Element, wires: readonly Wire[], origin: DOMRect): (Wire & Route)[] {
  const placeOf = (element: Element): DOMRect => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return new DOMRect(x - origin.x, y - origin.y, width, height);
  };
  const places = new Map(Array.from(card.querySelectorAll<HTMLElement>("[data-key]"), (box) => [box.dataset.key, placeOf(box)]));
  const links = wires.flatMap((wire) => {
    const from = places.get(wire.from);
    const to = places.get(wire.to);
    return from?.width && to?.width && from !== to ? { wire, from, to } : [];
  });
  if (links.length === 0) return [];
  const room = placeOf(card.querySelector(".lanes")!);
  const isInner = ({ from, to }: Link): boolean => to.left < from.right;
  const lanes = lanesFor(links.filter(isInner), room);
  const weight = ({ calls }: Wire): number => 2 * Number(stateOf(calls) !== "ok") + Number(calls.some(({ isActive }) => isActive));
  return links
    .map((link) => ({ ...link.wire, ...(isInner(link) ? alongLane(link, lanes.get(link.to)!) : across(link, room)) }))
    .sort((a, b) => weight(a) - weight(b));
}

/** `wires`: those of each card. `isLit` picks the lines to bring out, and the others fade. */
export function drawWires(
  layer: Element,
  cards: readonly Element[],
  wires: readonly (readonly Wire[])[],
  isLit?: (wire: Wire, card: Element) => boolean,
): void {
  const origin = layer.getBoundingClientRect();
  const lines = cards.flatMap((card, at) =>
    routed(card, wires[at]!, origin).map((wire) => {
      const { line, tip, calls } = wire;
      const kinds = [
        stateOf(calls),
        calls.some(isExposed) && "exposed",
        calls.some(({ isActive }) => isActive) && "live",
        isLit?.(wire, card) === false && "faint",
      ];
      const width = (1.2 + Math.min(2.4, Math.max(0, Math.round(Math.log10(rateOf(calls) + 1)) - 3) * 0.6)).toFixed(1);
      return makeSvg(
        "g",
        { class: kinds.filter(Boolean).join(" ") },
        makeSvg("path", { d: line, "stroke-width": width }),
        makeSvg("path", { d: tip, class: "tip" }),
      );
    }),
  );
  become(layer, makeSvg("svg", { class: "wires", "aria-hidden": "true" }, ...lines));
}
