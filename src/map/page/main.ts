// The page of `weft map`: reads the data, and shows the view that the address names.
import { printableInLine } from "../../base/text-output.ts";
import type { MapLine } from "../line.ts";
import { isExposed } from "../questions.ts";
import { type Summary, summarise } from "../summary.ts";
import { Traffic } from "../traffic.ts";
import type { Card } from "./boxes.ts";
import { closeUp } from "./close-up.ts";
import { become, type Child, icon, make, makeSvg } from "./dom.ts";
import { type FeedState, follow, takeSecret } from "./feed.ts";
import { followArrow } from "./keys.ts";
import { overview, type Rows } from "./overview.ts";
import { briefs, details, QUESTIONS, type Question, rowsFor, wholeAnswer } from "./panel.ts";
import { sentence } from "./parts.ts";
import { banner } from "./problems.ts";
import { plural } from "./text.ts";
import { currentView, find, focusOf, linkTo, searchable } from "./views.ts";
import { drawWires, type Wire } from "./wires.ts";

/** The most rows that servers may add to a card. The first number with which all cards fit on the screen is used, or else the last. */
const ROW_COUNTS = [8, 7, 6, 5, 4, 3, 5];
const HOVER_MS = 100;

let hoverTimer = 0;
let traffic = new Traffic();
let summary: Summary | undefined;
let drawn: readonly Card[] = [];
/** Of the overview. It is fitted again when `shape` changes: the window's width, and the height that each project needs. */
const layout = { rows: new Map() as Rows, rowsMax: 0, shape: "", scrollTop: 0 };
/** Of a close-up. */
let order: string[] = [];

const title = make("div", { class: "title" });
const questions = make("nav", { "aria-label": "Questions" });
const search = make("input", { type: "search", placeholder: "Search  /", "aria-label": "Find a name, address or domain", list: "names" });
const names = make("datalist", { id: "names" });
const [cards, wires] = [make("div", { class: "cards" }), makeSvg("svg", { class: "wires" })];
const above = make("div");
const stage = make("main", {}, above, cards, wires);
const panel = make("aside", { "aria-label": "Details" });
const notice = make("div", { class: "notice", role: "alert" });
document.body.append(make("header", {}, title, questions, search, names), make("div", { class: "body" }, stage, panel), notice);

function fill(element: Element, children: readonly Child[]): void {
  const next = element.cloneNode() as Element;
  next.append(...children.filter((child) => child !== undefined && child !== false));
  become(element, next);
}

const say = (heading: string, text: string): void => fill(notice, [make("h2", {}, heading), sentence(text)]);
const askedQuestion = (): Question | undefined => QUESTIONS.find(({ kind }) => kind === currentView().kind);

function showHeader(shown: Summary): void {
  const { host, isCluster, period, unseen, missingHosts, problems } = shown.traffic;
  const services = shown.projects.reduce((sum, one) => sum + one.services.length, 0);
  const when = period !== "" ? `last ${period}` : shown.traffic.history?.rows.length ? "now and the last 7 days" : "now";
  fill(title, [
    make("h1", {}, make("a", { href: linkTo() }, isCluster ? "Cluster" : host)),
    make("p", { class: "soft" }, `${plural(services, "service")} in ${plural(shown.projects.length, "project")}, ${when}`),
    unseen.length + missingHosts.length > 0 && make("p", { class: "bad" }, "some traffic isn't shown"),
  ]);
  const links = QUESTIONS.map((one) => {
    const [count, isAsked] = [rowsFor(shown, one).length, one === askedQuestion()];
    const kind = count === 0 ? "none" : one.kind === "reached" && shown.calls.some(isExposed) ? "exposed" : one.kind;
    const link = { class: kind, href: linkTo(isAsked ? "" : one.kind), "aria-current": isAsked && "page" };
    return make("a", link, icon(one.icon), ` ${one.title} `, make("b", {}, String(count)));
  });
  const toProblems = make("a", { class: "urgent", href: linkTo() }, icon("warning"), " Problems ", make("b", {}, String(problems.length)));
  fill(questions, [problems.length > 0 && toProblems, ...links]);
  // Visible even if another tab is in front.
  const broken = problems.length + shown.calls.filter(({ drops, state }) => drops.length > 0 && state !== "ok").length;
  document.title = `${broken === 0 ? "" : `(${broken}) `}${isCluster ? "cluster" : printableInLine(host)}: weft map`;
}

function showCards(all: readonly Card[]): void {
  drawn = all;
  fill(
    cards,
    all.map(({ element }) => element),
  );
  // The page's Content-Security-Policy allows no style attributes.
  for (const [at, { gridRows = 1 }] of all.entries()) (cards.children[at] as HTMLElement).style.gridRow = `span ${gridRows}`;
}

