// Keeps Weft's chains in iptables' table `filter` (iptables-rules.ts) while Docker, ufw and administrators change that table. A table is
// only written if it differs, in one transaction, and the rules of others stay as they are.
//
// ufw doesn't wait for the lock of legacy iptables. It would fail in the middle of a reload if Weft reacted to its first steps, so Weft
// waits until such a table has stopped changing.
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../base/clock.ts";
import { hostPath } from "../base/platform.ts";
import { readIfPresent } from "../base/read-text.ts";
import { forwardOf, hasBridgeRules, oldBridgesIn, usesNftables } from "./docker-rules.ts";
import { INPUT_CHAIN } from "./input-mirror.ts";
import { type FilterTable, type Iptables, VARIANTS, type Variant } from "./iptables.ts";
import { CHAINS, DOCKER_CHAIN, isOwnJump, LAST_CHAIN, type Layout, type LayoutOptions, layoutOf } from "./iptables-rules.ts";
import type { Nft } from "./nft.ts";
import type { NatPlan } from "./types.ts";

/** In nft's listing of FORWARD: signs that it drops packets. */
const FILTERS = /policy drop|jump (DOCKER|ufw)|^\s*(counter packets \d+ bytes \d+ )?(drop|reject|xt target "?REJECT)/m;
export const SETTLED_MS = 2000;
const NO_PLAN: NatPlan = { networks: [], publications: [], relays: [] };

/** While ufw starts or reloads, its chains are empty for a moment, as they are after `ufw disable`. Only its settings tell which it is. */
const isUfwEnabled = (): boolean => /^ENABLED=["']?yes/im.test(readIfPresent(hostPath("/etc/ufw/ufw.conf")) ?? "");

const ownChains = (table: FilterTable): string[] => [...table.keys()].filter((name) => CHAINS.test(name));

/** By the chain's name: the rules that were last written, and how iptables has spelt them. */
type Written = ReadonlyMap<string, { readonly rules: readonly string[]; readonly spelt: readonly string[] | undefined }>;

/** The lines for iptables-restore that give the table this layout. Empty: it has that already. */
function tableChange({ chains, forward }: Layout, table: FilterTable, written: Written | undefined): string[] {
  const changed = [...chains].filter(
    ([name, rules]) => !table.has(name) || !isDeepStrictEqual(written?.get(name), { rules, spelt: table.get(name)?.rules }),
  );
  const gone = ownChains(table).filter((name) => !chains.has(name));
  const present = forwardOf(table);
  const isLast = (at: number): boolean => at === forward.length - 1;
  const moves = [
    ...present.filter(isOwnJump).map((jump) => `-D FORWARD ${jump}`),
    ...forward.flatMap((rule, at) => (!isOwnJump(rule) ? [] : isLast(at) ? `-A FORWARD ${rule}` : `-I FORWARD ${at + 1} ${rule}`)),
  ];
  return [
    // Declaring a chain empties it.
    ...[...changed.map(([name]) => name), ...gone].map((name) => `:${name} - [0:0]`),
    ...changed.flatMap(([name, rules]) => rules.map((rule) => `-A ${name} ${rule}`)),
    ...(isDeepStrictEqual(present, forward) ? [] : moves),
    ...gone.map((name) => `-X ${name}`),
  ];
}

const textOf = ({ chains }: Layout): string => JSON.stringify([...chains]);

export interface DockerChainOptions {
  readonly iptables: Iptables;
  readonly nft: Pick<Nft, "list">;
  /** False: the chains are only removed. */
  readonly isWanted: boolean;
  /** Reports whether Docker's settings turn its rules for this family off. */
  readonly isDockerFirewallOff?: ((family: 4 | 6) => boolean) | undefined;
  /** Absent: `follow` is only called once. */
  readonly clock?: Pick<Clock, "monotonicMs">;
  readonly warn?: (message: string, reason: string) => void;
}

/** A table, with what Weft's chains in it depend on. */
export interface Survey {
  readonly variant: Variant;
  readonly table: FilterTable;
  readonly options: LayoutOptions;
}

export class DockerChain {
  readonly #options: DockerChainOptions;
  /** The tables that filter forwarded packets, and all legacy ones. Null: they have to be read. */
  #tables: Map<Variant, FilterTable> | null = null;
  #bridges: readonly string[] = [];
  /** The families in which Docker uses its nftables backend, although iptables has rules for its bridges. */
  #onNftables: ReadonlySet<4 | 6> = new Set();
  readonly #written = new Map<Variant, Written>();
  /** Legacy tables with ufw's chains, and since when they have been like that. */
  readonly #seen = new Map<Variant, { readonly table: FilterTable; readonly sinceMs: number }>();
  #plan: NatPlan | null = null;
  #isWaiting = false;
  /** The last chains that iptables has refused. */
  readonly #refused = new Map<Variant, string>();

  constructor(options: DockerChainOptions) {
    this.#options = options;
  }

  /** Whether there are rules of which the kernel reports no changes. */
  get hasLegacy(): boolean {
    return this.#options.iptables.hasLegacy(4) || this.#options.iptables.hasLegacy(6);
  }

  /** As they were last read. */
  get tables(): ReadonlyMap<Variant, FilterTable> {
    return new Map(this.#tables);
  }

  /** See `oldBridgesIn`. They stay known while the tables have to be read again. */
  get bridges(): readonly string[] {
    return this.#bridges;
  }

  /** Whether a change waits for ufw. If so, the tables should be read again after `SETTLED_MS`. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Call this when other programs may have changed their rules. */
  changed(): void {
    this.#tables = null;
  }

  /** Makes the next call try again what iptables has refused. */
  forgetRefusals(): void {
    this.#refused.clear();
  }

  /** Makes the chains match the plan, and reports whether that has changed one. Call it only once at a time. */
  async follow(plan: NatPlan): Promise<boolean> {
    const { iptables, isWanted } = this.#options;
    const isFresh = this.#tables === null;
    const tables = this.#tables ?? (await this.#read());
    if (isFresh) this.#onNftables = await this.#readBackends(tables);
    this.#tables = tables;
    if (isFresh) this.#bridges = [...new Set([...tables.values()].flatMap(oldBridgesIn))].sort();
    const isUfwOn = tables.size > 0 && isUfwEnabled();
    const isSamePlan = plan === this.#plan;
    [this.#plan, this.#isWaiting] = [plan, false];
    let isChanged = false;
    for (const [variant, known] of tables) {
      const options = this.#optionsFor(variant, tables, isUfwOn);
      const layoutFor = (table: FilterTable): Layout => {
        const whole = layoutOf(isWanted ? plan : NO_PLAN, variant.family, table, options);
        const isRefused = this.#refused.has(variant) && this.#refused.get(variant) === textOf(whole);
        return isRefused ? layoutOf(plan, variant.family, table, { ...options, mirrors: false }) : whole;
      };
      const wanted = layoutFor(known);
      const changeFor = (layout: Layout, table: FilterTable): string[] => tableChange(layout, table, this.#written.get(variant));
      const isSettled = this.#isSettled(variant, known);
      if (changeFor(wanted, known).length === 0) continue;
      // A container that starts can't wait.
      if (!isSettled && isSamePlan) {
        this.#isWaiting = true;
        continue;
      }
      const isInPlace = isDeepStrictEqual(wanted.forward, forwardOf(known));
      try {
        // Jumps are inserted by number, and the kernel doesn't report changes of legacy tables.
        const before = isInPlace || isFresh ? known : await iptables.read(variant);
        let layout = before === known ? wanted : layoutFor(before);
        await iptables.change(variant, changeFor(layout, before)).catch(async (error: Error) => {
          // The other chains must not depend on the copy of INPUT, and an outdated copy may accept too much.
          if (!layout.chains.has(INPUT_CHAIN)) throw error;
          const refused = textOf(layout);
          layout = layoutOf(plan, variant.family, before, { ...options, mirrors: false });
          await iptables.change(variant, changeFor(layout, before));
          this.#refused.set(variant, refused);
          this.#options.warn?.("cannot copy the rules of INPUT, so they open no published ports", error.message);
        });
        const table = await iptables.read(variant);
        tables.set(variant, table);
        this.#written.set(variant, new Map(Array.from(layout.chains, ([name, rules]) => [name, { rules, spelt: table.get(name)?.rules }])));
      } catch (error) {
        this.changed();
        throw error;
      }
      isChanged = true;
    }
    return isChanged;
  }

  /** Reads the tables as they are now, and changes nothing. */
  async survey(): Promise<Survey[]> {
    const tables = await this.#read();
    this.#onNftables = await this.#readBackends(tables);
    const readable = [...tables].filter(([, table]) => table.has("FORWARD"));
    return readable.map(([variant, table]) => ({ variant, table, options: this.#optionsFor(variant, tables, isUfwEnabled()) }));
  }

  #optionsFor(variant: Variant, tables: ReadonlyMap<Variant, FilterTable>, isUfwOn: boolean): LayoutOptions {
    const ipv4 = variant.family === 4 ? undefined : [...tables].find(([one]) => one.family === 4 && one.backend === variant.backend)?.[1];
    return {
      isUfwOn,
      ipv4: this.#onNftables.has(4) ? undefined : ipv4,
      isDockerOnNftables: this.#onNftables.has(variant.family),
      isDockerFirewallOff: hasBridgeRules(tables.get(variant)!) && this.#options.isDockerFirewallOff?.(variant.family) === true,
    };
  }

  #isSettled(variant: Variant, table: FilterTable): boolean {
    if (variant.backend !== "legacy" || !(table.has("ufw-before-forward") || table.has("ufw6-before-forward"))) return true;
    const nowMs = this.#options.clock?.monotonicMs() ?? 0;
    if (!isDeepStrictEqual(this.#seen.get(variant)?.table, table)) this.#seen.set(variant, { table, sinceMs: nowMs });
    return nowMs - this.#seen.get(variant)!.sinceMs >= SETTLED_MS;
  }

  async #readBackends(tables: ReadonlyMap<Variant, FilterTable>): Promise<Set<4 | 6>> {
    const found = new Set<4 | 6>();
    for (const [{ family }, table] of tables)
      if (hasBridgeRules(table) && (await usesNftables(this.#options.nft, family))) found.add(family);
    return found;
  }

  /** Starts no program on a host where iptables doesn't filter forwarded packets. */
  async #read(): Promise<Map<Variant, FilterTable>> {
    const { iptables, nft } = this.#options;
    const tables = new Map<Variant, FilterTable>();
    for (const variant of VARIANTS) {
      const has = async (): Promise<boolean> => {
        const listed = (chain: string): Promise<string> => nft.list(`chain ip${variant.family === 4 ? "" : 6} filter ${chain}`);
        return FILTERS.test(await listed("FORWARD")) || (await listed(LAST_CHAIN)) !== "" || (await listed(DOCKER_CHAIN)) !== "";
      };
      if (variant.backend === "legacy" ? iptables.hasLegacy(variant.family) : await has())
        tables.set(variant, await iptables.read(variant));
    }
    return tables;
  }
}

/** Removes the chains. Returns false if there are none. */
export async function removeDockerChains(iptables: Iptables, nft: Pick<Nft, "list">): Promise<boolean> {
  // A host without nftables may have the legacy tables.
  const chain = new DockerChain({ iptables, nft: { list: (what) => nft.list(what).catch(() => "") }, isWanted: false });
  return await chain.follow(NO_PLAN);
}
