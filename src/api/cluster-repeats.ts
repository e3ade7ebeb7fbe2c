// `cluster init` and `cluster join` with --if-missing: finds out whether this host is already where the request would bring it. What the
// request leaves open may be anything, because addresses, roles and stores change later.
import { alreadyExists, forbidden } from "../base/errors.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Advertising } from "../cluster/advertised.ts";
import { isManaged } from "../cluster/managed-etcd/reconciler.ts";
import type { NodeRow } from "../cluster/rows.ts";
import { canonicalAddress, tryParseAddress } from "../net/address.ts";
import { tryHostAndPort } from "../net/host-and-port.ts";
import { parseToken } from "../trust/token.ts";

const differs = (how: string): Error =>
  alreadyExists(`this host is already in a cluster, but ${how}: change the command, or leave the cluster with \`weft cluster leave\``);

/** Reports whether this host is in a cluster. Throws if it was removed from it. */
function isMember(cluster: ClusterAdmin): boolean {
  const { state } = cluster.status();
  if (state === "removed") throw forbidden("this host was removed from its cluster: run `weft cluster leave`, and repeat this command");
  return state !== "alone";
}

/** Undefined: it has no copy of the cluster state yet. */
const ownRow = (cluster: ClusterAdmin): NodeRow | undefined => cluster.nodes().find(({ isSelf }) => isSelf)?.node;

function checkAddress(cluster: ClusterAdmin, { advertiseAddress, advertiseEspPort }: Advertising): void {
  const node = ownRow(cluster);
  if (advertiseAddress === "" || node === undefined) return;
  const { host = advertiseAddress, port = 0 } = tryHostAndPort(advertiseAddress, node.clusterPort) ?? {};
  const asked = tryParseAddress(host) === null ? host : canonicalAddress(host);
  const { address, name, clusterPort = node.clusterPort, espPort } = node.public ?? {};
  // A name that leads to one of the host's own addresses isn't in its row.
  const isOwnName = node.public === undefined && tryParseAddress(host) === null;
  const isOwn = node.addresses.includes(asked) && port === node.clusterPort;
  const isPublic = [address, name].includes(asked) && port === clusterPort && (!advertiseEspPort || advertiseEspPort === espPort);
  if (isOwn || isPublic || isOwnName) return;
  const outside = address === undefined ? [] : [`${name ?? address} with the ports ${clusterPort} and ${espPort}`];
  throw differs(`it is reached at ${[...outside, ...node.addresses].join(" and ")}, not at ${advertiseAddress}`);
}

/** Reports whether this host is a manager as the request asks. Throws if it is in a cluster in another way. */
export async function hasFounded(cluster: ClusterAdmin, request: Parameters<ClusterAdmin["init"]>[0]): Promise<boolean> {
  if (!isMember(cluster)) return false;
  if (cluster.status().role !== "manager") throw differs("as a worker");
  checkAddress(cluster, request);
  const { store } = request;
  if (store === undefined) return true;
  const { etcd } = await cluster.storeStatus();
  const membersOf = (endpoints: readonly string[]): string => [...endpoints].sort().join(",");
  const present = etcd === null ? "a file" : etcd.managed === undefined ? membersOf(etcd.endpoints) : "managed-etcd";
  const asked = isManaged(store) ? "managed-etcd" : membersOf(store.endpoints);
  if (present === asked) return true;
  throw alreadyExists(
    `this host is already in a cluster, whose state is in ${present}, not in ${asked}: move it with \`weft cluster store move\``,
  );
}

/** Reports whether this host is in the token's cluster as the request asks. Throws if it is in a cluster in another way. */
export function hasJoined(cluster: ClusterAdmin, request: Parameters<ClusterAdmin["join"]>[0]): boolean {
  if (!isMember(cluster)) return false;
  const { fingerprint, former } = cluster.authority();
  if (![fingerprint, ...former].includes(Buffer.from(parseToken(request.token).authority).toString("hex")))
    throw differs("the token is for another one, or is older than the cluster's key");
  checkAddress(cluster, request);
  const node = ownRow(cluster);
  if (request.isRoaming && node !== undefined && !node.isRoaming) throw differs("it has joined without --roaming");
  return true;
}
