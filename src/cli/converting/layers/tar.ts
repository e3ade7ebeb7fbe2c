// Splits Docker's tar archives into entries, and leaves their bytes as they are. Libraries decode and encode each header, which damages
// names that aren't UTF-8 and the binary attribute for file capabilities. Docker writes ustar headers, with a pax header where needed.
import { posix } from "node:path";
import { unavailable } from "../../../base/errors.ts";

const BLOCK_BYTES = 512;
const TYPES = { hardLink: "1", folder: "5", pax: "x" } as const;

/** The offset and the length of each field of a ustar header. */
const FIELDS = {
  name: [0, 100],
  size: [124, 12],
  checksum: [148, 8],
  type: [156, 1],
  linkName: [157, 100],
  magic: [257, 8],
  prefix: [345, 155],
} as const;

export const END_OF_ARCHIVE: Buffer = Buffer.alloc(2 * BLOCK_BYTES);

export interface Entry {
  /** Absolute, and without a slash at its end. */
  readonly path: string;
  readonly isFolder: boolean;
  /** The path of an earlier entry. Null: this is no hard link. */
  readonly linkedTo: string | null;
  readonly contentBytes: number;
  /** Its headers and its padded content. They can be read once, and only before the next entry. */
  readonly blocks: AsyncIterable<Buffer>;
}

const padded = (bytes: number): number => Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;

function field(header: Buffer, name: keyof typeof FIELDS): string {
  const [offset, length] = FIELDS[name];
  return header.toString("utf8", offset, offset + length).split("\0")[0]!;
}

const sizeIn = (header: Buffer): number => Number.parseInt(field(header, "size"), 8);

/** A record is "LENGTH KEY=VALUE\n", and its length counts all of that. */
function paxRecords(content: Buffer): Map<string, string> {
  const records = new Map<string, string>();
  for (let start = 0; start < content.length;) {
    const space = content.indexOf(" ", start);
    const equals = content.indexOf("=", space);
    const end = start + Number(content.toString("utf8", start, space));
    if (!(end > equals && equals > start)) throw unavailable("the archive has an invalid pax header");
    records.set(content.toString("utf8", space + 1, equals), content.toString("utf8", equals + 1, end - 1));
    start = end;
  }
  return records;
}

/** Reads a stream in pieces of any length. */
class Reader {
  readonly #chunks: AsyncIterator<Buffer>;
  #rest: Buffer = Buffer.alloc(0);
  /** How many bytes have been read. */
  position = 0;

  constructor(chunks: AsyncIterator<Buffer>) {
    this.#chunks = chunks;
  }

  async *until(end: number): AsyncGenerator<Buffer> {
    while (this.position < end) {
      if (this.#rest.length === 0) {
        const { done, value } = await this.#chunks.next();
        if (done) throw unavailable("the archive ends too early");
        this.#rest = value;
      }
      const piece = this.#rest.subarray(0, end - this.position);
      this.#rest = this.#rest.subarray(piece.length);
      this.position += piece.length;
      yield piece;
    }
  }

  async read(bytes: number): Promise<Buffer> {
    return Buffer.concat(await Array.fromAsync(this.until(this.position + bytes)));
  }
}

async function* joined(headers: Buffer, content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield headers;
  yield* content;
}

/** Throws if the archive is cut short. Closes the stream at the end, also if the caller stops early. */
export async function* entriesOf(archive: AsyncIterable<Buffer>): AsyncGenerator<Entry> {
  const chunks = archive[Symbol.asyncIterator]();
  const reader = new Reader(chunks);
  try {
    for (;;) {
      const first = await reader.read(BLOCK_BYTES);
      if (first.every((byte) => byte === 0)) return;
      const paxBytes = field(first, "type") === TYPES.pax ? sizeIn(first) : 0;
      const headers = paxBytes === 0 ? first : Buffer.concat([first, await reader.read(padded(paxBytes) + BLOCK_BYTES)]);
      const records = paxRecords(headers.subarray(BLOCK_BYTES, BLOCK_BYTES + paxBytes));
      const header = headers.subarray(-BLOCK_BYTES);
      const type = field(header, "type");
      const contentBytes = Number(records.get("size") ?? sizeIn(header));
      const end = reader.position + padded(contentBytes);
      yield {
        path: posix.resolve("/", records.get("path") ?? posix.join(field(header, "prefix"), field(header, "name"))),
        isFolder: type === TYPES.folder,
        linkedTo: type === TYPES.hardLink ? posix.resolve("/", records.get("linkpath") ?? field(header, "linkName")) : null,
        contentBytes,
        blocks: joined(headers, reader.until(end)),
      };
      for await (const _unread of reader.until(end));
    }
  } finally {
    await chunks.return?.();
  }
}

function headerOf(type: string, contentBytes: number): Buffer {
  const header = Buffer.alloc(BLOCK_BYTES);
  const write = (name: keyof typeof FIELDS, text: string): number => header.write(text, FIELDS[name][0]);
  write("size", contentBytes.toString(8).padStart(11, "0"));
  write("type", type);
  write("magic", "ustar\u000000");
  // The checksum counts its own field as spaces.
  write("checksum", " ".repeat(8));
  const sum = header.reduce((total, byte) => total + byte, 0);
  write("checksum", `${sum.toString(8).padStart(6, "0")}\0`);
  return header;
}

function paxRecord(key: string, value: string): string {
  const text = ` ${key}=${value}\n`;
  const bytes = Buffer.byteLength(text);
  // The length's own digits may give it one more digit.
  return `${bytes + String(bytes + String(bytes).length).length}${text}`;
}

/** Returns an archive with one hard link. Both paths are absolute. */
export function hardLinkArchive(path: string, target: string): Buffer {
  const records = Buffer.from(paxRecord("path", `.${path}`) + paxRecord("linkpath", `.${target}`));
  const padding = Buffer.alloc(padded(records.length) - records.length);
  return Buffer.concat([headerOf(TYPES.pax, records.length), records, padding, headerOf(TYPES.hardLink, 0), END_OF_ARCHIVE]);
}
