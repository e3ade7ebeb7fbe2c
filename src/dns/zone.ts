// What names mean inside a sandbox, as a pure function of the stored endpoints. The names of a network are always computed completely from
// its members, so a lost event can't leave a stale name.
//
//   member of network `web`: sandbox api, alias db, id 3f2a..., hostname h   answers to api, db, 3f2a..., h and each with .web
//   the same, as a container of a Compose project                            tasks.db too, which local replicas don't hide from others
//   service shop on it, with a VIP                                           the VIP answers to shop, and its members to tasks.shop
//   its members sleep, and all have the alias db                             the VIP answers to db too, so that a client can wake them
//   the same with a laptop among the members                                 likewise, so that the laptop gets those clients
//
// The name a.b.c is first looked up as a whole on each of the client's networks, then as a.b on network c, then as a on network b.c. The
// first match with an address of the requested family is the answer. If several members of a network have the name, the answer contains all
// of them. If the name only matches without such an address, the answer is "no data", and upstream servers aren't asked.

import { addressBytes, parseAddress } from "../net/address.ts";
import { encodeName, isEncodable } from "../net/dns-name.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { ipv6Of } from "../records/ipv6.ts";
import type { EndpointRecord, NetworkRecord, SandboxRecord, ServiceRecord } from "../records/records.ts";

export interface Member {
  readonly endpoint: Pick<EndpointRecord, "name" | "aliases" | "addedAlias" | "interfaceName" | "ipv4" | "ipv6">;
  readonly sandbox: Pick<SandboxRecord, "id" | "hostname" | "exposed" | "ports" | "sysctls" | "engine" | "asleep">;
  /**
   * How far away its host is; infinite if that host is down. Of several members with the same name, the nearest come first. Absent: it is
   * on this host.
   */
  readonly distance?: number;
  /** Whether the sandbox's program has ended, so that nothing answers there. */
  readonly hasEnded?: boolean;
  /** Its name as a member of services. Absent: the sandbox's id. */
  readonly key?: string;
  /** Its Compose project. */
  readonly project?: string;
  /** Of a replica on this host: the name of its Compose service. */
  readonly composeName?: string;
}

/** A service on a network. */
export interface NamedService {
  readonly service: ServiceRecord;
  /** The VIP, unless the name leads to the members themselves. */
  readonly endpoint: EndpointRecord;
  /** The keys of the members that currently serve. */
  readonly serving: readonly string[];
  /** The keys of all members except laptops. Absent: they all serve. */
  readonly all?: readonly string[];
  /** Whether a laptop is a member. */
  readonly hasLaptop?: boolean;
}

export interface Host {
  /** For example "api.web", as in PTR and SRV records. */
  readonly fullName: string;
  readonly ipv4: Uint8Array | null;
  readonly ipv6: Uint8Array | null;
  /** Ports that the sandbox publishes or exposes. */
  readonly serves: readonly { readonly protocol: string; readonly first: number; readonly last: number }[];
  readonly isElsewhere?: true;
  readonly project?: string;
  /** Of a container on this host: its name. */
  readonly container?: string;
  /** Of Docker's container on this host: the names that Docker's resolver has for it, in lower case. */
  readonly dockerNames?: readonly string[];
  /** Of a VIP: the service's members. */
  readonly members?: readonly Host[];
  /** Of a VIP that answers to a name of its members: who would answer to it otherwise. */
  readonly replaced?: readonly Host[];
}

export interface NetworkNames {
  /** In lower case. */
  readonly network: string;
  /** Docker's name for it, in lower case, which names may end with too. */
  readonly engineName?: string;
  /** In lower case. */
  readonly hosts: { get(name: string): readonly Host[] | undefined };
  /** For names that end with the network's. Absent: the same as `hosts`. */
  readonly qualified?: NetworkNames["hosts"];
  /** By address bytes as hexadecimal digits. */
  readonly addresses: ReadonlyMap<string, Host>;
}

