// What a door must know about the members behind its sites, as state files (state-files.ts):
//
//   up-DIAL     a member answers at this VIP and port, or sleeps
//   held-DIAL   one did until a moment ago, so it is probably being replaced, and requests wait for the next
//   kept-DIAL   where requests may go on kept connections (kept.ts)
//   old-caddy   requests need help to wait (proxies.ts)
//   HASH-N      where the requests in a service's bucket N go
//
// A door dials the VIP, and the engine chooses the member. But the engine only sees the door's address, so it can't keep a visitor with one
// member. With affinity, Caddy hashes the visitor's address to a bucket, and dials the address in that bucket's state file. The buckets are
// shared out by rendezvous hashing, so all doors agree, and a member that comes or goes moves only its own share. Unless several members
// answer, all buckets have the VIP, where the engine wakes a service that sleeps.
//
// An old Caddy sends all h2c calls for one address over one connection. With it, each call goes to a random bucket.
import { createHash, hash } from "node:crypto";
import { isAtLeast } from "../../base/versions.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { Dialled, ServiceMemberView } from "../../controller/types.ts";
import { leadsToMembers } from "../../net/domain.ts";
import { bracketed } from "../../net/text.ts";
import { domainPorts } from "../../records/domains.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { type Backend, keptFile, keptTarget } from "./kept.ts";
import type { Site } from "./sites.ts";
import type { StateFiles } from "./state-files.ts";

/** How long a request waits for a member, and for how long after the last answer new requests do. */
export const HOLD_MS = 30_000;
/** Caddy hashes each of them for each request. */
const BUCKETS = 128;
/** The kernel doesn't report when a program starts to listen. */
const AGAIN_MS_MIN = 250;

/** Reports whether this version of Caddy may ignore `keep_alive` for h2c, and close a request's body after a failed dial. */
const isOld = (version: string): boolean => !isAtLeast(version, "2.11.4");

export const OLD_CADDY_FILE = "old-caddy";
export const upFile = (dial: string): string => `up-${dial}`;
export const heldFile = (dial: string): string => `held-${dial}`;

const digest = (text: string): Buffer => hash("sha256", text, "buffer");

/** A service's name may be too long for a file. */
export function bucketFiles(service: string): string[] {
  const hash = digest(service).toString("hex", 0, 8);
  return Array.from({ length: BUCKETS }, (_, bucket) => `${hash}-${bucket}`);
}

/** "[fd00::9]:80" has the address "fd00::9". */
export function splitDial(dial: string): { readonly address: string; readonly port: number } {
  const colon = dial.lastIndexOf(":");
  return { address: dial.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(dial.slice(colon + 1)) };
}

/** The address for each bucket. As in the engine, a member's draw u counts as ln(u) / weight. */
export function shareBuckets(members: readonly Backend[]): string[] {
  const draws = members.map(({ address }) =>
    createHash("shake128", { outputLength: 4 * BUCKETS })
      .update(address)
      .digest(),
  );
  return Array.from({ length: BUCKETS }, (_, bucket) => {
    const scores = members.map(({ weight }, at) => Math.log((draws[at]!.readUInt32BE(4 * bucket) + 0.5) / 2 ** 32) / weight);
    return members[scores.indexOf(Math.max(...scores))]!.address;
  });
}

export interface UpstreamSource {
  readonly doors: Pick<CnmController["doors"], "serviceNamed" | "whyUnanswered" | "backendsBehind">;
  readonly services: Pick<CnmController["services"], "members">;
}

export interface UpstreamState {
  readonly files: StateFiles;
  /** By dial: the members that the door dials itself, or may still be connected to, in the words of `--egress`. */
  readonly direct: ReadonlyMap<string, readonly string[]>;
  /** When to look again. */
  readonly againMs: number;
}

/** Follows the members behind the sites of one door. */
export class Upstreams {
  readonly #source: UpstreamSource;
  /** By dial, if it has ever answered: since when it doesn't. Null: it does. */
  #silentSinceMs = new Map<string, number | null>();
  /** Since when sites and members haven't answered, by dial or address. */
  #awaitedSinceMs = new Map<string, number>();
  /** The addresses of members that the state files may name. */
  #chosen = new Set<string>();
  /** Those to which the door may have connections. Null: this daemon hasn't looked yet, so it may have some to any. */
  #dialled: Set<string> | null = null;

  constructor(source: UpstreamSource) {
    this.#source = source;
  }

  /** Null: the door only reaches this address of a member through the VIP. */
  dialled(address: string): Dialled | null {
    return this.#dialled?.has(address) ? { takesNew: this.#chosen.has(address) } : null;
  }

