// The history on disk: one compressed file that only root can read, with a line of JSON for each row. It isn't in the store, because it may
// be lost, and must not delay commits. A new file replaces the old one, so a crash leaves one of them. Node's threads compress and write.
import { readFile, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { createGzip, gunzip } from "node:zlib";
import { z } from "zod";
import { cannotWriteState } from "../base/errors.ts";
import { draftOf, replaceFile } from "../base/replace-file.ts";
import { migrateHistoryHead, migrateHistoryRow } from "../store/migrations/history-file.ts";
import { type Contents, RESULTS } from "./types.ts";

/** More than the limits allow, with the longest names. */
const TEXT_MAX_BYTES = 128 * 2 ** 20;
/** The main thread does other work after this many. */
const CHUNK_ROWS = 500;

/** Date's range. */
const time = z.number().min(0).max(8.64e15);
const count = z.number().min(0).max(1e19);
const head = z.object({
  format: z.literal(1),
  fromMs: time,
  sandboxesFromMs: time,
  untilMs: time,
  greeted: z.string(),
  gaps: z.array(z.object({ fromMs: time, untilMs: time })),
  services: z.array(
    z.object({
      name: z.string(),
      firstMs: time,
      lastMs: time,
      postedMs: time,
      isStartRecorded: z.boolean(),
      otherLookupMs: time.optional(),
    }),
  ),
});
const row = z.object({
  service: z.string(),
  direction: z.enum(["out", "in"]),
  peer: z.object({ kind: z.enum(["service", "name", "address", "host", "internet", "others"]), name: z.string(), isPublic: z.boolean() }),
  protocol: z.string(),
  port: z.number(),
  isTunnelled: z.literal(true).optional(),
  ...{ connections: count, sentBytes: count, receivedBytes: count, closed: count, unanswered: count, refused: count },
  ...{ firstMs: time, lastMs: time, workedMs: time, refusedMs: time, noticedMs: time },
  result: z.enum(RESULTS),
  notice: z.object({ result: z.enum(RESULTS), isAudited: z.literal(true).optional() }).optional(),
  sharedAddress: z.string().optional(),
  hostAddress: z.string().optional(),
  calledAddresses: z.array(z.string()).optional(),
  askedNames: z.array(z.string()).optional(),
  isDirect: z.literal(true).optional(),
  isAudited: z.literal(true).optional(),
});

export const historyPath = (stateDir: string): string => join(stateDir, "history.gz");
const damagedPath = (path: string): string => `${path}.damaged`;

/** Returns undefined if there is no file. A damaged one is set aside, and `warn` is told. Never rejects. */
export async function readHistory(path: string, warn: (message: string) => void): Promise<Contents | undefined> {
  try {
    const text = await promisify(gunzip)(await readFile(path), { maxOutputLength: TEXT_MAX_BYTES });
    const [first = "", ...lines] = text.toString().trimEnd().split("\n");
    const { format: _, ...rest } = head.parse(migrateHistoryHead(JSON.parse(first)));
    return { ...rest, rows: lines.map((line) => row.parse(migrateHistoryRow(JSON.parse(line)))) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    // The parsers' messages quote the contents.
    const reason = error instanceof z.ZodError || error instanceof SyntaxError ? "it has another format" : (error as Error).message;
    warn(`cannot read the history ${path}: ${reason}. A new one begins, and the file is renamed to ${damagedPath(path)}`);
    await rename(path, damagedPath(path)).catch(() => {});
    return undefined;
  }
}

function* chunksOf({ rows, ...rest }: Contents): Generator<string> {
  yield `${JSON.stringify({ format: 1, ...rest })}\n`;
  for (let at = 0; at < rows.length; at += CHUNK_ROWS) {
    const lines = rows.slice(at, at + CHUNK_ROWS).map((one) => `${JSON.stringify(one)}\n`);
    yield lines.join("");
  }
}

/** Returns the size of the file in bytes. Throws a WeftError, and then leaves the old file. */
export async function writeHistory(path: string, contents: Contents): Promise<number> {
  try {
    const bytes = await pipeline(chunksOf(contents), createGzip(), buffer);
    await replaceFile(path, bytes, { mode: 0o600, flush: true });
    return bytes.length;
  } catch (error) {
    throw cannotWriteState(path, error);
  }
}

export async function deleteHistory(path: string): Promise<void> {
  for (const one of [path, draftOf(path), damagedPath(path)]) await rm(one, { force: true, recursive: true });
}
