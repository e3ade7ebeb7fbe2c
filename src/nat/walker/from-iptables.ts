// Reads a table as iptables-save writes it. Each rule keeps its position in its chain.
import type { FilterTable } from "../iptables.ts";
import { type Condition as Option, rulesIn, type Rule as SavedRule } from "../iptables-syntax.ts";
import { type BaseChain, type Condition, FIELDS, type Field, NOT_UNDERSTOOD, type Rule } from "./rule.ts";

const OPTIONS = FIELDS.flatMap(({ field, iptables }) => (iptables === null ? [] : { field, pattern: new RegExp(`^(${iptables})$`) }));
const ACTIONS: Readonly<Record<string, Rule["action"]>> = { ACCEPT: "accept", DROP: "drop", REJECT: "drop", RETURN: "return" };
const WITHOUT_VERDICT = /^(|LOG|NFLOG|ULOG|AUDIT|MARK|CONNMARK|TCPMSS|SET)$/;

function valuesOf(field: Field, value: string): string[] {
  if (field === "in" || field === "out") return [value.replace(/\+$/, "*")];
  if (field === "tcpFlags") return [value];
  return (/port$/i.test(field) ? value.replaceAll(":", "-") : value.toLowerCase()).split(",");
}

function conditionsOf({ module, option, isNegated, value }: Option): Condition[] {
  // Without options, these modules only repeat `-p`.
  if (option === "" && ["tcp", "udp", "sctp"].includes(module)) return [];
  const field = OPTIONS.find(({ pattern }) => pattern.test(option))?.field;
  return [field === undefined ? NOT_UNDERSTOOD : { field, isNegated, values: valuesOf(field, value) }];
}

function ruleOf({ conditions, target, isGoto }: SavedRule, table: FilterTable): Rule {
  const ofTarget = ACTIONS[target] ?? (WITHOUT_VERDICT.test(target) ? "continue" : "unknown");
  const jump = isGoto ? "goto" : "jump";
  return { conditions: conditions.flatMap(conditionsOf), action: table.has(target) ? jump : ofTarget, target };
}

/** `tableName`: as nft would call it. */
export const iptablesChain = (table: FilterTable, name: string, tableName = "filter"): BaseChain => ({
  table: tableName,
  name,
  policy: table.get(name)?.policy === "DROP" ? "drop" : "accept",
  rules: async (chain) => rulesIn(table.get(chain)).map((rule) => ruleOf(rule, table)),
});
