// Multicast snooping (RFC 4541): learns from IGMP and MLD who wants which groups, and tells the engines (wasm/state/group.ts). Like learned
// MACs, none of this is declared. An engine that knows nothing floods, so nothing is lost after a restart.
//
//   the first report or packet of a group ─> two queries ─> groups only go to their members ─> a query every two minutes
//
// So a network without multicast has no queries and costs nothing. Queries also go to other hosts, and the kernels of sandboxes answer
// them. So other VXLAN devices needn't take part. A host leaves its query out if it has heard another one, unless a
// member hasn't answered that.
//
// A sandbox's firewall may drop queries. So the groups that a sandbox has joined and not left are remembered (joined.ts), and this host
// answers for the members that don't: to itself, and to other hosts.
import {
  HEARD_DATA,
  HEARD_MESSAGE,
  HEARD_NEWCOMER,
  HEARD_SILENT,
  PLACE_DOMAIN_SHIFT,
  PLACE_IPV6,
  STATION_VTEP,
} from "../../../wasm/shared/abi.ts";
import type { Clock, Timers } from "../../base/clock.ts";
import { type Address, type Family, formatAddress } from "../../net/address.ts";
import type { FdbEntry } from "../datapath-api.ts";
import type { GroupChanges, Heard } from "../messages.ts";
import type { Joined } from "./joined.ts";
import { type Keys, type Membership, Memberships } from "./memberships.ts";
import {
  generalQuery,
  groupMac,
  groupQuery,
  groupsReport,
  isSnooped,
  QUERY_INTERVAL_S,
  readMessage,
  routerAdvertisement,
} from "./messages.ts";

const INTERVAL_MS = 1000 * QUERY_INTERVAL_S;
const ANSWER_MS = 10_000;
const QUICK_ANSWER_MS = 1000;
/** A second query makes up for a lost packet. By then, a new host knows this one too. */
const QUICK_QUERIES_MS = [0, 1500];
const LEARNED_MS = 3000;
/** Hosts that have heard the same query wait for different times, so that only one of them sends the next. */
const SPREAD_MS = 5000;
const UNANSWERED_MS = INTERVAL_MS + SPREAD_MS + ANSWER_MS;
/** A member may miss two queries. */
const EXPIRY_MS = 2 * UNANSWERED_MS + ANSWER_MS;
/** The time that an answer may be under way. */
const TRANSIT_MS = 250;
/** So many groups fit into a report of 1280 bytes. A host with more silent members asks for all groups. */
const REPORTED_MAX = 50;
/** Limits the queries that leaves cause. Other groups stay until they expire. */
const LEAVING_MAX = 32;

export interface SnoopingOptions {
  /** The names for the engines' numbers. Undefined: there is no such thing any more. */
  readonly names: Readonly<Record<"domain" | "port" | "vtep", (index: number) => string | undefined>>;
  readonly joined: Joined;
  /** Changes the groups of all engines. */
  readonly change: (changes: GroupChanges) => void;
  readonly query: (domain: number, frame: Uint8Array) => void;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
}

/** One family in one bridge domain. */
interface Link {
  readonly domain: number;
  readonly name: string;
  readonly family: Family;
  readonly memberships: Memberships;
  isSnooped: boolean;
  /** When the last general query was sent or heard. */
  askedMs: number;
  /** Until then, a new VTEP needs no queries of its own. */
  hurriesMs: number;
  /** The times for answers that are running. */
  readonly answering: Set<number>;
  /** How many groups wait for a member after a leave. */
  leaving: number;
}

export class Snooping {
  readonly #options: SnoopingOptions;
  /** By their places. */
  readonly #links = new Map<number, Link>();
  readonly #cancels = new Set<() => void>();
  #changed: number[] = [];
  readonly #keys: Keys = { count: 0, set: (last, place, isWanted) => void this.#changed.push(last, place, Number(isWanted)) };

  constructor(options: SnoopingOptions) {
    this.#options = options;
  }

