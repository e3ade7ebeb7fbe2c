// The whole server: a card for each project, with its services at the left, and at the right whom they call.
//
// Other projects appear within a card by name, so a shared proxy or DNS server causes no lines across the picture. A card's size only
// depends on its services, and a box keeps its row for as long as it is shown. So traffic moves nothing.
import { groupBy } from "../../base/group-by.ts";
import type { Party } from "../parties.ts";
import { groupOf, isNew } from "../questions.ts";
import { byName, type Call, type Project, type Summary } from "../summary.ts";
import { type Card, type Peer, peerBox, serviceBox, wiresOf } from "./boxes.ts";
import { type Child, make } from "./dom.ts";
import { linkOf } from "./parts.ts";
import { linkTo } from "./views.ts";
import { stateOf } from "./wires.ts";

const SERVICES_MAX = 12;
/** A service that so many other projects call is shared, and is only named below their cards. */
const SHARED_MIN = 3;
const [MORE, PROJECTS] = ["more", "projects"];

/** By project: the key of the box in each row at the right. */
export type Rows = Map<string, (string | undefined)[]>;

const isNotable = ({ calls }: Peer): boolean => stateOf(calls) !== "ok" || calls.some(isNew);

/** Servers by domain. A proxy's many sites share a box, unless one of them fails. */
function peersOf({ name }: Project, calls: readonly Call[]): Peer[] {
  const isSite = ({ to, state }: Call): boolean => to.project !== "" && state === "ok";
  const sites = new Set(calls.filter(isSite).map(({ to }) => to)).size;
  const groups = groupBy(calls, (call) => (sites > 2 && isSite(call) ? PROJECTS : `to ${groupOf(call.to)}`));
  return Array.from(groups, ([key, own]) => {
    const { to } = own[0]!;
    if (key === PROJECTS) return { key, text: `${sites} other services`, kind: "service", href: linkTo("project", name), calls: own };
    return { key, text: groupOf(to), kind: to.kind, href: linkTo("name", groupOf(to)), calls: own };
  });
}

/** Gives each new peer a free row near its clients. If there are too many, the last row stands for the least notable ones. */
function place({ name, services }: Project, peers: readonly Peer[], rows: (string | undefined)[]): Peer[] {
  const room = peers.length > rows.length ? rows.length - 1 : rows.length;
  const rank = (one: Peer): number =>
    4 * Number(isNotable(one)) + 2 * Number(rows.slice(0, room).includes(one.key)) + Number(one.key === PROJECTS);
  const ranked = peers.toSorted((a, b) => rank(b) - rank(a));
  const [shown, rest] = [ranked.slice(0, room), ranked.slice(room)];
  for (const [at, key] of rows.entries()) if (at >= room || !shown.some((one) => one.key === key)) rows[at] = undefined;
  const level = ({ calls }: Peer): number => calls.reduce((sum, { from }) => sum + services.indexOf(from), 0) / calls.length;
  const coming = shown.filter(({ key }) => !rows.includes(key)).sort((a, b) => level(a) - level(b) || byName(a.text, b.text));
  const free = [...rows.keys()].filter((at) => at < room && rows[at] === undefined);
  for (const [done, peer] of coming.entries()) {
    while (free.length > coming.length - done && free[0]! < Math.floor(level(peer))) free.shift();
    rows[free.shift()!] = peer.key;
  }
  if (rest.length === 0) return shown;
  rows[room] = MORE;
  return [
    ...shown,
    { key: MORE, text: `${rest.length} more`, kind: "service", href: linkTo("project", name), calls: rest.flatMap(({ calls }) => calls) },
  ];
}

/** "from proxy/traefik +1" */
function relation(word: string, parties: readonly Party[]): Child {
  const [first, ...others] = new Set(parties);
  return first && make("span", {}, `${word} `, linkOf(first.name), others.length > 0 && ` +${others.length}`);
}

function cardOf(
  { traffic }: Summary,
  project: Project,
  shared: ReadonlySet<Party>,
  rows: (string | undefined)[],
  isMeant?: (call: Call) => boolean,
): Card {
  const { name, services, calls } = project;
  const href = linkTo("project", name);
  const shown = services.length > SERVICES_MAX ? services.slice(0, SERVICES_MAX - 1) : services;
  const [inbound, own] = [calls.filter(({ from }) => from.project !== name), calls.filter(({ from }) => from.project === name)];
  const outbound = own.filter(({ to }) => to.project !== name);
  const isUsual = ({ to, state }: Call): boolean => shared.has(to) && state === "ok";
  const peers = place(
    project,
    peersOf(
      project,
      outbound.filter((call) => !isUsual(call)),
    ),
    rows,
  );
  const boxOf = new Map(peers.flatMap(({ key, calls }) => calls.map((call) => [call, key] as const)));
  const keyOf = (party: Party): string => (party.project !== name || shown.includes(party) ? party.name : "others");
  const cell = (box: Child, related: readonly Call[]): HTMLElement =>
    make("div", { class: isMeant && !related.some(isMeant) ? "quiet" : undefined }, box);
  const left = shown.map((one) =>
    cell(
      serviceBox(traffic, one, one.label, inbound),
      calls.filter(({ from, to }) => from === one || to === one),
    ),
  );
  if (shown !== services)
    left.push(cell(make("a", { class: "box service", href, "data-key": "others" }, `${services.length - shown.length} more`), calls));
  const right = rows.map((key) => peers.find((one) => one.key === key)).map((peer) => cell(peer && peerBox(peer), peer?.calls ?? []));
  const clients = inbound.flatMap(({ from, state }) => (from.project !== "" && state !== "refused" ? from : []));
  const element = make(
    "section",
    { class: "card", "aria-label": name },
    make("h2", {}, make("a", { href }, name)),
    make("div", { class: "columns" }, make("div", {}, ...left), make("div", {}, ...right)),
    make(
      "p",
      { class: "soft" },
      relation("called by", clients),
      relation(
        "uses",
        outbound.filter(isUsual).map(({ to }) => to),
      ),
    ),
  );
  return {
    element,
    wires: wiresOf(
      own,
      ({ from }) => keyOf(from),
      (call) => boxOf.get(call) ?? keyOf(call.to),
    ),
  };
}

/** `rowsMin`: of each card. `isMeant`: picks the calls that answer the user's question. */
export function overview(summary: Summary, known: Rows, rowsMin: number, isMeant?: (call: Call) => boolean): Card[] {
  const between = summary.calls.filter(({ from, to }) => from.project !== "" && to.project !== "" && from.project !== to.project);
  const called = [...groupBy(between, ({ to }) => to)];
  const shared = new Set(called.flatMap(([to, calls]) => (new Set(calls.map(({ from }) => from.project)).size >= SHARED_MIN ? to : [])));
  return summary.projects.map((project) => {
    const length = Math.max(rowsMin, Math.min(SERVICES_MAX, project.services.length));
    const rows = Array.from({ length }, (_, at) => known.get(project.name)?.[at]);
    known.set(project.name, rows);
    return cardOf(summary, project, shared, rows, isMeant);
  });
}
