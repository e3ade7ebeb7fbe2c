// Limits how often the user's phone rings, without letting one notice hold back another for long.
import type { Row } from "./types.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** A token bucket: a burst of up to `hourly` messages, and then that many spread over each hour. */
export class MessageBudget {
  readonly #hourly: number;
  /** When all messages will be available again. */
  #fullAtMs = 0;

  constructor(hourly: number) {
    this.#hourly = hourly;
  }

  /** `spare`: how many messages must remain afterwards. */
  allows(nowMs: number, spare: number): boolean {
    return this.#debtMs(nowMs) <= ((this.#hourly - 1 - spare) * HOUR_MS) / this.#hourly;
  }

  spend(nowMs: number): void {
    this.#fullAtMs = nowMs + this.#debtMs(nowMs) + HOUR_MS / this.#hourly;
  }

  #debtMs(nowMs: number): number {
    const debtMs = this.#fullAtMs - nowMs;
    // More than an hour: the clock was set back.
    return debtMs > HOUR_MS ? 0 : Math.max(debtMs, 0);
  }
}

/** How long a service's next notice waits after its first, second, third and each further message of that kind. */
const PAUSES_MS = [1, 5, 15, 60].map((minutes) => minutes * MINUTE_MS);
/** Older messages don't lengthen the pause. */
const COUNTED_MS = 6 * HOUR_MS;

/** A service that finds new servers all day mustn't delay its first refusal, or the first visit from the internet. */
function topicOf({ service, direction, result, isAudited }: Row): string {
  if (direction === "in") return `${service} visited`;
  return `${service} ${result === "refused" || isAudited ? "refused" : "new server"}`;
}

/** Slows down the services that keep causing notices of one kind. */
export class ServicePauses {
  /** The times of the recent messages, by topic. */
  readonly #postedMs = new Map<string, number[]>();

  isPaused(row: Row, nowMs: number): boolean {
    const times = this.#recent(topicOf(row), nowMs);
    return times.length > 0 && nowMs - times.at(-1)! < PAUSES_MS[Math.min(times.length, PAUSES_MS.length) - 1]!;
  }

  notePosted(rows: readonly Row[], nowMs: number): void {
    for (const topic of this.#postedMs.keys()) if (this.#recent(topic, nowMs).length === 0) this.#postedMs.delete(topic);
    for (const topic of new Set(rows.map(topicOf))) this.#postedMs.set(topic, [...this.#recent(topic, nowMs), nowMs]);
  }

  /** Times after now are from before the clock was set back. */
  #recent(topic: string, nowMs: number): number[] {
    return (this.#postedMs.get(topic) ?? []).filter((atMs) => atMs <= nowMs && nowMs - atMs < COUNTED_MS);
  }
}
