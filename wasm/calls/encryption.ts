// Calls that set security associations, sessions of others that are passed on, and keys of the engine's own ciphers (crypto/aead), which
// are used where native code is missing.
//
import {
  DONE, REFUSED_RANGE, REFUSED_TAKEN, REFUSED_UNKNOWN, RELAY_SPI_MASK, SA_FLAG_CHECKSUM, SA_FLAG_ESN, SA_FLAG_MARKS, SA_FLAG_NOTIFY,
  SA_FLAG_MASKED_IV, SA_FLAG_OUTBOUND,
} from "../shared/abi";
import { ARGUMENTS } from "../shared/layout";
import { RELAY_MAX, SA_MAX } from "../shared/limits";
import { SPI_MIN } from "../shared/protocol";
import * as relayShare from "../state/relay-share";
import * as path from "../tables/path";
import * as relays from "../tables/relay";
import * as sad from "../tables/sad";
import * as spd from "../tables/spd";
import * as vteps from "../tables/vtep";
import * as aead from "../crypto/aead";

export function saSet(sa: u32, spi: u32, flagsAndIcv: u32, peer: u32, udp: u32, firstLow: u32, firstHigh: u32): u32 {
  const flags = flagsAndIcv & 0xffff;
  const icvBytes = flagsAndIcv >> 16;
  const vtep = peer & 0xffff;
  const packetLimit = bswap<u64>(load<u64>(ARGUMENTS));
  const known = SA_FLAG_OUTBOUND | SA_FLAG_ESN | SA_FLAG_CHECKSUM | SA_FLAG_NOTIFY | SA_FLAG_MARKS | SA_FLAG_MASKED_IV;
  if (sa == 0 || sa >= <u32>SA_MAX || spi < <u32>SPI_MIN || (flags & ~known) != 0) return REFUSED_RANGE;
  if (icvBytes != 8 && icvBytes != 12 && icvBytes != 16) return REFUSED_RANGE;
  if ((flags & SA_FLAG_ESN) == 0 && (packetLimit > 0xffffffff || firstHigh != 0)) return REFUSED_RANGE;
  if (!vteps.isSet(vtep)) return REFUSED_UNKNOWN;
  const first = (<u64>firstHigh << 32) | <u64>firstLow;
  const other = (flags & SA_FLAG_OUTBOUND) != 0 ? 0 : sad.bySpi(spi);
  if (other != 0 && other != sa) return REFUSED_TAKEN;
  if (!sad.isSet(sa)) {
    sad.claim(sa, spi, flags, first);
    // A new association may mean that the peer runs another version of Weft. Its next datagram shows what it understands.
    sad.at(spd.outbound(vtep)).understands = 0;
  } else if (sad.at(sa).spi != spi || ((sad.at(sa).flags ^ flags) & (SA_FLAG_OUTBOUND | SA_FLAG_ESN)) != 0) {
    return REFUSED_TAKEN; // an association must not inherit another key's counts
  }
  const entry = sad.at(sa);
  entry.flags = flags;
  entry.icvBytes = <u8>icvBytes;
  entry.vtep = <u16>vtep;
  entry.port = <u16>(peer >> 16);
  entry.udpPort = <u16>udp;
  entry.pseudo = udp >> 16;
  entry.first = first;
  entry.packetLimit = packetLimit;
  entry.byteLimit = bswap<u64>(load<u64>(ARGUMENTS, 8));
  return DONE;
}

/** Deletes the association and its usage counts. Its key must never be set again. */
export function saDelete(sa: u32): void {
  if (!sad.isSet(sa)) return;
  spd.forget(sa);
  path.changed();
  sad.remove(sa);
}

export function spdSet(vtep: u32, sa: u32, mtuBytes: u32): u32 {
  if (mtuBytes > 0xffff) return REFUSED_RANGE;
  if (!vteps.isSet(vtep) || !sad.isSet(sa)) return REFUSED_UNKNOWN;
  if (<u32>sad.at(sa).vtep != vtep || (sad.at(sa).flags & SA_FLAG_OUTBOUND) == 0) return REFUSED_RANGE;
  const entry = sad.at(sa);
  const before = sad.at(spd.outbound(vtep));
  const low = load<u64>(ARGUMENTS);
  const high = load<u64>(ARGUMENTS, 8);
  if (before.remoteLow != low || before.remoteHigh != high) vteps.at(vtep).pathMtu = 0; // ESP changes to another path
  entry.remoteLow = low;
  entry.remoteHigh = high;
  entry.mtuBytes = <u16>mtuBytes;
  spd.set(vtep, sa);
  path.changed();
  return DONE;
}

export function spdDelete(vtep: u32): void {
  if (vteps.isSet(vtep)) spd.set(vtep, 0);
  path.changed();
}

export function relaySet(relay: u32, spi: u32, first: u32, second: u32, third: u32, fourth: u32): u32 {
  if (relay == 0 || relay >= <u32>RELAY_MAX || spi < <u32>SPI_MIN || (spi & ~<u32>RELAY_SPI_MASK) != 0) return REFUSED_RANGE;
  const other = relays.bySpi(spi);
  if (other != 0 && other != relay) return REFUSED_TAKEN;
  store<u32>(ARGUMENTS, bswap<u32>(first), 16);
  store<u32>(ARGUMENTS, bswap<u32>(second), 20);
  store<u32>(ARGUMENTS, bswap<u32>(third), 24);
  store<u32>(ARGUMENTS, bswap<u32>(fourth), 28);
  relays.set(relay, spi, ARGUMENTS, ARGUMENTS + 16);
  return DONE;
}

export function relayDelete(relay: u32): void {
  if (relay < <u32>RELAY_MAX) relays.remove(relay);
}

export function relayLimitSet(bytesPerMs: f64): void {
  relayShare.limit(bytesPerMs);
}

export function aeadSetKey(slot: u32, algorithm: u32): u32 {
  return aead.setKey(slot, algorithm, ARGUMENTS) ? DONE : REFUSED_RANGE;
}

export function aeadRemoveKey(slot: u32): void {
  aead.removeKey(slot);
}

export function aeadRun(at: u32, count: u32): u32 {
  return aead.run(at, count);
}
