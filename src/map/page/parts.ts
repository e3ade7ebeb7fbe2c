// What several views of the panel share: a pair with its arrow, a row that leads to a line, the reason of drops, a title.
import { icon, make } from "./dom.ts";
import type { Drop } from "./drops.ts";
import type { Graph, Link } from "./graph.ts";
import { type Line, lineKey, nodeOf } from "./lines.ts";
import { ageText, byName, plural, portText, rateText } from "./text.ts";
import type { Traffic } from "./traffic.ts";

export interface Shown {
  readonly traffic: Traffic;
  readonly graph: Graph;
  readonly lines: ReadonlyMap<string, Line>;
}

export const ROWS_MAX = 100;

export const pair = (from: string, to: string): HTMLElement =>
  make("span", { class: "pair" }, make("b", {}, from), icon("arrow"), make("span", { class: "hidden" }, " to "), make("b", {}, to));

/** Returns the key of the line on the map that shows a link. */
export function keyOf({ graph }: Shown, { from, to }: Link, kind: Line["kind"]): string {
  const [one, other] = [nodeOf(graph, from), nodeOf(graph, to)];
  const isExact = kind !== "traffic" || (from.group !== "" && from.group === to.group);
  return isExact ? lineKey(one, other, kind) : lineKey(from.group || one, to.group || other, kind);
}

export const rateOf = (link: Link): number => link.up + link.down;

function portsOf(link: Link): string {
  const ports = [...new Set(link.flows.map(({ connection }) => portText(connection.protocol, connection.serverPort)))].sort(byName);
  return ports.length > 3 ? plural(ports.length, "port") : ports.join(" · ") || "idle";
}

/** "a `b` c" -> "A b c." */
export function sentence(text: string): HTMLElement {
  const whole = text === "" ? "" : `${text[0]!.toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
  return make("span", {}, ...whole.split("`").map((part, n) => (n % 2 === 0 ? part : make("samp", {}, part))));
}

/** "isolated" -> "Isolated" */
export const title = (text: string): string => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`;

/** "refused by policy web-db", "isolated" */
export const reasonText = ({ rule, reason }: Drop): string => (rule === "" ? reason : `refused by ${rule}`);

/** The command that shows where a sandbox's packets are dropped, and the host to run it on, if that isn't this one. */
function traceOf({ traffic: { here } }: Shown, link: Link): (HTMLElement | false)[] {
  const { from, to } = link;
  if (!["sandbox", "container", "machine", "pod"].includes(from.kind) || (!from.isHere && here === "")) return [];
  if (link.flows.some(({ connection }) => connection.summed) || from.ends.every(({ observed }) => observed)) return [];
  return [!from.isHere && make("p", {}, `On host ${from.host}:`), make("code", {}, `weft trace ${from.name} ${to.name}`)];
}

/** Why packets of a link are dropped, with numbers, and the command that shows more. */
export function dropText(shown: Shown, link: Link, drop: Drop): HTMLElement {
  const { traffic } = shown;
  const passed = traffic.atMs - drop.lastMs;
  const ago = passed < 3000 ? "ongoing" : `last ${ageText(passed)} ago`;
  return make(
    "div",
    { class: "drop" },
    make("p", { class: "reason" }, icon("cross"), make("b", {}, reasonText(drop))),
    make("p", {}, sentence(drop.text)),
    make(
      "p",
      {},
      [`${drop.answers ? "replies from " : ""}${portText(drop.protocol, drop.port)}`, plural(drop.count, drop.unit), ago].join(" · "),
    ),
    // With other causes, a trace shows nothing more, or can't be made.
    ...(drop.protocol === "lookup" || (drop.diagnosis && !["no answer", "isolated"].includes(drop.reason)) ? [] : traceOf(shown, link)),
  );
}

/** A row that leads to the line of a link. */
export function linkRow(shown: Shown, link: Link, title: HTMLElement): HTMLElement {
  const [drop] = link.drops;
  const kind = link.flows.some(({ bytes }) => bytes > 0)
    ? "traffic"
    : drop !== undefined
      ? "drops"
      : link.faults.length > 0
        ? "fault"
        : "traffic";
  return make(
    "li",
    {},
    make(
      "button",
      { type: "button", "data-go": keyOf(shown, link, kind) },
      title,
      make("span", { class: "number" }, rateOf(link) < 1 ? "" : rateText(rateOf(link))),
      make(
        "span",
        { class: drop === undefined ? "soft" : "soft bad" },
        drop === undefined ? portsOf(link) : `${portText(drop.protocol, drop.port)}: ${reasonText(drop)}`,
      ),
    ),
  );
}

export const head = (title: string | HTMLElement, kind: string, mark: string): HTMLElement =>
  make(
    "header",
    {},
    make("button", { type: "button", class: "back", "data-go": "", "aria-label": "Back to the overview" }, icon("back")),
    make("h2", { class: "title", tabindex: "-1" }, icon(mark), title),
    make("p", { class: "soft" }, kind),
  );

export function fact(name: string, values: readonly string[]): HTMLElement[] {
  const lines = values.filter((value) => value !== "");
  return lines.length === 0 ? [] : [make("dt", {}, name), make("dd", {}, ...lines.map((line) => make("div", {}, line)))];
}
