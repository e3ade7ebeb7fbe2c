// Security associations (esp/sa draws an entry), by index and, for inbound ones, by SPI. The control plane writes them, and esp-encrypt and
// esp-decrypt count in them.
//
// A reset of the engine removes the associations but keeps how far they were used. After a trap the host sets the same ones again, and no
// sequence number may be sent twice under one key. So `claim` continues after the last number of the former engine, and keeps the replay
// window of an inbound association.
//
// @ts-nocheck: AssemblyScript's decorators
import { SA_FLAG_OUTBOUND, SA_LENGTH } from "../shared/abi";
import { SAD, SAD_LENGTH, SPI_INDEX, SPI_INDEX_LENGTH } from "../shared/layout";
import { SA_MAX } from "../shared/limits";
import * as index from "../core/number-index";
import * as replay from "../esp/replay";
import { SecurityAssociation } from "../esp/sa";

if (SA_MAX * SA_LENGTH > SAD_LENGTH) ERROR("SAD outgrows its region");
if (SA_MAX * 2 > SPI_INDEX_LENGTH / index.PAIR_LENGTH) ERROR("SPI_INDEX would be more than half full");

const SLOTS: u32 = SPI_INDEX_LENGTH / index.PAIR_LENGTH;
/** Sequence numbers to skip after a reset: more than one batch can use. */
const SKIP: u64 = 1 << 20;

/** The entry of an index below SA_MAX. It may be unset. */
@inline export function at(sa: u32): SecurityAssociation {
  return changetype<SecurityAssociation>(<usize>SAD + <usize>sa * SA_LENGTH);
}

@inline export function isSet(sa: u32): bool {
  return sa != 0 && sa < <u32>SA_MAX && at(sa).used != 0;
}

/** The inbound association with this SPI, or 0. */
export function bySpi(spi: u32): u32 {
  return max<i32>(index.find(SPI_INDEX, SLOTS, spi), 0);
}

/**
 * Sets an unused entry for this SPI and direction. Its sequence number continues where an earlier engine stopped, but not below `first`,
 * which an earlier daemon may have sent or received. Other counters are zero. The caller has checked ranges and that the SPI is free, and
 * fills in the rest.
 */
export function claim(sa: u32, spi: u32, flags: u32, first: u64): void {
  const entry = at(sa);
  const outbound = flags & SA_FLAG_OUTBOUND;
  const again = entry.spi == spi && (entry.flags & SA_FLAG_OUTBOUND) == outbound;
  const sequence = again ? entry.sequence : 0;
  memory.fill(changetype<usize>(entry), 0, SA_LENGTH);
  entry.used = 1;
  entry.spi = spi;
  entry.flags = flags;
  if (outbound != 0) {
    entry.sequence = max<u64>(first, sequence == 0 ? 0 : sequence + SKIP);
  } else {
    entry.sequence = max<u64>(first, sequence);
    if (!again || first > sequence) replay.startBehind(sa, first);
    index.set(SPI_INDEX, SLOTS, spi, sa);
  }
}

/** Removes the association and its usage counts. */
export function remove(sa: u32): void {
  const entry = at(sa);
  if ((entry.flags & SA_FLAG_OUTBOUND) == 0) index.remove(SPI_INDEX, SLOTS, entry.spi);
  memory.fill(changetype<usize>(entry), 0, SA_LENGTH);
}

export function removeVtep(vtep: u32): void {
  for (let sa: u32 = 1; sa < <u32>SA_MAX; sa++) if (at(sa).used && <u32>at(sa).vtep == vtep) remove(sa);
}

/** Removes all associations, but remembers how far each was used. */
export function reset(): void {
  memory.fill(SPI_INDEX, 0, SPI_INDEX_LENGTH);
  for (let sa: u32 = 0; sa < <u32>SA_MAX; sa++) if (at(sa).used) at(sa).used = 0;
}
