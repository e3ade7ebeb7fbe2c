// The text beside the cards: the start of each answer, one whole answer, or the details of what the user has opened.
import { allowlistsOf, isSidecar, membersOf, networkOf, type Party } from "../parties.ts";
import { isFailing, isNew, isReached, isRefused, isUnlisted } from "../questions.ts";
import type { Call, Summary } from "../summary.ts";
import { mark } from "./boxes.ts";
import { type Child, icon, make } from "./dom.ts";
import { section, sentence } from "./parts.ts";
import { callRows, domainRow, faultRow, type Row } from "./rows.ts";
import { domainsOf, type Focus, linkTo } from "./views.ts";
import { rateOf } from "./wires.ts";

/** The start of an answer has all of its telling rows up to the maximum, and others up to the minimum. */
const BRIEF_MIN = 3;
const BRIEF_MAX = 10;
const ROWS_MAX = 200;

export interface Question {
  readonly kind: string;
  readonly title: string;
  readonly icon: string;
  readonly isMeant: (call: Call) => boolean;
}

export const QUESTIONS: readonly Question[] = [
  { kind: "reached", title: "Reached from the internet", icon: "internet", isMeant: isReached },
  { kind: "new", title: "New this week", icon: "star", isMeant: isNew },
  { kind: "refused", title: "Refused", icon: "cross", isMeant: isRefused },
  { kind: "failing", title: "Failing", icon: "warning", isMeant: isFailing },
];

const limited = (rows: readonly Row[], most: number, isDetailed: boolean): HTMLElement[] => [
  ...rows.slice(0, most).map((row) => row.item(isDetailed)),
  ...(rows.length > most ? [make("li", { class: "soft" }, `and ${rows.length - most} more`)] : []),
];

export const rowsFor = ({ traffic, calls }: Summary, { isMeant }: Question): Row[] => callRows(traffic, calls.filter(isMeant));

function answer(summary: Summary, question: Question, isWhole: boolean): HTMLElement {
  const { kind, title } = question;
  const rows = rowsFor(summary, question);
  const brief = Math.max(BRIEF_MIN, rows.slice(0, BRIEF_MAX).findLastIndex(({ isTelling }) => isTelling) + 1);
  const isUnknown = kind === "new" && summary.traffic.history?.isYoung !== false;
  return make(
    "section",
    { class: kind },
    make("h2", {}, make("a", { href: linkTo(kind) }, icon(question.icon), ` ${title}`)),
    rows.length > 0
      ? make("ul", {}, ...limited(rows, isWhole ? ROWS_MAX : brief, isWhole))
      : sentence(isUnknown ? "this needs a day of history" : "nothing seen"),
  );
}

const gaps = ({ traffic }: Summary): Child =>
  section(
    "Not shown",
    traffic.gaps().map((text) => make("li", {}, sentence(text))),
  );

const legend = (): HTMLElement =>
  make(
    "section",
    { class: "legend soft", "aria-label": "Legend" },
    make("p", {}, mark("listed", "shield", "green shield"), " allowlist"),
    make("p", {}, mark("audited", "shield", "hollow shield"), " not enforced"),
    make("p", {}, make("i", { class: "live" }), " active now"),
    make("p", {}, make("i"), " seen earlier"),
  );

export function briefs(summary: Summary): Child[] {
  const { traffic, calls } = summary;
  const busiest = calls.filter((one) => one.bytesPerS >= 1 && one.state === "ok").sort((a, b) => rateOf([b]) - rateOf([a]));
  return [
    section(
      "Injected faults",
      traffic.faults.map((fault) => faultRow(traffic, fault)),
    ),
    section("Domains with problems", (traffic.door?.domains ?? []).filter(({ problem }) => problem !== "").map(domainRow)),
    ...QUESTIONS.map((question) => answer(summary, question, false)),
    legend(),
    gaps(summary),
    section(
      "Busiest",
      busiest.slice(0, BRIEF_MIN).map((call) => callRows(traffic, [call])[0]!.item(true)),
    ),
  ];
}

export function wholeAnswer(summary: Summary, question: Question): Child[] {
  const { traffic, calls } = summary;
  const entrances = new Set(
    calls.flatMap((call) => (question.kind === "reached" && isReached(call) && [80, 443].includes(call.port) ? call.to : [])),
  );
  const behind = calls.filter(({ from, to, port, hasWorked }) => entrances.has(from) && to.project !== "" && port !== 53 && hasWorked);
  return [
    answer(summary, question, true),
    section("Behind these web servers", limited(callRows(traffic, behind), ROWS_MAX, false)),
    gaps(summary),
  ];
}

function facts({ traffic }: Summary, party: Party): Child[] {
  const { lists, isAudited } = allowlistsOf(party);
  const members = membersOf(party).map(({ id, kind, name, host }) => {
    const places = party.ends.filter((end) => end.id === id && end.address !== "").map((end) => `${end.address} on ${networkOf(end)}`);
    return make("li", {}, make("b", {}, name), sentence([`${kind} on host ${host || traffic.host}`, ...new Set(places)].join(", ")));
  });
  const isKnown = traffic.isCluster || membersOf(party).some(({ host }) => host === "");
  const has = `it has ${lists.join(" and ") || "no allowlist"}${isAudited ? ", which isn't enforced because of weft.audit" : ""}`;
  return [
    make("p", { class: "soft" }, "In ", make("a", { href: linkTo("project", party.project) }, party.project)),
    members.length === 0
      ? sentence("it doesn't run now")
      : isKnown && sentence(isSidecar(party) ? "it uses the network of another container" : has),
    make("ul", {}, ...members.slice(0, ROWS_MAX)),
  ];
}

export function details(summary: Summary, { title, parties, calls }: Focus): Child[] {
  const list = (heading: string, some: readonly Call[]): Child =>
    section(heading, limited(callRows(summary.traffic, some), ROWS_MAX, true));
  const passing = calls.filter((call) => !isUnlisted(call) && !isFailing(call));
  return [
    make("section", {}, make("h2", {}, title), ...(parties.length === 1 && parties[0]!.project !== "" ? facts(summary, parties[0]!) : [])),
    list("Refused", calls.filter(isRefused)),
    list(
      "Would be refused",
      calls.filter(({ state }) => state === "audited"),
    ),
    list("Failing", calls.filter(isFailing)),
    section("Domains", domainsOf(summary, parties).map(domainRow)),
    list(
      "Calls",
      passing.filter(({ from }) => parties.includes(from)),
    ),
    list(
      "Clients",
      passing.filter(({ from }) => !parties.includes(from)),
    ),
    gaps(summary),
  ];
}
