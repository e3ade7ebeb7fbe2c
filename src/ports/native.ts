// The native addon as the rest of Weft sees it: system calls and ciphers. This is its contract; native/ implements it with napi-rs. Only
// this module loads the addon (test/unit/repository/imports.test.ts verifies that).
//
// Every failure is an Error whose message names the call, the object and the errno: `TUNSETIFF eth0 in /run/netns/a: EBUSY (Device or
// resource busy)`. `.code` is the errno's name ("EBUSY"), `.errno` its number (positive, as in os.constants.errno) and `.syscall` the call.
//
// Calls that enter another namespace run on separate threads, because setns applies to a thread and must not affect Node's. They return
// promises. A namespace is the path of an nsfs file, or null for the daemon's own.

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { unavailable } from "../base/errors.ts";
import { ADDON_PATH } from "../base/paths.ts";
import type { AddressInfo, InterfaceConfig, LinkInfo, NextHop, RateLimit, RouteConfig, RoutingInfo } from "./network-info.ts";
import type { Observing, WireguardPeer } from "./observed.ts";
import type { Aead, Poller } from "./poller.ts";

export type {
  AddressInfo,
  InterfaceConfig,
  LinkInfo,
  NextHop,
  RateLimit,
  RouteConfig,
  RouteInfo,
  RoutingInfo,
  RuleInfo,
} from "./network-info.ts";
export type { Aead, Poller, PollerLayout, PollerStats } from "./poller.ts";

export interface TapOptions {
  namespace: string | null;
  name: string;
  /** Keeps the interface when the descriptor is closed (TUNSETPERSIST), so the next daemon can attach to it. */
  persist: boolean;
  /** True: a vnet_hdr of 10 bytes and the offloads CSUM, TSO4, TSO6, USO4 and USO6. False: the vnet_hdr without offloads. */
  offloads: boolean;
}

export interface VethOptions {
  /** The sandbox's namespace. */
  namespace: string | null;
  name: string;
  /** The namespace of all veths. */
  veths: string;
  /** Creates a missing interface. */
  create: boolean;
  /** Replaces a veth with the same MAC that leads to another namespace. */
  replace: boolean;
  /** Opens the TAP. False if another process still has it open. */
  open: boolean;
}

/** Settings that the interface already has aren't written again. */
export interface LinkSettings {
  mac?: string;
  mtuBytes?: number;
  txQueueLength?: number;
}

export interface UdpOptions {
  namespace: string | null;
  /** Address to bind; "0.0.0.0" or "::" for any. An IPv6 socket receives only IPv6, including datagrams without a checksum. */
  address: string;
  port: number;
  /** Whether UDP_GRO is on. */
  gro: boolean;
  /** IP_PKTINFO or IPV6_RECVPKTINFO: the poller records the address that a datagram was sent to. */
  packetInfo: boolean;
  reusePort: boolean;
  receiveBufferBytes: number;
  sendBufferBytes: number;
}

export interface RawOptions {
  namespace: string | null;
  /** Address to bind. */
  address: string;
  /** The number of the IP protocol. Datagrams that an IPv4 socket receives start with the IP header. */
  protocol: number;
  receiveBufferBytes: number;
  sendBufferBytes: number;
}

export interface TooBigOptions {
  namespace: string | null;
  /** Address to bind. */
  address: string;
  receiveBufferBytes: number;
}

export interface PacketOptions {
  namespace: string | null;
  /** Name of the interface. */
  name: string;
  receiveBufferBytes: number;
  sendBufferBytes: number;
}

export interface MachineOptions {
  /** The machine's network namespace, where the limit for the socket's queue is raised first. */
  namespace: string;
  /** Path of the socket for datagrams. An existing socket is replaced. */
  path: string;
  ownerUid: number;
}

/**
 * Which unicast frames a packet socket receives; it always receives all multicast frames. `add` and `remove` are the differences from the
 * last call, which the kernel needs.
 */
export interface PacketListening {
  macs: string[];
  tails?: number[];
  siblingsOf?: string;
  add: string[];
  remove: string[];
  everything: boolean;
  promiscuous: boolean;
  wasPromiscuous: boolean;
}

