// The items of the panel's lists: calls, domains and faults.
import { INNER_PORTS } from "../../net/inner-ports.ts";
import type { MapDomain } from "../line.ts";
import { byServer, groupOf, isExposed, isNew, isUnlisted, portsText, remedyFor } from "../questions.ts";
import { byRank, isNoticed, isRare } from "../ranking.ts";
import type { Call } from "../summary.ts";
import type { Fault, Traffic } from "../traffic.ts";
import { type Child, make } from "./dom.ts";
import { linkOf, sentence } from "./parts.ts";
import { ADDRESSES, addressesText, splitBare } from "./peers.ts";
import { ageText, bytesText, plural, rateText } from "./text.ts";
import { linkTo } from "./views.ts";
import { rateOf } from "./wires.ts";

const FLOWS_MAX = 10;

const sum = <T>(all: readonly T[], of: (one: T) => number | string): number => all.reduce((total, one) => total + Number(of(one)), 0);
const ago = ({ atMs }: Traffic, time: string): string => `${ageText(atMs - Date.parse(time))} ago`;

/** Why a call doesn't get through, and the command that shows more. */
function causes({ ends }: Traffic, { drops, row, state }: Call, isDetailed: boolean): Child[] {
  if (state === "audited") return [sentence("its allowlist would refuse this, but isn't enforced")];
  const [drop] = drops;
  if (drop === undefined) return state === "failed" ? [sentence(row?.result === "closed" ? "port closed" : "no answer", "bad")] : [];
  if (!isDetailed) return state === "failed" ? [sentence(drop.reason, "bad")] : [];
  const [from, to] = [ends.get(drop.from)!, ends.get(drop.to)!];
  // With other causes, a trace shows nothing more, or can't be made.
  const isTraceable =
    from.id !== "" && !from.observed && drop.protocol !== "lookup" && (!drop.diagnosis || ["no answer", "isolated"].includes(drop.reason));
  return [
    sentence(
      `${drop.rule === "" ? drop.reason : `refused by ${drop.rule}`}: ${drop.text} (${plural(
        sum(drops, ({ count }) => count),
        drop.unit,
      )})`,
      "bad",
    ),
    isTraceable && sentence(`to see where${from.host && `, on host ${from.host}`}: \`weft trace ${from.name} ${to.name || to.address}\``),
  ];
}

function figures(traffic: Traffic, calls: readonly Call[]): string {
  const [rows, flows] = [calls.flatMap(({ row }) => row ?? []), calls.flatMap((one) => one.flows)];
  const count = sum(rows, ({ connections }) => connections) || sum(flows, ({ connection }) => connection.summed?.connections ?? 1);
  const bytes = sum(rows, ({ sentBytes }) => sentBytes) + sum(rows, ({ receivedBytes }) => receivedBytes) || sum(flows, (one) => one.bytes);
  const last = rows
    .map(({ lastAt }) => lastAt)
    .sort()
    .at(-1);
  const rule = calls[0]!.state === "ok" && flows[0]?.connection.rule;
  const now = rateOf(calls) >= 1 ? rateText(rateOf(calls)) : flows.length > 0 ? "idle" : last && `last seen ${ago(traffic, last)}`;
  return [now, count > 0 && plural(count, "connection"), bytes > 0 && bytesText(bytes), rule && `allowed by ${rule}`]
    .filter(Boolean)
    .join(" · ");
}

/** The figures open to the largest connections, which tell the replica or the visitor's address. */
function connections(traffic: Traffic, calls: readonly Call[]): HTMLElement {
  const flows = calls.flatMap((one) => one.flows).sort((a, b) => b.bytes - a.bytes);
  if (flows.length === 0) return make("p", { class: "soft" }, figures(traffic, calls));
  const lines = flows.slice(0, FLOWS_MAX).map(({ connection, up, down }) => {
    const [client, server] = [traffic.ends.get(connection.client)!, traffic.ends.get(connection.server)!];
    const pair = `${client.name || client.address} → ${(server.id && server.name) || server.address}`;
    return make("p", {}, `${pair}: ${rateText(up)} up, ${rateText(down)} down, first seen ${ago(traffic, connection.beganAt)}`);
  });
  const rest = flows.length > FLOWS_MAX && sentence(`\`weft connections\` lists all ${flows.length}`);
  return make("details", { class: "soft" }, make("summary", {}, figures(traffic, calls)), ...lines, rest);
}

