// A network interface in memory, where the Linux daemon has a TAP: a gateway of this host, or the interface that serves a machine. It
// answers ARP, neighbour solicitations and pings itself, as the kernel would, and passes other frames to its listeners.
import type { TapPortDeclaration } from "../../datapath/declarations.ts";
import { addressBytes, formatAddress } from "../../net/address.ts";
import { macToNumber } from "../../net/mac.ts";
import { parseInterfaceAddress } from "../../net/prefix.ts";
import { isIpv6 } from "../../net/text.ts";
import type { InterfaceConfig, RouteConfig } from "../../ports/native.ts";
import { Channel, SENT } from "../io/channel.ts";
import { plainFrames } from "./offloads.ts";
import { type Identity, replyTo } from "./replies.ts";

const LINK_LOCAL = 0xfe80n << 112n;

export class MemoryInterface extends Channel {
  readonly name: string;
  /** Each gets all frames that the interface doesn't answer itself. They run in the middle of the engine's batch, and must not throw. */
  readonly listeners = new Set<(frame: Buffer) => void>();
  mac: string;
  mtuBytes: number;
  isUp = false;
  /** With prefix lengths. */
  addresses: readonly string[] = [];
  routes: readonly RouteConfig[] = [];
  #identity!: Identity;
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
  }

  /** Sends a frame to the engine. */
  transmit(frame: Uint8Array): void {
    this.arrive({ bytes: frame });
  }

  send(bytes: Buffer): number {
    for (const frame of this.isUp ? plainFrames(bytes) : []) {
      const reply = replyTo(frame, this.#identity);
      if (reply !== null) this.transmit(reply);
      else for (const listener of this.listeners) listener(frame);
    }
    return SENT;
  }

  async close(): Promise<void> {
    this.listeners.clear();
    this.#closed();
  }
}

/** Machines only accept a link-local address as their IPv6 router. */
function withLinkLocal(addresses: readonly string[], mac: string): readonly string[] {
  if (!addresses.some(isIpv6) || addresses.some((address) => address.startsWith("fe80:"))) return addresses;
  return [...addresses, `${formatAddress({ family: 6, value: LINK_LOCAL | BigInt(macToNumber(mac)) })}/64`];
}
