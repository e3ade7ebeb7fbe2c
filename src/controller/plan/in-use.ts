// The subnets and ports that a host uses for other things than the cluster: how it lists them in its row, and what managers conclude from
// such a row (changes/ask-hosts.ts).
import type { PortAnswer, SubnetUse } from "../../cluster/protocol.ts";
import { IN_USE_MAX, type InUse } from "../../cluster/rows.ts";
import { type ReservedPrefix, reservedPrefixes } from "../../ipam/reserved-prefixes.ts";
import { byProgram } from "../../nat/listeners.ts";
import { allOwnAddresses, isOnEveryHost } from "../../net/own-addresses.ts";
import { containsPrefix, formatPrefix, type Prefix, prefixesOverlap, tryParsePrefix } from "../../net/prefix.ts";
import { NO_PORT, portsOverlap, textOf } from "../../records/published-ports.ts";
import type { PublishedPort } from "../../records/records.ts";
import type { ApplyContext, ViewContext } from "../state/context.ts";
import { attachedSubnets, hostNeeds, subnetsOf } from "./host-conflicts.ts";

type SubnetContext = Pick<ViewContext, "drivers" | "namespaces" | "nameServers" | "state">;

interface UsedSubnet {
  readonly prefix: Prefix;
  readonly what: string;
  readonly isRoute: boolean;
}

/** `who`: this host's name in messages. */
async function usedSubnets(context: SubnetContext, who: string): Promise<UsedSubnet[]> {
  const attached = (await attachedSubnets(context)).map((prefix) => ({ prefix, what: `, which ${who} is attached to`, isRoute: false }));
  const own = [...context.state.networks.values()].filter(({ cluster }) => !cluster);
  const networks = subnetsOf(own).map(({ name, prefix }) => ({ prefix, what: ` of network ${name} on ${who}`, isRoute: false }));
  const reserved = reservedPrefixes(await hostNeeds(context), who)
    .filter(({ claim }) => claim !== "needed")
    .map(({ prefix, what, claim }) => ({ prefix, what, isRoute: claim !== "attached" }));
  return [...attached, ...networks, ...reserved];
}

/** If a route leads to more than the subnet, that doesn't mean that anything is there. */
const useOf = (subnet: Prefix, used: readonly UsedSubnet[]): UsedSubnet | undefined =>
  used.find(({ prefix, isRoute }) => !isRoute && prefixesOverlap(subnet, prefix)) ??
  used.find(({ prefix }) => containsPrefix(subnet, prefix));

/** What this host uses in the subnets. A cluster network can't have such a subnet on all hosts. */
export async function usedWithin(context: SubnetContext, subnets: readonly Prefix[], who = "this host"): Promise<ReservedPrefix[]> {
  const used = await usedSubnets(context, who);
  return subnets.flatMap((subnet) => useOf(subnet, used) ?? []).map(({ prefix, what }) => ({ prefix, claim: "used", what }));
}

/** This host's row. */
export async function inUseHere(context: SubnetContext & Pick<ApplyContext, "nat">, who: string): Promise<InUse> {
  const { nat, state } = context;
  const subnets = new Map<string, NonNullable<InUse["subnets"]>[number]>();
  for (const { prefix, what, isRoute } of await usedSubnets(context, who)) {
    const text = formatPrefix(prefix);
    if (subnets.get(text)?.isRoute ?? true) subnets.set(text, { prefix: text, what, isRoute });
  }
  const listening = ((await nat?.listeners()) ?? []).map((one) => ({ ...one, port: one.hostPort, count: 1 }));
  const publishedBy = (kind: string, { name, ports }: { readonly name: string; readonly ports: readonly PublishedPort[] }) =>
    ports.filter(({ hostPort }) => hostPort !== NO_PORT).map((port) => ({ ...port, reason: `${kind} ${name} uses it` }));
  const ports = [
    ...[...state.sandboxes.values()].flatMap((sandbox) => publishedBy("sandbox", sandbox)),
    ...[...state.services.values()].flatMap((service) => (service.cluster ? [] : publishedBy("service", service))),
    // Weft keeps sockets on the ports that it publishes.
    ...listening
      .filter((one) => state.ports.findConflict(one) === undefined)
      .map((port) => ({ ...port, reason: byProgram(port.hostPort) })),
  ];
  const bounded = <T>(list: T[]): T[] | null => (list.length > IN_USE_MAX ? null : list);
  // Its own ports don't stand in the way of ports that it would never open.
  if (nat?.skipsClusterPorts) return { subnets: bounded([...subnets.values()]), ports: [], addresses: [] };
  return {
    subnets: bounded([...subnets.values()]),
    ports: bounded(ports.map(({ protocol, hostAddress, hostPort, count, reason }) => ({ protocol, hostAddress, hostPort, count, reason }))),
    addresses: bounded(allOwnAddresses()),
  };
}

/** A row is parsed once, because each new network is compared with all of them. */
const parsed = new WeakMap<InUse, readonly UsedSubnet[]>();

/** What the host with this row uses in the subnets. Null: the row doesn't tell. */
export function subnetsInRow(row: InUse, subnets: readonly Prefix[]): SubnetUse[] | null {
  if (row.subnets === null) return null;
  const read = ({ prefix: text, ...rest }: NonNullable<InUse["subnets"]>[number]): UsedSubnet[] => {
    const prefix = tryParsePrefix(text);
    return prefix === null ? [] : [{ prefix, ...rest }];
  };
  if (!parsed.has(row)) parsed.set(row, row.subnets.flatMap(read));
  return subnets
    .flatMap((subnet) => useOf(subnet, parsed.get(row)!) ?? [])
    .map(({ prefix, what }) => ({ prefix: formatPrefix(prefix), what }));
}

/** Which of the ports the host with this row can't open. Null: the row doesn't tell. */
export function portsInRow({ ports: used, addresses }: InUse, ports: readonly PublishedPort[]): PortAnswer | null {
  if (used === null || addresses === null) return null;
  const own = ports.filter(({ hostAddress }) => hostAddress === null || isOnEveryHost(hostAddress) || addresses.includes(hostAddress));
  return {
    reasons: Object.fromEntries(
      own.flatMap((port) => {
        const other = used.find((one) => portsOverlap(port, one));
        return other === undefined ? [] : [[textOf(port), other.reason]];
      }),
    ),
    addresses: own.flatMap(({ hostAddress }) => hostAddress ?? []),
  };
}
