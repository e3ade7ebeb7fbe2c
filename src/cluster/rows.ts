// The rows of a cluster's store: everything that users created, in the same order for all hosts. Managers write them, and each host has a
// copy.
//
//   meta/store                  which store this is. Revisions of other stores are meaningless here
//   meta/cluster                the cluster's id, its authorities, and the number for the next host
//   meta/needs                  the protocol number that every host must have: see manager/upgrade.ts
//   meta/format                 the migration whose forms all stored rows have. Without this row, they may have those of any release
//   meta/deploy                 a guard for the permissions to deploy: see manager/deploy-rule.ts. Only managers read it
//   node/<id>                   a host
//   network/<id>                a network of all hosts, as it is stored on each of them
//   address/<network>/<ip>      the host or service that has this address. No two can get it, because the row exists only once. Only
//                               managers read it
//   endpoint/<network>/<id>     the names and addresses of an endpoint: the publication of what its host has stored. Workers get only
//                               some: see manager/parts.ts
//   range/<network>/<ip>        the host that assigns addresses from this range by itself: see manager/ranges.ts. <ip> is its first address
//   service/<id>                a service of all hosts, with its VIPs, as it is stored on each of them
//   project/<name>              what users have attached to a project that is down: see src/projects/records.ts
//   claim/<name>/<id>           what a host's containers of that project ask for
//   owner/<name>                which host has the data of each of its services: see src/projects/data-records.ts
//   former-name/<...>           a name that a network or project has had: see src/records/former-names.ts
//   in-use/<id>                 the subnets and ports that a host uses for other things. Only managers read it
//   network-claim/<id>          the names of the projects' networks that a host needs: see manager/network-claims.ts
//   gone/<id>                   a removed network or service. If one is only missing, it may be newer than a restored store
//   certificate/<...>           read only by src/doors
//   secret/<...>                the same, for managers only: see door-secrets.ts
//   token/<id>, ring/gossip     read only by managers
//   guard/<what>                empty. Its revision proves that a decision about many rows was based on the newest ones
//
// Only tokens and the rows of short-lived hosts expire (short-lived.ts). Others exist until their owner or an administrator removes them.
// Fields added by later versions are kept.

import { z } from "zod";
import { PORT_MAX, PROTOCOLS } from "../net/port-spec.ts";
import type { NameHolder } from "../records/former-names.ts";
import { address, interfaceAddressOf, mac, readBy, readRecord, row, WEIGHT_MAX } from "../records/read.ts";
import { type EndpointRecord, type Id, MEMBER_STATES, type NetworkRecord, type ServiceRecord } from "../records/records.ts";
import type { Json } from "../store/store.ts";

/** 32 hexadecimal digits, because a label in a certificate's DNS name has at most 63 characters. */
export type NodeId = string;
export type NodeRole = "manager" | "worker";
export type Availability = "active" | "pause" | "drain";

const nodeId = z.string().regex(/^[0-9a-f]{32}$/, "32 hexadecimal digits");
const id = z.string().regex(/^[0-9a-f]{64}$/, "64 hexadecimal digits");
const port = z.int().min(1).max(PORT_MAX);

/** How many entries each list of a row `in-use/<id>` can have. */
export const IN_USE_MAX = 512;

const storeMark = z.object({
  id: z.string().min(1),
  /** The manager that is moving the rows from here into its own file. They don't change in the meantime. */
  moving: nodeId.exactOptional(),
  /** The manager that has the rows since their move. The rows here are void. */
  moved: nodeId.exactOptional(),
});
export type StoreMark = Readonly<z.infer<typeof storeMark>>;

/** For an etcd that the managers run themselves. */
const managedEtcd = row({
  /** The same on all of them. */
  ports: z.object({ peer: port, client: port }),
  /** PEM: the authority that signs the certificates of its members and clients. */
  authority: z.string(),
  /** Its key, which managers seal in the same way as the ring. */
  sealedKey: z.string(),
});
export type ManagedEtcd = Readonly<z.infer<typeof managedEtcd>>;