export interface LoopbackOptions {
  namespace: string;
  /** An IPv4 address of the loopback interface: "127.0.0.11". With `direct`, any address of the namespace. */
  address: string;
  /** The service's port. Programs in the namespace can still bind it on all addresses. */
  port: number;
  /** Name of the nftables table (family ip) that redirects the port. An existing one is replaced. */
  table: string;
  /** Binds the port itself, without a table. Programs in the namespace then can't bind it on all addresses. */
  direct?: boolean;
  /** The table also closes all other UDP and TCP ports of the address. */
  exclusive?: boolean;
  /**
   * Puts the service in front of another one at this address and port, which packets from the source `passing` still reach. The table must
   * be new, and ends with the socket `owner`. That needs Linux 5.12.
   */
  passing?: string;
}

export interface DiversionOptions {
  namespace: string;
  /** A name, for `diversionHolder`. */
  holder: string;
  ports: readonly number[];
  /** Absent: all of the namespace's. */
  addresses?: readonly string[];
}

export interface Diversion {
  /** The socket with which the rules end. */
  owner: number;
  /** Listening sockets. The connections that they accept have the address and port that the client has asked for. */
  listeners: number[];
}

/** Makes answers from an address leave through a gateway on its interface. */
export interface ReturnRoute {
  interfaceName: string;
  /** With its prefix length. */
  address: string;
  gateway: string;
  /** Whether datagrams from outside the subnet get the gateway as their source, so that servers answer them from this address. */
  hidesUdpClients: boolean;
}

/** Packets of connections that others have opened to a namespace. */
export interface ClientPackets {
  /** SYNs. */
  calls: number;
  /** Packets with data, in both directions. */
  data: number;
}

export interface UnansweredClient {
  readonly client: string;
  /** Since the client's last data, or since its last acknowledgement if data waits for it. */
  readonly ageMs: number;
}

export interface DefaultRoute {
  mac: string;
  gateway: string;
  /** Whether it has the kernel's default metric, so that `ip route replace default` replaces it. Otherwise it has the next one. */
  isReplaceable: boolean;
}

/** What changes in a container after its engine has configured it. */
export interface ContainerLayout {
  namespace: string;
  /** The interface that goes down, and whether it keeps its addresses. */
  unusedMac?: string;
  keepsAddresses?: boolean;
  /** New names of interfaces, by MAC. */
  names: Record<string, string>;
  /** Default routes, at most one for each family. Each is added unless it exists. */
  routes: DefaultRoute[];
  /** Default routes through these gateways are deleted. */
  droppedGateways: string[];
}

export interface MachineTranslation {
  namespace: string;
  /** Name of the nftables tables, which are replaced. */
  table: string;
  interfaceName: string;
  /** The machine's addresses, at most one per family. */
  addresses: string[];
}

/** Bound sockets, non-blocking and close-on-exec; `tcp` listens. */
export interface LoopbackService {
  /** With `passing`: the socket with which the rules end. */
  owner?: number;
  udp: number;
  tcp: number;
  /** Whether the namespace's loopback interface has ::1. */
  ipv6: boolean;
}

export interface NftablesOutcome {
  /** 0 if the commands succeeded. */
  code: number;
  /** The output of `list` commands. */
  output: string;
  error: string;
  /**
   * The generation of the namespace's rules before the commands. Each transaction that changes a rule adds 1. Null if the kernel doesn't
   * report it.
   */
  generation: number | null;
}

/** Matches connections that the kernel tracks. All given conditions must hold. */
export interface FlowFilter {
  family: 4 | 6;
  /** IP protocol number. */
  protocol?: number;
  /** The client's original destination is in one of these prefixes. */
  destinations?: string[];
  firstPort?: number;
  lastPort?: number;
  /** The address that actually answers is in this prefix. */
  answeredBy?: string;
  /** Either side has this address. */
  party?: string;
  /** Only connections with a translated destination. */
  translated?: boolean;
  /** Excludes connections that match one of these. */
  except?: { answeredBy: string; protocol?: number; firstPort?: number; lastPort?: number }[];
}

/** What is known about the path to another host. */
export interface UdpProbeOptions {
  /** This host's address, and the other host's. */
  from: string;
  to: string;
  word: string;
  /** The other host's ports. Each port's word comes from the port at the same index in `sourcePorts`. */
  ports: number[];
  sourcePorts: number[];
  ownPorts: number[];
  /** The minimum and maximum time for which the word is sent. */
  leastMs: number;
  mostMs: number;
}

export interface EchoOutcome {
  /** The lengths of the IP packets that got an answer. */
  answered: number[];
  /** The smallest MTU reported by a router or this host's interface. */
  pathMtuBytes: number | null;
  /** The errno's name for any other reported error: "EHOSTUNREACH", or "EACCES" for a firewall that rejects pings. */
  error: string | null;
  /** The address of the router or host that reported the MTU or the error; null: this host itself. */
  reporter: string | null;
}

