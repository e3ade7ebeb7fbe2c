// Faults: a bad network between named sandboxes, requested by a test. They only exist in memory, so none survives the daemon, and each has
// an end: with the call that requested it, or at a certain time. The engine knows that time, and ends the fault by itself
// (wasm/tables/fault.ts).
//
//   selectors ─ whenever sandboxes change ─> affected ports ─> declaration of the owner "faults" ─> engine
//
// The controller applies the declaration in the same step as the sandboxes' ports, so a new sandbox can't send before it is affected.
//
// Faults follow names, so a sandbox that is recreated during a fault is affected again. Other hosts whose sandboxes are named have the
// fault too (across-hosts.ts).

import { hash } from "node:crypto";
import { threadsMs } from "../base/clock.ts";
import { forbidden, notFound, unavailable } from "../base/errors.ts";
import { TrackedMap } from "../base/tracked.ts";
import type { DatapathService } from "../datapath/datapath-api.ts";
import type { Declaration, FaultDeclaration, FaultRemoteDeclaration } from "../datapath/declarations.ts";
import type { PlacedStation as Placed } from "../policy/stations.ts";
import type { Selector } from "../records/policies.ts";
import { FaultElsewhere, type FaultOrder, findElsewhere, type OtherHosts } from "./across-hosts.ts";
import { type Addresses, NO_ADDRESSES } from "./addresses.ts";
import { checkEnds, notesOf } from "./check.ts";
import { type Connection, cuts } from "./cuts.ts";
import { doTalk, type Hits, hitsOf, type PlacedStation, partnersOf, type Side, spelled, withHosts } from "./hits.ts";
import { byLabels, checkLabels, type Found, foundHere, unlabelled, withNames } from "./labels.ts";
import { withinProjects } from "./projects.ts";
import { checkEffect, type FaultRequest, LONGEST_MS } from "./request.ts";
import { checkHasProgram, cutsAnswer, type Handshake, type Resetter, resetBy } from "./resets.ts";

export interface Fault extends FaultRequest {
  readonly id: string;
  /** The name of the host where it was set. Null: this host. */
  readonly home: string | null;
  readonly startedAtMs: number;
  readonly endsAtMs: number;
  readonly hits: Hits;
  /** How many delayed packets this host has dropped for lack of room since it started. */
  readonly full: bigint;
  /** Which of the request's words have no effect at the start. */
  readonly notes: readonly string[];
}

/** What faults depend on. */
export interface Sandboxes {
  stations(): readonly Placed[];
  /** Called when faults have begun or ended. Resolves when the data path has accepted what `declaration` returns. */
  follow(): Promise<void>;
  readonly others: OtherHosts;
  addresses(): Addresses;
}

const ALONE: OtherHosts = {
  self: "",
  whyUnreachable: () => "this host isn't in a cluster",
  connect: () => Promise.reject(unavailable("this host isn't in a cluster")),
};

interface Active {
  readonly fault: Omit<Fault, "full" | "hits" | "notes">;
  /** Packets dropped for lack of room before it started. */
  readonly fullBefore: bigint;
  readonly declaration: FaultDeclaration;
  readonly timer: NodeJS.Timeout;
  /** The same fault on other hosts, if this host is its home. */
  readonly elsewhere: FaultElsewhere | null;
  /** Aborted with the reason when the fault ends. */
  readonly end: AbortController;
}

type FaultLog = (level: "info" | "warn", message: string, fields: Readonly<Record<string, unknown>>) => void;

/** The same for the same sandbox in each run, whatever its port's number. */
const numberOf = (name: string): number => hash("sha256", name, "buffer").readUInt32LE();

/**
 * Selected sandboxes and machines that aren't on this host, by address. `near`: the networks on which a sandbox of this host is affected.
 */
