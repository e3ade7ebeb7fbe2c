// Marks about inner checksums, which two Wefts exchange inside ESP.
//
// ESP's integrity value covers the whole frame, so TCP's and UDP's checksums protect nothing there, and cost both hosts a pass over all
// bytes. A host therefore leaves them unfinished, as its sandboxes' kernels do (NEEDS_CHECKSUM), if the peer understands that. The marks
// are in the last byte of the VXLAN header, which is reserved (RFC 7348). Versions of Weft without marks send it as zero and ignore it.
// Each datagram has the mark, because a peer may be replaced by such a version at any time, and the cluster's rows would report that too
// late.
//
//   UNDERSTANDS   in every datagram: the sender understands UNFINISHED
//   UNFINISHED    the frame's checksum field holds the sum of the pseudo-header
//
// What a peer says is kept in the outbound association, and forgotten with each new inbound one. A peer that was replaced by an earlier
// version starts a new session, and so has new associations.
//
// not  here: associations without SA_FLAG_MARKS. Linux drops VXLAN datagrams with reserved bits
//
// @ts-nocheck: AssemblyScript's decorators
import { SA_FLAG_MARKS } from "../shared/abi";
import { IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import { NEEDS_CHECKSUM, Packet } from "../core/packet";
import { SecurityAssociation } from "./sa";

const UNDERSTANDS: u32 = 1;
const UNFINISHED: u32 = 2;

/** The marks for a datagram sent with this association. */
@inline export function marksFor(sa: SecurityAssociation, unfinished: bool): u32 {
  return (sa.flags & SA_FLAG_MARKS) == 0 ? 0 : unfinished ? UNDERSTANDS | UNFINISHED : UNDERSTANDS;
}

@inline export function saysUnderstands(marks: u32): bool {
  return (marks & UNDERSTANDS) != 0;
}

@inline export function saysUnfinished(marks: u32): bool {
  return (marks & UNFINISHED) != 0;
}

/** Position of the checksum in the packet's transport header, or 0 if the protocol's checksum is never left unfinished. */
@inline export function fieldOf(packet: Packet): u32 {
  if (packet.l4 == 0) return 0;
  if (<u32>packet.protocol == <u32>IP_PROTOCOL_TCP) return tcp.CHECKSUM;
  return <u32>packet.protocol == <u32>IP_PROTOCOL_UDP ? udp.CHECKSUM : 0;
}

/** Reports whether the receiver can work out which bytes the unfinished checksum covers, and where its field is. */
export function isPlain(packet: Packet): bool {
  const field = fieldOf(packet);
  return (packet.flags & NEEDS_CHECKSUM) != 0 && field != 0 && packet.checksumStart == packet.l4 && <u32>packet.checksumOffset == field;
}
