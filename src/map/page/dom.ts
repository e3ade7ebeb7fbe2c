// Creates elements. Text is always set as text, so a name can't become HTML. Its control characters are shown as escapes, because
// U+202E would reverse the text after it.
import { printableInLine } from "../../base/text-output.ts";

export type Child = Node | string | undefined | false;
type Properties = Readonly<Record<string, string | boolean | undefined | ((event: never) => void)>>;

/** `properties`: attributes, and listeners as "onclick". True is an empty attribute; false and undefined are none. */
export function make<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  properties: Properties = {},
  ...children: Child[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value as EventListener);
    else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  for (const child of children) if (child) element.append(typeof child === "string" ? printableInLine(child) : child);
  return element;
}

const PATHS: Readonly<Record<string, string>> = {
  sandbox: "M2.5 5 8 2l5.5 3v6L8 14l-5.5-3zM2.5 5 8 8l5.5-3M8 8v6",
  container: "M2 4.5h12v7H2zM5 4.5v7M8 4.5v7M11 4.5v7",
  machine: "M2 3h12v8H2zM6 14h4M8 11v3",
  pod: "M8 1.8 13.4 5v6L8 14.2 2.6 11V5z",
  service: "M8 2 14 5 8 8 2 5zM2 8l6 3 6-3M2 11l6 3 6-3",
  host: "M2.5 3h11v4h-11zM2.5 9h11v4h-11zM5 5h.1M5 11h.1",
  internet: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2zM2 8h12M8 2c2.5 2.4 2.5 9.6 0 12M8 2c-2.5 2.4-2.5 9.6 0 12",
  server: "M4.5 12.5a3 3 0 0 1-.3-6 4 4 0 0 1 7.7.5 2.8 2.8 0 0 1-.4 5.5z",
  site: "M2 8 8 2.5 14 8M4 6.5v7h8v-7M8 13.5V10",
  client: "M3.5 4h9v6.5h-9zM1.5 12.5h13",
  shield: "M8 1.8l5 1.7v4.3c0 3-2 5.2-5 6.4-3-1.2-5-3.4-5-6.4V3.5z",
  star: "M8 2l1.5 4.5L14 8l-4.5 1.5L8 14 6.5 9.5 2 8l4.5-1.5z",
  warning: "M8 2.5 14 13H2zM8 6.5v3M8 11.3v.1",
  cross: "M4 4l8 8M12 4l-8 8",
  wave: "M1 8q1.75-5 3.5 0t3.5 0 3.5 0 3.5 0",
  back: "M13 8H3M7 4 3 8l4 4",
};

export function makeSvg(tag: string, attributes: Readonly<Record<string, string>>, ...children: Element[]): Element {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

export const icon = (name: string): Element =>
  makeSvg("svg", { viewBox: "0 0 16 16", "aria-hidden": "true", class: "icon" }, makeSvg("path", { d: PATHS[name] ?? PATHS.sandbox! }));

/** Changes `old` into `next` with as few changes as possible, to keep the focus, selections and scroll positions. */
export function become(old: Element, next: Element): void {
  if (old.isEqualNode(next)) return;
  next.toggleAttribute("open", old.hasAttribute("open"));
  for (const { name } of [...old.attributes]) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const [before, after] = [[...old.childNodes], [...next.childNodes]];
  after.forEach((node, n) => {
    const other = before[n];
    if (other === undefined) old.append(node);
    else if (other instanceof Element && node instanceof Element && other.tagName === node.tagName) become(other, node);
    else if (other.nodeType === Node.TEXT_NODE && node.nodeType === Node.TEXT_NODE) {
      if (other.nodeValue !== node.nodeValue) other.nodeValue = node.nodeValue;
    } else other.replaceWith(node);
  });
  for (const node of before.slice(after.length)) node.remove();
}