const sharedStore = row({
  /** "https://192.0.2.1:2379". For an etcd that the managers run: its first member. */
  endpoints: z.array(z.string()).min(1),
  /** Of the cluster's keys in etcd. */
  prefix: z.string().min(1),
  /** PEM files, at the same paths on each manager. Empty: the managers run etcd, and have their own files. */
  authorityFile: z.string(),
  certificateFile: z.string(),
  keyFile: z.string(),
  /** Absent: administrators run it. */
  managed: managedEtcd.exactOptional(),
});
/** The etcd that has the cluster's rows. */
export type SharedStore = Readonly<z.infer<typeof sharedStore>>;

const cluster = row({
  id: z.string().regex(/^[0-9a-f]{32}$/, "32 hexadecimal digits"),
  createdAt: z.string(),
  /**
   * PEM. A host trusts certificates from all of them. The last one signs. There are several only while one is being replaced: see
   * manager/authorities.ts.
   */
  authorities: z.array(z.string()).min(1),
  /** PEM: the last authority's key, certified by the one before it. Absent: no host needs it. */
  crossSigned: z.string().exactOptional(),
  /** Numbers are never reused, because gossip and keys identify hosts by them. */
  nextNumber: z.int().min(1),
  /** Absent: the rows are in a file of the serving manager. */
  store: sharedStore.optional(),
});
export type ClusterRow = Readonly<z.infer<typeof cluster>>;

const needs = z.record(z.string(), z.string());
/** The words that every host must have in its field `features`, each with a text for the hosts that lack it. */
export type Needs = Readonly<z.infer<typeof needs>>;

const drain = row({
  /**
   * draining: members finish their connections. needed: no member has connections left to finish, but some keep serving, because their
   * services have no members elsewhere. drained: no member of a service gets connections there.
   */
  state: z.enum(["draining", "needed", "drained"]),
  /** How many members are finishing their connections. */
  members: z.int().min(0),
  /** The connections of members that leave. At the end, these are the ones that outlasted the time their services allow. */
  open: z.int().min(0),
  /** The names of services that have no members elsewhere. */
  services: z.array(z.string()),
});
export type NodeDrain = Readonly<z.infer<typeof drain>>;

const publicAddress = row({
  address,
  /** The ports that lead to the host's cluster port and to its ESP. A router may forward other ones. */
  clusterPort: port,
  espPort: port,
  /** A DNS name that follows the address when it changes. Absent: none is known. */
  name: z.string().min(1).max(253).exactOptional(),
});
export type PublicAddress = Readonly<z.infer<typeof publicAddress>>;

/** See sites.ts. */
export const hostLocation = z.object({
  /** Where hosts of other sites reach it. Absent: they can't, or only at its own addresses. */
  public: publicAddress.exactOptional(),
  /** The site that a roaming host has found itself in. */
  site: z.int().min(0).exactOptional(),
  /** Whether the private addresses of the first site lead nowhere from this host. */
  isRemote: z.literal(true).exactOptional(),
});
export type HostLocation = Readonly<z.infer<typeof hostLocation>>;

