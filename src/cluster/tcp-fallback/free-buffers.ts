// Frees the buffers of a stream at once. V8 otherwise starts a full collection after each 64 MB of them, which at 1 Gbit/s takes a third of
// the main thread, and delays packets and the control plane by tens of milliseconds.
import { MessageChannel, type MessagePort } from "node:worker_threads";

/** Smaller ones aren't worth the call, and may be part of Node's pool. */
const LEAST_BYTES = 8192;

let sink: MessagePort | undefined;

/** Nobody may use them afterwards. Views that share their buffer with others are left to V8, as Node 24's reads are. */
export function freeBuffers(views: readonly Uint8Array[]): void {
  const buffers = views.flatMap(({ buffer, length }) =>
    length > LEAST_BYTES && length === buffer.byteLength ? [buffer as ArrayBuffer] : [],
  );
  if (buffers.length === 0 || process.versions.bun !== undefined || process.versions.deno !== undefined) return;
  if (sink === undefined) {
    // A closed port takes what is transferred, and drops it. Node 20 lacks ArrayBuffer's `transfer`.
    sink = new MessageChannel().port1;
    sink.close();
  }
  sink.postMessage(null, buffers);
}
