// Remembers the name by which a sandbox last looked up an address, so refusals can show a name that the user can put into a list.
import type { Id } from "../records/records.ts";

const ADDRESSES_MAX = 10_000;

export class AskedNames {
  readonly #names = new Map<string, string>();

  note(sandbox: Id, name: string, addresses: readonly string[]): void {
    for (const address of addresses) {
      const key = `${sandbox} ${address}`;
      this.#names.delete(key);
      this.#names.set(key, name);
      if (this.#names.size > ADDRESSES_MAX) this.#names.delete(this.#names.keys().next().value!);
    }
  }

  of(sandbox: Id, address: string): string | undefined {
    return this.#names.get(`${sandbox} ${address}`);
  }
}
