// Reads requests for faults from messages of clients and of other hosts.
import { invalidArgument } from "../base/errors.ts";
import { ANY_PORTS, anySeed, type FaultRequest, LONGEST_MS } from "../faults/request.ts";
import type { AddFaultRequest, AddFaultRequest__Output } from "./generated/weft/v1/AddFaultRequest.ts";
import { portsOf, selectorOf } from "./policy.ts";
import { selectorMessage } from "./policy-messages.ts";

const BY_MAX = 200;

export function faultRequestOf(message: AddFaultRequest__Output): FaultRequest {
  const { from, to, both, cut, reject, reset, loss, delayMs, seed, ports, durationMs, by } = message;
  if (by.length > BY_MAX) throw invalidArgument(`"by" has ${by.length} characters: use at most ${BY_MAX}`);
  if (durationMs > LONGEST_MS) throw invalidArgument("the fault is too long: the longest is 24 hours");
  return {
    from: from.map(selectorOf),
    to: to.map(selectorOf),
    both,
    cut: cut || reset,
    reject: reject || reset,
    reset,
    loss,
    delayMs,
    by,
    seed: seed ?? anySeed(),
    ports: ports === null ? ANY_PORTS : portsOf(ports),
    durationMs: durationMs === 0 ? null : durationMs,
  };
}

export const faultRequest = ({ from, to, ports, durationMs, ...rest }: FaultRequest): AddFaultRequest => ({
  ...{ from: from.map(selectorMessage), to: to.map(selectorMessage), durationMs: durationMs ?? 0 },
  ...{ both: rest.both, cut: rest.cut, reject: rest.reject, loss: rest.loss, delayMs: rest.delayMs, seed: rest.seed, by: rest.by },
  reset: rest.reset ?? false,
  ...(ports === ANY_PORTS ? {} : { ports: { ...ports } }),
});
