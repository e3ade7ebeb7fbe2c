// The history in memory: a row for each service, direction, peer and port. It adds up sightings, keeps within its limits, and decides which
// rows deserve a notice. Each service has its own limits, so one that talks to the whole internet takes nothing from the others.

import { serviceHost } from "../policy/led-names.ts";
import {
  anyPeer,
  checkedAddress,
  checkedCalls,
  checkedNames,
  checkedSubject,
  isUndirected,
  refusedName,
  type Subject,
  serviceName,
} from "./names.ts";
import { type KeptRow, portKey, SERVERS_MAX, ServiceRows } from "./service-rows.ts";
import type { Contents, Gap, Recorder, Result, Row, Service, Sighting } from "./types.ts";

export const DAY_MS = 86_400_000;
export const KEPT_MS = 90 * DAY_MS;
/** For a service and direction. Beyond that, the least telling peers share a row. */
export const SERVICE_ROWS = 200;
/** Once the host has this many, only services with fewer than FEW_ROWS get more. */
export const HOST_ROWS = 20_000;
const FEW_ROWS = 8;
/** Of a service's rows. The rest is kept for calls to neighbours and the LAN. */
const PUBLIC_SHARE = 0.75;
/** Beyond this, the one that was idle longest is forgotten. Scripts may give each container a new name. */
export const SERVICES_MAX = 2000;
/** Shared rows that keep their port may exceed a limit by this factor. */
const WITH_SHARED = 1.25;
const GAP_MS = 15_000;
const GAPS_MAX = 200;
/** Observation takes a refusal of the engine for a closed port or a silent server, and reports it within this time. */
const ECHO_MS = 60_000;
const SAME_ATTEMPT_MS = 1000;
const ANSWER_MS = 5000;
/** Observation reports a connection or a container's start within this time after the audit. */
const AUDIT_MS = 5000;

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

interface Entry extends Mutable<Service> {
  readonly rows: Readonly<Record<Sighting["direction"], ServiceRows>>;
  /** This daemon has seen it. It may still run, however long it has been silent. */
  isPresent: boolean;
  /** When observation last saw one of its containers come or go. Its lists only change with its containers. */
  presentMs: number;
  /** When it has looked up names outside. They never leave this object, and only tell `otherLookupMs`. */
  readonly lookups: Map<string, number>;
}

/** In one literal: with spreads, V8 takes much more time and memory. */
const newRow = ({ service, direction, peer, protocol, port, isTunnelled }: Subject, nowMs: number): KeptRow => ({
  service,
  direction,
  peer,
  protocol,
  port,
  isTunnelled,
  connections: 0,
  sentBytes: 0,
  receivedBytes: 0,
  closed: 0,
  unanswered: 0,
  refused: 0,
  firstMs: nowMs,
  lastMs: nowMs,
  workedMs: 0,
  refusedMs: 0,
  noticedMs: 0,
  notice: undefined,
  result: "unanswered",
  sharedAddress: undefined,
  hostAddress: undefined,
  calledAddresses: undefined,
  askedNames: undefined,
  isDirect: undefined,
  isAudited: undefined,
});

/** Reports whether the row's notice says that a new server didn't answer. */
const isNoticedAsFailing = ({ notice }: Row): boolean => notice?.result === "closed" || notice?.result === "unanswered";

/** The row as it was when it caused its notice, apart from the counts and times. */
const asNoticed = (row: Row): Row => ({ ...row, result: row.notice!.result, isAudited: row.notice!.isAudited });

const rowsOf = ({ rows }: Entry): KeptRow[] => [...rows.out.all(), ...rows.in.all()];

/** Adds a displaced row to the shared one that stands for it from now on. */
function merge(shared: KeptRow, row: Row): void {
  for (const key of ["connections", "sentBytes", "receivedBytes", "closed", "unanswered", "refused"] as const) shared[key] += row[key];
  if (row.lastMs >= shared.lastMs) shared.result = row.result;
  for (const key of ["lastMs", "workedMs", "refusedMs"] as const) shared[key] = Math.max(shared[key], row[key]);
  shared.firstMs = Math.min(shared.firstMs, row.firstMs);
}

