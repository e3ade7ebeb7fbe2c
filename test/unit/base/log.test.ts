// The daemon's log if stderr can't be written. Each case is a process whose stderr is what a daemon may get.
// @needs addon util-linux
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { afterAll, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { native } from "../../../src/ports/native.ts";

const LINES = 20_000;
/** A daemon may be delayed for a moment when its log is blocked, but not for each line, which would take 20 s. */
const MOST_MS = 10_000;

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
afterAll(() => rmSync(folder, { recursive: true }));

/** Logs as a daemon does. `body` has `log`, `say`, which prints to stdout, and `drain`, which waits for the thread that writes. */
function logging(body: string, stderr: "pipe" | number, by: readonly string[] = []): ChildProcess {
  const module = (path: string): string => JSON.stringify(pathToFileURL(`${ROOT}/src/${path}`));
  const program = `
    import { writeSync } from "node:fs";
    import { createLogger } from ${module("base/log.ts")};
    import { stderrSink } from ${module("daemon/stderr.ts")};
    import { native } from ${module("ports/native.ts")};
    const log = createLogger({ level: "info", format: "json", to: stderrSink() });
    const say = (value) => writeSync(1, value + "\\n");
    const drain = () => native().flushLog(20_000);
    ${body}`;
  const [command, ...argv] = [...by, process.execPath, "--input-type=module", "-e", program];
  return spawn(command!, argv, { stdio: ["pipe", "pipe", stderr] });
}

const ended = (child: ChildProcess): Promise<number | null> => new Promise((done) => child.once("close", done));

/** Returns the lines of JSON, and how many were reported as lost. */
function account(log: string): { seen: number; lost: number; reasons: string[] } {
  const records = log
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as { msg: string; lines: number; reason: string });
  const reports = records.filter(({ msg }) => msg === "log lines were lost");
  return {
    seen: records.length - reports.length,
    lost: reports.reduce((sum, { lines }) => sum + lines, 0),
    reasons: [...new Set(reports.map(({ reason }) => reason))],
  };
}

it("goes on while nobody reads a pipe, and says what was lost when somebody does", async () => {
  const child = logging(
    `const began = Date.now();
    for (let n = 0; n < ${LINES}; n++) log.info({ n, filler: "x".repeat(80) }, "event");
    say(Date.now() - began);
    for await (const _ of process.stdin) break;
    drain();
    log.info("again");
    drain();
    process.exit(0);`,
    "pipe",
  );
  const took = await new Promise<string>((done) => child.stdout!.once("data", (data) => done(String(data))));
  expect(Number(took)).toBeLessThan(MOST_MS);
  const log = text(child.stderr!);
  child.stdin!.end("\n");
  expect(await ended(child)).toBe(0);
  const { seen, lost, reasons } = account(await log);
  expect(reasons).toEqual(["the reader was too slow"]);
  expect(seen + lost).toBe(LINES + 1);
  expect(await log).toMatch(/"again"}\n$/);
});

it.each([
  ["a terminal that is gone", () => openTerminalAndHangUp()],
  ["a full disk", () => openSync("/dev/full", "w")],
])("goes on at %s", async (_, open) => {
  const stderr = open();
  const child = logging(`for (let n = 0; n < 1000; n++) log.info("event"); say("alive"); log.fatal("the end");`, stderr);
  closeSync(stderr);
  const said = text(child.stdout!);
  expect(await ended(child)).toBe(0);
  expect(await said).toBe("alive\n");
});

function openTerminalAndHangUp(): number {
  const { master, slave } = native().openTerminal();
  closeSync(master);
  return slave;
}

it("goes on when the reader of its pipe has ended", async () => {
  const child = logging(
    `for await (const _ of process.stdin) break; for (let n = 0; n < 1000; n++) log.info("event"); say("alive");`,
    "pipe",
  );
  const said = text(child.stdout!);
  child.stderr!.destroy();
  child.stdin!.end("\n");
  expect(await ended(child)).toBe(0);
  expect(await said).toBe("alive\n");
});

it("goes on and ends at a terminal that shows nothing any more", async () => {
  const { master, slave } = native().openTerminal();
  const child = logging(`for (let n = 0; n < ${LINES}; n++) log.info("event"); say("alive"); process.exit(0);`, slave);
  const said = text(child.stdout!);
  expect(await ended(child)).toBe(0);
  expect(await said).toBe("alive\n");
  for (const fd of [master, slave]) closeSync(fd);
});

it("has its last line out before a crash", async () => {
  const child = logging(`log.info("the last line"); process.abort();`, "pipe");
  const log = text(child.stderr!);
  await ended(child);
  expect((await log).split("\n")[0]).toContain('"the last line"');
});

it("begins a new line behind one that was cut short, and says what is missing", async () => {
  const path = join(folder, "log");
  const file = openSync(path, "w");
  const child = logging(
    `for (let n = 0; n < 100; n++) log.info("event");
    drain();
    say("full");
    for await (const _ of process.stdin) break;
    log.info("again");
    drain();`,
    file,
    ["prlimit", "--fsize=1000:unlimited"],
  );
  closeSync(file);
  await new Promise((done) => child.stdout!.once("data", done));
  execFileSync("prlimit", ["--pid", String(child.pid), "--fsize=unlimited"]);
  child.stdin!.end("\n");
  expect(await ended(child)).toBe(0);
  const lines = readFileSync(path, "utf8").trimEnd().split("\n");
  const torn = lines.findIndex((line) => !line.endsWith("}"));
  expect(lines.length).toBe(torn + 3);
  expect(account(lines.toSpliced(torn, 1).join("\n"))).toEqual({ seen: torn + 1, lost: 100 - torn, reasons: ["EFBIG: File too large"] });
});
