// Merges several hosts' reports about their connections into one list. Both hosts of a connection see it. It is in the list once, with the
// figures of one of them, its source, and with what either host knows about services and rules.
//
// Each host has its own numbers and its own clock. The list has new numbers and this host's times.
import { setImmediate as turn } from "node:timers/promises";
import { invalidArgument } from "../../base/errors.ts";
import type { Connection, Connection__Output } from "../generated/weft/v1/Connection.ts";
import type { ConnectionDrop } from "../generated/weft/v1/ConnectionDrop.ts";
import type { ConnectionEnd__Output } from "../generated/weft/v1/ConnectionEnd.ts";
import type { MissingHost } from "../generated/weft/v1/MissingHost.ts";
import type { WatchConnectionsResponse, WatchConnectionsResponse__Output } from "../generated/weft/v1/WatchConnectionsResponse.ts";
import { messagesOf } from "./messages.ts";

/** How many connections are written before other work gets a turn. */
const CHUNK = 1000;
/** Clocks that differ by less than this count as equal. */
const SKEW_MS = 1000;
/** For so many readings after the end of a connection, the other host may still report it for the first time. */
const LATE_READINGS = 5;

/** A host of the cluster, by the id and the name of its row. */
export interface WatchedHost {
  readonly id: string;
  readonly name: string;
}

interface End {
  readonly number: number;
  readonly key: string;
  /** What hosts report about it, with their numbers. */
  readonly views: Map<Feed, ConnectionEnd__Output>;
  /** What the list contains, even if no host has it any longer. */
  shown: ConnectionEnd__Output;
  /** After which list the last host forgot it. */
  forgottenIn: number;
}

/** What one host reports about a connection. */
interface Part {
  readonly one: Connection__Output;
  readonly client: End;
  readonly server: End;
  readonly service: End | undefined;
  /** Whether the server is on the host that reports this. */
  readonly isServerHere: boolean;
}

interface Call {
  readonly number: number;
  readonly keys: readonly string[];
  readonly parts: Map<Feed, Part>;
  source: Feed;
  /** Of the client, as reported by the first host. */
  readonly place: string;
  /** Bytes and packets, starting with those of the end at this place. They only grow, whatever the source is. */
  readonly sent: [number, number, number, number];
  /** In which reading it ended. */
  endedIn: number | undefined;
  isTold: boolean;
}

/** What one host reports. */
interface Feed {
  readonly host: WatchedHost;
  readonly ends: Map<number, End>;
  readonly calls: Map<string, Call>;
  readonly drops: Map<number, number>;
  /** Its last reading, and that of the last list, by its own clock. */
  readMs: number;
  listedMs: number;
  /** Time between the two. 0: there is only one reading. */
  intervalMs: number;
  /** To be added to its times. */
  skewMs: number;
  /** What it can't see. */
  unseen: readonly string[];
}

const clientPlace = ({ one, client }: Part): string => `${client.shown.address} ${one.clientPort}`;

/** Reports whether a host has forwarded the connection to a service to another host, which chooses the member. */
const isPassedOn = ({ server }: Part): boolean => server.shown.kind === "service";

/** The key by which both hosts identify the same connection, though they may only guess which side opened it. */
function keysOf(part: Part): string[] {
  const { one, client, server, service } = part;
  if (one.summed) return []; // only one host reports it
  const called = isPassedOn(part) ? server : service;
  const places = [clientPlace(part), `${server.shown.address} ${one.serverPort}`].sort();
  return [
    ...(isPassedOn(part) ? [] : [[client.shown.networkId, one.protocol, ...places].join("\n")]),
    ...(called === undefined ? [] : [[called.shown.id, one.protocol, clientPlace(part), one.serverPort].join("\n")]),
  ];
}

/** Bytes and packets, those of the end at `place` first. */
function sentIn(part: Part, place: string): [number, number, number, number] {
  const { clientBytes, clientPackets, serverBytes, serverPackets } = part.one;
  const [client, server] = [
    [Number(clientBytes), Number(clientPackets)],
    [Number(serverBytes), Number(serverPackets)],
  ] as [[number, number], [number, number]];
  return clientPlace(part) === place ? [...client, ...server] : [...server, ...client];
}

/** A time that can't be parsed stays as it is. */
function shifted(time: string, { skewMs }: Feed): string {
  const ms = Date.parse(time) + skewMs;
  return skewMs === 0 || Number.isNaN(ms) ? time : new Date(ms).toISOString();
}