/** All names of a network, before a member's own view changes any. */
export interface Zone extends NetworkNames {
  readonly hosts: ReadonlyMap<string, readonly Host[]>;
}

export const SHORT_ID_DIGITS = 12;

/** All names of a member on its network, in the order in which Docker lists them. */
function memberNames({ endpoint, sandbox }: Member): string[] {
  return [...new Set([endpoint.name, ...endpoint.aliases, sandbox.id.slice(0, SHORT_ID_DIGITS), sandbox.hostname])];
}

/** As in Swarm, this name lists the replicas on all hosts. */
export const tasksOf = (name: string): string => `tasks.${name}`;

/** Only for the aliases of Compose containers. Docker's own resolver has no such names. */
function taskNames({ endpoint, project }: Member): string[] {
  return project === undefined ? [] : endpoint.aliases.filter((alias) => alias !== endpoint.name).map(tasksOf);
}

const bytesOf = (address: string | null): Uint8Array | null => (address === null ? null : addressBytes(parseAddress(bareAddress(address))));

/** A host outside the networks, with at most one address of each family. */
export function hostAt(fullName: string, addresses: readonly string[]): Host {
  const of = (isSix: boolean): Uint8Array | null => bytesOf(addresses.find((one) => isIpv6(one) === isSix) ?? null);
  return { fullName, ipv4: of(false), ipv6: of(true), serves: [] };
}

function servedBy({ exposed, ports }: Member["sandbox"]): Host["serves"] {
  return [
    ...exposed.map(({ protocol, ports: { first, last } }) => ({ protocol, first, last })),
    ...ports.map(({ protocol, port, count }) => ({ protocol, first: port, last: port + count - 1 })),
  ];
}

export function networkNames(
  network: Pick<NetworkRecord, "name" | "composeName">,
  members: readonly Member[],
  services: readonly NamedService[] = [],
): Zone {
  const hosts = new Map<string, Host[]>();
  const addresses = new Map<string, Host>();
  const bySandbox = new Map<string, Listed>();
  const places = new Map<Host, Proximity>();
  for (const member of members) {
    const { endpoint, sandbox, distance = 0, hasEnded = false, key = sandbox.id } = member;
    const fullName = `${endpoint.name}.${network.name}`;
    const [ipv4, ipv6] = [bytesOf(endpoint.ipv4), bytesOf(ipv6Of(sandbox, endpoint))];
    const host: Host = {
      fullName,
      ipv4,
      ipv6,
      serves: servedBy(sandbox),
      ...asContainer(member),
      ...(member.distance !== undefined && { isElsewhere: true }),
      ...(member.project !== undefined && { project: member.project }),
    };
    if (distance > 0 || hasEnded) places.set(host, { distance, hasEnded });
    for (const name of new Set([...memberNames(member), ...taskNames(member)].map((one) => one.toLowerCase()))) {
      hosts.getOrInsert(name, []).push(host);
    }
    for (const address of [host.ipv4, host.ipv6]) if (address !== null) addresses.set(addressKey(address), host);
    bySandbox.set(key, { host, member });
  }
  if (places.size > 0) for (const [name, all] of hosts) if (all.length > 1) hosts.set(name, bestFirst(all, places));
  const vips = services.map((one) => ({ ...one, vip: vipOf(network, one, bySandbox) }));
  for (const one of vips)
    if ((one.service.sleep !== undefined || one.hasLaptop) && one.service.mode === "vip") addSharedNames(one, bySandbox, hosts);
  for (const one of vips) addService(one, bySandbox, hosts, addresses);
  const engineName = network.composeName?.toLowerCase();
  return { network: network.name.toLowerCase(), ...(engineName !== undefined && { engineName }), hosts, addresses };
}

interface Listed {
  readonly host: Host;
  readonly member: Member;
}
type ServiceWithVip = NamedService & { readonly vip: Host };

