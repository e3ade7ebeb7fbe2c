// VLAN tag, IEEE 802.1Q clause 9. It lies between the MACs and the type. With 802.1ad there is a second one before it.
//
//   12     14                  16
//   ┌──────┬───────────────────┬──────
//   │ TPID │ PCP:3 DEI:1 VID:12│ type      TPID 0x8100 (C-tag) or 0x88a8 (S-tag)
//   └──────┴───────────────────┴──────
//
// Tags belong to the stations, and the engine only skips them to find IP. It adds and removes the outermost one on macvlan parents. A tag
// must be complete, with the type behind it.
//
// @ts-nocheck: AssemblyScript's decorators
import { ETHERTYPE_QINQ, ETHERTYPE_VLAN } from "../shared/protocol";

export const LENGTH: u32 = 4;
export const VID_MASK: u32 = 0xfff;

@inline export function isTag(type: u32): bool {
  return type == <u32>ETHERTYPE_VLAN || type == <u32>ETHERTYPE_QINQ;
}

/** The VLAN of the tag whose TPID is at `p`; 0 if the tag has only a priority. */
@inline export function vid(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, 2)) & VID_MASK;
}

@inline export function write(p: usize, tpid: u32, tci: u32): void {
  store<u32>(p, bswap<u32>((tpid << 16) | (tci & 0xffff)));
}

/** Moves the MACs at `frame` to `to`: LENGTH bytes up to remove a tag, or down to add one. */
@inline export function moveMacs(frame: usize, to: usize): void {
  const first = load<u64>(frame);
  const rest = load<u32>(frame, 8);
  store<u64>(to, first);
  store<u32>(to, rest, 8);
}

/** The type after the tag whose TPID is at `p`. */
@inline export function typeBehind(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, 4));
}
