// Interfaces, addresses, routes and rules of a network namespace, as the addon reads and configures them.

export interface LinkInfo {
  index: number;
  name: string;
  /** "02:42:ac:11:00:02", or "" for links without a MAC address. */
  mac: string;
  mtuBytes: number;
  txQueueLength: number;
  up: boolean;
  running: boolean;
  /** "tun", "veth", "bridge", ... as in the kernel's link info; "" if it has none. */
  kind: string;
  /** Index of the bridge, bond or VRF that the link belongs to. */
  master?: number;
  /** For macvlan and macvtap: the index of the parent, if that is in the same namespace. */
  parent?: number;
  /** For VLAN interfaces: the same, and the VLAN. */
  trunk?: number;
  vid?: number;
  /** For veths: the index of the other end, in that end's namespace. */
  peer?: number;
}

export interface AddressInfo {
  interfaceName: string;
  /** "10.0.0.1" */
  address: string;
  prefixLength: number;
  /** Whether the address has global scope, can be used, and is permanent: temporary IPv6 addresses change every day (RFC 8981). */
  lasting: boolean;
}

export interface RouteInfo {
  /** For example "10.0.0.0/16". A default route is "0.0.0.0/0" or "::/0". */
  destination: string;
  gateway: string | null;
  interfaceIndex: number | null;
  metric: number | null;
  table: number;
  /** "unicast", "blackhole", "unreachable", "prohibit" or "throw" */
  kind: string;
  /** The source address of the host's own packets, if the route specifies one. */
  source: string | null;
  /** Whether Weft created it. */
  own: boolean;
}

/** How packets to an address leave. */
export interface NextHop {
  interfaceIndex: number;
  /** Null: the address is on the interface's link. */
  gateway: string | null;
  /** The source address that the kernel would choose. */
  source: string | null;
}

/** In bytes per second; null: no limit. */
export interface RateLimit {
  readonly incoming: number | null;
  readonly outgoing: number | null;
}

/** A rule of `ip rule` that names a table. */
export interface RuleInfo {
  family: number;
  priority: number;
  table: number;
  /** The rule applies to packets to these addresses; null for all. */
  destination: string | null;
  /** Whether the rule depends on anything other than the destination. */
  selective: boolean;
  /** Routes with a prefix of this length or less are ignored; null if none are. */
  suppressedLength: number | null;
}

/** Where a namespace's packets go. */
export interface RoutingInfo {
  /** In the order in which the kernel evaluates them, by family. */
  rules: RuleInfo[];
  /**
   * The routes of all tables that rules name, except those to attached subnets. Neither these nor the fields below include link-local ones.
   */
  routes: RouteInfo[];
  /** Subnets in which the namespace has an address or resolves neighbours directly. */
  attached: string[];
  /** The routes to these subnets. */
  attachedRoutes: RouteInfo[];
  /** The namespace's addresses on interfaces that are up. */
  addresses: string[];
}

/** A route through an interface. */
export interface RouteConfig {
  destination: string;
  gateway?: string;
  /**
   * If another program has a route with the same destination and metric, this one is skipped. Absent: this route gets lower priority than
   * the other.
   */
  metric?: number;
  /** The source address of the host's own packets. */
  source?: string;
  /** The gateway is on the link, although the interface has no address in its subnet. */
  onlink?: boolean;
  /** Packets are answered with an ICMP error. The interface isn't involved. */
  unreachable?: boolean;
}

/** The configuration of an interface. It is applied in one visit to the namespace, and can be applied again. */
export interface InterfaceConfig {
  name: string;
  /** The new name, which the interface gets after all other settings. */
  rename?: string;
  mac?: string;
  mtuBytes?: number;
  txQueueLength?: number;
  /**
   * All addresses of global scope that the interface should have, such as "10.0.0.2/24". Any others are removed. IPv6 addresses get NODAD.
   */
  addresses?: string[];
  up?: boolean;
  /** Routes to add or replace once the interface is up. */
  routes?: RouteConfig[];
}
