// Datagrams for domains that only the first worker can handle: it has the keys of encrypted networks and the flows to VIPs. The kernel
// spreads datagrams over all workers without regard to their networks, so the others pass these on by a socket, together with what native
// has left in the headroom:
//
//   │ headroom: addresses, port, segment │ datagram │ datagram │ ...     one message, as the kernel would have joined them
//
// The first worker takes them as if it had received them itself. Both count them as received and the other one also as sent, which the host
// subtracts from the sums (COUNTER_HANDED_OVER).
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_FIRST_WORKER, HANDOVER_HEADER_LENGTH, PORT_LENGTH, PORT_TX_PACKETS, RX_HANDED_PORT, RX_HANDED_SEGMENT,
} from "../shared/abi";
import { COUNTER_HANDED_OVER, COUNTER_RX, COUNTER_TX } from "../shared/counters";
import { PORTS } from "../shared/layout";
import * as piece from "../wire/piece";
import * as vxlan from "../wire/vxlan";
import { add } from "../core/counters";
import * as transmit from "../core/transmit";
import * as workers from "../core/workers";
import * as domains from "../tables/bridge-domain";
import * as ports from "../tables/port";

const NO_VNI: u32 = 0xffffffff;

/** Reports whether this engine hands datagrams over. */
@inline export function isDue(): bool {
  return !workers.isFirst() && ports.handover != 0;
}

/**
 * Hands datagrams over to the first worker if it handles their domains. Takes them from the start of the `left` bytes at `at`, which has
 * datagrams of `segment` bytes. `buffer` is where the headroom ends; `port` received them. Returns their total length. The caller has made
 * sure that a descriptor fits.
 */
export function pass(port: u32, buffer: u32, at: u32, segment: u32, left: u32): u32 {
  let length: u32 = 0;
  let count: u32 = 0;
  let lastVni = NO_VNI;
  while (length < left) {
    const datagram = <usize>(at + length);
    const size = min(segment, left - length);
    // A piece of a whole frame has the VNI at the same offset.
    if (!piece.isOne(datagram, size) && (!vxlan.fits(size) || !vxlan.hasVni(datagram))) break;
    const vni = vxlan.vni(datagram);
    if (vni != lastVni) {
      const domain = domains.byVni(vni);
      if (domain < 0 || (domains.at(domain).flags & DOMAIN_FLAG_FIRST_WORKER) == 0) break;
      lastVni = vni;
    }
    length += size;
    count++;
  }
  if (count == 0) return 0;
  store<u16>(<usize>buffer + RX_HANDED_PORT, <u16>port);
  store<u16>(<usize>buffer + RX_HANDED_SEGMENT, <u16>segment); // the same for the whole buffer, which may be handed over in parts
  const descriptor = transmit.begin(ports.handover, 0, count);
  transmit.piece(descriptor, buffer - HANDOVER_HEADER_LENGTH, HANDOVER_HEADER_LENGTH);
  transmit.piece(descriptor, at, length);
  add(COUNTER_RX, count);
  add(COUNTER_TX, count);
  add(COUNTER_HANDED_OVER, count);
  const sent = <usize>PORTS + <usize>ports.handover * PORT_LENGTH;
  store<u64>(sent, load<u64>(sent, PORT_TX_PACKETS) + <u64>count, PORT_TX_PACKETS);
  return length;
}
