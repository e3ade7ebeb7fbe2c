// Decides when notify.url is told about an error or an urgent warning, and about its end. Most of those from a reboot or a redeploy end by
// themselves, so both have to last a while first. What was posted is stored: a restart repeats nothing, and the next daemon reports the
// problems that it has cured.
import { z } from "zod";
import { someOf } from "../base/text.ts";
import { CODES, type Code } from "../diagnostics/diagnostic.ts";
import type { Store } from "../store/store.ts";

const KEY = "notices/errors";
const LASTING_MS = 120_000;
/** It also gives a new daemon the time to find a problem again. */
const ENDED_MS = 60_000;
/** Problems come and go in groups, and messages are limited. So those that are due within this time join the first one's message. */
const JOINING_MS = 30_000;
/** These only end when a person acts. */
const FINAL = ["settings-refused", "restart-failed", "unit-broken"];
/** Each key is a problem that hides others. Its value is the prefix of their codes. Weft can't tell whether those have ended. */
const HIDING: Readonly<Record<string, string>> = {
  "caddy-missing": "domain-",
  "docker-failed": "",
  "door-failed": "domain-",
  "firewall-blocks-port": "domain-certificate",
  "service-port-taken": "domain-certificate",
};
/** ntfy turns more than 4,096 bytes into an attachment. */
export const TEXT_MAX_BYTES = 3500;
/** In UTF-16 code units, of at most three bytes each. So any line fits into a message. */
const LINE_MAX = 1000;
/** Further problems with the same code are only counted, so that they leave room for others. */
const ALIKE_MAX = 3;

/** Problems with the same code and object count as one, because a sentence may change while its cause stays. */
export interface Trouble {
  readonly code: string;
  readonly object: string;
  readonly isError: boolean;
  readonly isAccepted: boolean;
  readonly text: string;
  readonly message: string;
}

export interface ErrorNotice {
  readonly hasEnded: boolean;
  readonly errors: number;
  readonly warnings: number;
  readonly text: string;
  /** Call this when the server has accepted it. */
  posted(): Promise<void>;
}

/** A problem that has begun or ended. */
interface Change extends Pick<Trouble, "code" | "object" | "isError"> {
  readonly key: string;
  readonly line: string;
}

const keyOf = ({ code, object }: Trouble): string => `${code} ${object}`;

function ended(key: string, text: string): Change {
  const code = key.slice(0, key.indexOf(" "));
  const isError = (CODES[code as Code]?.[0] ?? "error") === "error";
  return { key, code, object: key.slice(code.length + 1), isError, line: `ended: ${text}` };
}

/** Returns the lines of one message, errors first, and the changes that they cover. The others wait for the next message. */
function pack(changes: readonly Change[]): { readonly lines: string[]; readonly covered: Change[] } {
  const lines: string[] = [];
  const covered: Change[] = [];
  const add = (line: string, some: readonly Change[]): boolean => {
    const cut = line.length > LINE_MAX ? `${line.slice(0, LINE_MAX)}... (see weft status)` : line;
    if (Buffer.byteLength([...lines, cut].join("\n")) > TEXT_MAX_BYTES) return false;
    lines.push(cut);
    covered.push(...some);
    return true;
  };
  const sorted = changes.toSorted((a, b) => Number(b.isError) - Number(a.isError));
  for (const code of new Set(sorted.map((one) => one.code))) {
    const alike = sorted.filter((one) => one.code === code);
    const shown = alike.slice(0, ALIKE_MAX).filter((one) => add(one.line, [one]));
    const others = alike.slice(ALIKE_MAX);
    if (others.length > 0 && shown.length === ALIKE_MAX)
      add(`and ${others.length} more like this, for ${someOf(others.map(({ object }) => object))}: weft status`, others);
  }
  return { lines, covered };
}

