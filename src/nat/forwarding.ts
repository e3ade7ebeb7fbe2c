// Which interfaces of the host forward packets for sandboxes. net.ipv4.ip_forward belongs to the host: it would open every interface, and
// programs that find it switched on (Docker, libvirt) omit their own protection. Weft therefore switches on single interfaces:
//
//   net.ipv4.conf.<interface>.forwarding          for gateways, and for every interface where packets for sandboxes may arrive
//   net.ipv6.conf.<interface>.force_forwarding    the same since Linux 6.17. Older kernels have one switch for all (switches.ts)
//   net.ipv4.conf.<gateway>.route_localnet        for gateways only, and disappears with them
//   net.ipv4.conf.<gateway>.rp_filter  1 -> 2     the same; see `allowOtherSources`
//
// The kernel checks the switch of the interface where a packet arrives. If a packet arrives on an opened interface and is neither for a
// sandbox nor an answer, the rules in rules.ts drop it, so the host routes no more than before. Hence the order: `prepare` closes
// interfaces and returns what the rules must guard, then the rules are applied, then `open` opens interfaces.
//
// For IPv4 the kernel takes any number except 0 as "on". Weft writes 2, so an interface that another program switches on later, by writing
// 1, can be recognised. A file in the state directory records what is about to be opened, so nothing is forgotten in a crash
// (forwarding-record.ts).
import { rmSync } from "node:fs";
import { dirname } from "node:path";
import { cannotWriteState, orNull } from "../base/errors.ts";
import { namespaceLifetime } from "../base/lifetime.ts";
import { replaceFileSync } from "../base/replace-file.ts";
import { withReserve } from "../base/reserve.ts";
import type { LinkInfo } from "../ports/native.ts";
import { guardedIpv6, type Kept, readRecord, recordPath } from "./forwarding-record.ts";
import { IPV6_ALL, presumedBefore, readSwitch, recorded, switchingOn, switchOff, type Values, writeSwitch } from "./switches.ts";
import type { Families, Opened } from "./types.ts";
import { GATEWAY_NAME } from "./walker/packet.ts";

const IPV4_ALL = "ipv4/ip_forward";
const OURS = "2";
const FAMILIES = ["ipv4", "ipv6"] as const;
/** The host's ends of veths (native/src/fast_path). */
const VETH = /^wf(cable\d+|trunk)$/;

type Family = (typeof FAMILIES)[number];

const switchOf = (family: Family, name: string): string =>
  family === "ipv4" ? `ipv4/conf/${name}/forwarding` : `ipv6/conf/${name}/force_forwarding`;

const NOTHING = { ipv4: {}, ipv6: {} } as const;

/**
 * Reports whether IP packets arrive on the interface itself. Packets for members of a bridge or bond arrive on the master, and those of a
 * gateway's veth on the gateway.
 */
function receives({ name, up, master }: LinkInfo, links: readonly LinkInfo[]): boolean {
  return up && name !== "lo" && !VETH.test(name) && (master === undefined || links.find(({ index }) => index === master)?.kind === "vrf");
}

export class Forwarding {
  readonly #file: string;
  /** The file's text; null if the file doesn't exist. */
  #written: string | null | undefined;
  #before: Values = {};
  #opened: Readonly<Record<Family, Values>> = NOTHING;
  /** Switches that `open` has to set, with their values. */
  #due: readonly (readonly [string, string])[] = [];
  #isUndone = false;
  /** Gateways that forward, with the families of their networks. */
  readonly #gateways = new Map<string, Families>();
  /** Why it is unknown what an earlier daemon has opened; null if that is known. */
  #loss: "missing" | "damaged" | null = null;

  constructor(stateDir: string) {
    this.#file = recordPath(stateDir);
    this.#load();
  }

  /** Reports whether `open` has something to do. */
  get isDue(): boolean {
    return this.#due.length > 0;
  }

  /** Reports whether `prepare` found something closed that had been open, which means that another program closed it. */
  get isUndone(): boolean {
    return this.#isUndone;
  }