function showOverview(shown: Summary): void {
  const draw = (): void => showCards(overview(shown, layout.rows, layout.rowsMax, askedQuestion()?.isMeant));
  const shape = (): string => `${innerWidth} ${shown.projects.map(({ services }) => Math.max(layout.rowsMax, services.length))}`;
  if (shape() !== layout.shape) {
    for (const rowsMax of ROW_COUNTS) {
      Object.assign(layout, { rowsMax, rows: new Map() });
      draw();
      if (cards.offsetHeight <= Math.min(stage.clientHeight, innerHeight)) break;
    }
    layout.shape = shape();
  }
  draw();
}

/** If the answers don't fit on the screen, they leave out causes and remedies, which one click shows. */
function fitPanel(): void {
  panel.classList.remove("tight");
  const answers = panel.querySelector(".legend")?.previousElementSibling;
  const isBeside = panel.offsetTop === stage.offsetTop;
  if (answers && isBeside && answers.getBoundingClientRect().bottom + panel.scrollTop > innerHeight) panel.classList.add("tight");
}

/** Brings out the lines of the box under the pointer, or those that answer the question. */
function showWires(): void {
  const [box, question] = [cards.querySelector<HTMLElement>(".box:hover, .box:focus-visible"), askedQuestion()];
  const isLit = ({ from, to, calls }: Wire, card: Element): boolean =>
    box !== null && card.contains(box) ? [from, to].includes(box.dataset.key!) : question === undefined || calls.some(question.isMeant);
  drawWires(
    wires,
    [...cards.children],
    drawn.map((one) => one.wires),
    isLit,
  );
}

function show(): void {
  if (summary === undefined) return;
  const [focus, question] = [focusOf(summary, currentView()), askedQuestion()];
  document.body.classList.toggle("asking", question !== undefined);
  showHeader(summary);
  fill(panel, focus ? details(summary, focus) : question ? wholeAnswer(summary, question) : briefs(summary));
  fitPanel();
  fill(above, [focus === undefined && banner(summary.traffic.problems)]);
  if (focus) showCards([closeUp(summary, focus, order)]);
  else showOverview(summary);
  showWires();
}

function onLine(line: MapLine): void {
  if (line.host !== undefined) traffic = new Traffic();
  if (!traffic.take(line)) return;
  summary = summarise(traffic, summary?.calls);
  if (summary.projects.length + traffic.problems.length > 0) fill(notice, []);
  else say("Nothing to see yet", "there is no container, sandbox or virtual machine. New ones appear here automatically");
  show();
}

function onState(state: FeedState, reason: string): void {
  if (state === "no secret") say("The URL is incomplete", "Open the full URL that `weft map` printed, including the part after the #.");
  else say("The map has stopped updating", reason);
}

addEventListener("hashchange", ({ oldURL }) => {
  // The user has pasted the address of a new `weft map`.
  if (/^#[^/]/.test(location.hash)) return location.reload();
  if (cards.querySelector(".large") === null) layout.scrollTop = stage.scrollTop;
  order = [];
  show();
  const heading = cards.querySelector<HTMLElement>(".large h2");
  for (const one of [panel, panel.parentElement!]) one.scrollTop = 0;
  stage.scrollTop = heading === null ? layout.scrollTop : 0;
  if (askedQuestion() !== undefined) return;
  (heading ?? [...cards.querySelectorAll<HTMLAnchorElement>(".service, h2 a")].find(({ href }) => href === oldURL))?.focus();
});
addEventListener("resize", show);
questions.addEventListener("click", ({ target }) => {
  if ((target as Element).closest(".urgent") === null) return;
  layout.scrollTop = 0;
  stage.scrollTop = 0;
});
// Lines wait until the pointer rests, or scrolling would redraw all of them in each frame. Also, removing the focused box causes an event
// while the cards are incomplete.
for (const type of ["pointerover", "pointerleave", "focusin", "focusout"]) {
  cards.addEventListener(type, () => {
    clearTimeout(hoverTimer);
    hoverTimer = window.setTimeout(showWires, HOVER_MS);
  });
}
search.addEventListener("focus", () =>
  fill(
    names,
    [...(summary ? searchable(summary).keys() : [])].map((value) => make("option", { value })),
  ),
);
search.addEventListener("input", () => search.setCustomValidity(""));
search.addEventListener("change", () => {
  if (summary === undefined || search.value.trim() === "") return;
  const link = find(searchable(summary), search.value);
  search.setCustomValidity(link === undefined ? "Nothing has this name, address or domain." : "");
  if (search.reportValidity()) [location.hash, search.value] = [link!, ""];
});
document.addEventListener("keydown", (event) => {
  followArrow(event);
  if (event.key === "Escape") location.hash = linkTo();
  if (event.key !== "/" || event.target === search) return;
  event.preventDefault();
  search.focus();
});

void follow(takeSecret(), onLine, onState);