export class ErrorNotices {
  readonly #store: Pick<Store, "commit">;
  readonly #current: () => readonly Trouble[] | null;
  /** The texts of the problems that were posted, and whose end wasn't. */
  readonly #posted: Map<string, string>;
  /** Since when a problem differs from what was posted. */
  #sinceMs = new Map<string, number>();
  #isStored = true;

  /** `current` returns null while the problems are unknown. */
  static async open(store: Pick<Store, "get" | "commit">, current: () => readonly Trouble[] | null): Promise<ErrorNotices> {
    const entry = await store.get(KEY).catch(() => null);
    return new ErrorNotices(store, current, z.record(z.string(), z.string()).catch({}).parse(entry?.value));
  }

  private constructor(store: Pick<Store, "commit">, current: () => readonly Trouble[] | null, posted: Record<string, string>) {
    this.#store = store;
    this.#current = current;
    this.#posted = new Map(Object.entries(posted));
  }

  /** Call this every few seconds. Null: there is nothing to post. */
  async due(monotonicMs = performance.now()): Promise<ErrorNotice | null> {
    const troubles = this.#current();
    if (troubles !== null) this.#follow(troubles);
    if (!this.#isStored) await this.#save();
    if (troubles === null) return null;
    const present = new Map(troubles.flatMap((one) => (one.isAccepted ? [] : [[keyOf(one), one] as const])));
    const hidden = [...present.values()].flatMap(({ code }) => HIDING[code] ?? []);
    const absent = [...this.#posted.keys()].filter((key) => !present.has(key) && !hidden.some((start) => key.startsWith(start)));
    const changed = [...[...present.keys()].filter((key) => !this.#posted.has(key)), ...absent];
    this.#sinceMs = new Map(changed.map((key) => [key, this.#sinceMs.get(key) ?? monotonicMs]));
    const hasLasted = (key: string, ms: number): boolean => monotonicMs - this.#sinceMs.get(key)! >= ms;
    const begunFor = (ms: number): Change[] =>
      changed.flatMap((key) => {
        const one = present.get(key);
        return one !== undefined && (FINAL.includes(one.code) || hasLasted(key, ms)) ? { ...one, key, line: one.message } : [];
      });
    const begun = begunFor(LASTING_MS).length > 0 ? begunFor(LASTING_MS - JOINING_MS) : [];
    const goneFor = (ms: number): string[] => changed.filter((key) => !present.has(key) && hasLasted(key, ms));
    const gone = goneFor(ENDED_MS).length > 0 ? goneFor(ENDED_MS - JOINING_MS) : [];
    const { lines, covered } = pack(begun.length > 0 ? begun : gone.map((key) => ended(key, this.#posted.get(key)!)));
    if (covered.length === 0) return null;
    const posted = async (): Promise<void> => {
      for (const { key } of covered) {
        if (present.has(key)) this.#posted.set(key, present.get(key)!.text);
        else this.#posted.delete(key);
        this.#sinceMs.delete(key);
      }
      await this.#save();
    };
    const errors = covered.filter(({ isError }) => isError).length;
    return { hasEnded: begun.length === 0, errors, warnings: covered.length - errors, text: lines.join("\n"), posted };
  }

  /**
   * Forgets the posted problems that the user has accepted, because they haven't ended. Also recognises one that was posted for another
   * object by its sentence, because a container may be renamed.
   */
  #follow(troubles: readonly Trouble[]): void {
    const present = new Map(troubles.map((one) => [keyOf(one), one]));
    for (const [key, text] of [...this.#posted]) {
      const now = present.get(key) ?? troubles.find((one) => one.text === text && key.startsWith(`${one.code} `));
      if (now === undefined || (!now.isAccepted && keyOf(now) === key)) continue;
      this.#posted.delete(key);
      if (!now.isAccepted) this.#posted.set(keyOf(now), text);
      this.#isStored = false;
    }
  }

  /** The disk may be what is wrong. */
  async #save(): Promise<void> {
    this.#isStored = await this.#store.commit({ puts: [{ key: KEY, value: Object.fromEntries(this.#posted) }] }).then(Boolean, () => false);
  }
}