  heard(records: readonly Heard[]): void {
    const snooped = new Set<Link>();
    for (const record of records) {
      const { kind, domain, isIpv6 } = record;
      if (kind === HEARD_NEWCOMER) {
        for (const link of this.#links.values()) if (link.domain === domain) this.#hurry(link);
      } else if (kind === HEARD_MESSAGE) this.#read(record);
      // Other hosts then send all groups here.
      else if (kind === HEARD_SILENT) this.#options.query(domain, routerAdvertisement(isIpv6 ? 6 : 4));
      else {
        const link = this.#linkOf(domain, isIpv6);
        if (kind !== HEARD_DATA) link?.memberships.join(this.#membership(record.station, null), 0);
        else if (link?.isSnooped) snooped.add(link);
      }
    }
    // The engine that has heard the data may be a new one.
    for (const { memberships } of snooped) memberships.repeat();
    this.#flush([...snooped]);
  }

  #read({ domain, station, isIpv6, frame }: Heard): void {
    const { joined, names } = this.#options;
    const family = isIpv6 ? 6 : 4;
    const message = readMessage(frame, family);
    if (message === null) return;
    if (message.kind === "query") {
      const isNeeded = !message.isOfWeft || joined.has(names.domain(domain) ?? "", family);
      const link = isNeeded ? this.#linkOf(domain, isIpv6) : this.#links.get(placeOf(domain, isIpv6));
      if (link !== undefined && message.isGeneral) this.#asked(link, message.answerMs < ANSWER_MS ? QUICK_ANSWER_MS : ANSWER_MS);
      if (!message.isOfWeft) link?.memberships.join(this.#membership(station, null), 0);
      return;
    }
    const { sender, isOld } = message;
    for (const { group, step } of message.changes.filter(({ group }) => isSnooped(group))) {
      const link = this.#linkOf(domain, isIpv6);
      if (link === undefined) return;
      // A station that blocks some sources may still want others. If it doesn't say so, its membership expires.
      if ((station & STATION_VTEP) === 0) joined.set(link.name, { port: station, group, sender }, step === "join");
      if (step === "join") {
        link.memberships.join(this.#membership(station, group), sender);
        // A host that doesn't snoop passes the report on, and then its own members stay silent.
        if (isOld) link.memberships.join(this.#membership(STATION_VTEP, group), 0);
      } else if (step === "leave") {
        if (isOld && link.memberships.find(station, group, sender) !== undefined) this.#askForOthers(link, station, group);
        link.memberships.leave(station, group, sender);
      }
    }
  }

  /**
   * Members of IGMPv2 and MLDv1 behind one port stay silent for each other. So after a leave, the station keeps the group until they have
   * been asked (RFC 2236, section 3). Each host asks for its own ports.
   */
  #askForOthers(link: Link, station: number, group: Address): void {
    const meanwhile = this.#membership(station, group);
    link.memberships.join(meanwhile, 0);
    if (link.leaving >= LEAVING_MAX) return;
    link.leaving++;
    if ((station & STATION_VTEP) === 0) this.#options.query(link.domain, groupQuery(group, QUICK_ANSWER_MS));
    this.#after(link, QUICK_ANSWER_MS + TRANSIT_MS, () => {
      link.leaving--;
      if (link.memberships.find(station, group, 0) === meanwhile) link.memberships.leave(station, group, 0);
      this.#flush([]);
    });
  }

  #membership(station: number, group: Membership["group"]): Membership {
    return { station, group, heardMs: this.#options.clock.monotonicMs() };
  }

  /** Begins to snoop if that is new. Undefined: the domain was removed in the meantime. */
  #linkOf(domain: number, isIpv6: boolean): Link | undefined {
    const [place, name] = [placeOf(domain, isIpv6), this.#options.names.domain(domain)];
    const known = this.#links.get(place);
    if (known?.name === name) return known;
    if (known !== undefined) this.#forget(known);
    if (name === undefined) return undefined;
    const memberships = new Memberships(place, this.#keys);
    const link: Link = {
      ...{ domain, name, family: isIpv6 ? 6 : 4, memberships },
      ...{ isSnooped: false, askedMs: 0, hurriesMs: 0, answering: new Set(), leaving: 0 },
    };
    this.#links.set(place, link);
    this.#hurry(link);
    this.#after(link, LEARNED_MS, () => {
      link.isSnooped = true;
      this.#flush([link]);
      this.#round(link);
    });
    return link;
  }