export interface ChildExit {
  /** Exit code; null if a signal ended the program. */
  code: number | null;
  /** Signal number; null if the program ended by itself. */
  signal: number | null;
}

export interface TerminalSize {
  rows: number;
  columns: number;
}

export interface RunOptions {
  env?: Record<string, string>;
  cwd?: string;
  hostname?: string;
  /** Applies only together with a hostname. */
  domainname?: string;
  files?: { source: string; target: string }[];
  /** Path of weft-shim, which mounts `files` again when the host replaces the underlying files. */
  guard?: string;
  /** Whether the program gets this process's standard input. If not, its reads return end of file. */
  input?: boolean;
  /** The program's user and group; absent: this process's. */
  uid?: number;
  gid?: number;
  /** Hides these sockets and everything in /run from the program, and drops its capabilities. Absent: the program keeps both. */
  hidden?: string[];
  /** The slave of a pseudo-terminal, for the program's streams and as its session's controlling terminal. It is duplicated. */
  terminal?: number;
  /** A descriptor that the program gets as number 3. It is duplicated. */
  channel?: number;
}

export interface AdoptedTap {
  readonly fd: number;
  readonly name: string;
  /** The inode of its namespace, as returned by `namespaceInode`. */
  readonly namespace: number;
}

/** See native/src/network/anchor.rs. */
export interface AnchorRules {
  readonly guardLabel: number;
  readonly forwardLabel: number;
  readonly gateways: readonly string[];
  readonly uplinks4: readonly string[];
  readonly uplinks6: readonly string[];
  readonly closesIpv6: boolean;
  readonly bridges: readonly string[];
}