const node = row({
  id: nodeId,
  number: z.int().min(1),
  name: z.string().min(1),
  role: z.enum(["manager", "worker"]),
  availability: z.enum(["active", "pause", "drain"]),
  labels: z.record(z.string(), z.string()),
  /** Where its VTEP, its ESP and its cluster port can be reached: at most one address per family. */
  addresses: z.array(address).min(1),
  /** Whether the hosts without this mark can't reach it at these addresses, for example because it is behind a NAT. See sites.ts. */
  isRoaming: z.literal(true).exactOptional(),
  ...hostLocation.shape,
  /** Whether it has joined with --roaming, as a laptop does. Its absence is then no problem. `isRoaming` also marks servers behind NAT. */
  mayBeAbsent: z.literal(true).exactOptional(),
  /** Whether managers remove it when it is gone. It is set when the host joins, and never changes: see short-lived.ts. */
  isShortLived: z.literal(true).exactOptional(),
  vxlanPort: port,
  clusterPort: port,
  /** SHA-256 of the certificates that it may present. A new one is added before the old one is removed. */
  fingerprints: z.array(z.string()),
  /** SHA-256 of the authority that signed its current certificate. Absent: it hasn't reported that yet. */
  authority: z.string().exactOptional(),
  /** PEM: the key that its certificates are for. */
  publicKey: z.string(),
  /** X25519: each pair of hosts derives the seed of its encryption keys from it. */
  exchangeKey: z.string(),
  version: z.string(),
  /** Its protocol number and its traits: see protocol-number.ts and host-traits.ts. Absent: the host is too old to have any. */
  features: z.array(z.string()).exactOptional(),
  /** Whether it relays traffic between others. Absent: it doesn't. */
  relays: z.literal(true).exactOptional(),
  /** The version of its program caddy. Absent: it has none. */
  caddy: z.string().exactOptional(),
  /** What it tells the front doors of other hosts: see src/doors/cluster/host-reports.ts. Absent: nothing. */
  doorReport: z.string().exactOptional(),
  /** By the ids of the overlays that await their encryption: what it has found. A network is missing until the host has looked at it. */
  encryptionReports: z.record(z.string(), z.string()).exactOptional(),
  /** Set while its disk is full, read-only or failing. */
  lacksDisk: z.literal(true).exactOptional(),
  joinedAt: z.string(),
  /** Starts of daemons that ran with a copy of its state directory. */
  copies: z.array(z.string()).exactOptional(),
  /** When a clone last replaced it. Machines that were this host before then are refused. */
  replacedAt: z.string().exactOptional(),
  /** Subnets that it is attached to, apart from the cluster's networks. Absent: it hasn't reported them yet. */
  attached: z.array(z.string()).exactOptional(),
  /** The largest IP packet that its link to other hosts carries. Absent: it hasn't reported that yet. */
  mtuBytes: z.int().min(1).exactOptional(),
  /** How far the host has drained, if its availability is "drain". Absent: it isn't, or there is no report yet. */
  drain: drain.exactOptional(),
});
export const DOOR_REPORT_MAX = 65_536;
export type NodeRow = Readonly<z.infer<typeof node>>;

/** A list is null if the host has more entries than a row may hold. */
const inUse = row({
  /** `what` follows the prefix in a message. `isRoute`: a route leads there, which says nothing about smaller subnets within. */
  subnets: z
    .array(z.object({ prefix: z.string().max(50), what: z.string().max(400), isRoute: z.boolean() }))
    .max(IN_USE_MAX)
    .nullable(),
  /** `reason`: "sandbox web uses it". */
  ports: z
    .array(
      z.object({ protocol: z.enum(PROTOCOLS), hostAddress: address.nullable(), hostPort: port, count: port, reason: z.string().max(400) }),
    )
    .max(IN_USE_MAX)
    .nullable(),
  /** At which it can open ports. */
  addresses: z.array(address).max(IN_USE_MAX).nullable(),
});
export type InUse = Readonly<z.infer<typeof inUse>>;

const networkClaims = row({ node: nodeId, names: z.array(z.string()) });
export type NetworkClaimsRow = Readonly<z.infer<typeof networkClaims>>;

const gone = z.object({ revision: z.number() });
export type GoneRow = Readonly<z.infer<typeof gone>>;

const removed = z.object({ fingerprints: z.array(z.string()), at: z.string() });
export type RemovedRow = Readonly<z.infer<typeof removed>>;

/** A service's id has 64 digits, a host's 32. */
const holder = z.object({ node: nodeId.or(id) });
export type AddressRow = Readonly<z.infer<typeof holder>>;

const range = row({ node: nodeId, length: z.int().min(1).max(128) });
/** The host that has the range, and the range's prefix length. */
export type RangeRow = Readonly<z.infer<typeof range>>;

