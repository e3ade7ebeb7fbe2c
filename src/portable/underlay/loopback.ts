// The link between portable hosts on one machine. Each host of a cluster needs its own address, and ESP has a fixed port. But macOS only
// has 127.0.0.1, and only root could add more. So such a host takes one free port of 127.0.0.1, and its address names that port:
//
//   127.77.92.10   is port 92 * 256 + 10 = 23562 of 127.0.0.1, for TCP and for UDP
//
// Its cluster port is that TCP port. All its UDP ports share that UDP port, so each datagram starts with its source and destination port.
// No table is needed, so the hosts may be in different processes.
import type { Socket } from "node:dgram";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { withoutPort } from "../../net/text.ts";
import { bindFreePort, bindIfFree, closeUdp, unsentBytesOf } from "./sockets.ts";

export const LOCALHOST = "127.0.0.1";
const PREFIX = "127.77.";
const ADDRESS = /^127\.77\.\d{1,3}\.\d{1,3}$/;
const HEADER_BYTES = 4;

/** Reports whether the address is that of a host on this link. */
export const isOnLoopback = (address: string): boolean => ADDRESS.test(address);

const addressOf = (port: number): string => `${PREFIX}${port >> 8}.${port & 0xff}`;

/** Returns the port of 127.0.0.1 that the address names. */
export function portOf(address: string): number {
  const [high, low] = address.slice(PREFIX.length).split(".").map(Number);
  return high! * 256 + low!;
}

/** Converts "127.77.92.10:7946" to "127.0.0.1:23562". Other places stay as they are. */
export function realPlace(place: string): string {
  const address = withoutPort(place);
  return isOnLoopback(address) ? `${LOCALHOST}:${portOf(address)}` : place;
}

/** This host's end of the link. */
export class LoopbackLink {
  /** Gets the datagrams for this host's ports. */
  onDatagram: (port: number, bytes: Buffer, from: SocketAddress) => void = () => {};
  /** Null: this host isn't on the link. */
  address: string | null = null;
  readonly #changes = new SerialQueue();
  #socket: Socket | null = null;

  /** Returns this host's address, and takes a free one if it has none. */
  join(): Promise<string> {
    return this.#changes.run(async () => this.address ?? this.#use(await bindFreePort(LOCALHOST)));
  }

  /** Reports whether this host has the address. One that has none yet takes it, if it is free: it had it before a restart. */
  has(address: string): Promise<boolean> {
    return this.#changes.run(async () => {
      const socket = this.address === null ? await bindIfFree(LOCALHOST, portOf(address)) : null;
      return (socket === null ? this.address : this.#use(socket)) === address;
    });
  }

  #use(socket: Socket): string {
    this.#socket = socket;
    this.address = addressOf(socket.address().port);
    socket.on("message", (datagram, sender) => {
      if (datagram.length < HEADER_BYTES || sender.address !== LOCALHOST) return;
      const from = { address: addressOf(sender.port), port: datagram.readUInt16BE(0) };
      this.onDatagram(datagram.readUInt16BE(2), datagram.subarray(HEADER_BYTES), from);
    });
    return this.address;
  }

  /** Bytes that wait to be sent. */
  get unsentBytes(): number {
    return this.#socket === null ? 0 : unsentBytesOf(this.#socket);
  }

  /** The link leads nowhere else, so datagrams to other addresses are dropped. */
  send(sourcePort: number, bytes: Uint8Array, address: string, port: number, sent?: () => void): void {
    const realPort = isOnLoopback(address) ? portOf(address) : 0;
    if (realPort === 0) return;
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUInt16BE(sourcePort, 0);
    header.writeUInt16BE(port, 2);
    this.#socket?.send([header, bytes], realPort, LOCALHOST, sent);
  }

  close(): Promise<void> {
    return this.#changes.run(async () => {
      const socket = this.#socket;
      this.#socket = null;
      if (socket !== null) await closeUdp(socket);
    });
  }
}
