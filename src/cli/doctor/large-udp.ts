// Finds routers that drop large UDP packets although pings of the same length pass, or although all pings are blocked.
//
//   hosts of the cluster   the daemon sends to the overlay's own port, and the other host says what has arrived
//   static peers           they can't be asked. Packets go to a closed port, as traceroute's do, and the peer's kernel answers those that
//                          arrive. That finds nothing if a firewall drops them all, or if a router only limits the overlay's port
import type { SendLengths } from "../../net/udp-limit.ts";
import type { HostAccess } from "./check.ts";

/** A datagram or its ICMP error may be lost. */
const ROUNDS = 3;

/** Kernels limit the rate of their ICMP errors. The longest packet is sent first, so it gets an answer if any does. */
export const toClosedPort =
  (host: HostAccess, address: string): SendLengths =>
  async (lengths) => {
    const arrived: number[] = [];
    for (let round = 0; round < ROUNDS && !arrived.includes(lengths[0]!); round++) {
      const longest = Math.max(0, ...arrived);
      const open = lengths.filter((length) => length > longest);
      arrived.push(...(await host.refusedLengths(address, open)));
      if (arrived.length === 0) break;
    }
    return arrived;
  };
