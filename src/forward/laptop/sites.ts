// The names under which a browser reaches the network.
//
//   http://web.shop.localhost:9480        the port that a domain would lead to. Browsers resolve such names themselves
//   http://5000.web.shop.localhost:9480   port 5000. The network's name may be left out in both
//   http://web.shop:5000                  with localhost:9480 as proxy
import { compareText } from "../../base/text.ts";
import { isAmbiguous } from "../projects.ts";
import { type Name, withoutNetwork } from "../protocol.ts";
import type { Target } from "./specs.ts";

/** Ports of common programs that don't speak HTTP: mail, DNS, LDAP, TLS, databases and brokers. */
const NOT_HTTP = [
  ...[21, 22, 25, 53, 110, 143, 389, 443, 445, 465, 587, 636, 993, 995, 1025, 1433, 1521, 1883, 2181, 3306, 4222, 4369, 5432, 5671, 5672],
  ...[6379, 7687, 8443, 8883, 9042, 9092, 9300, 11_211, 25_672, 26_257, 27_017, 33_060],
];
const CONTAINER_ID = /^[0-9a-f]{12}$/;

/** Returns the service or else the sandbox that has the name, which may end with the network's. */
export function findName(names: readonly Name[], network: string, given: string): Name | undefined {
  const wanted = given.toLowerCase();
  const has = (one: string): boolean => [one, `${one}.${network}`].some((text) => text.toLowerCase() === wanted);
  return names.find(({ name, aliases }) => [name, ...aliases].some(has));
}

/** Reads a `Host` such as "5000.web.shop.localhost:9480". `port` null: it names none. Null: it is no such name. */
export function parseLocalName(host: string): { readonly name: string; readonly port: number | null } | null {
  const [, port, name] = /^(?:(\d{1,5})\.)?(\w[\w.-]*)\.localhost\.?(?::\d+)?$/i.exec(host) ?? [];
  return name === undefined ? null : { name, port: port === undefined ? null : Number(port) };
}

/**
 * Returns the address for a browser. `labels`: "web", "5000.web" or a pattern. Django and Tomcat refuse hosts with "_", which Compose's
 * networks have. Without the network's name, browsers would take each site for another's, and withhold its cookies from the others.
 */
export const siteUrl = (labels: string, network: string, webPort: number): string =>
  `http://${labels}.${asLabel(network)}.localhost:${webPort}`;

const asLabel = (network: string): string => network.replaceAll("_", "-");

/** Reverses `siteUrl`: "web.shop-default" -> "web.shop_default". */
export function withNetworkName(name: string, network: string): string {
  const bare = withoutNetwork(name, asLabel(network));
  return bare === name ? name : `${bare}.${network}`;
}

export interface Site extends Target {
  readonly url: string;
}

/** Compose gives a container the name of its service as an alias. */
function shortestName({ name, aliases, isService, composeService }: Name, names: readonly Name[]): string {
  const usable = aliases.filter((alias) => (isService ? composeService?.endsWith(`/${alias}`) : !CONTAINER_ID.test(alias)));
  return [name, ...usable.filter((alias) => !composeService || !isAmbiguous(names, alias))].sort((a, b) => a.length - b.length)[0]!;
}

/** The sites that are worth listing, services first. `forwarded`: what has its own port. */
export function listSites(names: readonly Name[], network: string, webPort: number, forwarded: readonly Target[]): Site[] {
  const sites = new Map<string, Site>();
  const listed = names.filter(({ memberOf }) => memberOf === "").map((entry) => ({ entry, name: shortestName(entry, names) }));
  listed.sort((a, b) => Number(b.entry.isService) - Number(a.entry.isService) || compareText(a.name, b.name));
  for (const { entry, name } of listed) {
    const isForwarded = (port: number): boolean =>
      forwarded.some((one) => findName([entry], network, one.name) !== undefined && (one.port === port || entry.ports.length === 0));
    const ports = entry.ports.length === 0 && entry.isService ? [entry.httpPort] : entry.ports;
    for (const port of ports.filter((one) => !NOT_HTTP.includes(one))) {
      const url = siteUrl(port === entry.httpPort ? name : `${port}.${name}`, network, webPort);
      if (!isForwarded(port) && !sites.has(url)) sites.set(url, { name, port, url });
    }
  }
  return [...sites.values()];
}

/** Returns a proxy auto-config file that sends the network's names to the port, and everything else directly. */
export const proxyScript = (network: string, webPort: number): string =>
  `function FindProxyForURL(url, host) {\n  return dnsDomainIs(host, ${JSON.stringify(`.${network.toLowerCase()}`)}) ? "PROXY 127.0.0.1:${webPort}" : "DIRECT";\n}\n`;
