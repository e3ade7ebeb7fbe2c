// Finds out whether other programs' firewalls block forwarded traffic of networks. A packet that passes our table can still be dropped by
// any other chain on the forward hook: Docker and ufw set its policy to drop, and firewalld rejects whatever no zone allows.
//
// The chains are read as nft lists them, and followed for one packet: a new connection from a gateway's interface to an outside address,
// and on routed networks also one from another host. Rules about other properties (ports, marks) are ignored, so a firewall that opens only
// some ports counts as closed. The contents of sets aren't known: a rule that accepts the members of a set counts, a rule that drops them
// doesn't. Other programs' tables are never changed. The warning contains the command that opens the firewall for all gateways, in the
// language of the program that configured it.
import type { Clock } from "../base/clock.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { parseAddress } from "../net/address.ts";
import { containsAddress, tryParsePrefix } from "../net/prefix.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { difference } from "./change-set.ts";
import type { Nft } from "./nft.ts";
import { isForwarded } from "./rules.ts";
import { TABLE } from "./table.ts";
import type { NatNetwork, NearRange } from "./types.ts";

/** Runs a `list` command of nft. Returns "" if the object doesn't exist. */
export type List = (what: string) => Promise<string>;

export interface Chain {
  /** "ip filter" */
  readonly table: string;
  readonly name: string;
  readonly drops: boolean;
}

interface Packet {
  readonly interfaceName: string;
  /** Interfaces of all gateways. The packet doesn't leave through any of them, unless `out` is one. */
  readonly gateways: readonly string[];
  /** The subnets of the source. The destination of a packet that leaves through a gateway is in the same network. */
  readonly subnets: readonly string[];
  readonly out: string | null;
}

type Verdict = "accept" | "drop" | "return" | null;

const CHECK_PAUSE_MS = 500;
/** A script may request the daemon's state all the time. */
const FRESH_MS = 1000;
/** The kernel allows 16 nested jumps. */
const DEPTH_MAX = 16;
/** A warning contains the command for at most this many gateways. */
const NAMED_MAX = 8;
/** The names that Weft chooses for gateways. Rules also name those that were removed, or don't exist yet. */
const GATEWAY_NAME = /^"(?:weft0|weft_gwbridge|br-weft-doors|(?:br|ov)-[0-9a-f]{12})"$/;

/** What blocks networks. The rules are read again only after the kernel's rules or the networks have changed. */
export class ForeignRules {
  obstacles: readonly string[] = [];
  /** Pairs of interfaces between which packets from other hosts' ranges don't pass: "eth0 br-a". */
  shut: ReadonlySet<string> = new Set();
  readonly #nft: Pick<Nft, "generation" | "list">;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #warn: (text: string) => void;
  /**
   * A gateway that is created with the first sandbox that needs it. It is included early, so that the firewall has to be opened only once.
   */
  readonly #awaited: string | null;
  readonly #queue = new SerialQueue();
  #networks: readonly NatNetwork[] = [];
  #near: readonly NearRange[] = [];
  #generation: number | null = null;
  /** When the rules were last known to have that generation. */
  #seenMs = Number.NEGATIVE_INFINITY;
  /** What nft listed at that generation, or at a later one that only changed our own table. */
  readonly #listed = new Map<string, Promise<string>>();
  #next: NodeJS.Timeout | null = null;
  #refreshed: { readonly atMs: number; readonly networks: readonly NatNetwork[]; readonly done: Promise<void> } | null = null;

  constructor(
    nft: Pick<Nft, "generation" | "list">,
    clock: Pick<Clock, "monotonicMs">,
    warn: (text: string) => void,
    awaited: string | null = null,
  ) {
    this.#awaited = awaited;
    this.#nft = nft;
    this.#clock = clock;
    this.#warn = warn;
  }

  /** `near`: from the same plan. */
  check(networks: readonly NatNetwork[], near: readonly NearRange[] = []): Promise<void> {
    return this.#queue.run(() => this.#check(networks, near));
  }

