// The parents of macvlan and ipvlan networks: which frames their packet sockets accept. This follows from the declared ports: from the MACs
// or addresses of the stations in the domains of a parent's uplinks. The interfaces belong to the host, and may be deleted and recreated at
// any time (repair.ts).
import { parseAddress } from "../net/address.ts";
import { DEAF, filtersVlans, hasInterface, type Listening, listenPacketPort } from "../ports/packet.ts";
import { macWords } from "./address-codec.ts";
import type { DatapathLog } from "./datapath-api.ts";
import type { OpenPortDeclaration, PortDeclaration } from "./declarations.ts";
import { LOST, type OpenPort } from "./open-ports.ts";

/** "eth0" of a TAP or parent, "eth0.100" of an uplink. */
export function interfaceOf(port: PortDeclaration | undefined): string {
  if (port === undefined) return "";
  if (port.kind === "machine") return port.tap ?? port.path;
  return port.kind === "uplink" ? port.id.slice(port.id.indexOf("/") + 1) : port.interfaceName;
}

/** Names the missing interface of a port, for users. */
export function missingText(port: OpenPortDeclaration): string {
  if (port.kind === "machine") return port.tap === undefined ? `socket ${port.path}` : `interface ${port.tap}`;
  if (port.kind === "packet") return `parent interface ${port.interfaceName}`;
  return `interface ${port.interfaceName} in ${port.namespacePath ?? "the host's namespace"}`;
}

/** Reports whether the port is a packet socket whose interface is missing. */
export const isWithoutParent = ({ port, fd }: OpenPort): boolean => port.kind === "packet" && (fd === LOST || !hasInterface(fd));

export interface Accepted {
  readonly macs: Set<string>;
  readonly tails: Set<number>;
  /**
   * The untagged stations' own MACs; netns/mac-holder.ts has the further ones. Null: some untagged stations must not reach others directly,
   * or the parent is passed through.
   */
  siblings: Set<string> | null;
  everything: boolean;
  vlans: boolean;
}

/** What the sockets of these ports have to accept, by the packet port's id. */
export function acceptedBy(declared: Iterable<PortDeclaration>): Map<string, Accepted> {
  const all = [...declared];
  const parentOf = new Map<string, string>();
  const untagged = new Set<string>();
  const accepted = new Map<string, Accepted>();
  for (const port of all)
    if (port.kind === "packet")
      accepted.set(port.id, { macs: new Set(), tails: new Set(), siblings: new Set(), everything: false, vlans: false });
  for (const port of all) {
    if (port.kind !== "uplink") continue;
    parentOf.set(port.domain, port.parent);
    const parent = accepted.get(port.parent);
    if (parent === undefined) continue;
    if (port.vid === 0) untagged.add(port.domain);
    if (port.passthru) parent.siblings = null;
    parent.everything ||= port.passthru;
    parent.vlans ||= port.vid !== 0;
  }
  for (const port of all) {
    const isStation = port.kind === "machine" || (port.kind === "tap" && !port.isService);
    const parent = isStation ? accepted.get(parentOf.get(port.domain) ?? "") : undefined;
    if (!isStation || parent === undefined) continue;
    if (port.addresses !== undefined) {
      for (const tail of [...port.addresses.map(tailOf), derivedTail(port.mac)]) parent.tails.add(tail);
      continue;
    }
    const macs = [port.mac, ...((port.kind === "tap" && port.furtherMacs) || [])];
    for (const mac of macs) parent.macs.add(mac);
    if (!untagged.has(port.domain)) continue;
    if (port.macvlan !== "bridge") parent.siblings = null;
    parent.siblings?.add(port.mac);
  }
  return accepted;
}

const tailOf = (address: string): number => Number(parseAddress(address).value & 0xffffffffn);
/** How the IPv6 addresses end that a kernel derives from the MAC (RFC 4291 appendix A). */
const derivedTail = (mac: string): number => (0xfe000000 | (macWords(mac)[1] & 0xffffff)) >>> 0;

export class ParentFilters {
  /** The filter of each socket, by the number of its opening. */
  readonly #current = new Map<number, Listening>();

  /** Sets the filters of all open packet sockets. If a socket's interface is missing, repair.ts handles it. `macs`: the parents' own. */
  update(declared: Iterable<PortDeclaration>, open: readonly OpenPort[], log: DatapathLog, macs?: ReadonlyMap<string, string>): void {
    const sockets = open.filter(({ port, fd }) => port.kind === "packet" && fd !== LOST);
    if (sockets.length === 0 && this.#current.size === 0) return;
    const openings = new Set(sockets.map(({ opening }) => opening));
    for (const opening of this.#current.keys()) if (!openings.has(opening)) this.#current.delete(opening);
    const accepted = acceptedBy(declared);
    for (const { port, fd, sender, opening } of sockets) {
      const current = this.#current.get(opening) ?? DEAF;
      const found = accepted.get(port.id);
      const siblingsOf = sender === undefined || !found?.siblings ? undefined : macs?.get(port.id);
      const desired = found === undefined ? DEAF : { ...listeningOf(found, fd), siblingsOf };
      if (isSame(current, desired)) continue;
      try {
        listenPacketPort(fd, current, desired);
        this.#current.set(opening, desired);
      } catch (error) {
        if (hasInterface(fd)) log("error", `cannot set which frames ${interfaceOf(port)} accepts: ${(error as Error).message}`);
      }
    }
  }
}

function listeningOf({ macs, tails, everything, vlans }: Accepted, fd: number): Listening {
  return { macs, tails, everything, promiscuous: everything || (vlans && macs.size + tails.size > 0 && filtersVlans(fd)) };
}

function isSame(a: Listening, b: Listening): boolean {
  return (
    a.everything === b.everything &&
    a.siblingsOf === b.siblingsOf &&
    a.promiscuous === b.promiscuous &&
    [...a.tails].join() === [...b.tails].join() &&
    a.macs.size === b.macs.size &&
    a.macs.isSubsetOf(b.macs)
  );
}
