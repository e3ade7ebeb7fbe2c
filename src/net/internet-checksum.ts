// The Internet checksum (RFC 1071) for the packets of packets.ts. wasm/core/checksum.ts computes the checksums of the engine's traffic.

/** Sums big-endian 16-bit words without folding. An odd last byte is the high half of a word. */
export function sum(bytes: Uint8Array, from = 0, length = bytes.length - from): number {
  let total = 0;
  const even = from + (length & ~1);
  for (let i = from; i < even; i += 2) total += (bytes[i]! << 8) | bytes[i + 1]!;
  return length % 2 === 0 ? total : total + (bytes[even]! << 8);
}

/** Folds a sum to 16 bits, with the carries added. */
function fold(total: number): number {
  let folded = total;
  while (folded > 0xffff) folded = (folded % 0x10000) + Math.floor(folded / 0x10000);
  return folded;
}

/** The value of the checksum field for this sum. */
export const complement = (total: number): number => ~fold(total) & 0xffff;

/** Converts a folded sum between machine and network byte order (RFC 1071 section 2). */
export const swap16 = (value: number): number => ((value & 0xff) << 8) | (value >> 8);
