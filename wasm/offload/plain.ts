// Sends packets to a port that takes finished Ethernet frames: a virtual machine's, whose NIC does without offloads.
//
//   super-frame            segments with headers of their own, as for a tunnel (offload/segment)
//   unfinished checksum    is finished in place, or in a copy if another port gets the frame too
//
// in   a packet whose frames fit the receiver's MTU
// out  its frames in the run of the port (core/runs), so those of one length leave by one descriptor
//
import { EVENT_SENT } from "../shared/abi";
import { DROP_ENGINE_FULL } from "../shared/counters";
import * as arena from "../core/arena";
import { copy8 } from "../core/bytes";
import { completeChecksum } from "../core/checksum";
import { drop, tx } from "../core/counters";
import { NEEDS_CHECKSUM, Packet, SHARED } from "../core/packet";
import * as runs from "../core/runs";
import * as trace from "../core/trace";
import { segmentPlain } from "./segment";

/** Sends the packet to `packet.toPort`, or drops it. */
export function deliverPlain(packet: Packet): void {
  const run = runs.ofPort(packet.toPort);
  if (packet.gso != 0) {
    if (!segmentPlain(packet, run)) return;
  } else {
    if (packet.flags & NEEDS_CHECKSUM) {
      if ((packet.flags & SHARED) != 0 && !copyFrame(packet)) {
        drop(packet, DROP_ENGINE_FULL);
        return;
      }
      completeChecksum(packet);
      packet.flags &= ~NEEDS_CHECKSUM;
    }
    runs.addWhole(run, packet.offset, packet.length);
  }
  tx(packet);
  trace.mark(packet, EVENT_SENT, packet.toPort, 1, 0);
}

/** Gives the packet its own copy of the bytes. Reports false if there is no room. */
function copyFrame(packet: Packet): bool {
  const copy = arena.scratch(packet.length);
  if (copy == 0) return false;
  copy8(copy, packet.offset, packet.length);
  packet.offset = <u32>copy;
  packet.flags &= ~SHARED;
  return true;
}
