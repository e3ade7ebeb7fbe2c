// What Weft adds to iptables' chain FORWARD, where Docker, ufw or a final REJECT would drop its networks' traffic. It is a pure function of
// the plan and of the rules of others; docker-chain.ts applies it. The table `inet weft` still decides what may enter a network.
//
//   -j DOCKER-USER, and Docker's other rules
//   -j WEFT-DOCKER     what Docker's bridge gets past the firewall: containers' outbound traffic, its answers, and `ports:`
//   rules of ufw and of the administrator
//   -j WEFT-FORWARD    what the policy or the final REJECT would drop
//   the final REJECT
//
// WEFT-DOCKER only exists if other rules follow Docker's. So on most hosts, one rule covers all ports of a network, and containers start
// without a change here.
//
// WEFT-FORWARD depends on who has closed the chain:
//
//   only Docker, by its policy      it accepts all traffic of Weft's networks
//   the administrator, with Docker  outbound traffic, traffic between hosts, and the published ports that INPUT allows (input-mirror.ts)
//   the administrator alone         only these ports
//
// A Docker that has no rules for its bridges here, as with its nftables backend, counts as none (docker-rules.ts).
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import { hasBridgeRules, isDockers, oldBridgesIn } from "./docker-rules.ts";
import { INPUT_CHAIN, inputMirror } from "./input-mirror.ts";
import type { FilterTable } from "./iptables.ts";
import { dropsAll, parseRule, rulesIn } from "./iptables-syntax.ts";
import { isForwarded, translates } from "./rules.ts";
import type { NatNetwork, NatPlan, Publication } from "./types.ts";

export const DOCKER_CHAIN = "WEFT-DOCKER";
export const LAST_CHAIN = "WEFT-FORWARD";
/** The names of all of Weft's chains. */
export const CHAINS = /^WEFT-(DOCKER|FORWARD|INPUT|\d+-.+)$/;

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
const REPLIES = "-m conntrack --ctstate DNAT --ctdir REPLY";

/** The networks that the host forwards for in one family, with their parts of the plan. */
interface Scope extends Required<Pick<NatPlan, "networks" | "near" | "publications" | "dockerSources">> {
  /** Up to Docker 27, only the policy closes the unpublished ports on Docker's bridges. These rules leave them to it. */
  readonly exceptions: readonly string[];
}

/** Reports whether ufw is active. `isEnabled`: its settings say so, although its chains may be empty while it reloads. */
export function hasUfw(table: FilterTable, isEnabled = false): boolean {
  const chain = table.get("ufw-before-forward") ?? table.get("ufw6-before-forward");
  return chain !== undefined && (chain.rules.length > 0 || isEnabled);
}

export interface LayoutOptions {
  /** Whether ufw's settings say that it is enabled. */
  readonly isUfwOn?: boolean;
  /** False: INPUT isn't copied, and opens no port. */
  readonly mirrors?: boolean;
  /** For IPv6: the table of IPv4. Up to Docker 26, only that one has Docker's rules by default. */
  readonly ipv4?: FilterTable | undefined;
  /** Whether Docker uses its nftables backend, so that its rules here are outdated. */
  readonly isDockerOnNftables?: boolean;
  /** Whether Docker's settings turn its rules off. Those that it has left still let its bridges' outbound traffic pass, but no port. */
  readonly isDockerFirewallOff?: boolean;
}

export function layoutOf(plan: NatPlan, family: 4 | 6, table: FilterTable, options: LayoutOptions = {}): Layout {
  const { isUfwOn, mirrors = true, ipv4, isDockerOnNftables = false, isDockerFirewallOff = false } = options;
  const { policy, rules = [] } = table.get("FORWARD") ?? {};
  const forward = rules.filter((rule) => !isOwnJump(rule));
  const bridges = oldBridgesIn(table);
  const scope = scopeOf(plan, family, bridges);
  const chains = new Map<string, readonly string[]>();
  if (scope.networks.length === 0) return { chains, forward };
  const add = (at: number, name: string, added: readonly string[]): void => {
    if (added.length === 0) return;
    chains.set(name, added);
    forward.splice(at, 0, `-j ${name}`);
  };
  const hasDocker = !isDockerOnNftables && hasBridgeRules(table);
  const behindDocker = hasDocker ? forward.findLastIndex((rule) => isDockers(rule, bridges)) + 1 : 0;
  const bypasses = ({ isOfDocker }: Publication): boolean => isOfDocker === true && hasDocker && !isDockerFirewallOff;
  // Docker appends these for bridges without `enable_icc`.
  const isFollowed = forward.slice(behindDocker).some((rule) => !/^-i (\S+) -o \1 -j DROP$/.test(rule));
  const rejectAt = forward.findIndex((rule, at) => at >= behindDocker && isFinal(rule, table));
  const isUfw = hasUfw(table, isUfwOn);
  let end = rejectAt < 0 ? forward.length : rejectAt;
  // ufw would log the packets as blocked.
  while (isUfw && /^-j ufw6?-(after-logging|reject|track)-forward$/.test(forward[end - 1] ?? "")) end--;

  if (rejectAt >= 0 || (policy === "DROP" && (isUfw || !hasDocker))) {
    const ports = mirrors ? scope.publications.filter((one) => translates(one) && !bypasses(one)) : [];
    const mirror = ports.length === 0 ? new Map<string, string[]>() : inputMirror(table, ports);
    const entries = mirror.size === 0 ? [] : portMatches(ports).map((match) => `${match} -j ${INPUT_CHAIN}`);
    const opensAny = [...mirror.values()].some((copies) => copies.some((rule) => rule.endsWith("-j ACCEPT")));
    const opensOutbound = hasDocker || ((isUfw || rejectAt >= 0) && ipv4 !== undefined && hasBridgeRules(ipv4));
    const exceptions = hasDocker || ipv4 === undefined ? scope.exceptions : exceptionsFor(bridgesIn(ipv4));
    if (opensOutbound || opensAny || (isUfw && ports.length > 0)) {
      for (const [name, copies] of mirror) chains.set(name, copies);
      add(end, LAST_CHAIN, [...(opensOutbound ? outboundRules({ ...scope, exceptions }) : answerRules(ports)), ...entries.sort()]);
    }
  } else if (policy === "DROP") add(end, LAST_CHAIN, openRules(scope));
  if (hasDocker && isFollowed) add(behindDocker, DOCKER_CHAIN, dockerRules(scope, scope.publications.filter(bypasses)));
  return { chains, forward };
}

