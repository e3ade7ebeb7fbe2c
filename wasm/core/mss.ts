// Lowers the MSS option of a TCP SYN, so its sender gets segments that fit. Nodes policy and lb say what fits.
//
// @ts-nocheck: AssemblyScript's decorators
import { EVENT_CLAMPED } from "../shared/abi";
import { COUNTER_MSS_CLAMPED } from "../shared/counters";
import { ETHERTYPE_IPV4 } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as tcp from "../wire/tcp";
import * as checksum from "./checksum";
import { add } from "./counters";
import { NEEDS_CHECKSUM, Packet } from "./packet";
import * as trace from "./trace";

/** Lowers the MSS option of a SYN to what the MTU leaves for the payload (RFC 9293 section 3.7.1). */
export function clampMss(packet: Packet, mtuBytes: u32): void {
  const header = <usize>packet.offset + packet.l4;
  const headers = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4 ? ipv4.LENGTH + tcp.LENGTH : ipv6.LENGTH + tcp.LENGTH;
  if (mtuBytes <= headers) return;
  const limit = mtuBytes - headers;
  const end = tcp.headerLength(header);
  let at = tcp.LENGTH;
  while (at + 1 < end) {
    const kind: u32 = load<u8>(header + at);
    if (kind == tcp.OPTION_END) return;
    if (kind == tcp.OPTION_NOP) {
      at++;
      continue;
    }
    const length: u32 = load<u8>(header + at, 1);
    if (length < 2 || at + length > end) return;
    if (kind == tcp.OPTION_MSS && length == tcp.OPTION_MSS_LENGTH) {
      const field = header + at + 2;
      const before: u32 = load<u16>(field);
      const mss = checksum.swap16(before);
      if (mss <= limit) return;
      const after = checksum.swap16(limit);
      store<u16>(field, <u16>after);
      // A partial checksum only covers the pseudo-header, not the option.
      if ((packet.flags & NEEDS_CHECKSUM) == 0) {
        const odd = (at & 1) != 0; // the option straddles two words of the checksum, so its bytes count in swapped order
        tcp.setChecksumRaw(header, updated(tcp.checksumRaw(header), odd ? mss : before, odd ? limit : after));
      }
      add(COUNTER_MSS_CLAMPED, 1);
      trace.mark(packet, EVENT_CLAMPED, mss, limit, 0);
      return;
    }
    at += length;
  }
}

/** The checksum field after one word has changed (RFC 1624 equation 3). */
@inline function updated(field: u32, before: u32, after: u32): u32 {
  return checksum.complement(<u64>(~field & 0xffff) + <u64>(~before & 0xffff) + <u64>after);
}
