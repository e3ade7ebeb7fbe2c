// The UDP ports from which Weft sends VXLAN, and the probes that imitate it. Tunnels use high ports, one for each flow (RFC 7348 section
// 5). Receivers accept any. The fast path chooses its own from the same ports (native/src/fast_path/tables.rs).
import { randomInt } from "node:crypto";
import { ENTROPY_PORT_MIN } from "../../wasm/shared/protocol.ts";

export const ENTROPY_PORT_MAX = 65535;
const COUNT = ENTROPY_PORT_MAX + 1 - ENTROPY_PORT_MIN;
/** Odd, so it visits all of a range of 2^14. */
const STRIDE = 1021;
/** Azure reserves this source port for its hosts, and drops virtual machines' datagrams that have it. */
const RESERVED_PORT = 65330;

/** Yields each usable port once, spread over the range. `seed` determines the first. */
export function* sourcePorts(seed: number): Generator<number, void> {
  for (let step = 0; step < COUNT; step++) {
    const port = ENTROPY_PORT_MIN + ((seed + step * STRIDE) % COUNT);
    if (port !== RESERVED_PORT) yield port;
  }
}

/** Returns any usable port. */
export function randomSourcePort(): number {
  const [port] = sourcePorts(randomInt(COUNT));
  return port!;
}
