// The first rows of a new cluster: its only host, and the networks, addresses and endpoints that the host already has.

import { alreadyExists } from "../../base/errors.ts";
import { canonicalAddress } from "../../net/address.ts";
import { isProjectNetwork } from "../../records/network-claims.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { FORMAT } from "../../store/migrations/index.ts";
import type { Json, Put, Store } from "../../store/store.ts";
import type { NetworkAddress } from "../protocol.ts";
import { CURRENT_NEEDS } from "../protocol-number.ts";
import { newHexId } from "../random-id.ts";
import {
  addressKey,
  CLUSTER_KEY,
  type ClusterRow,
  DEPLOY_KEY,
  type EndpointRow,
  endpointKey,
  FORMAT_KEY,
  GOSSIP_KEYS,
  NEEDS_KEY,
  type NodeId,
  type NodeRow,
  networkClaimsKey,
  networkKey,
  nodeKey,
  RING_KEY,
  type SharedStore,
  STORE_KEY,
} from "../rows.ts";
import { type AdmissionOptions, type NewHost, rowOf } from "./admission.ts";
import { checkIpam } from "./networks.ts";
import { turned } from "./ring.ts";

export interface Founder {
  /** Of the host. Absent: it gets a new one. */
  readonly id?: NodeId;
  readonly node: NewHost;
  /** PEM: the certificate of the new authority. */
  readonly authority: string;
  readonly networks: readonly NetworkRecord[];
  /** Of this host, on these networks. */
  readonly addresses: readonly NetworkAddress[];
  readonly endpoints: readonly Omit<EndpointRow, "node">[];
  /** What `store` is, if several managers will serve it. */
  readonly sharedStore?: SharedStore | undefined;
}

export interface Founded {
  readonly node: NodeRow;
  /** PEM */
  readonly certificate: string;
}

export async function found(store: Store, options: AdmissionOptions, first: Founder): Promise<Founded> {
  for (const network of first.networks) checkIpam(network);
  const { clock, randomBytes, issue } = options;
  const id = first.id ?? newHexId(randomBytes);
  const createdAt = clock.nowIso();
  const { certificate, fingerprint } = await issue(first.node.publicKey, id, "manager");
  const node = rowOf(first.node, { id, role: "manager", number: 1, fingerprints: [fingerprint], joinedAt: createdAt });
  const cluster: ClusterRow = {
    id: newHexId(randomBytes),
    createdAt,
    authorities: [first.authority],
    nextNumber: 2,
    store: first.sharedStore,
  };
  const put = (key: string, value: unknown): Put => ({ key, value: value as Json });
  const claimed = first.networks.filter(isProjectNetwork).map(({ name }) => name);
  const result = await store.commit({
    checks: [
      { key: STORE_KEY, revision: 0 },
      { key: CLUSTER_KEY, revision: 0 },
    ],
    puts: [
      put(STORE_KEY, { id: newHexId(randomBytes) }),
      put(CLUSTER_KEY, cluster),
      put(NEEDS_KEY, CURRENT_NEEDS),
      put(FORMAT_KEY, FORMAT),
      put(DEPLOY_KEY, {}),
      put(nodeKey(id), node),
      put(RING_KEY, turned(null, GOSSIP_KEYS, createdAt, randomBytes)),
      ...first.networks.map((network) => put(networkKey(network.id), network)),
      ...(claimed.length === 0 ? [] : [put(networkClaimsKey(id), { node: id, names: claimed.sort() })]),
      ...first.addresses.map(({ networkId, address }) => put(addressKey(networkId, canonicalAddress(address)), { node: id })),
      ...first.endpoints.map((endpoint) => put(endpointKey(endpoint.networkId, endpoint.id), { ...endpoint, node: id })),
    ],
  });
  if (result.committed) return { node, certificate };
  throw alreadyExists(`${store.description} already contains the state of a cluster: leave that cluster first with \`weft cluster leave\``);
}