export interface Native extends Observing {
  Poller: new () => Poller;
  Aead: new () => Aead;
  /** Wakes up the poller with this eventfd. Any thread may call it. */
  wake(wakeFd: number): void;
  /**
   * Creates the TAP in its namespace, or attaches to an existing one, and applies the settings in the same visit. Returns the descriptor,
   * which is non-blocking and close-on-exec.
   */
  openTap(options: TapOptions, settings?: LinkSettings): Promise<number>;
  /** Does the same for many TAPs, in a fraction of the time. Null where it failed: `openTap` returns the reason. */
  openTaps(taps: { options: TapOptions; settings: LinkSettings }[]): Promise<(number | null)[]>;
  /**
   * Loads the programs that forward known flows in the kernel, and sends frames through them. Their interfaces are in the namespace
   * `veths`, which must exist. `flows`: the size of their table. Rejects with the kernel's reason.
   */
  loadFastPath(veths: string, flows: number): Promise<void>;
  /** Leaves an earlier daemon's programs on the veths that exist already. */
  keepPrograms(): void;
  /** Ends that, and replaces them on all veths. */
  replacePrograms(veths: string): Promise<void>;
  /** Lets the programs forward for this long after the engine's last heartbeat (native/bpf/outage.h). 0: they don't watch the engine. */
  allowOutages(seconds: number): void;
  /** Tells the programs that the engine is about to stop. */
  beginOutage(): void;
  /** How many connections they have forwarded that the engine hasn't seen. */
  bridgedConnections(): number;
  /** Sets or removes an entry of the tables by which they do that. Throws if there is no room. */
  writeStationTable(table: "senders" | "stations" | "neighbors", key: Uint8Array, value: Uint8Array | null): void;
  /** Says that those tables are complete for a bridge domain in this generation. `mtuBytes`: 0 if there is no limit. */
  completeDomain(domain: number, generation: number, vni: number, mtuBytes: number): void;
  /** No other host counts as reachable during an outage until the engine has exchanged a flow with it again. */
  forgetPeers(): void;
  /**
   * Lets the kernel forward known flows between the host and a network whose gateway is the TAP `name`. Null: it has no veth, and `create`
   * is false. Returns the veth's index.
   */
  connectGateway(name: string, veths: string, create: boolean): Promise<number | null>;
  /**
   * Lets the kernel forward known flows to and from other hosts, and removes what an earlier daemon has left on the host's interfaces for
   * that. Resolves with the reason why it doesn't, or with "". `secondPort`: 0 for none.
   */
  connectUplinks(veths: string, secondPort: number, cookie: number): Promise<string>;
  /** The addresses of hosts that have had TCP from the kernel lately, and don't answer on their second port. */
  unansweredPaths(): string[];
  /** Hosts whose flows stay with the engine, because the kernel's programs wouldn't send to them as the engine does. */
  refusedPaths(): { address: string; reason: string }[];
  /** Lets the poller ask how datagrams of this IPv4 socket leave the host. The socket receives nothing from then on. */
  reportDepartures(fd: number): void;
  /** Ends that, and leaves the host's interfaces as they were. */
  releaseUplinks(): Promise<void>;
  /** Frees the second port, and leaves the programs in place. */
  leaveUplinks(): Promise<void>;
  /** Reports whether netlink requests in a namespace can name one of the others. Those that don't exist are skipped. */
  hasNamespaceId(namespace: string, others: string[]): Promise<boolean>;
  /** Connects a sandbox's interface by a veth. Null: it is a TAP, or missing and `create` is false. */
  openVeth(options: VethOptions, settings: LinkSettings): Promise<{ index: number; fd: number | null } | null>;
  /** Does the same for many. Null also where it failed. */
  openVeths(veths: { options: VethOptions; settings: LinkSettings }[]): Promise<({ index: number; fd: number | null } | null)[]>;
  /**
   * Takes all known flows of these bridge domains back to the engine, from this moment on. Returns the generations that the engine needs to
   * hand over flows again; nothing if no programs are loaded. `domains`: the engine's numbers.
   */
  raiseGenerations(domains: number[]): number[];
  /** The kernel only forwards between hosts for bridge domains that are marked as plain. At first, none is. */
  setPlainDomains(domains: number[], arePlain: boolean): void;
  /** What the kernel forwarded for each of these ports: packets and bytes received, then sent. `ports`: the engine's numbers. */
  kernelCounts(ports: number[]): BigUint64Array;
  /** Sets the counts of these ports to 0. */
  forgetKernelCounts(ports: number[]): void;
  /**
   * What the kernel forwarded of known flows since the last call, as records of watched connections up to WATCHED_BEGAN (abi.ts). The first
   * call returns older traffic, too.
   */
  fastPathFigures(): Promise<Uint8Array>;
  /** Runs the kernel's program with a frame, as if veth 1 had received it. Returns its verdict (TC_ACT_*), for tests. */
  runKernelProgram(frame: Uint8Array): { readonly verdict: number; readonly frame: Uint8Array };
  /** Duplicates the descriptors of all TAPs that another process has open. Rejects with EPERM if tracing that process isn't allowed. */
  adoptTaps(pid: number): Promise<AdoptedTap[]>;
  /** The same for the sockets of a DNS helper, which `openLoopbackService` then uses if the rules lead to them. */
  adoptLoopbackSockets(pid: number): Promise<void>;
  /** Closes those that weren't used. */
  dropAdoptedSockets(): void;
  /** Returns both ends of a channel for `sendDescriptors`, the sender's first. */
  openDescriptorChannel(): [number, number];
  /** Sends a message with duplicates of up to four descriptors. Throws if the channel stays full for two seconds. */
  sendDescriptors(channel: number, message: Uint8Array, fds: number[]): void;
  /** Deletes an interface. A missing interface isn't an error. */
  deleteLink(namespace: string | null, name: string): Promise<void>;
  /** Renames an interface of the daemon's namespace, and leaves it down. Resolves to false if it doesn't exist. */
  renameLink(name: string, newName: string): Promise<boolean>;
  /** Takes a veth of the daemon's namespace off its bridge, and sets it down. ENODEV unless its other end has the index `peer`. */
  unplugVeth(index: number, peer: number): Promise<void>;
  /** Also opens the namespace. */
  arrangeContainer(layout: ContainerLayout): Promise<void>;
  /** Only changes the metrics of those of these routes that the container has. */
  setRouteMetrics(namespace: string, routes: DefaultRoute[]): Promise<void>;
  /** Takes or renews a read lease. False: a process writes the file, or waits to. SIGWINCH announces the latter. */
  leaseFile(fd: number): boolean;
  /** Does as `arrangeContainer` as soon as the namespace exists, and has a default route and interfaces with these MACs that are up. */
  awaitContainer(layout: ContainerLayout, macs: string[], timeoutMs: number): Promise<void>;
  /** Drops the namespace's IP packets on interfaces that it gets from now on, even after the daemon has ended. `isWhole`: on all. */
  closeNamespace(namespace: string, isWhole: boolean): Promise<void>;
  /** Does the same when the namespace is mounted, if the host then still has the interface `held`, and renames that to `name`. */
  closeComingNamespace(namespace: string, held: string, name: string, timeoutMs: number): Promise<void>;
  openNamespace(namespace: string): Promise<void>;
  openUdp(options: UdpOptions): Promise<number>;
  /**
   * Opens a raw packet socket on the interface. It receives multicast frames, but no unicast frames. ENODEV: the interface doesn't exist.
   */
  openPacket(options: PacketOptions): Promise<number>;
  /**
   * Opens a socket whose frames reach the kernel's macvlan interfaces on the parent, and its network. EOPNOTSUPP: the kernel has no
   * macvlan. EBUSY: the parent can't have such interfaces.
   */
  openSiblings(parent: string, sendBufferBytes: number): Promise<number>;
  /**
   * Holds exactly these MACs on the parent. If `isBridged`, those interfaces reach them, through the parent's packet socket. Returns the
   * MACs that another interface has.
   */
  setSiblings(parent: string, sender: number, macs: string[], isBridged: boolean): Promise<string[]>;
  /** Needs Linux 5.0. */
  setTapCarrier(fd: number, isOn: boolean): Promise<void>;
  /** Opens the unix socket that carries a virtual machine's frames. */
  openMachine(options: MachineOptions): Promise<number>;
  /** Creates a TAP for a virtual machine, unless one with this name exists, and opens a packet socket on it. */
  openMachineTap(options: { name: string; ownerUid: number; mtuBytes: number }): Promise<number>;
  listenPacket(fd: number, wanted: PacketListening): void;
  /** Reports whether the NIC drops frames of unregistered VLANs unless it is promiscuous. */
  filtersVlans(fd: number): boolean;
  /**
   * Reports whether the socket still has its interface. If the interface was deleted or moved to another namespace, the socket never
   * receives anything again.
   */
  packetHasInterface(fd: number): boolean;
  openRaw(options: RawOptions): Promise<number>;
  /**
   * Opens a raw socket that only receives ICMP "too big" messages: over IPv4 including the IP header, over IPv6 from the ICMP header on.
   */
  openTooBig(options: TooBigOptions): Promise<number>;
  /** Lets more sockets bind this one's address and port. The kernel spreads flows over all of them. */
  sharePort(fd: number): void;
  /** Opens two connected sockets that workers use to pass datagrams on: the first receives, the second sends. */
  openHandover(): number[];
  /** Makes the socket send packets as large as its interface allows, unfragmented, whatever path MTU the kernel has stored. */
  ignorePathMtu(fd: number): void;
  /** Sets the MSS of a listening TCP socket's connections, for both directions. */
  limitSegments(fd: number, bytes: number): void;
  /**
   * Opens a packet socket on an interface that only receives requests to DHCP servers and router solicitations. `onRequest` is called when
   * one has arrived, once after each time that `takeRequest` has returned null. It doesn't keep the process alive. With `answersOn`, it
   * only receives the answers of DHCPv4 servers on this VLAN instead, without their tags; 0: untagged ones.
   */
  openRequests(namespace: string | null, interfaceName: string, onRequest: () => void, answersOn?: number): Promise<number>;
  /** Opens a socket like `openRequests` on an interface of the host, for ARP and neighbour advertisements on this VLAN. */
  openNeighbors(interfaceName: string, onFrame: () => void, vid: number): Promise<number>;
  /** Opens a socket like `openRequests` for netlink's messages about a namespace's interfaces and addresses. Some may be lost. */
  openChanges(namespace: string, onChange: () => void): Promise<number>;
  /** Opens a UDP socket that only receives from one interface of the host. Other programs may use its port too, unless that is 0. */
  openDiscovery(interfaceIndex: number, address: string, port: number): number;
  /** Sends through such a socket, with a source address that the host needn't have. Addresses have no zone. */
  sendDiscovery(socket: number, datagram: Uint8Array, source: string, destination: string, port: number): void;
  /** Returns the next frame; null: none is waiting. */
  takeRequest(socket: number): Buffer | null;
  /** Sends a whole frame through the socket's interface. Throws ENETDOWN, EMSGSIZE and others. */
  sendFrame(socket: number, frame: Uint8Array): void;
  /** A socket that is already closed isn't an error. */
  closeRequests(socket: number): Promise<void>;
  /** Opens a service over UDP and TCP at an address of the namespace's loopback interface, and brings the interface up. */
  openLoopbackService(options: LoopbackOptions): Promise<LoopbackService>;
  /** The same as soon as another program has mounted the namespace. ENOENT or EINVAL: it hasn't within the time. */
  awaitLoopbackService(options: LoopbackOptions, timeoutMs: number): Promise<LoopbackService>;
  /** As `openTaps`. */
  openLoopbackServices(services: LoopbackOptions[]): Promise<(LoopbackService | null)[]>;
  /** Deletes the service's table. A missing table isn't an error. */
  removeLoopbackService(namespace: string, table: string): Promise<void>;
  /**
   * Gives a virtual machine the addresses of an interface: packets to them reach the machine, and the machine's packets leave with them.
   */
  translateMachine(wanted: MachineTranslation): Promise<void>;
  /** Replaces the limits that a namespace's `interfaces` share; "eth*" is a prefix. Traffic above the average is dropped. */
  limitRate(namespace: string, limit: RateLimit, interfaces: readonly string[]): Promise<void>;
  /** Replaces the namespace's return routes. */
  setReturnRoutes(namespace: string, routes: ReturnRoute[]): Promise<void>;
  /** Returns the counts since the first call for this namespace, on all interfaces except `lo`. */
  countClients(namespace: string): Promise<ClientPackets>;
  /** Takes the new TCP connections that arrive for these ports from outside the namespace. Rejects while another diversion exists. */
  divertPorts(options: DiversionOptions): Promise<Diversion>;
  /** Returns the holder of the namespace's diversion. Null: it has none. */
  diversionHolder(namespace: string): Promise<string | null>;
  /** Lists the TCP connections to the namespace's servers on which the client waits for an answer. ENOENT: the kernel lacks tcp_diag. */
  unansweredClients(namespace: string): Promise<UnansweredClient[]>;
  /** Ends the namespace's open TCP connections to these addresses, and returns their number. EOPNOTSUPP: the kernel can't. */
  abortConnections(namespace: string, peers: string[]): Promise<number>;
  /**
   * Runs nftables commands in the daemon's own namespace with libnftables, either all or none. ENOENT: the host doesn't have the library.
   * With `dryRun`, the kernel only reports whether it would accept them.
   */
  runNftables(commands: string, dryRun?: boolean): Promise<NftablesOutcome>;
  /**
   * Calls `onChange` after each transaction by another program: with true if it changed this table of family inet, or if notifications were
   * lost, and with false if it only changed rules of other tables. Lasts as long as the process, but doesn't keep it alive. Throws if the
   * kernel has no netfilter.
   */
  watchNftables(table: string, onChange: (isTable: boolean) => void): void;
  /**
   * Creates the table of src/nat/anchor.ts, or replaces its interfaces; null closes its socket. Returns the generation of the kernel's
   * rules before the transaction. After a failure, the socket is closed too.
   */
  setAnchor(rules: AnchorRules | null): Promise<number | null>;
  /** The descriptor of the socket that owns that table, until the next `setAnchor`. Null: there is none. */
  anchorSocket(): number | null;
  /**
   * Calls `onChange` after changes in the daemon's own namespace, with the sum of what has changed: 1 for interfaces and their forwarding,
   * 2 for addresses, 4 for routes and rules; all of them if notifications were lost. Lasts as long as the process, but doesn't keep it
   * alive.
   */
  watchHost(onChange: (parts: number) => void): void;
  /**
   * Binds a port in the daemon's own namespace; "::" doesn't include IPv4. Throws EADDRINUSE and others. Clients are rejected until
   * `leadPort` is called. Returns a handle for the calls below.
   */
  holdPort(protocol: "tcp" | "udp", address: string, port: number): number;
  /**
   * Relays an IPv6 port to an IPv4 address and port, and ends connections that were relayed elsewhere. A null address ends the relay.
   * Connections to the same port at an address in `kept` continue. With `admitted`, new clients must be the host's own, or in one of
   * these IPv6 subnets.
   */
  leadPort(held: number, address: string | null, port: number, kept?: readonly string[], admitted?: readonly string[]): void;
  /** Closes the socket and ends the connections that it relays. */
  releasePort(held: number): void;
  /** Limits how many TCP connections and UDP clients are relayed, and how long a silent UDP client is remembered. */
  limitRelays(most: number, udpIdleMs: number): void;
  /** How many are being relayed. */
  relayed(): number;
  /** Returns a connected socket, non-blocking and close-on-exec. Rejects with ETIMEDOUT, ECONNREFUSED and others. */
  connectTcp(namespace: string, address: string, port: number, timeoutMs: number): Promise<number>;
  /** The same between two loopback addresses. It doesn't wait, so the first read or write reports a refusal. */
  connectLoopback(namespace: string, from: string, to: string, port: number): Promise<number>;
  /**
   * Opens a socket in the host's namespace that connects over TCP, or can connect over UDP, for a daemon in its own namespaces. `outside`:
   * the socket of weft-shim, which runs in the host's namespace. It is non-blocking and close-on-exec.
   */
  connectOutside(outside: string, protocol: "tcp" | "udp", address: string, port: number): Promise<number>;
  /**
   * Sends ICMP echo requests that may not be fragmented, one for each length of an IP packet, and repeats them until all are answered, an
   * error is reported or the time is up.
   */
  echo(address: string, lengths: number[], timeoutMs: number): Promise<EchoOutcome>;
  /**
   * Sends an ICMP echo request to each of these hosts, and resolves to those that answer within this time. `source`: an address of this
   * host.
   */
  ping(source: string, addresses: string[], timeoutMs: number): Promise<string[]>;
  /**
   * Sends a word to UDP ports of another host that does the same at the same time, and resolves to those of `ownPorts` where the other
   * host's word arrives. Other sockets may use all of these ports. Rejects with EPERM if the process may not open raw sockets.
   */
  probeUdpPorts(options: UdpProbeOptions): Promise<number[]>;
  closeFd(fd: number): Promise<void>;
  closeFds(fds: number[]): Promise<void>;
  /**
   * Creates a network namespace with loopback up, and keeps it alive with a bind mount at `path`, whose parent folders are created. EEXIST:
   * it already exists. `sysctls` are as for writeSysctls, but unknown ones are skipped.
   */
  createNamespace(path: string, sysctls?: Record<string, string>): Promise<void>;
  /** Unmounts and deletes the file. A missing file isn't an error. */
  deleteNamespace(path: string): Promise<void>;
  /** Returns the inode of the network namespace at `path`, which identifies it. Null if there is none. */
  namespaceInode(path: string): number | null;
  links(namespace: string | null): Promise<LinkInfo[]>;
  /** Returns the index of an interface in the daemon's own namespace, by its name or an alternative name; null if it doesn't exist. */
  linkIndex(name: string): number | null;
  addresses(namespace: string | null): Promise<AddressInfo[]>;
  /** Leaves out the peers without an endpoint. */
  wireguardPeers(namespace: string, interfaceName: string): Promise<WireguardPeer[]>;
  routing(namespace: string | null): Promise<RoutingInfo>;
  /** Asks the kernel how packets to these addresses would leave. Null: there is no route. */
  nextHops(namespace: string | null, addresses: string[]): Promise<(NextHop | null)[]>;
  configureInterface(namespace: string | null, config: InterfaceConfig): Promise<void>;
  /** If the interface has all of its addresses, brings it up and sets its routes. If not, resolves to false and leaves it as it is. */
  resumeInterface(namespace: string | null, config: InterfaceConfig): Promise<boolean>;
  /** As `openTaps`. */
  resumeInterfaces(interfaces: { namespace: string; config: InterfaceConfig }[]): Promise<(boolean | null)[]>;
  /** Announces to the neighbours which of these addresses ("10.0.0.2/24") the interface has, with its MAC. */
  announceAddresses(namespace: string | null, name: string, addresses: string[]): Promise<void>;
  /** Deletes Weft's routes with this destination and gateway. Missing routes aren't errors. */
  deleteRoutes(namespace: string | null, routes: RouteConfig[]): Promise<void>;
  /** Makes this interface accept answers to ::1, as route_localnet does for 127.0.0.1. It lasts as long as the interface. */
  routeLoopbackIpv6(namespace: string | null, interfaceName: string): Promise<void>;
  /** Makes the kernel forget tracked connections that match a filter. Returns their number. */
  forgetFlows(namespace: string | null, filters: FlowFilter[]): Promise<number>;
  /** Writes entries of /proc/sys inside the namespace: {"net.ipv6.conf.all.disable_ipv6": "1"}. */
  writeSysctls(namespace: string | null, values: Record<string, string>): Promise<void>;
  /** While two of the user's sockets listen at all addresses of one of these TCP ports, the newer gets all new connections. */
  preferNewerListener(namespace: string, ports: number[], uid: number | null): Promise<void>;
  /** Returns /proc/net/tcp and /proc/net/tcp6 of the namespace. */
  tcpTable(namespace: string | null): Promise<string>;
  /**
   * Runs a program in the namespace and resolves when it ends. It has this process's streams, environment and working directory unless
   * others are given. `onSpawn` is called with the pid immediately. Rejects with ENOENT and others. `files` are bind-mounted in a separate
   * mount namespace as long as `guard` runs, and `hostname` only applies to the program.
   */
  runInNamespace(namespace: string, argv: string[], options: RunOptions, onSpawn: (pid: number) => void): Promise<ChildExit>;
  /** Opens two connected stream sockets; both are close-on-exec. */
  openChannel(): [near: number, far: number];
  /** Opens a pseudo-terminal; both descriptors are close-on-exec. */
  openTerminal(): { master: number; slave: number };
  /** Null if the descriptor isn't a terminal. */
  terminalSize(fd: number): TerminalSize | null;
  /** Reports whether reading from the master would return something now. */
  terminalHasOutput(master: number): boolean;
  /**
   * True switches a terminal to raw mode, in which every byte is passed on unchanged; false restores it. Works for one terminal at a time.
   */
  rawTerminal(fd: number, raw: boolean): void;
  resizeTerminal(fd: number, rows: number, columns: number): void;
  /** When a process started, in clock ticks since boot. Together with the pid, this identifies a process. Null if it doesn't exist. */
  processStart(pid: number): number | null;
  /** The processes of all sandboxes. `sandbox`: its short id. `isShim`: the process only waits for a program. */
  findProcesses(): Promise<{ pid: number; start: number; sandbox: string; isShim: boolean }[]>;
  /** Calls `onEnd` once when the process has ended, without keeping this one alive. Returns false if the process doesn't exist. */
  watchProcess(pid: number, start: number, onEnd: () => void): boolean;
  /**
   * Calls `onEnd` once when the other end of a pipe or socket is closed, without keeping this process alive. Returns false if it already
   * is. An input with unread data isn't watched, because others read it.
   */
  watchInput(fd: number, onEnd: () => void): boolean;
  /** The descriptor layouts that the addon was built with, with their names in wasm/shared/abi.ts. A test compares them. */
  layoutConstants(): { name: string; value: number }[];
  /**
   * Locks a file (flock with LOCK_EX|LOCK_NB), and creates it if necessary. Returns the descriptor, or null if another process holds the
   * lock.
   */
  lockFile(path: string): number | null;

