// Spaces out the starts of a Caddy that keeps ending. Only starts in the same sandbox count: a door that went with the last domain hasn't
// failed, and the next one has no log that could show why.
import { backOff } from "../../base/backoff.ts";
import { unavailable } from "../../base/errors.ts";
import { command, remedy, say } from "../../base/phrase.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { Caddy } from "./caddy.ts";

/** Rows with the stamp of the Caddy that runs in each sandbox. */
export const STARTED = "started/";
/** The first start after an end is immediate. */
const RETRY_FIRST_MS = 1000;
const RETRY_LAST_MS = 60_000;

export class Starts {
  #last = { id: "", stamp: "", count: 0, atMs: 0 };
  /** Why the last start failed before Caddy ran. Null: it didn't, so there is a log. */
  #failure: string | null = null;

  /** Throws if Caddy has ended too often for another start at this time. */
  count({ id, name }: Pick<SandboxRecord, "id" | "name">, { stamp }: Pick<Caddy, "stamp">, nowMs: number): void {
    const last = this.#last;
    const sinceMs = nowMs - last.atMs;
    const count = last.id !== id || last.stamp !== stamp || sinceMs > 2 * RETRY_LAST_MS ? 0 : last.count;
    if (count > 1 && sinceMs < backOff(RETRY_FIRST_MS, RETRY_LAST_MS, count - 2))
      throw unavailable(this.#failure ?? say`Caddy keeps ending: ${remedy`${command(`weft logs ${name}`)} shows why`}`);
    this.#last = { id, stamp, count: count + 1, atMs: nowMs };
    this.#failure = "the last start of Caddy failed: the daemon's log says why";
  }

  /** Call this when Caddy's process exists. */
  launched(): void {
    this.#failure = null;
  }

  /** Returns the error for a Caddy that hasn't run at all. */
  failed(reason: string): Error {
    this.#failure = reason;
    return unavailable(reason);
  }
}
