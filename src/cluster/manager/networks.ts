// Networks of the whole cluster. Names, VNIs and subnets must be unique among them, which no single row can ensure: each new network
// therefore writes one common guard row, and whatever compares networks checks it.
import { isDeepStrictEqual } from "node:util";
import { addressInUse, alreadyExists, forbidden, invalidArgument, notFound, unavailable, type WeftError } from "../../base/errors.ts";
import { DEFAULT_IPAM, NULL_IPAM } from "../../ipam/ipam.ts";
import { parsePrefix, prefixesOverlap } from "../../net/prefix.ts";
import { isUndecided } from "../../records/encryption.ts";
import { isProjectNetwork } from "../../records/network-claims.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { Json } from "../../store/store.ts";
import type { JoinRequest, NetworkChange } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import { addressKey, isKeptRow, NETWORK_CLAIMS_GUARD, NETWORKS_GUARD, networkGuard, networkKey, rangeKey } from "../rows.ts";
import type { Ledger } from "./ledger.ts";
import { claimantsOf, howToUnclaim } from "./network-claims.ts";
import { forgottenMarks, markGone, markOf } from "./removal-marks.ts";

type Claims = JoinRequest["networks"][number];

/** What no two networks may share. `driverState` belongs to the driver; for an overlay it names the VNIs. */
export function claimsOf({ name, driverState, ipam, ipamDriver }: NetworkRecord): Claims {
  const vnis = Array.isArray(driverState.vnis) ? driverState.vnis.filter((vni): vni is number => typeof vni === "number") : [];
  return { name, vnis, subnets: ipamDriver === NULL_IPAM ? [] : ipam.map(({ subnet }) => subnet) };
}

/** Returns the errors that the cluster's networks would cause for a new one, the first of each network. */
export function conflictsWith(networks: Iterable<NetworkRecord>, wanted: Claims): WeftError[] {
  const found: WeftError[] = [];
  for (const network of networks) {
    const other = claimsOf(network);
    const vni = wanted.vnis.find((one) => other.vnis.includes(one));
    const subnet = wanted.subnets.find((one) => other.subnets.some((taken) => prefixesOverlap(parsePrefix(one), parsePrefix(taken))));
    if (other.name === wanted.name) found.push(alreadyExists(`network with name ${wanted.name} already exists in the cluster`));
    else if (vni !== undefined)
      found.push(addressInUse(`VNI ${vni} of network ${wanted.name} already belongs to network ${other.name} in the cluster`));
    else if (subnet !== undefined) {
      const overlaps = `${other.subnets.join(", ")} of network ${other.name} in the cluster`;
      found.push(
        addressInUse(`Pool overlaps with other one on this address space: ${subnet} of network ${wanted.name} overlaps ${overlaps}`, {
          address: subnet,
          overlaps,
        }),
      );
    }
  }
  return found;
}

/** Throws INVALID_ARGUMENT if the managers can't assign the network's addresses. */
export function checkIpam({ name, ipamDriver }: NetworkRecord): void {
  if ([DEFAULT_IPAM, NULL_IPAM].includes(ipamDriver)) return;
  throw invalidArgument(
    `network ${name} uses the IPAM plugin ${ipamDriver}, but the managers assign the addresses of a cluster's networks: create it without --ipam-driver`,
  );
}

/** Why the network can't be stored next to these. Undefined: it can. */
export function networkRefusal(network: NetworkRecord, { networks }: Pick<Replica, "networks">): WeftError | undefined {
  // The answer to the first try was lost.
  if (isDeepStrictEqual(networks.get(network.id), network)) return undefined;
  const ingress = isMesh(network) ? [...networks.values()].find(isMesh) : undefined;
  if (ingress !== undefined) return alreadyExists(`ingress network (${ingress.name}) is already present: remove it first`);
  return conflictsWith(networks.values(), claimsOf(network))[0];
}

export async function createNetwork(ledger: Ledger, network: NetworkRecord): Promise<void> {
  checkIpam(network);
  await ledger.change(() => {
    const refusal = networkRefusal(network, ledger.replica);
    if (refusal !== undefined) throw refusal;
    const isStored = ledger.replica.networks.has(network.id);
    const puts: [string, Json][] = isStored
      ? []
      : [
          [networkKey(network.id), network as unknown as Json],
          [NETWORKS_GUARD, null],
        ];
    return { checks: [networkKey(network.id), NETWORKS_GUARD], puts, deletes: markOf(ledger, network.id), result: undefined };
  });
}

