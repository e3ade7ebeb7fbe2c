// Finds out whether other programs' firewalls block forwarded traffic of networks. A packet that passes our table can still be dropped by
// any other chain on the forward hook: Docker and ufw set its policy to drop, and firewalld rejects whatever no zone allows.
//
// The chains are followed for a new connection from a gateway's interface to an outside address, and on routed networks also for one from
// another host (blocked-traffic.ts). iptables is also asked about each published port (closed-ports.ts). Nothing is changed here: the
// warning contains the command that opens the firewall, in the language of the program that configured it.

import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../base/clock.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { type Drop, dropOf } from "./blocked-traffic.ts";
import { defaultInterfaces } from "./callers.ts";
import { difference } from "./change-set.ts";
import { closedPorts, closedProxiedPorts } from "./closed-ports.ts";
import { forOthers } from "./gates.ts";
import type { FilterTable, Variant } from "./iptables.ts";
import type { Nft } from "./nft.ts";
import { isForwarded } from "./rules.ts";
import { strictlyClosed } from "./strict-ports.ts";
import type { Blocked, NatNetwork, NatPlan, NearRange } from "./types.ts";
import { chainText, type Firewalls, firewallsOf, iptablesOf, isForFamily, type List, readOnce, targetsOf } from "./walker/firewalls.ts";
import type { BaseChain } from "./walker/rule.ts";
import { UNLESS_UNDERSTOOD } from "./walker/walk.ts";

/** What is checked of a plan. */
type Checked = Pick<NatPlan, "networks" | "near"> & Partial<Pick<NatPlan, "publications" | "proxied" | "gates" | "dockerGateways">>;

const CHECK_PAUSE_MS = 500;
/** A script may request the daemon's state all the time. */
const FRESH_MS = 1000;
/** It is among Docker's gateways even on a host without Docker. */
const DOOR_GATEWAY = "br-weft-doors";
const RENAMED =
  ". A network that is recreated, as by docker compose down and up, needs new rules, unless it is a bridge with the driver option com.docker.network.bridge.name";

/** What blocks networks. The rules are read again only after the kernel's rules or the networks have changed. */
export class ForeignRules {
  /** Whole networks come first. */
  blocked: readonly Blocked[] = [];
  /** Pairs of interfaces between which packets from other hosts' ranges don't pass: "eth0 br-a". */
  shut: ReadonlySet<string> = new Set();
  readonly #nft: Pick<Nft, "generation" | "list">;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /**
   * A gateway that is created with the first sandbox that needs it. It is included early, so that the firewall has to be opened only once.
   */
  readonly #awaited: string | null;
  readonly #queue = new SerialQueue();
  /** Null: the last result is outdated. */
  #checked: Checked | null = { networks: [] };
  #tables: ReadonlyMap<Variant, FilterTable> = new Map();
  #generation: number | null = null;
  /** When the rules were last known to have that generation. */
  #seenMs = Number.NEGATIVE_INFINITY;
  /** What nft listed at that generation, or at a later one that only changed our own table. */
  #list: List | null = null;
  #next: NodeJS.Timeout | null = null;
  #refreshed: { readonly atMs: number; readonly plan: Checked; readonly done: Promise<void> } | null = null;

  constructor(nft: Pick<Nft, "generation" | "list">, clock: Pick<Clock, "monotonicMs">, awaited: string | null = null) {
    this.#awaited = awaited;
    this.#nft = nft;
    this.#clock = clock;
  }

  check(plan: Checked): Promise<void> {
    return this.#queue.run(() => this.#check(plan));
  }

