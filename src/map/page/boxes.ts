// The boxes of services, and of their clients and servers.
import { allowlistsOf, FRONT_DOOR, membersOf, type Party } from "../parties.ts";
import { isExposed, isNew, isReached } from "../questions.ts";
import type { Call } from "../summary.ts";
import type { Traffic } from "../traffic.ts";
import { type Child, icon, make } from "./dom.ts";
import { nameOf, spoken } from "./parts.ts";
import { linkTo } from "./views.ts";
import { stateOf, type Wire } from "./wires.ts";

export interface Card {
  readonly element: HTMLElement;
  /** Its height in rows of the grid. Absent: it is the only card. */
  readonly gridRows?: number;
  readonly wires: readonly Wire[];
}

/** One wire for each pair of boxes. */
export const wiresOf = (calls: readonly Call[], from: (call: Call) => string, to: (call: Call) => string): Wire[] =>
  Array.from(Map.groupBy(calls, (call) => `${from(call)}\n${to(call)}`).values(), (same) => ({
    from: from(same[0]!),
    to: to(same[0]!),
    calls: same,
  }));

export const mark = (kind: string, name: string, text: string): HTMLElement =>
  make("span", { class: `mark ${kind}`, title: text }, icon(name), spoken(`, ${text}`));

/** `calls` includes those to it. */
export function serviceBox({ host, isCluster }: Traffic, party: Party, text: string, calls: readonly Call[]): HTMLElement {
  const { name, kind, ends } = party;
  const [members, { lists, isAudited }] = [membersOf(party), allowlistsOf(party)];
  const visits = calls.filter((call) => call.to === party && isReached(call));
  const hosts = [...new Set(members.map((end) => end.host || host))].sort();
  const place = hosts.length > 1 ? `${hosts.length} hosts` : (isCluster || hosts[0] !== host) && hosts[0];
  const notes = [members.length > 1 && `×${members.length}`, place && `on ${place}`].filter(Boolean).join(" ");
  return make(
    "a",
    {
      class: `box service${ends.length === 0 ? " stopped" : ""}${visits.some(isExposed) ? " exposed" : ""}`,
      href: linkTo("name", name),
      "data-key": name,
    },
    kind !== "container" && icon(kind),
    make("span", { class: "text" }, nameOf(text), notes !== "" && make("small", {}, ` ${notes}`)),
    ends.length === 0 && spoken(", not running"),
    visits.length > 0 && mark("reached", "internet", "reached from the internet"),
    lists.length > 0 &&
      name !== FRONT_DOOR &&
      (isAudited ? mark("audited", "shield", "its allowlist isn't enforced") : mark("listed", "shield", "has an allowlist")),
  );
}

export interface Peer {
  readonly key: string;
  readonly text: string;
  readonly kind: string;
  readonly href: string;
  readonly calls: readonly Call[];
}

/** The `kind` of the box for this party. */
export const kindOf = ({ kind, isOwnSite }: Party): string => (isOwnSite ? "site" : kind);

const ICONS: Readonly<Record<string, string>> = { refused: "cross", failed: "warning", fault: "wave" };

export function peerBox({ key, text, kind, href, calls }: Peer, note?: Child): HTMLElement {
  const state = stateOf(calls);
  return make(
    "a",
    { class: `box peer ${state}`, href, "data-key": key },
    icon(ICONS[state] ?? kind),
    make("span", { class: "text" }, nameOf(text), note),
    kind === "site" && spoken(", served here"),
    state !== "ok" && spoken(`, ${state === "audited" ? "would be refused" : state}`),
    calls.some(isNew) && mark("new", "star", "new this week"),
  );
}
