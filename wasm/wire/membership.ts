// Multicast groups, and what kind an IGMP or MLD message is (RFC 2236, 2710, 3376, 3810 and 4286). src/datapath/multicast reads the rest.
//
//   MLDv1 report   │ type │ code │ checksum │ delay │ ... │ group at 8 │
//   MLDv2 report   │ type │ code │ checksum │ ... │ count │ records from byte 8 on
//   a record       │ type │ words of data │ sources │ group │ 16 B for each source │ data
//
// @ts-nocheck: AssemblyScript's decorators
export const NONE: u32 = 0;
export const QUERY: u32 = 1;
/** A station joins or leaves. */
export const REPORT: u32 = 2;
/** The same for link-local groups only, as each IPv6 station has them. */
export const LOCAL_REPORT: u32 = 3;
/** A router says that it is there. */
export const ROUTER: u32 = 4;

const LENGTH_MIN: u32 = 8;
const RECORD_LENGTH: u32 = 20;

@inline export function isGroup(address: usize, isIpv6: bool): bool {
  return isIpv6 ? load<u8>(address) == 0xff : load<u8>(address) >> 4 == 0xe;
}

/** 224.0.0.0/24, and IPv6 groups whose scope is the link or less. */
@inline export function isLinkLocal(group: usize, isIpv6: bool): bool {
  return isIpv6 ? (load<u8>(group, 1) & 0xf) <= 2 : (load<u32>(group) & 0xffffff) == 224;
}

export function ofIgmp(p: usize, length: u32): u32 {
  const type: u32 = length < LENGTH_MIN ? 0 : load<u8>(p);
  if (type == 0x11) return QUERY;
  if (type == 0x12 || type == 0x16 || type == 0x17 || type == 0x22) return REPORT;
  return type == 0x30 ? ROUTER : NONE;
}

/** `p`: an ICMPv6 message of at least eight bytes. */
export function ofMld(p: usize, length: u32): u32 {
  const type: u32 = load<u8>(p);
  if (type == 130) return QUERY;
  if (type == 151) return ROUTER;
  if (type == 131 || type == 132) return length >= LENGTH_MIN + 16 && !isLinkLocal(p + LENGTH_MIN, true) ? REPORT : LOCAL_REPORT;
  if (type != 143) return NONE;
  for (let at = LENGTH_MIN; at + RECORD_LENGTH <= length; ) {
    if (!isLinkLocal(p + at + 4, true)) return REPORT;
    at += RECORD_LENGTH + 4 * <u32>load<u8>(p + at, 1) + 16 * <u32>bswap<u16>(load<u16>(p + at, 2));
  }
  return LOCAL_REPORT;
}