  /** Checks, unless a check of the same plan was requested within the last second. Never rejects. */
  refresh(plan: Checked): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#refreshed;
    if (last !== null && last.plan === plan && nowMs - last.atMs < FRESH_MS) return last.done;
    const done = this.check(plan).catch(() => {});
    this.#refreshed = { atMs: nowMs, plan, done };
    return done;
  }

  async #check(plan: Checked): Promise<void> {
    const { networks, near = [], publications = [], proxied = [], gates = [] } = plan;
    const last = this.#checked ?? { networks: [] };
    const isFresh = this.#clock.monotonicMs() - this.#seenMs < FRESH_MS;
    const generation = networks.length === 0 ? null : isFresh ? this.#generation : await this.#nft.generation();
    const changes = [
      difference(last.networks, networks),
      difference(last.near ?? [], near),
      difference(last.publications ?? [], publications),
      difference(last.proxied ?? [], proxied),
      difference(last.gates ?? [], gates),
    ];
    const isSame = networks.length === 0 || (generation !== null && generation === this.#generation);
    if (this.#checked !== null && changes.every(({ gone, come }) => gone.length + come.length === 0) && isSame) return;
    if (!isSame || this.#list === null) this.#list = readOnce((what) => this.#nft.list(what));
    const listed = this.#list;
    [this.#checked, this.#generation] = [plan, generation];
    const shut = new Set<string>();
    const firewalls = firewallsOf(listed, this.#tables);
    const failed = (): never[] => {
      this.#list = null;
      return [];
    };
    const ofNetworks = await foreignBlocks(networks, firewalls, this.#awaited, near, shut, plan.dockerGateways).catch(failed);
    const ofFirewalld = networks.length === 0 ? [] : await strictlyClosed(forOthers(publications, gates), listed).catch(failed);
    const uplinks = publications.length === 0 || this.#tables.size === 0 ? [] : await defaultInterfaces();
    const ofIptables = [
      ...(await closedPorts(networks, forOthers(publications, gates), this.#tables, uplinks)),
      ...(await closedProxiedPorts(forOthers(proxied, gates), this.#tables)),
    ];
    this.blocked = [...ofNetworks, ...ofIptables, ...ofFirewalld];
    this.shut = shut;
  }

  /** Other programs' rules have changed, so the next check reads them. */
  changed(): void {
    this.#seenMs = Number.NEGATIVE_INFINITY;
    this.#refreshed = null;
  }

  /** Notes the tables of iptables. nft doesn't list the legacy ones, and may not know the conditions in the others. */
  noteTables(tables: ReadonlyMap<Variant, FilterTable>): void {
    if (isDeepStrictEqual(tables, this.#tables)) return;
    [this.#tables, this.#checked, this.#refreshed] = [tables, null, null];
  }

  /** Our own table has changed, which leaves other programs' rules as they are. `before`: the generation before this change. */
  skip(before: number | null): void {
    if (before === null || before !== this.#generation) return;
    this.#generation = before + 1;
    this.#seenMs = this.#clock.monotonicMs();
  }

  /** Checks after a short pause: once for several networks created in a row, and without delaying them. */
  checkSoon(plan: Checked, checked: () => void = () => {}): void {
    this.close();
    this.#next = setTimeout(() => void this.check(plan).then(checked, () => {}), CHECK_PAUSE_MS).unref();
  }

  close(): void {
    if (this.#next !== null) clearTimeout(this.#next);
  }
}

/**
 * Returns a warning for each chain that blocks a network. `awaited`: the interface of a gateway that may be created later.
 * `shut`: see ForeignRules; this function fills it.
 */
export async function foreignBlocks(
  networks: readonly NatNetwork[],
  firewalls: Firewalls,
  awaited: string | null = null,
  near: readonly NearRange[] = [],
  shut: Set<string> = new Set(),
  dockerGateways: readonly string[] = [],
): Promise<Blocked[]> {
  const routed = networks.filter((network) => isForwarded(network) && (network.ipv4 ?? network.ipv6) !== null);
  if (routed.length === 0) return [];
  const gateways = networks.map(({ interfaceName }) => interfaceName);
  /** Firewalls with zones get the subnets of routed networks, because packets from other hosts arrive on any interface. */
  const sources = new Map(
    routed.flatMap(({ interfaceName, transitName, ipv4, ipv6 }) =>
      transitName === undefined ? [] : [[interfaceName, [ipv4, ipv6].flatMap((family) => family?.subnet ?? [])]],
    ),
  );
  const found: Blocked[] = [];
  const bases = await firewalls("forward");
  const ofIpv4 = await Promise.all(bases.filter(({ table }) => table.startsWith("ip ")).map(targetsOf));
  // Docker's backend for nftables has a table of its own, and ufw's chains would be gone too.
  const isFlushed = !bases.some(({ table }) => table === "ip docker-bridges") && !ofIpv4.flat().some((name) => /^(DOCKER|ufw)/.test(name));
  for (const chain of bases) {
    const stopped: string[] = [];
    const drops: Drop[] = [];
    const isStopped = async (entrance: string, subnets: readonly string[], exit: string | null = null): Promise<boolean> => {
      const drop = await dropOf(chain, { entrance, exit, gateways, subnets });
      if (drop !== null) drops.push(drop);
      return drop !== null;
    };
    let blocked: readonly string[] = [];
    for (const { interfaceName, transitName, ipv4, ipv6 } of routed) {
      const families = [isForFamily(chain, 4) ? ipv4 : null, isForFamily(chain, 6) ? ipv6 : null];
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
    const isAwaited = awaited !== null && stopped.length > 0 && !gateways.includes(awaited);
    if (isAwaited && (await isStopped(awaited, blocked))) stopped.push(awaited);
    if (stopped.length === 0) continue;
    const lacksDocker = isFlushed && stopped.some((name) => dockerGateways.includes(name) && name !== DOOR_GATEWAY);
    found.push({ interfaceNames: stopped, warning: await described(chain, stopped, drops, sources, lacksDocker) });
  }
  return found;
}

async function described(
  chain: BaseChain,
  stopped: readonly string[],
  drops: readonly Drop[],
  sources: ReadonlyMap<string, readonly string[]>,
  lacksDocker: boolean,
): Promise<Diagnostic> {
  const [family, table] = chain.table.split(" ");
  const iptables = iptablesOf(chain);
  // If no rule drops the packets, a new rule can follow all others, and bans stay in force.
  const isByPolicy = drops.every(({ path }) => path.length === 0);
  const unless = drops.every(({ isCertain }) => isCertain) ? "" : UNLESS_UNDERSTOOD;
  const targets = await targetsOf(chain);
  const has = (start: string): boolean => targets.some((target) => target.startsWith(start));
  const opening = (name: string): string[] => {
    if (table === "firewalld") {
      const added = sources.get(name)?.map((subnet) => `--add-source=${subnet}`) ?? [`--add-interface=${name}`];
      return added.map((one) => `firewall-cmd --permanent --zone=trusted ${one}`);
    }
    if (has("ufw"))
      return [`in on ${name}`, ...(sources.get(name) ?? []).map((one) => `out on ${name} from ${one}`)].map(
        (one) => `ufw route allow ${one}`,
      );
    const place = isByPolicy ? "-A FORWARD" : has("DOCKER-USER") ? "-I DOCKER-USER" : "-I FORWARD";
    if (iptables !== null) return ["i", "o"].map((direction) => `${iptables} ${place} -${direction} ${name} -j ACCEPT`);
    return ["i", "o"].map(
      (direction) => `nft ${isByPolicy ? "add" : "insert"} rule ${chain.table} ${chain.name} ${direction}ifname ${name} accept`,
    );
  };
  const line =
    table === "firewalld" || (has("ufw") && stopped.some((name) => sources.has(name)))
      ? [...stopped.flatMap(opening), ...(table === "firewalld" ? ["firewall-cmd --reload"] : [])].join(" && ")
      : stopped.length === 1
        ? opening(stopped[0]!).join(" && ")
        : `for i in ${stopped.join(" ")}; do ${opening("$i").join(" && ")}; done`;
  const effect = has("ufw")
    ? ""
    : `. That also opens their published ports${table === "firewalld" ? "" : ", and lasts until the next boot or reload of the firewall"}`;
  // No pattern matches only Weft's interfaces: Docker's bridges have the same names.
  const renamed = stopped.some((name) => /^(br|ov)-[0-9a-f]{12}$/.test(name) && !(table === "firewalld" && sources.has(name)))
    ? RENAMED
    : "";
  const warn = diagnostic("firewall-blocks-network");
  if (lacksDocker && isByPolicy && iptables !== null && family === "ip")
    return warn`Docker's chains are missing, as after iptables -F, so ${chainText(chain)} drops forwarded traffic${unless}: ${remedy`run ${command("systemctl restart docker")}. Only if Docker has "iptables": false, allow it with ${command(line)}${effect}${renamed}`}`;
  return warn`another firewall blocks forwarded traffic: ${chainText(chain)} drops it${unless}: ${remedy`allow it with ${command(line)}${effect}${renamed}`}`;
}