  /** Checks, unless a check of the same networks was requested within the last second. Never rejects. */
  refresh(networks: readonly NatNetwork[], near: readonly NearRange[] = []): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#refreshed;
    if (last !== null && last.networks === networks && nowMs - last.atMs < FRESH_MS) return last.done;
    const done = this.check(networks, near).catch(() => {});
    this.#refreshed = { atMs: nowMs, networks, done };
    return done;
  }

  async #check(networks: readonly NatNetwork[], near: readonly NearRange[]): Promise<void> {
    const isFresh = this.#clock.monotonicMs() - this.#seenMs < FRESH_MS;
    const generation = networks.length === 0 ? null : isFresh ? this.#generation : await this.#nft.generation();
    const changes = [difference(this.#networks, networks), difference(this.#near, near)];
    const isSame = networks.length === 0 || (generation !== null && generation === this.#generation);
    if (changes.every(({ gone, come }) => gone.length + come.length === 0) && isSame) return;
    if (!isSame) this.#listed.clear();
    [this.#networks, this.#near, this.#generation] = [networks, near, generation];
    const before = this.obstacles;
    const shut = new Set<string>();
    this.obstacles = await foreignObstacles(networks, this.#list, this.#awaited, near, shut).catch(() => {
      this.#listed.clear();
      return [];
    });
    this.shut = shut;
    for (const text of this.obstacles) if (!before.includes(text)) this.#warn(text);
  }

  readonly #list: List = (what) => {
    const listed = this.#listed.get(what) ?? this.#nft.list(what);
    this.#listed.set(what, listed);
    return listed;
  };

  /** Other programs' rules have changed, so the next check reads them. */
  changed(): void {
    this.#seenMs = Number.NEGATIVE_INFINITY;
  }

  /** Our own table has changed, which leaves other programs' rules as they are. `before`: the generation before this change. */
  skip(before: number | null): void {
    if (before === null || before !== this.#generation) return;
    this.#generation = before + 1;
    this.#seenMs = this.#clock.monotonicMs();
  }

  /** Checks after a short pause: once for several networks created in a row, and without delaying them. */
  checkSoon(networks: readonly NatNetwork[], near: readonly NearRange[] = [], checked: () => void = () => {}): void {
    this.close();
    this.#next = setTimeout(() => void this.check(networks, near).then(checked, () => {}), CHECK_PAUSE_MS).unref();
  }

  close(): void {
    if (this.#next !== null) clearTimeout(this.#next);
  }
}

/**
 * Returns a sentence with the remedy for each chain that blocks a network. `awaited`: the interface of a gateway that may be created later.
 * `shut`: see ForeignRules; this function fills it.
 */
export async function foreignObstacles(
  networks: readonly NatNetwork[],
  list: List,
  awaited: string | null = null,
  near: readonly NearRange[] = [],
  shut: Set<string> = new Set(),
): Promise<string[]> {
  const routed = networks.filter((network) => isForwarded(network) && (network.ipv4 ?? network.ipv6) !== null);
  if (routed.length === 0) return [];
  const listed = new Map<string, Promise<string[]>>();
  const rules = (table: string, chain: string): Promise<string[]> => {
    const key = `${table} ${chain}`;
    const known = listed.get(key) ?? list(`chain ${key}`).then(linesOf);
    listed.set(key, known);
    return known;
  };
  const gateways = networks.map(({ interfaceName }) => `"${interfaceName}"`);
  /** Firewalls with zones get the subnets of routed networks, because packets from other hosts arrive on any interface. */
  const sources = new Map(
    routed.flatMap(({ interfaceName, transitName, ipv4, ipv6 }) =>
      transitName === undefined ? [] : [[interfaceName, [ipv4, ipv6].flatMap((family) => family?.subnet ?? [])]],
    ),
  );
  const found: string[] = [];
  for (const chain of baseChains(await list("chains"), "forward")) {
    const stopped: string[] = [];
    const isStopped = async (interfaceName: string, subnets: readonly string[], out: string | null = null): Promise<boolean> => {
      const verdict = await follow({ interfaceName, gateways, subnets, out }, (name) => rules(chain.table, name), chain.name, DEPTH_MAX);
      return verdict === "drop" || (verdict !== "accept" && chain.drops);
    };
    let blocked: readonly string[] = [];
    for (const { interfaceName, transitName, ipv4, ipv6 } of routed) {
      const families = chain.table.startsWith("ip ") ? [ipv4] : chain.table.startsWith("ip6 ") ? [ipv6] : [ipv4, ipv6];
      const subnets = families.flatMap((family) => (family === null || family.mode === "isolated" ? [] : [family.subnet]));
      if (subnets.length === 0) continue;
      let isBlocked = await isStopped(interfaceName, subnets);
      if (transitName !== undefined) {
        const uplinks = near.filter((one) => one.interfaceName === interfaceName).map(({ uplink }) => uplink);
        for (const entrance of new Set([transitName, ...uplinks])) {
          if (!(await isStopped(entrance, subnets, interfaceName))) continue;
          isBlocked = true;
          shut.add(`${entrance} ${interfaceName}`);
        }
      }
      if (!isBlocked) continue;
      stopped.push(interfaceName);
      blocked = subnets;
    }
    const isAwaited = awaited !== null && stopped.length > 0 && !gateways.includes(`"${awaited}"`);
    if (isAwaited && (await isStopped(awaited, blocked))) stopped.push(awaited);
    if (stopped.length > 0) found.push(await described(chain, stopped, rules, sources));
  }
  return found;
}

/** The chains of other programs that filter packets at this hook. */
export function baseChains(listing: string, hook: "forward" | "input"): Chain[] {
  const header = new RegExp(`chain (\\S+) \\{\\s+type filter hook ${hook} [^;]*;(?: policy (\\w+);)?`, "g");
  return [...listing.matchAll(/^table (\S+ \S+) \{\n([\s\S]*?)^\}/gm)].flatMap(([, table = "", body = ""]) =>
    !/^(ip|ip6|inet) /.test(table) || table === TABLE
      ? []
      : [...body.matchAll(header)].map(([, name = "", policy]) => ({
          ...{ table, name, drops: policy === "drop" },
        })),
  );
}

/** The rules in the listing of a chain. */
export const linesOf = (listing: string): string[] =>
  listing
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "" && !/^(table |chain |type |\}|#)/.test(line));

async function follow(packet: Packet, rules: (chain: string) => Promise<string[]>, chain: string, depth: number): Promise<Verdict> {
  for (const line of depth === 0 ? [] : await rules(chain)) {
    const statement = matched(packet, line);
    if (statement === null) continue;
    const [word, target = ""] = statement.split(" ");
    if (word === "accept" || word === "return") return word;
    if (word === "drop" || word === "reject") return "drop";
    if (word !== "jump" && word !== "goto") continue;
    const verdict = await follow(packet, rules, target, depth - 1);
    if (verdict === "accept" || verdict === "drop") return verdict;
    if (word === "goto") return "return";
  }
  return null;
}

/** What a rule does with the packet. Null if the rule is about other packets, or about properties that aren't known here. */
function matched({ interfaceName, gateways, subnets, out }: Packet, line: string): string | null {
  let rest = line.replace(/ comment ".*"$/, "");
  // Only gateways are certainly not the outgoing interface. A rule for another interface may accept packets, but not for all uplinks.
  let isCertain = true;
  const [, verdicts = ""] = /^iif(?:name)? vmap \{(.*)\}$/.exec(rest) ?? [];
  for (const entry of verdicts.split(",")) {
    const [name = "", verdict = ""] = entry.split(" : ").map((one) => one.trim());
    if (name !== "" && holds("iifname", name, interfaceName, subnets)) return verdict;
  }
  for (;;) {
    const [whole, key, not, value = ""] =
      /^(iif|iifname|oif|oifname|ct state|meta nfproto|ip6? [sd]addr) (!= )?(\{[^}]*\}|\S+) /.exec(rest) ??
      /^(counter)(?: packets \d+ bytes \d+)? /.exec(rest) ??
      [];
    if (whole === undefined) break;
    rest = rest.slice(whole.length);
    if (key === "counter") continue;
    if (value.startsWith("@")) {
      isCertain = false;
      continue;
    }
    if (key!.endsWith("daddr") && out === null) {
      // A rule for some destinations doesn't apply to the others.
      if (not === undefined) return null;
      isCertain = false;
      continue;
    }
    const values = value.split(/[{},\s]+/).filter((one) => one !== "");
    if (key!.startsWith("oif") && out !== null) {
      if (values.some((one) => isNamed(one, out)) === (not !== undefined)) return null;
    } else if (key!.startsWith("oif")) {
      if (not !== undefined) continue;
      if (values.every((one) => gateways.includes(one) || GATEWAY_NAME.test(one))) return null;
      isCertain = false;
    } else if (values.some((one) => holds(key!, one, interfaceName, subnets)) === (not !== undefined)) return null;
  }
  if (!/^(accept|drop|reject|return|jump|goto)\b/.test(rest)) return null;
  return isCertain || rest === "accept" ? rest : null;
}

/** `value`: as written in rules, `"br-a"` or `"br-*"`. */
function isNamed(value: string, interfaceName: string): boolean {
  const name = value.replaceAll('"', "");
  return name.endsWith("*") ? interfaceName.startsWith(name.slice(0, -1)) : name === interfaceName;
}

function holds(key: string, value: string, interfaceName: string, subnets: readonly string[]): boolean {
  if (key === "ct state") return value === "new";
  if (key === "meta nfproto") return subnets.some((subnet) => isIpv6(bareAddress(subnet)) === (value === "ipv6"));
  if (key.startsWith("iif")) return isNamed(value, interfaceName);
  const prefix = tryParsePrefix(value.includes("/") ? value : `${value}/${isIpv6(value) ? 128 : 32}`);
  return prefix !== null && subnets.some((subnet) => containsAddress(prefix, parseAddress(bareAddress(subnet))));
}

async function described(
  chain: Chain,
  stopped: readonly string[],
  rules: (table: string, chain: string) => Promise<string[]>,
  sources: ReadonlyMap<string, readonly string[]>,
): Promise<string> {
  const [family = "", table] = chain.table.split(" ");
  const iptables = family === "ip6" ? "ip6tables" : "iptables";
  const jumps = await rules(chain.table, chain.name);
  const has = (target: string): boolean => jumps.some((line) => line.includes(`jump ${target}`));
  const opening = (name: string): string[] => {
    if (table === "firewalld") {
      const added = sources.get(name)?.map((subnet) => `--add-source=${subnet}`) ?? [`--add-interface=${name}`];
      return added.map((one) => `firewall-cmd --permanent --zone=trusted ${one}`);
    }
    if (has("ufw")) return ["in", "out"].map((direction) => `ufw route allow ${direction} on ${name}`);
    if (table === "filter" && chain.name === "FORWARD")
      return ["i", "o"].map(
        (direction) => `${iptables} -I ${has("DOCKER-USER") ? "DOCKER-USER" : "FORWARD"} -${direction} ${name} -j ACCEPT`,
      );
    return ["i", "o"].map((direction) => `nft insert rule ${chain.table} ${chain.name} ${direction}ifname ${name} accept`);
  };
  const named = stopped.slice(0, NAMED_MAX);
  const others = stopped.slice(NAMED_MAX);
  const command =
    table === "firewalld"
      ? [...named.flatMap(opening), "firewall-cmd --reload"].join(" && ")
      : named.length === 1
        ? opening(named[0]!).join(" && ")
        : `for i in ${named.join(" ")}; do ${opening("$i").join(" && ")}; done`;
  const more = others.length === 0 ? "" : `, and the same for ${others.join(", ")}`;
  return `another firewall blocks forwarded traffic: chain ${chain.name} of the nftables table ${chain.table} drops it: allow it with \`${command}\`${more}`;
}