  /** Sends a message to the service manager's socket: a path, or "@" followed by an abstract name. */
  notifyManager(socket: string, message: string): void;
  /** Reports progress to the thread that answers systemd's watchdog. Null: it sends nothing until the next call. */
  feedWatchdog(socket: string | null, limitMs: number): void;
  /** Null if the descriptor isn't a Unix socket with a path. */
  unixSocketPath(fd: number): string | null;

  /** Reports whether a time server or another source keeps the host's clock correct, according to the kernel; null: unknown. */
  clockIsSynchronised(): boolean | null;

  /** Reports whether each of these small files contains exactly the text at the same index in `texts`. */
  filesContain(paths: string[], texts: string[]): boolean;

  /** Keeps the kernel from writing core dumps of this process. */
  forbidCoreFiles(): void;

  /** Lets this thread and those of `workers` pollers run before other programs, within a budget and if that is permitted. */
  raisePriority(workers: number): void;

  /** Returns malloc's free pages to the kernel. */
  trimMemory(): void;

  /** Writes a line to stderr, in order, and blocks for a few milliseconds at most. If it is lost, it counts as `standsFor` lost lines. */
  writeLog(text: string, standsFor: number): void;
  /** How many lines were lost since the last call, and why; null if none. */
  takeLostLog(): { lines: number; reason: string } | null;
  /** Waits until all lines are written, but no longer than this. */
  flushLog(mostMs: number): void;
}

const require = createRequire(import.meta.url);
let loaded: Native | undefined;

/** Reports whether this installation has the addon. weft-cli doesn't, nor does a build with Node alone, and it only runs on Linux. */
export const hasAddon = (): boolean => process.platform === "linux" && existsSync(process.env.WEFT_NATIVE ?? ADDON_PATH);

/** Returns the addon, which is loaded at the first call. WEFT_NATIVE sets another file, for tests. */
export function native(): Native {
  const path = process.env.WEFT_NATIVE ?? ADDON_PATH;
  try {
    loaded ??= require(path) as Native;
  } catch (error) {
    const reason = `cannot load the native addon ${path} (${(error as Error).message.split("\n")[0]})`;
    throw unavailable(`${reason}: build it with \`npm run build\`, which needs cargo, or use \`weft daemon --portable\`, which doesn't`);
  }
  return loaded;
}
