// The objects of the container network model as they are stored. These records survive a restart, and every forwarding table, rule and DNS
// answer is computed from them. They are plain data and depend on no other part of the daemon.

import type { Domain } from "../net/domain.ts";
import type { Exposed, Protocol } from "../net/port-spec.ts";
import type { ComposeOutline, FormerService } from "./compose-outline.ts";
import type { Doubtful } from "./doubtful.ts";
import type { PolicyRecord } from "./policies.ts";

/** 64 hexadecimal digits. */
export type Id = string;

export interface IpamConfig {
  readonly subnet: string; // "10.0.0.0/24"
  readonly ipRange: string | null;
  readonly gateway: string | null; // "10.0.0.1"
  readonly auxAddresses: Readonly<Record<string, string>>;
  /** The id that an IPAM plugin gave the subnet. Absent: the subnet doesn't come from a plugin. */
  readonly poolId?: string | undefined;
}

/** What a network is for. roles.ts has the policy of each role. */
export type NetworkRole = "user" | "default" | "builtin" | "egress" | "ingress";

export interface NetworkRecord {
  readonly id: Id;
  readonly name: string;
  readonly createdAt: string; // ISO 8601
  readonly role: NetworkRole;
  readonly driver: string;
  readonly scope: "local" | "global";
  /** Whether it belongs to the cluster, and so exists on all its hosts. */
  readonly cluster: boolean;
  readonly enableIpv4: boolean;
  readonly enableIpv6: boolean;
  readonly internal: boolean;
  readonly attachable: boolean;
  /** Whether it is the ingress network. */
  readonly ingress: boolean;
  /** Only a cluster's ingress network has this: whether Weft has created it, and not a user. */
  readonly isAutomatic?: boolean;
  /** Set on the predefined `bridge` while nothing uses it. The host then has no interface on it. */
  readonly isIdle?: true;
  /** Whether it only holds settings for other networks. If so, it has no pools and no endpoints. */
  readonly configOnly: boolean;
  /** The name of the configuration-only network that its settings came from. */
  readonly configFrom: string | null;
  readonly ipamDriver: string;
  readonly ipamOptions: Readonly<Record<string, string>>;
  readonly ipam: readonly IpamConfig[];
  /** As the user set them (`-o`). */
  readonly options: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
  /** What the driver decided on creation and needs again, such as VNIs. Only the driver reads it. */
  readonly driverState: Readonly<Record<string, unknown>>;
  /** Which traffic is allowed on it. Absent: all. */
  readonly policies?: readonly PolicyRecord[];
  /**
   * This host's own endpoint on an overlay. The cluster's other hosts have their own. Absent: this host's programs can't reach sandboxes
   * there.
   */
  readonly host?: HostEndpoint;
  /** The prefixes from which clients can reach all ports of its sandboxes through this host. Absent: none. */
  readonly exposed?: readonly string[];
  /** Docker's name for the network that it was created for: "shop_default". Absent: a user has created it, or Docker hasn't said yet. */
  readonly composeName?: string;
  /** Set with `composeName`. A network without Compose's labels is a project of its own name. */
  readonly project?: string;
  /** The client's lease with which it ends. Only the host that created the network knows that lease. Absent: it has none. */
  readonly lease?: Id;
}

/** The part of a network that all hosts of a cluster share. */
export const sharedPart = ({ host, exposed, ...shared }: NetworkRecord): NetworkRecord => shared;

export interface HostEndpoint {
  readonly id: Id;
  readonly mac: string;
  /** With prefix length. */
  readonly ipv4: string | null;
  readonly ipv6: string | null;
  /** Whether this host's sandboxes use it as their gateway. */
  readonly isGateway: boolean;
}

/** A name for another sandbox that only this endpoint's sandbox uses. */
export interface EndpointLink {
  /** On the predefined network `bridge`, the id of the other sandbox; on other networks, its name. */
  readonly target: string;
  readonly alias: string;
}

/** The addresses that the user chose. */
export interface RequestedAddresses {
  readonly ipv4: string | null; // "10.0.0.2"
  readonly ipv6: string | null;
  /** Additional addresses (`--link-local-ip`), which don't come from a pool. */
  readonly linkLocal: readonly string[];
}