const decidesEncryption = ({ before, after }: NetworkChange): boolean => isUndecided(before) && !isUndecided(after);

/** Reports whether the stored network has the change. */
export const hasChange = (stored: NetworkRecord | undefined, change: NetworkChange): boolean =>
  decidesEncryption(change) ? stored === undefined || !isUndecided(stored) : isDeepStrictEqual(stored?.policies, change.after.policies);

async function decideEncryption(ledger: Ledger, { id, name, options, driverState }: NetworkRecord): Promise<void> {
  const key = networkKey(id);
  await ledger.change(() => {
    const current = ledger.replica.networks.get(id);
    if (current === undefined) throw notFound(`network ${name} was removed from the cluster`);
    // Each manager may ask for it.
    if (!isUndecided(current)) return { checks: [key], puts: [], deletes: [], result: undefined };
    const changed = { ...current, options, driverState } as unknown as Json;
    return { checks: [key], puts: [[key, changed]], deletes: [], result: undefined };
  });
}

/** Decides whether a network is encrypted, or copies the policies and Compose's names. Nothing else can change. */
export async function changeNetwork(ledger: Ledger, { before, after }: NetworkChange): Promise<void> {
  if (decidesEncryption({ before, after })) return await decideEncryption(ledger, after);
  const { id, name } = before;
  const key = networkKey(id);
  await ledger.change(() => {
    const current = ledger.replica.networks.get(id);
    if (current === undefined) throw notFound(`network ${name} was removed from the cluster`);
    const { policies: _, ...rest } = current;
    const { policies, project, composeName } = after;
    const changed: NetworkRecord = { ...rest, ...(policies && { policies }), ...(project && composeName && { project, composeName }) };
    // A client repeats the call if the answer was lost.
    const isDone = isDeepStrictEqual(current, changed);
    if (!isDone && !isDeepStrictEqual(current.policies, before.policies))
      throw unavailable(`network ${name} has just changed on another host: try again`);
    return { checks: [key], puts: isDone ? [] : [[key, changed as unknown as Json]], deletes: [], result: undefined };
  });
}

/** Rejects with FORBIDDEN, naming the hosts that claim the network, or have addresses or endpoints on it. */
export async function removeNetwork(ledger: Ledger, id: Id): Promise<void> {
  await ledger.change(() => {
    const { replica } = ledger;
    const network = replica.networks.get(id);
    if (network === undefined) throw notFound(`network ${id} not found in the cluster`);
    const claimants = isProjectNetwork(network) ? claimantsOf(replica, network.name) : [];
    if (claimants.length > 0) throw forbidden(`network ${network.name} is in use: ${howToUnclaim(claimants)}`);
    const users = hostsOn(ledger, id);
    if (users.length > 0) {
      throw forbidden(
        `network ${network.name} has active endpoints on ${users.join(", ")}: disconnect the sandboxes there, and run \`weft network hide\` where it is exposed. Start hosts that are down first, or remove those that are gone for good with \`weft node rm --force NAME\``,
      );
    }
    const service = [...replica.services.values()].find(({ vips }) => vips.some(({ networkId }) => networkId === id));
    if (service !== undefined) {
      const { name } = service.service;
      throw forbidden(
        `network ${network.name} has active endpoints: service ${name} is on it; remove the service, or take it off the network first`,
      );
    }
    const guard = networkGuard(id);
    return {
      checks: [guard, NETWORK_CLAIMS_GUARD],
      puts: [markGone(ledger, id)],
      deletes: [
        networkKey(id),
        ...Array.from(replica.addressesOf(id).keys(), (address) => addressKey(id, address)),
        ...Array.from(replica.rangesOf(id).keys(), (first) => rangeKey(id, first)),
        ...(ledger.has(guard) ? [guard] : []),
        ...forgottenMarks(ledger),
      ],
      result: undefined,
    };
  });
}

function hostsOn(ledger: Ledger, network: Id): string[] {
  const { replica } = ledger;
  const used = [...replica.addressesOf(network)].filter(([address]) => !isKeptRow(ledger.valueOf(addressKey(network, address))));
  const users = new Set([
    ...used.map(([, holder]) => holder).filter((holder) => !replica.services.has(holder)),
    ...Array.from(replica.endpointsOf(network).values(), ({ node }) => node),
  ]);
  return Array.from(users, (node) => replica.nodes.get(node)?.name ?? node).sort();
}