/** The server's host knows the cause best. */
function diagnosisOf({ one }: Part, all: readonly Part[]): Connection__Output["diagnosis"] {
  if (one.summed) return one.diagnosis;
  if (one.serverBytes !== "0") return null;
  return all.find((part) => part.one.diagnosis && part.isServerHere)?.one.diagnosis ?? one.diagnosis ?? null;
}

export class Merger {
  readonly #self: WatchedHost;
  readonly #feeds = new Map<string, Feed>();
  readonly #ends = new Map<string, End>();
  /** Open connections, and some that have just ended. */
  readonly #calls = new Map<string, Call>();
  #ended: Call[] = [];
  #numbers = 0;
  #lists = 0;
  #changedEnds = new Set<End>();
  #changedCalls = new Set<Call>();
  #changedDrops = new Map<number, ConnectionDrop>();
  /** Ends that no host has any more. They are removed with the list after the next, which may have their last connections. */
  readonly #forgotten = new Set<End>();
  #goneDrops: number[] = [];
  #missed = { drops: 0, connections: 0 };
  /** Resolves when no list is being built. Hosts must wait while one is. */
  ready: Promise<void> = Promise.resolve();

  /** `self`: the host whose clients get the list. */
  constructor(self: WatchedHost) {
    this.#self = self;
  }

  /** Adds a WatchConnections message from a host. `nowMs`: when it arrived. */
  take(host: WatchedHost, news: WatchConnectionsResponse__Output, nowMs: number): void {
    const readMs = Date.parse(news.at);
    if (Number.isNaN(readMs)) throw invalidArgument(`it sent "${news.at}" instead of a timestamp`);
    const feed = this.#feeds.get(host.id) ?? this.#begin(host);
    if (readMs !== feed.readMs) {
      feed.intervalMs = feed.listedMs === 0 ? 0 : readMs - feed.listedMs;
      feed.readMs = readMs;
      if (Math.abs(nowMs - readMs - feed.skewMs) > SKEW_MS) feed.skewMs = nowMs - readMs;
    }
    for (const end of news.ends) this.#takeEnd(feed, end);
    for (const one of news.connections) this.#takeConnection(feed, one);
    for (const drop of news.drops) {
      const [from, to] = [feed.ends.get(drop.from), feed.ends.get(drop.to)];
      const number = feed.drops.getOrInsertComputed(drop.number, () => ++this.#numbers);
      const lastAt = shifted(drop.lastAt, feed);
      this.#changedDrops.set(number, { ...drop, number, from: from?.number ?? 0, to: to?.number ?? 0, lastAt });
    }
    for (const number of news.goneDrops) this.#forgetDrop(feed, number);
    for (const number of news.goneEnds) this.#forgetEnd(feed, number);
    if (!news.more) feed.unseen = news.unseen ?? [];
    this.#missed.drops += Number(news.unlistedDrops);
    this.#missed.connections += Number(news.unlistedConnections);
  }

  /** The host no longer reports anything. What others report about its connections remains. */
  lose({ id }: WatchedHost): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    this.#feeds.delete(id);
    for (const call of feed.calls.values()) {
      if (call.endedIn !== undefined) continue;
      const other = [...call.parts].find(([one, part]) => one !== feed && !part.one.ended);
      if (call.source === feed && other !== undefined) [call.source] = other;
      if (call.source === feed) {
        this.#end(call);
        // It may continue, and be a new connection when its host is back.
        this.#forgetCall(call);
      } else call.parts.delete(feed);
      this.#changedCalls.add(call);
    }
    for (const number of feed.drops.keys()) this.#forgetDrop(feed, number);
    for (const number of feed.ends.keys()) this.#forgetEnd(feed, number);
  }

