// Keeps containers with outbound rules from leaving through a Docker bridge that they are on, too. The rules are on the host's end of the
// veth, so NET_RAW and NET_ADMIN don't get past them.
//
//   table bridge   passes ARP, neighbour discovery, and packets from the container's address to its subnet or to a group. It marks those
//                  that the bridge delivers to the host
//   table inet     passes marked packets only if they answer a connection, and clears the mark. Bridges have no conntrack in many kernels
//
// The rules go by the veth's random name, because Docker gives a container's address and MAC to the next one. So rules that outlive their
// container match nothing. Both tables outlive the daemon.
import { parted, phraseOf } from "../base/phrase.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { formatPrefix, parseInterfaceAddress } from "../net/prefix.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import type { Nft } from "./nft.ts";
import { chain, quoted } from "./table.ts";

/** A port of a kernel bridge, whose container may only reach its neighbours there. */
export interface ConfinedPort {
  readonly interfaceName: string;
  /** The container's, with prefix lengths. */
  readonly addresses: readonly string[];
}

const FAMILIES = ["bridge", "inet"] as const;
export type Chains = Readonly<Record<(typeof FAMILIES)[number], readonly string[]>>;

/** A table in each of the two families. bridge-closures.ts has a second pair. */
export interface GuardTables<Port> {
  readonly name: string;
  /** For at least one port. */
  readonly chains: (ports: readonly Port[]) => Chains;
}

/** It has none of the bits that Kubernetes, Calico and Tailscale route by. */
const MARK = "0x00002057";
const DISCOVERY = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, mld-listener-report, mld2-listener-report }";

function portRules({ addresses }: ConfinedPort): string[] {
  const rules = addresses.flatMap((text) => {
    const [own, subnet] = [bareAddress(text), formatPrefix(parseInterfaceAddress(text).prefix)];
    if (!isIpv6(own))
      return ["meta protocol arp accept", `meta protocol ip ip saddr ${own} ip daddr { ${subnet}, 224.0.0.0/4, 255.255.255.255 } accept`];
    return [
      `meta protocol ip6 ip6 saddr ${own} ip6 daddr { ${subnet}, ff00::/8 } accept`,
      `meta protocol ip6 ip6 saddr { ${own}, fe80::/10, :: } ip6 daddr { ${subnet}, fe80::/10, ff02::/16 } ${DISCOVERY} accept`,
    ];
  });
  return [...rules, "drop"];
}

/** `hook`: "prerouting" limits all of a container's packets to its subnet, and "forward" only those for its neighbours. */
export function confiningChains(ports: readonly ConfinedPort[], hook: "prerouting" | "forward"): Chains {
  const names = ports.map(({ interfaceName }) => quoted(interfaceName));
  const bridge = [
    ...ports.flatMap((port, at) => chain(`port${at}`, portRules(port))),
    ...chain(
      hook,
      [`iifname vmap { ${names.map((name, at) => `${name} : goto port${at}`).join(", ")} }`],
      `type filter hook ${hook} priority -300`,
    ),
    ...chain("delivered", ["meta protocol arp accept", `meta protocol ip6 ${DISCOVERY} accept`, `meta mark set ${MARK}`]),
    ...chain("input", [`iifname { ${names.join(", ")} } goto delivered`], "type filter hook input priority 300"),
  ];
  // The first hook after the bridge decides, before others can change the mark. With br_netfilter, prerouting has run earlier.
  const hooks = { prerouting: -199, input: -300, forward: -300 };
  const inet = [
    ...chain("marked", ["ct direction reply meta mark set 0 accept", "drop"]),
    ...Object.entries(hooks).flatMap(([name, priority]) =>
      chain(name, [`meta mark ${MARK} goto marked`], `type filter hook ${name} priority ${priority}`),
    ),
  ];
  return { bridge, inet };
}

export const GUARD: GuardTables<ConfinedPort> = { name: "weft_guard", chains: (ports) => confiningChains(ports, "prerouting") };

/** The commands that replace both tables. Without ports, they delete them. */
export function guardRules<Port>({ name, chains }: GuardTables<Port>, ports: readonly Port[]): string {
  const removal = FAMILIES.map((family) => `table ${family} ${name}\ndelete table ${family} ${name}\n`).join("");
  if (ports.length === 0) return removal;
  const lines = chains(ports);
  return removal + FAMILIES.map((family) => `table ${family} ${name} {\n${lines[family].join("\n")}\n}\n`).join("");
}

const listGuard = (nft: Pick<Nft, "list">, name: string): Promise<string[]> =>
  Promise.all(FAMILIES.map((family) => nft.list(`table ${family} ${name}`).catch(() => "")));

/** Reports whether the kernel has one of the tables with this name. */
export const hasGuard = async (nft: Pick<Nft, "list">, name: string): Promise<boolean> =>
  (await listGuard(nft, name)).some((text) => text !== "");

/** Calls must not overlap. None rejects: a failure becomes a warning, because the host's other rules don't depend on these. */
export class BridgeGuard<Port> {
  /** Null: the kernel has the rules. */
  warning: Diagnostic | null = null;
  readonly #tables: GuardTables<Port>;
  readonly #nft: Pick<Nft, "apply" | "list">;
  readonly #changed: (generation: number | null) => void;
  /** Null: there has been no plan yet, so the tables of an earlier daemon stay. */
  #wanted: string | null = null;
  /** How the kernel listed the tables after the last change. */
  #listing: readonly string[] = [];

  /** `changed` is called after each transaction, with the generation of the kernel's rules before it. */
  constructor(tables: GuardTables<Port>, nft: Pick<Nft, "apply" | "list">, changed: (generation: number | null) => void) {
    this.#tables = tables;
    this.#nft = nft;
    this.#changed = changed;
  }

  async follow(ports: readonly Port[] = []): Promise<void> {
    const [before, wanted] = [this.#wanted, guardRules(this.#tables, ports)];
    this.#wanted = wanted;
    if (wanted !== before && (ports.length > 0 || (await hasGuard(this.#nft, this.#tables.name)))) await this.#send(wanted);
    if (ports.length === 0) this.warning = null;
  }

  /** Restores the tables if another program has changed them, or if the kernel refused them. */
  async audit(): Promise<void> {
    if (this.#wanted === null || this.#wanted === guardRules(this.#tables, [])) return;
    const found = await listGuard(this.#nft, this.#tables.name);
    if (found.some((text, at) => text === "" || text !== this.#listing[at])) await this.#send(this.#wanted);
  }

  async #send(commands: string): Promise<void> {
    this.#listing = [];
    try {
      this.#changed(await this.#nft.apply(commands));
      this.#listing = await listGuard(this.#nft, this.#tables.name);
      this.warning = null;
    } catch (error) {
      const [message] = parted(phraseOf(error as Error));
      const reason = /Error: (.*)/.exec(message)?.[1] ?? message;
      this.warning = diagnostic(
        "egress-unenforced",
      )`containers can bypass their outbound rules through Docker's bridges, because nftables refused the table bridge ${this.#tables.name} (${reason}): ${remedy`use a kernel with CONFIG_NF_TABLES_BRIDGE, or only Weft's networks`}`;
    }
  }
}
