// Copies iptables' chain INPUT, so that it also decides about clients of published ports. These clients are forwarded, so they never pass
// INPUT, where `ufw allow 443` and most guides put their rules. In FORWARD, their destination has already been translated, so the copy asks
// connection tracking for the original address and port.
//
// The copy never accepts more than the original. If a rule has a condition that can't be checked in FORWARD, it is left out if it accepts,
// and applies without that condition if it drops. The policy isn't copied, so only an explicit rule opens a port. Rules about other ports
// are left out, such as fail2ban's bans for SSH.
import type { FilterTable } from "./iptables.ts";
import { type Condition, isProtocol, portRanges, type Rule, rulesIn } from "./iptables-syntax.ts";
import type { HostPort } from "./types.ts";

export const INPUT_CHAIN = "WEFT-INPUT";
/** The comment on a rule that drops more than its original. */
export const WIDENED = "weft-cannot-check-the-original";

const NAME_MAX = 28;
/** The kernel allows 16 nested jumps, and two lead to the copy. */
const DEPTH_MAX = 13;
const LOGGING = ["LOG", "NFLOG", "ULOG", "AUDIT"];

/** The options that mean the same in both chains, by module. */
const UNCHANGED: Readonly<Record<string, RegExp>> = {
  "": /^-[sip]$/,
  tcp: /^(--sport|--tcp-flags|--tcp-option|)$/,
  udp: /^(--sport|)$/,
  sctp: /^(--sport|)$/,
  multiport: /^--sports$/,
  addrtype: /^--src-type$/,
  iprange: /^--src-range$/,
  geoip: /^--(source-country|src-cc)$/,
  recent: /^(?!--rdest|--rttl)/,
  connlimit: /^(?!--connlimit-daddr)/,
  ...Object.fromEntries(
    ["hashlimit", "length", "limit", "mac", "mark", "pkttype", "rt", "set", "tcpmss", "time"].map((name) => [name, /^/]),
  ),
};

type Ports = readonly Pick<HostPort, "protocol" | "hostPort" | "count">[];

/** The copies of INPUT and of the chains that it uses, by their names. Only send them new connections to these ports. */
export function inputMirror(table: FilterTable, ports: Ports): Map<string, string[]> {
  const chains = new Map<string, string[]>();
  const names = new Map<string, string | null>();

  /** Returns the name of the copy; null if it would be empty. `mayAccept`: all conditions on the path to it could be checked. */
  function copy(name: string, mayAccept: boolean, depth: number): string | null {
    const key = `${name} ${mayAccept}`;
    if (names.has(key)) return names.get(key)!;
    const rules = rulesIn(table.get(name)).flatMap((rule) => copyRule(rule, mayAccept, depth));
    while (rules.at(-1)?.endsWith("-j RETURN")) rules.pop();
    const own = rules.length === 0 ? null : depth === 0 ? INPUT_CHAIN : `WEFT-${chains.size + 1}-${name}`.slice(0, NAME_MAX);
    if (own !== null) chains.set(own, rules);
    names.set(key, own);
    return own;
  }

  function copyRule(rule: Rule, mayAccept: boolean, depth: number): string[] {
    const found = translated(rule, ports);
    const action = found && actionOf(rule, found.isExact, mayAccept, depth);
    return action === null ? [] : found!.matches.map((match) => `${match} ${action}`.trim());
  }

  /** Null: the rule is left out. */
  function actionOf(
    { conditions, target, isGoto, targetOptions }: Rule,
    isExact: boolean,
    mayAccept: boolean,
    depth: number,
  ): string | null {
    const widened = `-m comment --comment ${WIDENED} -j DROP`;
    // `ufw limit` counts connections in a rule without a target.
    if (target === "" || LOGGING.includes(target)) return isExact && conditions.some(({ module }) => module === "recent") ? "" : null;
    if (target === "ACCEPT") return isExact && mayAccept ? "-j ACCEPT" : null;
    if (["DROP", "REJECT", "RETURN"].includes(target)) return isExact ? `-j ${target} ${targetOptions}` : widened;
    if (!table.has(target) || target.startsWith("WEFT-") || depth === DEPTH_MAX || (isGoto && !isExact)) return widened;
    const next = copy(target, mayAccept && isExact, depth + 1);
    if (next === null) return isGoto ? "-j RETURN" : null;
    return `${isGoto ? "-g" : "-j"} ${next}`;
  }

  copy("INPUT", true, 0);
  return chains;
}

interface Translated {
  /** A packet has to match one of them. */
  readonly matches: readonly string[];
  /** False: some conditions were left out. */
  readonly isExact: boolean;
}

/** Null: the rule matches no new connection to these ports. */
function translated({ conditions }: Rule, ports: Ports): Translated | null {
  const known = conditions.map((one) => holds(one, ports));
  if (known.includes(false)) return null;
  const open = conditions.filter((_, at) => known[at] === null);
  const isOriginal = ({ option }: Condition): boolean => ["-d", "--dport", "--dports"].includes(option);
  const isUnknown = (one: Condition): boolean =>
    !isOriginal(one) &&
    (!UNCHANGED[one.module]?.test(one.option) || (["set", "hashlimit"].includes(one.module) && /\bdst|,dst/.test(one.value)));
  // A module's options only make sense together.
  const unknown = open.filter(isUnknown);
  const kept = open.filter(
    (one) => !isOriginal(one) && !unknown.some((other) => other === one || (one.module !== "" && other.module === one.module)),
  );
  const tracked = (option: string, value: string, isNegated: boolean): string => `-m conntrack ${isNegated ? "! " : ""}${option} ${value}`;
  let choices = [""];
  for (const { option, value, isNegated } of open.filter(isOriginal)) {
    const each = value.split(",").map((one) => tracked(option === "-d" ? "--ctorigdst" : "--ctorigdstport", one, isNegated));
    choices = choices.flatMap((before) => (isNegated ? [each.join(" ")] : each).map((one) => `${before} ${one}`));
  }
  // Modules that count packets come last, so that they only see those for this port.
  const [plain, modules] = [spelt(kept.filter(({ module }) => module === "")), spelt(kept.filter(({ module }) => module !== ""))];
  return { matches: choices.map((choice) => `${plain}${choice} ${modules}`.trim()), isExact: unknown.length === 0 };
}

function spelt(conditions: readonly Condition[]): string {
  const words = conditions.flatMap(({ module, option, isNegated, value }, at) => {
    const isRepeated = conditions.slice(0, at).some((one) => one.module === module && one.option === option);
    const begins = module !== "" && (conditions[at - 1]?.module !== module || isRepeated);
    return [begins ? `-m ${module}` : "", isNegated ? "!" : "", option, value];
  });
  return words.filter((word) => word !== "").join(" ");
}

/** Whether the condition holds for all new connections of other machines to these ports, or for none. Null: that depends. */
function holds({ option, isNegated, value }: Condition, ports: Ports): boolean | null {
  const values = value.split(",");
  if (["--ctstate", "--state"].includes(option) && !/[SD]NAT/.test(value)) return values.includes("NEW") !== isNegated;
  if (option === "--dst-type") return values.includes("LOCAL") !== isNegated;
  if (isNegated) return null;
  if (option === "-i" && value === "lo") return false;
  if (option === "-p") return ports.some(({ protocol }) => isProtocol(value, protocol)) ? null : false;
  if (!["--dport", "--dports"].includes(option)) return null;
  const ranges = portRanges(value);
  return ports.some(({ hostPort, count }) => ranges.some(({ first, last }) => first < hostPort + count && hostPort <= last)) ? null : false;
}