export interface EndpointRecord {
  readonly id: Id;
  readonly networkId: Id;
  readonly sandboxId: Id | null;
  readonly name: string;
  /** Null: the endpoint has no interface of its own (drivers host and null). */
  readonly mac: string | null;
  /** With prefix length: "10.0.0.2/24". Null: the network doesn't have this family. */
  readonly ipv4: string | null;
  readonly ipv6: string | null;
  readonly requested: RequestedAddresses;
  readonly aliases: readonly string[];
  /** The alias that Weft has taken from Compose's labels, because the container's engine doesn't know it. */
  readonly addedAlias?: string;
  readonly links: readonly EndpointLink[];
  /** The name of the interface in the sandbox: "eth0". */
  readonly interfaceName: string | null;
  /** Among the endpoints whose network has a gateway, the one with the highest priority provides the default route. */
  readonly gwPriority: number;
  /** As the user set them (`--driver-opt`). */
  readonly driverOptions: Readonly<Record<string, string>>;
  readonly driverState: Readonly<Record<string, unknown>>;
  /** The service whose VIP this is. Null: the endpoint is a sandbox's. */
  readonly service: ServiceEndpoint | null;
  /** Set if a container engine moves the interface from the host into its container. */
  readonly guest?: MovedInterface;
  /** The container engine's name for the network, if the engine requested the endpoint through CNI. */
  readonly cniNetwork?: string;
  /** Set if it is a NIC of a virtual machine. The interface in the namespace is then the machine's service interface. */
  readonly card?: MachineCard;
  /** Set if a DHCP server has assigned `ipv4`. */
  readonly dhcp?: DhcpLease;
}

export interface DhcpLease {
  /** The server's identifier, which is an address. */
  readonly server: string;
  /** Where frames for it go: the server's MAC, or a relay's. */
  readonly serverMac: string;
  /** Null: the server has named none. */
  readonly router: string | null;
  /** Each is absent if the server has named none. */
  readonly dnsServers?: readonly string[];
  readonly search?: readonly string[];
  readonly mtuBytes?: number;
  /** When the lease has to be renewed, when other servers are asked too, and when it ends: milliseconds since 1970. */
  readonly renewMs: number;
  readonly rebindMs: number;
  readonly endMs: number;
}

export interface MachineCard {
  /** Path of the socket for datagrams: "/run/weft/vm/db/eth0.datagram". */
  readonly path: string;
  /** The host's TAP that the machine uses instead of the sockets. */
  readonly tap?: string;
  /** It is that of a program on a portable host, whose frames have virtio-net headers. */
  readonly hasOffloads?: true;
  readonly ownerUid: number;
  readonly mtuBytes: number;
}

export interface MovedInterface {
  readonly hostName: string;
  /** Whether it is already in the container. */
  readonly isMoved: boolean;
  /** Of the container's interfaces, the lowest one with a gateway has the default route. Absent: their priorities decide. */
  readonly rank?: number;
}

export interface ServiceEndpoint {
  readonly id: Id;
  /** Whether the VIP is only for clients of published ports, and isn't in DNS. */
  readonly entrance: boolean;
}

/** The network stack that a sandbox uses. The namespace's path is a field of the record, because every kind has one. */
export type Stack =
  /** Its own, in a namespace that the daemon creates and deletes. */
  | { readonly kind: "own" }
  /** A namespace that the user created and named by its path. */
  | { readonly kind: "given" }
  /** The host's: the namespace that the daemon runs in. */
  | { readonly kind: "host" }
  /** The stack of another sandbox, which may have been removed since. */
  | { readonly kind: "shared"; readonly with: Id };

