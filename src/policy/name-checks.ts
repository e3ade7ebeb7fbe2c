// Finds out whether external names still lead to the addresses that sandboxes got from them. nginx, JVMs and time servers look a name up
// once and use the address for months, so Weft asks on their behalf before it closes an address.
//
//   the answer has the address            ─> it stays open for another hour
//   no server answers, as after a sleep   ─> it stays open until one does
//   equal answers in a row don't have it  ─> the name leads elsewhere: it is closed, and opened again if the name returns to it
//   changing answers don't have it        ─> each answer has a few of the name's many addresses, so all of them are good
//
// Few questions are asked, however many names there are: next() returns a limited number, and the sandboxes take turns.
import { backOff } from "../base/backoff.ts";
import { isOpen, KEPT_MS, type OpenAddress, type OpenNames } from "./open-names.ts";

export interface NameQuestion {
  readonly sandbox: string;
  readonly name: string;
  readonly family: 4 | 6;
  /** Whether the last answer lacked some of the addresses. */
  readonly isAgain: boolean;
}

export interface NameAnswer {
  readonly addresses: readonly string[];
  /** How long the answer is valid, so that an earlier query would get the same answer. */
  readonly ttlS: number;
}

/** What an answer changes. */
export interface Outcome {
  /** Closed addresses that the name has again. */
  readonly back: readonly OpenAddress[];
  /** Open addresses that the name no longer has. */
  readonly over: readonly OpenAddress[];
}

interface Check {
  readonly answers: Set<string>;
  /** An open address must be missing from this many answers in a row. */
  count: number;
  pauseMs: number;
  nextMs: number;
}

const QUESTIONS_MAX = 20;
/** A name that returns one of its two addresses at random is misjudged once in 4096 times, and only until the next question. */
const ANSWERS = 12;
/** The time between two queries for a name. Within its time to live, an answer would be the same. */
const PAUSE_MIN_MS = 3000;
const PAUSE_MAX_MS = 30_000;

const keyOf = ({ sandbox, name, family }: Omit<NameQuestion, "isAgain">): string => `${sandbox} ${name} ${family}`;
const familyOf = (address: string): 4 | 6 => (address.includes(":") ? 6 : 4);

export class NameChecks {
  readonly #names: OpenNames;
  #checks = new Map<string, Check>();
  /** The sandbox with which the next round starts. */
  #turn = 0;

  constructor(names: OpenNames) {
    this.#names = names;
  }

  /**
   * Makes all names be looked up again soon. Call this when the host has moved to another network, where names may lead elsewhere, or back.
   */
  startAnew(): void {
    this.#checks.clear();
  }

  /** The questions that are due. */
  next(): NameQuestion[] {
    const { nowMs } = this.#names;
    const checks = new Map<string, Check>();
    const due = new Map<string, NameQuestion[]>();
    for (const { sandbox, name, address } of this.#names.doubtful()) {
      const family = familyOf(address);
      const key = keyOf({ sandbox, name, family });
      if (checks.has(key)) continue;
      const check = this.#checks.get(key) ?? { answers: new Set(), count: 0, pauseMs: 0, nextMs: 0 };
      checks.set(key, check);
      // A time that seems far in the future is from before the host's clock was set back.
      if (check.nextMs > nowMs && check.nextMs <= nowMs + KEPT_MS) continue;
      due.getOrInsert(sandbox, []).push({ sandbox, name, family, isAgain: check.count > 0 });
    }
    this.#checks = checks;
    const lists = [...due.values()];
    const first = this.#turn % Math.max(lists.length, 1);
    this.#turn = first + QUESTIONS_MAX;
    return inTurns([...lists.slice(first), ...lists.slice(0, first)], QUESTIONS_MAX);
  }

  /** Notes an answer. Null: none arrived. */
  heard(question: NameQuestion, answer: NameAnswer | null): Outcome {
    const { sandbox, name, family } = question;
    const check = this.#checks.get(keyOf(question));
    if (check === undefined) return { back: [], over: [] };
    const before = check.pauseMs;
    const pause = (ms: number): void => {
      check.pauseMs = ms;
      check.nextMs = this.#names.nowMs + ms;
    };
    pause(Math.min(Math.max((answer?.ttlS ?? 0) * 1000, PAUSE_MIN_MS), PAUSE_MAX_MS));
    if (answer === null) return { back: [], over: [] };

    const known = this.#names.ofName(sandbox, name).filter(({ address }) => familyOf(address) === family);
    const isThere = ({ address }: OpenAddress): boolean => answer.addresses.includes(address);
    const back = known.filter((one) => !isOpen(one) && isThere(one));
    this.#names.open(
      sandbox,
      known.filter((one) => isOpen(one) && isThere(one)),
    );
    const missing = this.#names.doubtful(known).filter((one) => isOpen(one) && !isThere(one));
    if (missing.length === 0) {
      // Only closed addresses are left, which are checked less and less often.
      reset(check);
      pause(backOff(before, KEPT_MS));
      return { back, over: [] };
    }
    check.answers.add([...answer.addresses].sort().join());
    if (++check.count < ANSWERS) return { back, over: [] };
    // If it can't be closed, the next answer has the same result.
    if (check.answers.size === 1) return { back, over: missing };
    this.#names.open(sandbox, missing);
    reset(check);
    return { back, over: [] };
  }
}

function reset(check: Check): void {
  check.answers.clear();
  check.count = 0;
}

/** Takes one item from each list, then the next one from each. */
function inTurns<T>(lists: readonly (readonly T[])[], countMax: number): T[] {
  const taken: T[] = [];
  for (let at = 0; taken.length < countMax; at++) {
    const row = lists.flatMap((list) => (at < list.length ? [list[at]!] : []));
    if (row.length === 0) break;
    taken.push(...row);
  }
  return taken.slice(0, countMax);
}
