// How long does it take to assign an address from a pool of a million? The pool is either empty, or full except for one address at a random
// place, which is the worst case. The calls run in this process without the store, because create.ts measures commits.
import { AddressPool } from "../src/ipam/pool.ts";
import { parseAddress } from "../src/net/address.ts";
import { median, p99 } from "./statistics.ts";

export const subjects = ["empty", "full but one"];

export const metrics = {
  medianUs: { title: "an address from a pool of 2^20, median", unit: "us", digits: 2 },
  p99Us: { title: "the 99th percentile", unit: "us", digits: 2 },
};

const SAMPLES = 20_000;
const POOL = { subnet: "10.0.0.0/12", ipRange: null, gateway: "10.0.0.1", auxAddresses: {} };

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const pool = new AddressPool(POOL);
  const full = subject === "full but one";
  if (full) for (let n = 0; n < 2 ** 20 - 3; n++) pool.request();
  const base = parseAddress("10.0.0.2").value;
  const tookUs = new Float64Array(SAMPLES);
  for (let n = 0; n < SAMPLES; n++) {
    if (full) pool.release({ family: 4, value: base + BigInt((n * 7919 * 131) % 1_000_000) });
    const started = performance.now();
    pool.request();
    tookUs[n] = (performance.now() - started) * 1000;
  }
  return { medianUs: median(tookUs), p99Us: p99(tookUs) };
}
