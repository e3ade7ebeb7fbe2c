// Reuses the buffers of large frames. V8 collects all garbage after some dozen megabytes of new buffers, which a busy connection would
// allocate several times a second. That takes the longer, the larger the app's heap is.
//
// A buffer has one owner at a time, and only the last may give it back. One that nobody gives back is ordinary garbage.

/** The longest frame, and its headers. */
const CAPACITY_BYTES = 66 * 1024;
/** Queues count a buffer's length, so it shouldn't be much less than its capacity. */
const LEAST_BYTES = 16 * 1024;
/** A connection's window fills half of these. */
const MOST_KEPT = 32;

const free: ArrayBufferLike[] = [];
/** Entries stay, because deleting them would make V8 rebuild the table in its old generation (young-copy.ts). */
const isLent = new WeakMap<ArrayBufferLike, boolean>();

/** Returns a buffer with undefined contents. */
export function takeBuffer(length: number): Buffer {
  if (length < LEAST_BYTES || length > CAPACITY_BYTES) return Buffer.allocUnsafe(length);
  const memory = free.pop() ?? Buffer.allocUnsafeSlow(CAPACITY_BYTES).buffer;
  isLent.set(memory, true);
  return Buffer.from(memory, 0, length);
}

/** Gives back the whole buffer of which these bytes are a part. Bytes that aren't from `takeBuffer` are ignored. */
export function giveBack({ buffer }: Uint8Array): void {
  if (!isLent.get(buffer)) return;
  isLent.set(buffer, false);
  if (free.length < MOST_KEPT) free.push(buffer);
}

const IS_NODE = process.versions.bun === undefined && process.versions.deno === undefined;

/** Frees a buffer that Node has allocated, so that it doesn't count towards the next collection. One with other views is left to V8. */
export function freeBuffer({ buffer, length }: Uint8Array): void {
  if (IS_NODE && length === buffer.byteLength) (buffer as ArrayBuffer).transfer(0);
}