function serviceOf({ rows, isPresent: _, presentMs: __, lookups, ...service }: Entry): Service {
  const known = new Set(rows.out.all().flatMap(({ peer, askedNames = [] }) => [peer.name, ...askedNames].map(serviceHost)));
  const times = [...lookups].flatMap(([name, atMs]) => (known.has(serviceHost(name)) ? [] : atMs));
  return times.length === 0 ? service : { ...service, otherLookupMs: Math.max(...times) };
}

/** Reports whether the row stands for servers beyond the limit. */
export const isOverflow = (row: Subject): boolean =>
  row.direction === "out" && ["internet", "others"].includes(row.peer.kind) && !isUndirected(row);

/** Reports whether the user has been told of so many refusals that one more is no news. */
const hasManyRefusals = (rows: ServiceRows): boolean =>
  rows.all().filter(({ noticedMs, refused, isAudited }) => noticedMs !== 0 && (refused > 0 || isAudited)).length > SERVERS_MAX;

/** Reports whether a name's row has the address. After a restart, the daemon doesn't know the lookups of open connections. */
const isKnownByName = (rows: ServiceRows, row: Row): boolean =>
  row.peer.kind === "address" &&
  !row.isDirect &&
  rows.all().some((one) => one.calledAddresses?.includes(row.peer.name) && portKey(one) === portKey(row));

/** Reports whether the service has already called this port of the host by a DNS name. Observation may have guessed that name. */
const isKnownAsNamedHost = (rows: ServiceRows, { peer, protocol, port }: Row): boolean =>
  peer.kind === "host" && rows.all().some((one) => one.hostAddress !== undefined && one.protocol === protocol && one.port === port);

/** Null: it says nothing about that, like the bytes that a client sends. */
function resultOf({ connections, receivedBytes, closed, unanswered, refused }: Sighting, isEcho: boolean): Result | null {
  if (connections > 0) return "ok";
  if (refused > 0) return "refused";
  if (closed + unanswered > 0) return isEcho ? null : closed > 0 ? "closed" : "unanswered";
  return receivedBytes > 0 ? "ok" : null;
}

export class History implements Recorder {
  /** Called when a row deserves a notice. */
  noticed: (row: Row) => void = () => {};
  /** Counts the changes that are worth saving soon, such as new rows. */
  news = 0;
  readonly nowMs: () => number;
  /** The one that was idle longest comes first. */
  readonly #services = new Map<string, Entry>();
  readonly #notices = new Set<Row>();
  readonly #auditedMs = new WeakMap<Row, number>();
  /** Rows that were direct before their service last started. It may use its resolver now. */
  readonly #restarted = new WeakSet<Row>();
  #rowCount = 0;
  #greeted: string;
  #gaps: Gap[];
  #fromMs: number;
  readonly #sandboxesFromMs: number;
  #untilMs: number;
  /** The time since #untilMs is a gap, however short: another daemon has recorded until then. */
  #isInterrupted: boolean;

