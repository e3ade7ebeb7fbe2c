// Reads users' files up to a limit. The size in a file's metadata isn't enough for that: pipes and devices have none, and may never end.
import { readSync } from "node:fs";
import { openFile } from "./open-file.ts";

export const MIB = 1024 * 1024;
const PART_BYTES = 64 * 1024;

/** Null: the file has more than `bytesMax`. Throws if it can't be read. */
export function readUpTo(path: string, bytesMax: number): Buffer | null {
  using file = openFile(path, "r");
  const part = Buffer.allocUnsafe(PART_BYTES);
  const parts: Buffer[] = [];
  for (let bytes = 0; bytes <= bytesMax;) {
    const count = readSync(file.fd, part);
    if (count === 0) return Buffer.concat(parts);
    parts.push(Buffer.from(part.subarray(0, count)));
    bytes += count;
  }
  return null;
}

/** Null: the stream has more than `bytesMax`, and was closed. */
export async function consumeUpTo(stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, bytesMax: number): Promise<Buffer | null> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const part of stream) {
    bytes += part.length;
    if (bytes > bytesMax) return null;
    parts.push(part);
  }
  return Buffer.concat(parts);
}
