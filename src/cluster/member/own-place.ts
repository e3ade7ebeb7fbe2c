// Finds the addresses where the cluster can reach this host, as its interfaces come and go.
//
//   home        what it got when it entered the cluster, or what an administrator chose. It counts again as soon as the host has it
//   addresses   what is in use. They differ from home only while home is gone
//
// The default route may lead to none of the other hosts, for example on a separate management interface. So a missing address is replaced
// by another one only if other hosts answer from there. If none answers, all of them may be off or have moved too. Then, after a while, a
// host whose address wasn't chosen by an administrator uses the address of its default route, because others may look for it there.
//
// The host returns to its first address, because the other path may cost money, or cross the internet in the clear.
import { type Clock, pause, type Timers } from "../../base/clock.ts";
import { isIpv6, withoutPort } from "../../net/text.ts";
import { CLUSTER_ROWS_PREFIX } from "../../store/keys.ts";
import { partOf } from "../../store/part.ts";
import type { Store } from "../../store/store.ts";
import { placesOf } from "../node-places.ts";
import { NODE_PREFIX, type NodeRow, readNode } from "../rows.ts";
import type { StoredSelf } from "./identity.ts";

/** What is asked about this host's interfaces. */
export interface OwnInterfaces {
  /** Returns those of the addresses that this host has. */
  present(addresses: readonly string[]): Promise<string[]>;
  /** Returns the address that this host uses to connect to the first of the others that it has a route to. Null: it has none. */
  sourceTowards(others: readonly string[]): Promise<string | null>;
  /** Adds the same interface's address of the other family. */
  withOtherFamily(address: string): Promise<string[]>;
  /**
   * Reports whether another host of the cluster answers at the place, "192.0.2.1:7946", when connected to from the address. `trust`: the
   * certificates of the authorities and of this host, as PEM.
   */
  isAnswered(from: string, place: string, trust: { readonly authority: string; readonly own: string }): Promise<boolean>;
}

export interface OwnPlaceOptions {
  readonly interfaces: OwnInterfaces;
  /** Where this host's settings say managers are: "192.0.2.1:7946", "db-1:7946". */
  readonly managers: readonly string[];
  readonly clock: Clock;
  readonly timers: Timers;
  /** 0 <= n < 1 */
  readonly random: () => number;
}

export interface FoundAddresses {
  readonly addresses: readonly string[];
  /** As in StoredSelf. */
  readonly home: readonly string[];
}

/** Addresses for documentation (RFC 5737, RFC 3849), which the default route covers. Nothing is sent. */
export const OUTSIDE = ["192.0.2.1", "2001:db8::1"];
/** A program that reconfigures the interface removes the address and adds it again. */
const RETURN_MS = 3000;
/** A new IPv6 address is checked for duplicates for a second before it can be used (RFC 4862 section 5.4). */
const TENTATIVE_MS = 2000;
const LOOK_MS = 100;
/** If other hosts are up, a host that has moved finds them within this time. */
const ALONE_MS = 10_000;
/** Container interfaces come and go all the time, and each change is a reason to look. Other hosts aren't asked each time. */
const ANSWER_KEPT_MS = 50_000;
const SILENCE_KEPT_MS = 3000;
/** An interface that has just returned may not carry packets yet. For this long, unanswered questions are repeated soon. */
const DOUBT_MS = 60_000;
const MANAGERS_ASKED = 2;
const OTHERS_ASKED = 2;

export class OwnPlace {
  readonly #options: OwnPlaceOptions;
  /** Since when this host has had none of its addresses; null: it has one. */
  #lostMs: number | null = null;
  /** Since when each search has had a question that nobody answered; null: the last one had none. */
  #doubtMs: number | null = null;
  #unanswered = 0;
  /** Which of several addresses other hosts last answered, and until when that counts. */
  readonly #answers = new Map<string, { readonly address: string | null; readonly untilMs: number }>();
  /** Whether others answer this host at its current addresses, if its home is unknown. */
  #isConfirmed = false;

  constructor(options: OwnPlaceOptions) {
    this.#options = options;
  }