const lower = (names: readonly string[]): string[] => names.map((name) => name.toLowerCase());

function asContainer({ endpoint, sandbox: { engine, asleep } }: Member): Pick<Host, "container" | "dockerNames"> {
  if (engine === undefined) return asleep?.container === undefined ? {} : { container: asleep.container.name };
  const known = endpoint.aliases.filter((alias) => alias !== endpoint.addedAlias);
  return { container: endpoint.name, ...(engine === "docker" && { dockerNames: lower([endpoint.name, ...known]) }) };
}

function vipOf(network: Pick<NetworkRecord, "name">, named: NamedService, bySandbox: ReadonlyMap<string, Listed>): Host {
  const { service, endpoint, serving, all = serving } = named;
  return {
    ...{ fullName: `${service.name}.${network.name}`, ipv4: bytesOf(endpoint.ipv4), ipv6: bytesOf(endpoint.ipv6) },
    serves: service.ports.map(({ protocol, port, count }) => ({ protocol, first: port, last: port + count - 1 })),
    members: all.flatMap((key) => bySandbox.get(key)?.host ?? []),
  };
}

/**
 * Gives the VIP the aliases that all members have. A container loses its address when it is stopped, so its own names count as well; its
 * placeholder has them as aliases. A name that led to this host doesn't come to lead to others.
 */
function addSharedNames(
  { vip, serving, all = serving }: ServiceWithVip,
  bySandbox: ReadonlyMap<string, Listed>,
  hosts: Map<string, Host[]>,
): void {
  const [first = [], ...others] = all.flatMap((key) => {
    const { endpoint, sandbox } = bySandbox.get(key)?.member ?? {};
    if (endpoint === undefined || sandbox === undefined) return [];
    return [lower([...endpoint.aliases, ...(sandbox.engine === undefined ? [] : [endpoint.name, sandbox.hostname])])];
  });
  for (const name of new Set(first.filter((one) => others.every((names) => names.includes(one))))) {
    const replaced = hosts.get(name)!;
    const isHere = replaced.some((host) => vip.members!.includes(host) && !host.isElsewhere);
    const rest = replaced.filter((host) => !vip.members!.includes(host) && !(isHere && host.isElsewhere));
    hosts.set(name, [{ ...vip, replaced }, ...rest]);
  }
}

/** The names of a network from the view of one of its members: programs expect their own aliases to lead to themselves. */
export function seenFrom(names: NetworkNames, { ipv4, ipv6 }: Pick<EndpointRecord, "ipv4" | "ipv6">): NetworkNames {
  const get = (name: string): readonly Host[] | undefined => {
    const found = names.hosts.get(name);
    if (!found?.some(({ replaced }) => replaced !== undefined)) return found;
    const own = names.addresses.get(addressKey(bytesOf(ipv4 ?? ipv6)!))!;
    return found.some(({ members }) => members?.includes(own)) ? [own] : found;
  };
  return { ...names, hosts: { get } };
}

interface Proximity {
  readonly distance: number;
  readonly hasEnded: boolean;
}
const HERE: Proximity = { distance: 0, hasEnded: false };

/**
 * The nearest come first. Members whose programs have ended are left out unless there are no others. The same goes for members on hosts
 * that are down: the name exists in any case, and this host may be the one that is cut off.
 */
function bestFirst(all: readonly Host[], places: ReadonlyMap<Host, Proximity>): Host[] {
  const placeOf = (host: Host): Proximity => places.get(host) ?? HERE;
  const isUp = (host: Host): boolean => placeOf(host).distance < Number.POSITIVE_INFINITY;
  const running = all.filter((host) => !placeOf(host).hasEnded);
  const known = running.length > 0 ? running : [...all];
  const living = known.filter(isUp);
  return (living.length > 0 ? living : known).sort((a, b) => placeOf(a).distance - placeOf(b).distance || 0);
}

