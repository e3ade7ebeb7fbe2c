// The tables by which the kernel bridges new flows while the engine doesn't run (native/bpf/outage.h). They follow the declarations:
//
//   senders     veth or VNI           ─> bridge domain
//   stations    bridge domain, MAC    ─> veth or other host, and whether its flows may be bridged
//   neighbors   bridge domain, address ─> MAC
//
// A station is only open if the engine forwards all of its frames, whatever it has learned. So a feature that filters frames has to close
// its stations here, or their domain in `complete`.
import { isIpv6 } from "../../net/text.ts";
import type { Programs } from "../../ports/fast-path.ts";
import { addressBytes, macBytes } from "../address-codec.ts";
import type { DatapathLog } from "../datapath-api.ts";
import type { Delta } from "../desired/delta.ts";
import type { DesiredState } from "../desired/desired-state.ts";
import type { EngineRows } from "../sync/engine-rows.ts";
import type { Descriptors } from "../sync/table-sync.ts";
import { limits, restricts } from "../tables/allowlists.ts";
import { type BackendDeclaration, backends, gatewayMac } from "../tables/backends.ts";
import { DOMAIN_INDEXES, domains } from "../tables/domains.ts";
import { faults } from "../tables/faults.ts";
import { fdb } from "../tables/fdb.ts";
import { neighbors } from "../tables/neighbors.ts";
import { PORT_INDEXES, type PortDeclaration, ports } from "../tables/ports.ts";

export type StationPrograms = Pick<Programs, "writeStationTable" | "completeDomain">;

/** The part of DatapathState that this file needs. */
interface Tables {
  readonly desired: DesiredState;
  readonly rows: Pick<EngineRows, "indexes">;
  readonly log: DatapathLog;
}

/** As in outage.h and shared.h. */
const [OPEN, ISOLATED, ROUTER, MEMBER, LASTING] = [1, 2, 4, 8, 16];
const FROM_VNI = 0x80000000;
/** A bridge domain never gets this far. */
const NO_GENERATION = 0xffffffff;
/** How the MACs of the routing mesh's gateways begin. */
const MESH_MACS = gatewayMac(0).slice(0, -"00:00".length);

interface Place {
  readonly domain: string;
  readonly mac: string;
}

const keyOf = ({ domain, mac }: Place): string => fdb.key({ domain, mac, to: { port: "" } });
const placeOfMember = ({ domain, memberDomain = domain, mac }: BackendDeclaration): Place => ({ domain: memberDomain, mac });

/** The kernel's structures: little-endian words, then other bytes, then zeros. */
function encoded(length: number, words: readonly number[], rest: Uint8Array = new Uint8Array()): Buffer {
  const bytes = Buffer.alloc(length);
  for (const [i, word] of words.entries()) bytes.writeUInt32LE(word, 4 * i);
  bytes.set(rest, 4 * words.length);
  return bytes;
}

/** An IPv4 address has four. */
const bytesOf = (address: string): Uint8Array => addressBytes(address).subarray(isIpv6(address) ? 0 : 12);

export class Stations {
  readonly #kernel: StationPrograms;
  readonly #tables: Tables;
  /** By the engine's numbers of ports. */
  readonly #veths = new Map<number, number>();
  /** For how many VIPs each station is a member. */
  readonly #members = new Map<string, number>();
  /** Bridge domains of which the kernel has refused an entry. */
  readonly #incomplete = new Set<string>();

  constructor(kernel: StationPrograms, tables: Tables) {
    this.#kernel = kernel;
    this.#tables = tables;
  }