  constructor(nowMs: () => number, saved?: Contents) {
    this.nowMs = nowMs;
    this.#fromMs = saved?.fromMs ?? nowMs();
    this.#sandboxesFromMs = saved?.sandboxesFromMs ?? this.#fromMs;
    this.#untilMs = saved?.untilMs ?? this.#fromMs;
    this.#isInterrupted = saved !== undefined;
    this.#greeted = saved?.greeted ?? "";
    this.#gaps = [...(saved?.gaps ?? [])];
    for (const service of saved?.services ?? [])
      Object.assign(this.#entry(serviceName(service.name), 0), service, { name: serviceName(service.name) });
    for (const row of saved?.rows ?? []) {
      const subject = checkedSubject(row);
      const entry = this.#services.get(subject.service);
      const checked = {
        sharedAddress: checkedAddress(subject, row.sharedAddress),
        hostAddress: checkedAddress(subject, row.hostAddress),
        calledAddresses: checkedCalls(subject, row.calledAddresses),
        askedNames: checkedNames(subject, row.askedNames),
      };
      if (entry !== undefined && entry.rows[subject.direction].get(subject) === undefined)
        this.#put(entry, Object.assign(newRow(subject, 0), row, subject, checked));
    }
    this.expire();
  }

  present(service: string, fromStart: boolean): void {
    const entry = this.#entry(serviceName(service), this.nowMs());
    entry.isPresent = true;
    entry.presentMs = this.nowMs();
    entry.isStartRecorded ||= fromStart;
    for (const row of fromStart ? entry.rows.out.all() : []) if (row.isDirect) this.#restarted.add(row);
  }

  lookedUp(service: string, name: string): void {
    const entry = this.#services.get(serviceName(service));
    if (entry === undefined || name.endsWith(".arpa")) return;
    if (refusedName(name) !== null && (entry.lookups.has(name) || entry.lookups.size < SERVICE_ROWS)) entry.lookups.set(name, this.nowMs());
    else entry.otherLookupMs = this.nowMs();
  }

  /** Marks a refused lookup as working. A later connection can't do that, because a sidecar may make it, or nobody. */
  answered(service: string, name: string): void {
    const row = this.#lookupOf(service, name);
    if (row?.result !== "refused") return;
    row.result = "ok";
    row.workedMs = this.nowMs();
    row.lastMs = Math.max(row.lastMs, row.workedMs);
  }

  #lookupOf(service: string, name: string): KeptRow | undefined {
    const peer = refusedName(name);
    const rows = this.#services.get(serviceName(service))?.rows.out;
    return peer === null ? undefined : rows?.get({ service, direction: "out", peer, protocol: "", port: 0 });
  }

  /** Forgets the refused lookups of a name that has turned out to be a neighbour's. */
  forgetLookup(service: string, name: string): void {
    const entry = this.#services.get(serviceName(service));
    const row = this.#lookupOf(service, name);
    if (!entry || !row) return;
    this.#remove(entry, row);
    this.news++;
  }

  /** The observed calls of a service to a name. `port` 0: any. */
  callTo(service: string, name: string, port: number): Row | undefined {
    const rows = this.#services.get(service)?.rows.out.all() ?? [];
    return rows.find((row) => row.peer.name === name && [0, row.port].includes(port) && row.calledAddresses !== undefined);
  }

