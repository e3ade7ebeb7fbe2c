// The keys of the store. Ids and addresses contain no slash, so the parts of a key are unambiguous.
import type { Id } from "../records/records.ts";

export const NETWORK_PREFIX = "network/";
export const ENDPOINT_PREFIX = "endpoint/";
export const SANDBOX_PREFIX = "sandbox/";
export const PEER_PREFIX = "peer/";
export const SERVICE_PREFIX = "service/";
export const IPAM_PREFIX = "ipam/";

export const networkKey = (id: Id): string => `${NETWORK_PREFIX}${id}`;
export const endpointKey = (id: Id): string => `${ENDPOINT_PREFIX}${id}`;
export const sandboxKey = (id: Id): string => `${SANDBOX_PREFIX}${id}`;
export const serviceKey = (id: Id): string => `${SERVICE_PREFIX}${id}`;
/** `networkId` is null for a peer of all overlay networks. */
export const peerKey = (networkId: Id | null, address: string): string => `${PEER_PREFIX}${networkId ?? "all"}/${address}`;
/** The last address assigned in sequence from a pool. `pool` is its range, such as "10.0.0.0/24". */
export const ipamKey = (space: string, pool: string): string => `${IPAM_PREFIX}${space}/${pool}`;
/** An address that a container engine holds without a container. */
export const KEPT_ADDRESS_PREFIX = `${IPAM_PREFIX}kept/`;
export const keptAddressKey = (networkId: Id, address: string): string => `${KEPT_ADDRESS_PREFIX}${networkId}/${address}`;
/** The 40 random bits of this host's unique local prefix (RFC 4193), chosen when first needed. */
export const ULA_KEY = `${IPAM_PREFIX}ula/global-id`;

/** Leases of the API's clients. Only controller/upkeep/client-leases.ts reads them. */
export const CLIENT_LEASE_PREFIX = "client-lease/";

/** About the latest time in this host's handshakes. */
export const ESP_TIME_KEY = "esp/time";
/** The machine on which the keys of static peers were stored. */
export const ESP_MACHINE_KEY = "esp/machine";
export const PEER_SECRET_PREFIX = "secret/peer/";
export const peerSecretKey = (address: string): string => `${PEER_SECRET_PREFIX}${address}`;
/** Where a peer with a seed was last heard. */
export const espAddressKey = (address: string): string => `esp/address/${address}`;
/** A static peer whose key file was of the old kind, and that has never made a handshake. */
export const ESP_OLD_FILE_PREFIX = "esp/old-file/";
export const espOldFileKey = (address: string): string => `${ESP_OLD_FILE_PREFIX}${address}`;
/** How far a manual key was used, by the key's fingerprint. It remains when the peer is removed, because the key may be added again. */
export const espHandKey = (fingerprint: string): string => `${ESP_HAND_PREFIX}${fingerprint}`;
export const ESP_HAND_PREFIX = "esp/hand/";
/** The SPI with which one host sends to another through this relay. */
export const RELAY_PREFIX = "relay/";
export const relayKey = (sender: string, receiver: string): string => `${RELAY_PREFIX}${sender}/${receiver}`;

/** This host's identity in its cluster. */
export const CLUSTER_SELF_KEY = "cluster/self";
/** Its private keys. */
export const CLUSTER_SECRETS_KEY = "secret/cluster";
/** Hosts of the cluster that have keys: by address, the public key that their seed was derived from. */
export const CLUSTER_PEER_PREFIX = "cluster/peer/";
export const clusterPeerKey = (address: string): string => `${CLUSTER_PEER_PREFIX}${address}`;

/** What Docker reported about its networks and endpoints. Only src/docker reads it. */
export const DOCKER_PREFIX = "docker/";

/** When this host first ran a release's stricter rules. Only controller/state/grandfathering.ts reads them. */
export const RULES_SINCE_KEYS = { "0.8.0": "rules-since/0.8.0" } as const;

/** The last state from Kubernetes' API server. Only src/kubernetes reads it. */
export const KUBERNETES_PREFIX = "kubernetes/";

/** The cluster's rows: all of them on the serving manager, a copy on other hosts. Only src/cluster reads them. */
export const CLUSTER_ROWS_PREFIX = "cluster/rows/";

/** Certificates of domains, and what runs in this host's doors. Only src/doors reads it. */
export const DOORS_PREFIX = "doors/";
/** The ports of the front door that this host leaves to other programs. */
export const LEFT_PORTS_KEY = "ports/left";
/** The networks whose containers' domains wait for the front door's ports. */
export const DOOR_WAIT_KEY = "ports/awaited";
