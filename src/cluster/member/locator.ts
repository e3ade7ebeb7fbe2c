// Finds out where this host is (../sites.ts), and notices when that changes. Only hosts of the cluster are asked, and only certificates
// count.
//
//   public address   a host of another site says where this host's call comes from, and calls back there. If no such host accepts calls,
//                    this host believes its DNS name, or a host that has reached it at another address (manager-names.ts)
//   site             the first one with a host that answers at its private address, and sees this host at its own
//
// A cluster in one private network sends nothing for this.

import { isDeepStrictEqual } from "node:util";
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import type { Clock, Timers } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { Logger } from "../../base/log.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { isPrivateAddress } from "../../net/address.ts";
import { isHostAddress } from "../../net/host-address.ts";
import { isIpv6 } from "../../net/text.ts";
import type { Identity } from "../../trust/credentials.ts";
import { nameIn } from "../advertised.ts";
import { nearFamilyFirst, placeOf, placesOf } from "../node-places.ts";
import type { Replica } from "../replica.ts";
import type { HostLocation, NodeId, NodeRow, PublicAddress } from "../rows.ts";
import { isSameSite, locationOf, siteOf } from "../sites.ts";
import type { CurrentHost, LocatingWire, ReachedAt } from "../wire.ts";
import type { StoredSelf } from "./identity.ts";
import { findSite } from "./own-site.ts";

export interface LocatorOptions {
  readonly wire: LocatingWire;
  readonly replica: Replica;
  readonly self: () => StoredSelf;
  readonly located: () => CurrentHost;
  readonly identity: () => Identity;
  readonly isManager: () => boolean;
  /** Round trips to other hosts: infinite if they are down. */
  readonly distances: () => ReadonlyMap<NodeId, number>;
  /** Stores the location, and tells the cluster. */
  readonly moved: (location: HostLocation) => Promise<void>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: () => number;
  readonly log: Logger;
}

const LOOK_MS = 5000;
/** Nothing tells a manager that its router has got another address. */
const MANAGER_MS = 10_000;
/** Between two full checks, which cost another host two connections. */
const fullCheckMs = (hosts: number): number => Math.max(60_000, 3000 * hosts);
/** A worker notices that when its session breaks, unless its manager is in the same site. Also, no host may have answered so far. */
const workerMs = (hosts: number): number => fullCheckMs(hosts) / 3;
/** For this long after another host has confirmed the public address, nothing else counts. */
const CONFIRMED_MS = 2 * MANAGER_MS;
const WITNESSES = 3;

export class Locator {
  readonly #options: LocatorOptions;
  readonly #queue = new SerialQueue();
  #looks: Job | null = null;
  #askedMs = Number.NEGATIVE_INFINITY;
  #checkedMs = Number.NEGATIVE_INFINITY;
  #confirmedMs = Number.NEGATIVE_INFINITY;
  /** What the DNS name last led to. A name that nobody updates counts only once. */
  #named = "";
  /** The sites that the rows had at the last check. */
  #sites = "";
  #isEnded = false;
  /** Why hosts elsewhere can't connect to this one, with the remedy. Null: they can, or needn't. */
  warning: Diagnostic | null = null;

  constructor(options: LocatorOptions) {
    this.#options = options;
  }

  start(): void {
    const { log, timers } = this.#options;
    const failed = (error: Error): void => log.info({ err: error }, "cannot find out this host's public address yet");
    this.#looks = job("public-address", () => this.#queue.run(() => this.#look()), { everyMs: LOOK_MS, failed, timers });
  }

  /** Doesn't wait for answers, which no longer have an effect. */
  end(): void {
    this.#isEnded = true;
    void this.#looks?.end();
  }

  /** This host may have moved, so the next look checks everything. */
  doubt(): void {
    this.#checkedMs = Number.NEGATIVE_INFINITY;
  }

