// Who wants which groups, in one bridge domain and one family. A station is a port or a VTEP, and there may be many members behind it. Each
// is kept by its MAC, so a station loses a group as soon as its last member leaves.
import { PLACE_ALL, PLACE_ONE, STATION_VTEP } from "../../../wasm/shared/abi.ts";
import { MEMBERSHIP_MAX } from "../../../wasm/shared/limits.ts";
import type { Address } from "../../net/address.ts";

/** Beyond these, a station gets all groups. */
const PER_PORT = 8192;
const PER_VTEP = 65_536;
/** Each station can have that key, however many others there are. */
const KEPT_FOR_ROUTERS = 8192;

/** What all domains share. */
export interface Keys {
  count: number;
  /** Adds or removes a key of the engines. */
  set(last: number, place: number, isWanted: boolean): void;
}

export interface Membership {
  readonly station: number;
  /** Null: all groups. */
  readonly group: Address | null;
  readonly heardMs: number;
}

interface Station {
  /** By the last four bytes of the group, which is all that the engine compares, and then by member. ALL: it wants all groups. */
  readonly groups: Map<number, Map<string, Membership>>;
  count: number;
}

const ALL = -1;
const lastOf = (group: Address | null): number => (group === null ? ALL : Number(group.value & 0xffffffffn));

export class Memberships {
  readonly #stations = new Map<number, Station>();
  readonly #place: number;
  readonly #keys: Keys;

  /** `place`: the domain and the family, as in a key. */
  constructor(place: number, keys: Keys) {
    this.#place = place;
    this.#keys = keys;
  }

  /** `sender`: the member's MAC, or 0 for the station itself. */
  join(membership: Membership, sender: number): void {
    const { station: number, group } = membership;
    const station = this.#stations.get(number) ?? { groups: new Map(), count: 0 };
    const [last, name] = [lastOf(group), nameOf(group, sender)];
    const members = station.groups.get(last) ?? new Map<string, Membership>();
    if (!members.has(name)) {
      const isFull =
        station.count >= (number & STATION_VTEP ? PER_VTEP : PER_PORT) || this.#keys.count >= MEMBERSHIP_MAX - KEPT_FOR_ROUTERS;
      if (isFull && group !== null) {
        this.join({ ...membership, group: null }, 0);
        return;
      }
      if (members.size === 0) this.#set(number, last, true);
      station.count++;
      this.#keys.count++;
    }
    this.#stations.set(number, station);
    station.groups.set(last, members.set(name, membership));
  }

  /** Undefined: the sender isn't a member. */
  find(station: number, group: Address, sender: number): Membership | undefined {
    return this.#stations.get(station)?.groups.get(lastOf(group))?.get(nameOf(group, sender));
  }

  leave(station: number, group: Address, sender: number): void {
    this.#remove(station, lastOf(group), nameOf(group, sender));
  }

  /** Removes the memberships for which `isOver` says so. */
  expire(isOver: (membership: Membership) => boolean): void {
    for (const [number, { groups }] of this.#stations)
      for (const [last, members] of groups) for (const [name, one] of members) if (isOver(one)) this.#remove(number, last, name);
  }

  /** Gives the engines all keys again. */
  repeat(): void {
    for (const [number, { groups }] of this.#stations) for (const last of groups.keys()) this.#set(number, last, true);
  }

  *[Symbol.iterator](): Generator<Membership> {
    for (const { groups } of this.#stations.values()) for (const members of groups.values()) yield* members.values();
  }

  #remove(number: number, last: number, name: string): void {
    const station = this.#stations.get(number);
    const members = station?.groups.get(last);
    if (station === undefined || !members?.delete(name)) return;
    this.#keys.count--;
    if (--station.count === 0) this.#stations.delete(number);
    if (members.size > 0) return;
    station.groups.delete(last);
    this.#set(number, last, false);
  }

  #set(station: number, last: number, isWanted: boolean): void {
    this.#keys.set(last === ALL ? 0 : last, (last === ALL ? PLACE_ALL : PLACE_ONE) | this.#place | station, isWanted);
  }
}

const nameOf = (group: Address | null, sender: number): string => `${(group?.value ?? 0n) >> 32n} ${sender}`;
