// The UDP ports of a portable host: for VXLAN, ESP and the cluster's probes. A port is a socket of Node, or a part of the loopback link.
//
// Several users can open the same port, and each gets all of its datagrams. The tests of ports need that, because they listen where the
// engine does. On Linux they use a raw socket.
import type { SocketAddress } from "../../net/socket-address.ts";
import { isIpv6 } from "../../net/text.ts";
import { isOnLoopback, type LoopbackLink } from "./loopback.ts";
import { bindUdp, closeUdp, unsentBytesOf } from "./sockets.ts";

/** Node queues what the kernel doesn't take, without a limit. */
const UNSENT_BYTES = 1 << 20;

/** `isSole`: nobody else has got these bytes. */
type Receiver = (bytes: Buffer, from: SocketAddress, isSole?: boolean) => void;

export interface UdpPort {
  /** What can't be sent is lost. `sent` may be called once the bytes aren't needed any more. */
  send(bytes: Uint8Array, address: string, port: number, sent?: () => void): void;
  /** Reports whether so much waits to be sent that the caller should drop its datagrams. */
  isFull(): boolean;
  close(): Promise<void>;
}

interface Shared {
  readonly opened: Promise<UdpPort>;
  readonly receivers: Set<Receiver>;
}

const keyOf = (address: string, port: number): string => `${address} ${port}`;

export class UdpPorts {
  readonly #link: LoopbackLink;
  readonly #hasFreePorts: boolean;
  readonly #shared = new Map<string, Shared>();

  /** `hasFreePorts`: each socket takes any free port, which other hosts learn as they do behind a NAT. */
  constructor(link: LoopbackLink, hasFreePorts: boolean) {
    this.#link = link;
    this.#hasFreePorts = hasFreePorts;
    link.onDatagram = (port, bytes, from) => {
      for (const receive of this.#shared.get(keyOf(link.address!, port))?.receivers ?? []) receive(bytes, from);
    };
  }

  /** Rejects with Node's error, such as EADDRINUSE. */
  async open(address: string, port: number, receive: Receiver): Promise<UdpPort> {
    const key = keyOf(address, port);
    const { opened, receivers } = this.#shared.get(key) ?? this.#share(address, port);
    receivers.add(receive);
    let isOpen = true;
    const close = async (): Promise<void> => {
      isOpen = false;
      if (!receivers.delete(receive) || receivers.size > 0) return;
      this.#shared.delete(key);
      await (await opened).close();
    };
    try {
      const { send, isFull } = await opened;
      return { send: (...datagram) => void (isOpen && send(...datagram)), isFull: () => isOpen && isFull(), close };
    } catch (error) {
      this.#shared.delete(key);
      throw error;
    }
  }

  #share(address: string, port: number): Shared {
    const receivers = new Set<Receiver>();
    const opened = isOnLoopback(address) ? this.#onLink(port) : this.#bound(address, port, receivers);
    const shared = { opened, receivers };
    this.#shared.set(keyOf(address, port), shared);
    return shared;
  }

  async #onLink(port: number): Promise<UdpPort> {
    const link = this.#link;
    return { send: (...datagram) => link.send(port, ...datagram), isFull: () => link.unsentBytes > UNSENT_BYTES, close: async () => {} };
  }

  async #bound(own: string, port: number, receivers: ReadonlySet<Receiver>): Promise<UdpPort> {
    const socket = await bindUdp(own, this.#hasFreePorts ? 0 : port);
    const hasIpv6 = isIpv6(own);
    socket.on("message", (bytes, from) => {
      for (const receive of receivers) receive(bytes, from, receivers.size === 1);
    });
    return {
      send(bytes, address, to, sent) {
        // Node throws for port 0, which a forged datagram can name as its source.
        if (to !== 0 && isIpv6(address) === hasIpv6) socket.send(bytes, to, address, sent);
      },
      isFull: () => unsentBytesOf(socket) > UNSENT_BYTES,
      close: () => closeUdp(socket),
    };
  }
}