  look(sites: readonly Site[], caddyVersion: string, nowMs: number): UpstreamState {
    const { doors, services } = this.#source;
    const needsBuckets = ({ hasAffinity, protocol }: Site): boolean => hasAffinity || (protocol === "h2c" && isOld(caddyVersion));
    const withBuckets = new Set(sites.filter(needsBuckets).map(({ dial }) => dial));
    const [files, direct] = [new Map<string, string>(), new Map<string, string[]>()];
    const [silentSinceMs, awaited] = [new Map<string, number | null>(), new Set<string>()];
    const endsMs: number[] = [];
    if (isOld(caddyVersion)) files.set(OLD_CADDY_FILE, "");
    const dialledBefore = this.#dialled;
    [this.#chosen, this.#dialled] = [new Set(), new Set()];
    for (const [dial, site] of new Map(
      sites.filter(leadsToMembers).flatMap((one) => (one.dial === null ? [] : [[one.dial, one] as const])),
    )) {
      const service = doors.serviceNamed(site.service);
      if (service === null) continue;
      const { address: vip, port } = splitDial(dial);
      const isUp = doors.whyUnanswered(service, port) === null;
      if (isUp || this.#silentSinceMs.has(dial)) silentSinceMs.set(dial, isUp ? null : (this.#silentSinceMs.get(dial) ?? nowMs));
      const leftMs = isUp ? Number.POSITIVE_INFINITY : (silentSinceMs.get(dial) ?? -HOLD_MS) + HOLD_MS - nowMs;
      if (isUp) files.set(upFile(dial), "");
      else awaited.add(dial);
      if (silentSinceMs.has(dial) && leftMs > 0) {
        files.set(heldFile(dial), "");
        endsMs.push(leftMs);
      }
      // Affinity needs the same members on all hosts.
      const backends = doors.backendsBehind(service.affinity ? { ...service, prefersNear: false } : service, vip);
      const members = backends.length > 1 ? services.members(service) : [];
      const mute = this.#mute(service, members);
      const ready = backends.filter(({ address, weight }) => weight > 0 && !mute.has(address));
      // `weft forward --serve` only takes new connections. Its laptop is a member, unless the service publishes UDP.
      const mayBeServed = members.some(({ laptop }) => laptop !== undefined) || service.ports.some(({ protocol }) => protocol !== "tcp");
      const isKept = isUp && !mayBeServed;
      files.set(
        keptFile(dial),
        isKept ? keptTarget({ dial, port, ready, isAlone: backends.length === 1, byClient: service.affinity }) : "",
      );
      if (withBuckets.has(dial)) {
        const buckets = ready.length > 1 ? shareBuckets(ready) : [];
        for (const [at, name] of bucketFiles(service.name).entries()) files.set(name, bracketed(buckets[at] ?? vip));
      }
      // The VIP leads to an only member. The door may still have connections to it from the time when there were others.
      const dialled = backends.filter(({ address }) => backends.length > 1 || (dialledBefore?.has(address) ?? true));
      direct.set(
        dial,
        dialled.map(({ address }) => `${bracketed(address)}:${port}/tcp`),
      );
      for (const { address } of dialled) this.#dialled.add(address);
      for (const { address } of backends.length > 1 ? ready : []) this.#chosen.add(address);
      for (const address of mute) awaited.add(address);
    }
    this.#silentSinceMs = silentSinceMs;
    this.#awaitedSinceMs = new Map(Array.from(awaited, (key) => [key, this.#awaitedSinceMs.get(key) ?? nowMs]));
    const pausesMs = Array.from(this.#awaitedSinceMs.values(), (sinceMs) => Math.max(AGAIN_MS_MIN, (nowMs - sinceMs) / 4));
    return { files, direct, againMs: Math.min(...endsMs, ...pausesMs) };
  }

  /** The addresses of members that serve, but answer at none of the domains' ports. The engine would pass them over. */
  #mute(service: ServiceRecord, members: readonly ServiceMemberView[]): Set<string> {
    const { doors } = this.#source;
    const failsAt = ({ isHere, sandbox, domainPorts: reported }: ServiceMemberView, port: number): boolean =>
      Boolean(isHere ? doors.whyUnanswered(service, port, sandbox.id) : reported?.find((one) => one.port === port)?.failure);
    const serving = members.filter(({ state }) => state === "serving");
    return new Set(serving.flatMap((one) => (domainPorts(service).every((port) => failsAt(one, port)) ? one.addresses : [])));
  }
}
