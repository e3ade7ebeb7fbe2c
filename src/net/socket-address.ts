// An IP address with a TCP or UDP port. Node's class of the same name isn't plain data, so it can't be stored or compared by value.

export interface SocketAddress {
  /** Without brackets: "192.0.2.1", "2001:db8::1". */
  readonly address: string;
  readonly port: number;
}
