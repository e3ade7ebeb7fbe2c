// ICMP, RFC 792, and the one error that the engine sends and receives: "fragmentation needed" with the next hop's MTU (RFC 1191).
//
//   0      1      2          4        6              8
//   ┌──────┬──────┬──────────┬────────┬──────────────┬──────────────────────────────────────
//   │ type │ code │ checksum │ unused │ next-hop MTU │ the offending packet, from its IP header on
//   └──────┴──────┴──────────┴────────┴──────────────┴──────────────────────────────────────
//
// @ts-nocheck: AssemblyScript's decorators
export const LENGTH: u32 = 8;
const CHECKSUM = 2;
/** Of an echo request and its answer, also in ICMPv6. */
export const IDENTIFIER = 4;
const NEXT_HOP_MTU = 6;

export const ECHO_REPLY: u32 = 0;
export const ECHO_REQUEST: u32 = 8;
export const DESTINATION_UNREACHABLE: u32 = 3;
export const CODE_PORT_UNREACHABLE: u32 = 3;
export const CODE_FRAGMENTATION_NEEDED: u32 = 4;
/** "Communication administratively prohibited" (RFC 1812 section 5.2.7.1). */
const CODE_PROHIBITED: u32 = 13;
const SOURCE_QUENCH: u32 = 4;
const REDIRECT: u32 = 5;
const TIME_EXCEEDED: u32 = 11;
const PARAMETER_PROBLEM: u32 = 12;

@inline export function type(p: usize): u32 {
  return load<u8>(p);
}

@inline export function isFragmentationNeeded(p: usize): bool {
  return load<u16>(p) == (DESTINATION_UNREACHABLE | (CODE_FRAGMENTATION_NEEDED << 8));
}

@inline export function isPortUnreachable(p: usize): bool {
  return load<u16>(p) == (DESTINATION_UNREACHABLE | (CODE_PORT_UNREACHABLE << 8));
}

@inline export function nextHopMtu(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, NEXT_HOP_MTU));
}

/** Reports whether the message is an error, which must not cause another error (RFC 1122 section 3.2.2). */
@inline export function isError(type: u32): bool {
  return type == DESTINATION_UNREACHABLE || type == SOURCE_QUENCH || type == REDIRECT || type == TIME_EXCEEDED || type == PARAMETER_PROBLEM;
}

/** Writes the header with a checksum of 0. */
@inline export function writeFragmentationNeeded(p: usize, mtuBytes: u32): void {
  store<u64>(p, DESTINATION_UNREACHABLE | (CODE_FRAGMENTATION_NEEDED << 8));
  store<u16>(p, bswap<u16>(<u16>min<u32>(mtuBytes, 65535)), NEXT_HOP_MTU);
}

/** Writes the header of a "port unreachable" with a checksum of 0. */
@inline export function writePortUnreachable(p: usize): void {
  store<u64>(p, DESTINATION_UNREACHABLE | (CODE_PORT_UNREACHABLE << 8));
}

/** Writes the header of a "communication administratively prohibited" with a checksum of 0. */
@inline export function writeProhibited(p: usize): void {
  store<u64>(p, DESTINATION_UNREACHABLE | (CODE_PROHIBITED << 8));
}

/** `sum` is in memory order. */
@inline export function setChecksumRaw(p: usize, sum: u32): void {
  store<u16>(p, <u16>sum, CHECKSUM);
}
