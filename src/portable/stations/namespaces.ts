// The network namespaces of a portable daemon, as the controller needs them (src/netns/namespaces.ts). A namespace is a set of interfaces
// in memory. The host's also shows the machine's real NICs, so that new networks avoid their subnets, but they are never changed.
//
// What only a kernel could do throws, so that nothing seems to work. refusals.ts rejects such requests before they get here.
import { basename, dirname } from "node:path";
import { addressInUse, forbidden, notFound } from "../../base/errors.ts";
import type { TapPortDeclaration } from "../../datapath/declarations.ts";
import { addressBits, addressRange } from "../../net/address.ts";
import { formatPrefix, parseInterfaceAddress } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { InterfaceConfig, NetworkNamespaces, RouteConfig, RoutingInfo } from "../../netns/namespaces.ts";
import type { RouteInfo } from "../../ports/native.ts";
import { nics } from "../underlay/nics.ts";
import { MemoryInterface } from "./interface.ts";

interface Namespace {
  /** Takes the place of the inode. */
  readonly number: number;
  readonly interfaces: Map<string, MemoryInterface>;
}

const MAIN_TABLE = 254;
const ROUTE = { gateway: null, metric: null, table: MAIN_TABLE, kind: "unicast", source: null, own: false } as const;

const needsKernel = (what: string) => (): Promise<never> =>
  Promise.reject(forbidden(`a portable daemon can't ${what}, because that needs Linux's network namespaces: use the Linux daemon`));

export class MemoryNamespaces implements NetworkNamespaces {
  readonly #all = new Map<string | null, Namespace>([[null, { number: 1, interfaces: new Map() }]]);
  readonly #nicMtuBytes: number;
  #lastNumber = 1;

  constructor(nicMtuBytes: number) {
    this.#nicMtuBytes = nicMtuBytes;
  }

