// A security association: how the traffic with one peer is protected in one direction (RFC 4301 section 4.4.2). tables/sad keeps and finds
// these entries. The control plane's fields come first, the data path's counts after them.
//
//   0     4       8      10     12        14         16    17     18     20     24         32        40
//   ┌─────┬───────┬──────┬──────┬─────────┬──────────┬─────┬──────┬──────┬──────┬──────────┬─────────┬───────┐
//   │ SPI │ flags │ VTEP │ port │ udpPort │ seenPort │ ICV │ rep. │ und. │ used │ sequence │ packets │ bytes │
//   └─────┴───────┴──────┴──────┴─────────┴──────────┴─────┴──────┴──────┴──────┴──────────┴─────────┴───────┘
//   48             56          64         72     80       88          96       100  104      120
//   ┌─────────────┬───────────┬──────────┬──────┬────────┬───────────┬────────┬────┬────────┬───────┐
//   │ packetLimit │ byteLimit │ replayed │ late │ forged │ malformed │ pseudo │ .. │ remote │ first │ 128
//   └─────────────┴───────────┴──────────┴──────┴────────┴───────────┴────────┴────┴────────┴───────┘
//
// At 100 are mtuBytes and longestIpv6.
//
// remote: the destination, which may be a NAT and not the VTEP's own address; of an inbound association, with seenPort, where the peer's
// last datagram came from. Neither is part of the protection, so both may change.
//
// sequence: the last number sent, or the newest received. It survives the engine's reset, because a nonce that is used twice under one key
// reveals the key. tables/sad continues after the last number of the former engine.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  SA_BYTE_LIMIT, SA_BYTES, SA_FIRST, SA_FLAGS, SA_FORGED, SA_ICV_BYTES, SA_LATE, SA_LENGTH, SA_MALFORMED, SA_PACKET_LIMIT, SA_PACKETS,
  SA_LONGEST_IPV6, SA_MTU, SA_PORT, SA_PSEUDO, SA_REMOTE, SA_REPLAYED, SA_SEQUENCE, SA_SPI, SA_UDP_PORT, SA_USED, SA_VTEP,
} from "../shared/abi";

@unmanaged export class SecurityAssociation {
  spi: u32;
  flags: u32; // SA_FLAG_*
  vtep: u16; // the peer
  port: u16; // ESP port that sends to it
  udpPort: u16; // the peer's, 0 for protocol 50
  seenPort: u16; // the UDP port of its last datagram, 0: none yet
  icvBytes: u8;
  reported: u8; // events already reported: bits 1 << ESP_EVENT_*
  understands: u8; // outbound: 1 if the peer accepts unfinished checksums (esp/marks)
  pad: u8;
  used: u32;
  sequence: u64;
  packets: u64;
  bytes: u64; // of frames, without the overhead of ESP
  packetLimit: u64;
  byteLimit: u64;
  replayed: u64;
  late: u64;
  forged: u64;
  malformed: u64;
  pseudo: u32; // with SA_FLAG_CHECKSUM: the sum of both addresses, folded, in memory order
  mtuBytes: u16; // outbound: the longest inner packet that its path carries, 0: what the links allow
  longestIpv6: u16; // outbound: the longest inner IPv6 packet so far, also if it was dropped
  remoteLow: u64; // the address's bytes 0..8 as loaded
  remoteHigh: u64; // 8..16
  first: u64; // the host's lower bound for `sequence`
}

if (offsetof<SecurityAssociation>() != SA_LENGTH) ERROR("a security association is not SA_LENGTH bytes");
if (offsetof<SecurityAssociation>("spi") != SA_SPI) ERROR("spi is not at SA_SPI");
if (offsetof<SecurityAssociation>("flags") != SA_FLAGS) ERROR("flags is not at SA_FLAGS");
if (offsetof<SecurityAssociation>("vtep") != SA_VTEP) ERROR("vtep is not at SA_VTEP");
if (offsetof<SecurityAssociation>("port") != SA_PORT) ERROR("port is not at SA_PORT");
if (offsetof<SecurityAssociation>("udpPort") != SA_UDP_PORT) ERROR("udpPort is not at SA_UDP_PORT");
if (offsetof<SecurityAssociation>("icvBytes") != SA_ICV_BYTES) ERROR("icvBytes is not at SA_ICV_BYTES");
if (offsetof<SecurityAssociation>("packetLimit") != SA_PACKET_LIMIT) ERROR("packetLimit is not at SA_PACKET_LIMIT");
if (offsetof<SecurityAssociation>("byteLimit") != SA_BYTE_LIMIT) ERROR("byteLimit is not at SA_BYTE_LIMIT");
if (offsetof<SecurityAssociation>("pseudo") != SA_PSEUDO) ERROR("pseudo is not at SA_PSEUDO");
if (offsetof<SecurityAssociation>("mtuBytes") != SA_MTU) ERROR("mtuBytes is not at SA_MTU");
if (offsetof<SecurityAssociation>("longestIpv6") != SA_LONGEST_IPV6) ERROR("longestIpv6 is not at SA_LONGEST_IPV6");
if (offsetof<SecurityAssociation>("first") != SA_FIRST) ERROR("first is not at SA_FIRST");
if (offsetof<SecurityAssociation>("remoteLow") != SA_REMOTE) ERROR("remoteLow is not at SA_REMOTE");
if (offsetof<SecurityAssociation>("used") != SA_USED) ERROR("used is not at SA_USED");
if (offsetof<SecurityAssociation>("sequence") != SA_SEQUENCE) ERROR("sequence is not at SA_SEQUENCE");
if (offsetof<SecurityAssociation>("packets") != SA_PACKETS) ERROR("packets is not at SA_PACKETS");
if (offsetof<SecurityAssociation>("bytes") != SA_BYTES) ERROR("bytes is not at SA_BYTES");
if (offsetof<SecurityAssociation>("replayed") != SA_REPLAYED) ERROR("replayed is not at SA_REPLAYED");
if (offsetof<SecurityAssociation>("late") != SA_LATE) ERROR("late is not at SA_LATE");
if (offsetof<SecurityAssociation>("forged") != SA_FORGED) ERROR("forged is not at SA_FORGED");
if (offsetof<SecurityAssociation>("malformed") != SA_MALFORMED) ERROR("malformed is not at SA_MALFORMED");

/** Address of the 16 bytes with its remote address, for TX_DESTINATION. */
@inline export function remoteOf(sa: SecurityAssociation): usize {
  return changetype<usize>(sa) + SA_REMOTE;
}

/** Reports whether its key may protect `count` more packets with a total of `length` bytes. */
@inline export function allows(sa: SecurityAssociation, count: u32, length: u32): bool {
  return sa.sequence + <u64>count <= sa.packetLimit && sa.bytes + <u64>length <= sa.byteLimit;
}

/** Reports whether seven eighths of either limit are used up. */
@inline export function nearlyExhausted(sa: SecurityAssociation): bool {
  return sa.sequence > sa.packetLimit - (sa.packetLimit >> 3) || sa.bytes > sa.byteLimit - (sa.byteLimit >> 3);
}
