// What a fault breaks, and for how long.
import { randomInt } from "node:crypto";
import { FAULT_DELAY_MAX_MS } from "../../wasm/shared/limits.ts";
import { invalidArgument } from "../base/errors.ts";
import type { PolicyPorts } from "../records/policies.ts";
import type { Ends } from "./hits.ts";

/** The longest duration of a fault. */
export const LONGEST_MS = 24 * 60 * 60 * 1000;
/** All packets, including those without ports. */
export const ANY_PORTS: PolicyPorts = { protocol: "any", first: 0, last: 65535 };

export interface FaultRequest extends Ends {
  /** Whether it also affects what `to` sends to `from`. */
  readonly both: boolean;
  /** Nothing arrives. */
  readonly cut: boolean;
  /** With `cut`: senders get an error. */
  readonly reject: boolean;
  /** With `cut` and `reject`: the open TCP connections of programs are reset. */
  readonly reset?: boolean | undefined;
  /** The fraction of packets that are lost, from 0 to 1. */
  readonly loss: number;
  /** How much later the remaining packets arrive. */
  readonly delayMs: number;
  /** Decides which packets are lost. */
  readonly seed: number;
  /** Ports of `to`. */
  readonly ports: PolicyPorts;
  /** Null: the fault ends when the call that requested it ends or removes it. */
  readonly durationMs: number | null;
  /** Who requested it. */
  readonly by: string;
}

/** A seed for a request without one. */
export const anySeed = (): number => randomInt(1, 2 ** 31);

/** Throws unless the fault has an effect, within limits. */
export function checkEffect({ cut, reject, reset, loss, delayMs, ports, durationMs }: FaultRequest): void {
  if (!cut && loss === 0 && delayMs === 0) throw invalidArgument("the fault has no effect: give it a cut, or a loss or a delay above 0");
  if (cut && (loss > 0 || delayMs > 0))
    throw invalidArgument(`with a ${reset ? "reset" : "cut"}, nothing arrives, so it can't be combined with a loss or a delay`);
  if (reset && !["any", "tcp"].includes(ports.protocol))
    throw invalidArgument(`only TCP connections can be reset: for ${ports.protocol} ports, use a cut with reject`);
  if (reject && !cut) throw invalidArgument("--reject only works with a cut: add --cut");
  if (!(loss >= 0 && loss <= 1)) throw invalidArgument(`a loss of ${loss * 100}% isn't possible: use 0% to 100%`);
  if (delayMs > FAULT_DELAY_MAX_MS) throw invalidArgument(`a delay of ${delayMs} ms is too long: the longest is a minute`);
  if (durationMs !== null && !(durationMs > 0 && durationMs <= LONGEST_MS))
    throw invalidArgument("the fault is too long: the longest is 24 hours");
}
