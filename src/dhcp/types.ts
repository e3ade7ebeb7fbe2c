// What the controller needs from the DHCP client.
import type { DhcpLease } from "../records/records.ts";

/** An endpoint as a client of DHCP. */
export interface DhcpStation {
  /** The parent of its network, and the VLAN there. 0: none. */
  readonly interfaceName: string;
  readonly vid: number;
  /** Identifies it to the server. */
  readonly mac: string;
  /** Whether its frames leave with the parent's MAC instead. */
  readonly sharesMac: boolean;
  /** What the server may put into DNS. */
  readonly name: string;
}

export interface Leased extends DhcpLease {
  /** With its prefix length. */
  readonly address: string;
}

export interface DhcpClient {
  /** Asks for an address. `wanted`: the one that it prefers. Throws UNAVAILABLE if no server assigns one in time. */
  acquire(station: DhcpStation, wanted?: string): Promise<Leased>;
  /** Asks the lease's server, or with `asksAll` any. "refused": the address must not be used any more. Null: nobody has answered. */
  renew(station: DhcpStation, leased: Leased, asksAll: boolean): Promise<Leased | "refused" | null>;
  /** Gives the address back. `isInUse`: the server shouldn't assign it for now. Never fails. */
  release(station: DhcpStation, leased: Leased, isInUse?: boolean): Promise<void>;
}
