// The host's interfaces between which discovery passes, and their sockets.
import { createSocket, type RemoteInfo, type Socket } from "node:dgram";
import { once } from "node:events";
import type { Family } from "../net/address.ts";
import { parseInterfaceAddress } from "../net/prefix.ts";
import { isIpv6 } from "../net/text.ts";
import type { Native } from "../ports/native.ts";
import type { Protocol } from "./protocol.ts";

export interface Side {
  readonly name: string;
  /** A new one needs new sockets. */
  readonly index: number;
  /** With their prefix lengths. Those that last come first. */
  readonly addresses: readonly string[];
  readonly isDefault: boolean;
}

const MAIN_TABLE = 254;
/** VPNs have default routes too. */
const TUNNELS = ["tun", "wireguard"];

/** The interfaces that are up and have addresses. */
export async function readSides(native: Pick<Native, "links" | "addresses" | "routing">): Promise<Side[]> {
  const [links, addresses, { routes }] = await Promise.all([native.links(null), native.addresses(null), native.routing(null)]);
  const defaults = routes.filter(({ destination, table }) => destination.endsWith("/0") && table === MAIN_TABLE);
  return links.flatMap(({ name, index, up, kind, mac }) => {
    const own = addresses.filter(({ interfaceName }) => interfaceName === name).sort((a, b) => Number(b.lasting) - Number(a.lasting));
    const isDefault = mac !== "" && !TUNNELS.includes(kind) && defaults.some(({ interfaceIndex }) => interfaceIndex === index);
    return up && own.length > 0
      ? { name, index, isDefault, addresses: own.map(({ address, prefixLength }) => `${address}/${prefixLength}`) }
      : [];
  });
}

export const addressesOf = ({ addresses }: Side, family: Family): ReturnType<typeof parseInterfaceAddress>[] =>
  addresses.filter((text) => isIpv6(text) === (family === 6)).map((text) => parseInterfaceAddress(text));

export interface OpenSocket {
  readonly socket: Socket;
  /** Valid until the socket is closed. */
  readonly fd: number;
}

export type Heard = (datagram: Buffer, from: RemoteInfo) => void;

/**
 * Opens a socket that sends to the protocol's group through the interface. A `member` receives what goes to the group. It is bound to the
 * group's address, so it takes no unicast away from the host's own responder. Any other receives answers at a port of its own. Both only
 * hear their interface, because a source address doesn't prove on which side a sender is.
 */
export async function openSocket(
  native: Pick<Native, "openDiscovery">,
  side: Side,
  protocol: Protocol,
  family: Family,
  isMember: boolean,
  heard: Heard,
): Promise<OpenSocket> {
  const own = family === 4 ? side.addresses.find((text) => !isIpv6(text))!.replace(/\/.*/, "") : `::%${side.name}`;
  const fd = native.openDiscovery(side.index, isMember ? protocol.groups[family] : family === 4 ? own : "::", isMember ? protocol.port : 0);
  const socket = createSocket(`udp${family}`);
  try {
    // With a descriptor, the event comes at once.
    const listening = once(socket, "listening");
    socket.bind({ fd });
    await listening;
    // Errors of single datagrams don't matter, because both protocols repeat theirs.
    socket.on("error", () => {});
    socket.setMulticastInterface(own);
    socket.setMulticastTTL(protocol.ttl);
    socket.setTTL(protocol.ttl);
    socket.setMulticastLoopback(false);
    if (isMember) socket.addMembership(protocol.groups[family], own);
    return { socket: socket.on("message", heard).unref(), fd };
  } catch (error) {
    socket.close();
    throw error;
  }
}

export const groupOn = ({ name }: Side, { groups }: Protocol, family: Family): string =>
  family === 4 ? groups[4] : `${groups[6]}%${name}`;