export interface SandboxRecord {
  readonly id: Id;
  readonly name: string;
  readonly createdAt: string;
  readonly hostname: string;
  /** The path of the network namespace. */
  readonly namespacePath: string;
  readonly stack: Stack;
  readonly labels: Readonly<Record<string, string>>;
  /** Further labels of a container, which may come from its image. */
  readonly doubtful?: Doubtful;
  /** When its engine created the container, which gets a new sandbox at each start. */
  readonly containerCreatedAt?: string;
  /** What its project's Compose files said when it started. Absent: they couldn't be read. */
  readonly composeOutline?: ComposeOutline;
  /** The services of its project that it replaces, whose policies apply to it. */
  readonly formerServices?: readonly FormerService[];
  /** Whether it is removed when its program ends or the daemon stops (`run --rm`). */
  readonly removeOnExit: boolean;
  /** The client's lease with which it ends. Absent: it has none. */
  readonly lease?: Id;
  readonly dns: DnsSettings;
  readonly ports: readonly PublishedPort[];
  /** Ports that it exposes. Only `-P` publishes them. */
  readonly exposed: readonly Exposed[];
  /** The last program that `weft run` started in it. Null: it was created without a program. */
  readonly program: ProgramRecord | null;
  readonly extraHosts: readonly ExtraHost[];
  /** Kernel settings of its network namespace. */
  readonly sysctls: Readonly<Record<string, string>>;
  /** Empty: none. */
  readonly domainname: string;
  /** Variables of its programs in the original order: "NAME=value", or just a name, which removes the variable. */
  readonly environment: readonly string[];
  /** Null: it isn't a member of a service. */
  readonly service: Membership | null;
  /** The container engine that the container belongs to and that ends it. Absent: it is Weft's own sandbox. */
  readonly engine?: Engine;
  /** Set until the engine has reported its labels. Until then, Docker's containers have a temporary name. */
  readonly isUnnamed?: true;
  /** Set while podman's API is asked for its labels. Until then, new clients of its published ports wait. */
  readonly awaitsLabels?: true;
  /** Set while its service, or some of its labels or aliases, are still to follow. What policies refuse until then is dropped silently. */
  readonly isProvisional?: true;
  /** Set if the engine creates the namespace before it asks for interfaces, as CNI and podman do. */
  readonly container?: Container;
  /** What it can connect to, in the words of `--egress`. Absent: everything. */
  readonly egress?: readonly string[];
  /** Who can connect to it, in the words of `--ingress`. Absent: everyone. */
  readonly ingress?: readonly string[];
  /** With `weft.audit`, a container's lists are here instead. They refuse nothing, and Weft records what they would refuse. */
  readonly audit?: Pick<SandboxRecord, "egress" | "ingress">;
  /** Set for a virtual machine. Its namespace contains its service interfaces, and no programs. */
  readonly machine?: Machine;
  /** Set from the moment at which Weft decides to put it to sleep until it is awake again. */
  readonly asleep?: Asleep;
  /** A Docker container's networks that have other drivers. Absent: it has none. */
  readonly foreign?: readonly ForeignNetwork[];
  /** The ports that Docker publishes on one of those. Absent: there are none. */
  readonly foreignPorts?: readonly PublishedPort[];
  /** The address of a Docker container's disconnected interface on docker_gwbridge, to which docker-proxy relays clients. */
  readonly stubAddress?: string;
  /** Set if its outbound traffic passes the host's firewall as on Docker's bridge. Not on networks with `weft.gateway` or an allowlist. */
  readonly leavesLikeDocker?: true;
}

/** Weft neither carries nor sees the traffic there. */
export interface ForeignNetwork {
  /** Docker's names: "proxy", "bridge". */
  readonly name: string;
  readonly driver: string;
  readonly isInternal: boolean;
  /** Of the container's interface. The addresses have prefix lengths. */
  readonly mac: string;
  readonly addresses: readonly string[];
  /** The families whose default route is there. */
  readonly defaultRoutes: readonly (4 | 6)[];
  /** On a bridge: the name of the host's end of the container's veth. Absent: it wasn't found. */
  readonly hostEnd?: string;
  /** Its name in the container. Absent: it begins with "eth", or isn't known yet. */
  readonly interfaceName?: string;
}

export const SLEEP_MODES = ["stop", "pause"] as const;
export type SleepMode = (typeof SLEEP_MODES)[number];

/** How many of a sleeping member's ports are stored. */
export const ASLEEP_PORTS_MAX = 256;

