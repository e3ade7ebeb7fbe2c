// A hash of numbers: two multiplications with shifts in between. Each input bit reaches each output bit, including the low ones, which
// choose a socket.
//
// @ts-nocheck: AssemblyScript's decorators
export const FOLD: u64 = 0x9e3779b97f4a7c15;
const STIR: u64 = 0xd6e8feb86659fd93;

@inline export function mix64(a: u64, b: u64): u64 {
  let x = a * FOLD;
  // A multiplication only carries bits upwards. Addresses differ in their last bytes, which are the high ones here.
  x = (x ^ (x >> 32) ^ b ^ (b >> 32)) * STIR;
  x = (x ^ (x >> 32)) * STIR;
  return x ^ (x >> 32);
}
