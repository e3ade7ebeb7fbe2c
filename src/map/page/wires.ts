// Draws the lines of a card, after the browser has laid out its boxes. Lines never leave their card.
import { isExposed } from "../questions.ts";
import { type Call, STATES } from "../summary.ts";
import { become, makeSvg } from "./dom.ts";

export interface Wire {
  /** The `data-key` of two boxes. */
  readonly from: string;
  readonly to: string;
  readonly calls: readonly Call[];
}

/** The most notable state of these calls. */
export const stateOf = (calls: readonly Call[]): string => STATES.find((state) => calls.some((one) => one.state === state)) ?? "ok";

export const rateOf = (calls: readonly Call[]): number => calls.reduce((sum, { bytesPerS }) => sum + bytesPerS, 0);

/** Within a column, the line is an arc at its left. */
function pathOf(from: DOMRect, to: DOMRect, { x, y }: DOMRect): { readonly line: string; readonly tip: string } {
  const isArc = to.left < from.right;
  const [startY, endY] = [from.top + from.height / 2 - y, to.top + to.height / 2 - y];
  const [startX, endX] = [(isArc ? from.left : from.right) - x, to.left - x];
  const bend = isArc ? endX - Math.min(26, 14 + Math.abs(endY - startY) / 12) : (startX + endX) / 2 - 2;
  const leaving = isArc ? startY + 5 * Math.sign(endY - startY) : startY;
  return {
    line: `M${startX} ${leaving}C${bend} ${leaving} ${bend} ${endY} ${endX - 5} ${endY}`,
    tip: `M${endX - 0.5} ${endY}l-6 -3.2v6.4z`,
  };
}

/** `wires`: those of each card. `isLit` picks the lines to bring out, and the others fade. */
export function drawWires(
  layer: Element,
  cards: readonly Element[],
  wires: readonly (readonly Wire[])[],
  isLit?: (wire: Wire, card: Element) => boolean,
): void {
  const origin = layer.getBoundingClientRect();
  const lines = cards.flatMap((card, at) => {
    const places = new Map(
      [...card.querySelectorAll<HTMLElement>("[data-key]")].map((box) => [box.dataset.key, box.getBoundingClientRect()]),
    );
    return wires[at]!.flatMap((wire) => {
      const [from, to, rate] = [places.get(wire.from), places.get(wire.to), rateOf(wire.calls)];
      if (!from?.width || !to?.width || from === to) return [];
      const { line, tip } = pathOf(from, to, origin);
      const kinds = [
        stateOf(wire.calls),
        wire.calls.some(isExposed) && "exposed",
        wire.calls.some(({ isActive }) => isActive) && "live",
        isLit?.(wire, card) === false && "faint",
      ];
      const width = (1.2 + Math.min(2.4, Math.max(0, Math.round(Math.log10(rate + 1)) - 3) * 0.6)).toFixed(1);
      return makeSvg(
        "g",
        { class: kinds.filter(Boolean).join(" ") },
        makeSvg("path", { d: line, "stroke-width": width }),
        makeSvg("path", { d: tip, class: "tip" }),
      );
    });
  });
  become(layer, makeSvg("svg", { class: "wires", "aria-hidden": "true" }, ...lines));
}
