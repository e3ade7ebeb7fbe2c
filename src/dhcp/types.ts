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

export interface DhcpRoute {
  readonly destination: string;
  /** Absent: the destination is on the link. */
  readonly gateway?: string;
}

/** Reports whether somebody else has an address, given with its prefix length. */
export type IsInUse = (address: string) => Promise<boolean>;

export interface Leased extends DhcpLease {
  /** With its prefix length. */
  readonly address: string;
  /** Apart from the default route. */
  readonly routes: readonly DhcpRoute[];
}

/** What is needed to renew a lease or to give it back. */
export type HeldLease = Omit<Leased, "routes">;

export interface DhcpClient {
  /**
   * Asks for an address, and declines those in use. `wanted`: the one that it prefers; absent: the one that it gave back last. `untilMs`:
   * until when it starts again if the parent is down or no server answers, on the monotonic clock. Throws UNAVAILABLE if it gets none.
   */
  acquire(station: DhcpStation, isInUse: IsInUse, wanted?: string, untilMs?: number): Promise<Leased>;
  /** Asks the lease's server, or with `asksAll` any. "refused": the address must not be used any more. Null: nobody has answered. */
  renew(station: DhcpStation, leased: HeldLease, asksAll: boolean): Promise<Leased | "refused" | null>;
  /** Gives the address back. `isInUse`: the server shouldn't assign it for now. Never fails. */
  release(station: DhcpStation, leased: HeldLease, isInUse?: boolean): Promise<void>;
}
