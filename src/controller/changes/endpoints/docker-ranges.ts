// Chooses addresses in a range that Docker assigns too (records/docker-ranges.ts). Docker can't be told what Weft uses, but always takes
// the lowest free address. So Weft takes the highest, and the two only meet when the range is full.
import { isDeepStrictEqual } from "node:util";
import { exhausted, unavailable, WeftError } from "../../../base/errors.ts";
import type { AddressLease, AddressRequest } from "../../../ipam/ipam.ts";
import { isDockerInWeftsHalf, isTightForDocker, sharesDockersRange, unknownRange } from "../../../records/docker-ranges.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import { networkKey } from "../../../store/keys.ts";
import { commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import { exclusive, networkLock } from "../../state/locks.ts";
import { addressSpaceOf } from "../../views/networks.ts";

export interface DockersRanges {
  /** By subnet. Null: the user has given none. */
  readonly ranges: ReadonlyMap<string, string | null>;
  /** The addresses that users have chosen for containers, which may not run yet. */
  readonly fixed: readonly string[];
}

const fixedOf = featureState(() => new Map<Id, readonly string[]>());

/** Gives the network the ranges that Docker has for it. Endpoints keep their addresses. */
export async function takeDockersRanges(context: Context, id: Id, { ranges, fixed }: DockersRanges): Promise<void> {
  const { state, ipam, leases } = context;
  const known = fixedOf(context).set(id, fixed);
  for (const other of known.keys()) if (!state.networks.has(other)) known.delete(other);
  const changed = (): NetworkRecord | null => {
    const network = state.networks.get(id);
    if (network === undefined) return null;
    const configs = network.ipam.map((one) => (ranges.has(one.subnet) ? { ...one, ipRange: ranges.get(one.subnet) ?? null } : one));
    return isDeepStrictEqual(configs, network.ipam) ? null : { ...network, ipam: configs };
  };
  if (changed() === null) return;
  await context.locks.run([exclusive(networkLock({ id }))], async () => {
    const network = changed();
    if (network === null) return;
    const space = addressSpaceOf(context, network)!;
    const cursors = ipam.keysOf(state.networks.get(id)!, space).filter((key) => state.ipam.has(key));
    await commit(context, [put(networkKey(id), network)], cursors);
    ipam.openNetwork(network, space, [...state.endpointsOfNetwork(id), ...leases.of(id)], state.ipam);
  });
}

/** Calls `reserve` with a request that keeps out of Docker's way, if the network needs that. */
export async function besideDocker(
  context: Pick<Context, "features" | "state">,
  network: NetworkRecord,
  request: AddressRequest,
  reserve: (request: AddressRequest) => Promise<AddressLease>,
): Promise<AddressLease> {
  if (!sharesDockersRange(network)) {
    const mayMeet = isTightForDocker(network) || isDockerInWeftsHalf(network, context.state.endpointsOfNetwork(network.id));
    return await reserve(mayMeet ? { ...request, fromEndExcept: [] } : request);
  }
  try {
    return await reserve({ ...request, fromEndExcept: fixedOf(context).get(network.id) ?? [] });
  } catch (error) {
    if (!(error instanceof WeftError) || error.code !== "RESOURCE_EXHAUSTED") throw error;
    const { name, ipam } = network;
    if (ipam.some(({ subnet, ipRange }) => ipRange === unknownRange(subnet))) {
      throw unavailable(
        `Weft doesn't know which addresses of the LAN it may use on network ${name}, because Docker hasn't reported the ip_range yet: try again when Docker is running, and check the setting docker.api`,
      );
    }
    const ranges = ipam.map(({ subnet, ipRange }) => ipRange ?? subnet).join(" and ");
    throw exhausted(
      `network ${name} has no free address in ${ranges}, and on a LAN Weft stays within that range: recreate the Docker network with a larger ip_range (--ip-range). Each service needs an address, and so does the front door`,
    );
  }
}