  /** Checks everything now, because a user is waiting. */
  async check(): Promise<void> {
    await this.#queue.run(() => {
      this.doubt();
      return this.#look();
    });
  }

  /** Finds the site now, for a host that has just joined: that has tested its public address. */
  async checkSite(): Promise<void> {
    await this.#lookForSite(this.#others());
  }

  /** The hosts that can be asked. */
  #others(): NodeRow[] {
    const { replica, self } = this.#options;
    return [...replica.nodes.values()].filter((node) => node.id !== self().id);
  }

  /** Another host has reached this one at the place, and at none in its row. */
  async reachedAt({ address, clusterPort }: ReachedAt): Promise<void> {
    const { self, clock } = this.#options;
    const { addresses, location = {} } = self();
    if (!this.#isOutside(address) || addresses.includes(address) || location.public?.address === address) return;
    if (clock.monotonicMs() - this.#confirmedMs < CONFIRMED_MS) return;
    await this.#move({ ...location, public: this.#publicAt(address, clusterPort) });
  }

  /** The name by which another host has joined may mean something else here, so only an advertised one goes into the row. */
  #publicAt(address: string, clusterPort: number): PublicAddress {
    const { advertised } = this.#options.self();
    const name = nameIn(advertised);
    return { address, clusterPort, espPort: advertised?.espPort ?? ESP_UDP_PORT, ...(name === undefined ? {} : { name }) };
  }

  #isOutside(address: string): boolean {
    return isHostAddress(address) && this.#options.self().addresses.some((own) => isIpv6(own) === isIpv6(address));
  }

  async #move(location: HostLocation): Promise<void> {
    const { self, log, moved } = this.#options;
    const before = self().location ?? {};
    if (this.#isEnded || isDeepStrictEqual(locationOf(before), locationOf(location))) return;
    log.info({ before, location }, "this host has another public address or site");
    await moved(locationOf(location));
  }

  async #look(): Promise<void> {
    const { self, replica, clock, isManager } = this.#options;
    if (this.#isEnded || self().roams || !replica.nodes.has(self().id)) return;
    const others = this.#others();
    const sites = [...new Set(others.map((node) => `${siteOf(node)} ${node.public !== undefined}`))].sort().join();
    const nowMs = clock.monotonicMs();
    const isFull = sites !== this.#sites || this.warning !== null || nowMs - this.#checkedMs >= fullCheckMs(replica.nodes.size);
    const isDue = nowMs - this.#askedMs >= (isManager() ? MANAGER_MS : workerMs(replica.nodes.size));
    if (!isFull && !(isDue && self().location?.public !== undefined)) return;
    this.#askedMs = nowMs;
    if (isFull) [this.#checkedMs, this.#sites] = [nowMs, sites];
    const before = self().location?.public;
    const outside = await this.#findPublic(others, isFull);
    // Another host may have reported a newer address in the meantime.
    if (self().location?.public === before) await this.#move(withField(self().location, "public", outside));
    if (isFull) await this.#lookForSite(others);
  }

  async #lookForSite(others: readonly NodeRow[]): Promise<void> {
    const { self, located } = this.#options;
    if (self().roams || !located().isRoaming) return;
    const site = await findSite({ ...this.#options, roams: self().roams, hosts: this.#nearestFirst(others) });
    await this.#move(withField(self().location, "site", site));
  }

  /** Hosts that are up come first, and among them managers. The others take turns. */
  #nearestFirst(hosts: readonly NodeRow[]): NodeRow[] {
    const distances = this.#options.distances();
    const rank = ({ id, role }: NodeRow): number =>
      (distances.get(id) === Number.POSITIVE_INFINITY ? 2 : 0) + (role === "manager" ? 0 : 1) + this.#options.random();
    return hosts
      .map((node) => ({ node, rank: rank(node) }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ node }) => node);
  }

  /** `mayWarn`: whether an earlier call has failed too. A single one may have met a busy host. */
  async #findPublic(others: readonly NodeRow[], isFull: boolean, mayWarn = this.warning !== null): Promise<PublicAddress | undefined> {
    const { self, located, wire, clock, isManager } = this.#options;
    const { addresses, advertised, location } = self();
    const known = location?.public;
    const name = nameIn(advertised);
    const isOwn = known !== undefined && addresses.includes(known.address);
    const clusterPort = (isOwn ? undefined : known?.clusterPort) ?? advertised?.clusterPort ?? located().clusterPort;
    const at = (address: string): PublicAddress => this.#publicAt(address, clusterPort);
    const resolved = name === undefined ? [] : await wire.resolve(name);
    const named = resolved.filter((address) => this.#isOutside(address) && !addresses.includes(address)).slice(0, 1);
    const isNameNew = named.length > 0 && named[0] !== this.#named;
    this.#named = named[0] ?? this.#named;
    const candidates = [...new Set([...(known === undefined ? [] : [known.address]), ...named])];
    const answer = await this.#ask(others, candidates.map(at), clusterPort, isFull ? "" : (known?.address ?? ""));
    if (answer === null) return isNameNew && !resolved.includes(known?.address ?? "") ? at(named[0]!) : known;
    const { witness, seen, answered } = answer;
    // Hosts of the first site are called at their own addresses anyway, and a private one is no way in from elsewhere.
    const isPlain = addresses.includes(seen) && (!located().isRoaming || isPrivateAddress(seen));
    const found = [...candidates, ...(isPlain || !this.#isOutside(seen) ? [] : [seen])].find((one) => answered.includes(placeOf(at(one))));
    this.warning = null;
    if (found !== undefined) {
      this.#confirmedMs = clock.monotonicMs();
      return at(found);
    }
    // A laptop that has moved on is like any other host behind a NAT.
    if (known === undefined || (seen !== known.address && !isManager() && advertised === undefined)) return undefined;
    if (!mayWarn) return await this.#findPublic(others, isFull, true);
    const now = seen === known.address || isPlain || !this.#isOutside(seen) ? known : at(seen);
    const clusterPortClosed = diagnostic("cluster-port-closed");
    this.warning = clusterPortClosed`inbound TCP port ${now.clusterPort} of this host's public address ${now.address} is closed to host ${witness}: ${remedy`allow it in the security group or firewall, or forward it on the router to port ${located().clusterPort} of ${addresses[0]!}`}`;
    return known;
  }

  /** Asks hosts of other sites where they see this one, and where it answers them. Null: none of them answers. */
  async #ask(others: readonly NodeRow[], candidates: readonly PublicAddress[], port: number, known: string) {
    const { located, wire, identity } = this.#options;
    const own = located();
    const far = others.filter((node) => !isSameSite(own, node) && placesOf(node, own).length > 0);
    const ask = async (node: NodeRow) => {
      const [place] = nearFamilyFirst(placesOf(node, own), [candidates[0]?.address ?? own.addresses[0]!]);
      const request = { port, known, places: candidates.map(placeOf) };
      return { witness: node.name, ...(await wire.locate(place!, identity, node.id, request)) };
    };
    const [first, ...rest] = this.#nearestFirst(far).slice(0, WITNESSES);
    if (first === undefined) return null;
    return await ask(first).catch(() => Promise.any(rest.map(ask)).catch(() => null));
  }
}

function withField<K extends "public" | "site">(
  location: HostLocation | undefined,
  field: K,
  value: HostLocation[K] | undefined,
): HostLocation {
  return locationOf({ ...location, [field]: value });
}
