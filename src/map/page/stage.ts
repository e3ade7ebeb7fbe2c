// The map itself: buttons for boxes and for crosses, so keyboards and screen readers reach them, in front of a canvas with the lines.
import { type Colours, draw } from "./canvas.ts";
import { curvesOf, shifted } from "./curves.ts";
import { icon, make, setText } from "./dom.ts";
import { domainLabel } from "./door.ts";
import { type Graph, iconOf } from "./graph.ts";
import { signOf } from "./hubs.ts";
import type { Rect } from "./layout.ts";
import { type Curve, type Line, lineAt } from "./lines.ts";
import { Marks } from "./marks.ts";
import { type ShownNames, shownNames } from "./names.ts";
import { type Scene, sceneOf, shapeOf } from "./scene.ts";
import { type Spots, spotsFor, textsOf } from "./spots.ts";
import { byKey, byName, portName, rateText } from "./text.ts";

interface StageEvents {
  /** The key of a box, a group or a line; undefined: nothing. */
  choose(key: string | undefined): void;
  /** Reports whether boxes were added since everything was arranged, so rearranging might improve the picture. */
  drift(hasDrifted: boolean): void;
}

const MOVE_MS = 420;
/**
 * A new map needs some readings to learn who talks to whom. Until then, all boxes are rearranged with each reading; afterwards they stay.
 */
const SETTLED_MS = 5000;
/** Up to this many lines, each shows its port. Domains are shown wherever there is room. */
const LABELLED_MAX = 16;

interface Parts {
  readonly root: HTMLElement;
  readonly name: Element;
  /** The name for screen readers. A long name is shortened on the box. */
  readonly whole: Element;
  readonly count: Element;
  readonly host: Element;
  readonly rate: Element;
  /** What icons and colours show, for screen readers. */
  readonly spoken: Element;
}

export class Stage {
  readonly element: HTMLElement;
  readonly #world = make("div", { class: "world" });
  readonly #canvas = make("canvas", { "aria-hidden": "true" });
  readonly #parts = new Map<string, Parts>();
  readonly #frames = new Map<string, HTMLElement>();
  readonly #marks = new Marks(this.#world);
  readonly #calm = matchMedia("(prefers-reduced-motion: reduce)");
  #graph: Graph | undefined;
  #scene: Scene | undefined;
  #shown: Parameters<Stage["show"]> | undefined;
  #shape = "";
  #order = "";
  #names: ShownNames = { names: new Map(), starts: new Map() };
  /** The time of the first reading. */
  #openedMs: number | undefined;
  /** How far the picture is from the top, and the window height that this was computed for. */
  #top = 0;
  #room = 0;
  #places = new Map<string, Rect>();
  #curves = new Map<string, Curve>();
  /** The curves when all boxes are at their places. Undefined: they have to be found again. */
  #final: Map<string, Curve> | undefined;
  #spots: Spots = new Map();
  /** Whether everything is where the scene has it. */
  #isSettled = false;
  readonly #events: StageEvents;
  #hovered: string | undefined;
  #chosen: string | undefined;
  #frame = 0;
  #move: { readonly from: ReadonlyMap<string, Rect>; readonly since: number } | undefined;

