// An underlay whose addresses and MTU change. Drivers read it while they compute declarations, so each read is tracked.
import { isDeepStrictEqual } from "node:util";
import { Input, Tracked } from "../base/tracked.ts";
import type { Underlay } from "./driver.ts";

export class TrackedUnderlay implements Underlay {
  readonly vxlanPort: number;
  /** Others keep a reference to this array, so it is changed in place. */
  readonly #addresses: string[];
  readonly #addressInput = new Input();
  readonly #mtuBytes: Tracked<number>;

  constructor({ addresses, mtuBytes, vxlanPort }: Underlay) {
    this.vxlanPort = vxlanPort;
    this.#addresses = [...addresses];
    this.#mtuBytes = new Tracked(mtuBytes);
  }

  get addresses(): readonly string[] {
    this.#addressInput.read();
    return this.#addresses;
  }

  set addresses(addresses: readonly string[]) {
    if (isDeepStrictEqual(addresses, this.#addresses)) return;
    this.#addresses.splice(0, this.#addresses.length, ...addresses);
    this.#addressInput.changed();
  }

  get mtuBytes(): number {
    return this.#mtuBytes.get();
  }

  set mtuBytes(mtuBytes: number) {
    this.#mtuBytes.set(mtuBytes);
  }
}