  /**
   * Returns what has changed since the last list. `missingHosts`: hosts that nothing is currently known about. The main thread also answers
   * DNS, so other work gets its turn in between.
   */
  async list(atMs: number, missingHosts: MissingHost[]): Promise<AsyncGenerator<WatchConnectionsResponse>> {
    const ends = [...this.#changedEnds].map(({ shown }) => shown);
    const calls = [...this.#changedCalls];
    const drops = [...this.#changedDrops.values()];
    const goneEnds = this.#forgetEnds();
    const goneDrops = this.#goneDrops;
    const missed = { unlistedDrops: String(this.#missed.drops), unlistedConnections: String(this.#missed.connections) };
    [this.#changedEnds, this.#changedCalls, this.#changedDrops] = [new Set(), new Set(), new Map()];
    [this.#goneDrops, this.#missed] = [[], { drops: 0, connections: 0 }];
    for (const feed of this.#feeds.values()) feed.listedMs = feed.readMs;
    this.#lists++;
    this.#ended = this.#ended.filter((call) => {
      if (this.#lists - call.endedIn! <= LATE_READINGS) return true;
      this.#forgetCall(call);
      return false;
    });
    const connections: Connection[] = [];
    const listed = Promise.withResolvers<void>();
    this.ready = listed.promise;
    try {
      for (const call of calls) {
        connections.push(this.#messageOf(call));
        if (connections.length % CHUNK === 0) await turn();
      }
    } finally {
      listed.resolve();
    }
    const unseen = [...this.#feeds.values()].flatMap(({ host, unseen }) => unseen.map((text) => `on host ${host.name}, ${text}`));
    return messagesOf(atMs, { ends, connections, drops }, { goneEnds, goneDrops, missingHosts, unseen, ...missed });
  }

  #begin(host: WatchedHost): Feed {
    const feed = {
      ...{ host, ends: new Map(), calls: new Map(), drops: new Map() },
      ...{ readMs: 0, listedMs: 0, intervalMs: 0, skewMs: 0, unseen: [] },
    };
    this.#feeds.set(host.id, feed);
    return feed;
  }

  // ── ends ──

  #takeEnd(feed: Feed, view: ConnectionEnd__Output): void {
    const { kind, networkId, address, id } = view;
    const host = view.host || feed.host.name;
    // On some networks, all hosts use the same address.
    const place = address === "" ? `${host} ${id || view.name}` : ["gateway", "host"].includes(kind) ? `${address} ${host}` : address;
    // Each host has its own network "host", and on Docker's networks one address may have several names.
    const key = view.observed ? `${host} ${networkId} ${address} ${id || view.name}` : `${networkId} ${place}`;
    // An end that turns out to be another keeps its number.
    let end = feed.ends.get(view.number) ?? this.#ends.get(key);
    if (end === undefined) {
      end = { number: ++this.#numbers, key, views: new Map(), shown: view, forgottenIn: 0 };
      this.#ends.set(key, end);
    }
    feed.ends.set(view.number, end);
    end.views.set(feed, view);
    this.#forgotten.delete(end);
    this.#look(end);
  }

  #forgetEnd(feed: Feed, number: number): void {
    const end = feed.ends.get(number);
    if (end === undefined) return;
    feed.ends.delete(number);
    // The host may have given it a different number in the same message.
    if (end.views.get(feed)?.number === number) end.views.delete(feed);
    if (end.views.size > 0) this.#look(end);
    else {
      end.forgottenIn = this.#lists;
      this.#forgotten.add(end);
    }
  }

  /** Returns the numbers of ends that were forgotten before the last list. */
  #forgetEnds(): number[] {
    const gone = [...this.#forgotten].filter(({ forgottenIn }) => forgottenIn < this.#lists);
    for (const end of gone) {
      this.#forgotten.delete(end);
      this.#ends.delete(end.key);
    }
    return gone.map(({ number }) => number);
  }

  /** Chooses what the list contains about an end: its own host knows most about it, and after that any host that has a name for it. */
  #look(end: End): void {
    const rank = ({ kind, host, name }: ConnectionEnd__Output): number =>
      (kind === "outside" ? 0 : host === "" ? 4 : 2) + (name === "" ? 0 : 1);
    const [[{ host: teller }, view]] = [...end.views].sort(([, a], [, b]) => rank(b) - rank(a)) as [[Feed, ConnectionEnd__Output]];
    const place = view.host || (["outside", "service"].includes(view.kind) ? "" : teller.name);
    const host = place === this.#self.name ? "" : place;
    // A host is only a gateway to itself.
    const self = { kind: "gateway", id: "", name: "" };
    const other = { kind: "host", id: view.id || teller.id, name: place };
    const isHost = ["gateway", "host"].includes(view.kind);
    end.shown = { ...view, ...(!isHost ? {} : host === "" ? self : other), number: end.number, host };
    this.#changedEnds.add(end);
  }

  #forgetDrop(feed: Feed, number: number): void {
    const known = feed.drops.get(number);
    if (known === undefined) return;
    feed.drops.delete(number);
    this.#goneDrops.push(known);
  }

  // ── connections ──

  #takeConnection(feed: Feed, one: Connection__Output): void {
    const [client, server] = [feed.ends.get(one.client), feed.ends.get(one.server)];
    if (client === undefined || server === undefined) return; // the message is malformed
    const part = { one, client, server, service: feed.ends.get(one.service), isServerHere: server.views.get(feed)?.host === "" };
    const call = feed.calls.get(one.number) ?? this.#callOf(feed, part);
    const before = call.parts.get(feed);
    call.parts.set(feed, part);
    if (one.ended) feed.calls.delete(one.number);
    else feed.calls.set(one.number, call);
    if (call.endedIn !== undefined) return;
    if (call.source === feed && before !== undefined) {
      const [now, then] = [sentIn(part, call.place), sentIn(before, call.place)];
      call.sent.forEach((sum, n) => {
        call.sent[n] = sum + Math.max(0, now[n]! - then[n]!);
      });
    }
    const isNews = before === undefined || before.one.verdict !== one.verdict || before.one.rule !== one.rule;
    if (before === undefined && this.#knowsMore(part, call.parts.get(call.source)!)) call.source = feed;
    if (call.source === feed || isNews) this.#changedCalls.add(call);
    if (call.source === feed && one.ended) this.#end(call);
  }

  /**
   * The host of a service's member knows which member answers. The host that has been watching for longer knows which side opened the
   * connection.
   */
  #knowsMore(part: Part, other: Part): boolean {
    return isPassedOn(part) === isPassedOn(other) ? other.one.older && !part.one.older : isPassedOn(other);
  }

  /** Returns the connection that the other host has reported, or a new one. */
  #callOf(feed: Feed, part: Part): Call {
    const free: string[] = [];
    for (const places of keysOf(part)) {
      // Several pings may exist between the same places at the same time. With ports, that isn't possible.
      for (let nth = 0; ; nth++) {
        const key = `${places}\n${nth}`;
        const known = this.#calls.get(key);
        const isOver = known === undefined || known.endedIn !== undefined;
        // What is first reported after the connection's end is the same connection if it has also ended there.
        if (known !== undefined && !known.parts.has(feed) && (!isOver || part.one.ended)) return known;
        if (!isOver) continue;
        free.push(key);
        break;
      }
    }
    const place = clientPlace(part);
    const call: Call = {
      ...{ number: ++this.#numbers, keys: free, parts: new Map(), source: feed, place, sent: sentIn(part, place) },
      ...{ endedIn: undefined, isTold: false },
    };
    for (const key of free) this.#calls.set(key, call);
    return call;
  }

  #forgetCall(call: Call): void {
    for (const key of call.keys) if (this.#calls.get(key) === call) this.#calls.delete(key);
  }

  #end(call: Call): void {
    call.endedIn = this.#lists;
    this.#ended.push(call);
  }

  /** Reports whether lists have the end, even if this list is the last. */
  #isTold(end: End): boolean {
    return this.#ends.get(end.key) === end;
  }

  #messageOf(call: Call): Connection {
    const { source, sent } = call;
    const own = call.parts.get(source)!;
    const all = [...call.parts.values()];
    const refusal = all.find(({ one }) => one.verdict === "refused");
    const rules = all.flatMap(({ one }) => (one.rule === "" ? [] : one.rule.split(", ")));
    // The client's host chose the member, and the other host only knows the member.
    const called = all.find(({ service }) => service !== undefined && this.#isTold(service));
    const isTurned = clientPlace(own) !== call.place;
    const [client, server] = isTurned ? [2, 0] : [0, 2];
    // All hosts use the same address towards such a member, so only the first host knows the client.
    const caller = all.find((one) => isPassedOn(one) && this.#isTold(one.client)) ?? own;
    // Another client may have been watching the host for a long time.
    const knownMs = call.isTold ? 0 : Math.round(source.readMs - Date.parse(own.one.beganAt));
    call.isTold = true;
    const diagnosis = refusal === undefined ? diagnosisOf(own, all) : null;
    // One literal, because there may be thousands: with spreads, V8 takes much longer.
    return {
      number: String(call.number),
      protocol: own.one.protocol,
      client: caller.client.number,
      clientPort: own.one.clientPort,
      server: own.server.number,
      serverPort: own.one.serverPort,
      service: called?.service?.number ?? 0,
      servicePort: called?.one.servicePort ?? 0,
      publishedPort: Math.max(...all.map(({ one }) => one.publishedPort)),
      clientBytes: String(sent[client]),
      clientPackets: String(sent[client + 1]),
      serverBytes: String(sent[server]),
      serverPackets: String(sent[server + 1]),
      beganAt: shifted(own.one.beganAt, source),
      older: own.one.older,
      verdict: refusal?.one.verdict ?? (diagnosis === null ? own.one.verdict : "failed"),
      diagnosis,
      rule: refusal?.one.rule ?? [...new Set(rules)].join(", "),
      ended: call.endedIn !== undefined,
      intervalMs: Math.max(own.one.intervalMs || source.intervalMs, knownMs),
      summed: own.one.summed ?? null,
    };
  }
}
