// What the authority has said about when to renew each certificate, and when to ask it again (RFC 9773, 4.2 and 4.3).
//
// This is only kept in memory: a new issuer asks at once, and picks the same moment in the window.
import { hash } from "node:crypto";
import type { Logger } from "../../base/log.ts";
import type { Certificates, Held } from "./rows.ts";

const HOUR_MS = 3_600_000;
/** After a second failure, or if the answer names no time. */
const ASK_AFTER_MS = 6 * HOUR_MS;
const [ASK_SOONEST_MS, ASK_LATEST_MS] = [60_000, 24 * HOUR_MS];
/** An authority that wants each new certificate replaced mustn't use up Let's Encrypt's five a week. */
const AFTER_RENEWAL_MS = 48 * HOUR_MS;
const ASKS_AT_ONCE = 10;

export interface RenewalWindow {
  readonly startMs: number;
  readonly endMs: number;
  /** Null: the authority doesn't say. */
  readonly askAfterMs: number | null;
}

export interface AdviceOptions {
  /** Null: the authority gives no advice. */
  readonly askWindow: (certificate: string) => Promise<RenewalWindow | null>;
  readonly nowMs: () => number;
  readonly log: Logger;
}

interface Known {
  readonly serial: string;
  /** Infinite: the authority has named no time. */
  readonly renewAtMs: number;
  readonly askAtMs: number;
}

/** From 0 to 1, and evenly spread over certificates. */
const shareOf = (serial: string): number => hash("sha256", serial, "buffer").readUInt32BE() / 2 ** 32;

export class Advice {
  readonly #options: AdviceOptions;
  /** By the ids of the certificates. */
  readonly #known = new Map<string, Known>();

  constructor(options: AdviceOptions) {
    this.#options = options;
  }

  /** Reports whether the time that the authority has named for the certificate has come. */
  isDue({ id, serial }: Held): boolean {
    const known = this.#known.get(id);
    return known?.serial === serial && known.renewAtMs <= this.#options.nowMs();
  }

  /** Asks about some of those whose turn it is, and forgets all others than `held`. */
  async follow(held: readonly Held[], rows: Certificates): Promise<void> {
    const nowMs = this.#options.nowMs();
    const serials = new Map(held.map(({ id, serial }) => [id, serial]));
    for (const [id, known] of this.#known) {
      const serial = serials.get(id);
      if (serial === known.serial) continue;
      if (serial === undefined || known.renewAtMs > nowMs) this.#known.delete(id);
      else this.#known.set(id, { serial, renewAtMs: Infinity, askAtMs: nowMs + AFTER_RENEWAL_MS });
    }
    const asked = held.filter(({ id, notAfter }) => Date.parse(notAfter) > nowMs && (this.#known.get(id)?.askAtMs ?? 0) <= nowMs);
    await Promise.all(asked.slice(0, ASKS_AT_ONCE).map((one) => this.#ask(one, rows.pairOf(one)?.certificate)));
  }

  async #ask({ id, serial }: Held, certificate: string | undefined): Promise<void> {
    const { askWindow, nowMs, log } = this.#options;
    let afterMs = ASK_AFTER_MS;
    const failed = (error: Error): null => {
      // The first question comes right after a boot, when the network may not be up.
      if (!this.#known.has(id)) afterMs = ASK_SOONEST_MS;
      log.info({ name: id, reason: error.message }, "cannot ask the authority when to renew a certificate");
      return null;
    };
    const window = certificate === undefined ? null : await askWindow(certificate).catch(failed);
    const renewAtMs = window && window.startMs + (window.endMs - window.startMs) * shareOf(serial);
    const waitMs = Math.min(Math.max(window?.askAfterMs ?? afterMs, ASK_SOONEST_MS), ASK_LATEST_MS);
    this.#known.set(id, { serial, renewAtMs: renewAtMs ?? this.#known.get(id)?.renewAtMs ?? Infinity, askAtMs: nowMs() + waitMs });
  }
}
