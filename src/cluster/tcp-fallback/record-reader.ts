// Finds the records and acknowledgements in the chunks that a stream delivers (src/net/stream-records.ts has the format).
import { ACKNOWLEDGEMENT_BYTES, RECORD_HEADER_BYTES } from "../../net/stream-records.ts";
import { freeBuffers } from "./free-buffers.ts";

export class RecordReader {
  /** The bytes of the whole records that `take` would return. */
  completeBytes = 0;
  /** Of records, without acknowledgements. The last ones may be of an incomplete record. */
  #pieces: Buffer[] = [];
  /** The chunks that the pieces are parts of, and some before them. */
  readonly #chunks: Buffer[] = [];
  #bytes = 0;
  /** What the last record still lacks. */
  #missing = 0;
  /** The start of a header or an acknowledgement that the last chunk has ended in. */
  #rest: Buffer | null = null;

  /** Takes ownership of the chunk. Returns how many bytes it acknowledges. */
  push(next: Buffer): number {
    const chunk = this.#rest === null ? next : Buffer.concat([this.#rest, next]);
    let acknowledged = 0;
    let at = 0;
    while (at < chunk.length) {
      if (this.#missing === 0) {
        const left = chunk.length - at;
        if (left < RECORD_HEADER_BYTES) break;
        const length = chunk.readUInt16BE(at);
        if (length === 0) {
          if (left < ACKNOWLEDGEMENT_BYTES) break;
          acknowledged += chunk.readUInt32BE(at + RECORD_HEADER_BYTES);
          at += ACKNOWLEDGEMENT_BYTES;
          continue;
        }
        this.#missing = RECORD_HEADER_BYTES + length;
      }
      const piece = chunk.subarray(at, at + this.#missing);
      this.#pieces.push(piece);
      this.#bytes += piece.length;
      this.#missing -= piece.length;
      at += piece.length;
      if (this.#missing === 0) this.completeBytes = this.#bytes;
    }
    if (this.#pieces.at(-1)?.buffer === chunk.buffer) this.#chunks.push(chunk);
    this.#rest = at < chunk.length ? Buffer.from(chunk.subarray(at)) : null;
    return acknowledged;
  }

  /** Returns the whole records in a buffer of their own. */
  take(): Uint8Array<ArrayBuffer> {
    const records = Buffer.allocUnsafeSlow(this.completeBytes);
    let taken = 0;
    for (let at = 0; at < records.length; taken++) at += this.#pieces[taken]!.copy(records, at);
    this.#pieces = this.#pieces.slice(taken);
    const firstNeeded = this.#chunks.findIndex(({ buffer }) => buffer === this.#pieces[0]?.buffer);
    freeBuffers(this.#chunks.splice(0, firstNeeded === -1 ? this.#chunks.length : firstNeeded));
    this.#bytes -= records.length;
    this.completeBytes = 0;
    return records;
  }
}
