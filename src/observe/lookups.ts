// The names by which one container has looked up addresses. They stay in memory, and only a name that it then connects to goes any further.
// They are read with the code that enforces allowlists, so that the history knows what a list needs.
// The container can send itself any answer, so these names describe its traffic, and never decide anything.

import { systemClock } from "../base/clock.ts";
import { addressesIn, targetsIn } from "../dns/allowlists.ts";
import { readName, u16 } from "../dns/message.ts";
import { isDomain } from "../history/names.ts";
import { LedNames } from "../policy/led-names.ts";
import type { ObservedAnswer } from "../ports/observed.ts";

const HEADER_BYTES = 12;
const ANSWER_BIT = 0x80;
const ADDRESSES_MAX = 1024;
export const NAMES_MAX = 16;
/** A name that no connection has followed within this time was a mere lookup. */
const UNUSED_MS = 30_000;

/** In an allowlist, "internet" and "192.0.2.7" would mean something else than a name. */
const isServerName = (name: string): boolean => isDomain(name) && /(^|\.)[a-z][^.]*$/.test(name) && name !== "internet";

interface Lookup {
  readonly name: string;
  /** The name whose SRV, MX or CNAME record has led to this one, or else the same. */
  readonly asked: string;
  /** The container has asked another server than its resolver. */
  readonly isDirect: boolean;
  readonly atMs: number;
  /** A connection has been put down to it. */
  isUsed: boolean;
}

/** The names that connections to one address were for, the latest first. */
export interface Named {
  readonly names: readonly string[];
  /** The address has several names, as on a CDN, and packets don't tell which connection was for which. */
  readonly isGuess: boolean;
}

export class Lookups {
  /** The address that was used least recently comes first, and of its names the latest. */
  readonly #byAddress = new Map<string, readonly Lookup[]>();
  readonly #led = new LedNames(systemClock);
  /** The names that its resolver has answered, with their addresses, until the caller clears them. */
  readonly news = new Map<string, readonly string[]>();

  add({ message: bytes, isStream, isLocal, isResolver }: Omit<ObservedAnswer, "cgroup">, atMs: number): void {
    // Some servers send the length in a segment of its own. Then the number of questions, which is 1, is in its usual place.
    const message = isStream && u16(bytes, 4) !== 1 ? bytes.subarray(2) : bytes;
    if (message.length <= HEADER_BYTES || (message[2]! & ANSWER_BIT) === 0 || u16(message, 4) !== 1) return;
    const name = readName(message, HEADER_BYTES)?.text.toLowerCase() ?? "";
    if (!isServerName(name) || u16(message, 6) === 0) return;
    const [asked, addresses] = [this.#led.from("", name) ?? name, addressesIn(message)];
    if (isResolver) this.#led.note("", asked, targetsIn(message));
    if (isResolver && this.news.size < ADDRESSES_MAX) this.news.set(asked, addresses);
    for (const address of addresses) {
      // A cache in the container repeats what it was told.
      const isDirect = !isResolver && (!isLocal || this.find(address, name)?.isDirect !== false);
      const others = (this.#byAddress.get(address) ?? []).filter((one) => one.name !== name);
      this.#put(address, [{ name, asked, isDirect, atMs, isUsed: false }, ...others].slice(0, NAMES_MAX));
    }
  }

  find(address: string, name: string): Lookup | undefined {
    return this.#byAddress.get(address)?.find((one) => one.name === name);
  }

  /** The latest first. A program may keep using an address for much longer than its TTL. */
  namesOf(address: string): string[] {
    const found = this.#byAddress.get(address);
    if (found !== undefined) this.#put(address, found);
    return found?.map(({ name }) => name) ?? [];
  }

  /**
   * Names new connections. Each takes one name that none has had since its lookup, so no name in use is lost, and a resolver's lookups for
   * its clients aren't all taken for its own.
   */
  use(address: string, connections: number, nowMs: number): Named {
    const all = this.#byAddress.get(address) ?? [];
    const unused = all.filter(({ isUsed, atMs }) => !isUsed && nowMs - atMs < UNUSED_MS);
    const taken = unused.slice(0, connections);
    for (const one of taken) one.isUsed = true;
    const latest = this.namesOf(address).slice(0, 1);
    const isCertain = all.length <= 1 || (unused.length === 1 && unused[0] === all[0]);
    return { names: taken.length === 0 ? latest : taken.map(({ name }) => name), isGuess: !isCertain };
  }

  #put(address: string, lookups: readonly Lookup[]): void {
    this.#byAddress.delete(address);
    this.#byAddress.set(address, lookups);
    if (this.#byAddress.size > ADDRESSES_MAX) this.#byAddress.delete(this.#byAddress.keys().next().value!);
  }
}
