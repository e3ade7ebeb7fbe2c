// Frames that a fault delays, until they are due. It does for a portable daemon what native/src/poller/delayed.rs does on Linux.

export interface DelayedFrames {
  readonly dueMs: number;
  readonly sender: number;
  readonly port: number;
  readonly bytes: Buffer;
  readonly segment: number;
}

/** What an entry costs in addition to its bytes. */
const ENTRY_BYTES = 256;

export class Delayed {
  limitBytes = 0;
  /** Sorted by when they are due, and then by their arrival. */
  #waiting: DelayedFrames[] = [];
  #bytes = 0;

  /** Infinite: nothing waits. */
  get nextDueMs(): number {
    return this.#waiting[0]?.dueMs ?? Number.POSITIVE_INFINITY;
  }

  /** Reports false if there is no room. */
  hold(frames: DelayedFrames): boolean {
    if (this.#bytes + frames.bytes.length + ENTRY_BYTES > this.limitBytes) return false;
    this.#bytes += frames.bytes.length + ENTRY_BYTES;
    // Most frames have the same delay, and belong at the end.
    const before = this.#waiting.findLastIndex(({ dueMs }) => dueMs <= frames.dueMs);
    this.#waiting.splice(before + 1, 0, frames);
    return true;
  }

  /** Removes and returns the frames that are due. */
  takeDue(nowMs: number): DelayedFrames[] {
    if (this.nextDueMs > nowMs) return [];
    const later = this.#waiting.findIndex(({ dueMs }) => dueMs > nowMs);
    return this.#taken(this.#waiting.splice(0, later < 0 ? this.#waiting.length : later));
  }

  /** Removes and returns the frames that match, in their order. */
  take(matches: (frames: DelayedFrames) => boolean): DelayedFrames[] {
    const taken = this.#waiting.filter(matches);
    this.#waiting = this.#waiting.filter((frames) => !matches(frames));
    return this.#taken(taken);
  }

  #taken(taken: DelayedFrames[]): DelayedFrames[] {
    for (const { bytes } of taken) this.#bytes -= bytes.length + ENTRY_BYTES;
    return taken;
  }
}
