// Undoes Docker's firewall policy for Weft's networks. Docker sets the policy of iptables' chain FORWARD to DROP, which also drops whatever
// the host forwards for other programs. Weft keeps a chain of its own there:
//
//   -A FORWARD -j WEFT-FORWARD                    always the last rule, so that all rules of others come first
//   -A WEFT-FORWARD -o GATEWAY -j ACCEPT          the table `inet weft` decides what may enter a network
//   -A WEFT-FORWARD -o DOCKER-BRIDGE -j RETURN    up to Docker 27, only the policy closes the unpublished ports there
//   -A WEFT-FORWARD -i GATEWAY -j ACCEPT
//
// While ufw is active, the policy is also the administrator's choice. Then only outbound traffic, its answers and traffic between hosts are
// accepted, and the ports of sleeping containers, which Docker opens past ufw while they are awake. Without Docker, there is no chain.
import { readFile } from "node:fs/promises";
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import { type FilterTable, type Iptables, VARIANTS, type Variant } from "./iptables.ts";
import type { Nft } from "./nft.ts";
import { isForwarded } from "./rules.ts";
import type { NatPlan } from "./types.ts";

export const CHAIN = "WEFT-FORWARD";
const JUMP = `-j ${CHAIN}`;

/** iptables would read other names as patterns or as several words. */
const isPlain = (name: string): boolean => /^[\w.-]+$/.test(name);