  #hurry(link: Link): void {
    const nowMs = this.#options.clock.monotonicMs();
    // Hosts often join together, and the second query is still to come.
    if (nowMs < link.hurriesMs) return;
    link.hurriesMs = nowMs + QUICK_ANSWER_MS / 2;
    for (const ms of QUICK_QUERIES_MS) this.#after(link, ms, () => this.#ask(link, QUICK_ANSWER_MS));
  }

  #round(link: Link): void {
    const nowMs = this.#options.clock.monotonicMs();
    link.memberships.expire(({ station, heardMs }) => nowMs - heardMs >= EXPIRY_MS || this.#to(station) === null);
    this.#flush([]);
    const isUnanswered = ({ group, heardMs }: Membership): boolean => group !== null && nowMs - heardMs >= UNANSWERED_MS;
    const isDue = nowMs - link.askedMs >= INTERVAL_MS || [...link.memberships].some(isUnanswered);
    if (isDue) this.#ask(link, ANSWER_MS);
    const waitMs = Math.max(link.askedMs + INTERVAL_MS - nowMs, ANSWER_MS) + SPREAD_MS * (0.2 + 0.8 * Math.random());
    this.#after(link, waitMs, () => this.#round(link));
  }

  #ask(link: Link, answerMs: number): void {
    this.#asked(link, answerMs);
    this.#options.query(link.domain, generalQuery(link.family, answerMs));
  }

  /** Call this for each general query, whoever has sent it. */
  #asked(link: Link, answerMs: number): void {
    const askedMs = this.#options.clock.monotonicMs();
    link.askedMs = askedMs;
    if (link.answering.has(answerMs)) return;
    link.answering.add(answerMs);
    this.#after(link, answerMs + TRANSIT_MS, () => {
      link.answering.delete(answerMs);
      this.#answerForSilent(link, askedMs);
    });
  }

  #answerForSilent({ domain, name, family, memberships }: Link, askedMs: number): void {
    const groups = new Map<bigint, Address>();
    for (const { port, group, sender } of this.#options.joined.of(name, family)) {
      if ((memberships.find(port, group, sender)?.heardMs ?? Number.NEGATIVE_INFINITY) >= askedMs) continue;
      memberships.join(this.#membership(port, group), sender);
      groups.set(group.value, group);
    }
    this.#flush([]);
    if (groups.size === 0) return;
    this.#options.query(domain, groups.size > REPORTED_MAX ? routerAdvertisement(family) : groupsReport(family, [...groups.values()]));
  }

  /** Does nothing if the link's domain is gone by then. */
  #after(link: Link, ms: number, work: () => void): void {
    const cancel = this.#options.timers.after(ms, () => {
      this.#cancels.delete(cancel);
      if (this.#links.get(placeOf(link.domain, link.family === 6)) !== link) return;
      if (this.#options.names.domain(link.domain) === link.name) return work();
      this.#forget(link);
      this.#flush([]);
    });
    this.#cancels.add(cancel);
  }

  #forget({ domain, family, memberships }: Link): void {
    memberships.expire(() => true);
    this.#links.delete(placeOf(domain, family === 6));
  }

  #flush(links: readonly Link[]): void {
    if (this.#changed.length + links.length === 0) return;
    const snooped = links.map(({ domain, family }) => [domain, Number(family === 6)] as const);
    this.#options.change({ keys: Uint32Array.from(this.#changed), snooped });
    this.#changed = [];
  }

  /** Null: the station is gone. */
  #to(station: number): FdbEntry["to"] | null {
    const { names } = this.#options;
    if (station === STATION_VTEP) return { vtep: "all" };
    const name = station & STATION_VTEP ? names.vtep(station & ~STATION_VTEP) : names.port(station);
    return name === undefined ? null : station & STATION_VTEP ? { vtep: name } : { port: name };
  }

  /** An entry for each group and station. */
  entries(): FdbEntry[] {
    const nowMs = this.#options.clock.monotonicMs();
    const entries = new Map<string, FdbEntry>();
    for (const { name: domain, family, memberships } of this.#links.values()) {
      for (const { station, group, heardMs } of memberships) {
        const [to, text] = [this.#to(station), group === null ? `all IPv${family}` : formatAddress(group)];
        const entry = to && {
          domain,
          mac: groupMac(group ?? { family, value: 0n }),
          group: text,
          to,
          static: false,
          ageS: (nowMs - heardMs) / 1000,
        };
        const key = `${domain} ${station} ${text}`;
        if (entry !== null && entry.ageS < (entries.get(key)?.ageS ?? Number.POSITIVE_INFINITY)) entries.set(key, entry);
      }
    }
    return [...entries.values()];
  }

  end(): void {
    for (const cancel of this.#cancels) cancel();
    this.#cancels.clear();
    this.#links.clear();
    this.#keys.count = 0;
    this.#options.joined.end();
  }
}

const placeOf = (domain: number, isIpv6: boolean): number => (domain << PLACE_DOMAIN_SHIFT) | (isIpv6 ? PLACE_IPV6 : 0);