  constructor(events: StageEvents) {
    this.#events = events;
    this.#world.append(this.#canvas);
    this.element = make("div", { class: "stage", role: "group", "aria-label": "Map" }, this.#world);
    this.element.addEventListener("mousemove", (event) => this.#hover(this.#keyAt(event)));
    this.element.addEventListener("mouseleave", () => this.#hover(undefined));
    this.element.addEventListener("click", (event) => events.choose(this.#keyAt(event)));
    this.#world.addEventListener("keydown", (event) => this.#walk(event));
    this.#world.addEventListener("focusin", (event) => {
      const key = (event.target as HTMLElement).dataset.key;
      if ((event.target as HTMLElement).matches(":focus-visible")) this.#hover(key);
    });
    this.#world.addEventListener("focusout", () => this.#hover(undefined));
    new ResizeObserver(() => {
      if (this.#shown !== undefined) this.show(...this.#shown);
    }).observe(this.element);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#redraw());
  }

  /** Shows a graph. Boxes keep their places. */
  show(graph: Graph, lines: ReadonlyMap<string, Line>, atMs: number): void {
    this.#openedMs ??= atMs;
    this.#render(graph, lines, atMs, atMs - this.#openedMs > SETTLED_MS ? this.#scene : undefined);
  }

  /** Rearranges all boxes. */
  arrange(): void {
    this.#shape = "";
    if (this.#shown !== undefined) this.#render(...this.#shown, undefined);
  }

  #render(graph: Graph, lines: ReadonlyMap<string, Line>, atMs: number, before: Scene | undefined): void {
    this.#shown = [graph, lines, atMs];
    this.#graph = graph;
    const width = this.#world.clientWidth;
    if (width === 0) return;
    const shape = shapeOf(graph, lines, width);
    const isSame = shape === this.#shape && this.#scene !== undefined;
    const isFirst = this.#scene === undefined;
    const scene = isSame ? { ...this.#scene!, lines, lift: 0 } : sceneOf(graph, lines, width, before);
    this.#scene = scene;
    if (!isSame) {
      this.#isSettled = false;
      this.#final = undefined;
      this.#shape = shape;
      this.#move = isFirst || this.#calm.matches ? undefined : { from: this.#places, since: performance.now() };
      this.#world.style.height = `${scene.height}px`;
      this.#world.classList.toggle("dense", scene.isDense);
      this.#names = shownNames(graph, scene.places, scene.isDense);
      this.#makeFrames(graph, scene);
      this.#makeBoxes(graph, scene);
      this.#events.drift(scene.isKept);
    }
    this.#center(scene);
    this.#fill(graph, scene);
    this.#marks.fill(graph, scene.lines, atMs);
    this.#redraw();
  }

  /** Centres a new picture. If boxes are kept, they also stay where they are on the screen. */
  #center({ height, isKept, lift }: Scene): void {
    const { paddingTop, paddingBottom } = getComputedStyle(this.element);
    const room = this.element.clientHeight - Number.parseFloat(paddingTop) - Number.parseFloat(paddingBottom);
    const top = isKept && room === this.#room ? this.#top - lift : Math.max(0, (room - height) / 2);
    this.#room = room;
    this.#top = Math.max(0, top);
    this.#world.style.marginTop = `${this.#top}px`;
    if (top < 0) this.element.scrollTop -= top;
    if (lift !== 0 && this.#move !== undefined)
      this.#move = { ...this.#move, from: new Map([...this.#move.from].map(([key, rect]) => [key, { ...rect, y: rect.y + lift }])) };
  }

  choose(key: string | undefined): void {
    this.#chosen = key;
    // Some lines are only drawn now.
    if (this.#scene?.hubs.aside.size !== 0) this.#final = undefined;
    this.#isSettled = false;
    this.#redraw();
  }

  /** Scrolls to a box, a group or a line if it is out of sight. */
  bring(key: string): void {
    const line = this.#scene?.lines.get(key);
    for (const end of line === undefined ? [key] : [line.from, line.to]) {
      const { root } = this.#parts.get(end) ?? this.#parts.get(this.#unit(end)) ?? {};
      root?.scrollIntoView({ block: "nearest", behavior: this.#calm.matches ? "auto" : "smooth" });
    }
  }

  /** Moves the focus to a box or the group that contains it. */
  reveal(key: string): void {
    const group = this.#graph?.boxes.get(key)?.group ?? "";
    const { root } = this.#parts.get(key) ?? this.#parts.get(group) ?? {};
    root?.focus({ preventScroll: true });
    root?.scrollIntoView({ block: "center", behavior: this.#calm.matches ? "auto" : "smooth" });
  }

  #keyAt(event: MouseEvent): string | undefined {
    const own = (event.target as HTMLElement).closest<HTMLElement>("[data-key]")?.dataset.key;
    if (own !== undefined) return own;
    const { left, top } = this.#world.getBoundingClientRect();
    return lineAt(this.#curves, event.clientX - left, event.clientY - top);
  }

  #hover(key: string | undefined): void {
    if (key === this.#hovered) return;
    this.#hovered = key;
    this.#world.classList.toggle("on-line", key !== undefined && this.#scene?.lines.has(key));
    this.#redraw();
  }

  /** Up and down follow lines, left and right go to the next box. */
  #walk(event: KeyboardEvent): void {
    const key = (event.target as HTMLElement).dataset.key;
    const place = this.#places.get(key ?? "");
    if (place === undefined || !event.key.startsWith("Arrow") || this.#scene === undefined) return;
    event.preventDefault();
    const isBeside = event.key === "ArrowLeft" || event.key === "ArrowRight";
    const unit = this.#unit(key!);
    const ends = [...this.#scene.lines.values()].flatMap(({ from, to }) =>
      event.key === "ArrowDown" && (from === key || from === unit)
        ? [to]
        : event.key === "ArrowUp" && (to === key || to === unit)
          ? [from]
          : [],
    );
    const side = event.key === "ArrowLeft" ? -1 : 1;
    const candidates = isBeside ? [...this.#places.keys()].filter((one) => side * (this.#places.get(one)!.x - place.x) > 1) : ends;
    const away = (one: string): number => {
      const { x, y } = this.#places.get(one)!;
      return Math.abs(x - place.x) + Math.abs(y - place.y) * (isBeside ? 8 : 0);
    };
    const [next] = candidates.filter((one) => this.#places.has(one) && one !== key).sort((a, b) => away(a) - away(b));
    if (next !== undefined) this.#parts.get(next)?.root.focus();
  }

  #unit(key: string): string {
    return this.#graph?.boxes.get(key)?.group || key;
  }

  #makeFrames(graph: Graph, { frames }: Scene): void {
    const names = new Map([...graph.boxes.values()].map((box) => [box.network, box.networkName]));
    for (const [key, element] of this.#frames) {
      if (frames.has(key)) continue;
      element.remove();
      this.#frames.delete(key);
    }
    for (const [key, rect] of frames) {
      let element = this.#frames.get(key);
      if (element === undefined) {
        element = make("div", { class: "frame" }, make("p", {}, make("b", {}), make("span", {})));
        this.#frames.set(key, element);
        this.#canvas.after(element);
      }
      const start = this.#names.starts.get(key);
      const [title, common] = element.firstElementChild!.children as unknown as [Element, Element];
      setText(title, names.get(key) || "no network");
      setText(common, start === undefined ? "" : `${start}…`);
      Object.assign(element.style, {
        width: `${rect.width}px`,
        height: `${rect.height}px`,
        transform: `translate(${rect.x}px, ${rect.y}px)`,
      });
    }
  }

  #makeBoxes({ boxes, groups }: Graph, { places }: Scene): void {
    for (const [key, { root }] of this.#parts) {
      const group = groups.get(key);
      const isSame = root.classList.contains("around") === (group?.open === true);
      if (places.has(key) && isSame) continue;
      root.remove();
      this.#parts.delete(key);
    }
    for (const key of places.keys()) {
      if (this.#parts.has(key)) continue;
      const group = groups.get(key);
      const name = make("span", { class: "name", "aria-hidden": "true" });
      const whole = make("span", { class: "hidden" });
      const count = make("span", { class: "count" });
      const host = make("span", { class: "place" });
      const rate = make("span", { class: "rate" });
      const spoken = make("span", { class: "hidden" });
      const kind = group === undefined ? boxes.get(key)!.kind : iconOf(group);
      const shape = group === undefined ? "box" : group.open ? "around" : "box many";
      const root = make(
        "button",
        { class: shape, type: "button", "data-key": key },
        icon(kind),
        whole,
        make("span", { class: "words" }, make("span", { class: "title" }, name, count), make("span", { class: "below" }, host, rate)),
        spoken,
      );
      this.#parts.set(key, { root, name, whole, count, host, rate, spoken });
    }
    // Tab goes through the boxes in reading order.
    const sorted = [...places].sort(([, a], [, b]) => a.y - b.y || a.x - b.x).map(([key]) => key);
    const order = sorted.join("\n");
    if (order === this.#order && this.#world.querySelectorAll("button.box, button.around").length === sorted.length) return;
    this.#order = order;
    const { activeElement } = document;
    this.#world.append(...sorted.map((key) => this.#parts.get(key)!.root));
    if (this.#world.contains(activeElement)) (activeElement as HTMLElement).focus({ preventScroll: true });
  }

  /** Writes names, rates and reasons. */
  #fill(graph: Graph, { places, lines, hubs }: Scene): void {
    const { boxes, groups } = graph;
    for (const key of places.keys()) {
      const { root, name, whole, count, host, rate, spoken } = this.#parts.get(key)!;
      const group = groups.get(key);
      const members = group?.members ?? [boxes.get(key)!];
      const traffic = members.reduce((sum, box) => sum + box.sends + box.receives, 0);
      const isBroken = members.some((box) => box.broken);
      const number = members.filter(({ kind }) => kind !== "service").length;
      const text = group?.name ?? members[0]!.name;
      setText(count, group === undefined ? "" : ` × ${number}`);
      setText(name, this.#names.names.get(key)!);
      setText(whole, text);
      const hosts = new Set(members.map((box) => box.host));
      const place = hosts.size === 1 && !hosts.has("") ? `on ${members[0]!.host}` : "";
      const side = hubs.sides.get(key);
      const sign = side === undefined ? "" : signOf(graph, lines, key, side);
      setText(host, sign || place);
      setText(rate, traffic < 1 || sign !== "" ? "" : rateText(traffic));
      root.classList.toggle("hub", sign !== "");
      root.title = [text, place].filter((part) => part !== "").join(" ");
      root.classList.toggle("broken", isBroken && group?.open !== true);
      root.classList.toggle("quiet", traffic < 1 && !isBroken);
      const what =
        group === undefined ? members[0]!.kind : group.kind === "service" ? `service with ${number} members` : `group of ${number}`;
      setText(spoken, `, ${what}${isBroken ? ", with problems" : ""}`);
    }
  }

  #redraw(): void {
    this.#frame ||= requestAnimationFrame((now) => {
      this.#frame = 0;
      this.#draw(now);
    });
  }

  /** Moves boxes and lines to their places, or part of the way. */
  #arrange(scene: Scene, now: number): void {
    const done = this.#move === undefined ? 1 : Math.min(1, Math.max(0, now - this.#move.since) / MOVE_MS);
    const share = 1 - (1 - done) ** 3;
    this.#places = new Map();
    for (const [key, to] of scene.places) {
      const from = this.#move?.from.get(key) ?? to;
      const [x, y] = [from.x + (to.x - from.x) * share, from.y + (to.y - from.y) * share];
      this.#places.set(key, { ...to, x, y });
      const { style } = this.#parts.get(key)!.root;
      style.transform = `translate(${x}px, ${y}px)`;
      style.width = `${to.width}px`;
      style.height = `${to.height}px`;
    }
    this.#final ??= curvesOf(this.#drawnLines(scene), scene);
    const away = (key: string): number[] =>
      (["x", "y"] as const).map((axis) => this.#places.get(key)![axis] - scene.places.get(key)![axis]);
    this.#curves = new Map(
      [...this.#final].map(([key, curve]) => [key, shifted(curve, away(scene.lines.get(key)!.from), away(scene.lines.get(key)!.to))]),
    );
    this.#isSettled = done === 1;
    if (done === 1) this.#move = undefined;
  }

  /** The order doesn't depend on the readings. A selected hub's lines come last, so the others keep their ways. */
  #drawnLines(scene: Scene): Line[] {
    const { aside } = scene.hubs;
    const own = this.#chosen === undefined ? new Set<string>() : this.#linesOf(scene, this.#chosen);
    const all = [...scene.lines.values()].sort((a, b) => byKey(a.key, b.key));
    return [...all.filter(({ key }) => !aside.has(key)), ...all.filter(({ key }) => aside.has(key) && own.has(key))];
  }

  #draw(now: number): void {
    const scene = this.#scene;
    if (scene === undefined) return;
    if (!this.#isSettled) this.#arrange(scene, now);
    const lit = this.#litLines(scene);
    this.#light(scene, lit);
    const labels = this.#labels(scene, lit);
    const named = new Set([...labels.keys()].filter((key) => scene.lines.get(key)!.domains.length > 0));
    const titles = new Map([...this.#frames].map(([key, element]) => [key, element.textContent ?? ""]));
    this.#spots = spotsFor(this.#curves, textsOf(scene, this.#places, titles), scene.width, this.#marks.widths, labels, named);
    this.#marks.place(this.#spots, lit);
    draw(
      this.#canvas,
      { width: this.#world.clientWidth, height: scene.height },
      scene.lines,
      this.#curves,
      lit,
      this.#colours(),
      labels,
      this.#spots,
    );
    if (!this.#isSettled) this.#redraw();
  }

  /** Returns the lines of whatever is hovered or selected. */
  #litLines(scene: Scene): Set<string> | undefined {
    const key = this.#hovered ?? this.#chosen;
    return key === undefined || !(scene.lines.has(key) || this.#places.has(key)) ? undefined : this.#linesOf(scene, key);
  }

  /** Returns a line, or all lines of a box or a group. */
  #linesOf({ lines }: Scene, key: string): Set<string> {
    if (lines.has(key)) return new Set([key]);
    const members = new Set(this.#graph!.groups.get(key)?.members.map((box) => box.key));
    const own = (node: string): boolean => node === key || node === this.#unit(key) || members.has(node);
    return new Set([...lines.values()].filter(({ from, to }) => own(from) || own(to)).map((line) => line.key));
  }

  /** Dims the boxes that aren't connected to the highlighted lines. */
  #light({ lines }: Scene, lit: ReadonlySet<string> | undefined): void {
    const key = this.#hovered ?? this.#chosen;
    const near = lit && new Set([key!, ...[...lit].flatMap((one) => [lines.get(one)!.from, lines.get(one)!.to])]);
    for (const [one, { root }] of this.#parts) {
      root.classList.toggle(
        "dim",
        near !== undefined && !near.has(one) && !near.has(this.#unit(one)) && !this.#graph!.groups.get(one)?.open,
      );
      root.classList.toggle("chosen", one === this.#chosen);
    }
  }

  #labels({ lines }: Scene, lit: ReadonlySet<string> | undefined): Map<string, string> {
    const shown = [...lines.values()].filter((line) => line.kind === "traffic" && (lit === undefined || lit.has(line.key)));
    // Domains come first, because the first labels get the free spots.
    const labelled = new Set([...shown.filter(({ domains }) => domains.length > 0), ...(shown.length > LABELLED_MAX ? [] : shown)]);
    return new Map(
      [...labelled].flatMap((line) => {
        const flows = line.links.flatMap((link) => link.flows);
        // Refused connections have their own line.
        const used = flows.some(({ bytes }) => bytes > 0) ? flows.filter(({ bytes }) => bytes > 0) : flows;
        const ports = [...new Set(used.map(({ connection }) => portName(connection.protocol, connection.serverPort)))].sort(byName);
        const name = line.domains.length > 0 ? domainLabel(line.domains) : ports.length > 2 ? `${ports.length} ports` : ports.join(", ");
        const text = lit !== undefined && line.rate >= 1 ? `${name} · ${rateText(line.rate)}` : name;
        return text === "" ? [] : [[line.key, text]];
      }),
    );
  }

  #colours(): Colours {
    const style = getComputedStyle(this.element);
    const get = (name: string): string => style.getPropertyValue(`--${name}`).trim();
    return {
      line: get("line"),
      idle: get("idle"),
      broken: get("broken"),
      fault: get("fault"),
      strong: get("strong"),
      text: get("soft"),
      ground: get("ground"),
    };
  }
}