export interface Asleep {
  readonly way: SleepMode;
  readonly since: string;
  /** Where it listened: "80/tcp". Clients of these ports wait until it listens there again. */
  readonly ports: readonly string[];
  /** Who has called it. Absent: nobody yet. */
  readonly wokenBy?: string;
  /** Set if the sandbox stands in for a container that is stopped. */
  readonly container?: { readonly engine: Engine; readonly id: string; readonly name: string };
  /** That container's published ports. `isTaken`: another program has bound it since. `isOfWeft`: it wasn't `isOfDocker`. */
  readonly lent?: readonly (PublishedPort & { readonly isTaken?: true; readonly isOfWeft?: true })[];
  /** Whether that container had inbound rules. Absent: it has lent no ports, its list was only audited, or that isn't known. */
  readonly isGuarded?: boolean;
}

export interface Machine {
  /** Where the sockets of its NICs are. */
  readonly folder: string;
  /** The user whose programs can use them. */
  readonly ownerUid: number;
  /** The largest packet that its NICs support. */
  readonly mtuBytes: number;
  /** Whether its NICs are TAPs on the host instead of sockets. */
  readonly hasTaps?: true;
}

/** "cni": any runtime that uses CNI, such as containerd and CRI-O. */
export const ENGINES = ["docker", "cni", "podman"] as const;
export type Engine = (typeof ENGINES)[number];

export interface Container {
  /** The engine's id. */
  readonly id: string;
  /** The inode of its namespace, and the kernel's boot id. A different namespace at the same path belongs to another container. */
  readonly inode: number;
  readonly boot: string;
}

/** Reports whether the container's engine configures its interfaces and provides its resolver, as Docker does. */
export const isServedByEngine = ({ engine }: Pick<SandboxRecord, "engine">): boolean => engine === "docker";

/** What makes a sandbox a member of a service. The service may have been removed since. */
export interface Membership {
  readonly id: Id;
  /** Its share of new connections, relative to other members. */
  readonly weight: number;
  /** Whether it gets no new connections, because the user wants to stop it. */
  readonly draining: boolean;
}

/** Whether a member serves; controller/state/members.ts decides that. */
export const MEMBER_STATES = ["starting", "serving", "unhealthy", "draining", "ended", "asleep"] as const;
export type MemberState = (typeof MEMBER_STATES)[number];

/** A name for several sandboxes that provide the same service. Its networks are those of its endpoints. */
export interface ServiceRecord {
  readonly id: Id;
  readonly name: string;
  readonly createdAt: string;
  /** Whether it belongs to the cluster, and so can have members on all hosts. */
  readonly cluster: boolean;
  readonly labels: Readonly<Record<string, string>>;
  /** Whether the name resolves to one address, whose connections the engine balances, or to the addresses of all members. */
  readonly mode: ServiceMode;
  /** Whether all connections of a client go to one member. */
  readonly affinity: boolean;
  /** Whether clients use members on their own host as long as there are any. */
  readonly prefersNear: boolean;
  readonly aliases: readonly string[];
  /** Null: a member serves as long as its program is running. */
  readonly health: HealthCheck | null;
  /** How long a member that is being stopped can finish its connections. */
  readonly drainMs: number;
  readonly ports: readonly PublishedPort[];
  /** The names that lead to it through the front door. Absent: none. */
  readonly domains?: readonly ServiceDomain[];
  /** Visitors of its domains need one of these passwords: bcrypt hashes, by user. */
  readonly passwords?: Readonly<Record<string, string>>;
  readonly auth?: ForwardAuth;
  /** Set if a command gave it its first domain under 0.8.0 or later. For services of labels, the claims have this field. */
  readonly inheritsAccess?: true;
  /** Absent: its members never sleep. */
  readonly sleep?: SleepSettings;
  /** Set if labels have made it. A container without Compose's labels is a project of its own name. */
  readonly project?: string;
  /** Its name in the Compose file: "web". Absent: it has none, or the label `weft.service` has named it. */
  readonly composeName?: string;
  /** The domains that each service of a Compose file last gave it, with their options, by "shop/web". */
  readonly givenDomains?: Readonly<Record<string, readonly string[]>>;
  /** Domains that labels have taken away while it had a password or a login. No other service gets them from labels. */
  readonly formerDomains?: readonly string[];
  /** The services of other projects that have asked for one of its domains while it had them: "copy/web". See src/projects/rivals.ts. */
  readonly rivals?: readonly string[];
  /** Of a user's service: the networks of projects that are down, to which it returns. */
  readonly awaitedNetworks?: readonly AwaitedNetwork[];
}

