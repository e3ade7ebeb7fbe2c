// Follows a packet through a base chain, as the kernel would. If it is unknown whether a rule matches, both cases are followed, so a
// verdict is only definite if they end alike. test/kernel/nat/walker/walk.test.ts compares such verdicts with the kernel's.
import { type Match, matches, type Packet } from "./packet.ts";
import type { BaseChain, Condition, Rule } from "./rule.ts";

export interface Step {
  readonly chain: string;
  readonly at: number;
  readonly rule: Rule;
  /** The conditions that may or may not hold. */
  readonly undecided: readonly Condition[];
}

/** The jumps that lead to a rule, and then that rule. */
export type Path = readonly Step[];

export interface Outcome {
  readonly verdict: "accept" | "drop" | "unknown";
  /** To the rule that decides. Empty: the policy does. With an unknown verdict, it leads to a rule that may accept the packet. */
  readonly path: Path;
}

/** Lets a caller decide whether an undecided rule matches. `jumps`: those that have led to it. */
export type Assumption = (step: Step, jumps: Path) => Match;

/** The kernel allows 16 nested jumps. */
const DEPTH_MAX = 16;

/** Reports whether the rule is undecided only because Weft doesn't understand it. */
export const isNotUnderstood = ({ undecided }: Step): boolean => undecided.every(({ field }) => field === null);

export async function walk(base: BaseChain, packet: Packet, assume: Assumption = () => null): Promise<Outcome> {
  let accepted: Path | undefined;
  let dropped: Path | undefined;

  /** Notes where the packet may end, and reports whether it may return from the chain. */
  async function visit(chain: string, jumps: Path): Promise<boolean> {
    let mayReturn = false;
    for (const [at, rule] of (await base.rules(chain)).entries()) {
      if (rule.action === "continue" || rule.conditions.some((one) => matches(packet, one) === false)) continue;
      const step = { chain, at, rule, undecided: rule.conditions.filter((one) => matches(packet, one) === null) };
      const action = jumps.length > DEPTH_MAX ? "unknown" : rule.action;
      const match = step.undecided.length === 0 && action !== "unknown" ? true : assume(step, jumps);
      if (match === false) continue;
      const path = [...jumps, step];
      if (action === "accept" || action === "unknown") accepted ??= path;
      // The last drop is the one that catches all remaining packets.
      if (action === "drop" || action === "unknown") dropped = path;
      const comesBack = (action === "jump" || action === "goto") && (await visit(rule.target!, path));
      if (action === "return" || action === "unknown" || (action === "goto" && comesBack)) mayReturn = true;
      const goesOn = match === null || action === "unknown" || (action === "jump" && comesBack);
      if (!goesOn) return mayReturn;
    }
    return true;
  }

  if (await visit(base.name, [])) {
    if (base.policy === "accept") accepted ??= [];
    else dropped = [];
  }
  if (accepted === undefined) return { verdict: "drop", path: dropped! };
  return { verdict: dropped === undefined ? "accept" : "unknown", path: accepted };
}

/** For a message about a drop that rests on an assumption. */
export const UNLESS_UNDERSTOOD = ", unless a rule that Weft can't check lets it pass";
