// Holds MACs on the host's interfaces, so that no macvlan or macvtap interface of the kernel has them there, in whichever namespace.
//
// Nothing lists those interfaces across namespaces. But the kernel lets only one that is up have a MAC on a parent, so each MAC gets a
// hidden one (native/src/network/siblings.rs). These end with the daemon, as do the grants that depend on them.
import type { Timers } from "../base/clock.ts";
import type { Native } from "../ports/native.ts";

/** The interfaces of a daemon that has just ended keep their MACs for a moment. */
const AGAIN_MS = [200, 400, 800];

export interface Hold {
  readonly interfaceName: string;
  readonly mac: string;
  /** Whether the kernel's macvlan interfaces may send to it directly. */
  readonly isBridged: boolean;
}

type Calls = Pick<Native, "openSiblings" | "setSiblings">;

/** The holds that share a namespace. Its socket keeps it. */
interface Group extends Omit<Hold, "mac"> {
  socket?: number;
}

export class MacHolder {
  readonly #native: Calls;
  readonly #close: (socket: number) => Promise<unknown>;
  readonly #timers: Timers;
  readonly #again: () => void;
  readonly #groups = new Map<string, Group>();
  #refused = new Set<string>();

  /** `again`: `hold` may have another result now. */
  constructor(native: Calls, close: (socket: number) => Promise<unknown>, timers: Timers, again: () => void) {
    this.#native = native;
    this.#close = close;
    this.#timers = timers;
    this.#again = again;
  }

  /** Holds exactly these from now on. Returns those that it can't hold, with the reason. Calls must not overlap. */
  async hold(wanted: readonly Hold[]): Promise<Map<Hold, string>> {
    const keyOf = ({ interfaceName, isBridged }: Group): string => `${interfaceName} ${isBridged}`;
    for (const { interfaceName, isBridged } of wanted) {
      const group = { interfaceName, isBridged };
      if (!this.#groups.has(keyOf(group))) this.#groups.set(keyOf(group), group);
    }
    const reasons = new Map<Hold, string>();
    for (const [key, group] of this.#groups) {
      const own = wanted.filter((one) => keyOf(one) === key);
      const reasonOf = await this.#set(group, [...new Set(own.map(({ mac }) => mac))]);
      for (const one of own) {
        const reason = reasonOf(one.mac);
        if (reason !== null) reasons.set(one, reason);
      }
      if (own.length > 0) continue;
      this.#groups.delete(key);
      if (group.socket !== undefined) await this.#close(group.socket);
    }
    const refused = [...reasons.keys()].map(({ mac }) => mac);
    if (refused.some((mac) => !this.#refused.has(mac))) for (const ms of AGAIN_MS) this.#timers.after(ms, this.#again);
    this.#refused = new Set(refused);
    return reasons;
  }

  /** Returns a function that says why a MAC isn't held. */
  async #set(group: Group, macs: string[]): Promise<(mac: string) => string | null> {
    const { interfaceName, isBridged } = group;
    if (macs.length === 0 && group.socket === undefined) return () => null;
    try {
      group.socket ??= await this.#native.openSiblings(interfaceName, 0);
      const taken = await this.#native.setSiblings(interfaceName, group.socket, macs, isBridged);
      return (mac) => (taken.includes(mac) ? `another macvlan interface on ${interfaceName} has it: choose another` : null);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // The kernel has no macvlan, so nothing else has the MACs.
      if (code === "EOPNOTSUPP") return () => null;
      const why =
        code === "EBUSY" ? "it is in a bridge or bond, or has ipvlan interfaces: use the bridge, the bond or another parent" : message;
      return () => `Weft can't reserve it on ${interfaceName}: ${why}`;
    }
  }
}
