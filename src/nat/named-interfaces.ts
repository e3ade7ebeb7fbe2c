// Finds the firewall rules that users have written for an interface. They stop matching when a new network gives it another name.
import { native } from "../ports/native.ts";
import { hostIptables } from "./iptables.ts";
import { CHAINS } from "./iptables-rules.ts";
import { Nft } from "./nft.ts";
import { chainText, type Firewalls, firewallsOf, iptablesOf, readLegacyTables } from "./walker/firewalls.ts";
import type { BaseChain, Rule } from "./walker/rule.ts";

/** Docker writes its rules again for each new network, also through firewalld. */
const OF_DOCKER = { tables: / (docker-bridges|firewalld)$/, chains: /^DOCKER(?!-USER$)/ };
/** Kubernetes has thousands of chains, and none of them is for a bridge of Docker. */
const OF_KUBERNETES = /^(KUBE|cali)-/;

const namesIt = ({ conditions }: Rule, field: "in" | "out", name: string): boolean =>
  conditions.some((one) => one.field === field && one.values.includes(name));

/** Before version 28, Docker also writes into FORWARD. It only drops there between the containers of one bridge. */
function isUsersRule(rule: Rule, name: string, isInForward: boolean): boolean {
  const isIn = namesIt(rule, "in", name);
  const isOut = namesIt(rule, "out", name);
  return isInForward ? rule.action === "drop" && isIn !== isOut : isIn || isOut;
}

async function chainsBelow(base: BaseChain, name: string): Promise<string[]> {
  const found: string[] = [];
  const reached = new Set([base.name]);
  for (const chain of reached) {
    if ([OF_DOCKER.chains, OF_KUBERNETES, CHAINS].some((pattern) => pattern.test(chain))) continue;
    const rules = await base.rules(chain);
    const isInForward = chain === "FORWARD" && iptablesOf(base) !== null;
    if (rules.some((rule) => isUsersRule(rule, name, isInForward))) found.push(chainText(base, chain));
    for (const { action, target } of rules) if (action === "jump" || action === "goto") reached.add(target!);
  }
  return found;
}

/** Returns the chains with such a rule, as in "chain ufw-user-input of the nftables table ip filter". */
export async function chainsNaming(name: string, firewalls: Firewalls): Promise<string[]> {
  const bases = [...(await firewalls("input")), ...(await firewalls("forward"))].filter(({ table }) => !OF_DOCKER.tables.test(table));
  const found = await Promise.all(bases.map((base) => chainsBelow(base, name)));
  return [...new Set(found.flat())];
}

/** The firewalls of this host, as they are now. */
export async function hostFirewalls(): Promise<Firewalls> {
  const nft = new Nft(native());
  return firewallsOf((what) => nft.list(what), await readLegacyTables(hostIptables));
}
