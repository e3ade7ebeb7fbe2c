// Turns the calls that leave a card into boxes, the most telling first.
import { isAddress } from "../parties.ts";
import { isNew } from "../questions.ts";
import { byRank, isNoticed, isRare } from "../ranking.ts";
import type { Call } from "../summary.ts";
import type { Peer } from "./boxes.ts";
import { countText } from "./text.ts";
import { linkTo } from "./views.ts";

export const ADDRESSES = "addresses";
/** So few addresses keep their own rows. */
const APART_MAX = 3;

const countServers = (calls: readonly Call[]): number => new Set(calls.map(({ to }) => to)).size;

/** "140 addresses" */
export const addressesText = (calls: readonly Call[]): string => `${countText(countServers(calls))} addresses`;

/** Splits off the addresses that share one row: swarms, and others if there are many, unless they fail or are rare and new. */
export function splitBare(calls: readonly Call[]): { readonly apart: Call[]; readonly bare: Call[] } {
  const isPlain = (call: Call): boolean =>
    isAddress(call.to) && !call.isInSwarm && call.state === "ok" && !(isNew(call) && (isRare(call) || isNoticed(call)));
  const areMany = countServers(calls.filter(isPlain)) > APART_MAX;
  const groups = Map.groupBy(calls, (call) => call.isInSwarm || (areMany && isPlain(call)));
  const bare = groups.get(true) ?? [];
  return countServers(bare) > 1 ? { apart: groups.get(false) ?? [], bare } : { apart: [...calls], bare: [] };
}

/** The box for the bare addresses of a project or a service, if there are any. */
export const addressesOf = (owner: string, calls: readonly Call[]): Peer[] =>
  calls.length === 0 ? [] : [{ key: ADDRESSES, text: addressesText(calls), kind: "service", href: linkTo(ADDRESSES, owner), calls }];

/** The lowest comes first. */
export const TIERS = { broken: 0, rareAndNew: 1, new: 2, name: 3, address: 4, addresses: 5 } as const;

export function tierOf({ key, calls }: Peer): number {
  if (key === ADDRESSES) return TIERS.addresses;
  if (calls.some(({ state }) => state !== "ok")) return TIERS.broken;
  if (calls.some(isNew)) return calls.filter(isNew).some(isRare) ? TIERS.rareAndNew : TIERS.new;
  return isAddress(calls[0]!.to) ? TIERS.address : TIERS.name;
}

/** Returns the peers with the most telling first. */
export function ranked(peers: readonly Peer[]): Peer[] {
  const keyed = peers.map((peer) => ({ peer, tier: tierOf(peer), best: peer.calls.toSorted(byRank)[0]! }));
  return keyed.sort((a, b) => a.tier - b.tier || byRank(a.best, b.best)).map(({ peer }) => peer);
}
