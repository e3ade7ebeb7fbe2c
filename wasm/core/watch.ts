// Which bridge domains are watched. Each reading of the host renews that (src/datapath/watched), and watching ends by itself when there are
// no more readings. While nothing is watched, packets only pay for a look at `armed`.
//
// @ts-nocheck: AssemblyScript's decorators
import { WATCH_NUMBER, WATCHED_DOMAINS, WATCHED_DOMAINS_LENGTH } from "../shared/layout";
import { DOMAIN_MAX, WATCH_S } from "../shared/limits";
import * as clock from "./clock";

if (DOMAIN_MAX > WATCHED_DOMAINS_LENGTH * 8) ERROR("WATCHED_DOMAINS outgrows its region");

let watching = false;
let readAt: u32 = 0;

@inline export function armed(): bool {
  return watching;
}

@inline export function watches(domain: u32): bool {
  return (<u32>load<u8>(<usize>WATCHED_DOMAINS + <usize>(domain >> 3)) & (1 << (domain & 7))) != 0;
}

/** Identifies the current watch, from 1 to 65535. Entries with another number are stale, even those of an engine that trapped. */
@inline export function current(): u32 {
  return load<u32>(WATCH_NUMBER);
}

/** Watches the domains whose bits are at `set`. Reports whether this starts a new watch. */
export function renew(set: usize): bool {
  memory.copy(WATCHED_DOMAINS, set, WATCHED_DOMAINS_LENGTH);
  readAt = clock.seconds();
  if (watching) return false;
  watching = true;
  store<u32>(WATCH_NUMBER, current() % 0xffff + 1);
  return true;
}

/** Ends the watch if nobody has read for a while. */
export function expire(): void {
  if (watching && clock.seconds() - readAt > <u32>WATCH_S) watching = false;
}

export function reset(): void {
  watching = false;
}
