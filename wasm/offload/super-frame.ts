// Turns an aggregate into a super-frame: the headers of its first packet, adjusted to the whole, and the payloads of all packets.
//
//   │ vnet │ headers 0, amended │ + payload + payload + payl
//
// Payloads of at most COPY_MAX bytes are copied behind the headers, because the kernel takes one piece faster than 64 iovecs of 20 bytes.
// Longer ones are not copied.
//
// The super-frame has NEEDS_CHECKSUM and the sum of the pseudo-header, which tells the receiver that the checksum was verified.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  IOVEC_BYTES, IOVEC_LENGTH, IOVEC_OFFSET, VNET_FLAG_NEEDS_CHECKSUM, VNET_GSO_TCPV4, VNET_GSO_TCPV6, VNET_GSO_UDP_L4, VNET_HEADER_LENGTH,
} from "../shared/abi";
import { GRO_SEGMENTS_MAX } from "../shared/limits";
import { ETHERTYPE_IPV4, IP_PROTOCOL_TCP } from "../shared/protocol";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import * as arena from "../core/arena";
import { copy16, copy8 } from "../core/bytes";
import * as transmit from "../core/transmit";
import { Aggregate, PIECES } from "./aggregate";
import { writeVnetHeader } from "../core/vnet-header";
import { fitIp } from "./part";

const COPY_MAX: u32 = 128;

@inline export function addPayload(aggregate: Aggregate, payload: u32, length: u32, position: u32): void {
  if (aggregate.end != 0) {
    copy16(aggregate.end, payload, length);
    aggregate.end += length;
    return;
  }
  const iovec = changetype<usize>(aggregate) + PIECES + <usize>position * IOVEC_LENGTH;
  store<u32>(iovec, payload, IOVEC_OFFSET);
  store<u32>(iovec, length, IOVEC_BYTES);
}

/** Gives an aggregate of one packet the headers of a super-frame. Reports false if there is no room for them. */
export function grow(aggregate: Aggregate): bool {
  const headers: u32 = VNET_HEADER_LENGTH + aggregate.payload;
  const copies = aggregate.size <= COPY_MAX;
  const header = copies ? arena.scratch(headers + aggregate.size * GRO_SEGMENTS_MAX) : arena.headerSlot();
  if (header == 0) return false;
  copy8(header + VNET_HEADER_LENGTH, aggregate.offset, aggregate.payload);
  aggregate.header = <u32>header;
  aggregate.end = copies ? <u32>header + headers : 0;
  addPayload(aggregate, aggregate.offset + aggregate.payload, aggregate.size, 0);
  return true;
}

/** Adjusts the headers to the full length, and writes the transmit descriptor. The caller has checked that it fits. */
export function compose(aggregate: Aggregate): void {
  const isTcp = aggregate.protocol == IP_PROTOCOL_TCP;
  const isIpv4 = aggregate.ethertype == ETHERTYPE_IPV4;
  const header: usize = aggregate.header;
  const ip = header + VNET_HEADER_LENGTH + aggregate.l3;
  const l4 = header + VNET_HEADER_LENGTH + aggregate.l4;
  const headers: u32 = aggregate.payload;
  const l4Length = headers - aggregate.l4 + aggregate.bytes;
  const partial = fitIp(ip, isIpv4, aggregate.protocol, l4Length);
  if (isTcp) {
    tcp.setChecksumRaw(l4, partial);
  } else {
    udp.setDatagramLength(l4, l4Length);
    udp.setChecksumRaw(l4, partial);
  }
  writeVnetHeader(
    header, VNET_FLAG_NEEDS_CHECKSUM, isTcp ? (isIpv4 ? VNET_GSO_TCPV4 : VNET_GSO_TCPV6) : VNET_GSO_UDP_L4, headers,
    aggregate.size, aggregate.l4, isTcp ? tcp.CHECKSUM : udp.CHECKSUM,
  );
  const segments = aggregate.segments;
  const descriptor = transmit.begin(aggregate.toPort, 0, segments);
  if (aggregate.end != 0) {
    transmit.piece(descriptor, aggregate.header, aggregate.end - aggregate.header);
  } else {
    transmit.piece(descriptor, aggregate.header, VNET_HEADER_LENGTH + headers);
    transmit.pieces(descriptor, changetype<usize>(aggregate) + PIECES, segments, aggregate.bytes);
  }
}
