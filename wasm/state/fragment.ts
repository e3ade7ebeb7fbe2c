// Translations of packets that come in fragments. Only the first fragment of a packet has ports, by which node lb finds its flow, and by
// which firewall judges it. What was done to it is kept here under the packet's identification, and the later ones get the same.
//
//   0       8                24    32       36     40       44
//   ┌───────┬────────────────┬─────┬────────┬──────┬────────┐
//   │ print │ address        │ MAC │ second │ kind │ domain │ 64    print: hash of addresses, identification, protocol and domain
//   └───────┴────────────────┴─────┴────────┴──────┴────────┘
//
// A newer packet may overwrite the entry of an older one, whose last fragments are then lost. The kernel sends all fragments of a packet
// together, so this hardly happens.
//
// @ts-nocheck: AssemblyScript's decorators
import { FRAGMENTS, FRAGMENTS_LENGTH } from "../shared/layout";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as clock from "../core/clock";
import { mix64 } from "../core/mix";

/** To a member: `address` and `mac` are the new destination, in `domain`. */
export const TO_MEMBER: u32 = 1;
/** From a member: `address` is the new source. If `domain` differs from the packet's, `mac` is the new destination there. */
export const FROM_MEMBER: u32 = 2;
/** From a member to itself: `address` and `mac` are the new destination. The VIP, the old destination, becomes the source. */
export const LOOP: u32 = 3;
/** To another host with members: `mac` is the new destination, and the addresses stay. */
export const TO_HOST: u32 = 4;
/** Nothing changes, and the packet may pass (firewall). `mac`: who may send the later fragments to a sandbox with rules about callers. */
export const AS_IT_IS: u32 = 5;

@unmanaged export class Translation {
  print: u64;
  addressLow: u64;
  addressHigh: u64;
  mac: u64;
  second: u32;
  kind: u32; // 0: free
  domain: u32;
}

const LENGTH: u32 = 64;
const ENTRIES: u32 = FRAGMENTS_LENGTH / 64;
/** The kernel gives up on a packet after 30 s. */
const AGE_S: u32 = 30;

/** The identification of the fragment whose IP header is at `ip`. An IPv6 packet may have other headers before the fragment header. */
function identification(ip: usize): u32 {
  if (load<u8>(ip) >> 4 == 4) return ipv4.identification(ip);
  let header = ip + ipv6.LENGTH;
  let next = ipv6.nextHeader(ip);
  while (next != ipv6.EXTENSION_FRAGMENT && ipv6.isExtension(next)) {
    const kind = next;
    next = ipv6.extensionNext(header);
    header += ipv6.extensionLength(header, kind);
  }
  return load<u32>(header, 4);
}

function printOf(domain: u32, ip: usize, protocol: u32): u64 {
  const rest = (<u64>identification(ip) << 32) | (<u64>domain << 8) | <u64>protocol;
  if (load<u8>(ip) >> 4 == 4) return mix64(ipv4.addresses(ip), rest);
  return mix64(mix64(load<u64>(ip, 8), load<u64>(ip, 16)), mix64(load<u64>(ip, 24), load<u64>(ip, 32)) ^ rest);
}

@inline function at(print: u64): Translation {
  return changetype<Translation>(<usize>FRAGMENTS + <usize>(<u32>print % ENTRIES * LENGTH));
}

/** Remembers how the first fragment is about to be changed. Its headers must still be those of its sender. */
export function remember(from: u32, ip: usize, protocol: u32, kind: u32, low: u64, high: u64, mac: u64, domain: u32): void {
  const print = printOf(from, ip, protocol);
  const entry = at(print);
  entry.print = print;
  entry.addressLow = low;
  entry.addressHigh = high;
  entry.mac = mac;
  entry.second = clock.seconds();
  entry.kind = kind;
  entry.domain = domain;
}

/** How the first fragment of the same packet was changed, or null. */
export function find(domain: u32, ip: usize, protocol: u32): Translation | null {
  const print = printOf(domain, ip, protocol);
  const entry = at(print);
  return entry.kind != 0 && entry.print == print && clock.seconds() - entry.second <= AGE_S ? entry : null;
}

export function reset(): void {
  memory.fill(FRAGMENTS, 0, FRAGMENTS_LENGTH);
}
