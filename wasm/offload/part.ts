// The headers of a part of a TCP super-frame, which is a super-frame itself.
//
// The same fields change as between segments (offload/segment): lengths, IPv4's identification, sequence; FIN and PSH in the last part
// only; CWR in the first only. The checksum stays unfinished: the sum of the pseudo-header.
//
// @ts-nocheck: AssemblyScript's decorators
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import { Headers } from "../wire/piece";
import * as tcp from "../wire/tcp";
import { complement, fold, pseudoIpv4, pseudoIpv6, sum, swap16 } from "../core/checksum";

/** Reports whether the IP header at `ip` is IPv4. */
@inline export function isIpv4(ip: usize): bool {
  return load<u8>(ip) >> 4 == 4;
}

/**
 * Adjusts length and checksum of the IP header at `ip` to `l4Length` bytes after it. Returns the unfinished checksum of TCP or UDP, the sum
 * of the pseudo-header.
 */
@inline export function fitIp(ip: usize, isVersion4: bool, protocol: u32, l4Length: u32): u32 {
  let pseudo: u64;
  if (isVersion4) {
    ipv4.setTotalLength(ip, ipv4.LENGTH + l4Length);
    ipv4.setChecksumRaw(ip, 0);
    ipv4.setChecksumRaw(ip, complement(sum(ip, ipv4.LENGTH)));
    pseudo = pseudoIpv4(ip, protocol);
  } else {
    ipv6.setPayloadLength(ip, l4Length);
    pseudo = pseudoIpv6(ip, protocol);
  }
  return fold(pseudo + <u64>swap16(l4Length));
}

/** Adjusts the super-frame's headers at `frame` to `length` bytes of its payload, starting at byte `from`. */
export function fit(frame: usize, headers: Headers, from: u32, length: u32, isLast: bool): void {
  const ip = frame + headers.l3;
  const l4 = frame + headers.l4;
  const isVersion4 = isIpv4(ip);
  if (isVersion4 && from != 0) ipv4.setIdentification(ip, ipv4.identification(ip) + from / <u32>headers.segment);
  let flags = tcp.flags(l4);
  if (!isLast) flags &= ~(tcp.FIN | tcp.PSH);
  if (from != 0) flags &= ~tcp.CWR;
  tcp.setFlags(l4, flags);
  tcp.setSequence(l4, tcp.sequence(l4) + from);
  tcp.setChecksumRaw(l4, fitIp(ip, isVersion4, IP_PROTOCOL_TCP, <u32>headers.payload - <u32>headers.l4 + length));
}