/** Reports whether the rule drops all packets and does nothing else, itself or by a chain like that of `ufw default reject routed`. */
function isFinal(text: string, table: FilterTable): boolean {
  const rule = parseRule(text);
  const [first] = rulesIn(table.get(rule.target)).filter(({ target }) => !/^(NF)?LOG$/.test(target));
  return dropsAll(rule) || (rule.conditions.length === 0 && first !== undefined && dropsAll(first));
}

const exceptionsFor = (bridges: readonly string[]): string[] => bridges.map((name) => `-o ${name} -j RETURN`);

/** All bridges that Docker's own rules name, including those of internal networks. */
function bridgesIn(table: FilterTable): string[] {
  const rules = [...table].flatMap(([name, { rules }]) =>
    name === "FORWARD" ? rules.filter((rule) => rule.endsWith("-j DOCKER")) : /^DOCKER(?!-USER|-INGRESS)/.test(name) ? rules : [],
  );
  return [...new Set(rules.flatMap((rule) => /(?:^| )-o (\S+)/.exec(rule)?.[1] ?? []))].sort();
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
    exceptions: exceptionsFor(bridges),
  };
}

function dockerRules({ dockerSources, exceptions }: Scope, ports: readonly Publication[]): string[] {
  if (ports.length + dockerSources.length === 0) return [];
  const inbound = [
    ...dockerSources.map(({ interfaceName, address }) => `${address === null ? "" : `-d ${address} `}-o ${interfaceName} ${ANSWERS}`),
    ...portMatches(ports),
  ];
  const outbound = [
    ...dockerSources.map(({ interfaceName, address }) => `${address === null ? "" : `-s ${address} `}-i ${interfaceName}`),
    // The answers of a port whose container sleeps, or has just woken.
    ...ports.map(({ interfaceName }) => `-i ${interfaceName} ${REPLIES}`),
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
    const all = runs.getOrInsert(match, []);
    const [first, last, before] = [firstOf(one), firstOf(one) + count - 1, all.at(-1)];
    if (before !== undefined && first <= before.last + 1) before.last = Math.max(before.last, last);
    else all.push({ first, last });
  }
  return [...runs].flatMap(([match, all]) =>
    all.map(({ first, last }) => `${match} --ctorigdstport ${first}${last > first ? `:${last}` : ""}`),
  );
}

const gatewaysOf = (all: readonly Pick<NatNetwork, "interfaceName">[]): string[] =>
  [...new Set(all.map((one) => one.interfaceName))].sort();

function openRules({ networks, exceptions }: Scope): string[] {
  const gateways = gatewaysOf(networks);
  return [...accepted(gateways.map((name) => `-o ${name}`)), ...exceptions, ...accepted(gateways.map((name) => `-i ${name}`))];
}

function outboundRules({ networks, near, exceptions }: Scope): string[] {
  const gateways = gatewaysOf(networks);
  const inbound = [
    ...gateways.map((name) => `-o ${name} ${ANSWERS}`),
    ...networks.flatMap(({ interfaceName, transitName }) => (transitName === undefined ? [] : `-i ${transitName} -o ${interfaceName}`)),
    ...near.map(({ range, uplink, interfaceName }) => `-s ${range} -i ${uplink} -o ${interfaceName}`),
  ];
  return [...accepted(inbound), ...exceptions, ...accepted(gateways.map((name) => `-i ${name}`))];
}

/** The packets that follow the first one of a connection to these ports. */
const answerRules = (ports: readonly Publication[]): string[] =>
  accepted(gatewaysOf(ports).flatMap((name) => [`-o ${name} ${ANSWERS}`, `-i ${name} ${REPLIES}`]));
