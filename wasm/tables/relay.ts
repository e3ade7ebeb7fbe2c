// Sessions of ESP between two other hosts, which reach each other by this one. The control plane writes them, and node esp-relay passes
// their datagrams on as they are. The SPI leads to the receiver, so datagrams need no further header, and the MTU is the same on relayed
// and direct paths.
//
//   0               16                32        40      48    52       64
//   ┌───────────────┬─────────────────┬─────────┬───────┬─────┬────────┐
//   │ sender        │ receiver        │ packets │ bytes │ SPI │        │   SPI 0: unset
//   └───────────────┴─────────────────┴─────────┴───────┴─────┴────────┘
//
// Bits 29 and 30 of an SPI count the keys of one session, and are 0 here: new keys need no new entry. Sender and receiver are the addresses
// of VTEPs. These may come and go while an entry stands, so the order doesn't matter.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  RELAY_BYTES, RELAY_LENGTH, RELAY_PACKETS, RELAY_RECEIVER, RELAY_SENDER, RELAY_SPI, RELAY_SPI_MASK,
} from "../shared/abi";
import { RELAYS, RELAYS_LENGTH, RELAY_INDEX, RELAY_INDEX_LENGTH } from "../shared/layout";
import { RELAY_MAX } from "../shared/limits";
import { clear } from "../core/memory";
import * as index from "../core/number-index";

@unmanaged export class Relay {
  senderLow: u64; // the address's bytes 0..8 as loaded
  senderHigh: u64; // 8..16
  receiverLow: u64;
  receiverHigh: u64;
  packets: u64; // passed on
  bytes: u64;
  spi: u32;
}

if (offsetof<Relay>("senderLow") != RELAY_SENDER) ERROR("senderLow is not at RELAY_SENDER");
if (offsetof<Relay>("receiverLow") != RELAY_RECEIVER) ERROR("receiverLow is not at RELAY_RECEIVER");
if (offsetof<Relay>("packets") != RELAY_PACKETS) ERROR("packets is not at RELAY_PACKETS");
if (offsetof<Relay>("bytes") != RELAY_BYTES) ERROR("bytes is not at RELAY_BYTES");
if (offsetof<Relay>("spi") != RELAY_SPI) ERROR("spi is not at RELAY_SPI");
if (RELAY_MAX * RELAY_LENGTH > RELAYS_LENGTH) ERROR("RELAYS outgrows its region");
if (RELAY_MAX * 2 > RELAY_INDEX_LENGTH / index.PAIR_LENGTH) ERROR("RELAY_INDEX would be more than half full");

const SLOTS: u32 = RELAY_INDEX_LENGTH / index.PAIR_LENGTH;

/** The entry of an index below RELAY_MAX. It may be unset. */
@inline export function at(relay: u32): Relay {
  return changetype<Relay>(<usize>RELAYS + <usize>relay * RELAY_LENGTH);
}

/** Address of the 16 bytes with the sender's address. */
@inline export function senderOf(relay: u32): usize {
  return changetype<usize>(at(relay)) + RELAY_SENDER;
}

@inline export function receiverOf(relay: u32): usize {
  return changetype<usize>(at(relay)) + RELAY_RECEIVER;
}

/** The entry for datagrams with this SPI, whichever of its session's keys they use; 0 if there is none. */
export function bySpi(spi: u32): u32 {
  return max<i32>(index.find(RELAY_INDEX, SLOTS, spi & RELAY_SPI_MASK), 0);
}

/** Sets the entry. The caller has checked ranges, and that no other entry has the SPI. */
export function set(relay: u32, spi: u32, sender: usize, receiver: usize): void {
  remove(relay);
  memory.copy(senderOf(relay), sender, 16);
  memory.copy(receiverOf(relay), receiver, 16);
  at(relay).spi = spi;
  index.set(RELAY_INDEX, SLOTS, spi, relay);
}

export function remove(relay: u32): void {
  const entry = at(relay);
  if (entry.spi == 0) return;
  index.remove(RELAY_INDEX, SLOTS, entry.spi);
  memory.fill(changetype<usize>(entry), 0, RELAY_LENGTH);
}

export function reset(): void {
  clear(RELAYS, RELAYS_LENGTH);
  clear(RELAY_INDEX, RELAY_INDEX_LENGTH);
}