  /**
   * If the record is lost, finds the IPv6 switches that an earlier daemon has set. Call this before `prepare`, which would leave them on
   * without guarding them. `listTable` lists Weft's rules, or returns "" if there are none.
   */
  async recover(links: readonly LinkInfo[], listTable: () => Promise<string>): Promise<void> {
    if (this.#loss === null) return;
    const forced = links.filter(({ name }) => readSwitch(switchOf("ipv6", name)) === "1");
    const isAllOn = readSwitch(IPV6_ALL) === OURS;
    if (forced.length > 0 || isAllOn) {
      const listing = await listTable();
      // A power cut can damage the file, too. But only a gateway from this boot forwards before Weft has opened it.
      const hasOpenGateway = forced.some(({ name, kind }) => kind === "tun" && GATEWAY_NAME.test(name));
      const isOfThisBoot = isAllOn || (hasOpenGateway && readSwitch(switchOf("ipv6", "default")) === "0");
      // Without any record, it is safer to guard another program's interface than to route for everyone.
      const guarded = listing === "" && this.#loss === "damaged" && isOfThisBoot ? "all" : guardedIpv6(listing);
      const own = forced.filter(({ name }) => guarded === "all" || guarded.includes(name));
      this.#opened = { ipv4: {}, ipv6: Object.fromEntries(own.map(({ index }) => [index, "1"])) };
      if (guarded === "all" && isAllOn) this.#before = presumedBefore();
    }
    this.#loss = null;
  }

  /**
   * Returns which interfaces have to be open for these families, closes all others, and notes what `open` has to do. `gateways` are the
   * networks' interfaces. The result doesn't contain them, because the rules already include them. `eachGateway`: check all gateways.
   */
  prepare(wanted: Families, links: readonly LinkInfo[], gateways: ReadonlySet<string>, eachGateway: boolean): Opened {
    for (const name of this.#gateways.keys()) if (!gateways.has(name)) this.#gateways.delete(name);
    const due: [string, string][] = [];
    const opened: Record<Family, Record<string, string>> = { ipv4: {}, ipv6: {} };
    this.#isUndone = false;
    for (const family of FAMILIES) {
      const isOpen = wanted[family] && !this.#isRouter(family);
      for (const link of links) {
        if (gateways.has(link.name)) continue;
        const written = this.#opened[family][link.index];
        const mayOpen = isOpen && receives(link, links);
        if (written === undefined && !mayOpen) continue;
        const name = switchOf(family, link.name);
        const value = readSwitch(name);
        if (value === null) continue;
        const isOurs = value !== "0" && (value === written || value === OURS);
        if (isOpen && isOurs) opened[family][link.index] = value;
        else if (isOurs) this.#close(family, name);
        else if (mayOpen && value === "0") {
          opened[family][link.index] = family === "ipv4" ? OURS : "1";
          due.push([name, opened[family][link.index]!]);
          this.#isUndone ||= written !== undefined;
        }
      }
      // The gateway of a network without this family was never opened for it.
      const own = links.filter(({ name }) => gateways.has(name) && this.#gateways.get(name)?.[family] !== false);
      if (wanted[family]) due.push(...this.#closedGateways(family, own, eachGateway));
    }
    const all = this.#checkIpv6All(wanted.ipv6);
    this.#due = all ? [...due, ...switchingOn(this.#before, OURS)] : due;
    this.#keep(this.#before, opened);
    const names = (family: Family): string[] => links.filter(({ index }) => opened[family][index] !== undefined).map(({ name }) => name);
    const ipv6 = all ? "all" : names("ipv6");
    const guards = names("ipv4").length > 0 || ipv6.length > 0;
    const bridges = guards ? links.filter(({ kind }) => kind === "bridge").map(({ name }) => name) : [];
    return { ipv4: names("ipv4"), ipv6, bridges };
  }

  /** Opens what `prepare` found closed. The rules must guard these interfaces already. */
  open(): void {
    for (const [name, value] of this.#due) writeSwitch(name, value);
    this.#due = [];
  }

  /** Makes the interface of a network forward. */
  openGateway(interfaceName: string, { ipv4, ipv6 }: Families): void {
    this.#gateways.set(interfaceName, { ipv4, ipv6 });
    if (ipv4 && readSwitch(switchOf("ipv4", interfaceName)) === "0") writeSwitch(switchOf("ipv4", interfaceName), "1");
    if (ipv6 && readSwitch(switchOf("ipv6", interfaceName)) === "0") writeSwitch(switchOf("ipv6", interfaceName), "1");
  }

  /** Lets replies to 127.0.0.1 leave through the interface of a network. */
  routeLocalnet(interfaceName: string): void {
    const name = `ipv4/conf/${interfaceName}/route_localnet`;
    if (readSwitch(name) === "0") writeSwitch(name, "1");
  }

  /**
   * Accepts packets from a gateway's interface if the host has any route to their source (rp_filter=2). With rp_filter=1, it only accepts
   * sources that it would answer through the same interface. A sandbox on two networks has one default route, and uses it even for answers
   * from its address on the other network. The kernel uses the higher value of the interface's and `all`.
   */
  allowOtherSources(interfaceName: string): void {
    const name = `ipv4/conf/${interfaceName}/rp_filter`;
    const [own, all] = [readSwitch(name), readSwitch("ipv4/conf/all/rp_filter")];
    if (own === "1" || (own === "0" && all === "1")) writeSwitch(name, "2");
  }

  /**
   * Makes the kernel ask a next hop on the interface again a second after it has failed to answer. Unless the whole host forwards IPv6, the
   * kernel ignores routes through such a neighbour, and only asks once a minute.
   */
  retryNextHops(interfaceName: string): void {
    writeSwitch(`ipv6/conf/${interfaceName}/router_probe_interval`, "1");
  }

  /** Closes all interfaces, even if the record is lost. Reports whether any was open. `listTable`: see `recover`. */
  async restore(links: readonly LinkInfo[], listTable: () => Promise<string>): Promise<boolean> {
    await this.recover(links, listTable);
    let isChanged = this.#before[IPV6_ALL] !== undefined;
    for (const family of FAMILIES) {
      for (const { index, name } of links) {
        const value = readSwitch(switchOf(family, name));
        if (value === null || value === "0" || (value !== OURS && value !== this.#opened[family][index])) continue;
        this.#close(family, switchOf(family, name));
        isChanged = true;
      }
    }
    this.#due = [];
    this.#writeBack();
    const hadRecord = typeof this.#written === "string";
    this.#keep({}, NOTHING);
    // The rules stay, and name the interfaces. Without a file, `recover` would take one for Weft's that somebody else opens meanwhile.
    if (hadRecord || isChanged) orNull(() => this.#write(JSON.stringify({ life: namespaceLifetime(), before: {}, opened: NOTHING })));
    return isChanged;
  }

  /** Reports whether another program makes the host forward for everyone. */
  #isRouter(family: Family): boolean {
    return family === "ipv4" ? readSwitch(IPV4_ALL) !== "0" : readSwitch(IPV6_ALL) !== "0" && this.#before[IPV6_ALL] === undefined;
  }

  /** Restores the value that the kernel gives to new interfaces. */
  #close(family: Family, name: string): void {
    writeSwitch(name, family === "ipv4" ? (readSwitch(IPV4_ALL) ?? "0") : "0");
  }

  /**
   * Gateways that should forward but don't. Usually all gateways are closed together, when a program sets the switch for all interfaces and
   * resets it. So only the first is checked, unless `each` is set; a check takes 50 us.
   */
  #closedGateways(family: Family, gateways: readonly LinkInfo[], each: boolean): [string, string][] {
    const isClosed = ({ name }: LinkInfo): boolean => readSwitch(switchOf(family, name)) === "0";
    const closed = each || gateways.slice(0, 1).some(isClosed) ? gateways.filter(isClosed) : [];
    this.#isUndone ||= closed.some(({ name }) => this.#gateways.has(name));
    return closed.map(({ name }) => [switchOf(family, name), "1"]);
  }

  /** For kernels with one IPv6 switch for all interfaces: reports whether Weft has set the switch, or has to. */
  #checkIpv6All(isWanted: boolean): boolean {
    const value = readSwitch(IPV6_ALL);
    const isOurs = this.#before[IPV6_ALL] !== undefined;
    if (value === null || (!isOurs && readSwitch(switchOf("ipv6", "all")) !== null)) return false;
    if (isOurs && value !== "0" && value !== OURS) {
      this.#before = {}; // another program is forwarding and needs accept_ra as it is
      return false;
    }
    if (!isWanted) {
      if (isOurs) this.#writeBack();
      return false;
    }
    if (value !== "0" && !isOurs) return false;
    this.#isUndone ||= isOurs && value === "0";
    this.#before = recorded(this.#before);
    return true;
  }

  #writeBack(): void {
    if (this.#before[IPV6_ALL] !== undefined) switchOff(this.#before);
    this.#before = {};
  }

  #load(): void {
    const found = readRecord(this.#file);
    if (typeof found === "string") {
      this.#loss = found === "expired" ? null : found;
      return;
    }
    const { kept, text } = found;
    this.#written = text; // a daemon that restarts doesn't have to write, which may be impossible
    this.#before = kept.before;
    this.#opened = kept.opened;
  }

  /** Stores the record. Call this before anything is opened. */
  #keep(before: Values, opened: Readonly<Record<Family, Values>>): void {
    const isEmpty = [before, opened.ipv4, opened.ipv6].every((values) => Object.keys(values).length === 0);
    const kept: Kept = { life: namespaceLifetime(), before, opened };
    this.#before = before;
    this.#opened = opened;
    this.#write(isEmpty ? null : JSON.stringify(kept));
  }

  /** Null removes the file. */
  #write(text: string | null): void {
    if (text === this.#written) return;
    try {
      if (text === null) rmSync(this.#file, { force: true });
      else withReserve(dirname(this.#file), () => replaceFileSync(this.#file, text));
    } catch (error) {
      throw cannotWriteState(this.#file, error);
    }
    this.#written = text;
  }
}
