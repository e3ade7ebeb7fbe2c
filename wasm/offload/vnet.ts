// Reads the virtio-net header in front of a frame from a kernel. Its offload fields are checked against the frame before they are used.
//
//   take    in   the next receive descriptor, with header and frame
//           out  a packet of the frame
//   check   in   that packet, and where its header is
//           out  its NEEDS_CHECKSUM or CHECKSUM_GOOD, checksumStart, checksumOffset, gso and segment; or the reason to drop it
// not  here: whether the offload fits the frame's headers (ethernet-input checks that after parsing them)
//
// @ts-nocheck: AssemblyScript's decorators
import {
  RX_FLAG_TRUNCATED, VNET_CHECKSUM_OFFSET, VNET_CHECKSUM_START, VNET_FLAGS, VNET_FLAG_DATA_VALID, VNET_FLAG_NEEDS_CHECKSUM, VNET_GSO_ECN,
  VNET_GSO_NONE, VNET_GSO_SIZE, VNET_GSO_TCPV4, VNET_GSO_TCPV6, VNET_GSO_TYPE, VNET_GSO_UDP_L4, VNET_HEADER_BYTES, VNET_HEADER_LENGTH,
} from "../shared/abi";
import { DROP_BAD_GSO, DROP_GIANT, DROP_RUNT, DROP_TRUNCATED, DROP_VNET_HEADER } from "../shared/counters";
import { HEADERS_LENGTH, HEADER_SLOT_LENGTH } from "../shared/layout";
import { FRAME_LENGTH_MAX } from "../shared/limits";
import * as ethernet from "../wire/ethernet";
import * as cursor from "../core/cursor";
import { CHECKSUM_GOOD, NEEDS_CHECKSUM, Packet, take as takePacket } from "../core/packet";

/** A super-frame with more segments would use up all header slots, so its segment size is considered wrong. */
const SEGMENTS_MAX: u32 = HEADERS_LENGTH / HEADER_SLOT_LENGTH / 2;

const FLAGS_KNOWN: u32 = VNET_FLAG_NEEDS_CHECKSUM | VNET_FLAG_DATA_VALID;
export const NO_REASON: u32 = 0xffffffff;

/** Header slots that the frame needs to leave through a tunnel: one per segment. `length` includes the virtio-net header. */
@inline function slots(header: usize, length: u32): u32 {
  if (length <= <u32>VNET_HEADER_LENGTH || load<u8>(header, VNET_GSO_TYPE) == VNET_GSO_NONE) return 1;
  return 1 + min(length / max<u32>(load<u16>(header, VNET_GSO_SIZE), 1), SEGMENTS_MAX);
}

/**
 * Takes the next descriptor, which holds a header and a frame, as a packet. Returns null if the chunk has no room for it. `length` includes
 * the header, and may be shorter than one.
 */
@inline export function take(port: u32, header: usize, length: u32): Packet | null {
  const wanted = slots(header, length);
  if (!cursor.fits(wanted)) return null;
  cursor.spend(wanted);
  cursor.next();
  const packet = takePacket();
  packet.offset = <u32>header + VNET_HEADER_LENGTH;
  packet.length = length >= <u32>VNET_HEADER_LENGTH ? length - VNET_HEADER_LENGTH : 0;
  packet.port = <u16>port;
  return packet;
}

/** Copies the offload fields into the packet. Returns the drop reason if they are wrong. */
@inline export function check(packet: Packet, header: usize, descriptorFlags: u32): u32 {
  const length = packet.length;
  if (descriptorFlags & RX_FLAG_TRUNCATED) return DROP_TRUNCATED;
  if (length < ethernet.LENGTH) return DROP_RUNT;
  if (length > <u32>FRAME_LENGTH_MAX) return DROP_GIANT;
  // In most small frames, flags, type, header length and segment size are all zero.
  if (load<u32>(header) == 0 && load<u16>(header, VNET_GSO_SIZE) == 0) return NO_REASON;
  const flags: u32 = load<u8>(header, VNET_FLAGS);
  if (flags & ~FLAGS_KNOWN) return DROP_VNET_HEADER;
  if (flags & VNET_FLAG_NEEDS_CHECKSUM) {
    const start: u32 = load<u16>(header, VNET_CHECKSUM_START);
    const offset: u32 = load<u16>(header, VNET_CHECKSUM_OFFSET);
    if (start < ethernet.LENGTH || start + offset + 2 > length) return DROP_VNET_HEADER;
    packet.flags |= NEEDS_CHECKSUM;
    packet.checksumStart = <u16>start;
    packet.checksumOffset = <u16>offset;
  } else if (flags & VNET_FLAG_DATA_VALID) {
    packet.flags |= CHECKSUM_GOOD;
  }
  const type: u32 = load<u8>(header, VNET_GSO_TYPE);
  if (type == VNET_GSO_NONE) return NO_REASON;
  const gso = type & ~VNET_GSO_ECN;
  const isTcp = gso == VNET_GSO_TCPV4 || gso == VNET_GSO_TCPV6;
  if (!isTcp && type != VNET_GSO_UDP_L4) return DROP_BAD_GSO;
  // Segmentation writes new checksums, so the frame's own must be unfinished.
  if ((flags & VNET_FLAG_NEEDS_CHECKSUM) == 0) return DROP_BAD_GSO;
  const segment: u32 = load<u16>(header, VNET_GSO_SIZE);
  if (segment == 0 || length / segment >= SEGMENTS_MAX) return DROP_BAD_GSO;
  if (<u32>load<u16>(header, VNET_HEADER_BYTES) > length) return DROP_VNET_HEADER;
  packet.gso = <u8>gso;
  packet.segment = <u16>segment;
  return NO_REASON;
}
