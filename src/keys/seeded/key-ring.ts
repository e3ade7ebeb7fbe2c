// The ring of keys that two hosts derive from a common seed, as this host sees it: which keys are in use, and what a datagram sealed with
// an unknown key means. These are pure functions, without clock, store or datapath. seeded-peer.ts stores each new state, if it can, before
// it declares the resulting associations.
//
//   index      position in the ring of the key that both hosts should seal with. It only grows; either host may advance it
//   session    one run of a host: (epoch, tag). This host starts a new session at each start, and when the worker that held its keys dies
//   floor      lowest index that is accepted. The replay windows of earlier sessions are lost, so whatever was received in them could
//              be replayed. All of it had lower indexes: inbound associations reach up to index + 1, so a session starts at the
//              stored index + 2
//
//   out        one association: (own session, index)
//   in         associations of the peer's newest session: from the last index received from the peer (but at least floor, and
//              index - 2) up to index + 1. There are four at most, because an SPI contains the index modulo 4. So both hosts have the
//              next key before either of them uses it
//
// A session of the peer is accepted if it is newer: its epoch is later, or its index is higher than any before (the peer's worker died, or
// its state was copied or restored). Datagrams from older sessions are replays.
import type { EspAlgorithm } from "../../datapath/declarations.ts";
import { decodeSpi, deriveKey, EPOCH_MODULUS, encodeSpi, INDEX_MODULUS, isSealedBy, type SpiParts } from "./derived-keys.ts";

/** The SPI contains the epoch modulo 256, so epochs up to 16 × 256 ahead are tried. */
const EPOCH_TURNS = 16;
/** How far the sender's index may differ from ours: for the nearest epoch, and for all others. */
const NEAR = { back: 256, ahead: 1024 };
const FAR = { back: 4, ahead: 60 };

export interface Session {
  readonly epoch: number;
  readonly tag: number;
}

export interface RingState {
  readonly own: Session;
  readonly index: number;
  readonly floor: number;
  /** Null if nothing was received from the peer yet. */
  readonly peer: Session | null;
  /** Highest index of an authentic datagram from the peer in this host's session; 0 if none arrived. */
  readonly peerIndex: number;
}

/** What both hosts derive their keys from. */
export interface KeySource {
  readonly seed: Uint8Array;
  readonly algorithm: EspAlgorithm;
  readonly localId: string;
  readonly peerId: string;
}

/** Identifies one key of the ring. */
export interface KeyId extends Session {
  readonly direction: "in" | "out";
  readonly index: number;
  readonly spi: number;
}

const keyId = (direction: KeyId["direction"], { epoch, tag }: Session, index: number): KeyId => ({
  direction,
  epoch,
  tag,
  index,
  spi: encodeSpi({ epoch, tag, index }),
});

/** The keys that a state needs, the outbound one first. */
export function keysInUse({ own, index, floor, peer, peerIndex }: RingState): KeyId[] {
  const ids = [keyId("out", own, index)];
  if (peer === null) return ids;
  const from = Math.max(floor, Math.min(index - 1, Math.max(peerIndex, index - 2)));
  for (let one = from; one <= index + 1; one++) ids.push(keyId("in", peer, one));
  return ids;
}

/** Returns the key followed by its salt. The caller overwrites it after use. */
export function keyOf({ seed, algorithm, localId, peerId }: KeySource, { direction, index, epoch, spi }: KeyId): Uint8Array {
  const [sender, receiver] = direction === "out" ? [localId, peerId] : [peerId, localId];
  return deriveKey(seed, { sender, receiver, index, epoch, spi, algorithm });
}

/** The first state of a new session of this host. */
export function begun(stored: { readonly index: number; readonly peer: Session | null }, own: Session): RingState {
  const index = stored.index + 2;
  return { own, index, floor: index, peer: stored.peer, peerIndex: 0 };
}

/** The state after an authentic datagram at `index` in the peer's newest session. */
export function heard(state: RingState, index: number): RingState {
  if (index <= state.peerIndex) return state;
  return { ...state, peerIndex: index, index: Math.max(state.index, index) };
}

export const rotated = (state: RingState): RingState => ({ ...state, index: state.index + 1 });

/** Continues at the same index with another tag, for a peer that misreads our SPIs. The tag must be new in this epoch. */
export const retagged = (state: RingState, tag: number): RingState => ({ ...state, own: { epoch: state.own.epoch, tag } });

/** Reports whether the peer seals with the key of our current index. If it doesn't, another rotation would leave it behind. */
export const hasFollowed = ({ peerIndex, index }: RingState): boolean => peerIndex >= index;