function remotesOf(
  all: readonly { readonly fault: { readonly id: string }; readonly hits: Hits }[],
  near: ReadonlySet<string | undefined>,
): FaultRemoteDeclaration[] {
  const found = new Map<string, FaultRemoteDeclaration & { readonly sends: string[]; readonly receives: string[] }>();
  const note = (fault: string, { network, name, sends, receives }: Side, domain: string, address: string, isReceiver: boolean): void => {
    if (!near.has(network)) return;
    const key = `${domain} ${address} ${isReceiver}`;
    const one = found.getOrInsertComputed(key, () => ({ domain, address, isReceiver, sends: [], receives: [], name: numberOf(name) }));
    if (sends) one.sends.push(fault);
    if (receives) one.receives.push(fault);
  };
  for (const { fault, hits } of all) {
    for (const hit of hits.remote) for (const address of hit.place.addresses) note(fault.id, hit, hit.place.domain, address, false);
    // This host also judges the packets that go there.
    for (const hit of hits.outside) for (const end of [false, true]) note(fault.id, hit, hit.place.domain, hit.place.address, end);
  }
  return [...found.values()];
}

export class Faults {
  readonly #datapath: Pick<DatapathService, "stats">;
  readonly #isAllowed: () => boolean;
  readonly #log: FaultLog;
  readonly #active = new TrackedMap<string, Active>();
  #sandboxes: Sandboxes = { stations: () => [], follow: async () => {}, others: ALONE, addresses: () => NO_ADDRESSES };
  #next = 1;
  /** Only an embedded host has programs. */
  #resetter: Resetter | undefined;
  /** Thousands of connections may be diagnosed in one turn of the event loop. */
  #stationsInTurn: readonly PlacedStation[] | null = null;

  constructor(datapath: Pick<DatapathService, "stats">, isAllowed: () => boolean, log: FaultLog) {
    this.#datapath = datapath;
    this.#isAllowed = isAllowed;
    this.#log = log;
  }

  /** Called once, before the first fault. */
  follow(sandboxes: Sandboxes): void {
    this.#sandboxes = sandboxes;
  }

  /** Lets faults reset the connections of this host's programs. */
  resetWith(resetter: Resetter): void {
    this.#resetter = resetter;
  }

