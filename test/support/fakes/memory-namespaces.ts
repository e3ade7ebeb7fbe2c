// A fake kernel: network namespaces with links, addresses and routes, with the interface of src/netns/namespaces.ts. It outlives a
// controller, so that a test can let one crash and start another one.

import { formatPrefix, parseInterfaceAddress } from "../../../src/net/prefix.ts";
import type { InterfaceConfig, NetworkNamespaces, RoutingInfo } from "../../../src/netns/namespaces.ts";
import type { TcpConnection } from "../../../src/netns/tcp-table.ts";
import type { ClientPackets, NextHop, ReturnRoute, UnansweredClient } from "../../../src/ports/native.ts";

export interface MemoryLink {
  addresses: string[];
  up: boolean;
  ipv6: boolean;
  mac?: string;
}

export interface MemoryNamespace {
  readonly inode: number;
  readonly links: Map<string, MemoryLink>;
  /** destination -> gateway; empty: directly on the interface */
  readonly routes: Map<string, string>;
  readonly sysctls: Map<string, string>;
}

const HOST_INODE = 1;

export class MemoryNamespaces implements NetworkNamespaces {
  readonly byPath = new Map<string | null, MemoryNamespace>();
  routing: RoutingInfo = { rules: [], routes: [], attached: [], attachedRoutes: [], addresses: [] };
  /** The ids of sandboxes that have files, for the fake name service. They also survive a controller. */
  readonly sandboxFiles = new Set<string>();
  /** "eth0 10.0.0.2/24", for each announcement. */
  readonly announced: string[] = [];
  /** The addresses on the link of the host's eth0. The host has no route to others. */
  readonly neighbors = new Set<string>();
  /** Called before each change. Throws to make the change fail. */
  onChange: (what: string) => void = () => {};
  #inodes = HOST_INODE;

  constructor() {
    const host: MemoryNamespace = {
      inode: HOST_INODE,
      links: new Map([
        ["lo", newLink()],
        ["eth0", newLink()],
      ]),
      routes: new Map(),
      sysctls: new Map(),
    };
    this.byPath.set(null, host).set("/proc/self/ns/net", host);
  }

