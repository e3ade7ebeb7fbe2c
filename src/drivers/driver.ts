// The interface of network drivers. A driver defines one kind of network as functions of stored objects: it checks the user's request,
// chooses what has to be remembered (`driverState`), and declares what the data path and the host need.
//
//   create a network      createNetwork returns driverState. After it is stored: declareNetwork, hostInterfaces
//   create an endpoint    createEndpoint returns a MAC address and driverState
//   join a sandbox        join describes the interface. After it is stored: declareEndpoint
//   leave, remove         what is no longer declared is removed
//
// A driver keeps no state and changes neither the engine nor an interface. The same records always produce the same declarations, so a
// restart, a repair and an undo all just declare again, and no functions are needed to remove anything.
import type { z } from "zod";
import type { AddressText, Declaration } from "../datapath/declarations.ts";
import type { CipherInfo } from "../datapath/messages.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { AddressSpace } from "../ipam/default-pools.ts";
import type { GatewaySkips } from "../ipam/ipam.ts";
import type { NatNetwork } from "../nat/types.ts";
import type { Exposed } from "../net/port-spec.ts";
import type { InterfaceConfig, LinkInfo } from "../ports/native.ts";
import type { EndpointRecord, Id, NetworkRecord, PeerRecord } from "../records/records.ts";
import type { Encapsulation } from "../routes/types.ts";

export type DriverState = Readonly<Record<string, unknown>>;

/** The underlay that overlay networks use. */
export interface Underlay {
  /** Whether the addresses were chosen for a cluster, and don't come from the settings. */
  readonly isAutomatic?: boolean;
  /** The addresses of this host that VXLAN uses. Empty: the host can't have overlays. */
  readonly addresses: readonly AddressText[];
  readonly mtuBytes: number;
  /** The UDP port of peers that don't specify one. */
  readonly vxlanPort: number;
}

/** An interface of the host, or a VLAN on it. */
export interface Parent {
  readonly interfaceName: string;
  /** The VLAN; 0: untagged frames. */
  readonly vid: number;
}

/** An interface in the daemon's own namespace. */
export type HostLink = Pick<LinkInfo, "name" | "mac" | "mtuBytes">;

/** What a driver can find out about the host when it creates a network or an endpoint. */
export interface DriverHost {
  /** All networks, of every driver. */
  readonly networks: readonly NetworkRecord[];
  readonly underlay: Underlay;
  /** The smallest MTU of the links that connect the cluster's other hosts; infinite: unknown. Absent: there are none. */
  readonly mtuElsewhere?: number;
  /** Whether another host of the cluster has only IPv6. Packets from IPv4-only hosts get longer headers on their path to it. */
  readonly hasIpv6Alone?: boolean;
  /** VNIs of networks whose records can't be read. */
  readonly keptVnis?: readonly { readonly name: string; readonly vni: number }[];
  /** Reports whether the daemon's own namespace has an interface with that name. */
  hasLink(name: string): boolean;
  /** Returns the interfaces in the daemon's own namespace. */
  links(): Promise<readonly HostLink[]>;
  /** Returns the cipher that encrypted networks would use. */
  cipher(): CipherInfo;
  randomBytes(count: number): Uint8Array;
}

/** What decides how long the headers of a tunnel are. */
export type TunnelHost = Pick<DriverHost, "underlay" | "hasIpv6Alone">;

export type NetworkDraft = Omit<NetworkRecord, "driverState">;

export interface EndpointDraft {
  readonly id: Id;
  readonly ipv4: string | null;
  readonly ipv6: string | null;
  /** The MAC address that the user requested, in canonical form; null: none. */
  readonly mac: string | null;
  /** False if `mac` is only there because an IPAM plugin had to know it. */
  readonly isMacChosen?: boolean;
  /** MAC addresses on the network, and on other networks that share its link. */
  readonly takenMacs: ReadonlySet<string>;
  /** MAC addresses of the host's interfaces. Only set if the user requested a MAC address and the network uses such an interface. */
  readonly hostMacs: ReadonlySet<string>;
}

/** How an interface announces its addresses to its neighbours when it comes up. */
export interface Announcing {
  /** 0: not at all. */
  readonly times: number;
  readonly intervalMs: number;
}

export type JoiningEndpoint = Pick<EndpointRecord, "ipv4" | "ipv6" | "dhcp"> & Partial<Pick<EndpointRecord, "driverState">>;

