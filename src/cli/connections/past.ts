// `weft connections --since`, and the part of `weft map --since` that asks the daemon: what services have talked to, by the history.
import type { HistoryRow__Output } from "../../api/generated/weft/v1/HistoryRow.ts";
import type { ListHistoryResponse__Output } from "../../api/generated/weft/v1/ListHistoryResponse.ts";
import { tryDurationMs } from "../../base/durations.ts";
import { compareText, someOf } from "../../base/text.ts";
import { endsOf, portText, resultText } from "../../history/words.ts";
import { tryParseAddress } from "../../net/address.ts";
import { UsageError } from "../errors.ts";
import type { CliSession } from "../session.ts";
import { amount, figure, span } from "../text.ts";

const HEADER = ["CLIENT", "SERVER", "PORT", "COUNT", "SENT", "RECEIVED", "FIRST", "LAST", "RESULT"];
const NUMBERS = [3, 4, 5];
/** Only the ends are shortened in a narrow terminal. */
const WHOLE = [2, 6, 7, 8];
const DATE = /^(\d{4}-\d{2}-\d{2})(T\d{2}:\d{2}(:\d{2}(\.\d+)?)?(Z|[+-]\d{2}:\d{2})?)?$/;

export const ONE_HOST = "--since and --cluster can't be combined, because each host keeps its own history: ask each host with -H";

/** Parses --since, and returns the seconds before now. A bare number could mean days or seconds. */
export function sinceSeconds(text: string): number {
  const [, day, time = "T00:00"] = DATE.exec(text) ?? [];
  // Date.parse takes February 30 for a day in March.
  const isDay = day !== undefined && new Date(day).toJSON()?.startsWith(day);
  const ms = isDay ? Date.now() - Date.parse(day + time) : /\d$/.test(text) ? null : tryDurationMs(text);
  if (ms === null || !(ms > 0)) throw new UsageError(`--since must be a duration (12h, 7d) or a past date (2026-01-31), not "${text}"`);
  return Math.min(Math.ceil(ms / 1000), 2 ** 32);
}

/** A row as shown in JSON and templates. "Sent" is what the client has sent. */
export const pastDocument = (row: HistoryRow__Output) => {
  const [Client, Server] = endsOf(row);
  const [sent, received] = row.direction === "out" ? [row.sentBytes, row.receivedBytes] : [row.receivedBytes, row.sentBytes];
  return {
    ...{ Client, Server, Port: row.port, Protocol: row.protocol, Service: row.service, Direction: row.direction, PeerKind: row.peerKind },
    ...{ Connections: figure(row.connections), SentBytes: figure(sent), ReceivedBytes: figure(received) },
    ...{ Closed: figure(row.closed), Unanswered: figure(row.unanswered), Refused: figure(row.refused) },
    ...{ FirstAt: row.firstAt, LastAt: row.lastAt, WorkedAt: row.workedAt, Result: resultText(row) },
    ...{ NoticedAt: row.noticedAt, SharedAddress: row.sharedAddress },
    Tunnelled: row.tunnelled,
    Unpublished: row.unpublished,
  };
};

/** Both services of a pair have a row. The client's is kept, unless only the server's knows that its list refused the client. */
function pairs(rows: readonly HistoryRow__Output[]): HistoryRow__Output[] {
  const kept = new Map<string, HistoryRow__Output>();
  const rank = ({ direction, result }: HistoryRow__Output): number =>
    result === "audited" ? 4 : result === "refused" ? 2 : direction === "in" ? 0 : result === "ok" ? 3 : 1;
  for (const row of rows) {
    const key = [...endsOf(row), portText(row), row.peerKind, row.tunnelled].join("\n");
    const other = kept.get(key);
    if (other === undefined || rank(row) > rank(other)) kept.set(key, row);
  }
  return [...kept].sort(([a], [b]) => compareText(a, b)).map(([, row]) => row);
}

/** "2026-01-31 12:00", in the reader's time zone. */
function localTime(time: string): string {
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16).replace("T", " ");
}

