// UDP of a stack. Nothing is queued: a datagram goes to its port's callback, or to the gateway's, or is refused.
import { type Address, addressBytes, formatAddress, parseAddress, unmapped } from "../net/address.ts";
import { composeDatagram, hasValidChecksum, type Packet, UDP } from "../net/packets.ts";
import { checkPort, type Errno, type Place, socketError } from "./errors.ts";
import type { Link } from "./link.ts";
import { choosePort } from "./ports.ts";
import { type Flow, flowOf } from "./segments.ts";

const MOST_DATA_BYTES = { 4: 65507, 6: 65527 } as const;

export interface Datagram {
  readonly source: Place;
  readonly destination: Place;
  readonly data: Buffer;
}

export interface UdpOptions {
  /** 0 chooses a free port. */
  readonly port: number;
  receive(datagram: Datagram): void;
  /** Gets the ICMP errors for sent datagrams, with their destination. */
  error?(error: NodeJS.ErrnoException): void;
}

/** A port on all addresses of the stack. It doesn't keep the process alive. */
export interface UdpSocket {
  readonly port: number;
  /** Throws ENETUNREACH or EMSGSIZE. */
  send(data: Uint8Array, destination: Place): void;
  close(): void;
}

/** Gets a datagram for which no port is bound. `refuse` answers it with "port unreachable". */
export type Unbound = (datagram: Datagram, refuse: () => void) => void;

export const placeOf = (address: Address, port: number): Place => ({ address: formatAddress(address), port });

export class Udp {
  readonly #link: Link;
  readonly #unbound: Unbound;
  readonly #bound = new Map<number, UdpOptions>();
  #isClosed = false;

  constructor(link: Link, unbound: Unbound = (_, refuse) => refuse()) {
    this.#link = link;
    this.#unbound = unbound;
  }

  /** Throws EADDRINUSE. */
  bind(options: UdpOptions): UdpSocket {
    const wanted = checkPort(options.port, 0);
    const port = wanted === 0 ? choosePort((one) => !this.#bound.has(one)) : wanted;
    if (port === undefined || this.#bound.has(port)) throw socketError("bind", "EADDRINUSE", { address: "::", port: wanted });
    const own = { ...options };
    this.#bound.set(port, own);
    return {
      port,
      send: (data, destination) => {
        if (this.#bound.get(port) !== own) throw socketError("send", "EBADF", destination, "the socket is closed");
        const source = this.#link.routes.sourceFor(unmapped(parseAddress(destination.address)));
        if (source === undefined) throw socketError("send", "ENETUNREACH", destination);
        this.send(placeOf(source, port), destination, data);
      },
      close: () => {
        if (this.#bound.get(port) === own) this.#bound.delete(port);
      },
    };
  }

  send(from: Place, to: Place, data: Uint8Array): void {
    if (this.#isClosed) return;
    const source = unmapped(parseAddress(from.address));
    const destination = unmapped(parseAddress(to.address));
    if (source.family !== destination.family || !this.#link.maySendFrom(source)) throw socketError("send", "EADDRNOTAVAIL", from);
    if (data.length > MOST_DATA_BYTES[source.family]) throw socketError("send", "EMSGSIZE", to);
    const payload = composeDatagram(checkPort(from.port, 0), checkPort(to.port, 1), data);
    const header = { source: addressBytes(source), destination: addressBytes(destination), protocol: UDP };
    if (!this.#link.send(header, payload)) throw socketError("send", "ENETUNREACH", to);
  }

  receive(packet: Packet): void {
    const length = packet.payload.readUInt16BE(4);
    if (length < 8 || length > packet.payload.length || !this.#link.accepts(packet)) return;
    const payload = packet.payload.subarray(0, length);
    const hasChecksum = packet.family === 6 || payload.readUInt16BE(6) !== 0;
    if (hasChecksum && !hasValidChecksum({ ...packet, payload })) return;
    const flow = flowOf(packet);
    if (flow.localPort === 0 || flow.remotePort === 0) return;
    const datagram = {
      source: placeOf(flow.remote, flow.remotePort),
      destination: placeOf(flow.local, flow.localPort),
      data: payload.subarray(8),
    };
    const socket = this.#socketOf(flow);
    if (socket !== undefined) socket.receive(datagram);
    else this.#unbound(datagram, () => this.#refuse(packet));
  }

  refused(flow: Flow, code: Errno): void {
    this.#socketOf(flow)?.error?.(socketError("send", code, placeOf(flow.remote, flow.remotePort)));
  }

  close(): void {
    this.#isClosed = true;
    this.#bound.clear();
  }

  #refuse(packet: Packet): void {
    if (!this.#isClosed) this.#link.refuse(packet);
  }

  #socketOf({ local, localPort }: Flow): UdpOptions | undefined {
    return this.#link.routes.isOwn(local) ? this.#bound.get(localPort) : undefined;
  }
}
