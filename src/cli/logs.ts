// weft logs: shows the output of a program that `weft run -d` started. The log is a file of limited size on the daemon's host. When it is
// full, it is renamed to PATH.1, and a new one is started (native/src/programs/shim/log.rs).
import { existsSync, readFileSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { setTimeout as pause } from "node:timers/promises";
import type { Command } from "commander";
import { notFound } from "../base/errors.ts";
import { addCommand, integer } from "./command.ts";
import { requireDaemonsHost } from "./daemons-host.ts";
import type { CliRun, CliSession } from "./session.ts";

const NEWLINE = 10;
const CHUNK_BYTES = 64 * 1024;
/** How often --follow reads the log. Every 20th time, it also asks the daemon whether the program is still running. */
const READ_INTERVAL_MS = 100;
const TURNS_PER_QUESTION = 20;

interface LogFlags {
  readonly follow?: boolean;
  readonly tail?: number;
}

/** Returns the last lines. The very last may be incomplete. */
function lastLines(bytes: Buffer, lines: number): Buffer {
  if (lines === 0) return bytes.subarray(bytes.length);
  let at = bytes.length - 1;
  for (let left = lines; at > 0; at--) if (bytes[at - 1] === NEWLINE && --left === 0) break;
  return bytes.subarray(Math.max(at, 0));
}

async function logs(session: CliSession, reference: string, { follow = false, tail }: LogFlags): Promise<void> {
  const { sandbox } = await session.client.call("sandbox", "Inspect", { sandbox: reference });
  const { id, name, logPath, exitPath } = sandbox!;
  await requireDaemonsHost(session, "logs", logPath);
  // While the log is rotated, there is only its older half.
  const newer = await open(logPath).catch(() => null);
  const file = newer ?? (await open(`${logPath}.1`).catch(() => null));
  if (file === null) throw notFound(`sandbox ${name} has no log: only programs started with \`weft run -d\` have one`);
  const hasEnded = async (turn: number): Promise<boolean> => {
    if (existsSync(exitPath)) return true;
    if (turn % TURNS_PER_QUESTION !== 0) return false;
    const now = await session.client.call("sandbox", "Inspect", { sandbox: id }).catch(() => null);
    return now?.sandbox?.program?.state !== "running";
  };
  let current = file;
  try {
    const earlier = newer !== null && existsSync(`${logPath}.1`) ? readFileSync(`${logPath}.1`) : Buffer.alloc(0);
    const written = Buffer.concat([earlier, await rest(current)]);
    session.host.stdout.write(tail === undefined ? written : lastLines(written, tail));
    const stopped = session.host.interrupted();
    for (let turn = 1; follow && !stopped.aborted; turn++) {
      const over = await hasEnded(turn);
      session.host.stdout.write(await rest(current));
      const next = await replacement(current, logPath);
      if (next !== null) {
        session.host.stdout.write(await rest(current));
        await current.close();
        current = next;
        session.host.stdout.write(await rest(current));
      }
      if (over) return;
      await pause(READ_INTERVAL_MS, undefined, { signal: stopped }).catch(() => {});
    }
  } finally {
    await current.close();
  }
}

/** Reads from the current position to the end. */
async function rest(file: FileHandle): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for (;;) {
    const { bytesRead, buffer } = await file.read({ buffer: Buffer.allocUnsafe(CHUNK_BYTES) });
    if (bytesRead === 0) return Buffer.concat(chunks);
    chunks.push(buffer.subarray(0, bytesRead));
  }
}

/** Opens the file that has replaced this one at `path`; null: it wasn't replaced. */
async function replacement(file: FileHandle, path: string): Promise<FileHandle | null> {
  const other = await open(path).catch(() => null);
  if (other === null) return null;
  if ((await other.stat()).ino !== (await file.stat()).ino) return other;
  await other.close();
  return null;
}

export function register(program: Command, host: CliRun): void {
  addCommand<LogFlags>(program, host, {
    usage: "logs <sandbox>",
    summary: "Show the output of a program started with `run -d`",
    examples: ["weft logs api", "weft logs -f --tail 10 api"],
    remote: "there",
    needsRoot: "reads",
    run: (session, [reference], flags) => logs(session, reference!, flags),
  })
    .option("-f, --follow", "keep printing new output until the program exits")
    .option("-n, --tail <lines>", "number of lines to print from the end, or all (default: all)", (text) =>
      // In Docker, a negative number also means all.
      text === "all" || /^-\d+$/.test(text) ? undefined : integer("--tail", 0, 1e9)(text),
    );
}
