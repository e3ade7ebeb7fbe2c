import { SerialQueue } from "./serial-queue.ts";

/** Runs a function on request, but never twice at the same time. All requests that arrive before a round starts share it. */
export class Rounds {
  readonly #queue = new SerialQueue();
  readonly #work: () => Promise<void>;
  #waiting: Promise<void> | null = null;
  #isEnded = false;

  constructor(work: () => Promise<void>) {
    this.#work = work;
  }

  /** Resolves after a round that started after this call. */
  next(): Promise<void> {
    this.#waiting ??= this.#queue.run(async () => {
      this.#waiting = null;
      if (!this.#isEnded) await this.#work();
    });
    return this.#waiting;
  }

  /** Runs `work` while no round is in progress. It mustn't wait for one. */
  between<T>(work: () => Promise<T>): Promise<T> {
    return this.#queue.run(work);
  }

  /** Resolves when no round is in progress. No further one starts. */
  async end(): Promise<void> {
    this.#isEnded = true;
    await this.next();
  }
}
