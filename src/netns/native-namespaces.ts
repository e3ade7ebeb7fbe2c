// Manages network namespaces with the native addon's netlink calls.
import { readFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { WeftError } from "../base/errors.ts";
import type { LinkInfo, Native } from "../ports/native.ts";
import type {
  ClientPackets,
  InterfaceConfig,
  NetworkNamespaces,
  NextHop,
  RateLimit,
  ReturnRoute,
  RouteConfig,
  RoutingInfo,
  UnansweredClient,
} from "./namespaces.ts";
import { readTcpTable, type TcpConnection } from "./tcp-table.ts";

const GROUP_MAX = 2 ** 31 - 1;

/** All groups that exist here. In a user namespace, the kernel refuses a range that includes others (user_namespaces(7)). */
function allGroups(): string {
  const [, count = ""] = /^\s*0\s+\d+\s+(\d+)$/m.exec(readFileSync("/proc/self/gid_map", "utf8")) ?? [];
  return `0 ${Math.min(Number(count) - 1, GROUP_MAX)}`;
}

const sysctls = (): Readonly<Record<string, string>> => ({
  // IPAM assigns each address once, so a sandbox can use it immediately, without duplicate address detection.
  "net.ipv6.conf.default.accept_dad": "0",
  "net.ipv6.conf.default.disable_ipv6": "1",
  // As in Docker: all programs in a sandbox can use low ports and send pings, whatever user they run as.
  "net.ipv4.ip_unprivileged_port_start": "0",
  "net.ipv4.ping_group_range": allGroups(),
});

export class NativeNamespaces implements NetworkNamespaces {
  readonly #native: Native;

  constructor(native: Native) {
    this.#native = native;
  }

  async create(path: string): Promise<void> {
    await explained(`create the network namespace ${path}`, this.#native.createNamespace(path, sysctls()));
  }

  delete(path: string): Promise<void> {
    return explained(`delete the network namespace ${path}`, this.#native.deleteNamespace(path));
  }

  inode(path: string): number | null {
    return this.#native.namespaceInode(path);
  }

  async files(folder: string): Promise<readonly string[]> {
    try {
      return await readdir(folder);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  }

  async linkNames(path: string | null): Promise<readonly string[]> {
    return (await this.#native.links(path)).map((link) => link.name);
  }

  async linkWithMac(path: string, mac: string): Promise<string | null> {
    if (this.inode(path) === null) return null;
    return (await this.#native.links(path)).find((link) => link.mac === mac)?.name ?? null;
  }

  hasHostLink(name: string): boolean {
    return this.#native.linkIndex(name) !== null;
  }

  hostLinks(): Promise<readonly LinkInfo[]> {
    return this.#native.links(null);
  }

  deleteHostLink(name: string): Promise<void> {
    return explained(`delete interface ${name}`, this.#native.deleteLink(null, name));
  }

  hostRouting(): Promise<RoutingInfo> {
    return this.#native.routing(null);
  }

  hostNextHops(addresses: readonly string[]): Promise<readonly (NextHop | null)[]> {
    return this.#native.nextHops(null, [...addresses]);
  }

  pingFromHost(from: string, to: readonly string[], limitMs: number): Promise<readonly string[]> {
    return this.#native.ping(from, [...to], limitMs);
  }

  async defaultGateways(path: string): Promise<readonly string[]> {
    const { routes } = await this.#native.routing(path);
    return ["0.0.0.0/0", "::/0"].flatMap((any) => {
      const [first] = routes.filter(({ destination }) => destination === any).sort((a, b) => (a.metric ?? 0) - (b.metric ?? 0));
      return first?.gateway ?? [];
    });
  }

  deleteLink(path: string, name: string): Promise<void> {
    return explained(`delete interface ${name} in ${path}`, this.#native.deleteLink(path, name));
  }

  async addresses(path: string | null): Promise<readonly { readonly interfaceName: string; readonly address: string }[]> {
    const all = await this.#native.addresses(path);
    return all.map(({ interfaceName, address, prefixLength }) => ({ interfaceName, address: `${address}/${prefixLength}` }));
  }

  configure(path: string | null, config: InterfaceConfig): Promise<void> {
    return explained(`configure interface ${config.name}`, this.#native.configureInterface(path, config));
  }

  resume(path: string, config: InterfaceConfig): Promise<boolean> {
    return explained(`configure interface ${config.name}`, this.#native.resumeInterface(path, config));
  }

  async resumeAll(interfaces: readonly { readonly path: string; readonly config: InterfaceConfig }[]): Promise<readonly boolean[]> {
    const resumed = await this.#native.resumeInterfaces(interfaces.map(({ path, config }) => ({ namespace: path, config })));
    return resumed.map((one) => one === true);
  }

  announce(path: string, interfaceName: string, addresses: readonly string[]): Promise<void> {
    return this.#native.announceAddresses(path, interfaceName, [...addresses]);
  }

  deleteRoutes(path: string | null, routes: readonly RouteConfig[]): Promise<void> {
    return this.#native.deleteRoutes(path, [...routes]);
  }

  writeSysctls(path: string, values: Readonly<Record<string, string>>): Promise<void> {
    return this.#native.writeSysctls(path, { ...values });
  }

  async tcpConnections(path: string, onlyOpen = false): Promise<readonly TcpConnection[]> {
    return readTcpTable(await this.#native.tcpTable(path), onlyOpen);
  }

  limitRate(path: string, limit: RateLimit, interfaces: readonly string[]): Promise<void> {
    return explained(`limit the rate of ${path}`, this.#native.limitRate(path, limit, interfaces));
  }

  setReturnRoutes(path: string, routes: readonly ReturnRoute[]): Promise<void> {
    return explained(`set the return routes of ${path}`, this.#native.setReturnRoutes(path, [...routes]));
  }

  countClients(path: string): Promise<ClientPackets> {
    return explained(`count the clients of ${path}`, this.#native.countClients(path));
  }

  unansweredClients(path: string): Promise<readonly UnansweredClient[]> {
    return explained(`list the connections of ${path}`, this.#native.unansweredClients(path));
  }

  async enableIpv6(path: string | null, interfaceName: string, enabled: boolean): Promise<void> {
    try {
      // With slashes, because an interface's name may contain dots.
      const settings = `net/ipv6/conf/${interfaceName}`;
      // The order matters: the link-local address appears when IPv6 is enabled, and must skip duplicate address detection too. Namespaces
      // created by Weft already have this setting; others may not.
      const on = { [`${settings}/accept_dad`]: "0", [`${settings}/disable_ipv6`]: "0" };
      await this.#native.writeSysctls(path, enabled ? on : { [`${settings}/disable_ipv6`]: "1" });
    } catch (error) {
      if ((error as { code?: string }).code !== "ENOENT") throw error;
      if (enabled) throw new WeftError("UNAVAILABLE", `cannot enable IPv6 on ${interfaceName}: this kernel has no IPv6`, { cause: error });
    }
  }
}

/** Converts failures of the host into errors for the API. */
async function explained<T>(what: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    const { code, message } = error as { code?: string; message: string };
    const denied = code === "EPERM" || code === "EACCES";
    throw new WeftError(
      denied ? "PERMISSION_DENIED" : "UNAVAILABLE",
      `cannot ${what}: ${message}${denied ? "; run the daemon as root" : ""}`,
      { cause: error },
    );
  }
}
