// What Weft adds to iptables' chain FORWARD, where Docker, ufw or a final REJECT would drop its networks' traffic. It is a pure function of
// the plan and of the rules of others; docker-chain.ts applies it. The table `inet weft` still decides what may enter a network.
//
//   -j DOCKER-USER, and Docker's other rules
//   -j WEFT-DOCKER     what Docker's bridge gets past the firewall: containers' outbound traffic, its answers, and `ports:`
//   rules of ufw and of the administrator
//   -j WEFT-FORWARD    undoes the policy DROP that Docker has set
//
// WEFT-DOCKER only exists if other rules follow Docker's. So on most hosts, one rule covers all ports of a network, and containers start
// without a change here.
//
// While ufw is active, the policy is also the administrator's choice. Then WEFT-FORWARD only accepts outbound traffic, its answers and
// traffic between hosts. Without Docker's rules, there are no chains.
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import type { FilterTable } from "./iptables.ts";
import { isForwarded, translates } from "./rules.ts";
import type { NatNetwork, NatPlan, Publication } from "./types.ts";

export const DOCKER_CHAIN = "WEFT-DOCKER";
export const LAST_CHAIN = "WEFT-FORWARD";
/** The names of all of Weft's chains. */
export const CHAINS = /^WEFT-(DOCKER|FORWARD)$/;

export interface Layout {
  readonly chains: ReadonlyMap<string, readonly string[]>;
  /** All rules of FORWARD, with Weft's jumps in their places. */
  readonly forward: readonly string[];
}

/** Reports whether Weft has added this rule to FORWARD. */
export const isOwnJump = (rule: string): boolean => rule === `-j ${DOCKER_CHAIN}` || rule === `-j ${LAST_CHAIN}`;

/** iptables would read other names as patterns or as several words. */
const isPlain = (name: string): boolean => /^[\w.-]+$/.test(name);
const accepted = (matches: readonly string[]): string[] => [...new Set(matches)].map((one) => `${one} -j ACCEPT`);
const ANSWERS = "-m conntrack --ctstate RELATED,ESTABLISHED";

/** The networks that the host forwards for in one family, with their parts of the plan. */
interface Scope extends Required<Pick<NatPlan, "networks" | "near" | "publications" | "dockerSources">> {
  /** Up to Docker 27, only the policy closes the unpublished ports on Docker's bridges. These rules leave them to it. */
  readonly exceptions: readonly string[];
}

/** `isUfwOn`: ufw's settings say that it is enabled. */
export function layoutOf(plan: NatPlan, family: 4 | 6, table: FilterTable, isUfwOn = false): Layout {
  const { policy, rules = [] } = table.get("FORWARD") ?? {};
  const forward = rules.filter((rule) => !isOwnJump(rule));
  const bridges = forward.flatMap((rule) => /^-o (\S+) -j DOCKER$/.exec(rule)?.[1] ?? []);
  const scope = scopeOf(plan, family, bridges);
  const chains = new Map<string, readonly string[]>();
  const isDockers = (rule: string): boolean =>
    /(^| )-j DOCKER(-[A-Z0-9-]+)?$/.test(rule) || bridges.includes(/^-i (\S+) (?:! )?-o \1 -j ACCEPT$/.exec(rule)?.[1] ?? "");
  const behindDocker = forward.findLastIndex(isDockers) + 1;
  if (behindDocker === 0 || scope.networks.length === 0) return { chains, forward };
  const add = (at: number, name: string, added: readonly string[]): void => {
    if (added.length === 0) return;
    chains.set(name, added);
    forward.splice(at, 0, `-j ${name}`);
  };
  // Docker appends these for bridges without `enable_icc`.
  const isFollowed = forward.slice(behindDocker).some((rule) => !/^-i (\S+) -o \1 -j DROP$/.test(rule));
  const ufw = table.get(family === 4 ? "ufw-before-forward" : "ufw6-before-forward");
  if (policy === "DROP") add(forward.length, LAST_CHAIN, lastRules(scope, ufw !== undefined && (ufw.rules.length > 0 || isUfwOn)));
  if (isFollowed) add(behindDocker, DOCKER_CHAIN, dockerRules(scope));
  return { chains, forward };
}

