// Connections as a readable table. Those between the same two ends on the same port share a line, because a busy server has thousands.
import { compareText } from "../../base/text.ts";
import { printableInLine } from "../../base/text-output.ts";
import { amount, span, table } from "../text.ts";
import type { Row } from "./listing.ts";

interface Line {
  readonly row: Row;
  open: number;
  sent: number;
  received: number;
  dropped: number;
  beganMs: number;
  isOlder: boolean;
}

const HEADER = ["CLIENT", "SERVER", "PORT", "OPEN", "SENT /S", "RECEIVED /S", "AGE", "VERDICT"];
const NUMBERS = [3, 4, 5];
/** The header, and the text below the table. */
const OTHER_LINES = 2;
/** How many sentences below the table say why connections fail. */
const CAUSES_MAX = 20;

const isFailed = ({ Verdict }: Row): boolean => Verdict === "failed";

/** Broken connections come first, then the busiest. */
const inOrder = (a: Line, b: Line): number =>
  b.dropped - a.dropped ||
  Number(isFailed(b.row)) - Number(isFailed(a.row)) ||
  b.sent + b.received - a.sent - a.received ||
  compareText(a.row.Client, b.row.Client);

function linesOf(rows: readonly Row[]): Line[] {
  const lines = new Map<string, Line>();
  for (const row of rows) {
    const key = [row.Client, row.Server, row.Service, row.Protocol, row.Port, row.Verdict, row.Rule, row.Reason, row.Cause].join("\n");
    let line = lines.get(key);
    if (line === undefined) {
      line = { row, open: 0, sent: 0, received: 0, dropped: 0, beganMs: Number.POSITIVE_INFINITY, isOlder: false };
      lines.set(key, line);
    }
    line.open += row.Ended || row.Verdict === "dropped" || isFailed(row) ? 0 : 1;
    line.sent += row.SentBitsPerSecond;
    line.received += row.ReceivedBitsPerSecond;
    line.dropped += Number(row.Dropped);
    const beganMs = Date.parse(row.BeganAt);
    if (beganMs < line.beganMs) Object.assign(line, { beganMs, isOlder: row.Older });
  }
  return [...lines.values()].sort(inOrder);
}

/** "443/tcp", or "icmp" without a port. */
export const portText = ({ Port, Protocol }: Row): string => (Port === 0 ? Protocol : `${Port}/${Protocol}`);

function verdictText({ row: { Verdict, Rule, Reason, Cause }, dropped }: Line): string {
  if (Verdict === "failed") return Cause;
  const by = Rule === "" ? "" : ` by ${Rule}`;
  return Verdict === "dropped" ? `${dropped} dropped${by}: ${Cause || Reason}` : `${Verdict}${by}`;
}

function cells(line: Line, nowMs: number): string[] {
  const { row, open, sent, received, beganMs, isOlder } = line;
  const ends = [row.Client, row.Service === "" ? row.Server : `${row.Server} of ${row.ServiceDisplayName}`, portText(row)];
  if (row.Verdict === "dropped") return [...ends, "", "", "", "", verdictText(line)];
  const age = `${isOlder ? ">" : ""}${span((nowMs - beganMs) / 1000)}`;
  // On Docker's own networks, Weft doesn't follow single connections.
  return [...ends, row.Summed ? "-" : String(open), amount(sent, "bit"), amount(received, "bit"), age, verdictText(line)];
}

/** `height`: how many lines the terminal has; absent: no limit. `at`: when the figures were read. */
export function overview(rows: readonly Row[], at: string, columns?: number, height = Number.POSITIVE_INFINITY): string {
  const lines = linesOf(rows);
  // A sentence that wraps would scroll the terminal, so the one that is redrawn has none.
  const causes = Number.isFinite(height) ? [] : [...new Set(lines.flatMap(({ row }) => row.Diagnosis || []))].slice(0, CAUSES_MAX);
  const shown = lines.slice(0, Math.max(1, height - OTHER_LINES - 1));
  const text = table(
    HEADER,
    shown.map((line) => cells(line, Date.parse(at))),
    columns,
    NUMBERS,
  );
  const others = lines.length - shown.length;
  if (others > 0) return `${text}and ${others} more with less traffic\n`;
  return causes.length === 0 ? text : `${text}\n${causes.map(printableInLine).join("\n")}\n`;
}
