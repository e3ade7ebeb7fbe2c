// Protocol and ports of an IP packet, for nodes that judge it by them. core/classify notes only what can be changed safely, and so says
// nothing of fragments and SCTP. This reads the bytes again, however few there are.
//
// in   an IP header, and how many bytes there are from it on: a whole packet, or the part that an ICMP error quotes
// out  the protocol; source and destination port if it has some; whether the packet is a later fragment, which has no ports
//
// Only the first fragment holds the ports: offsets count in units of 8 bytes, so no later one can overwrite them. The first fragment of
// an IPv6 packet must have its transport header right behind the fragment header. RFC 7112 wants all extension headers in the first
// fragment, and senders keep them short; one that has more headers there is not read.
//
// not here: checksums, and lengths in the transport header.
//
// @ts-nocheck: AssemblyScript's decorators
import { IP_PROTOCOL_SCTP, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";

/** No sane packet has more extension headers. */
const EXTENSIONS_MAX: u32 = 8;
/** Both ports. TCP, UDP, UDP-Lite, DCCP and SCTP have them at the same offset. */
const PORTS_LENGTH: u32 = 4;

let protocolRead: u32 = 0;
let portsRead: u32 = 0;
let laterRead: bool = false;
let offsetRead: u32 = 0;

/**
 * Reads `length` bytes, starting with the IP header at `ip`. Reports whether they include the protocol, and the ports if the protocol has
 * them.
 */
export function read(ip: usize, length: u32): bool {
  laterRead = false;
  portsRead = 0;
  if (length == 0) return false;
  const version = load<u8>(ip) >> 4;
  if (version == 4 ? !readIpv4(ip, length) : version != 6 || !readIpv6(ip, length)) return false;
  if (laterRead || !hasPorts(protocolRead)) return true;
  if (offsetRead + PORTS_LENGTH > length) return false;
  portsRead = load<u32>(ip + offsetRead);
  return true;
}

@inline export function protocol(): u32 {
  return protocolRead;
}

/** Both ports as loaded, for use as a key; 0 if there are none. */
@inline export function ports(): u32 {
  return portsRead;
}

@inline export function source(): u32 {
  return <u32>bswap<u16>(<u16>portsRead);
}

@inline export function destination(): u32 {
  return <u32>bswap<u16>(<u16>(portsRead >> 16));
}

/** Reports whether the packet is a fragment other than the first. */
@inline export function isLaterFragment(): bool {
  return laterRead;
}

/** Bytes from the IP header to the transport header. */
@inline export function offset(): u32 {
  return offsetRead;
}

@inline export function hasPorts(protocol: u32): bool {
  return protocol == <u32>IP_PROTOCOL_TCP || protocol == <u32>IP_PROTOCOL_UDP || protocol == <u32>IP_PROTOCOL_SCTP;
}

function readIpv4(ip: usize, length: u32): bool {
  if (length < ipv4.LENGTH) return false;
  offsetRead = ipv4.headerLength(ip);
  if (offsetRead < ipv4.LENGTH) return false;
  protocolRead = ipv4.protocol(ip);
  laterRead = ipv4.isLaterFragment(ip);
  return true;
}

function readIpv6(ip: usize, length: u32): bool {
  if (length < ipv6.LENGTH) return false;
  let at = ipv6.LENGTH;
  let next = ipv6.nextHeader(ip);
  let piece = false;
  for (let steps: u32 = 0; ipv6.isExtension(next); steps++) {
    if (steps == EXTENSIONS_MAX || piece || at + ipv6.EXTENSION_LENGTH_MIN > length) return false;
    const header = ip + at;
    if (next == ipv6.EXTENSION_FRAGMENT) {
      piece = ipv6.isPiece(header);
      laterRead = ipv6.fragmentOffset(header) != 0;
    }
    at += ipv6.extensionLength(header, next);
    next = ipv6.extensionNext(header);
    if (laterRead) break;
  }
  offsetRead = at;
  protocolRead = next;
  return true;
}
