// A network interface in memory, where the Linux daemon has a TAP: a gateway of this host, or the interface that serves a machine. It
// answers ARP, neighbour solicitations and pings itself, as the kernel would, and passes other frames to its sockets and its listeners.
import type { TapPortDeclaration } from "../../datapath/declarations.ts";
import { icmpFrame } from "../../machines/frames.ts";
import { type Address, addressBytes, formatAddress } from "../../net/address.ts";
import { macBytes, macToNumber } from "../../net/mac.ts";
import { isUnspecified, readNeighbourMessage } from "../../net/neighbour-messages.ts";
import { addressAt, familyOf, packetOf, replyHeader } from "../../net/packets.ts";
import { containsAddress, type Prefix, parseInterfaceAddress } from "../../net/prefix.ts";
import { answerNeighbour, answerPing, type Station } from "../../net/responder.ts";
import { isIpv6 } from "../../net/text.ts";
import type { InterfaceConfig, RouteConfig } from "../../ports/native.ts";
import { Channel, SENT } from "../io/channel.ts";
import { plainFrames } from "../io/offloads.ts";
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
  #station!: Station;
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
    const own = this.addresses.map((text) => addressBytes(parseInterfaceAddress(text).address));
    this.#station = { mac: macBytes(mac), isRouter: true, has: (address) => own.some((one) => address.equals(one)) };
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
    return this.#station.has(address);
  }

  /** Reports whether the frame is an IP packet for another host. */
  isForOthers(frame: Buffer): boolean {
    const packet = packetOf(frame);
    return packet !== undefined && !this.has(addressAt(packet, "destination"));
  }

  /** Sends a frame to the engine. */
  transmit(frame: Uint8Array): void {
    this.arrive({ bytes: frame });
  }

  send(bytes: Buffer): number {
    for (const frame of this.isUp ? plainFrames(bytes, this.forward !== null) : []) {
      const reply = this.#replyTo(frame);
      if (reply !== undefined) this.transmit(reply);
      else if (!this.forward?.(frame)) this.#pass(frame);
    }
    return SENT;
  }

  #replyTo(frame: Buffer): Buffer | undefined {
    const packet = packetOf(frame);
    const message = readNeighbourMessage(frame, packet);
    if (message !== undefined) {
      // No guest chooses its IPv6 address itself, so its test for a duplicate needs no answer.
      const isTest = familyOf(message.sender) === 6 && isUnspecified(message.sender);
      return isTest ? undefined : answerNeighbour(message, this.#station);
    }
    const echo = packet && answerPing(packet, this.#station);
    if (packet === undefined || echo === undefined) return undefined;
    return icmpFrame({ ...replyHeader(packet, packet.protocol), mac: frame.subarray(6, 12), sourceMac: this.#station.mac }, echo);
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

/** Adds a link-local address if there is IPv6. Machines and their IPv6 routers reach each other by such addresses. */
export function withLinkLocal(addresses: readonly string[], mac: string): readonly string[] {
  if (!addresses.some(isIpv6) || addresses.some((address) => address.startsWith("fe80:"))) return addresses;
  return [...addresses, `${formatAddress({ family: 6, value: LINK_LOCAL | BigInt(macToNumber(mac)) })}/64`];
}
