// Bridges the moment between another program's `nft flush ruleset` and the audit that restores our table. The anchor is a second table,
// which no flush removes (native/src/network/anchor.rs). It has two effects:
//
//   open connections continue   The kernel only tracks and translates while some table needs that. Otherwise their packets would arrive
//                               untranslated at the host, which would reset them
//   new ones wait               Our table puts conntrack labels on each new connection from or to a gateway, and the anchor drops first
//                               packets without them. Otherwise sandboxes would reach all networks, and such connections would remain
//
// Our table itself has no owner. It has to outlive the daemon, for which the kernel needs the flag `persist` (Linux 6.9), and a ruleset
// that was saved with `nft list ruleset` could no longer be loaded.
import type { Native } from "../ports/native.ts";
import type { Rules } from "./rules.ts";
import { prefixed, ruleLine } from "./table.ts";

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

export interface AnchorOptions {
  /** Without the function, there is no anchor. */
  readonly native: Partial<Pick<Native, "setAnchor">>;
  /** Called after each transaction, with the generation of the kernel's rules before it. */
  readonly changed: (generation: number | null) => void;
  readonly failed: (reason: string) => void;
}

export class Anchor {
  readonly #options: AnchorOptions;
  /** Null: there is no anchor. */
  #gateways: readonly string[] | null = null;
  #failure: NodeJS.ErrnoException | null = null;

  constructor(options: AnchorOptions) {
    this.#options = options;
  }

  /** Creates it without gateways if it is missing. Reports whether it exists, which shows that the kernel has labels. */
  async ensure(): Promise<boolean> {
    if (this.#gateways === null && !UNSUPPORTED.includes(this.#failure?.code)) await this.#set([]);
    return this.#gateways !== null;
  }

  /** Call this when our table labels the connections of these gateways. */
  async cover(gateways: readonly string[]): Promise<void> {
    if (this.#gateways !== null && this.#gateways.join() !== gateways.join()) await this.#set(gateways);
  }

  async release(): Promise<void> {
    if (this.#gateways === null) return;
    this.#gateways = null;
    await this.#options.native.setAnchor?.(null);
  }

  async #set(gateways: readonly string[]): Promise<void> {
    const { native, changed, failed } = this.#options;
    if (native.setAnchor === undefined) return;
    try {
      changed(await native.setAnchor({ ...LABELS, gateways: [...gateways] }));
      [this.#gateways, this.#failure] = [gateways, null];
    } catch (error) {
      if (this.#failure === null) failed((error as Error).message);
      [this.#gateways, this.#failure] = [null, error as Error];
    }
  }
}
