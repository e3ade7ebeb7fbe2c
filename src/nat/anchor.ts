// Bridges the time between another program's `nft flush ruleset` and the audit that restores our table. The anchor is a second table,
// which no flush removes (native/src/network/anchor.rs). A small process keeps it while the daemon is down (anchor-holder.ts). It has three
// effects:
//
//   open connections continue   The kernel only tracks and translates while some table needs that. Otherwise their packets would arrive
//                               untranslated at the host, which would reset them
//   new ones wait               Our table puts conntrack labels on each new connection from or to a gateway, and the anchor drops first
//                               packets without them. Otherwise sandboxes would reach all networks, and such connections would remain
//   the host routes for nobody  It repeats the chain `elsewhere` (rules.ts), which guards the interfaces that forwarding.ts has opened
//
// Our table itself has no owner. It has to outlive the daemon, for which the kernel needs the flag `persist` (Linux 6.9), and a ruleset
// that was saved with `nft list ruleset` could no longer be loaded.
import { isDeepStrictEqual } from "node:util";
import type { AnchorRules, Native } from "../ports/native.ts";
import type { AnchorHolder } from "./anchor-holder.ts";
import type { Rules } from "./rules.ts";
import { prefixed, ruleLine } from "./table.ts";
import type { NatPlan, Opened } from "./types.ts";

const LABELS = { guardLabel: 118, forwardLabel: 119 } as const;
/** What kernels answer that lack owners or labels. Other failures pass: a killed daemon's anchor may end a moment after its lock. */
const UNSUPPORTED: readonly unknown[] = ["EINVAL", "EOPNOTSUPP", "ENOENT", "EPROTONOSUPPORT"];

const labelling = (side: string, label: number): string => ruleLine(`ct status & confirmed == 0 ${side} @bridges ct label set ${label}`);

/**
 * The first rules of the chains that judge connections, by the chain's first line. In chains of their own, they could label a packet that
 * passes the judging chain a microsecond after the flush.
 */
const LABELLING: ReadonlyMap<string | undefined, readonly string[]> = new Map([
  [`chain ${prefixed("guard")} {`, [labelling("iifname", LABELS.guardLabel)]],
  [`chain ${prefixed("forward")} {`, ["iifname", "oifname"].map((side) => labelling(side, LABELS.forwardLabel))],
]);

/** Adds the rules that tell the anchor that our table has judged a connection. They follow the line with the chain's hook. */
export const withLabels = (rules: Rules | null): Rules | null =>
  rules && { ...rules, chains: rules.chains.flatMap((line, at, all) => [line, ...(LABELLING.get(all[at - 1]) ?? [])]) };

const rulesFor = (gateways: readonly string[], { ipv4, ipv6, bridges }: Opened): AnchorRules => ({
  ...LABELS,
  gateways,
  uplinks4: ipv4,
  uplinks6: ipv6 === "all" ? [] : ipv6,
  closesIpv6: ipv6 === "all",
  bridges,
});

const WITHOUT_INTERFACES = rulesFor([], { ipv4: [], ipv6: [], bridges: [] });

export interface AnchorOptions {
  /** Without the functions, there is no anchor. */
  readonly native: Partial<Pick<Native, "setAnchor" | "anchorSocket">>;
  /** Absent: the anchor ends with the daemon. */
  readonly holder?: AnchorHolder | undefined;
  /** Called after each transaction, with the generation of the kernel's rules before it. */
  readonly changed: (generation: number | null) => void;
  readonly failed: (reason: string) => void;
}

export class Anchor {
  readonly #options: AnchorOptions;
  /** Null: this daemon has no anchor. */
  #rules: AnchorRules | null = null;
  #failure: NodeJS.ErrnoException | null = null;
  #hasHolderFailed = false;

  constructor(options: AnchorOptions) {
    this.#options = options;
  }

  /** Creates it without interfaces if it is missing. Reports whether it exists, which shows that the kernel has labels. */
  async ensure(): Promise<boolean> {
    if (this.#rules !== null) return true;
    // The last daemon's stays until our table is there, because that may have been flushed.
    if (this.#options.holder?.isRunning) return true;
    if (!UNSUPPORTED.includes(this.#failure?.code)) await this.#set(WITHOUT_INTERFACES);
    return this.#rules !== null;
  }

  /** Call this when our table labels the connections of the plan's gateways, and before the interfaces are opened. */
  async cover({ networks }: Pick<NatPlan, "networks">, opened: Opened): Promise<void> {
    const gateways = networks.map(({ interfaceName }) => interfaceName);
    const rules = rulesFor(gateways, opened);
    if (!isDeepStrictEqual(rules, this.#rules)) await this.#set(rules);
    this.#share();
  }

  /** `isLeft`: the holder keeps it for the next daemon. */
  async release(isLeft = false): Promise<void> {
    const { native, holder } = this.#options;
    if (!isLeft) await holder?.end();
    if (this.#rules === null) return;
    this.#rules = null;
    await native.setAnchor?.(null);
  }

  async #set(rules: AnchorRules): Promise<void> {
    const { native, holder, changed, failed } = this.#options;
    if (native.setAnchor === undefined) return;
    try {
      if (this.#rules === null) await holder?.end();
      changed(await native.setAnchor(rules));
      [this.#rules, this.#failure] = [rules, null];
    } catch (error) {
      if (this.#failure === null) failed((error as Error).message);
      [this.#rules, this.#failure] = [null, error as Error];
      // It would keep an anchor with outdated interfaces.
      await holder?.end();
    }
  }

  /** Gives the socket to a holder. If that fails, or the holder is killed, the next change or audit starts another. */
  #share(): void {
    const { native, holder, failed } = this.#options;
    const socket = native.anchorSocket?.() ?? null;
    try {
      if (socket !== null) holder?.hold(socket);
    } catch (error) {
      if (!this.#hasHolderFailed) failed(`no process can keep the table weft_anchor while the daemon is down: ${(error as Error).message}`);
      this.#hasHolderFailed = true;
    }
  }
}
