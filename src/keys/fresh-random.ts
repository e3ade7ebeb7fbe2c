// Random bytes for keys and SPIs. They are all that tells apart the keys of two reverts to one memory snapshot.
//
// Node's random generator is part of the snapshot, and repeats its output for minutes. The kernel reseeds its own at once if the hypervisor
// reports the revert. A clock that has jumped shows another time after each revert. The result is a hash of all these, so one difference
// is enough.
import { createHash } from "node:crypto";
import type { Clock } from "../base/clock.ts";

const RANDOM_BYTES = 32;

export interface RandomSources {
  readonly clock: Clock;
  readonly randomBytes: (count: number) => Uint8Array;
  /** Returns the kernel's random bytes, or none if it can't be read. */
  readonly kernelRandomBytes?: (count: number) => Uint8Array;
}

/** Returns 32 bytes. `rtcMs`: the last reading of the RTC. Null: there is none. */
export function freshRandom({ clock, randomBytes, kernelRandomBytes }: RandomSources, rtcMs: number | null): Buffer {
  const hash = createHash("sha256");
  for (const input of [randomBytes(RANDOM_BYTES), kernelRandomBytes?.(RANDOM_BYTES) ?? new Uint8Array()]) {
    hash.update(input);
    // Node doesn't erase the buffers that it frees, and these would give the keys again.
    input.fill(0);
  }
  hash.update(JSON.stringify([rtcMs, clock.nowIso(), clock.monotonicMs()]));
  return hash.digest();
}
