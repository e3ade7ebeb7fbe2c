// Searches for the longest UDP packet that a path carries, if its routers drop longer ones without an ICMP error.
import { isIpv6 } from "./text.ts";

/** Every host can carry packets of this size (RFC 791, RFC 8200). */
export const leastLength = (address: string): number => (isIpv6(address) ? 1280 : 576);

/** Common MTUs, and steps between them. In a probe of a plain network, each costs the other host a thread for two seconds. */
export const LENGTHS: readonly number[] = [8896, 4000, 1500, 1492, 1460, 1440, 1420, 1400, 1380, 1360, 1340, 1300, 1280, 1200, 1000];

/** Returns those of the lengths that arrive. It may leave out all but the longest. */
export type SendLengths = (lengths: readonly number[]) => Promise<readonly number[]>;

/** Returns the longest length that is known to arrive, if packets of `bytes` don't. Null: they do, or small ones don't either. */
export async function udpLimit(address: string, bytes: number, send: SendLengths): Promise<number | null> {
  if ((await send([bytes])).length > 0) return null;
  const least = leastLength(address);
  const arrived = await send([bytes, ...LENGTHS.filter((length) => length < bytes && length > least), Math.min(least, bytes)]);
  return arrived.length === 0 || arrived.includes(bytes) ? null : Math.max(...arrived);
}