  /** Returns what the fault would affect. Throws if it can't start here. `home`: the host where it is set; null: this host. */
  plan(request: FaultRequest, home: string | null = null): Fault {
    const { durationMs } = request;
    checkEffect(request);
    const stations = this.#stations();
    if (home === null) {
      checkLabels(request, stations);
      checkEnds(request, stations, this.#sandboxes.addresses());
      if (request.reset) checkHasProgram(request, stations);
    } else if (!doTalk(request, stations)) {
      // Its home has checked the names. This host doesn't have to know all of them.
      throw notFound("this host doesn't know the sandboxes of the fault");
    }
    const hits = hitsOf(request, stations);
    const [far] = Object.entries(hits.hosts);
    const reason = home === null && far !== undefined ? this.#sandboxes.others.whyUnreachable() : null;
    if (reason !== null) throw forbidden(`${far!.join(" is on host ")}, and ${reason}`);
    const isConcerned = home !== null || hits.nodes.size === 0 || hits.names.size > 0;
    if (isConcerned && !this.#isAllowed())
      throw forbidden(
        'faults are disabled on this host, as on all hosts of a cluster: add "faults.allowed": true to its weft.json and restart its daemon, or start that with --set faults.allowed=true',
      );
    const startedAtMs = Date.now();
    const endsAtMs = startedAtMs + (durationMs ?? LONGEST_MS);
    const notes = home === null ? notesOf(request, stations, this.#sandboxes.addresses()) : [];
    return { ...request, id: "", home, startedAtMs, endsAtMs, hits, full: 0n, notes };
  }

  /** Returns the names of this host's sandboxes that are selected. */
  find(selectors: readonly Selector[]): Found {
    return foundHere(selectors, this.#stations());
  }

  /** Finds out which sandboxes on other hosts have the labels in the request, if this host may ask. */
  async #named(given: FaultRequest): Promise<FaultRequest> {
    const { others } = this.#sandboxes;
    const stations = this.#stations();
    const request = withinProjects(spelled(given, stations), stations);
    const hosts = new Map(unlabelled(request, stations).map(({ elsewhere }) => [elsewhere!.node, elsewhere!.host]));
    if (hosts.size === 0 || others.whyUnreachable() !== null) return request;
    const selectors = byLabels(request);
    const found = await findElsewhere(selectors, hosts, others);
    return withNames(request, stations, found.set("", foundHere(selectors, stations)));
  }

  /** The same, and also asks the other hosts whether it may start there. */
  async try(given: FaultRequest): Promise<Fault> {
    const request = await this.#named(given);
    const planned = this.plan(request);
    const { others } = this.#sandboxes;
    const { nodes } = planned.hits;
    if (nodes.size > 0) await FaultElsewhere.try({ id: "", home: others.self, request }, nodes, others);
    return planned;
  }

  /** Returns once the fault is active on all hosts. */
  async add(given: FaultRequest): Promise<Fault> {
    const request = await this.#named(given);
    const planned = this.plan(request);
    const id = String(this.#next++);
    const { others } = this.#sandboxes;
    const { nodes } = planned.hits;
    if (nodes.size === 0) return await this.#begin({ ...planned, id }, null);
    const order = { id: `${others.self}/${id}`, home: others.self, request };
    const broken = (reason: string): void => void this.#end([id], reason);
    const stations = this.#stations();
    const elsewhere = await FaultElsewhere.begin(order, nodes, others, (node) => partnersOf(request, stations, node), broken);
    try {
      return await this.#begin({ ...planned, id }, elsewhere);
    } catch (error) {
      await elsewhere.end();
      throw error;
    }
  }

  /** Starts a fault of another host. */
  async accept({ id, home, request }: FaultOrder): Promise<void> {
    await this.#begin({ ...this.plan(request, home), id }, null);
  }

  async #begin(planned: Fault, elsewhere: FaultElsewhere | null): Promise<Fault> {
    const { id, both, cut, reject, reset, loss, delayMs, seed, ports } = planned;
    const fullBefore = await this.#fullSoFar();
    const lastsMs = planned.endsAtMs - planned.startedAtMs;
    const { hits: _hits, full: _full, notes: _notes, ...fault } = planned;
    const endsAtMs = Math.floor(threadsMs() + lastsMs) >>> 0;
    const declaration = { id, both, cut, reject, reset, loss, delayMs, seed, ...ports, endsAtMs };
    const timer = setTimeout(() => void this.#end([id], "its time is over"), lastsMs);
    this.#active.set(id, { fault, fullBefore, declaration, timer, elsewhere, end: new AbortController() });
    try {
      await this.#sandboxes.follow();
    } catch (error) {
      await this.#end([id], "it never started");
      throw error;
    }
    this.#log("info", "started a fault", { fault: id, from: planned.hits.from, to: planned.hits.to, by: planned.by });
    if (reset && planned.home === null) {
      this.resetConnections(id);
      await elsewhere?.renewNow();
    }
    return planned;
  }

  /**
   * Resets the connections of this host's programs, if the fault asks for that. It must be active on all hosts by now, or a client could
   * reconnect and then wait for ever. So other hosts do this when the fault is renewed.
   */
  resetConnections(id: string): void {
    const fault = this.#active.get(id)?.fault;
    if (fault?.reset) this.#resetter?.(resetBy(fault, this.#stations(), this.#sandboxes.addresses()), id);
  }

  /** Returns the id of a fault with `reset` because of which a program has to refuse this handshake. */
  refusing(handshake: Handshake): string | undefined {
    for (const { fault } of this.#active.values()) {
      if (fault.reset && cutsAnswer(fault, handshake, this.#stations(), this.#sandboxes.addresses())) return fault.id;
    }
    return undefined;
  }

  /** Aborts with the reason when the fault ends. */
  ended(id: string): AbortSignal {
    return this.#active.get(id)?.end.signal ?? AbortSignal.abort("it has ended");
  }

  /** The name of the host that this fault belongs to. Null: it doesn't exist, or belongs to this host. */
  homeOf(id: string): string | null {
    return this.#active.get(id)?.fault.home ?? null;
  }

  /** How many delayed packets this host has dropped for lack of room since the fault started. */
  async fullHere(id: string): Promise<bigint> {
    const active = this.#active.get(id);
    return active === undefined || active.fault.delayMs === 0 ? 0n : (await this.#fullSoFar()) - active.fullBefore;
  }

  async list(): Promise<Fault[]> {
    if (this.#active.size === 0) return [];
    const stations = this.#stations();
    const all = [...this.#active.values()].map(async ({ fault, elsewhere }) => {
      const far = fault.delayMs > 0 ? await elsewhere?.full() : 0n;
      return { ...fault, hits: hitsOf(fault, stations), full: (await this.fullHere(fault.id)) + (far ?? 0n), notes: [] };
    });
    return await Promise.all(all);
  }

  /** The id of a fault that lets no such connection work. Null: there is none. */
  cutting(connection: Connection): string | null {
    return [...this.#active.values()].find(({ fault }) => cuts(fault, connection, this.#stationsNow()))?.fault.id ?? null;
  }

  /** The names and addresses that each fault selects. */
  ends(): (Pick<Fault, "id"> & Pick<Fault["hits"], "from" | "to">)[] {
    return Array.from(this.#active.values(), ({ fault }) => {
      const { from, to } = hitsOf(fault, this.#stationsNow());
      return { id: fault.id, from, to };
    });
  }

  #stationsNow(): readonly PlacedStation[] {
    if (this.#stationsInTurn === null) {
      this.#stationsInTurn = this.#stations();
      setImmediate(() => {
        this.#stationsInTurn = null;
      });
    }
    return this.#stationsInTurn;
  }

  #stations(all = this.#sandboxes.stations()): PlacedStation[] {
    return withHosts(all, this.#sandboxes.others.self);
  }

  async #fullSoFar(): Promise<bigint> {
    const { drops } = await this.#datapath.stats();
    return drops.find(({ name }) => name === "fault-full")?.value ?? 0n;
  }

  /** Ends faults, and returns them as they were. Throws NOT_FOUND, and ends none, if one doesn't exist. */
  async remove(ids: readonly string[], reason: string): Promise<Fault[]> {
    const all = await this.list();
    const found = ids.map((id) => {
      const fault = all.find((one) => one.id === id);
      if (fault === undefined) throw notFound(`no fault ${id} is active: list the faults with \`weft fault ls\``);
      return fault;
    });
    await this.#end(ids, reason);
    return found;
  }

  async #end(ids: readonly string[], reason: string): Promise<void> {
    const ending = ids.flatMap((id) => this.#active.get(id) ?? []);
    for (const { fault, timer } of ending) {
      clearTimeout(timer);
      this.#active.delete(fault.id);
    }
    await this.#sandboxes
      .follow()
      .catch((error: Error) => this.#log("warn", "cannot remove faults: they end when they expire", { error: error.message }));
    await Promise.all(ending.map(({ elsewhere }) => elsewhere?.end()));
    const isSlow = ending.some(({ fault }) => fault.delayMs > 0);
    const full = isSlow ? await this.#fullSoFar().catch(() => 0n) : 0n;
    for (const { fault, fullBefore, end } of ending) {
      this.#log("info", "a fault has ended", { fault: fault.id, reason });
      if (fault.delayMs > 0 && full > fullBefore) {
        const lost = { fault: fault.id, packets: String(full - fullBefore) };
        this.#log("warn", "packets were lost instead of delayed, because too many were waiting: increase faults.mib", lost);
      }
      end.abort(reason);
    }
  }

  /** What the faults need from the data path. Null: there are none. */
  declaration(placed: () => readonly Placed[]): Declaration | null {
    if (this.#active.size === 0) return null;
    const stations = this.#stations(placed());
    const active = [...this.#active.values()];
    const hits = active.map(({ fault }) => ({ fault, hits: hitsOf(fault, stations) }));
    const faultSides = hits.flatMap(({ fault, hits: { sends, receives, names } }) =>
      Array.from(names, ([port, name]) => ({
        ...{ fault: fault.id, port, sends: sends.has(port), receives: receives.has(port) },
        name: numberOf(name),
      })),
    );
    const networks = new Map(stations.map(({ endpoint, network }) => [endpoint, network]));
    const near = new Set(faultSides.map(({ port }) => networks.get(port)));
    return { faults: active.map(({ declaration }) => declaration), faultSides, faultRemotes: remotesOf(hits, near) };
  }
}