  /** The rows of all ports that the internet has tried. */
  publicVisits(): Row[] {
    return [...this.#services.values()].flatMap(({ rows }) => rows.in.all().filter(({ peer }) => peer.kind === "internet"));
  }

  calledUdpPort(service: string, address: string): number | undefined {
    const rows = this.#services.get(service)?.rows.out.all() ?? [];
    const isThere = (row: Row): boolean => row.peer.name === address || row.calledAddresses?.includes(address) === true;
    return rows.find((row) => row.protocol === "udp" && row.port !== 0 && isThere(row))?.port;
  }

  hasRow(subject: Subject): boolean {
    return this.#services.get(subject.service)?.rows[subject.direction].get(subject) !== undefined;
  }

  add(sighting: Sighting): void {
    const { connections, sentBytes, receivedBytes, closed, unanswered, refused } = sighting;
    if (!(connections + sentBytes + receivedBytes + closed + unanswered + refused > 0) && !sighting.isAudited) return;
    const [nowMs, seen] = [this.nowMs(), checkedSubject(sighting)];
    const entry = this.#entry(seen.service, nowMs);
    const rows = entry.rows[seen.direction];
    const isFull = rows.size >= this.#limitOf(seen);
    const { row, isNew, isOpenEnded } = this.#rowFor(entry, seen, nowMs);
    const isEcho = refused === 0 && row.refusedMs !== 0 && nowMs - row.refusedMs < ECHO_MS;
    const result = resultOf(sighting, isEcho);
    const isFirstSuccess = result === "ok" && row.workedMs === 0;
    const isAudited = sighting.isAudited || (connections > 0 && this.#isLookupAudited(entry, row, sighting, nowMs));
    const isFirstRefusal = (refused > 0 && row.refused === 0) || (isAudited && !row.isAudited && row.protocol !== "");
    this.#noteOrigin(row, sighting);
    if (isAudited) {
      row.isAudited = true;
      this.#auditedMs.set(row, nowMs);
    } else if (refused > 0 || (connections > 0 && !this.#isStillAudited(entry, row, nowMs))) row.isAudited = undefined;

    row.connections += connections;
    row.sentBytes += sentBytes;
    row.receivedBytes += receivedBytes;
    row.refused += refused;
    if (!isEcho) row.closed += closed;
    if (!isEcho) row.unanswered += unanswered;
    row.result = result ?? row.result;
    row.lastMs = Math.max(row.lastMs, nowMs);
    if (result === "ok") row.workedMs = nowMs;
    if (refused > 0) row.refusedMs = nowMs;
    // One attempt that was certainly for this name settles it, but not what a later notice says.
    const shared = checkedAddress(row, sighting.sharedAddress);
    if (isNew || isFirstRefusal || (shared === undefined && result !== null)) row.sharedAddress = shared;
    // A name may move to another server. Refusals don't say whose address it has.
    if (sighting.hostAddress !== undefined || connections > 0) row.hostAddress = checkedAddress(row, sighting.hostAddress);
    // An address whose attempts fail mustn't be allowed because another one works. Datagrams may work without an answer.
    if (sighting.calledAddresses !== undefined && (result === "ok" || row.protocol !== "tcp"))
      row.calledAddresses = checkedCalls(row, [...(row.calledAddresses ?? []), ...sighting.calledAddresses]);

    if (!isNew && !isFirstSuccess && !isFirstRefusal) return;
    // Such rows displace each other without end.
    const isEndless = isFull && (isOpenEnded || rows.isOpenEnded(row));
    // An open port and a refusal are news on a service's first day, too: neither is something to get used to.
    const isUsual = isEndless || (isOpenEnded && row.peer.isPublic);
    const isKnown = (): boolean =>
      isKnownByName(rows, row) || isKnownAsNamedHost(rows, row) || (sighting.isOnHost === true && this.#isKnownToServer(row, nowMs));
    const isNewDestination = isNew && nowMs - entry.firstMs >= DAY_MS && !isUsual && !isKnown() && !this.#wasJustAllowed(row, nowMs);
    const isNewRefusal = isFirstRefusal && !(isEndless && hasManyRefusals(rows));
    const isReachedAfterAll = isFirstSuccess && isNoticedAsFailing(row) && nowMs - row.noticedMs < DAY_MS;
    const isNotice =
      row.direction === "in" ? row.peer.kind === "internet" && isFirstSuccess : isNewRefusal || isNewDestination || isReachedAfterAll;
    if (isNotice || !isEndless) this.news++;
    if (!isNotice || this.#isNoticedByAddress(entry, row, nowMs)) return;
    // The answer to a first datagram comes in a later sighting.
    const isSameAttempt = isReachedAfterAll && nowMs - row.noticedMs < ANSWER_MS;
    row.noticedMs = nowMs;
    row.notice = { result: row.result, isAudited: row.isAudited };
    this.#notices.add(row);
    if (!isSameAttempt) this.noticed(row);
  }

  /** Reports whether the row's name has had a notice about its refused lookup in the last day. Its first connection is then no news. */
  #wasJustAllowed({ service, peer, protocol }: Row, nowMs: number): boolean {
    const lookup = protocol === "" ? undefined : this.#lookupOf(service, peer.name);
    return lookup?.notice?.result === "refused" && nowMs - lookup.noticedMs < DAY_MS;
  }

  /**
   * Reports whether this host has called the row's server before. Calls to a published port at 127.0.0.1 go through docker-proxy on
   * Docker's bridge, so only the server has a row for them. Their client is first seen when the server moves to Weft.
   */
  #isKnownToServer({ peer, protocol, port }: Row, nowMs: number): boolean {
    const visits = peer.kind === "service" ? (this.#services.get(peer.name)?.rows.in.all() ?? []) : [];
    return visits.some(
      (one) => one.peer.kind === "host" && one.protocol === protocol && one.port === port && nowMs - one.firstMs > ECHO_MS,
    );
  }

  #noteOrigin(row: KeptRow, { askedNames, isDirect, connections }: Sighting): void {
    if (askedNames) row.askedNames = checkedNames(row, [...(row.askedNames ?? (row.workedMs === 0 ? [] : [row.peer.name])), ...askedNames]);
    if ((askedNames && connections > 0 && this.#restarted.delete(row)) || isDirect) row.isDirect = isDirect;
  }

  /** Reports whether the list that lacked the row is still the service's. A connection without a report of the audit proves nothing. */
  #isStillAudited(entry: Entry, row: Row | undefined, nowMs: number): boolean {
    const auditedMs = row?.isAudited ? this.#auditedMs.get(row) : undefined;
    return auditedMs !== undefined && (auditedMs > entry.presentMs || nowMs - auditedMs <= AUDIT_MS);
  }

  /** The engine only knows addresses. So it doesn't report a name that the list lacks, if a listed name has the same address. */
  #isLookupAudited(entry: Entry, row: Row, { askedNames }: Sighting, nowMs: number): boolean {
    if (row.peer.kind !== "name") return false;
    return (askedNames ?? [row.peer.name]).some((name) => {
      const lookup = entry.rows.out.get({ ...row, peer: { ...row.peer, name }, protocol: "", port: 0 });
      return this.#isStillAudited(entry, lookup, nowMs);
    });
  }

  tick(): void {
    const nowMs = this.nowMs();
    this.#gaps = this.gaps(nowMs);
    // Joining the oldest two overstates what is missing, and never hides it.
    if (this.#gaps.length > GAPS_MAX) this.#gaps.splice(0, 2, { fromMs: this.#gaps[0]!.fromMs, untilMs: this.#gaps[1]!.untilMs });
    this.#isInterrupted = false;
    this.#untilMs = nowMs;
  }

  /** The times in which no containers were observed, including one that still lasts. */
  gaps(nowMs: number): Gap[] {
    const isOpen = nowMs - this.#untilMs > (this.#isInterrupted ? 0 : GAP_MS);
    return isOpen ? [...this.#gaps, { fromMs: this.#untilMs, untilMs: nowMs }] : this.#gaps;
  }

  /** The rows that have caused a notice in the last day, each with the result that it had then. The latest comes first. */
  notices(isWanted: (row: Row) => boolean = () => true): Row[] {
    const sinceMs = this.nowMs() - DAY_MS;
    for (const row of this.#notices) if (row.noticedMs <= sinceMs) this.#notices.delete(row);
    return Array.from(this.#notices, asNoticed)
      .filter(isWanted)
      .reverse()
      .sort((a, b) => b.noticedMs - a.noticedMs);
  }

  postedMs(service: string): number {
    return this.#services.get(service)?.postedMs ?? 0;
  }

  notePosted(service: string, atMs: number): void {
    const entry = this.#services.get(service);
    if (entry !== undefined) entry.postedMs = atMs;
    this.news++;
  }

  get greeted(): string {
    return this.#greeted;
  }

  noteGreeted(urlHash: string): void {
    this.#greeted = urlHash;
    this.news++;
  }

  /** The rows are the history's own, and keep changing. */
  contents(): Contents {
    const entries = [...this.#services.values()];
    const services = entries.map(serviceOf);
    return {
      fromMs: this.#fromMs,
      sandboxesFromMs: this.#sandboxesFromMs,
      untilMs: this.#untilMs,
      greeted: this.#greeted,
      gaps: this.#gaps,
      services,
      rows: entries.flatMap(rowsOf),
    };
  }

  /** Forgets what has had no traffic for too long. */
  expire(): void {
    const nowMs = this.nowMs();
    const oldestMs = nowMs - KEPT_MS;
    this.#fromMs = Math.max(this.#fromMs, oldestMs);
    this.#gaps = this.#gaps.filter(({ untilMs }) => untilMs > oldestMs);
    for (const entry of this.#services.values()) {
      for (const row of rowsOf(entry)) if (row.lastMs < oldestMs) this.#remove(entry, row);
      if (entry.isPresent) entry.lastMs = nowMs;
      else if (entry.lastMs < oldestMs) this.#forget(entry);
    }
  }

  #entry(name: string, nowMs: number): Entry {
    let entry = this.#services.get(name);
    if (entry === undefined) {
      if (this.#services.size >= SERVICES_MAX) this.#forget(this.#services.values().next().value!);
      const rows = { out: new ServiceRows(), in: new ServiceRows() };
      entry = {
        name,
        firstMs: nowMs,
        lastMs: nowMs,
        postedMs: 0,
        isStartRecorded: false,
        isPresent: false,
        presentMs: 0,
        rows,
        lookups: new Map(),
      };
      this.news++;
    }
    entry.lastMs = Math.max(entry.lastMs, nowMs);
    this.#services.delete(name);
    this.#services.set(name, entry);
    return entry;
  }

  /** The record is then only complete after the service's last traffic. */
  #forget(entry: Entry): void {
    for (const row of rowsOf(entry)) {
      this.#fromMs = Math.max(this.#fromMs, row.lastMs);
      this.#remove(entry, row);
    }
    this.#services.delete(entry.name);
  }

  #put(entry: Entry, row: KeptRow): KeptRow {
    entry.rows[row.direction].put(row);
    if (row.noticedMs !== 0) this.#notices.add(row);
    this.#rowCount++;
    return row;
  }

  #remove(entry: Entry, row: Row): void {
    entry.rows[row.direction].remove(row);
    this.#notices.delete(row);
    this.#rowCount--;
  }

  #limitOf({ peer, direction }: Subject): number {
    return (this.#rowCount < HOST_ROWS ? SERVICE_ROWS : FEW_ROWS) * (peer.isPublic && direction === "out" ? PUBLIC_SHARE : 1);
  }

  /** Returns the subject's own row, or a shared one if no other gives way. `isOpenEnded`: the subject is new, but one of many. */
  #rowFor(entry: Entry, subject: Subject, nowMs: number): { row: KeptRow; isNew: boolean; isOpenEnded: boolean } {
    const rows = entry.rows[subject.direction];
    const known = rows.get(subject);
    if (known !== undefined) return { row: known, isNew: false, isOpenEnded: false };
    const isFull = rows.size >= this.#limitOf(subject);
    const row = this.#put(entry, newRow(subject, nowMs));
    const isOpenEnded = rows.isOpenEnded(row);
    if (!isFull || (subject.peer.name === "" && subject.protocol === "")) return { row, isNew: true, isOpenEnded };
    const least = rows.leastTelling(row, nowMs);
    this.#remove(entry, least);
    const shared = this.#sharedBy(rows, least);
    const before = rows.get(shared);
    if (least === row) return { row: before ?? this.#put(entry, newRow(shared, nowMs)), isNew: before === undefined, isOpenEnded };
    merge(before ?? this.#put(entry, newRow(shared, least.lastMs)), least);
    return { row, isNew: true, isOpenEnded };
  }

  /** Returns the subject of the row that stands for one without room. It keeps the port if other rows have it. */
  #sharedBy(rows: ServiceRows, subject: Subject): Subject {
    const shared = { ...subject, peer: anyPeer(subject.peer.isPublic) };
    const isUsualPort = rows.countOnPort(subject) > 1 && rows.size < this.#limitOf(subject) * WITH_SHARED;
    return isUsualPort || rows.get(shared) !== undefined ? shared : { ...shared, protocol: "", port: 0 };
  }

  /** Reports whether the same attempt has just caused a notice under another name of its address. */
  #isNoticedByAddress(entry: Entry, row: Row, nowMs: number): boolean {
    const isSame = (one: Row): boolean =>
      one.sharedAddress === row.sharedAddress &&
      one.direction === row.direction &&
      portKey(one) === portKey(row) &&
      one.result === row.result;
    return (
      row.sharedAddress !== undefined &&
      rowsOf(entry).some((one) => one.noticedMs !== 0 && nowMs - one.noticedMs < SAME_ATTEMPT_MS && isSame(one))
    );
  }
}
