// The longest IP packet that the links of two hosts allow between them. The path may allow less (member/path-mtus.ts).
import { INTERNET_MTU } from "../net/internet-mtu.ts";
import type { NodeRow } from "./rows.ts";
import { scopeOf } from "./sites.ts";

/** A host that has just joined hasn't reported its MTU yet. */
export function linkMtu(ownBytes: number, self: NodeRow | undefined, other: NodeRow): number {
  const isPublic = self !== undefined && scopeOf(self, other) === "public";
  return Math.min(ownBytes, other.mtuBytes ?? ownBytes, isPublic ? INTERNET_MTU : ownBytes);
}
