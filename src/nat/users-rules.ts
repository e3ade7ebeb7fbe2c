// Finds the firewall rules that users have written for a network's interface, or for a container's address. A new network changes both.
import { isIpv6 } from "../net/text.ts";
import { CHAINS } from "./iptables-rules.ts";
import { chainText, type Firewalls, iptablesOf } from "./walker/firewalls.ts";
import type { BaseChain, Field, Rule } from "./walker/rule.ts";

/** Docker writes its rules again for each new network, also through firewalld. */
const OF_DOCKER = { tables: / (docker-bridges|firewalld)$/, chains: /^DOCKER(?!-USER$)/ };
/** Kubernetes has thousands of chains, and none of them is for a bridge of Docker. */
const OF_KUBERNETES = /^(KUBE|cali)-/;

const hasValue = ({ conditions }: Rule, field: Field, value: string): boolean =>
  conditions.some((one) => one.field === field && one.values.includes(value));

/** Reports whether a user has written the rule for a certain interface or address. `isInForward`: it is in iptables' chain FORWARD. */
export type Matcher = (rule: Rule, isInForward: boolean) => boolean;

/** Docker before version 28 also writes into FORWARD. Its only drop rule there names the same bridge as input and output. */
export function forInterface(name: string): Matcher {
  return (rule, isInForward) => {
    const isIn = hasValue(rule, "in", name);
    const isOut = hasValue(rule, "out", name);
    return isInForward ? rule.action === "drop" && isIn !== isOut : isIn || isOut;
  };
}

/** A rule for a whole subnet doesn't count. */
export function forAddress(address: string): Matcher {
  const spellings = [address, `${address}/${isIpv6(address) ? 128 : 32}`];
  return (rule) => spellings.some((one) => hasValue(rule, "source", one) || hasValue(rule, "destination", one));
}

async function chainsBelow(base: BaseChain, matches: Matcher): Promise<string[]> {
  const found: string[] = [];
  const reached = new Set([base.name]);
  for (const chain of reached) {
    if ([OF_DOCKER.chains, OF_KUBERNETES, CHAINS].some((pattern) => pattern.test(chain))) continue;
    const rules = await base.rules(chain);
    const isInForward = chain === "FORWARD" && iptablesOf(base) !== null;
    if (rules.some((rule) => matches(rule, isInForward))) found.push(chainText(base, chain));
    for (const { action, target } of rules) if (action === "jump" || action === "goto") reached.add(target!);
  }
  return found;
}

/** Returns the chains with such a rule, as in "chain ufw-user-input of the nftables table ip filter". */
export async function chainsWith(matches: Matcher, firewalls: Firewalls): Promise<string[]> {
  const bases = [...(await firewalls("input")), ...(await firewalls("forward"))].filter(({ table }) => !OF_DOCKER.tables.test(table));
  const found = await Promise.all(bases.map((base) => chainsBelow(base, matches)));
  return [...new Set(found.flat())];
}
