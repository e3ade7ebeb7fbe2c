// The whole server: a card for each project, with its services at the left, and at the right whom they call.
//
// Other projects appear within a card by name, so a shared proxy or DNS server causes no lines across the picture. A box keeps its row
// for as long as it is shown, and a card has room for one more server, unless it only needs one line. So traffic rarely moves anything.
import type { Party } from "../parties.ts";
import { groupOf } from "../questions.ts";
import type { Call, Project, Summary } from "../summary.ts";
import { type Card, kindOf, type Peer, peerBox, serviceBox, wiresOf } from "./boxes.ts";
import { type Child, make } from "./dom.ts";
import { laneRoom } from "./lanes.ts";
import { linkOf } from "./parts.ts";
import { ADDRESSES, addressesOf, ranked, splitBare, TIERS, tierOf } from "./peers.ts";
import { linkTo } from "./views.ts";

const SERVICES_MAX = 20;
/** A card with more services takes two columns of the grid. */
const NARROW_MAX = 10;
/** The room between two lanes. */
const LANE_PX = { narrow: 6, wide: 13 };
/** A service that so many other projects call is shared, and is only named below their cards. */
const SHARED_MIN = 3;
const [MORE, PROJECTS] = ["more", "projects"];
const OWN_SITES = "own sites";
/** A card's title and its last line take as much room as this many rows. */
const FRAME_ROWS = 2;

/** By project: the key of the box in each row at the right. */
export type Rows = Map<string, (string | undefined)[]>;

/** Servers by domain. A proxy's many services share a box, unless one of them fails, and so do the host's own sites. */
function peersOf({ name }: Project, calls: readonly Call[]): Peer[] {
  const isSite = ({ to, state }: Call): boolean => to.project !== "" && state === "ok";
  const sites = new Set(calls.filter(isSite).map(({ to }) => to)).size;
  const isOwnSite = ({ to, state }: Call): boolean => to.isOwnSite === true && state === "ok";
  const ownSites = new Set(calls.filter(isOwnSite).map(({ to }) => to)).size;
  const { apart, bare } = splitBare(calls);
  const groups = Map.groupBy(apart, (call) => {
    if (sites > 2 && isSite(call)) return PROJECTS;
    if (ownSites > 2 && isOwnSite(call)) return OWN_SITES;
    return `${call.to.isOwnSite ? "site" : "to"} ${groupOf(call.to)}`;
  });
  const named = Array.from(groups, ([key, own]): Peer => {
    const { to } = own[0]!;
    if (key === PROJECTS) return { key, text: `${sites} other services`, kind: "service", href: linkTo("project", name), calls: own };
    if (key === OWN_SITES) return { key, text: `${ownSites} own sites`, kind: "site", href: linkTo("project", name), calls: own };
    return { key, text: groupOf(to), kind: kindOf(to), href: linkTo("name", groupOf(to)), calls: own };
  });
  return [...named, ...addressesOf(name, bare)];
}

/** Gives each new peer a free row near its clients. If there are too many, the last row stands for the least notable ones. */
function place({ name, services }: Project, peers: readonly Peer[], rows: (string | undefined)[]): Peer[] {
  const room = peers.length > rows.length ? rows.length - 1 : rows.length;
  const rank = (one: Peer): number => {
    const tier = tierOf(one);
    // A box that stands for many is worth more than one of a reader's new feeds, unless it would take the last row for a name.
    if ([ADDRESSES, PROJECTS, OWN_SITES].includes(one.key) && room > 2) return Math.min(tier, TIERS.rareAndNew + 0.5);
    // Among known peers of a tier, those that have a row keep it.
    return tier > TIERS.new && !rows.slice(0, room).includes(one.key) ? tier + 0.5 : tier;
  };
  const inOrder = ranked(peers);
  const chosen = inOrder.toSorted((a, b) => rank(a) - rank(b)).slice(0, room);
  const shown = inOrder.filter((one) => chosen.includes(one));
  const rest = inOrder.filter((one) => !chosen.includes(one));
  for (const [at, key] of rows.entries()) if (at >= room || !shown.some((one) => one.key === key)) rows[at] = undefined;
  const level = ({ key, calls }: Peer): number =>
    key === ADDRESSES ? services.length - 1 : calls.reduce((sum, { from }) => sum + services.indexOf(from), 0) / calls.length;
  const coming = shown.filter(({ key }) => !rows.includes(key)).sort((a, b) => level(a) - level(b));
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

/** Adds the rows that a card lacks for its services, and up to `rowsMax` for its peers. */
function grow(rows: (string | undefined)[], services: number, peers: number, rowsMax: number): void {
  const forPeers = peers > rows.length && peers > 1 ? peers + 1 : peers;
  rows.length = Math.max(rows.length, Math.min(SERVICES_MAX, services), Math.min(rowsMax, forPeers));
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
  rowsMax: number,
  isMeant?: (call: Call) => boolean,
): Card {
  const { name, services, calls } = project;
  const href = linkTo("project", name);
  const shown = services.length > SERVICES_MAX ? services.slice(0, SERVICES_MAX - 1) : services;
  const [inbound, own] = [calls.filter(({ from }) => from.project !== name), calls.filter(({ from }) => from.project === name)];
  const outbound = own.filter(({ to }) => to.project !== name);
  const isUsual = ({ to, state }: Call): boolean => shared.has(to) && state === "ok";
  const called = peersOf(
    project,
    outbound.filter((call) => !isUsual(call)),
  );
  grow(rows, services.length, called.length, rowsMax);
  const peers = place(project, called, rows);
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
  const right = Array.from(rows, (key) => peers.find((one) => one.key === key)).map((peer) =>
    cell(peer && peerBox(peer), peer?.calls ?? []),
  );
  const clients = inbound.flatMap(({ from, state }) => (from.project !== "" && state !== "refused" ? from : []));
  const isWide = services.length > NARROW_MAX;
  const lanes = laneRoom(shown.length, isWide ? LANE_PX.wide : LANE_PX.narrow);
  const element = make(
    "section",
    { class: isWide ? "card wide" : "card", "aria-label": name },
    make("h2", {}, make("a", { href }, name)),
    make("div", { class: "columns" }, lanes, make("div", {}, ...left), make("div", {}, ...right)),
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
    gridRows: rows.length + FRAME_ROWS,
    wires: wiresOf(
      own,
      ({ from }) => keyOf(from),
      (call) => boxOf.get(call) ?? keyOf(call.to),
    ),
  };
}

/** `known` keeps its rows. Servers add up to `rowsMax` to a card. `isMeant`: picks the calls that answer the user's question. */
export function overview(summary: Summary, known: Rows, rowsMax: number, isMeant?: (call: Call) => boolean): Card[] {
  const between = summary.calls.filter(({ from, to }) => from.project !== "" && to.project !== "" && from.project !== to.project);
  const called = [...Map.groupBy(between, ({ to }) => to)];
  const shared = new Set(called.flatMap(([to, calls]) => (new Set(calls.map(({ from }) => from.project)).size >= SHARED_MIN ? to : [])));
  return summary.projects.map((project) => {
    const rows = known.get(project.name) ?? [];
    known.set(project.name, rows);
    return cardOf(summary, project, shared, rows, rowsMax, isMeant);
  });
}
