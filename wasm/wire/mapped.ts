// IPv4 addresses as IPv6 ones, ::ffff:a.b.c.d (RFC 4291 section 2.5.5.2). So every address has 16 bytes, and tables compare all of them
// in the same way.
//
//   0                    8       10      12            16
//   ┌────────────────────┬───────┬───────┬─────────────┐
//   │ 0                  │ 0     │ ffff  │ IPv4        │
//   └────────────────────┴───────┴───────┴─────────────┘
// @ts-nocheck: AssemblyScript's decorators

/** Bytes 8 to 12, as loaded. */
const PREFIX: u32 = 0xffff0000;

/** Bytes 8 to 16 for an IPv4 address, both as loaded. The bytes before them are zero. */
@inline export function upperHalf(address: u32): u64 {
  return <u64>PREFIX | (<u64>address << 32);
}

/** Writes the 16 bytes for an IPv4 address, as loaded, to `p`. */
@inline export function write(p: usize, address: u32): void {
  store<u64>(p, 0);
  store<u64>(p, upperHalf(address), 8);
}

/** Reports whether the address with these halves, as loaded, is IPv4. */
@inline export function isIpv4(low: u64, high: u64): bool {
  return low == 0 && <u32>high == PREFIX;
}

/**
 * Bytes 0 to 8 of 64:ff9b::/96, as loaded. A NAT64 sends such packets to the IPv4 address in the last four bytes (RFC 6052 section 2.1).
 */
const TRANSLATED: u64 = 0x9bff6400;

/** Reports whether a NAT64 leads to this address. */
@inline export function isTranslated(low: u64, high: u64): bool {
  return low == TRANSLATED && <u32>high == 0;
}
