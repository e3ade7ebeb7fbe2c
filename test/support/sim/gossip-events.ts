// Events of a simulation in the order of their time; those of one moment in the order in which they were added. A binary heap.

export interface Timed {
  readonly atMs: number;
  readonly event: () => void;
}

interface Entry extends Timed {
  readonly order: number;
}

const isBefore = (a: Entry, b: Entry): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

export class EventQueue {
  readonly #heap: Entry[] = [];
  #order = 0;

  add(atMs: number, event: () => void): void {
    const heap = this.#heap;
    const entry = { atMs, event, order: this.#order++ };
    let index = heap.length;
    while (index > 0) {
      const above = (index - 1) >> 1;
      if (!isBefore(entry, heap[above]!)) break;
      heap[index] = heap[above]!;
      index = above;
    }
    heap[index] = entry;
  }

  /** Removes and returns the first event if it is due at or before `endMs`. */
  takeBefore(endMs: number): Timed | undefined {
    const heap = this.#heap;
    const first = heap[0];
    if (first === undefined || first.atMs > endMs) return undefined;
    const last = heap.pop()!;
    if (heap.length === 0) return first;
    let index = 0;
    for (;;) {
      let below = 2 * index + 1;
      if (below >= heap.length) break;
      if (below + 1 < heap.length && isBefore(heap[below + 1]!, heap[below]!)) below++;
      if (!isBefore(heap[below]!, last)) break;
      heap[index] = heap[below]!;
      index = below;
    }
    heap[index] = last;
    return first;
  }
}
