// Neighbour discovery, RFC 4861: solicitation (section 4.3) and advertisement (4.4). Both are ICMPv6 with one address.
//
//   0      1      2          4               8                24
//   ┌──────┬──────┬──────────┬───────────────┬────────────────┬────────────────────────────────┐
//   │ type │ code │ checksum │ flags:3       │ target address │ option: type, length / 8, MAC  │ 32
//   └──────┴──────┴──────────┴───────────────┴────────────────┴────────────────────────────────┘
//
// @ts-nocheck: AssemblyScript's decorators
export const ROUTER_SOLICITATION: u32 = 133;
export const SOLICITATION: u32 = 135;
export const ADVERTISEMENT: u32 = 136;
export const LENGTH: u32 = 24;
/** An advertisement with the target's link-layer address. */
export const ADVERTISEMENT_LENGTH: u32 = 32;
/** A message with a lower hop limit crossed a router, so it is forged (section 7.1). */
export const HOP_LIMIT: u32 = 255;

const CHECKSUM = 2;
const TARGET = 8;
const OPTION: u32 = 24;
const ROUTER_OPTION: u32 = 8; // a router solicitation has no target
const FLAGS_SOLICITED_OVERRIDE: u32 = 0x60000000; // S and O. R is clear, because the target may not be a router
const OPTION_TARGET_LINK_LAYER: u64 = 0x0102; // type 2, one unit of 8 bytes, as little-endian

/** Reports whether each option of a message of `length` bytes has a length, and the last ends with the message (section 7.1.1). */
export function optionsFit(p: usize, length: u32): bool {
  let at = OPTION;
  while (at + 2 <= length) {
    const units: u32 = load<u8>(p + at, 1);
    if (units == 0) return false;
    at += units << 3;
  }
  return at == length;
}

/** Replaces the MAC in the options for the source's and the target's link-layer address, in a message of `length` bytes. */
export function setMacs(p: usize, length: u32, mac: u64): void {
  let at = <u32>load<u8>(p) == ROUTER_SOLICITATION ? ROUTER_OPTION : OPTION;
  while (at + 8 <= length) {
    const kind: u32 = load<u8>(p + at);
    const units: u32 = load<u8>(p + at, 1);
    if (units == 0) return;
    if (units == 1 && (kind == 1 || kind == 2)) store<u64>(p + at, <u64>load<u16>(p + at) | (bswap<u64>(mac << 16) << 16));
    at += units << 3;
  }
}

/** Address of the 16 target bytes. */
@inline export function target(p: usize): usize {
  return p + TARGET;
}

/** Writes a solicited, overriding advertisement that `target` (a pointer to 16 bytes) has `mac`. The checksum is 0. */
export function writeAdvertisement(p: usize, target: usize, mac: u64): void {
  store<u32>(p, ADVERTISEMENT);
  store<u32>(p, bswap<u32>(FLAGS_SOLICITED_OVERRIDE), 4);
  v128.store(p + TARGET, v128.load(target));
  store<u64>(p, OPTION_TARGET_LINK_LAYER | (bswap<u64>(mac << 16) << 16), OPTION);
}

/** `sum` is in memory order. */
@inline export function setChecksumRaw(p: usize, sum: u32): void {
  store<u16>(p, <u16>sum, CHECKSUM);
}
