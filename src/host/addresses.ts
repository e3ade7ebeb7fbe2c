// Finds addresses where others can reach this host, if its settings name none.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isIP } from "node:net";
import { canonicalAddress, parseAddress } from "../net/address.ts";
import { containsAddress, prefixOf } from "../net/prefix.ts";
import { isIpv6 } from "../net/text.ts";
import { type AddressInfo, native } from "../ports/native.ts";

/** Returns the addresses of all interfaces. */
type Reader = () => Promise<readonly AddressInfo[]>;

const fromKernel: Reader = () => native().addresses(null);

const DISCARD_PORT = 9;
/** By address family. A name, which has none, may lead to both. */
const SOCKETS: Readonly<Record<number, readonly ("udp4" | "udp6")[]>> = { 0: ["udp4", "udp6"], 4: ["udp4"], 6: ["udp6"] };

/**
 * Returns the address that this host would use to talk to the first of the others that it has a route to, or the permanent address next to
 * it. Null: there is none. Nothing is sent.
 */
export async function sourceTowards(destinations: readonly string[], read = fromKernel): Promise<string | null> {
  for (const [destination, type] of destinations.flatMap((one) => SOCKETS[isIP(one)]!.map((type) => [one, type] as const))) {
    const socket = createSocket(type);
    try {
      socket.connect(DISCARD_PORT, destination);
      await once(socket, "connect");
      return lastingBeside(canonicalAddress(socket.address().address), await read());
    } catch {
      // There is no route, or the name can't be resolved.
    } finally {
      socket.close();
    }
  }
  return null;
}

/** Returns those of the addresses that this host has. */
export async function present(addresses: readonly string[], read = fromKernel): Promise<string[]> {
  const own = new Set((await read()).map(({ address }) => address));
  return addresses.filter((address) => own.has(address));
}

/**
 * Returns the address itself if it is permanent. The kernel prefers temporary IPv6 addresses for outgoing connections. They are gone a day
 * later (RFC 8981), while the interface has a permanent address in the same subnet.
 */
export function lastingBeside(address: string, all: readonly AddressInfo[]): string {
  const found = all.find((one) => one.address === address);
  if (found === undefined || found.lasting) return address;
  const subnet = prefixOf(parseAddress(address), found.prefixLength);
  const beside = all.find(
    (one) => one.lasting && one.interfaceName === found.interfaceName && containsAddress(subnet, parseAddress(one.address)),
  );
  return beside?.address ?? address;
}

/**
 * Adds the same interface's address of the other family, if there is one. This lets hosts with both families share a cluster with hosts
 * that only have one.
 */
export async function withOtherFamily(address: string, read = fromKernel): Promise<string[]> {
  const all = await read();
  const link = all.find((one) => one.address === address)?.interfaceName;
  const other = all.find(
    (one) => one.lasting && one.interfaceName === link && isIpv6(one.address) !== isIpv6(address) && !one.address.startsWith("169.254."),
  );
  return other === undefined ? [address] : [address, other.address];
}

/** Finds out whether this host has the address, or is attached to its subnet. */
export async function whereIs(address: string, read = fromKernel): Promise<"here" | "subnet" | "elsewhere"> {
  const own = await read();
  if (own.some((one) => one.address === address)) return "here";
  const isBeside = (one: AddressInfo): boolean =>
    containsAddress(prefixOf(parseAddress(one.address), one.prefixLength), parseAddress(address));
  return own.some(isBeside) ? "subnet" : "elsewhere";
}
