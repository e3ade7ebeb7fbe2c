// Follows the first packet of a published port's client through iptables' chain FORWARD, including Weft's own chains. A port counts as open
// if it was opened for some clients.
import { isPrivateAddress } from "../net/address.ts";
import { bareAddress } from "../net/text.ts";
import { contains, GATEWAY_NAME } from "./forwarded-packet.ts";
import { INPUT_CHAIN, WIDENED } from "./input-mirror.ts";
import type { FilterTable } from "./iptables.ts";
import { LAST_CHAIN } from "./iptables-rules.ts";
import { type Condition, dropsAll, isProtocol, portRanges, type Rule, rulesIn } from "./iptables-syntax.ts";
import { translates } from "./rules.ts";
import type { Publication } from "./types.ts";

export const USER_CHAIN = "DOCKER-USER";
/** A rule for more ports than this isn't about one of them. ufw-docker has one for 0:32767. */
const NAMED_PORTS_MAX = 1024;

/**
 * "denied": a rule closes it on purpose. "closed": no rule opens it. "unchecked": a rule of INPUT closes it, whose conditions Weft can't
 * check. "early": a rule drops the packet before the copy of INPUT sees it.
 */
export type Verdict = "open" | "denied" | "closed" | "unchecked" | "early";

export interface Client {
  readonly table: FilterTable;
  readonly port: Publication;
  readonly gateways: ReadonlySet<string>;
  /** The interfaces with a default route. */
  readonly uplinks: readonly string[];
}

export interface Judgement {
  /** Without `userRule`. */
  readonly verdict: Verdict;
  /** The number of a rule in DOCKER-USER that drops the packet, although it isn't about this port. */
  readonly userRule?: number;
  /** A rule for this port opens it to certain sources. */
  readonly isLimited?: true;
}

interface Walk extends Client {
  /** Whether to go on as if DOCKER-USER had returned the packet. */
  readonly isExempt?: true;
  /** The client is in none of these prefixes. */
  readonly outside?: readonly string[];
}

/** The rules that a packet took, from FORWARD to the one that decided. */
type Path = readonly { readonly chain: string; readonly at: number; readonly rule: Rule }[];

/** Reports whether DOCKER-USER has the rules of github.com/chaifeng/ufw-docker. */
export const hasUfwDocker = (table: FilterTable): boolean =>
  rulesIn(table.get(USER_CHAIN)).some(({ target }) => /^ufw6?-docker-logging-deny$/.test(target));

export function judge(client: Client): Judgement {
  const path = follow(client, "FORWARD", false);
  const verdict = verdictOf(client, path);
  const step = path?.find(({ chain }) => chain === USER_CHAIN);
  if (verdict === "open" && path?.some(({ rule }) => namesPort(rule) && sourceOf(rule) !== undefined)) return { verdict, isLimited: true };
  if (verdict === "open" || path === null || step === undefined) return { verdict };
  // That chain is there to close Docker's `ports:`.
  if (client.port.isOfDocker || path.some(({ chain, rule }) => isOfUfwRoute(chain) || isAboutPort(rule))) return { verdict: "denied" };
  const behind = (outside: readonly string[]): Verdict =>
    verdictOf(client, follow({ ...client, isExempt: true, outside }, "FORWARD", false));
  const spared = rulesIn(client.table.get(USER_CHAIN))
    .slice(0, step.at)
    .flatMap((rule) => (rule.target === "RETURN" ? (sourceOf(rule) ?? []) : []));
  const [ofAll, ofOthers] = [behind([]), behind(spared)];
  // It may only be meant for the clients that the chain lets pass.
  if (ofAll === "denied" || (ofAll === "open" && ofOthers !== "open")) return { verdict: ofAll };
  return { verdict: ofAll, userRule: step.at + 1 };
}

/** Reports whether the port is open to any source address. `isExempt` skips the chain DOCKER-USER. */
export function admitsAll(client: Client, isExempt?: true): boolean {
  const walk = { ...client, outside: [client.port.family === 4 ? "0.0.0.0/0" : "::/0"], ...(isExempt && { isExempt }) };
  return verdictOf(client, follow(walk, "FORWARD", false)) === "open";
}

const isOfUfwRoute = (chain: string): boolean => /^ufw6?-user-forward$/.test(chain);
const isCopy = (chain: string): boolean => chain === INPUT_CHAIN || /^WEFT-\d/.test(chain);
const isPortOption = ({ option, isNegated }: Condition): boolean => /dports?$|dstport$/.test(option) && !isNegated;
const namesPort = ({ conditions, target }: Rule): boolean => target !== INPUT_CHAIN && conditions.some(isPortOption);
const sourceOf = ({ conditions }: Rule): string | undefined => conditions.find((one) => one.option === "-s" && !one.isNegated)?.value;

const isAboutPort = ({ conditions }: Rule): boolean =>
  conditions.some((one) =>
    isPortOption(one)
      ? portRanges(one.value).every(({ first, last }) => last - first < NAMED_PORTS_MAX)
      : one.option === "-o" && !one.isNegated && !one.value.endsWith("+"),
  );

