// Adds to a client's readings the names that allowlists don't let sandboxes look up. That is how most programs meet an allowlist, and the
// engine sees nothing of it: the resolver refuses, so no packet is ever sent to the server. Each sandbox and name is one drop.
import type { RefusedLookup } from "../../controller/apply/refused-attempts.ts";
import type { EndView } from "../../controller/views/ends.ts";
import { refusedName } from "../../history/names.ts";
import type { Id } from "../../records/records.ts";
import type { ConnectionDrop } from "../generated/weft/v1/ConnectionDrop.ts";
import type { Ends, NumberedEnd } from "./ends.ts";

/** Above the numbers of the engine's drops. */
const FIRST_NUMBER = 2 ** 31;
/** As long as the engine's drops. */
const KEPT_MS = 300_000;
/** A program can make up any number of names. It must not hide those of other sandboxes. */
const SANDBOX_NAMES_MAX = 50;
const TEXT = "the sender's allowlist doesn't have this name, so its lookup fails";

interface Refused {
  readonly number: number;
  /** Of the sandbox, which may be gone before the next reading. */
  readonly views: readonly EndView[];
  /** Null: the client hasn't selected the sandbox. Absent: there was no reading yet. */
  ends?: readonly NumberedEnd[] | null;
  rule: string;
  count: number;
  toldCount: number;
  lastMs: number;
}

export interface RefusedNews {
  readonly drops: ConnectionDrop[];
  readonly goneDrops: number[];
  /** How many lookups were beyond the limit. */
  readonly missed: number;
}

export class RefusedNames {
  readonly #ends: Ends;
  readonly #viewsOf: (sandbox: Id) => readonly EndView[];
  /** By sandbox and name. */
  readonly #refused = new Map<Id, Map<string, Refused>>();
  #next = FIRST_NUMBER;
  #missed = 0;

  constructor(ends: Ends, viewsOf: (sandbox: Id) => readonly EndView[]) {
    [this.#ends, this.#viewsOf] = [ends, viewsOf];
  }

  add({ sandbox, name, by }: RefusedLookup): void {
    if (refusedName(name) === null) return;
    const names = this.#refused.getOrInsert(sandbox, new Map());
    const key = name.toLowerCase();
    if (!names.has(key) && names.size < SANDBOX_NAMES_MAX)
      names.set(key, { number: this.#next++, views: this.#viewsOf(sandbox), rule: by, count: 0, toldCount: 0, lastMs: 0 });
    const one = names.get(key);
    if (one === undefined) this.#missed++;
    else Object.assign(one, { rule: by, count: one.count + 1 });
  }

  /** What has changed since the last call. */
  report(atMs: number): RefusedNews {
    const news: RefusedNews = { drops: [], goneDrops: [], missed: this.#missed };
    this.#missed = 0;
    for (const [sandbox, names] of this.#refused) {
      for (const [name, one] of names) {
        if (one.count > one.toldCount) {
          Object.assign(one, { toldCount: one.count, lastMs: atMs });
          one.ends ??= this.#ends.useName(one.views, name);
          if (one.ends !== null) news.drops.push(messageOf(one, one.ends));
        } else if (atMs - one.lastMs > KEPT_MS) {
          names.delete(name);
          for (const end of one.ends ?? []) this.#ends.release(end);
          if (one.ends) news.goneDrops.push(one.number);
        }
      }
      if (names.size === 0) this.#refused.delete(sandbox);
    }
    return news;
  }
}

const messageOf = ({ number, rule, count, lastMs }: Refused, [from, to]: readonly NumberedEnd[]): ConnectionDrop => ({
  ...{ number, from: from!.number, to: to!.number, protocol: "lookup", port: 0, reason: "egress-denied", text: TEXT, rule },
  ...{ packets: String(count), lastAt: new Date(lastMs).toISOString(), answers: false, diagnosis: null },
});