const member = row({
  service: id,
  weight: z.int().min(0).max(WEIGHT_MAX),
  state: z.enum(MEMBER_STATES),
  /** The families over which it gets connections to published ports. */
  reach: z.array(z.literal([4, 6])),
  /** Increases with each change of the state, so that hosts can tell which of two reports is newer. Absent: 0. */
  since: z.int().min(0).exactOptional(),
  /** Why its last health check failed. Absent: it didn't, or the host's daemon doesn't report it. */
  failure: z.string().exactOptional(),
  /** Absent: it isn't asleep. */
  asleepSince: z.string().exactOptional(),
  /** Who has woken it last. Absent: it is asleep, or hasn't slept since its daemon started. */
  wokenBy: z.string().exactOptional(),
  /** Why the front door gets no answer at the ports of the service's domains; null: it does. Absent: its host hasn't reported that. */
  domainPorts: z
    .array(row({ port, failure: z.string().nullable() }))
    .readonly()
    .exactOptional(),
  /** Absent: it isn't a laptop's. See records/laptops.ts. */
  laptop: row({ user: z.string(), since: z.string() }).exactOptional(),
  /** Set if it was created under 0.8.0 or later, so that its service's domains restrict the service's published ports. */
  restrictsPorts: z.literal(true).exactOptional(),
  /** Set if its label `weft.domain` can't be read, which closes those ports. */
  hasUnreadableDomain: z.literal(true).exactOptional(),
});

const endpoint = row({
  id,
  networkId: id,
  node: nodeId,
  name: z.string(),
  sandboxId: id,
  hostname: z.string(),
  aliases: z.array(z.string()),
  mac: mac.nullable(),
  ipv4: interfaceAddressOf(4).nullable(),
  ipv6: interfaceAddressOf(6).nullable(),
  linkLocal: z.array(address),
  /** Ports that the sandbox publishes or exposes, for SRV records. */
  serves: z.array(z.object({ protocol: z.enum(PROTOCOLS), first: port, last: port })),
  /** Whether the sandbox's program has ended, so that others with its name come first. Absent: it is running, or none is known. */
  hasEnded: z.literal(true).exactOptional(),
  /** Whether it is a program on an embedded host, whose connections no kernel closes. */
  isProgram: z.literal(true).exactOptional(),
  /** The sandbox's labels that the network's policies use; null: it has no such label. See `toldLabels`. */
  labels: z.record(z.string(), z.string().nullable()).exactOptional(),
  /** Labels that may come from its image, and so only close it. See `toldDoubts`. */
  doubtful: row({ labels: z.record(z.string(), z.string()), names: z.array(z.string()).readonly() }).exactOptional(),
  /** See `composeNamesOf`. Absent: it has none, or its host's daemon doesn't report them. */
  project: z.string().exactOptional(),
  composeName: z.string().exactOptional(),
  /** The service that it is a member of. Absent: none. */
  member: member.exactOptional(),
  /** The fields above that don't count, because its host may not deploy. Only managers write it: see manager/deploy-rule.ts. */
  withheld: row({
    member: member.exactOptional(),
    project: z.string().exactOptional(),
    composeName: z.string().exactOptional(),
  }).exactOptional(),
});
export type EndpointRow = Readonly<z.infer<typeof endpoint>>;

/** Distinguishes the sandbox from all others of the cluster. Its id isn't enough: two machines made from one template may have the same. */
export const sandboxOf = ({ node, sandboxId }: Pick<EndpointRow, "node" | "sandboxId">): string => `${node} ${sandboxId}`;

/** The sandbox ID of a host's own endpoints, which no sandbox has. */
export const hostSandboxId = (node: NodeId): Id => node.repeat(2);

/** Reports whether the endpoint belongs to a host itself. */
export const isOfHost = ({ node, sandboxId }: Pick<EndpointRow, "node" | "sandboxId">): boolean =>
  sandboxId.startsWith(node) && sandboxId === hostSandboxId(node);

/** The names that the endpoint gives to its sandbox. A host's own endpoint has none. */
export function holderOf(row: EndpointRow): NameHolder {
  const { networkId, project, name, aliases, hostname } = row;
  return { networkId, project, names: isOfHost(row) ? [] : [name, ...aliases, hostname] };
}

