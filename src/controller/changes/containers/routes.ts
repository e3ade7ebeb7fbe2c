// Stores where the traffic of a Docker container goes, which only its plugin knows (docker/gateway/gateways.ts).
import { isDeepStrictEqual } from "node:util";
import { textOf } from "../../../records/published-ports.ts";
import type { EndpointRecord, ForeignNetwork, Id, PublishedPort, SandboxRecord } from "../../../records/records.ts";
import { endpointKey, sandboxKey } from "../../../store/keys.ts";
import { applyBandwidth } from "../../apply/bandwidth.ts";
import { notePorts } from "../../apply/host-rules.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { yielding } from "../../plan/open-ports.ts";
import { attempt, commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, PORTS_LOCK, sandboxLock } from "../../state/locks.ts";

export interface ContainerRoutes {
  /** The networks with its default routes, IPv4 first. */
  readonly order: readonly Id[];
  readonly foreign: readonly ForeignNetwork[];
  /** As in `SandboxRecord`. */
  readonly foreignPorts?: readonly PublishedPort[];
  /** As in `SandboxRecord`. Null: it has no stub. */
  readonly stubAddress: string | null;
  /** As in `SandboxRecord`. */
  readonly leavesLikeDocker: boolean;
  /** Those that Docker has bound. If there are none, the ports that Docker has asked Weft to bind stay. */
  readonly ports: readonly PublishedPort[];
}

/** Applies the host's rules before it returns. Returns why some ports aren't published; null: all are. */
export async function routeContainer(context: Context, id: Id, routes: ContainerRoutes): Promise<string | null> {
  const { state } = context;
  const { order, foreign, foreignPorts = [], stubAddress } = routes;
  return await context.locks.run([exclusive(sandboxLock({ id })), exclusive(PORTS_LOCK)], async () => {
    const sandbox = state.sandboxes.get(id);
    if (sandbox === undefined) return null;
    const wanted = routes.ports.length > 0 || sandbox.ports.some(({ isShared }) => isShared) ? routes.ports : sandbox.ports;
    // Weft holds no sockets for ranges of ports, so Docker can't see that they are in use.
    const ports = wanted.filter((port) => state.ports.findConflict(port, id, ...yielding(context.openPorts, port)) === undefined);
    const refused = wanted.filter((port) => !ports.includes(port));
    const { foreign: _, stubAddress: __, leavesLikeDocker: ___, foreignPorts: ____, ...rest } = sandbox;
    const changed: SandboxRecord = {
      ...{ ...rest, ports, ...(foreign.length > 0 && { foreign }) },
      ...(stubAddress !== null && refused.length === 0 && { stubAddress }),
      ...(foreignPorts.length > 0 && { foreignPorts }),
      ...(routes.leavesLikeDocker && { leavesLikeDocker: true }),
    };
    const all = state.endpointsOfSandbox(id);
    const endpoints = all.flatMap((endpoint): EndpointRecord | [] => {
      const rank = order.includes(endpoint.networkId) ? order.indexOf(endpoint.networkId) : order.length;
      const isSame = endpoint.guest === undefined || all.length === 1 || endpoint.guest.rank === rank;
      return isSame ? [] : { ...endpoint, guest: { ...endpoint.guest!, rank } };
    });
    const puts = [
      ...(isDeepStrictEqual(changed, sandbox) ? [] : [put(sandboxKey(id), changed)]),
      ...endpoints.map((endpoint) => put(endpointKey(endpoint.id), endpoint)),
    ];
    if (puts.length > 0) {
      await commit(context, puts);
      if (ports.length > 0 || routes.leavesLikeDocker) notePorts(context);
      await settle(context, [id, ...all.map((endpoint) => endpoint.id)]);
      await settleRest(context);
      await attempt(context, `limiting the bandwidth of ${changed.name}`, () => applyBandwidth(context, changed));
    }
    // Clients that came since Docker bound the ports would keep trying to reach the stub.
    if (stubAddress !== null && stubAddress !== sandbox.stubAddress && ports.length > 0) await context.nat?.forget([stubAddress]);
    return refused.length === 0 ? null : `another sandbox or service publishes ${refused.map(textOf).join(", ")}`;
  });
}
