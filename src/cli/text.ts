// Results as readable text: tables, lists of facts, numbers and times.
//
// A table's columns are as wide as their widest cell. If the terminal is too narrow, the widest columns are shortened, with an ellipsis in
// each truncated cell. Ids, names and numbers are never truncated, because half of them would be useless; lines are then longer. Output
// that doesn't go to a terminal isn't truncated either.

import { printableInLine } from "../base/text-output.ts";

const GAP = 2;
/** Columns aren't made narrower than this. */
const COLUMN_MIN = 8;

function fitted(widths: readonly number[], columns: number, whole: ReadonlySet<number>): number[] {
  const result = [...widths];
  const giving = result.map((_, at) => at).filter((at) => !whole.has(at));
  const total = (): number => result.reduce((sum, width) => sum + width, 0) + GAP * (result.length - 1);
  for (let excess = total() - columns; excess > 0; excess = total() - columns) {
    const most = Math.max(...giving.map((at) => result[at]!), 0);
    if (most <= COLUMN_MIN) break;
    const widest = giving.find((at) => result[at] === most)!;
    const second = Math.max(...giving.filter((at) => at !== widest).map((at) => result[at]!), COLUMN_MIN);
    const step = result[widest]! > second ? result[widest]! - second : 1;
    result[widest] = Math.max(COLUMN_MIN, result[widest]! - Math.min(excess, step));
  }
  return result;
}

const cut = (text: string, width: number): string => (text.length > width ? `${text.slice(0, width - 1)}…` : text);

/**
 * `columns`: the width of the terminal; undefined: no limit. `right`: the indexes of columns with numbers. `whole`: those of columns with
 * ids and names.
 */
export function table(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  columns?: number,
  right: readonly number[] = [],
  whole: readonly number[] = [],
): string {
  const all = [header, ...rows.map((row) => row.map(printableInLine))];
  // Not Math.max(...cells), because an FDB has more rows than a call can have arguments.
  const natural = header.map((_, at) => all.reduce((widest, row) => Math.max(widest, (row[at] ?? "").length), 0));
  const widths = columns === undefined ? natural : fitted(natural, columns, new Set([...right, ...whole]));
  const line = (row: readonly string[]): string =>
    widths
      .map((width, at) => {
        const text = cut(row[at] ?? "", width);
        return right.includes(at) ? text.padStart(width) : text.padEnd(width);
      })
      .join(" ".repeat(GAP))
      .trimEnd();
  return `${all.map(line).join("\n")}\n`;
}

/** Prints an object as lines with a name and a value. */
export function facts(lines: readonly (readonly [string, string])[]): string {
  const width = Math.max(...lines.map(([name]) => name.length));
  return lines
    .map(([name, value]) => `${name.padEnd(width)}  ${value}`.trimEnd())
    .join("\n")
    .concat("\n");
}

/** Converts a 64-bit number from the API. It remains text if a JavaScript number can't represent it exactly. */
export function figure(text: string | number): number | string {
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : String(text);
}

/** 1234567 -> "1.2M" */
export function amount(value: number | bigint, unit = ""): string {
  let rest = Number(value);
  for (const prefix of ["", "k", "M", "G", "T", "P"]) {
    if (Math.abs(rest) < 1000 || prefix === "P") {
      const digits = prefix === "" || Math.abs(rest) >= 100 ? Math.round(rest).toString() : rest.toFixed(1);
      return `${digits}${unit === "" ? prefix : ` ${prefix}${unit}`}`;
    }
    rest /= 1000;
  }
  return "";
}

/** 97200 -> "1d 3h", 306 -> "5m 6s". Intl.DurationFormat neither chooses the units nor prints "0s", and takes 30 ms to load. */
export function span(seconds: number): string {
  const units: [string, number][] = [
    ["d", 86400],
    ["h", 3600],
    ["m", 60],
    ["s", 1],
  ];
  const at = units.findIndex(([, length]) => seconds >= length);
  if (at < 0) return "0s";
  let rest = Math.floor(seconds);
  const parts = units.slice(at, at + 2).map(([name, length]) => {
    const count = Math.floor(rest / length);
    rest -= count * length;
    return count === 0 ? "" : `${count}${name}`;
  });
  return parts.filter((part) => part !== "").join(" ");
}

const UNITS: readonly (readonly [seconds: number, below: number, plural: string, one: string])[] = [
  [1, 60, "seconds", "1 second"],
  [60, 60 * 60, "minutes", "About a minute"],
  [3600, 48 * 3600, "hours", "About an hour"],
  [86_400, 14 * 86_400, "days", ""],
  [7 * 86_400, 60 * 86_400, "weeks", ""],
  [30 * 86_400, 2 * 365 * 86_400, "months", ""],
  [365 * 86_400, Number.POSITIVE_INFINITY, "years", ""],
];

/** 90 -> "About a minute". The words are Docker's. */
export function roughly(seconds: number): string {
  if (seconds < 1) return "Less than a second";
  const [length, , plural, one] = UNITS.find(([, below]) => seconds < below)!;
  const count = Math.floor(seconds / length);
  return count === 1 ? one : `${count} ${plural}`;
}

/** RFC 3339 -> "5 minutes ago". */
export const ago = (time: string, nowMs: number): string => `${roughly((nowMs - Date.parse(time)) / 1000)} ago`;
