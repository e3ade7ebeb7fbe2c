// The addresses and routes of a stack, and what follows from them: the next hop and the source address for a destination.
import { invalidArgument } from "../base/errors.ts";
import { type Address, type Family, isUnicast, parseAddress, sameAddress } from "../net/address.ts";
import { containsAddress, type InterfaceAddress, lastAddress, type Prefix, parseInterfaceAddress, parsePrefix } from "../net/prefix.ts";

export interface Route {
  /** A prefix, such as "0.0.0.0/0". */
  readonly destination: string;
  /** Without one, the destination is on the link. */
  readonly gateway?: string | undefined;
}

const isLinkLocal = ({ family, value }: Address): boolean => (family === 4 ? value >> 16n === 0xa9fen : value >> 118n === 0x3fan);
const isLoopback = ({ family, value }: Address): boolean => (family === 4 ? value >> 24n === 127n : value === 1n);

export class Routes {
  readonly #addresses: readonly InterfaceAddress[];
  /** The longest prefix comes first. */
  readonly #routes: readonly { readonly prefix: Prefix; readonly gateway: Address | undefined }[];

  /** Throws INVALID_ARGUMENT. */
  constructor(addresses: readonly string[], routes: readonly Route[]) {
    this.#addresses = addresses.map((text) => parseInterfaceAddress(text));
    const given = routes.map((route) => {
      const prefix = parsePrefix(route.destination, "destination");
      const gateway = route.gateway === undefined ? undefined : parseAddress(route.gateway, "gateway");
      if (gateway !== undefined && gateway.family !== prefix.family) {
        throw invalidArgument(`invalid gateway ${route.gateway} for ${route.destination}: use an IPv${prefix.family} address`);
      }
      return { prefix, gateway };
    });
    const connected = this.#addresses.map(({ prefix }) => ({ prefix, gateway: undefined }));
    this.#routes = [...connected, ...given].sort((a, b) => b.prefix.length - a.prefix.length);
  }

  hasFamily(family: Family): boolean {
    return this.#addresses.some(({ address }) => address.family === family);
  }

  isOwn(wanted: Address): boolean {
    return this.#addresses.some(({ address }) => sameAddress(address, wanted));
  }

  /** Reports whether the address is that of a single host, and so no subnet's broadcast address either. */
  isHost(address: Address): boolean {
    if (!isUnicast(address)) return false;
    return address.family === 6 || !this.#addresses.some(({ prefix }) => prefix.length < 31 && sameAddress(lastAddress(prefix), address));
  }

  /** Returns undefined if there is no route. */
  nextHop(destination: Address): Address | undefined {
    if (!this.isHost(destination) || (isLoopback(destination) && !this.isOwn(destination))) return undefined;
    if (destination.family === 6 && isLinkLocal(destination)) return destination;
    const route = this.#routes.find(({ prefix }) => containsAddress(prefix, destination));
    return route === undefined ? undefined : (route.gateway ?? destination);
  }

  /** Prefers an address in the next hop's subnet. A link-local address only serves link-local destinations. */
  sourceFor(destination: Address): Address | undefined {
    const nextHop = this.nextHop(destination);
    if (nextHop === undefined) return undefined;
    if (this.isOwn(destination)) return destination;
    const usable = this.#addresses.filter(
      ({ address }) => address.family === destination.family && (isLinkLocal(destination) || !isLinkLocal(address)),
    );
    return (usable.find(({ prefix }) => containsAddress(prefix, nextHop)) ?? usable[0])?.address;
  }

  /** The address from which to ask for a neighbour's MAC. */
  sourceOnLink(neighbour: Address): Address | undefined {
    const usable = this.#addresses.filter(({ address }) => address.family === neighbour.family);
    return (usable.find(({ prefix }) => containsAddress(prefix, neighbour)) ?? usable[0])?.address;
  }
}
