// Blocks of addresses in policies, parsed once: a policy may have thousands, and they are looked up for each sandbox, packet and DNS
// question.
import { memo } from "../base/memo.ts";
import type { Address } from "../net/address.ts";
import { containsAddress, formatPrefix, type Prefix, parsePrefix, prefixWithout } from "../net/prefix.ts";
import type { PolicyPeer } from "../records/policies.ts";

type Block = Extract<PolicyPeer, { readonly kind: "prefix" }>;

interface Parsed {
  readonly whole: Prefix;
  readonly holes: readonly Prefix[];
  /** What remains of the block without its exceptions, as text. */
  readonly parts: readonly string[];
}

const parsed = memo((block: Block): Parsed => {
  const whole = parsePrefix(block.prefix);
  const holes = block.except.map((text) => parsePrefix(text));
  return { whole, holes, parts: prefixWithout(whole, holes).map(formatPrefix) };
});

export const partsOf = (block: Block): readonly string[] => parsed(block).parts;

export function isWithin(block: Block, address: Address): boolean {
  const { whole, holes } = parsed(block);
  return containsAddress(whole, address) && !holes.some((hole) => containsAddress(hole, address));
}
