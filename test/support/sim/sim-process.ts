// A process of a simulation and its state directory. A crash loses what isn't committed: the directory goes to the next process as it is at
// that moment, and the promises of the dead one never settle.
import type { CommitResult, Transaction } from "../../../src/store/store.ts";
import { MemoryStore } from "../fakes/memory-store.ts";
import type { Random } from "../random.ts";
import type { SimTime } from "./sim-time.ts";

const never = <T>(): Promise<T> => new Promise<T>(() => {});

export class SimProcess {
  isAlive = true;
  /** After this many more commits and calls, the process crashes in the middle of the next. */
  lastsFor = Number.POSITIVE_INFINITY;
  readonly #died: () => void;

  constructor(died: () => void) {
    this.#died = died;
  }

  kill(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.#died();
  }

  /** Call this wherever something happens outside the process. */
  survives(): boolean {
    if (this.isAlive && this.lastsFor-- <= 0) this.kill();
    return this.isAlive;
  }
}

/** A directory opened by a process. */
export class SimStore extends MemoryStore {
  readonly #process: SimProcess;
  readonly #time: SimTime;
  readonly #random: Random;
  #lastMs = 0;
  isFull: () => boolean = () => false;
  /** The share of commits that take up to two seconds. */
  stalls = 0.01;
  /** When the last of those ended, or will end. */
  stalledUntilMs = -1;

  constructor(process: SimProcess, time: SimTime, random: Random, directory: MemoryStore | null) {
    super(directory);
    this.#process = process;
    this.#time = time;
    this.#random = random;
  }

  override async commit(transaction: Transaction): Promise<CommitResult> {
    const latencyMs = this.#random.chance(this.stalls) ? this.#random.below(2000) : this.#random.below(4);
    // One commit at a time, as on a disk.
    this.#lastMs = Math.max(this.#lastMs, this.#time.nowMs + latencyMs);
    if (latencyMs >= 4) this.stalledUntilMs = this.#lastMs;
    await this.#time.sleep(this.#lastMs - this.#time.nowMs);
    if (!this.#process.survives()) return await never();
    if ((transaction.puts?.length ?? 0) > 0 && this.isFull()) throw new Error("no space left on device");
    const result = await super.commit(transaction);
    return this.#process.survives() ? result : await never();
  }
}
