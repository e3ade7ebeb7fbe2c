// Collects the base chains of all firewalls on a host: those in nftables, which include iptables-nft's, and those of legacy iptables.
import { type FilterTable, type Iptables, VARIANTS, type Variant } from "../iptables.ts";
import { iptablesChain } from "./from-iptables.ts";
import { nftBaseChains, nftRules } from "./from-nft.ts";
import type { BaseChain } from "./rule.ts";

/** Runs a `list` command of nft. Returns "" if the object doesn't exist. */
export type List = (what: string) => Promise<string>;
export type Firewalls = (hook: "forward" | "input") => Promise<BaseChain[]>;

/** Stands for the name of a legacy table, as in "ip6 iptables-legacy". */
export const LEGACY = "iptables-legacy";

/** Reads each object only once. */
export function readOnce<T>(read: (what: string) => Promise<T>): (what: string) => Promise<T> {
  const known = new Map<string, Promise<T>>();
  return (what) => known.getOrInsertComputed(what, read);
}

/** A table that can't be read is left out, so nothing is said about it. */
export async function readLegacyTables(iptables: Pick<Iptables, "hasLegacy" | "read">): Promise<Map<Variant, FilterTable>> {
  const present = VARIANTS.filter(({ family, backend }) => backend === "legacy" && iptables.hasLegacy(family));
  return new Map(await Promise.all(present.map(async (one) => [one, await iptables.read(one).catch(() => new Map())] as const)));
}

/** A chain of nftables is only listed when a packet reaches it, because Kubernetes has thousands. */
export function firewallsOf(list: List, tables: ReadonlyMap<Variant, FilterTable> = new Map()): Firewalls {
  const rules = readOnce((chain) => list(`chain ${chain}`).then(nftRules));
  const legacy = [...tables].filter(([{ backend }]) => backend === "legacy");
  return async (hook) => [
    ...nftBaseChains(await list("chains"), hook).map((base) => ({ ...base, rules: (chain: string) => rules(`${base.table} ${chain}`) })),
    ...legacy.map(([{ family }, table]) => iptablesChain(table, hook.toUpperCase(), `${family === 4 ? "ip" : "ip6"} ${LEGACY}`)),
  ];
}

/** Reports whether packets of this family pass the chain. */
export const isForFamily = ({ table }: BaseChain, family: 4 | 6): boolean => !table.startsWith(family === 4 ? "ip6 " : "ip ");

/** The command that edits the chain, if it is one of iptables. */
export function iptablesOf({ table, name }: BaseChain): string | null {
  const [family, own] = table.split(" ");
  if (!["INPUT", "FORWARD"].includes(name) || family === "inet" || (own !== "filter" && own !== LEGACY)) return null;
  return `${family}tables${own === LEGACY ? "-legacy" : ""}`;
}

/** "chain INPUT of the nftables table ip filter". `name`: of another chain in the same table. */
export const chainText = (chain: BaseChain, name = chain.name): string =>
  `chain ${name} of ${chain.table.endsWith(LEGACY) ? iptablesOf(chain) : `the nftables table ${chain.table}`}`;

/** The chains to which the base chain jumps. Their names tell which program has written it. */
export const targetsOf = async ({ name, rules }: BaseChain): Promise<string[]> => (await rules(name)).flatMap(({ target }) => target ?? []);