/** What the reader must know before trusting that something is absent. */
function limitsOf({ at, recordedFrom, gaps, overflowed, unseen }: ListHistoryResponse__Output, sinceS: number): string[] {
  const keptS = (Date.parse(at) - Date.parse(recordedFrom)) / 1000;
  const lengths = gaps.map(({ from, until }) => (Date.parse(until) - Date.parse(from)) / 1000);
  const text = (seconds: number): string => span(Math.ceil(seconds));
  const ended = gaps.filter(({ until }) => until !== at);
  const endedS = lengths.slice(0, ended.length);
  const longestS = Math.max(...endedS);
  const longest = (): string => `${text(longestS)} from ${localTime(ended[endedS.indexOf(longestS)]!.from)}`;
  const total = text(endedS.reduce((sum, one) => sum + one, 0));
  return [
    keptS + 60 < sinceS && `the history only goes back to ${localTime(recordedFrom)}, ${span(keptS)} ago`,
    ended.length === 1 && `nothing was recorded for ${longest()}`,
    ended.length > 1 && `nothing was recorded in ${ended.length} gaps of ${total} in all; the longest lasted ${longest()}`,
    ended.length < gaps.length && `no containers have been observed for the last ${text(lengths.at(-1)!)}`,
    ...unseen,
    overflowed.length > 0 && `${someOf(overflowed)} had more peers than the history keeps, so some are missing by name`,
  ].filter((one) => one !== false);
}

/** What an empty answer can't rule out, even without gaps. */
function unwatched({ at, recordedFrom, sandboxesRecordedFrom: from }: ListHistoryResponse__Output, sinceS: number): string[] {
  const isLater = from > recordedFrom && Date.parse(at) - Date.parse(from) < sinceS * 1000;
  return [
    "the history doesn't cover pods, podman's containers or the host's own programs",
    "a sandbox that asks DNS servers itself, as on the network bridge, is only found by its servers' addresses",
    ...(isLater ? [`sandboxes and virtual machines are only recorded since ${localTime(from)}`] : []),
  ];
}

export interface Past {
  readonly answer: ListHistoryResponse__Output;
  /** One for each client, server and port. */
  readonly rows: readonly HistoryRow__Output[];
  /** Sentences about what is missing. */
  readonly limits: readonly string[];
}

export async function readPast({ client }: CliSession, names: readonly string[], sinceS: number): Promise<Past> {
  const answer = await client.call("diagnostics", "ListHistory", { names: [...names], sinceS });
  return { answer, rows: pairs(answer.rows), limits: limitsOf(answer, sinceS) };
}

/** `isNew`: only the rows that have caused a notice in the period. */
export async function listPast(session: CliSession, names: readonly string[], sinceS: number, isNew: boolean): Promise<void> {
  const { answer, rows: all, limits } = await readPast(session, names, sinceS);
  const secondsSince = (time: string): number => (Date.parse(answer.at) - Date.parse(time)) / 1000;
  const rows = isNew ? pairs(answer.rows.filter(({ noticedAt }) => noticedAt !== "" && secondsSince(noticedAt) <= sinceS)) : all;
  const age = (time: string): string => span(secondsSince(time)).split(" ")[0]!;
  const documents = rows.map(pastDocument);
  const ports = new Map(documents.map((one, at) => [one, portText(rows[at]!)]));
  if (rows.length === 0 && session.format === "table" && !session.quiet) {
    const period = span(Math.min(sinceS, secondsSince(answer.recordedFrom)));
    session.print(
      `No ${isNew ? "new " : ""}connection ${names.length === 0 ? "" : `of or to ${names.join(" or ")} `}was recorded in the last ${period}.\n`,
    );
  } else {
    session.printList(documents, {
      header: HEADER,
      cells: (one) => [
        ...[one.Client, one.Server, ports.get(one)!, String(one.Connections)],
        ...[one.SentBytes, one.ReceivedBytes].map((bytes) => amount(Number(bytes), "B")),
        ...[age(one.FirstAt), age(one.LastAt), one.Tunnelled ? `${one.Result}, in a tunnel` : one.Result],
      ],
      id: (one) => `${one.Client} ${one.Server} ${ports.get(one)}`,
      right: NUMBERS,
      whole: WHOLE,
    });
  }
  for (const text of [...limits, ...(all.length === 0 ? unwatched(answer, sinceS) : [])]) session.report(text);
  const guessed = [...new Set(rows.flatMap(({ peer, sharedAddress }) => (sharedAddress === "" ? [] : peer)))];
  if (guessed.length > 0) session.report(`the rows of ${someOf(guessed)} are a guess, because other names have the same address`);
  const isAddress = (name: string): boolean => tryParseAddress(name.replace(/\/\d+$|(?<=\.\d+):\d+$/, "")) !== null;
  if (all.length === 0 && names.some((name) => name.includes(".") && !isAddress(name)))
    session.report("servers are only kept by the name that a container looked up, not by the names that it leads to (CNAME)");
  if (names.some(isAddress))
    session.report("servers that a container looked up are only kept by name, and public clients only as internet");
}