/** An item of a list. It is only made on demand, because long lists only show their start. */
export interface Row {
  /** It is an open database, has caused a notice, or is a rare call that is new or doesn't get through. */
  readonly isTelling: boolean;
  item(isDetailed: boolean): HTMLElement;
}

interface Entry {
  readonly server: () => HTMLElement;
  /** The most telling first. */
  readonly calls: readonly Call[];
}

function itemOf(traffic: Traffic, { server, calls }: Entry, isDetailed: boolean): HTMLElement {
  const call = calls[0]!;
  const news = calls.find(isNew);
  return make(
    "li",
    {},
    make("p", {}, linkOf(call.from.name), " → ", server(), make("small", {}, ` ${portsText(calls)}`)),
    isExposed(call) &&
      sentence(`that is the port of ${INNER_PORTS[call.port]}. If it shouldn't be public, remove it from \`ports:\``, "bad"),
    calls.every(({ row }) => row?.unpublished) && sentence("no longer published"),
    ...causes(traffic, call, isDetailed),
    isUnlisted(call) && calls.length === 1 && sentence(`to allow it, ${remedyFor(call)}`),
    isDetailed && news && sentence(`first seen ${ago(traffic, news.row!.firstAt)}`, "soft new"),
    isDetailed && connections(traffic, calls),
  );
}

const isTelling = (call: Call): boolean => isExposed(call) || isNoticed(call) || (isRare(call) && (isNew(call) || call.state !== "ok"));

/** The entries of one client. */
function entriesOf(calls: readonly Call[]): Entry[] {
  const { apart, bare } = splitBare(calls);
  // Each refusal and failure has its own remedy.
  const groups = Map.groupBy(apart, (call) => (call.state === "ok" && !isExposed(call) ? "usual" : call));
  const named = [...groups.values()].flatMap(byServer).map(([text, same]): Entry => {
    const { to } = same[0]!;
    return { server: () => linkOf(text === to.name ? text : groupOf(to), text), calls: same };
  });
  const addresses = (): HTMLElement => make("a", { href: linkTo(ADDRESSES, bare[0]!.from.name) }, addressesText(bare));
  return bare.length === 0 ? named : [...named, { server: addresses, calls: bare }];
}

/** A row for each client and server: an open database first, then new before known, and then by rank. */
export function callRows(traffic: Traffic, calls: readonly Call[]): Row[] {
  const isNews = (call: Call): boolean => isNew(call) && !call.isInSwarm;
  const compare = (a: Call, b: Call): number =>
    Number(isExposed(b)) - Number(isExposed(a)) || Number(isNews(b)) - Number(isNews(a)) || byRank(a, b);
  return [...Map.groupBy(calls.toSorted(compare), ({ from }) => from).values()]
    .flatMap(entriesOf)
    .sort((a, b) => compare(a.calls[0]!, b.calls[0]!))
    .map((entry) => ({
      isTelling: isTelling(entry.calls[0]!),
      item: (isDetailed) => itemOf(traffic, entry, isDetailed),
    }));
}

/** It isn't red, because the site may be stopped on purpose. If not, the cause is among the problems at the top. */
export const domainRow = ({ text, service, shownService = service, port, redirect, open, problem }: MapDomain): HTMLElement =>
  make(
    "li",
    {},
    make("p", {}, make("b", {}, text), redirect === "" ? ` → ${shownService}:${port}` : ` redirects to ${redirect}`),
    problem !== "" && sentence(`${open ? "open, but" : "closed:"} ${problem}`),
  );

export function faultRow({ atMs }: Traffic, { id, from, to, cut, delayMs, loss, endsAt, endsWithCall, by }: Fault): HTMLElement {
  const effects = [cut && "cut", delayMs > 0 && `delayed by ${delayMs} ms`, loss > 0 && `${Math.round(loss * 1000) / 10}% lost`];
  const facts = [...effects, endsWithCall ? "until its command ends" : `${ageText(Date.parse(endsAt) - atMs)} left`, by && `set by ${by}`];
  return make(
    "li",
    {},
    make("b", {}, `${from.join(", ")} → ${to.join(", ")}`),
    sentence(`${facts.filter(Boolean).join(", ")}: \`weft fault rm ${id}\``),
  );
}