export interface ServiceRow {
  readonly service: ServiceRecord;
  /** Sorted by id, so equal rows are equal texts. */
  readonly vips: readonly EndpointRecord[];
}
const service = z.object({ service: z.unknown(), vips: z.array(z.unknown()) });

const token = z.object({
  id: z.string(),
  role: z.enum(["manager", "worker"]),
  /** Of the secret, which isn't stored. */
  hash: z.string(),
  createdAt: z.string(),
  /** Null: never. */
  expiresAt: z.string().nullable(),
  /** Null: any number. */
  usesLeft: z.int().min(0).nullable(),
  /** Whether hosts that join with it may deploy: see deploy.ts. */
  deploy: z.literal(true).exactOptional(),
});
export type TokenRow = Readonly<z.infer<typeof token>>;

/** Of a host that is joining. */
export interface JoiningRow {
  /** The id of the token. */
  readonly token: string;
}

export const GOSSIP_KEYS = 3;
const ring = z.object({
  position: z.int().min(0),
  turnedAt: z.string(),
  /** Base64, 32 bytes each. */
  keys: z.array(z.string()).length(GOSSIP_KEYS),
});
export type RingRow = Readonly<z.infer<typeof ring>>;

export const STORE_KEY = "meta/store";
/** When managers started serving the store: see manager/store-openings.ts. */
export const OPENINGS_KEY = "meta/openings";
export const CLUSTER_KEY = "meta/cluster";
export const RING_KEY = "ring/gossip";
export const NEEDS_KEY = "meta/needs";
export const FORMAT_KEY = "meta/format";
/** Written again with each change of which hosts may be members of which services. */
export const DEPLOY_KEY = "meta/deploy";
export const NODE_PREFIX = "node/";
export const NETWORK_PREFIX = "network/";
export const ADDRESS_PREFIX = "address/";
export const ENDPOINT_PREFIX = "endpoint/";
export const RANGE_PREFIX = "range/";
export const SERVICE_PREFIX = "service/";
export const IN_USE_PREFIX = "in-use/";
export const NETWORK_CLAIM_PREFIX = "network-claim/";
export const TOKEN_PREFIX = "token/";
export const CERTIFICATE_PREFIX = "certificate/";
export const SECRET_PREFIX = "secret/";
/** The secrets that doors need. Workers that run one get them from a manager. */
export const DOOR_KEY_PREFIX = `${SECRET_PREFIX}certificate/`;
const GUARD_PREFIX = "guard/";
/** Written with each new network: proves that the names, VNIs and subnets of all networks were compared. */
export const NETWORKS_GUARD = `${GUARD_PREFIX}networks`;
/** Written with each claim on a network, so that the network can't be removed at the same time. */
export const NETWORK_CLAIMS_GUARD = `${GUARD_PREFIX}network-claims`;
/** Written with each new or changed service: proves that the names and ports of all services were compared. */
export const SERVICES_GUARD = `${GUARD_PREFIX}services`;
/** Written with each endpoint of a service or a project: proves that the permissions of all their hosts were checked. */
export const MEMBERS_GUARD = `${GUARD_PREFIX}members`;

export const nodeKey = (node: NodeId): string => `${NODE_PREFIX}${node}`;
export const networkKey = (network: Id): string => `${NETWORK_PREFIX}${network}`;
/** `address` without prefix length, in canonical form. */
export const addressKey = (network: Id, address: string): string => `${ADDRESS_PREFIX}${network}/${address}`;
export const endpointKey = (network: Id, endpoint: Id): string => `${ENDPOINT_PREFIX}${network}/${endpoint}`;
/** The network in the key of an address, endpoint or range. */
export const networkIn = (key: string): Id => key.slice(key.indexOf("/") + 1, key.lastIndexOf("/"));
export const rangeKey = (network: Id, first: string): string => `${RANGE_PREFIX}${network}/${first}`;
export const serviceKey = (service: Id): string => `${SERVICE_PREFIX}${service}`;
export const inUseKey = (node: NodeId): string => `${IN_USE_PREFIX}${node}`;
export const networkClaimsKey = (node: NodeId): string => `${NETWORK_CLAIM_PREFIX}${node}`;
export const tokenKey = (token: string): string => `${TOKEN_PREFIX}${token}`;
export const JOINING_PREFIX = `${GUARD_PREFIX}joining/`;
/**
 * Exists until the host first follows a manager, and names the token that it joined with. If its attempt to join failed, the next attempt
 * replaces it.
 */
