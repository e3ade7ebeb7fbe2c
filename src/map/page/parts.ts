// Small elements that the cards and the panel share.
import { type Child, make } from "./dom.ts";
import { linkTo } from "./views.ts";

/** A longer word may have to break, because it would leave no room for the card's other column. */
const WORD_MAX = 16;

/** A name that doesn't fit continues on the next line, preferably after a dot or a slash. */
export function nameOf(text: string): HTMLElement {
  const parts = text.length < 20 ? [text] : text.split(/(?<=[./_])/);
  const hasShortWords = parts.flatMap((part) => part.split(/[- ]/)).every((word) => word.length <= WORD_MAX);
  const children = parts.length === 1 ? parts : parts.flatMap((part) => [part, make("wbr")]);
  return make("span", { class: hasShortWords ? "name short-words" : "name" }, ...children);
}

export const linkOf = (name: string, text = name): HTMLElement => make("a", { href: linkTo("name", name) }, text);

/** Only for screen readers. */
export const spoken = (text: string): HTMLElement => make("span", { class: "hidden" }, text);

/** Makes code of what stands in backticks. */
export const withCode = (text: string): Child[] => text.split("`").map((part, n) => (n % 2 === 0 ? part : make("code", {}, part)));

/** "a `b` c" -> "A b c." A name such as shop/web keeps its case. */
export function sentence(text: string, kind = "soft"): HTMLElement {
  const capitalised = text.replace(/^[a-z](?=[a-z']*(?:[ ,:]|$))/, (first) => first.toUpperCase());
  const whole = `${capitalised}${/[.`]$|^$/.test(text) ? "" : "."}`;
  return make("p", { class: kind }, ...withCode(whole));
}

/** False: there are no items. */
export const section = (title: string, items: readonly Child[]): Child =>
  items.length > 0 && make("section", {}, make("h3", {}, title), make("ul", {}, ...items));