export interface ServiceDomain extends Domain {
  /** What its `auth` meant when it was added. */
  readonly login?: ForwardAuth;
}

export interface AwaitedNetwork {
  /** Docker's name. */
  readonly name: string;
  /** The VIPs that the user chose there. */
  readonly ipv4: string | null;
  readonly ipv6: string | null;
}

export interface SleepSettings {
  /** A member sleeps when its clients have exchanged no data with it for this long. */
  readonly afterMs: number;
  readonly way: SleepMode;
  /** How long clients wait for a member. */
  readonly wakeTimeoutMs: number;
  /** The subnets outside Weft's networks whose clients may wake it. */
  readonly wakeBy: readonly string[];
}

/** A service that the front door asks whether a request may pass. */
export interface ForwardAuth {
  /** Its name. */
  readonly service: string;
  /** Null: the port to which its own domains would lead. */
  readonly port: number | null;
  readonly path: string;
}

export type ServiceMode = "vip" | "dnsrr";

export interface HealthCheck {
  readonly protocol: "tcp" | "http";
  readonly port: number;
  /** The URL's path, for http. */
  readonly path: string;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** After this many failures in a row, a member counts as unhealthy, and after this many successes as healthy again. */
  readonly failures: number;
  readonly successes: number;
}

/** A line of /etc/hosts. */
export interface ExtraHost {
  readonly name: string;
  /** An address, or "host-gateway". */
  readonly address: string;
}

/** Identifies a process. The pid isn't enough, because the kernel reuses it. */
export interface ProcessId {
  readonly pid: number;
  /** When the process started, in clock ticks since boot. */
  readonly start: number;
}

export interface ProgramRecord {
  readonly argv: readonly string[];
  readonly startedAt: string;
  /** Null: not reported yet. */
  readonly process: ProcessId | null;
  /** The process that started the program and waits for it to end. */
  readonly supervisor: ProcessId | null;
}

/** `count` ports of the sandbox starting at `port`. Clients reach them at as many host ports starting at `hostPort`. */
export interface PublishedPort {
  readonly protocol: Protocol;
  /** Null: any host address, in both families. */
  readonly hostAddress: string | null;
  /** 0: no host port, because the network is routed. */
  readonly hostPort: number;
  readonly port: number;
  readonly count: number;
  /** Whether a cluster service only opens it on hosts where a member runs. */
  readonly hostMode?: true;
  /** Whether the container's engine binds the host ports too, so Weft can't hold them. */
  readonly isShared?: true;
  /** Set for Compose's `ports:`, which Docker's bridge would open past the host's firewall. Not on networks with `weft.gateway`. */
  readonly isOfDocker?: true;
  /** Set if its user has named no address, so `hostAddress` is the default of its network or engine. */
  readonly isDefaultAddress?: true;
  /** Set if Docker leads the clients to the container, so Weft can't tell them apart. */
  readonly isProxied?: true;
}

/** Overrides of the host's resolver settings. Empty fields inherit the host's. */
export interface DnsSettings {
  /** Addresses of DNS servers that are asked from inside the sandbox. */
  readonly servers: readonly string[];
  /** The search list. Just ".": none. */
  readonly search: readonly string[];
  /** Options of resolv.conf(5): "ndots:2". */
  readonly options: readonly string[];
}

/** A static VTEP on another host. */
export interface PeerRecord {
  readonly address: string;
  readonly port: number;
  /** Null: the peer belongs to all overlay networks. */
  readonly networkId: Id | null;
  readonly createdAt: string;
}

/** Reports whether the two states of a network differ in their policies, and in nothing else. It compares the stored forms. */
export const differOnlyInPolicies = (one: NetworkRecord, other: NetworkRecord): boolean =>
  JSON.stringify(one.policies) !== JSON.stringify(other.policies) &&
  JSON.stringify({ ...one, policies: undefined }) === JSON.stringify({ ...other, policies: undefined });