/**
 * Reports whether the peer has the key of the current index, even if it only knows our session from its first index on. If not, our SPI is
 * ambiguous to it.
 */
export const isWithinReach = ({ peerIndex, floor, index }: RingState): boolean => index - Math.max(peerIndex, floor) <= 1;

/**
 * Finds the peer's key that sealed a datagram, in about a hundred derivations at most, the likeliest first. Returns null if no key fits, or
 * if `mayTry` forbids the next derivation.
 */
export function recognize(
  state: RingState,
  source: KeySource,
  spi: number,
  datagram: Uint8Array,
  mayTry: (nth: number) => boolean = () => true,
): KeyId | null {
  const parts = decodeSpi(spi);
  if (parts === null) return null;
  let tried = 0;
  for (const { epoch, index } of candidates(state, parts)) {
    if (!mayTry(tried++)) return null;
    const candidate: KeyId = { direction: "in", epoch, tag: parts.tag, index, spi };
    const key = keyOf(source, candidate);
    const isMatch = isSealedBy(datagram, source.algorithm, key);
    key.fill(0);
    if (isMatch) return candidate;
  }
  return null;
}

/** The epochs and indexes that an SPI may refer to, the likeliest first. */
function* candidates({ index: center, peer }: RingState, parts: SpiParts): Generator<Pick<KeyId, "epoch" | "index">> {
  const least = peer?.epoch ?? 0;
  const first = least + ((parts.epoch - least + EPOCH_MODULUS * Math.ceil(least / EPOCH_MODULUS)) % EPOCH_MODULUS);
  const epochs = Array.from({ length: EPOCH_TURNS }, (_, turn) => first + turn * EPOCH_MODULUS);
  if (peer === null) {
    // The peer may have started any number of times before, even if its ring with this host is new.
    const [index] = nearest(center, parts.index, FAR.back, FAR.ahead);
    for (const epoch of epochs) yield { epoch, index: index! };
  }
  // A state directory from a backup has an earlier epoch, and isn't ahead in the ring.
  if (first - least > EPOCH_MODULUS / 2 && first > EPOCH_MODULUS)
    for (const index of nearest(center, parts.index, NEAR.back, INDEX_MODULUS)) yield { epoch: first - EPOCH_MODULUS, index };
  for (const [turn, epoch] of epochs.entries()) {
    const { back, ahead } = turn === 0 ? NEAR : FAR;
    for (const index of nearest(center, parts.index, back, ahead)) yield { epoch, index };
  }
}

/** The indexes around `center` with this remainder, the nearest first. */
function nearest(center: number, remainder: number, back: number, ahead: number): number[] {
  const all: number[] = [];
  const from = Math.max(1, center - back);
  for (let index = from + ((((remainder - from) % INDEX_MODULUS) + INDEX_MODULUS) % INDEX_MODULUS); index <= center + ahead; index += 4)
    all.push(index);
  return all.sort((a, b) => Math.abs(a - center) - Math.abs(b - center));
}

export type Verdict =
  /** The datagram is newer than all before and leads to `state`. */
  | { readonly kind: "accept"; readonly state: RingState }
  /**
   * The peer is behind and needs a datagram from us. `isLate`: a higher index was already received from the peer, so this datagram is
   * merely old.
   */
  | { readonly kind: "answer"; readonly isLate: boolean }
  /** The sender is a copy of the peer, or the datagram is a replay. Only a higher index distinguishes the two. */
  | { readonly kind: "contend" };

/** Decides what a datagram identified by `recognize` means. */
export function judge(state: RingState, from: KeyId): Verdict {
  const { peer, floor, index } = state;
  const session = { epoch: from.epoch, tag: from.tag };
  const isKnown = peer !== null && peer.epoch === session.epoch && peer.tag === session.tag;
  if (from.index < floor || from.index < index - 1) return { kind: "answer", isLate: isKnown && state.peerIndex > from.index };
  if (isKnown) return { kind: "accept", state: heard(state, from.index) };
  // Another session without a later epoch may have been recorded, but only at indexes up to the last one received.
  const isNewer = peer === null || session.epoch > peer.epoch || from.index > Math.max(state.peerIndex, state.floor - 1);
  if (!isNewer) return { kind: "contend" };
  // Such a session may have been accepted earlier, and its replay windows are lost, so nothing below this index is accepted.
  const least = peer !== null && session.epoch <= peer.epoch ? from.index : floor;
  return { kind: "accept", state: { ...heard(state, from.index), peer: session, floor: Math.max(floor, least) } };
}