  #at(path: string | null): Namespace {
    const namespace = this.#all.get(path);
    if (namespace === undefined) throw notFound(`namespace ${path} doesn't exist`);
    return namespace;
  }

  /** It stays until it is closed. */
  addInterface(tap: TapPortDeclaration): MemoryInterface {
    const { interfaces } = this.#at(tap.namespacePath);
    if (interfaces.has(tap.interfaceName)) throw addressInUse(`interface ${tap.interfaceName} already exists`);
    const added = new MemoryInterface(tap, () => interfaces.delete(tap.interfaceName));
    interfaces.set(tap.interfaceName, added);
    return added;
  }

  /** Empty if the namespace doesn't exist. */
  interfacesIn(path: string | null): MemoryInterface[] {
    return [...(this.#all.get(path)?.interfaces.values() ?? [])];
  }

  interfaceIn(path: string | null, name: string): MemoryInterface {
    const found = this.#at(path).interfaces.get(name);
    if (found === undefined) throw notFound(`interface ${name} doesn't exist`);
    return found;
  }

  async create(path: string): Promise<void> {
    this.#all.set(path, { number: ++this.#lastNumber, interfaces: new Map() });
  }

  async delete(path: string): Promise<void> {
    this.#all.delete(path);
  }

  inode(path: string): number | null {
    return this.#all.get(path)?.number ?? null;
  }

  async files(folder: string): Promise<readonly string[]> {
    return [...this.#all.keys()].flatMap((path) => (path !== null && dirname(path) === folder ? basename(path) : []));
  }

  async linkNames(path: string | null): Promise<readonly string[]> {
    return (path === null ? await this.hostLinks() : this.interfacesIn(path)).map(({ name }) => name);
  }

  async linkWithMac(path: string, mac: string): Promise<string | null> {
    return this.interfacesIn(path).find((one) => one.mac === mac)?.name ?? null;
  }

  hasHostLink(name: string): boolean {
    return [...nics(), ...this.interfacesIn(null)].some((one) => one.name === name);
  }

  async hostLinks(): ReturnType<NetworkNamespaces["hostLinks"]> {
    const own = this.interfacesIn(null).map(({ name, mac, mtuBytes, isUp }) => ({ name, mac, mtuBytes, kind: "tun", up: isUp }));
    const real = nics().map(({ name, mac }) => ({ name, mac, mtuBytes: this.#nicMtuBytes, kind: "", up: true }));
    // A Linux daemon on this machine may have interfaces with the same names.
    const others = real.filter(({ name }) => !own.some((one) => one.name === name));
    return [...others, ...own].map((link, at) => ({ ...link, index: at + 1, running: link.up }));
  }

  async addresses(path: string | null): ReturnType<NetworkNamespaces["addresses"]> {
    const own = this.interfacesIn(path).flatMap(({ name, addresses }) => addresses.map((address) => ({ interfaceName: name, address })));
    const real = path === null ? nics().flatMap(({ addresses }) => addresses) : [];
    return [...real.map(({ interfaceName, address, prefixLength }) => ({ interfaceName, address: `${address}/${prefixLength}` })), ...own];
  }

  /** Has the subnets of all interfaces. Node doesn't tell the machine's other routes. */
  async hostRouting(): Promise<RoutingInfo> {
    const indexes = new Map((await this.hostLinks()).map(({ name, index }) => [name, index]));
    const all = (await this.addresses(null)).filter(({ address }) => {
      return !["loopback", "linkLocal"].includes(addressRange(parseInterfaceAddress(address).address));
    });
    const attachedRoutes = all.flatMap(({ interfaceName, address }): RouteInfo[] => {
      const { prefix } = parseInterfaceAddress(address);
      if (prefix.length === addressBits(prefix.family)) return [];
      return [{ ...ROUTE, destination: formatPrefix(prefix), interfaceIndex: indexes.get(interfaceName) ?? null }];
    });
    const attached = attachedRoutes.map(({ destination }) => destination);
    return { rules: [], routes: [], attached, attachedRoutes, addresses: all.map(({ address }) => bareAddress(address)) };
  }

  async configure(path: string | null, config: InterfaceConfig): Promise<void> {
    this.interfaceIn(path, config.name).configure(config);
  }

  async deleteRoutes(path: string | null, routes: readonly RouteConfig[]): Promise<void> {
    const isDeleted = (route: RouteConfig): boolean =>
      routes.some(({ destination, gateway }) => destination === route.destination && gateway === route.gateway);
    for (const one of this.interfacesIn(path)) {
      one.routes = one.routes.filter((route) => !isDeleted(route));
      one.configure({ name: one.name });
    }
  }

  async defaultGateways(path: string): Promise<readonly string[]> {
    const routes = this.interfacesIn(path).flatMap((one) => one.routes);
    return routes.flatMap(({ destination, gateway }) => (destination.endsWith("/0") && gateway !== undefined ? gateway : []));
  }

  // No interface outlasts a daemon or its port, so none can be resumed or is left to delete.
  async resume(): Promise<boolean> {
    return false;
  }
  async resumeAll(interfaces: readonly unknown[]): Promise<readonly boolean[]> {
    return interfaces.map(() => false);
  }
  async deleteLink(): Promise<void> {}
  async deleteHostLink(): Promise<void> {}

  // These interfaces always have IPv6, keep no neighbours, and lead to no other host directly. A machine's connections are in the machine.
  async enableIpv6(): Promise<void> {}
  async announce(): Promise<void> {}
  async hostNextHops(addresses: readonly string[]): Promise<readonly null[]> {
    return addresses.map(() => null);
  }
  async pingFromHost(): Promise<readonly string[]> {
    return [];
  }
  async tcpConnections(): Promise<readonly never[]> {
    return [];
  }

  /** Only programs have connections here, and programs.ts replaces this. */
  abortConnections = async (_path: string, _peers: readonly string[]): Promise<number> => 0;

  /** Reports whether a program passes the port on to a local server, and rejects if that is down. programs.ts replaces this too. */
  checkLocalServer = async (_path: string, _port: number, _timeoutMs: number): Promise<boolean> => false;

  readonly writeSysctls = needsKernel("change kernel settings");
  readonly limitRate = needsKernel("limit bandwidth");
  readonly setReturnRoutes = needsKernel("set routing rules");
  readonly countClients = needsKernel("let members sleep");
  readonly unansweredClients = needsKernel("let members sleep");
}
