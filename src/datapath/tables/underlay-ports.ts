// The host's own ports, which no owner declares: sockets on its underlay addresses. The family of a peer's address determines which one
// leads to the peer; there is at most one port of each kind and family, and one for all TCP streams.
import {
  PORT_ESP,
  PORT_FLAG_CAPTURE,
  PORT_FLAG_IPV4_HEADER,
  PORT_HANDOVER,
  PORT_PATH_MTU,
  PORT_UNDERLAY,
} from "../../../wasm/shared/abi.ts";
import { isStreamAddress } from "../../net/stream-address.ts";
import { isIpv6 } from "../../net/text.ts";
import { PORT_INDEXES, PORT_SET, UNDERLAY_SET } from "./ports.ts";
import type { Row } from "./row.ts";
import type { RowContext } from "./table.ts";

export interface HostPort {
  /** "underlay/10.9.0.1", "esp/10.9.0.1", "esp-raw/10.9.0.1", "esp-tcp" */
  readonly name: string;
  readonly address: string;
  /** What the port's datagrams are: VXLAN in UDP, ESP in UDP, or ESP as IP protocol 50. */
  readonly framing: "vxlan" | "udp-esp" | "raw-esp";
  /** The UDP port that receives: VXLAN's or ESP's. */
  readonly udpPort: number;
  /** Where the tunnel listens: `udpPort`, or the port inside ESP. */
  readonly vxlanPort: number;
  /** The source ports of the sockets that send. */
  readonly sourcePorts: readonly number[];
  /** The port that receives ICMP errors about what was sent: "path-errors/10.9.0.1"; null: none. */
  readonly errors: string | null;
}

/** The port that workers use to pass datagrams on to the first one. */
export const BETWEEN_WORKERS = "between workers";

const leadsTo = (own: string, address: string): boolean =>
  isIpv6(own) === isIpv6(address) && isStreamAddress(own) === isStreamAddress(address);

export class UnderlayPorts {
  /** Whether there are several workers. */
  hasHandover = false;
  #underlays: readonly HostPort[] = [];
  #esp: readonly HostPort[] = [];

  get all(): readonly HostPort[] {
    return [...this.#underlays, ...this.#esp];
  }

  /** Replaces the ports for VXLAN. */
  setUnderlays(ports: readonly HostPort[]): void {
    this.#underlays = ports;
  }

  /** Replaces the ports for ESP: those that are open. */
  setEsp(ports: readonly HostPort[]): void {
    this.#esp = ports;
  }

  named(name: string): HostPort | undefined {
    return this.all.find((port) => port.name === name);
  }

  /** The port that leads to this address. */
  towards(address: string, framing: HostPort["framing"]): HostPort | undefined {
    const ports = framing === "vxlan" ? this.#underlays : this.#esp;
    return ports.find((port) => port.framing === framing && leadsTo(port.address, address));
  }

  *rows({ index, captured }: RowContext): Generator<Row> {
    if (this.hasHandover) yield [PORT_SET, index(PORT_INDEXES, BETWEEN_WORKERS), PORT_HANDOVER, 0, 0];
    for (const { name, address, framing, vxlanPort, sourcePorts, errors } of this.all) {
      const port = index(PORT_INDEXES, name);
      const ipv4Header = isIpv6(address) ? 0 : PORT_FLAG_IPV4_HEADER;
      const capture = captured.underlay || captured.ports.has(name) ? PORT_FLAG_CAPTURE : 0;
      const kind = framing === "vxlan" ? PORT_UNDERLAY : PORT_ESP;
      yield [PORT_SET, port, kind, 0, capture | (framing === "raw-esp" ? ipv4Header : 0)];
      yield [UNDERLAY_SET, port, vxlanPort, sourcePorts.length];
      if (errors !== null) yield [PORT_SET, index(PORT_INDEXES, errors), PORT_PATH_MTU, 0, ipv4Header];
    }
  }
}