/**
 * A service doesn't share its name and aliases: a sandbox with the same name, which may be one of its members, isn't found by it. Without
 * members, the names still exist, but have no addresses.
 */
function addService(
  { service, vip, serving }: ServiceWithVip,
  bySandbox: ReadonlyMap<string, Listed>,
  hosts: Map<string, Host[]>,
  addresses: Map<string, Host>,
): void {
  const found = serving.flatMap((id) => bySandbox.get(id)?.host ?? []);
  const members = found.length === 0 ? [{ ...vip, ipv4: null, ipv6: null }] : found;
  for (const name of [service.name, ...service.aliases].map((one) => one.toLowerCase())) {
    hosts.set(name, service.mode === "vip" ? [vip] : members);
    hosts.set(tasksOf(name), members);
  }
  for (const address of [vip.ipv4, vip.ipv6]) if (address !== null) addresses.set(addressKey(address), vip);
}

/** The names of a network from the view of a member with links: the alias of a link takes precedence over other names. */
export function withLinks(names: NetworkNames, links: EndpointRecord["links"]): NetworkNames {
  if (links.length === 0) return names;
  const get = (name: string): readonly Host[] | undefined => {
    const link = links.find(({ alias }) => alias.toLowerCase() === name);
    return names.hosts.get(link === undefined ? name : link.target.toLowerCase());
  };
  return { ...names, hosts: { get } };
}

/** Looks up `name`, which is in lower case. The matches are ordered by preference. Returns null if there is none. */
export function findHosts(networks: readonly NetworkNames[], name: string): readonly (readonly Host[])[] | null {
  const found: (readonly Host[])[] = [];
  for (const { hosts } of networks) {
    const all = hosts.get(name);
    if (all !== undefined) found.push(all);
  }
  for (let dot = name.lastIndexOf("."); dot > 0; dot = name.lastIndexOf(".", dot - 1)) {
    const network = name.slice(dot + 1);
    for (const one of networks) {
      if (one.network !== network && one.engineName !== network) continue;
      const all = (one.qualified ?? one.hosts).get(name.slice(0, dot));
      if (all !== undefined) found.push(all);
    }
  }
  return found.length === 0 ? null : found;
}

/** The addresses of one family in the first match that has any. */
export function addressesOf(found: readonly (readonly Host[])[], family: "ipv4" | "ipv6"): Uint8Array[] {
  for (const hosts of found) {
    const addresses = hosts.map((host) => host[family]).filter((address) => address !== null);
    if (addresses.length > 0) return addresses;
  }
  return [];
}

/** The host with the address in a name in in-addr.arpa or ip6.arpa; null if there is none, or no such name. */
export function findAddress(networks: readonly NetworkNames[], name: string): Host | null {
  const key = reverseKey(name);
  if (key === null) return null;
  for (const { addresses } of networks) {
    const host = addresses.get(key);
    if (host !== undefined) return host;
  }
  return null;
}

const addressKey = (address: Uint8Array): string => Buffer.from(address).toString("hex");

/** RFC 1035 section 3.5 and RFC 3596 section 2.5: the name contains the address's digits in reverse order. */
function reverseKey(name: string): string | null {
  if (name.endsWith(".in-addr.arpa")) {
    const parts = name.slice(0, -".in-addr.arpa".length).split(".").reverse();
    if (parts.length !== 4 || !parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) <= 255)) return null;
    return addressKey(Uint8Array.from(parts, Number));
  }
  const nibbles = /^((?:[0-9a-f]\.){32})ip6\.arpa$/.exec(name)?.[1];
  return nibbles === undefined ? null : [...nibbles.replaceAll(".", "")].reverse().join("");
}

/** Encodes a host's full name for a record. Returns null if the name of the network or sandbox doesn't consist of DNS labels. */
export const encodedFullName = (host: Host): Uint8Array | null => (isEncodable(host.fullName) ? encodeName(host.fullName) : null);
