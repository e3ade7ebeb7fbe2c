// underlay-output: adds datagrams to the runs that the kernel takes by one call, and cuts super-frames into datagrams.
//
// in   vxlan-encap: toVtep is set, and its underlay port exists
// out  runs (core/runs), which are closed at the end of the batch at the latest
//
// Only the flow's hash chooses the socket, and with it the source port. By that port switches and NICs spread flows (RFC 7348
// section 5), and a flow that always takes the same path keeps its order.
//
// TCP super-frames go whole to a VTEP that accepts that (offload/whole). If the underlay is captured or the path may be narrow, they are
// cut as for any other VTEP, because captures and ICMP errors are about VXLAN.
//
// If the path to a VTEP is suspected to be narrow, state/path-proof may record the datagram; of a super-frame, its first segment.
//
import { EVENT_SENT } from "../shared/abi";
import { NODE_UNDERLAY_OUTPUT } from "../shared/nodes";
import * as vxlan from "../wire/vxlan";
import * as capture from "../core/capture";
import { txUnderlay } from "../core/counters";
import { Packet, TRACED } from "../core/packet";
import * as runs from "../core/runs";
import * as trace from "../core/trace";
import { clear, packetAt, waiting } from "../core/vector";
import { firstHead, segment } from "../offload/segment";
import { isWhole, sendWhole } from "../offload/whole";
import * as agreement from "../tables/agreement";
import * as domains from "../tables/bridge-domain";
import * as pathProof from "../state/path-proof";
import * as ports from "../tables/port";
import * as vteps from "../tables/vtep";

/** The number of datagrams for the packet. */
function datagramsOf(packet: Packet): u32 {
  return packet.gso == 0 ? 1 : (packet.length - packet.payload + packet.segment - 1) / packet.segment;
}

/** Sends a super-frame whole. Reports false if it must be segmented. */
function goesWhole(packet: Packet, run: runs.Run, port: u32): bool {
  const to: u32 = packet.toVtep;
  if (!isWhole(packet) || pathProof.needsVxlan(to) || (capture.armed() && capture.wantsDatagrams(port))) return false;
  const isAsked = agreement.isDue(to) && agreement.ask(to, run);
  if (isAsked) txUnderlay(port);
  return agreement.accepts(to) && sendWhole(packet, run, domains.at(packet.domain).vni);
}

export function underlayOutput(): void {
  const n = waiting(NODE_UNDERLAY_OUTPUT);
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_UNDERLAY_OUTPUT, i);
    const vtep = vteps.at(packet.toVtep);
    const port: u32 = vtep.port;
    // The hash is scaled to the number of sockets, so its high bits decide, without a division.
    const socket = <u32>((<u64>packet.flow * <u64>ports.at(port).sockets) >> 32);
    const run = runs.select(packet.toVtep, socket, port, changetype<usize>(vtep), vtep.udpPort, packet.ecn);
    if (packet.gso == 0) {
      if (vtep.suspectedMtu != 0) pathProof.record(packet.toVtep, packet.offset, packet.length, 0, 0);
      runs.addWhole(run, packet.offset, packet.length);
    } else if (goesWhole(packet, run, port)) {
      // It is sent.
    } else if (!segment(packet, run, vxlan.header(domains.at(packet.domain).vni))) {
      continue;
    } else if (vtep.suspectedMtu != 0) {
      const payload: u32 = packet.payload;
      const first = min<u32>(packet.segment, packet.length - payload);
      pathProof.record(packet.toVtep, firstHead(), vxlan.LENGTH + payload, <usize>packet.offset + payload, first);
    }
    txUnderlay(port);
    if (packet.flags & TRACED) trace.mark(packet, EVENT_SENT, port, datagramsOf(packet), 0);
  }
  clear(NODE_UNDERLAY_OUTPUT);
}