/** While ufw starts or reloads, its chains are empty for a moment, as they are after `ufw disable`. Only its settings tell which it is. */
const isUfwEnabled = async (): Promise<boolean> => /^ENABLED=["']?yes/im.test(await readFile("/etc/ufw/ufw.conf", "utf8").catch(() => ""));

/** The rules of the chain. Empty: the table needs none. */
export function chainRules({ networks, near = [], publications }: NatPlan, family: 4 | 6, table: FilterTable, isUfwOn = false): string[] {
  const forward = table.get("FORWARD");
  if (forward?.policy !== "DROP" || !forward.rules.includes("-j DOCKER-USER")) return [];
  const own = networks.filter((one) => isForwarded(one) && one[`ipv${family}`] !== null && isPlain(one.interfaceName));
  if (own.length === 0) return [];
  const gateways = own.map(({ interfaceName }) => interfaceName).sort();
  const bridges = forward.rules.flatMap((rule) => /^-o (\S+) -j DOCKER$/.exec(rule)?.[1] ?? []);
  const outbound = [...bridges.map((name) => `-o ${name} -j RETURN`), ...gateways.map((name) => `-i ${name} -j ACCEPT`)];
  const ufw = table.get(family === 4 ? "ufw-before-forward" : "ufw6-before-forward");
  const hasUfw = ufw !== undefined && (ufw.rules.length > 0 || isUfwOn);
  if (!hasUfw) return [...gateways.map((name) => `-o ${name} -j ACCEPT`), ...outbound];
  const isOwn = ({ interfaceName }: { readonly interfaceName: string }): boolean => gateways.includes(interfaceName);
  const inbound = [
    ...gateways.map((name) => `-o ${name} -m conntrack --ctstate RELATED,ESTABLISHED`),
    ...own.flatMap(({ interfaceName, transitName }) => (transitName === undefined ? [] : `-i ${transitName} -o ${interfaceName}`)),
    ...near
      .filter((one) => isOwn(one) && isPlain(one.uplink) && isIpv6(one.range) === (family === 6))
      .map(({ range, uplink, interfaceName }) => `-s ${range} -i ${uplink} -o ${interfaceName}`),
    ...publications
      .filter((one) => one.isLent && one.family === family && isOwn(one))
      .map(({ interfaceName, protocol, hostPort }) => {
        const tracked = `--ctstate DNAT --ctproto ${PROTOCOL_NUMBERS[protocol]} --ctorigdstport ${hostPort}`;
        return `-o ${interfaceName} -m conntrack ${tracked}`;
      }),
  ];
  return [...new Set(inbound.map((rule) => `${rule} -j ACCEPT`)), ...outbound];
}

/** The lines for iptables-restore that give the chain these rules, or remove it if there are none. */
export function chainChange(rules: readonly string[], table: FilterTable): string[] {
  const jumps = (table.get("FORWARD")?.rules ?? []).filter((rule) => rule === JUMP);
  // Declaring a chain empties it.
  const emptied = [`:${CHAIN} - [0:0]`, ...jumps.map(() => `-D FORWARD ${JUMP}`)];
  return [...emptied, ...(rules.length === 0 ? [`-X ${CHAIN}`] : [...rules.map((rule) => `-A ${CHAIN} ${rule}`), `-A FORWARD ${JUMP}`])];
}

/** What the table has of Weft, as a text for comparisons. */
const partIn = (table: FilterTable): string => JSON.stringify([table.get(CHAIN)?.rules, table.get("FORWARD")?.rules.at(-1) === JUMP]);

export interface DockerChainOptions {
  readonly iptables: Iptables;
  readonly nft: Pick<Nft, "list">;
  /** False: the chain is only removed. */
  readonly isWanted: boolean;
}

export class DockerChain {
  readonly #options: DockerChainOptions;
  /** The tables that Docker or Weft may have chains in, and all legacy ones. Null: they have to be read. */
  #tables: Map<Variant, FilterTable> | null = null;
  /** The last rules, and how iptables has spelt them. */
  readonly #written = new Map<Variant, { readonly rules: string; readonly part: string }>();

  constructor(options: DockerChainOptions) {
    this.#options = options;
  }

  /** Whether there are rules of which the kernel reports no changes. */
  get hasLegacy(): boolean {
    return this.#options.iptables.hasLegacy(4) || this.#options.iptables.hasLegacy(6);
  }

  /** As they were last read. */
  get legacyTables(): readonly (readonly [family: 4 | 6, table: FilterTable])[] {
    return [...(this.#tables ?? [])].flatMap(([{ family, backend }, table]) => (backend === "legacy" ? [[family, table] as const] : []));
  }

  /** Call this when other programs may have changed their rules. */
  changed(): void {
    this.#tables = null;
  }

  /** Makes the chains match the plan, and reports whether that has changed one. Call it only once at a time. */
  async follow(plan: NatPlan): Promise<boolean> {
    const { iptables, isWanted } = this.#options;
    const tables = this.#tables ?? (await this.#read());
    this.#tables = tables;
    const isUfwOn = tables.size > 0 && (await isUfwEnabled());
    let isChanged = false;
    for (const [variant, known] of tables) {
      const rulesFor = (table: FilterTable): string[] => (isWanted ? chainRules(plan, variant.family, table, isUfwOn) : []);
      const last = this.#written.get(variant);
      const text = rulesFor(known).join("\n");
      if (text === "" ? !known.has(CHAIN) : last?.rules === text && last.part === partIn(known)) continue;
      try {
        await iptables.change(variant, chainChange(rulesFor(known), known));
        const table = await iptables.read(variant);
        tables.set(variant, table);
        // Another program may have appended a rule in the meantime.
        if (table.get("FORWARD")?.rules.at(-1) === JUMP) this.#written.set(variant, { rules: text, part: partIn(table) });
        else this.#written.delete(variant);
      } catch (error) {
        this.changed();
        throw error;
      }
      isChanged = true;
    }
    return isChanged;
  }

  /** Starts no program on a host without Docker and without legacy rules. */
  async #read(): Promise<Map<Variant, FilterTable>> {
    const { iptables, nft } = this.#options;
    const tables = new Map<Variant, FilterTable>();
    for (const variant of VARIANTS) {
      const has = async (chain: string): Promise<boolean> =>
        (await nft.list(`chain ip${variant.family === 4 ? "" : 6} filter ${chain}`).catch(() => "")) !== "";
      const exists = variant.backend === "legacy" ? iptables.hasLegacy(variant.family) : (await has("DOCKER-USER")) || (await has(CHAIN));
      if (exists) tables.set(variant, await iptables.read(variant));
    }
    return tables;
  }
}

/** Removes the chains. Returns false if there are none. */
export async function removeDockerChains(iptables: Iptables, nft: Pick<Nft, "list">): Promise<boolean> {
  const chain = new DockerChain({ iptables, nft, isWanted: false });
  return await chain.follow({ networks: [], publications: [], relays: [] });
}
