// Proof that an ICMP error about plain VXLAN is genuine. Such traffic has no secret: addresses, ports and VNI are easily guessed. But only
// the path and its two ends have seen the content of a recent datagram, with its sequence numbers and checksums. So the first error that
// calls a path narrow is not believed. It only makes the path suspect: from then on the beginning of one long datagram is recorded, and
// an error that quotes it is believed. A genuine router sends such an error at the sender's next attempt.
//
//   PATH_PROOFS  128 B a VTEP   │ VXLAN │ the first 80 bytes of the frame │       tables/vtep has its length and time
//
// Recorded is the longest datagram of the current second: a narrow link stops the longest ones, and errors arrive within that time. Each
// record proves one error. Nearly all paths are not suspect, and cost one load.
//
// Pieces of whole frames prove nothing, so TCP is sent as VXLAN while a proof is awaited. Anybody can cause that, and it costs speed. So it
// lasts for some seconds only, in which each TCP repeats what was lost; the path stays suspect for longer, for those that send seldom.
//
// A router that received a run of datagrams as one (GRO) quotes the first of them with the length of all. So the first segment of a
// super-frame is recorded, and a quoted length may be greater than the recorded one.
//
// @ts-nocheck: AssemblyScript's decorators
import { PATH_PROOFS, PATH_PROOFS_LENGTH } from "../shared/layout";
import { PATH_MTU_AGE_S, PROOF_WAIT_S, VTEP_MAX } from "../shared/limits";
import { VXLAN_HEADER_LENGTH } from "../shared/protocol";
import * as clock from "../core/clock";
import { plainOverhead } from "../tables/path";
import * as vteps from "../tables/vtep";

/** Bytes recorded per datagram. With IPv6 and TCP inside, they include TCP's checksum. */
export const PROOF_LENGTH: u32 = VXLAN_HEADER_LENGTH + 80;

/** Offset after the record: u32, the second until which to wait for a proof. */
const WAIT: usize = 88;
if (WAIT < PROOF_LENGTH) ERROR("WAIT is inside of the record");
const STRIDE: usize = 128;
if (VTEP_MAX * 128 > PATH_PROOFS_LENGTH) ERROR("PATH_PROOFS outgrows its region");

@inline function at(vtep: u32): usize {
  return <usize>PATH_PROOFS + <usize>vtep * STRIDE;
}

/** Suspects the path of carrying no more than `bytes`. Of several errors, keeps the lowest value and the latest time. */
export function suspect(vtep: u32, bytes: u32): void {
  const former = vteps.at(vtep).suspectedMtu;
  const until = clock.seconds() + PROOF_WAIT_S;
  store<u32>(at(vtep), former == 0 ? until : max(until, load<u32>(at(vtep), WAIT)), WAIT);
  vteps.suspect(vtep, former == 0 ? bytes : min(former, bytes), clock.seconds() + PATH_MTU_AGE_S);
}

/** Keeps the path suspect after an error was proved, for longer than its MTU is remembered. The next error then needs no second attempt. */
export function confirm(vtep: u32, bytes: u32): void {
  vteps.at(vtep).proofBytes = 0;
  store<u32>(at(vtep), clock.seconds() + 2 * PATH_MTU_AGE_S, WAIT);
  vteps.suspect(vtep, bytes, clock.seconds() + 2 * PATH_MTU_AGE_S);
}

/** Reports whether a proof is awaited or was found. Only VXLAN may be sent then. */
@inline export function needsVxlan(vtep: u32): bool {
  return vteps.at(vtep).suspectedMtu != 0 && clock.seconds() < load<u32>(at(vtep), WAIT);
}

/** Records a long datagram to a suspect VTEP: `headLength` bytes at `head`, VXLAN header first, then `tailLength` at `tail`. */
export function record(vtep: u32, head: usize, headLength: u32, tail: usize, tailLength: u32): void {
  const entry = vteps.at(vtep);
  const bytes = plainOverhead(vtep) - VXLAN_HEADER_LENGTH + headLength + tailLength;
  if (bytes <= entry.suspectedMtu) return;
  const now = clock.seconds();
  if (bytes <= entry.proofBytes && now == entry.proofSecond) return;
  entry.proofBytes = bytes;
  entry.proofSecond = now;
  const first = min(headLength, PROOF_LENGTH);
  memory.copy(at(vtep), head, first);
  if (first < PROOF_LENGTH) memory.copy(at(vtep) + first, tail, PROOF_LENGTH - first);
}

/**
 * Reports whether the PROOF_LENGTH bytes at `quoted` match the recorded ones. They come from an IP packet of `total` bytes; the error
 * reports an MTU of `mtuBytes`.
 */
export function proves(vtep: u32, quoted: usize, total: u32, mtuBytes: u32): bool {
  const recorded = vteps.at(vtep).proofBytes;
  return mtuBytes < recorded && recorded <= total && memory.compare(at(vtep), quoted, PROOF_LENGTH) == 0;
}
