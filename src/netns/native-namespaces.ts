// Manages network namespaces with the native addon's netlink calls.
import { readFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { WeftError } from "../base/errors.ts";
import type { Native } from "../ports/native.ts";
import type { NetworkNamespaces } from "./namespaces.ts";
import { readTcpTable } from "./tcp-table.ts";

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

/** Returns the namespaces of this host. */
export const nativeNamespaces = (native: Native): NetworkNamespaces => ({
  async create(path) {
    await explained(`create the network namespace ${path}`, native.createNamespace(path, sysctls()));
  },
  delete: (path) => explained(`delete the network namespace ${path}`, native.deleteNamespace(path)),
  inode: (path) => native.namespaceInode(path),
  async files(folder) {
    try {
      return await readdir(folder);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  },
  linkNames: async (path) => (await native.links(path)).map((link) => link.name),
  async linkWithMac(path, mac) {
    if (native.namespaceInode(path) === null) return null;
    return (await native.links(path)).find((link) => link.mac === mac)?.name ?? null;
  },
  hasHostLink: (name) => native.linkIndex(name) !== null,
  hostLinks: () => native.links(null),
  deleteHostLink: (name) => explained(`delete interface ${name}`, native.deleteLink(null, name)),
  hostRouting: () => native.routing(null),
  hostNextHops: (addresses) => native.nextHops(null, [...addresses]),
  pingFromHost: (from, to, limitMs) => native.ping(from, [...to], limitMs),
  async defaultGateways(path) {
    const { routes } = await native.routing(path);
    return ["0.0.0.0/0", "::/0"].flatMap((any) => {
      const [first] = routes.filter(({ destination }) => destination === any).sort((a, b) => (a.metric ?? 0) - (b.metric ?? 0));
      return first?.gateway ?? [];
    });
  },
  deleteLink: (path, name) => explained(`delete interface ${name} in ${path}`, native.deleteLink(path, name)),
  async addresses(path) {
    const all = await native.addresses(path);
    return all.map(({ interfaceName, address, prefixLength }) => ({ interfaceName, address: `${address}/${prefixLength}` }));
  },
  configure: (path, config) => explained(`configure interface ${config.name}`, native.configureInterface(path, config)),
  resume: (path, config) => explained(`configure interface ${config.name}`, native.resumeInterface(path, config)),
  async resumeAll(interfaces) {
    const resumed = await native.resumeInterfaces(interfaces.map(({ path, config }) => ({ namespace: path, config })));
    return resumed.map((one) => one === true);
  },
  announce: (path, interfaceName, addresses) => native.announceAddresses(path, interfaceName, [...addresses]),
  deleteRoutes: (path, routes) => native.deleteRoutes(path, [...routes]),
  writeSysctls: (path, values) => native.writeSysctls(path, { ...values }),
  tcpConnections: async (path, onlyOpen = false) => readTcpTable(await native.tcpTable(path), onlyOpen),
  limitRate: (path, limit, interfaces) => explained(`limit the rate of ${path}`, native.limitRate(path, limit, interfaces)),
  setReturnRoutes: (path, routes) => explained(`set the return routes of ${path}`, native.setReturnRoutes(path, [...routes])),
  countClients: (path) => explained(`count the clients of ${path}`, native.countClients(path)),
  unansweredClients: (path) => explained(`list the connections of ${path}`, native.unansweredClients(path)),
  abortConnections: (path, peers) => explained(`end connections of ${path}`, native.abortConnections(path, [...peers])),
  async enableIpv6(path, interfaceName, enabled) {
    try {
      // With slashes, because an interface's name may contain dots.
      const settings = `net/ipv6/conf/${interfaceName}`;
      // The order matters: the link-local address appears when IPv6 is enabled, and must skip duplicate address detection too. Namespaces
      // created by Weft already have this setting; others may not.
      const on = { [`${settings}/accept_dad`]: "0", [`${settings}/disable_ipv6`]: "0" };
      await native.writeSysctls(path, enabled ? on : { [`${settings}/disable_ipv6`]: "1" });
    } catch (error) {
      if ((error as { code?: string }).code !== "ENOENT") throw error;
      if (enabled) throw new WeftError("UNAVAILABLE", `cannot enable IPv6 on ${interfaceName}: this kernel has no IPv6`, { cause: error });
    }
  },
});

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
