// The log's lines in systemd's journal. The prefixes are those of sd-daemon(3).
// @needs linux
import { execFileSync } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { expect, it } from "vitest";
import { createLogger, isJournalStream, type LogFormat, type Logger } from "../../../src/base/log.ts";

function linesOf(write: (log: Logger) => void, format?: LogFormat): string[] {
  let all = "";
  write(createLogger({ level: "trace", format, isJournal: true, to: { write: (line) => (all += line) } }));
  return all.trimEnd().split("\n");
}

it.each([
  ["debug", "<7>DEBUG"],
  ["info", "<6>INFO "],
  ["warn", "<4>WARN "],
  ["error", "<3>ERROR"],
  ["fatal", "<2>FATAL"],
] as const)("starts a line of level %s with %s", (level, start) => {
  expect(linesOf((log) => log[level]({ name: "web" }, "hello"))).toEqual([`${start} hello name=web`]);
});

it("gives the priority to each line of a stack trace or a message", () => {
  const lines = linesOf((log) => log.error({ err: new Error("broken") }, "first\n<0>second"));
  expect(lines.length).toBeGreaterThan(2);
  expect(lines.filter((line) => !line.startsWith("<3>"))).toEqual([]);
});

it("keeps a format that was set", () => {
  expect(linesOf((log) => log.warn("hello"), "json")).toEqual([expect.stringMatching(/^<4>\{"level":"warn","time":\d+,"msg":"hello"\}$/)]);
  expect(linesOf((log) => log.warn("hello"), "text")).toEqual([expect.stringMatching(/^<4>\d\d:\d\d:\d\d\.\d{3} WARN {2}hello$/)]);
});

it("only trusts JOURNAL_STREAM if it names the descriptor", () => {
  const idOf = (path: string): string => execFileSync("stat", ["--printf=%d:%i", path], { encoding: "utf8" });
  const fd = openSync("/dev/null", "w");
  const found = [idOf("/dev/null"), idOf("/"), undefined].map((JOURNAL_STREAM) => isJournalStream({ JOURNAL_STREAM }, fd));
  closeSync(fd);
  expect(found).toEqual([true, false, false]);
});