  /** Whether this host has none of its addresses, or nobody has answered at one that may be better. It should look again soon. */
  get isUnsettled(): boolean {
    return this.#lostMs !== null || (this.#doubtMs !== null && this.#options.clock.monotonicMs() - this.#doubtMs < DOUBT_MS);
  }

  /** The addresses that this host had in the cluster, if it still has one of them. Null: it has none. For a start that can't wait. */
  async remembered({ addresses, home }: StoredSelf): Promise<readonly string[] | null> {
    for (const known of [addresses, home ?? addresses]) {
      const kept = await this.#awaited(known, 0);
      if (kept.length > 0) return known.length === kept.length ? known : await this.#withSuccessors(known, kept);
    }
    return null;
  }

  /** Finds the addresses where others can reach this host from now on. Null: still the old ones, although the host doesn't have them. */
  async find(store: Store, self: StoredSelf): Promise<FoundAddresses | null> {
    const before = this.#unanswered;
    const found = await this.#search(store, self);
    const isDoubtful = found !== null && this.#unanswered > before;
    this.#doubtMs = isDoubtful ? (this.#doubtMs ?? this.#options.clock.monotonicMs()) : null;
    return found;
  }

  async #search(store: Store, self: StoredSelf): Promise<FoundAddresses | null> {
    const { interfaces, clock, managers } = this.#options;
    const { addresses } = self;
    const home = self.home ?? addresses;
    const here = await this.#awaited(addresses, this.#lostMs === null ? RETURN_MS : 0);
    const atHome = await interfaces.present(home);
    const nodes = await nodesOf(store);
    const isAtHome = atHome.some((address) => addresses.includes(address));
    // If home is unknown, the current address may be one that has replaced it.
    if (isAtHome && (self.home !== null || this.#isConfirmed)) return await this.#settle(nodes, self, atHome[0]!);
    const others = nodes.filter(({ id }) => id !== self.id).flatMap(placesFrom(nodes, self));
    const route = await interfaces.sourceTowards([...[...managers, ...others, ...self.managers].map(withoutPort), ...OUTSIDE]);
    const own = [...new Set([...atHome.slice(0, 1), ...here.slice(0, 1)])];
    const all = route === null || [...atHome, ...here].includes(route) ? own : [...own, route];
    const isOnly = own.length === 1 && all.length === 1;
    const answered = all.length === 0 || isOnly ? null : await this.#firstAnswered(all, nodes, self);
    // An address may have returned while this host was waiting for answers.
    if (own.length === 0 && (await interfaces.present([...addresses, ...home])).length > 0) return await this.#search(store, self);
    this.#isConfirmed ||= isOnly || answered !== null;
    const chosen = answered ?? own[0] ?? null;
    if (chosen !== null) return await this.#settle(nodes, self, chosen);
    this.#lostMs ??= clock.monotonicMs();
    const isAlone = all.length > 0 && !self.isAdvertised && clock.monotonicMs() - this.#lostMs >= ALONE_MS;
    return isAlone ? await this.#settle(nodes, self, all[0]!) : null;
  }

  /** Returns the chosen address with the others that belong to it. */
  async #settle(nodes: readonly NodeRow[], self: StoredSelf, chosen: string): Promise<FoundAddresses> {
    const { interfaces } = this.#options;
    const { addresses } = self;
    const home = self.home ?? addresses;
    this.#lostMs = null;
    for (const known of [home, addresses]) {
      const kept = await interfaces.present(known);
      if (!kept.includes(chosen)) continue;
      // A family that was lost away from home counts again, too.
      const wanted = [...known, ...home.filter((one) => !known.some((other) => isIpv6(other) === isIpv6(one)))];
      if (kept.length === wanted.length) return { addresses: known, home };
      const all = await this.#withSuccessors(wanted, kept);
      const successor = all.find((one) => !kept.includes(one));
      const isTaken = successor === undefined || !self.isAdvertised || (await this.#firstAnswered([successor], nodes, self)) !== null;
      return { addresses: isTaken ? all : kept, home };
    }
    const found = await interfaces.withOtherFamily(chosen);
    // If home is unknown, an address that nobody answers isn't one to return to.
    const isMisplaced = self.home === null && (await interfaces.present(addresses)).length > 0;
    return { addresses: found, home: isMisplaced ? found : home };
  }

  /** If one of two addresses is gone, its successor on the interface replaces it: some hosts may only be reachable over this family. */
  async #withSuccessors(known: readonly string[], kept: readonly string[]): Promise<readonly string[]> {
    const found = await this.#options.interfaces.withOtherFamily(kept[0]!);
    return known.flatMap((former) => found.filter((one) => isIpv6(one) === isIpv6(former)));
  }