export const joiningGuard = (node: NodeId): string => `${JOINING_PREFIX}${node}`;
export const ABSENT_PREFIX = `${GUARD_PREFIX}absent/`;
/** Exists while a manager is about to remove the short-lived host: see manager/expiry.ts. */
export const absentGuard = (node: NodeId): string => `${ABSENT_PREFIX}${node}`;
/** The position of the ring when a short-lived host last left with its keys: see manager/ring.ts. */
export const EXPOSED_RING_GUARD = `${GUARD_PREFIX}exposed-ring`;
/** Written with each deletion. So the newest revision of any row is that of the last change, and copies with a newer revision miss none. */
export const DELETIONS_GUARD = `${GUARD_PREFIX}deletions`;
/** Written with each address and endpoint on the network, so the network can't be removed at the same time. */
export const networkGuard = (network: Id): string => `${GUARD_PREFIX}network/${network}`;

export const GONE_PREFIX = "gone/";
/** Removed hosts, so that managers can distinguish them from hosts that joined after the backup from which a store was restored. */
export const REMOVED_PREFIX = "removed/";
const OF_MANAGERS = [
  ADDRESS_PREFIX,
  IN_USE_PREFIX,
  REMOVED_PREFIX,
  SECRET_PREFIX,
  TOKEN_PREFIX,
  GUARD_PREFIX,
  RING_KEY,
  STORE_KEY,
  OPENINGS_KEY,
  DEPLOY_KEY,
];
/** Reports whether hosts that aren't managers get the row too. They get the ring separately. */
export const isForAll = (key: string): boolean => !OF_MANAGERS.some((prefix) => key.startsWith(prefix));

/** Each function throws an error that names the invalid field. */
export const readStoreMark = (value: Json): StoreMark => readBy(storeMark, value);
export const readStoreId = (value: Json): string => readStoreMark(value).id;
export const readCluster = (value: Json): ClusterRow => readBy(cluster, value);
export const readNeeds = (value: Json): Needs => readBy(needs, value);
export const readFormat = (value: Json): number => readBy(z.int().min(1), value);
export const readNode = (value: Json): NodeRow => readBy(node, value);
export const readLocation = (value: Json): HostLocation => readBy(hostLocation, value);
export const readInUse = (value: Json): InUse => readBy(inUse, value);
export const readNetworkClaims = (value: Json): NetworkClaimsRow => readBy(networkClaims, value);
export const readDrain = (value: Json): NodeDrain => readBy(drain, value);
export const readRemoved = (value: Json): RemovedRow => readBy(removed, value);
export const readGone = (value: Json): GoneRow => readBy(gone, value);
export const readNetwork = (value: Json): NetworkRecord => readRecord("network", value);
/** Reports whether an address's row is marked as kept. A container that runs with it also has an endpoint's row. */
export const isKeptRow = (value: Json): boolean => (value as { readonly isKept?: unknown } | null)?.isKept === true;

export const readAddress = (value: Json): AddressRow => readBy(holder, value);
export const readRange = (value: Json): RangeRow => readBy(range, value);
export const readEndpoint = (value: Json): EndpointRow => readBy(endpoint, value);
export function readService(value: Json): ServiceRow {
  const { service: record, vips } = readBy(service, value);
  return { service: readRecord("service", record), vips: vips.map((vip) => readRecord("endpoint", vip)) };
}
export const readToken = (value: Json): TokenRow => readBy(token, value);
export const readRing = (value: Json): RingRow => readBy(ring, value);
