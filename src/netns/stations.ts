// Reads which MACs and addresses the interfaces of sandboxes have by now. Programs with NET_ADMIN change them: keepalived adds an address
// or a macvlan interface, QEMU a macvtap. A netlink socket in each namespace says when to read again.
import type { AddressInfo, LinkInfo, Native } from "../ports/native.ts";

/** How many messages are discarded at a time. A sandbox that causes more is read again. */
const MESSAGES_MAX = 64;

export interface WatchedInterface {
  readonly namespacePath: string;
  /** What Weft gave it. A program may change one of the two. */
  readonly interfaceName: string;
  readonly mac: string;
}

export interface Station {
  readonly macs: readonly string[];
  readonly addresses: readonly string[];
}

interface Watch {
  /** Changes with the namespace or the interface. */
  readonly subject: string;
  socket: number | null;
  isStale: boolean;
  station: Station;
}

type Calls = Pick<Native, "openChanges" | "takeRequest" | "closeRequests" | "links" | "addresses" | "namespaceInode">;

export class StationReader {
  readonly #native: Calls;
  readonly #onChange: () => void;
  readonly #watches = new Map<string, Watch>();

  /** `onChange`: `read` may have another result now. */
  constructor(native: Calls, onChange: () => void) {
    this.#native = native;
    this.#onChange = onChange;
  }

  /** Watches exactly these interfaces from now on. Leaves out those whose namespace doesn't exist. Calls must not overlap. */
  async read(wanted: ReadonlyMap<string, WatchedInterface>): Promise<Map<string, Station>> {
    const subjects = new Map<string, string>();
    for (const [id, { namespacePath, interfaceName, mac }] of wanted) {
      const inode = this.#native.namespaceInode(namespacePath);
      if (inode !== null) subjects.set(id, `${inode} ${interfaceName} ${mac}`);
    }
    for (const [id, { subject, socket }] of this.#watches) {
      if (subjects.get(id) === subject) continue;
      this.#watches.delete(id);
      if (socket !== null) await this.#native.closeRequests(socket);
    }
    for (const [id, subject] of subjects) {
      const watch = this.#watches.getOrInsert(id, { subject, socket: null, isStale: true, station: { macs: [], addresses: [] } });
      if (!watch.isStale) continue;
      // The namespace may go at any step.
      await this.#refresh(watch, wanted.get(id)!).catch(() => {
        watch.isStale = true;
      });
    }
    return new Map([...this.#watches].map(([id, { station }]) => [id, station]));
  }

  async #refresh(watch: Watch, watched: WatchedInterface): Promise<void> {
    const native = this.#native;
    const changed = (): void => {
      watch.isStale = true;
      this.#onChange();
    };
    watch.socket ??= await native.openChanges(watched.namespacePath, changed);
    watch.isStale = false;
    let count = 0;
    while (count < MESSAGES_MAX && native.takeRequest(watch.socket) !== null) count++;
    if (count === MESSAGES_MAX) changed();
    watch.station = stationOf(watched, await native.links(watched.namespacePath), await native.addresses(watched.namespacePath));
  }
}

/** A macvlan interface only counts while it has an address, because VRRP's backup routers keep theirs up. A macvtap never has one. */
export function stationOf(
  { interfaceName, mac }: Omit<WatchedInterface, "namespacePath">,
  links: readonly LinkInfo[],
  addresses: readonly AddressInfo[],
): Station {
  const taps = links.filter(({ kind }) => kind === "tun");
  const own = taps.find((link) => link.mac === mac) ?? taps.find(({ name }) => name === interfaceName);
  if (own === undefined) return { macs: [], addresses: [] };
  const addressesOf = ({ name }: LinkInfo): string[] => addresses.flatMap((one) => (one.interfaceName === name ? one.address : []));
  const isUsed = (link: LinkInfo): boolean => link.kind === "macvtap" || addressesOf(link).some((address) => !address.startsWith("fe80:"));
  const nested = links.filter((link) => link.parent === own.index && link.up && isUsed(link));
  return { macs: [own, ...nested].map((link) => link.mac), addresses: addressesOf(own) };
}
