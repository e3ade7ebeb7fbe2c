// Remembers the names by which a sandbox has looked up an address, so refusals can show a name that the user can put into a list.
import type { Id } from "../records/records.ts";

const ADDRESSES_MAX = 10_000;
const NAMES_MAX = 16;
/** A connection most likely follows a lookup of this age or less. */
const RECENT_MS = 5000;

interface Asked {
  readonly name: string;
  readonly atMs: number;
  /** Whether a list with this name would open the address. A name outside opens no address of the host or its networks. */
  readonly canOpen: boolean;
}

export class AskedNames {
  /** The latest first. */
  readonly #names = new Map<string, readonly Asked[]>();

  note(sandbox: Id, name: string, addresses: readonly string[], atMs: number, canOpen: (address: string) => boolean = () => true): void {
    for (const address of addresses) {
      const key = `${sandbox} ${address}`;
      const others = (this.#names.get(key) ?? []).filter((one) => one.name !== name);
      this.#names.delete(key);
      this.#names.set(key, [{ name, atMs, canOpen: canOpen(address) }, ...others].slice(0, NAMES_MAX));
      if (this.#names.size > ADDRESSES_MAX) this.#names.delete(this.#names.keys().next().value!);
    }
  }

  /** Every name that has led the sandbox to the address. */
  all(sandbox: Id, address: string): string[] {
    return (this.#names.get(`${sandbox} ${address}`) ?? []).map(({ name }) => name);
  }

  #opening(sandbox: Id, address: string): Asked[] {
    return (this.#names.get(`${sandbox} ${address}`) ?? []).filter(({ canOpen }) => canOpen);
  }

  /** The latest name that can open the address. */
  of(sandbox: Id, address: string): string | undefined {
    return this.#opening(sandbox, address)[0]?.name;
  }

  /** The names that a connection to the address may be for. None: there is no doubt about `of`. */
  guesses(sandbox: Id, address: string, nowMs: number): string[] {
    const all = this.#opening(sandbox, address);
    const recent = all.filter(({ atMs }) => nowMs - atMs <= RECENT_MS);
    const likely = recent.length === 0 ? all : recent;
    return likely.length > 1 ? likely.map(({ name }) => name) : [];
  }
}
