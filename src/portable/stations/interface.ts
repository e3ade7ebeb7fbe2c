// A network interface in memory, where the Linux daemon has a TAP: a gateway of this host, or the interface that serves a machine. It
// answers ARP, neighbour solicitations and pings itself, as the kernel would, and passes other frames to its sockets and its listeners.
import type { TapPortDeclaration } from "../../datapath/declarations.ts";
import { type Address, addressBytes, formatAddress } from "../../net/address.ts";
import { macToNumber } from "../../net/mac.ts";
import { containsAddress, type Prefix, parseInterfaceAddress } from "../../net/prefix.ts";
import { isIpv6 } from "../../net/text.ts";
import type { InterfaceConfig, RouteConfig } from "../../ports/native.ts";
import { ETHER_TYPE, ETHERNET_BYTES } from "../../tcp/packets.ts";
import { Channel, SENT } from "../io/channel.ts";
import { plainFrames } from "./offloads.ts";
import { type Identity, owns, replyTo } from "./replies.ts";
import { InterfaceSockets } from "./sockets.ts";

const LINK_LOCAL = 0xfe80n << 112n;

export class MemoryInterface extends Channel {
  readonly name: string;
  /** Each gets all frames that the interface doesn't answer itself. They run in the middle of the engine's batch, and must not throw. */
  readonly listeners = new Set<(frame: Buffer) => void>();
  readonly sockets: InterfaceSockets = new InterfaceSockets(this);
  /** Gets those frames first, and reports whether it has sent one on. The same rules apply as for listeners. */
  forward: ((frame: Buffer) => boolean) | null = null;
  mac: string;
  mtuBytes: number;
  isUp = false;
  /** With prefix lengths. */
  addresses: readonly string[] = [];
  routes: readonly RouteConfig[] = [];
  #identity!: Identity;
  #onLink: readonly Prefix[] = [];
  readonly #closed: () => void;

  constructor({ interfaceName, mac, mtuBytes }: TapPortDeclaration, closed: () => void) {
    super();
    this.name = interfaceName;
    this.mac = mac;
    this.mtuBytes = mtuBytes;
    this.#closed = closed;
    this.configure({ name: interfaceName });
  }

  /** Addresses are replaced, and routes are added. */
  configure({ mac = this.mac, mtuBytes = this.mtuBytes, up = this.isUp, addresses, routes = [] }: InterfaceConfig): void {
    this.mac = mac;
    this.mtuBytes = mtuBytes;
    this.isUp = up;
    if (addresses !== undefined) this.addresses = withLinkLocal(addresses, mac);
    this.routes = [...this.routes.filter((old) => !routes.some(({ destination }) => destination === old.destination)), ...routes];
    this.#identity = {
      mac: Buffer.from(mac.replaceAll(":", ""), "hex"),
      addresses: this.addresses.map((text) => Buffer.from(addressBytes(parseInterfaceAddress(text).address))),
    };
    const direct = this.routes.flatMap(({ destination, gateway }) => (gateway === undefined ? destination : []));
    this.#onLink = [...this.addresses, ...direct].map((text) => parseInterfaceAddress(text).prefix);
    this.sockets.follow();
  }

  /** Reports whether the address is in one of its subnets, or has a route without a gateway. */
  isOnLink(address: Address): boolean {
    return this.#onLink.some((prefix) => containsAddress(prefix, address));
  }

  /** Takes the bytes of an address. */
  has(address: Buffer): boolean {
    return owns(this.#identity, address);
  }

  /** Reports whether the frame is an IP packet for another host. */
  isForOthers(frame: Buffer): boolean {
    const destination = destinationOf(frame);
    return destination !== null && !this.has(destination);
  }

  /** Sends a frame to the engine. */
  transmit(frame: Uint8Array): void {
    this.arrive({ bytes: frame });
  }

  send(bytes: Buffer): number {
    for (const frame of this.isUp ? plainFrames(bytes, this.forward !== null) : []) {
      const reply = replyTo(frame, this.#identity);
      if (reply !== null) this.transmit(reply);
      else if (!this.forward?.(frame)) this.#pass(frame);
    }
    return SENT;
  }

  #pass(frame: Buffer): void {
    this.sockets.receive(frame);
    for (const listener of this.listeners) listener(frame);
  }

  async close(): Promise<void> {
    this.listeners.clear();
    this.forward = null;
    this.sockets.close();
    this.#closed();
  }
}

/** Null: it isn't IP. */
function destinationOf(frame: Buffer): Buffer | null {
  const type = frame.length < ETHERNET_BYTES ? 0 : frame.readUInt16BE(12);
  const packet = frame.subarray(ETHERNET_BYTES);
  return type === ETHER_TYPE[4] ? packet.subarray(16, 20) : type === ETHER_TYPE[6] ? packet.subarray(24, 40) : null;
}

/** Adds a link-local address if there is IPv6. Machines and their IPv6 routers reach each other by such addresses. */
export function withLinkLocal(addresses: readonly string[], mac: string): readonly string[] {
  if (!addresses.some(isIpv6) || addresses.some((address) => address.startsWith("fe80:"))) return addresses;
  return [...addresses, `${formatAddress({ family: 6, value: LINK_LOCAL | BigInt(macToNumber(mac)) })}/64`];
}
