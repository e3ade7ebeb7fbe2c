// The daemon's log on stderr; stdout is for results. Each event is one line, either JSON for programs or text for people:
//
//   12:00:00.000 INFO  network created name=web driver=overlay vni=4096
//
// In systemd's journal, each line starts with its syslog priority, such as "<4>", which journald removes (sd-daemon(3)).
//
// pino creates both formats. Lines that can't be written are counted, and reported once writing works again.
import { fstatSync } from "node:fs";
import { isatty } from "node:tty";
import { type Logger, pino } from "pino";
import { printable } from "./text-output.ts";

export type { Logger } from "pino";

const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];
export type LogFormat = "json" | "text";

/** Receives the lines of the log. */
export interface LogSink {
  /** If the line is lost, it counts as `standsFor` lost lines. */
  write(line: string, standsFor: number): unknown;
  /** How many lines were lost since the last call, and why; null if none. */
  takeLost?(): { readonly lines: number; readonly reason: string } | null;
  /** Waits briefly until all lines are written, because the process is about to end. */
  flush?(): void;
}

export interface LogOptions {
  readonly level: LogLevel;
  /** Default: text if stderr is a terminal or the journal, otherwise JSON. */
  readonly format?: LogFormat | undefined;
  /** Whether the lines go to systemd's journal. */
  readonly isJournal?: boolean;
  readonly to: LogSink;
}

const STDERR = 2;
const HIDDEN = new Set(["level", "time", "msg"]);
/** RFC 5424, section 6.2.1. */
const PRIORITIES: Readonly<Record<string, number>> = { trace: 7, debug: 7, info: 6, warn: 4, error: 3, fatal: 2 };

/** Reports whether the descriptor leads to the journal. Children inherit the variable, even if their output goes elsewhere. */
export function isJournalStream(env: Readonly<Record<string, string | undefined>>, fd = STDERR): boolean {
  if (env.JOURNAL_STREAM === undefined) return false;
  const { dev, ino } = fstatSync(fd, { bigint: true });
  return env.JOURNAL_STREAM === `${dev}:${ino}`;
}

/** journald makes an entry of each line, so the lines of a stack trace all need the priority. pino puts the level first in `json`. */
function withPriority(json: string, lines: string): string {
  const [, level = ""] = /^\{"level":"(\w+)"/.exec(json) ?? [];
  return lines.replace(/[^\n]+/g, (line) => `<${PRIORITIES[level] ?? PRIORITIES.info}>${line}`);
}

function shown(value: unknown): string {
  const text = typeof value === "string" ? value : (JSON.stringify(value) ?? String(value));
  return typeof value === "string" && (text === "" || /[\s"=]/.test(text)) ? JSON.stringify(text) : text;
}

/** Converts one of pino's JSON lines to text for people. Other lines are returned unchanged. */
export function textLine(json: string, hasTime = true): string {
  let record: Record<string, unknown>;
  try {
    record = JSON.parse(json) as Record<string, unknown>;
  } catch {
    return json;
  }
  const { err, ...fields } = record;
  const time = new Date(Number(record.time)).toISOString().slice(11, 23);
  const parts = [...(hasTime ? [time] : []), String(record.level).toUpperCase().padEnd(5), String(record.msg ?? "")];
  for (const [name, value] of Object.entries(fields)) if (!HIDDEN.has(name)) parts.push(`${name}=${shown(value)}`);
  let stack = "";
  if (typeof err === "object" && err !== null) {
    const error = err as { message?: string; stack?: string };
    if (record.msg !== error.message) parts.push(`err=${shown(error.message ?? "")}`);
    if (error.stack) stack = `${error.stack.replace(/^/gm, "    ")}\n`;
  }
  return printable(`${parts.join(" ")}\n${stack}`);
}

export function createLogger({ level, format, isJournal = false, to }: LogOptions): Logger {
  const isText = format === undefined ? isJournal || isatty(STDERR) : format === "text";
  // The journal has its own timestamps.
  const hasTime = format !== undefined || !isJournal;
  const write = (json: string, standsFor: number): void => {
    const lines = isText ? textLine(json, hasTime) : json;
    to.write(isJournal ? withPriority(json, lines) : lines, standsFor);
  };
  const stream = {
    write(line: string): void {
      const lost = to.takeLost?.() ?? null;
      if (lost !== null) {
        const report = { level: "warn", time: Date.now(), ...lost, msg: "log lines were lost" };
        write(`${JSON.stringify(report)}\n`, lost.lines);
      }
      write(line, 1);
    },
    /** pino calls this after a fatal line. */
    flushSync: () => to.flush?.(),
  };
  return pino({ level, base: null, formatters: { level: (label) => ({ level: label }) } }, stream);
}
