// Writes the legacy table of iptables as nft would list it, so that foreign-rules.ts can follow packets through it. Conditions that aren't
// translated stay as they are, and count as unknown there.
import type { List } from "./forwarded-packet.ts";
import type { FilterTable } from "./iptables.ts";

/** The name of the made-up tables. */
export const LEGACY = "iptables-legacy";

const VERDICTS = ["ACCEPT", "DROP", "REJECT", "RETURN"];

function translated(rule: string, ip: string, table: FilterTable): string {
  const protocol = / ?-p (\w+)/.exec(rule)?.[1];
  const named = (key: string) => (_: string, not: string | undefined, value: string) => `${key} ${not ? "!= " : ""}${value}`;
  return rule
    .replace(/-m comment --comment (?:"(?:[^"\\]|\\.)*"|\S+) /, "")
    .replace(/-m (?:conntrack|state|tcp|udp|multiport) /g, "")
    .replace(/(?<=(?:^| )-[io] \S+)\+/g, "*")
    .replace(/(! )?(?<!\S)-i (\S+)/, named("iifname"))
    .replace(/(! )?(?<!\S)-o (\S+)/, named("oifname"))
    .replace(/(! )?(?<!\S)-s (\S+)/, named(`${ip} saddr`))
    .replace(/(! )?(?<!\S)-d (\S+)/, named(`${ip} daddr`))
    .replace(/(! )?(?<!\S)-p (\S+)/, named("meta l4proto"))
    .replace(/(! )?--dports? (\S+)/, (all, not, ports: string) => named(`${protocol} dport`)(all, not, ports.replaceAll(":", "-")))
    .replace(/(! )?--(?:ct)?state (\S+)/, (all, not, states: string) => named("ct state")(all, not, states.toLowerCase()))
    .replace(/-([jg]) (\S+).*$/, (_, kind: string, target: string) => {
      if (table.has(target)) return `${kind === "j" ? "jump" : "goto"} ${target}`;
      return VERDICTS.includes(target) ? target.toLowerCase() : "log";
    });
}

/** Returns a function that also lists these tables. */
export function withLegacy(list: List, tables: readonly (readonly [family: 4 | 6, table: FilterTable])[]): List {
  const named = new Map(tables.map(([family, table]) => [family === 4 ? "ip" : "ip6", table]));
  return async (what) => {
    const [kind, ip = "", name, chain = ""] = what.split(" ");
    const table = named.get(ip);
    if (name === LEGACY) return (table?.get(chain)?.rules ?? []).map((rule) => translated(rule, ip, table!)).join("\n");
    const base = Array.from(named, ([family, one]) => {
      const policy = one.get("FORWARD")?.policy.toLowerCase() ?? "accept";
      return `table ${family} ${LEGACY} {\n\tchain FORWARD {\n\t\ttype filter hook forward priority filter; policy ${policy};\n\t}\n}\n`;
    });
    return (await list(what)) + (kind === "chains" ? base.join("") : "");
  };
}