function scopeOf({ networks, near = [], publications, dockerSources = [] }: NatPlan, family: 4 | 6, bridges: readonly string[]): Scope {
  const own = networks.filter((one) => isForwarded(one) && one[`ipv${family}`] !== null && isPlain(one.interfaceName));
  const gateways = new Set(own.map(({ interfaceName }) => interfaceName));
  const isOwn = ({ interfaceName }: Pick<NatNetwork, "interfaceName">): boolean => gateways.has(interfaceName);
  const isOfFamily = (address: string): boolean => isIpv6(address) === (family === 6);
  return {
    networks: own,
    near: near.filter((one) => isOwn(one) && isPlain(one.uplink) && isOfFamily(one.range)),
    publications: publications.filter((one) => one.family === family && isOwn(one)),
    dockerSources: dockerSources.filter((one) => isOwn(one) && (one.address === null || isOfFamily(one.address))),
    exceptions: bridges.map((name) => `-o ${name} -j RETURN`),
  };
}

function dockerRules({ publications, dockerSources, exceptions }: Scope): string[] {
  const ports = publications.filter(({ isOfDocker }) => isOfDocker);
  if (ports.length + dockerSources.length === 0) return [];
  const inbound = [
    ...dockerSources.map(({ interfaceName, address }) => `${address === null ? "" : `-d ${address} `}-o ${interfaceName} ${ANSWERS}`),
    ...portMatches(ports),
  ];
  const outbound = [
    ...dockerSources.map(({ interfaceName, address }) => `${address === null ? "" : `-s ${address} `}-i ${interfaceName}`),
    // The answers of a port whose container sleeps, or has just woken.
    ...ports.map(({ interfaceName }) => `-i ${interfaceName} -m conntrack --ctstate DNAT --ctdir REPLY`),
  ];
  return [...accepted(inbound.sort()), ...exceptions, ...accepted(outbound.sort())];
}

/** Docker lists each port of a range separately, so neighbours are joined. */
function portMatches(publications: readonly Publication[]): string[] {
  const runs = new Map<string, { first: number; last: number }[]>();
  const firstOf = (one: Publication): number => (translates(one) ? one.hostPort : one.targetPort);
  for (const one of publications.toSorted((a, b) => firstOf(a) - firstOf(b))) {
    const { interfaceName, protocol, hostAddress, target, count } = one;
    const address = ["0.0.0.0", "::"].includes(hostAddress) ? "" : ` --ctorigdst ${hostAddress}`;
    const tracked = translates(one) ? `--ctstate DNAT${address}` : `--ctorigdst ${target}`;
    const match = `-o ${interfaceName} -m conntrack ${tracked} --ctproto ${PROTOCOL_NUMBERS[protocol]}`;
    const all = runs.get(match) ?? [];
    const [first, last, before] = [firstOf(one), firstOf(one) + count - 1, all.at(-1)];
    if (before !== undefined && first <= before.last + 1) before.last = Math.max(before.last, last);
    else all.push({ first, last });
    runs.set(match, all);
  }
  return [...runs].flatMap(([match, all]) =>
    all.map(({ first, last }) => `${match} --ctorigdstport ${first}${last > first ? `:${last}` : ""}`),
  );
}

function lastRules({ networks, near, exceptions }: Scope, hasUfw: boolean): string[] {
  const gateways = networks.map(({ interfaceName }) => interfaceName).sort();
  const inbound = hasUfw
    ? [
        ...gateways.map((name) => `-o ${name} ${ANSWERS}`),
        ...networks.flatMap(({ interfaceName, transitName }) => (transitName === undefined ? [] : `-i ${transitName} -o ${interfaceName}`)),
        ...near.map(({ range, uplink, interfaceName }) => `-s ${range} -i ${uplink} -o ${interfaceName}`),
      ]
    : gateways.map((name) => `-o ${name}`);
  return [...accepted(inbound), ...exceptions, ...accepted(gateways.map((name) => `-i ${name}`))];
}
