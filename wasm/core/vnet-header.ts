// Writes the virtio-net header that precedes each frame to a TAP or a packet socket. offload/vnet reads it.
//
// @ts-nocheck: AssemblyScript's decorators
import { VNET_CHECKSUM_START, VNET_FLAG_NEEDS_CHECKSUM, VNET_GSO_SIZE } from "../shared/abi";
import { NEEDS_CHECKSUM, Packet } from "./packet";

/** Writes all ten bytes of a virtio-net header. */
@inline export function writeVnetHeader(
  at: usize, flags: u32, gso: u32, headers: u32, size: u32, checksumStart: u32, checksumOffset: u32,
): void {
  store<u32>(at, flags | (gso << 8) | (headers << 16));
  store<u32>(at, size | (checksumStart << 16), VNET_GSO_SIZE);
  store<u16>(at, <u16>checksumOffset, VNET_CHECKSUM_START + 2);
}

/** Writes the packet's virtio-net header. A tag moves the headers of the frame by `shift` bytes. */
@inline export function describe(packet: Packet, at: usize, shift: u32): void {
  if (packet.flags & NEEDS_CHECKSUM) {
    // hdr_len is how much the kernel keeps linear. Only super-frames need it.
    const headers: u32 = packet.gso == 0 ? 0 : packet.payload + shift;
    writeVnetHeader(
      at, VNET_FLAG_NEEDS_CHECKSUM, packet.gso, headers, packet.segment, packet.checksumStart + shift, packet.checksumOffset,
    );
  } else {
    writeVnetHeader(at, 0, 0, 0, 0, 0, 0); // super-frames always have NEEDS_CHECKSUM: tap-input checks that
  }
}
