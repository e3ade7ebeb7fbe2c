// The addon's sockets on the host's LAN. Failures are as in native.ts.
import { type Native, native } from "./native.ts";

export interface LanSockets {
  /** Opens a socket like `openRequests` on an interface of the host, for ARP and neighbour advertisements on this VLAN. */
  openNeighbors(interfaceName: string, onFrame: () => void, vid: number): Promise<number>;
  /** Opens a UDP socket that only receives from one interface of the host. Other programs may use its port too, unless that is 0. */
  openDiscovery(interfaceIndex: number, address: string, port: number): number;
}

export const lanSockets = (): Native & LanSockets => native() as Native & LanSockets;
