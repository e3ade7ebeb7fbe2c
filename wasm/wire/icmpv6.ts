// ICMPv6, RFC 4443, and the one error that the engine sends and receives: "packet too big" (section 3.2). Neighbour discovery is in ndp.ts.
//
//   0      1      2          4           8
//   ┌──────┬──────┬──────────┬───────────┬──────────────────────────────────────────────────────
//   │ type │ code │ checksum │ MTU       │ the offending packet, as much as 1280 bytes in all allow
//   └──────┴──────┴──────────┴───────────┴──────────────────────────────────────────────────────
//
// @ts-nocheck: AssemblyScript's decorators
export const LENGTH: u32 = 8;
const CODE = 1;
const CHECKSUM = 2;
const MTU = 4;

export const DESTINATION_UNREACHABLE: u32 = 1;
export const CODE_PORT_UNREACHABLE: u32 = 4;
/** "Communication with destination administratively prohibited" (section 3.1). */
const CODE_PROHIBITED: u32 = 1;
export const PACKET_TOO_BIG: u32 = 2;
export const ECHO_REQUEST: u32 = 128;
export const ECHO_REPLY: u32 = 129;

@inline export function type(p: usize): u32 {
  return load<u8>(p);
}

@inline export function code(p: usize): u32 {
  return load<u8>(p, CODE);
}

@inline export function isPortUnreachable(p: usize): bool {
  return type(p) == DESTINATION_UNREACHABLE && code(p) == CODE_PORT_UNREACHABLE;
}

/** The MTU in a "packet too big". */
@inline export function mtu(p: usize): u32 {
  return bswap<u32>(load<u32>(p, MTU));
}

/** Reports whether the message is an error, as types below 128 are (section 2.1). Errors must not cause other errors. */
@inline export function isError(type: u32): bool {
  return type < 128;
}

/** Writes the header with a checksum of 0. */
@inline export function writePacketTooBig(p: usize, mtuBytes: u32): void {
  store<u32>(p, PACKET_TOO_BIG);
  store<u32>(p, bswap<u32>(mtuBytes), MTU);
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