  /** Creates a namespace that doesn't belong to Weft, like `ip netns add`. */
  addForeign(path: string): MemoryNamespace {
    const namespace = { inode: ++this.#inodes, links: new Map([["lo", newLink()]]), routes: new Map(), sysctls: new Map() };
    this.byPath.set(path, namespace);
    return namespace;
  }

  /** All namespaces except for the host's. */
  get paths(): string[] {
    return [...this.byPath.keys()].filter((path) => path !== null && !path.startsWith("/proc")) as string[];
  }

  at(path: string | null): MemoryNamespace {
    const namespace = this.byPath.get(path);
    if (namespace === undefined) throw new Error(`no namespace ${path}`);
    return namespace;
  }

  link(path: string | null, name: string): MemoryLink {
    const link = this.at(path).links.get(name);
    if (link === undefined) throw new Error(`no link ${name} in ${path}`);
    return link;
  }

  async create(path: string): Promise<void> {
    this.onChange(`create ${path}`);
    if (this.byPath.has(path)) throw new Error(`${path} exists`);
    this.addForeign(path);
  }

  async tcpConnections(): Promise<readonly TcpConnection[]> {
    return [];
  }

  async writeSysctls(path: string, values: Readonly<Record<string, string>>): Promise<void> {
    this.onChange(`sysctl ${path} ${JSON.stringify(values)}`);
    for (const [name, value] of Object.entries(values)) this.at(path).sysctls.set(name, value);
  }

  async delete(path: string): Promise<void> {
    this.onChange(`delete ${path}`);
    this.byPath.delete(path);
  }

  inode(path: string): number | null {
    return this.byPath.get(path)?.inode ?? null;
  }

  async files(folder: string): Promise<readonly string[]> {
    return this.paths.filter((path) => path.startsWith(`${folder}/`)).map((path) => path.slice(folder.length + 1));
  }

  async linkNames(path: string | null): Promise<readonly string[]> {
    return [...this.at(path).links.keys()];
  }

  async linkWithMac(path: string, mac: string): Promise<string | null> {
    if (this.inode(path) === null) return null;
    return [...this.at(path).links].find(([, link]) => link.mac === mac)?.[0] ?? null;
  }

  hasHostLink(name: string): boolean {
    return this.at(null).links.has(name);
  }

  async hostLinks(): Promise<
    readonly { index: number; name: string; mac: string; mtuBytes: number; kind: string; up: boolean; running: boolean }[]
  > {
    return [...this.at(null).links].map(([name, { up, mac }], i) => ({
      index: i + 1,
      ...{ name, up, running: up, kind: name === "lo" || name === "eth0" ? "" : "tun" },
      mac: mac ?? `02:00:00:00:ff:0${i}`,
      mtuBytes: name === "lo" ? 65536 : 1500,
    }));
  }

  async deleteHostLink(name: string): Promise<void> {
    this.onChange(`delete ${name}`);
    this.deleteLink(null, name);
  }

  /** Includes the routes that the kernel adds for addresses. */
  async hostRouting(): Promise<RoutingInfo> {
    const base = { gateway: null, metric: null, table: 254, kind: "unicast", source: null, own: false };
    const ofAddresses = [...this.at(null).links.values()].flatMap(({ addresses }, at) =>
      addresses.map((address) => ({ ...base, destination: formatPrefix(parseInterfaceAddress(address).prefix), interfaceIndex: at + 1 })),
    );
    return { ...this.routing, attachedRoutes: [...this.routing.attachedRoutes, ...ofAddresses] };
  }

  async pingFromHost(): Promise<readonly string[]> {
    return [];
  }

  async hostNextHops(addresses: readonly string[]): Promise<readonly (NextHop | null)[]> {
    return addresses.map((address) => (this.neighbors.has(address) ? { interfaceIndex: 2, gateway: null, source: null } : null));
  }

  async addresses(path: string | null): Promise<readonly { interfaceName: string; address: string }[]> {
    return [...this.at(path).links].flatMap(([interfaceName, { addresses }]) => addresses.map((address) => ({ interfaceName, address })));
  }

  async configure(path: string | null, config: InterfaceConfig): Promise<void> {
    this.onChange(`configure ${config.name} in ${path}`);
    const namespace = this.at(path);
    const link = this.link(path, config.name);
    if (config.addresses !== undefined) link.addresses = [...config.addresses];
    if (config.up !== undefined) link.up = config.up;
    for (const { destination, gateway = "" } of config.routes ?? []) namespace.routes.set(destination, gateway);
  }

  async resume(path: string, { name, addresses = [], routes }: InterfaceConfig): Promise<boolean> {
    const link = this.at(path).links.get(name);
    if (link === undefined || !addresses.every((address) => link.addresses.includes(address))) return false;
    await this.configure(path, { name, up: true, ...(routes === undefined ? {} : { routes }) });
    return true;
  }

  resumeAll(interfaces: readonly { readonly path: string; readonly config: InterfaceConfig }[]): Promise<boolean[]> {
    return Promise.all(interfaces.map(({ path, config }) => this.resume(path, config).catch(() => false)));
  }

  async announce(path: string, interfaceName: string, addresses: readonly string[]): Promise<void> {
    this.link(path, interfaceName);
    this.announced.push(`${interfaceName} ${addresses.join(" ")}`);
  }

  async defaultGateways(path: string): Promise<readonly string[]> {
    const { routes } = this.at(path);
    return ["0.0.0.0/0", "::/0"].flatMap((any) => routes.get(any) ?? []);
  }

  async deleteRoutes(path: string | null, routes: readonly { destination: string; gateway?: string }[]): Promise<void> {
    const namespace = this.at(path);
    for (const { destination, gateway = "" } of routes)
      if (namespace.routes.get(destination) === gateway) namespace.routes.delete(destination);
  }

  async limitRate(): Promise<void> {}

  readonly returnRoutes = new Map<string, readonly ReturnRoute[]>();

  async setReturnRoutes(path: string, routes: readonly ReturnRoute[]): Promise<void> {
    this.returnRoutes.set(path, routes);
  }

  async countClients(): Promise<ClientPackets> {
    return { calls: 0, data: 0 };
  }

  unanswered: readonly UnansweredClient[] = [];

  async unansweredClients(): Promise<readonly UnansweredClient[]> {
    return this.unanswered;
  }

  async abortConnections(): Promise<number> {
    return 0;
  }

  async enableIpv6(path: string | null, interfaceName: string, enabled: boolean): Promise<void> {
    this.link(path, interfaceName).ipv6 = enabled;
  }

  /** Creates and deletes a TAP, for the fake data path. */
  addLink(path: string | null, name: string): void {
    const { links } = this.at(path);
    if (!links.has(name)) links.set(name, newLink());
  }

  /** Moves an interface of the host into a container, as Docker does, and renames it. Creates the container's namespace. */
  moveHostLink(hostName: string, path: string, name: string, mac: string): void {
    const namespace = this.byPath.get(path) ?? this.addForeign(path);
    const link = this.link(null, hostName);
    this.at(null).links.delete(hostName);
    namespace.links.set(name, { ...link, mac });
  }

  deleteLink(path: string | null, name: string): void {
    const namespace = this.byPath.get(path);
    const link = namespace?.links.get(name);
    if (namespace === undefined || link === undefined) return;
    namespace.links.delete(name);
    // When an interface goes, the kernel removes its routes. All of Weft's routes use a gateway in one of its subnets.
    for (const [destination, gateway] of namespace.routes) {
      const reached = [...namespace.links.values()].some(({ addresses }) => addresses.some((address) => sameNetwork(address, gateway)));
      if (!reached) namespace.routes.delete(destination);
    }
  }
}

function newLink(): MemoryLink {
  return { addresses: [], up: false, ipv6: false };
}

/** Returns everything before the last separator. That is enough for the prefixes in tests. */
function sameNetwork(address: string, gateway: string): boolean {
  const separator = gateway.includes(":") ? ":" : ".";
  const stem = (text: string): string => text.slice(0, text.lastIndexOf(separator));
  return stem(address.split("/")[0]!) === stem(gateway);
}
