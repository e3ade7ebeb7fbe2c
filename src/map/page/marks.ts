// The buttons on lines with problems: a cross with the reason, and a wave with a fault's effect.
import { icon, make, setText } from "./dom.ts";
import type { Graph } from "./graph.ts";
import { endNames, type Line } from "./lines.ts";
import type { Spots } from "./spots.ts";
import { ageText } from "./text.ts";
import type { Fault } from "./traffic.ts";

/** "delayed by 200 ms, 2 % lost" */
export function faultText({ cut, delayMs, loss }: Fault): string {
  const parts = [cut && "cut", delayMs > 0 && `delayed by ${delayMs} ms`, loss > 0 && `${Math.round(loss * 1000) / 10}% lost`];
  return parts.filter((part) => part !== false).join(", ") || "fault";
}

/** What is wrong with a line, in a few words. */
export function reasonOf(line: Line, atMs: number): string {
  if (line.kind === "fault") {
    const faults = [...new Set(line.links.flatMap((link) => link.faults))];
    const [first] = faults;
    if (first === undefined) return "";
    if (faults.length > 1) return `${faults.length} faults: ${[...new Set(faults.map(faultText))].join(", ")}`;
    return `${faultText(first)}${first.endsWithCall ? "" : `, ${ageText(Date.parse(first.endsAt) - atMs)} left`}`;
  }
  const [drop] = line.links.flatMap((link) => link.drops).sort((a, b) => b.lastMs - a.lastMs);
  return drop?.rule || drop?.reason || "";
}

export class Marks {
  readonly #world: HTMLElement;
  readonly #buttons = new Map<string, HTMLElement>();
  /** The width of each button, by its line. */
  readonly widths = new Map<string, number>();

  constructor(world: HTMLElement) {
    this.#world = world;
  }

  fill(graph: Graph, lines: ReadonlyMap<string, Line>, atMs: number): void {
    for (const [key, button] of this.#buttons) {
      if (lines.has(key)) continue;
      button.remove();
      this.#buttons.delete(key);
      this.widths.delete(key);
    }
    for (const line of lines.values()) {
      if (line.kind === "traffic") continue;
      let button = this.#buttons.get(line.key);
      if (button === undefined) {
        const isFault = line.kind === "fault";
        const mark = icon(isFault ? "wave" : "cross");
        const properties = { class: isFault ? "mark fault" : "mark", type: "button", "data-key": line.key };
        button = make("button", properties, mark, make("span", {}), make("span", { class: "hidden" }));
        this.#buttons.set(line.key, button);
        this.#world.append(button);
      }
      const [, reason, ends] = button.children as unknown as [Element, Element, Element];
      setText(reason, reasonOf(line, atMs));
      setText(ends, `: ${endNames(graph, line).join(" to ")}`);
    }
    // After all changes, so the browser computes its layout only once.
    for (const [key, button] of this.#buttons) this.widths.set(key, button.offsetWidth);
  }

  /** `lit`: the highlighted lines. Undefined: all are equal. */
  place(spots: Spots, lit: ReadonlySet<string> | undefined): void {
    for (const [key, button] of this.#buttons) {
      const { x, y } = spots.get(key) ?? { x: 0, y: 0 };
      button.style.transform = `translate(${x}px, ${y}px) translate(-50%, -50%)`;
      button.classList.toggle("dim", lit !== undefined && !lit.has(key));
    }
  }
}
