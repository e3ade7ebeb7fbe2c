// Sends one frame to a local port. A TAP takes a virtio-net header and the frame by one write.
//
//   from a TAP, not shared   │ header │ frame │        the ten bytes before the frame held its own header: one iovec
//                                                      (those of a shared frame may have been overwritten by a tunnel header)
//   small, of any origin     │ header │ copy  │        side by side in a header slot or in scratch: one iovec
//   all others               │ header │ + │ frame │    two iovecs; most need an all-zero header, of which there is one for all
//
// The header is always written again, from checked fields of the packet. So nothing else that one sandbox wrote there reaches another.
//
// Flags are 0 even if the checksum was verified, since a TAP ignores DATA_VALID on writes.
//
// not here: super-frames that the engine made of several packets (offload/aggregates)
//
import { EVENT_SENT, VNET_HEADER_LENGTH } from "../shared/abi";
import { DROP_ENGINE_FULL, DROP_TX_RING_FULL } from "../shared/counters";
import { HEADER_SLOT_LENGTH, PLAIN_VNET_HEADER } from "../shared/layout";
import * as arena from "../core/arena";
import { copy8 } from "../core/bytes";
import { drop, tx } from "../core/counters";
import { FROM_UNDERLAY, NEEDS_CHECKSUM, ORIGINATED, Packet, SHARED } from "../core/packet";
import * as trace from "../core/trace";
import * as transmit from "../core/transmit";
import { describe } from "../core/vnet-header";

/** Frames up to this size are copied to the end of their header instead of being sent as two iovecs. */
const COPY_MAX: u32 = 192;

/** Sends the packet to `packet.toPort`, or drops it. */
export function deliver(packet: Packet): void {
  if (!transmit.fits(2)) {
    drop(packet, DROP_TX_RING_FULL);
    return;
  }
  const length = packet.length;
  const flags = packet.flags;
  if ((flags & (SHARED | FROM_UNDERLAY | ORIGINATED)) == 0) {
    const start = packet.offset - VNET_HEADER_LENGTH;
    describe(packet, start, 0);
    transmit.piece(transmit.begin(packet.toPort, 0, 1), start, length + VNET_HEADER_LENGTH);
  } else if (length <= COPY_MAX) {
    // copy8 may write up to 7 extra bytes. The slot, and the tailroom of scratch, have room for them.
    const inSlot = length + VNET_HEADER_LENGTH + 7 <= <u32>HEADER_SLOT_LENGTH;
    const start = inSlot ? arena.headerSlot() : arena.scratch(length + VNET_HEADER_LENGTH);
    if (start == 0) {
      drop(packet, DROP_ENGINE_FULL);
      return;
    }
    describe(packet, start, 0);
    copy8(start + VNET_HEADER_LENGTH, packet.offset, length);
    transmit.piece(transmit.begin(packet.toPort, 0, 1), <u32>start, length + VNET_HEADER_LENGTH);
  } else {
    let header: u32 = PLAIN_VNET_HEADER;
    if (flags & NEEDS_CHECKSUM) {
      header = <u32>arena.headerSlot();
      if (header == 0) {
        drop(packet, DROP_ENGINE_FULL);
        return;
      }
      describe(packet, header, 0);
    }
    const descriptor = transmit.begin(packet.toPort, 0, 1);
    transmit.piece(descriptor, header, VNET_HEADER_LENGTH);
    transmit.piece(descriptor, packet.offset, length);
  }
  tx(packet);
  trace.mark(packet, EVENT_SENT, packet.toPort, 1, 0);
}