function verdictOf({ table }: Client, path: Path | null): Verdict {
  const forward = table.get("FORWARD");
  if (path === null) return forward?.policy === "DROP" ? "closed" : "open";
  const { chain, at, rule } = path.at(-1)!;
  if (rule.target === "ACCEPT") return "open";
  if (table.get(chain)!.rules[at]!.includes(WIDENED)) return "unchecked";
  if (isCopy(chain)) return namesPort(rule) ? "denied" : "closed";
  if (!dropsAll(rule) || isOfUfwRoute(chain)) return "denied";
  return path[0]!.at < forward!.rules.indexOf(`-j ${LAST_CHAIN}`) ? "early" : "closed";
}

/**
 * Null: the packet returns from the chain. `isMeant`: a rule on the way here was about this port. `isInUser`: the way led through
 * DOCKER-USER.
 */
function follow(walk: Walk, name: string, isMeant: boolean, isInUser = false): Path | null {
  for (const [at, rule] of rulesIn(walk.table.get(name)).entries()) {
    const { conditions, target, isGoto } = rule;
    if (target === USER_CHAIN && walk.isExempt) continue;
    const known = conditions.map((one) => holds(one, walk) ?? (isInUser && isFromUplink(one, walk) ? true : null));
    if (known.includes(false)) continue;
    const isCertain = !known.includes(null);
    const isChosen = isInUser && choosesClients(walk, rule, known);
    // Docker, libvirt and VPNs accept all that comes from their own interfaces, which opens nothing to other machines.
    const counts = isCertain || isMeant || namesPort(rule) || name.includes("ufw") || target === INPUT_CHAIN;
    const step = { chain: name, at, rule };
    if (target === "ACCEPT" && (counts || isChosen)) return [step];
    if (target === "RETURN" && (isCertain || (isChosen && name === USER_CHAIN))) return null;
    if (["DROP", "REJECT"].includes(target) && isCertain) return [step];
    if (!walk.table.has(target) || !counts) continue;
    const rest = follow(walk, target, isMeant || namesPort(rule), isInUser || target === USER_CHAIN);
    if (rest !== null && (isCertain || rest.at(-1)!.rule.target === "ACCEPT")) return [step, ...rest];
    if (isCertain && isGoto) return null;
  }
  return null;
}

/** Reports whether the rule picks clients for this port, or from the internet. Rules for private sources are usually for containers. */
function choosesClients({ table }: Walk, rule: Rule, known: readonly (boolean | null)[]): boolean {
  if (namesPort(rule)) return isAboutPort(rule);
  if (rule.conditions.some(({ option }, at) => option === "-i" && known[at] === null)) return false;
  const source = sourceOf(rule);
  if (source !== undefined) return !hasUfwDocker(table) && !isPrivateAddress(bareAddress(source));
  return rule.conditions.some(({ module }) => ["set", "geoip", "iprange"].includes(module));
}

const isNamed = (pattern: string, name: string): boolean =>
  pattern.endsWith("+") ? name.startsWith(pattern.slice(0, -1)) : pattern === name;

const isFromUplink = ({ option, isNegated, value }: Condition, { uplinks }: Walk): boolean =>
  option === "-i" && uplinks.length > 0 && uplinks.every((name) => isNamed(value, name) !== isNegated);

const lengthOf = (prefix: string): number => Number(prefix.split("/")[1]);
const isWithin = (inner: string, outer: string): boolean => lengthOf(inner) >= lengthOf(outer) && contains(outer, bareAddress(inner));

/** `value`: the flags to look at, and those of them that must be set, as in "FIN,SYN,RST,ACK SYN". */
function matchesSyn(value: string): boolean {
  const [mask = "", set] = value.split(" ");
  return set === (/SYN|ALL/.test(mask) ? "SYN" : "NONE");
}

/** Null: it depends on the client. */
function holds({ module, option, isNegated, value }: Condition, { port, gateways, outside = [] }: Walk): boolean | null {
  const covers = (number: number): boolean => portRanges(value).some(({ first, last }) => first <= number && number <= last);
  const isAnywhere = ["0.0.0.0", "::"].includes(port.hostAddress);
  const tests: Readonly<Record<string, () => boolean | null>> = {
    "": () => (["tcp", "udp", "sctp"].includes(module) ? true : null),
    "-s": () => (outside.some((prefix) => isWithin(value, prefix)) ? false : null),
    "-i": () => (value === "lo" || gateways.has(value) || GATEWAY_NAME.test(`"${value}"`) ? false : null),
    "-o": () => isNamed(value, port.interfaceName),
    "-d": () => contains(value, port.target),
    "--dst-range": () => contains(value, port.target),
    "--dst-type": () => /UNICAST/.test(value),
    "-p": () => isProtocol(value, port.protocol),
    "--ctproto": () => isProtocol(value, port.protocol),
    "--tcp-flags": () => matchesSyn(value),
    "--dport": () => covers(port.targetPort),
    "--dports": () => covers(port.targetPort),
    "--ports": () => covers(port.targetPort) || null,
    "--ctorigdstport": () => covers(translates(port) ? port.hostPort : port.targetPort),
    "--ctorigdst": () => (!translates(port) ? contains(value, port.target) : isAnywhere ? null : contains(value, port.hostAddress)),
    "--ctstate": () => /NEW/.test(value) || (/DNAT/.test(value) && translates(port)),
    "--state": () => /NEW/.test(value),
    "--ctdir": () => value === "ORIGINAL",
    "--physdev-is-bridged": () => false,
  };
  const result = tests[option]?.() ?? null;
  return result === null ? null : result !== isNegated;
}