  /** Call this once the desired state has the change, and before its indexes are released. */
  follow(delta: Delta, descriptors: Descriptors): void {
    const { desired } = this.#tables;
    const changed = new Map<string, Place>();
    const note = (place: Place | PortDeclaration | undefined): void => {
      if (place !== undefined && "mac" in place) changed.set(keyOf(place), place);
    };
    for (const port of this.#followVeths(descriptors)) note(port);
    for (const { before, after } of [...delta.of(ports).values(), ...delta.of(fdb).values()]) for (const one of [before, after]) note(one);
    for (const port of delta.of(limits).keys()) note(desired.get(ports, port));
    for (const { before, after } of delta.of(backends).values()) {
      if (before !== undefined) note(this.#countMember(before, -1));
      if (after !== undefined) note(this.#countMember(after, 1));
    }
    for (const place of changed.values()) {
      this.#write(place.domain, "stations", encoded(12, [this.#number(place.domain)], macBytes(place.mac)), this.#station(place));
    }
    for (const { before, after } of delta.of(neighbors).values()) {
      const { domain, address } = (after ?? before)!;
      const key = encoded(24, [this.#number(domain), Number(isIpv6(address))], bytesOf(address));
      this.#write(domain, "neighbors", key, after === undefined ? null : encoded(8, [], macBytes(after.mac)));
    }
    this.#followDomains(delta);
  }

  /** Lets the kernel bridge a domain for as long as it has this generation. Faults apply to traffic between any two sandboxes. */
  complete(name: string, generation: number): void {
    const { desired } = this.#tables;
    const domain = desired.get(domains, name);
    if (domain === undefined || desired.count(faults) > 0 || this.#incomplete.has(name)) return;
    this.#kernel.completeDomain(this.#number(name), generation, domain.vni ?? 0, domain.vni === null ? 0 : domain.mtuBytes);
  }

  /** Returns the declared ports whose veth has changed. */
  #followVeths({ release, attach }: Descriptors): PortDeclaration[] {
    const { desired, rows } = this.#tables;
    const portOf = (number: number): PortDeclaration[] =>
      [desired.get(ports, rows.indexes.of(PORT_INDEXES).nameOf(number) ?? "")].filter((port) => port !== undefined);
    for (const number of release) {
      const veth = this.#veths.get(number);
      if (veth !== undefined) this.#kernel.writeStationTable("senders", encoded(4, [veth]), null);
      this.#veths.delete(number);
    }
    for (const { port, veth } of attach) if (veth !== undefined) this.#veths.set(port, veth);
    return [...release, ...attach.map(({ port }) => port)].flatMap(portOf);
  }

  #followDomains(delta: Delta): void {
    const changes = [...delta.of(domains).values()];
    // Two domains may exchange their VNIs.
    for (const { before, after } of changes) {
      if (before === undefined) continue;
      if (before.vni !== null) this.#write(before.id, "senders", encoded(4, [FROM_VNI + before.vni]), null);
      if (after === undefined) this.#incomplete.delete(before.id);
    }
    for (const { after } of changes) if (after !== undefined && after.vni !== null) this.#setSender(after.id, FROM_VNI + after.vni);
  }

  #countMember(backend: BackendDeclaration, step: number): Place {
    const place = placeOfMember(backend);
    const count = (this.#members.get(keyOf(place)) ?? 0) + step;
    if (count === 0) this.#members.delete(keyOf(place));
    else this.#members.set(keyOf(place), count);
    return place;
  }

  /** Null: the MAC isn't pinned, or only as a further MAC of its port. */
  #station(place: Place): Buffer | null {
    const { desired, rows } = this.#tables;
    const to = desired.get(fdb, keyOf(place))?.to;
    if (to === undefined) return null;
    const member = this.#members.has(keyOf(place)) ? MEMBER : 0;
    const value = (veth: number, remote: Uint8Array, port: number, flags: number): Buffer =>
      Buffer.concat([encoded(8, [veth], remote), encoded(4, [port + (flags | member) * 0x10000])]);
    if ("vtep" in to) return isIpv6(to.vtep) ? null : value(0, bytesOf(to.vtep), 0, OPEN);
    const port = desired.get(ports, to.port);
    if (port?.kind !== "tap" || port.mac !== place.mac) return null;
    const number = rows.indexes.of(PORT_INDEXES).ensure(port.id);
    const veth = this.#veths.get(number) ?? 0;
    if (veth !== 0) this.#setSender(port.domain, veth);
    // The engine balances what other hosts send to a gateway of the routing mesh.
    const isOfMesh = port.mac.startsWith(MESH_MACS) && port.isTransit !== true;
    const isOpen = veth !== 0 && !isOfMesh && port.macvlan === undefined && !restricts(desired.get(limits, port.id));
    const isRouter = port.isHost === true || port.isTransit === true;
    // The gateway of a routed network also carries the traffic of other hosts' sandboxes.
    const isLasting = port.isHost === true && desired.get(domains, port.domain)?.ownSources !== true;
    const flags = (isOpen ? OPEN : 0) | (port.isolated ? ISOLATED : 0) | (isRouter ? ROUTER : 0) | (isLasting ? LASTING : 0);
    return value(veth, new Uint8Array(), number, flags);
  }

  #setSender(domain: string, sender: number): void {
    this.#write(domain, "senders", encoded(4, [sender]), encoded(4, [this.#number(domain)]));
  }

  #number(domain: string): number {
    return this.#tables.rows.indexes.of(DOMAIN_INDEXES).ensure(domain);
  }

  /** Without one of its entries, a domain might allow too much, so it is closed. */
  #write(domain: string, ...entry: Parameters<StationPrograms["writeStationTable"]>): void {
    try {
      this.#kernel.writeStationTable(...entry);
    } catch (error) {
      if (this.#incomplete.has(domain)) return;
      this.#incomplete.add(domain);
      this.#kernel.completeDomain(this.#number(domain), NO_GENERATION, 0, 0);
      const reason = (error as Error).message;
      this.#tables.log("warn", `new connections on this network won't work while the daemon is down: ${reason}`, { domain });
    }
  }
}
