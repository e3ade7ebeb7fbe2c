// Turns the user's request (subnets, ranges, gateways, or nothing) into a network's subnets: a pure function of the request, existing
// networks, and what the host itself needs (reserved-prefixes.ts). Errors have Docker's wording, followed by the value and the remedy.

import { addressInUse, invalidArgument } from "../base/errors.ts";
import { option, remedy, say } from "../base/phrase.ts";
import { type Address, addressBits, addressRange, type Family, formatAddress, parseAddress } from "../net/address.ts";
import { comparePrefixes, containsAddress, containsPrefix, firstAddress, formatPrefix, type Prefix, parsePrefix } from "../net/prefix.ts";
import { PrefixSet } from "../net/prefix-set.ts";
import type { IpamConfig } from "../records/records.ts";
import { chooseDefaultSubnet, type Taken } from "./default-pools.ts";
import type { SubnetPlan, SubnetRequest } from "./ipam.ts";
import { defaultGateway, reservedAddresses, reservedAs } from "./pool.ts";
import { describeReserved, type ReservedPrefix } from "./reserved-prefixes.ts";

export interface WantedSubnet {
  readonly request: SubnetRequest;
  /** If isAny reports true, any free subnet will do. */
  readonly subnet: Prefix;
}

/** The subnets that the user names, and one for each enabled family without any. Throws INVALID_ARGUMENT. */
export function wantedSubnets(plan: Pick<SubnetPlan, "requests" | "enableIpv4" | "enableIpv6" | "withoutGateway">): WantedSubnet[] {
  const wanted = plan.requests.map((request) => ({ request, subnet: namedSubnet(request) }));
  for (const { request, subnet } of wanted) {
    if (subnet?.family === 6 && !plan.enableIpv6) {
      throw invalidArgument(say`subnet ${request.subnet!} is IPv6, but IPv6 is not enabled on this network: add ${option("ipv6")}`);
    }
    if (subnet?.family === 4 && !plan.enableIpv4) {
      throw invalidArgument(`subnet ${request.subnet} is IPv4, but IPv4 is disabled on this network: leave out --ipv4=false`);
    }
  }
  // Without a subnet, it is unknown which pool a range or gateway belongs to.
  const unplaced = wanted.find(({ request, subnet }) => subnet === null && (request.ipRange || request.gateway || hasAux(request)));
  if (unplaced !== undefined) {
    const { ipRange, gateway } = unplaced.request;
    const what = ipRange ? `ip-range ${ipRange}` : gateway ? `gateway ${gateway}` : "auxiliary addresses";
    throw invalidArgument(say`invalid ${what}: it needs a subnet (${option("subnet")})`);
  }
  const named = wanted.filter((entry): entry is WantedSubnet => entry.subnet !== null);
  if (plan.enableIpv4 && !named.some(({ subnet }) => subnet.family === 4)) named.unshift({ request: {}, subnet: anySubnet(4) });
  if (plan.enableIpv6 && !named.some(({ subnet }) => subnet.family === 6)) named.push({ request: {}, subnet: anySubnet(6) });
  return named.map(({ request, subnet }) => ({
    request: plan.withoutGateway?.[subnet.family] ? { ...request, withoutGateway: true } : request,
    subnet,
  }));
}

/** Throws INVALID_ARGUMENT, ADDRESS_IN_USE or RESOURCE_EXHAUSTED. */
export function planSubnets(plan: SubnetPlan): IpamConfig[] {
  const wanted = wantedSubnets(plan);
  const named = wanted.map(({ subnet }) => subnet).filter((subnet) => !isAny(subnet));
  checkSubnets(named, plan);
  const own: Taken[] = named.map((prefix) => ({ prefix, what: " of the same network" }));
  const choose = (family: Family, length: number | undefined): Prefix => {
    const taken = [...takenPrefixes(plan), ...own];
    const chosen = chooseDefaultSubnet(plan.space, family, taken, plan.ulaGlobalId, length, yielding(plan));
    own.push({ prefix: chosen, what: " of the same network" });
    return chosen;
  };
  return wanted.map(({ request, subnet }) => {
    const usual = subnet.family === 4 ? plan.ipv4Length : undefined;
    const final = isAny(subnet) ? choose(subnet.family, request.subnet === undefined ? usual : subnet.length) : subnet;
    return configure(final, request);
  });
}

/** What subnets chosen by Weft must not overlap. */
export function takenPrefixes({ networks, host, joinsHost }: SubnetPlan): Taken[] {
  const needed = host.filter(({ claim }) => claim === "needed" || (claim === "attached" && joinsHost));
  return [...networks.map(networkSubnet), ...needed];
}

/** What else the host can reach, in the order in which it is ignored. The wider a prefix is, the less likely its addresses are in use. */
function yielding({ host, joinsHost }: SubnetPlan): ReservedPrefix[][] {
  const order = ["routed", "diverted", ...(joinsHost ? [] : ["attached"]), "used"];
  const claimed = [...host, ...host.flatMap(surroundings)].filter(({ claim }) => order.includes(claim));
  const groups = Map.groupBy(claimed, ({ claim, prefix }) => order.indexOf(claim) * 1000 + prefix.length);
  return [...groups.entries()].sort(([a], [b]) => a - b).map(([, group]) => group);
}

const VPC_LENGTH = 16;