  /** Returns those of the addresses that this host has. Waits a moment for the others. */
  async #awaited(addresses: readonly string[], returnMs: number): Promise<string[]> {
    const { interfaces, clock, timers } = this.#options;
    const startedMs = clock.monotonicMs();
    for (;;) {
      const found = await interfaces.present(addresses);
      const patienceMs = found.length === 0 ? returnMs : TENTATIVE_MS;
      if (found.length === addresses.length || clock.monotonicMs() - startedMs >= patienceMs) return found;
      await pause(timers, LOOK_MS);
    }
  }

  /** Returns the first of the addresses that another host answers. Null: none is answered. */
  async #firstAnswered(all: readonly string[], nodes: readonly NodeRow[], self: StoredSelf): Promise<string | null> {
    const address = await this.#ask(all, nodes, self);
    if (address === null) this.#unanswered++;
    return address;
  }

  async #ask(all: readonly string[], nodes: readonly NodeRow[], self: StoredSelf): Promise<string | null> {
    const { interfaces, clock } = this.#options;
    const last = this.#answers.get(all.join());
    if (last !== undefined && clock.monotonicMs() < last.untilMs) return last.address;
    const places = await this.#asked(nodes, self);
    const trust = { authority: self.authorities.join("\n"), own: self.certificate };
    const isAnswered = async (from: string): Promise<boolean> =>
      (await Promise.all(places.map((place) => interfaces.isAnswered(from, place, trust)))).includes(true);
    const answers = await Promise.all(all.map(isAnswered));
    const first = answers.indexOf(true);
    // A busy host may have answered the better address too late.
    const address = first > 0 && (await isAnswered(all[0]!)) ? all[0]! : (all[first] ?? null);
    this.#answers.clear();
    this.#answers.set(all.join(), { address, untilMs: clock.monotonicMs() + (address === null ? SILENCE_KEPT_MS : ANSWER_KEPT_MS) });
    return address;
  }

  /** Where some of the other hosts are. One of them may now have this host's old address. */
  async #asked(nodes: readonly NodeRow[], self: StoredSelf): Promise<string[]> {
    const { interfaces, random, managers } = this.#options;
    const { id } = self;
    const reachedAt = placesFrom(nodes, self);
    const some = (count: number, isManager: boolean): NodeRow[] => {
      const found = nodes.filter((node) => node.id !== id && (node.role === "manager") === isManager && reachedAt(node).length > 0);
      const first = Math.floor(random() * found.length);
      return [...found.slice(first), ...found.slice(0, first)].slice(0, count);
    };
    const asked = [...some(MANAGERS_ASKED, true), ...some(OTHERS_ASKED, false), ...nodes.filter((node) => node.id === id)];
    const places = [...new Set([...managers.slice(0, MANAGERS_ASKED), ...asked.flatMap(reachedAt)])];
    const own = await interfaces.present(places.map(withoutPort));
    return places.filter((place) => !own.includes(withoutPort(place)));
  }
}

/** Returns a function that says where this host reaches another. */
function placesFrom(nodes: readonly NodeRow[], { id }: StoredSelf): (node: NodeRow) => string[] {
  const own = nodes.find((node) => node.id === id);
  return (node) => placesOf(node, own);
}

/** The hosts of the cluster, from this host's copy of the rows. */
async function nodesOf(store: Store): Promise<NodeRow[]> {
  const { entries } = await partOf(store, CLUSTER_ROWS_PREFIX).survey(NODE_PREFIX);
  return entries.flatMap(({ value }) => {
    try {
      return [readNode(value)];
    } catch {
      return []; // the cluster reports it
    }
  });
}
