// A router with NAT, as RFC 4787 classifies them: whether it keeps one port for all destinations, and whom it lets in.
import type { SocketAddress } from "../../../src/net/socket-address.ts";

export interface NatKind {
  /** Whether each destination sees a different port. */
  readonly shifts: boolean;
  /** Who may answer to a port: only destinations of earlier datagrams, any port on their addresses, or anybody. */
  readonly admits: "place" | "address" | "anybody";
}

const FIRST_PORT = 20_000;

export class SimRouter {
  readonly outside: string;
  readonly #kind: NatKind;
  #nextPort = FIRST_PORT;
  /** The port for a destination, or for all destinations. */
  #ports = new Map<string, number>();
  /** Earlier destinations, by port. */
  #sent = new Map<number, Set<string>>();

  constructor(outside: string, kind: NatKind) {
    this.outside = outside;
    this.#kind = kind;
  }

  /** Lets a datagram out. Returns its translated source. */
  out({ address, port }: SocketAddress): SocketAddress {
    const { shifts } = this.#kind;
    const key = shifts ? `${address} ${port}` : "";
    const own = this.#ports.get(key) ?? this.#nextPort++;
    this.#ports.set(key, own);
    const sent = this.#sent.get(own) ?? new Set();
    this.#sent.set(own, sent.add(`${address} ${port}`).add(address));
    return { address: this.outside, port: own };
  }

  /** Reports whether a datagram to this port gets in. */
  lets(port: number, from: SocketAddress): boolean {
    const sent = this.#sent.get(port);
    if (sent === undefined) return false;
    const { admits } = this.#kind;
    return admits === "anybody" || sent.has(admits === "address" ? from.address : `${from.address} ${from.port}`);
  }

  /** Forgets all connections. */
  restart(): void {
    this.#ports = new Map();
    this.#sent = new Map();
  }
}