/** A host only has a route for its own subnet. The rest of its VPC or LAN, usually in the same /16, lies behind the default route. */
function surroundings({ prefix, claim, what }: ReservedPrefix): ReservedPrefix[] {
  if (prefix.family !== 4 || prefix.length <= VPC_LENGTH || claim === "routed") return [];
  const hostBits = BigInt(addressBits(4) - VPC_LENGTH);
  return [{ prefix: { family: 4, value: (prefix.value >> hostBits) << hostBits, length: VPC_LENGTH }, claim: "routed", what }];
}

const networkSubnet = ({ name, prefix }: SubnetPlan["networks"][number]): Taken => ({ prefix, what: ` of network ${name}` });

const hasAux = (request: SubnetRequest): boolean => Object.keys(request.auxAddresses ?? {}).length > 0;

/** Reports whether a subnet is 0.0.0.0/N or ::/N, which means any subnet of this size. */
export const isAny = (subnet: Prefix): boolean => subnet.value === 0n;
const anySubnet = (family: Family): Prefix => ({ family, value: 0n, length: 0 });

function namedSubnet(request: SubnetRequest): Prefix | null {
  return request.subnet ? parsePrefix(request.subnet) : null;
}

/** Throws INVALID_ARGUMENT if no network can have this subnet. */
export function checkRange(subnet: Prefix): void {
  const kind = addressRange(firstAddress(subnet));
  if (kind === "multicast" || kind === "loopback" || kind === "broadcast" || (subnet.family === 4 && subnet.value >> 28n === 15n)) {
    throw invalidArgument(`invalid subnet ${formatPrefix(subnet)}: interfaces can't have ${kind} addresses; choose a private subnet`);
  }
  if (subnet.length < 8 || (subnet.family === 6 && subnet.length < 32)) {
    throw invalidArgument(
      `invalid subnet ${formatPrefix(subnet)}: larger than a ${subnet.family === 4 ? "/8" : "/32"}; choose a smaller subnet`,
    );
  }
}

/** Throws if a network can't have these subnets, or if they overlap others. */
export function checkSubnets(
  subnets: readonly Prefix[],
  { networks, host, joinsHost }: Pick<SubnetPlan, "networks" | "host" | "joinsHost">,
): void {
  for (const subnet of subnets) checkRange(subnet);
  const others = new PrefixSet(networks.map(networkSubnet));
  const used = new PrefixSet(host.filter(({ claim }) => claim === "used" || (joinsHost && claim === "attached")));
  for (const subnet of subnets) {
    const other = others.overlapping(subnet) ?? used.overlapping(subnet);
    if (other !== undefined) throw overlap(subnet, describeReserved(other));
  }
  const sorted = [...subnets].sort(comparePrefixes);
  sorted.forEach((subnet, index) => {
    const before = sorted[index - 1];
    if (before !== undefined && containsPrefix(before, subnet)) throw overlap(subnet, `${formatPrefix(before)} of the same network`);
  });
}

function overlap(subnet: Prefix, other: string): Error {
  const address = formatPrefix(subnet);
  return addressInUse(
    say`Pool overlaps with other one on this address space: ${address} overlaps ${other}; ${remedy`choose another ${option("subnet")}, or omit it to get a free one`}`,
    { address, overlaps: other },
  );
}

/** Throws INVALID_ARGUMENT or ADDRESS_IN_USE if the range, the gateway or auxiliary addresses don't fit the subnet. */
export function configure(subnet: Prefix, request: SubnetRequest): IpamConfig {
  let ipRange: string | null = null;
  if (request.ipRange) {
    const range = parsePrefix(request.ipRange, "ip-range");
    if (range.family !== subnet.family)
      throw invalidArgument(`invalid ip-range ${request.ipRange}: parent subnet is an IPv${subnet.family} block`);
    if (range.length < subnet.length) {
      throw invalidArgument(`invalid ip-range ${request.ipRange}: CIDR block is bigger than its parent subnet ${formatPrefix(subnet)}`);
    }
    if (!containsPrefix(subnet, range)) {
      throw invalidArgument(`invalid ip-range ${request.ipRange}: parent subnet ${formatPrefix(subnet)} doesn't contain ip-range`);
    }
    ipRange = formatPrefix(range);
  }
  const chosen = request.withoutGateway ? null : defaultGateway(subnet);
  const gateway = request.gateway ? inside(subnet, request.gateway, "gateway") : chosen;
  const auxAddresses: Record<string, string> = Object.create(null); // names are the user's, `__proto__` among them
  const seen = new Set(gateway === null ? [] : [gateway.value]);
  for (const [name, text] of Object.entries(request.auxAddresses ?? {})) {
    const address = inside(subnet, text, "auxiliary address");
    if (seen.has(address.value)) {
      throw addressInUse(
        `Address already in use: auxiliary address ${name}=${text} is also the gateway's or another auxiliary address; choose another`,
      );
    }
    seen.add(address.value);
    auxAddresses[name] = formatAddress(address);
  }
  return { subnet: formatPrefix(subnet), ipRange, gateway: gateway === null ? null : formatAddress(gateway), auxAddresses };
}

function inside(subnet: Prefix, text: string, what: string): Address {
  const address = parseAddress(text, what);
  if (address.family !== subnet.family) throw invalidArgument(`invalid ${what} ${text}: parent subnet is an IPv${subnet.family} block`);
  if (!containsAddress(subnet, address)) {
    throw invalidArgument(`invalid ${what} ${text}: parent subnet ${formatPrefix(subnet)} doesn't contain this address`);
  }
  if (reservedAddresses(subnet).some((reserved) => reserved.value === address.value)) {
    throw invalidArgument(`invalid ${what} ${text}: it is ${reservedAs(subnet)}; choose another`);
  }
  return address;
}
