// Frees the buffers of a stream at once. V8 otherwise starts a full collection after each 64 MB of them, which at 1 Gbit/s takes a third of
// the main thread, and delays packets and the control plane by tens of milliseconds.
import { freeBuffer } from "../../base/large-buffers.ts";

/** Smaller ones aren't worth the call, and may be part of Node's pool. */
const LEAST_BYTES = 8192;

/** Nobody may use them afterwards. Views that share their buffer with others are left to V8. */
export function freeBuffers(views: readonly Uint8Array[]): void {
  for (const view of views) if (view.length > LEAST_BYTES) freeBuffer(view);
}