/** The interface that a sandbox gets on a network. */
export interface Join {
  /** The interface's name without its number; null: the sandbox gets no interface. */
  readonly interfacePrefix: string | null;
  /** The interface's MTU; 0 without an interface. */
  readonly mtuBytes: number;
  readonly announcing: Announcing;
  /** The next hop of the default route, if the sandbox has its default route on this network. */
  readonly gatewayIpv4: AddressText | null;
  readonly gatewayIpv6: AddressText | null;
  /**
   * What the sandbox reaches through this network wherever its default routes lead; without `gateway`, on its link. Absent: its subnets.
   */
  readonly routes?: readonly { readonly destination: string; readonly gateway?: AddressText }[];
}

/** An endpoint that another host of the cluster has on the network. */
export interface RemoteEndpoint extends Pick<EndpointRecord, "ipv4" | "ipv6"> {
  readonly mac: string;
  readonly linkLocal: readonly string[];
  /** The other host's VTEP. */
  readonly vtep: { readonly address: AddressText; readonly port: number };
}

/** Another host of the cluster, on a network that spans hosts. */
export interface RemoteHost {
  /** The cluster gives each host its own number. */
  readonly number: number;
  readonly vtep: { readonly address: AddressText; readonly port: number };
  /** The ranges of the network that it has: "10.244.1.0/24". Absent: none. */
  readonly ranges?: readonly string[];
}

/** An endpoint that was linked to another endpoint on its network, and the ports that the other one serves. */
export interface LinkPair {
  readonly client: EndpointRecord;
  readonly server: EndpointRecord;
  readonly ports: readonly Exposed[];
}

/** How the host routes a network and translates its addresses. */
export interface Translation extends NatNetwork {
  /** The host address for published ports that specify none; null: all addresses. */
  readonly hostBindingIpv4: AddressText | null;
  /** Whether the network has the option `weft.ports.masquerade`. */
  readonly masqueradesClients?: boolean;
}

/** An interface in the daemon's own namespace. */
export interface HostInterface extends InterfaceConfig {
  /** Whether the kernel must not give it a link-local IPv6 address, which sandboxes could use to reach the host. */
  readonly withoutIpv6?: boolean;
}

export interface Driver {
  readonly name: string;
  /** The schema of its networks' `driverState`, which checks the stored networks when the daemon starts. */
  readonly stateSchema: z.ZodType;
  readonly scope: "local" | "global";
  /**
   * The kind of network stack that a sandbox has with this driver: one with an interface for each network, one with only a loopback
   * interface, or the host's. The latter two exclude any other network.
   */
  readonly stack: "interfaces" | "loopback" | "host";
  /** The default pools that subnets come from; null: its networks have no subnets. */
  readonly addressSpace: AddressSpace | null;
  /** The prefix length of its default IPv4 subnets. Absent: that of the pools. */
  readonly ipv4Length?: number;
  /** Whether its networks work without addresses (`--ipam-driver null`). */
  readonly withoutAddresses?: boolean;
  /** Reports whether the host gets an address in the network's subnets. If so, they must not overlap the host's own. */
  joinsHost(draft: Pick<NetworkRecord, "options">): boolean;
  /** Returns the families in which no gateway address is reserved unless the user sets one. Absent: none. */
  skipsGateway?(draft: Pick<NetworkRecord, "options" | "internal">): GatewaySkips;
  /** Whether its networks can have no gateway. Sandboxes that are only on such networks then need another network for egress. */
  readonly needsEgress?: boolean;
  /** Reports whether this host can have an endpoint on the network, like its sandboxes. Absent: never. */
  admitsHosts?(network: NetworkRecord): boolean;
  /** Whether static peers belong to its networks. */
  readonly hasPeers: boolean;
  /** Returns the same network with encryption, and with an MTU that leaves room for it. Absent: its networks can't change that way. */
  encrypted?(network: NetworkRecord, host: DriverHost): NetworkRecord;
  /** Reports whether encryption would leave a link with this MTU less room than the network's option or IPv6 needs. */
  lacksRoomToEncrypt?(network: NetworkRecord, host: TunnelHost, linkMtuBytes: number): boolean;
  /** Returns the same network with VNIs that are free on this host. Absent: its networks have none. */
  renumbered?(network: NetworkRecord, host: DriverHost): NetworkRecord;
  /** Reports whether the driver has chosen the network's VNIs, and not the user. */
  mayRenumber?(network: NetworkRecord): boolean;
  /** Returns options that the driver has chosen. Users see them next to those that they set. */
  chosenOptions?(network: NetworkRecord): Readonly<Record<string, string>>;
  /** Returns warnings for the network's user. */
  warnings?(network: NetworkRecord): readonly Diagnostic[];

