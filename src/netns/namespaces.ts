// Network namespaces and their configuration, as the controller needs them. native-namespaces.ts implements this interface; tests use
// test/support/fakes/memory-namespaces.ts. A namespace is identified by the path of its nsfs file, or null for the daemon's own.
import type {
  ClientPackets,
  InterfaceConfig,
  LinkInfo,
  NextHop,
  RateLimit,
  ReturnRoute,
  RouteConfig,
  RoutingInfo,
  UnansweredClient,
} from "../ports/native.ts";
import type { TcpConnection } from "./tcp-table.ts";

export type { ClientPackets, InterfaceConfig, NextHop, RateLimit, ReturnRoute, RouteConfig, RoutingInfo, UnansweredClient };

export interface NetworkNamespaces {
  /**
   * Creates a namespace and keeps it with a mount at `path`. Loopback is up. IPv6 is off on new interfaces until they get an IPv6 address,
   * so sandboxes on IPv4 networks send no router solicitations and multicast reports.
   */
  create(path: string): Promise<void>;
  /** A missing namespace isn't an error. */
  delete(path: string): Promise<void>;
  /** Returns the inode that identifies the namespace at `path`; null if there is none. */
  inode(path: string): number | null;
  /** Names of the files in `folder`; empty if the folder doesn't exist. */
  files(folder: string): Promise<readonly string[]>;
  linkNames(path: string | null): Promise<readonly string[]>;
  /** The name of the interface with this MAC; null: there is none, or the namespace doesn't exist. */
  linkWithMac(path: string, mac: string): Promise<string | null>;
  /** Reports whether the daemon's own namespace has an interface with this name. */
  hasHostLink(name: string): boolean;
  /** The interfaces of the daemon's own namespace. */
  hostLinks(): Promise<readonly Pick<LinkInfo, "index" | "name" | "mac" | "mtuBytes" | "kind" | "up" | "running" | "parent">[]>;
  /** Deletes an interface in the daemon's own namespace. A missing interface isn't an error. */
  deleteHostLink(name: string): Promise<void>;
  /** Rules and routes of the daemon's own namespace. */
  hostRouting(): Promise<RoutingInfo>;
  /** How packets from the daemon's own namespace to these addresses leave; null: there is no route. */
  hostNextHops(addresses: readonly string[]): Promise<readonly (NextHop | null)[]>;
  /** Sends echo requests from an address of this host, and returns the hosts that answer within this time. */
  pingFromHost(from: string, to: readonly string[], limitMs: number): Promise<readonly string[]>;
  /** A missing interface isn't an error. */
  deleteLink(path: string, name: string): Promise<void> | void;
  /** Addresses such as "10.0.0.2/24", with their interfaces. */
  addresses(path: string | null): Promise<readonly { readonly interfaceName: string; readonly address: string }[]>;
  configure(path: string | null, config: InterfaceConfig): Promise<void>;
  /**
   * If the interface has all of these addresses, and perhaps others, brings it up and sets its routes. If not, resolves to false and leaves
   * it as it is.
   */
  resume(path: string, config: InterfaceConfig): Promise<boolean>;
  /** Does the same for many interfaces, in a fraction of the time. False may also mean a failure, which `resume` reports. */
  resumeAll(interfaces: readonly { readonly path: string; readonly config: InterfaceConfig }[]): Promise<readonly boolean[]>;
  /** Announces the interface's MAC for these addresses to its neighbours. Addresses that the interface doesn't have are skipped. */
  announce(path: string, interfaceName: string, addresses: readonly string[]): Promise<void>;
  /** The gateways of the preferred default routes, for both families. */
  defaultGateways(path: string): Promise<readonly string[]>;
  deleteRoutes(path: string | null, routes: readonly RouteConfig[]): Promise<void>;
  /** Sets kernel settings of the namespace, using their names in sysctl(8). */
  writeSysctls(path: string, values: Readonly<Record<string, string>>): Promise<void>;
  enableIpv6(path: string | null, interfaceName: string, enabled: boolean): Promise<void>;
  /** The TCP connections of the namespace. `onlyOpen`: without those that one side has ended, or whose first SYN is on its way. */
  tcpConnections(path: string, onlyOpen?: boolean): Promise<readonly TcpConnection[]>;
  /** Replaces the limits on what the namespace receives and sends through these interfaces together. "eth*" is a prefix. */
  limitRate(path: string, limit: RateLimit, interfaces: readonly string[]): Promise<void>;
  /** Replaces the rules that send packets from an address back by its own interface. */
  setReturnRoutes(path: string, routes: readonly ReturnRoute[]): Promise<void>;
  /** Counts the packets of connections that others have opened to the namespace, since the first call. */
  countClients(path: string): Promise<ClientPackets>;
  /** Lists the TCP connections to the namespace's servers on which the client has sent last, or is still there and has data to take. */
  unansweredClients(path: string): Promise<readonly UnansweredClient[]>;
  /** Ends the open TCP connections to these addresses, and returns their number. */
  abortConnections(path: string, peers: readonly string[]): Promise<number>;
}
