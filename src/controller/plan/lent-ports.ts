// The published ports of containers that are stopped while they sleep. The placeholder borrows them: the host translates them to the
// service's VIP, where clients wait. It holds no socket, because the engine has to bind them again.

import { translates } from "../../nat/rules.ts";
import type { Publication } from "../../nat/types.ts";
import { portsOverlap } from "../../records/published-ports.ts";
import type { EndpointRecord, PublishedPort, SandboxRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { translationOf } from "./publications.ts";

type Records = Pick<PlanContext, "state" | "drivers">;

/** The VIP that the host can send the placeholder's clients to. */
export function lentVip(context: Records, { id, service, asleep }: SandboxRecord): EndpointRecord | undefined {
  if (asleep?.lent === undefined || service === null) return undefined;
  const { state } = context;
  const own = state.endpointsOfSandbox(id).map(({ networkId }) => networkId);
  return state.endpointsOfService(service.id).find(({ networkId, service: part }) => {
    const network = state.networks.get(networkId)!;
    return !part?.entrance && own.includes(networkId) && !network.internal && translationOf(context, network) !== undefined;
  });
}

const open = new WeakMap<object, readonly PublishedPort[]>();

/** Returns the same list as long as the record is the same. */
export function lentPorts({ asleep }: SandboxRecord): readonly PublishedPort[] {
  if (asleep?.lent === undefined) return [];
  const ports =
    open.get(asleep) ??
    asleep.lent.flatMap(({ isTaken, isOfWeft, ...port }): PublishedPort | [] =>
      isTaken ? [] : { ...port, isShared: true, ...(!isOfWeft && { isOfDocker: true }) },
    );
  open.set(asleep, ports);
  return ports;
}

/** A port that Weft publishes itself comes first, such as that of the container when it has started again. */
export function withoutReturned(publications: readonly Publication[]): readonly Publication[] {
  if (!publications.some(({ isLent }) => isLent)) return publications;
  const isFirst = (one: Publication, at: number): boolean =>
    !publications.some(
      (other, n) => (!other.isLent || n < at) && translates(other) && other.family === one.family && portsOverlap(one, other),
    );
  return publications.filter((one, at) => !one.isLent || isFirst(one, at));
}