  /**
   * Reads a network's options, and adds the defaults of those that aren't set. Throws INVALID_ARGUMENT for an option that the driver
   * doesn't have.
   */
  readOptions(given: Readonly<Record<string, string>>): object;
  /** Throws a WeftError if the network can't be created. */
  createNetwork(draft: NetworkDraft, host: DriverHost): Promise<DriverState>;
  declareNetwork(network: NetworkRecord, peers: readonly PeerRecord[]): Declaration;
  /** Names the host's interface that the network's sandboxes are stations behind, and whether they use its MAC. Null: there is none. */
  parentOf?(network: NetworkRecord): (Parent & { readonly sharesMac: boolean }) | null;
  /** Reports whether sandboxes get their addresses from the parent's DHCP server unless they ask for others. */
  usesDhcp?(network: Pick<NetworkRecord, "options">): boolean;
  /** The MAC that the network's sandbox must have. Null: any will do. */
  onlyMac?(network: NetworkRecord): string | null;
  /** Reports whether the parent's LAN is asked if an address is in use. */
  probes?(network: NetworkRecord): boolean;
  /** Returns where the network's programs find devices by mDNS and SSDP: "lan", or interfaces of the host. Null: nowhere. */
  discoversOn?(network: NetworkRecord): readonly string[] | null;
  /** Returns the network's interfaces in the daemon's own namespace. They are configured after the declaration is applied. */
  hostInterfaces(network: NetworkRecord): readonly HostInterface[];
  /** Describes how the host routes for the network. Absent or undefined: it doesn't. */
  translation?(network: NetworkRecord): Translation | undefined;
  /**
   * Names the link that the network is on. Stations on the same link receive each other's frames, whatever their network. Absent: each
   * network has its own.
   */
  linkOf?(network: NetworkRecord): string;

  /** Names the bridge domain that contains stations with these addresses. Absent: its networks carry no frames. */
  domain?(network: NetworkRecord, endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">): string;

  createEndpoint(
    network: NetworkRecord,
    draft: EndpointDraft,
    host: DriverHost,
  ): { readonly mac: string | null; readonly driverState: DriverState };
  join(network: NetworkRecord, endpoint: JoiningEndpoint): Join;
  /** The endpoint has joined: its interfaceName is set. */
  declareEndpoint(network: NetworkRecord, endpoint: EndpointRecord, namespacePath: string): Declaration;
  /**
   * The addresses that make a virtual machine's service interface its router, with prefix lengths. Absent: another station is the router.
   */
  routerAddresses?(network: NetworkRecord, endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">): readonly string[];
  /** Declares how this host reaches an endpoint on another host. Absent: its networks don't leave the host. */
  declareRemote?(network: NetworkRecord, endpoint: RemoteEndpoint): Declaration;
  /**
   * Returns the network's record as stored on a host with these ranges: they replace the cluster's subnets. Absent: all hosts have the same
   * record. `retired`: ranges that only keep the addresses already assigned from them.
   */
  withRanges?(network: NetworkRecord, ranges: readonly string[], retired?: readonly string[]): NetworkRecord;
  /**
   * Returns how packets reach the ranges of other hosts, and through which of this host's interfaces if they are encapsulated. Absent:
   * there are none.
   */
  transit?(network: NetworkRecord): { readonly encapsulation: Encapsulation; readonly interfaceName: string };
  /** Declares the interfaces that connect this host and others to a network: the ingress network of their cluster, or a routed network. */
  declareHosts?(network: NetworkRecord, self: number, others: readonly RemoteHost[]): Declaration;
  /** Declares one of the other hosts, so that a new one costs the same in any cluster. If present, `declareHosts` gets no others. */
  declareOtherHost?(network: NetworkRecord, other: RemoteHost): Declaration;
  /**
   * Declares which ports links open between endpoints that otherwise can't reach each other. Absent: endpoints can always reach each other.
   */
  declareLinks?(network: NetworkRecord, links: readonly LinkPair[]): Declaration;
}

/** The drivers by name; see registry.ts. */
export interface Drivers {
  /** Throws INVALID_ARGUMENT for an unknown name. */
  get(name: string): Driver;
}
