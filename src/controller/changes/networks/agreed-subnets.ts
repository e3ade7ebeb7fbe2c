// Subnets that no host of the cluster uses for anything else, such as its LAN, a VPN or Docker's networks. A cluster network exists on all
// hosts, and a host that already uses its subnet couldn't have an address there. So this is checked first (ask-hosts.ts):
//
//   a subnet that the user names   is refused if a host uses it, with that host's name
//   one that a project names       is only refused if this host uses it: all Dockers choose the same, and most hosts never join
//   any other subnet               is replaced by another one, as long as one is free on all hosts
//
// Hosts about which nothing is known are reported to the user. They show a warning when they get the network (apply/overlaps.ts).

import type { SubnetUse } from "../../../cluster/protocol.ts";
import type { ReservedPrefix } from "../../../ipam/reserved-prefixes.ts";
import { checkSubnets } from "../../../ipam/subnets.ts";
import { parsePrefix } from "../../../net/prefix.ts";
import { isOfProject } from "../../../records/project-networks.ts";
import type { IpamConfig } from "../../../records/records.ts";
import { subnetsInRow, usedWithin } from "../../plan/in-use.ts";
import type { Context } from "../../state/context.ts";
import type { CreateNetworkRequest } from "../../types.ts";
import { askHosts, type Question } from "../ask-hosts.ts";

/** Another round means that all subnets chosen in the last one are in use somewhere. */
const ROUNDS_MAX = 16;

/**
 * `choose` is called with everything known to be in use, until nothing new is found. Returns all of it. `silent` receives the names of
 * hosts about which nothing is known. To be called without locks.
 */
export async function usedByHosts(
  context: Context,
  choose: (used: readonly ReservedPrefix[]) => Promise<readonly IpamConfig[]>,
  silent = new Set<string>(),
  request?: CreateNetworkRequest,
): Promise<readonly ReservedPrefix[]> {
  const named =
    request !== undefined && isOfProject({ labels: request.labels ?? {} }) ? (request.ipam ?? []).map(({ subnet }) => subnet) : [];
  const used = new Map<string, ReservedPrefix>();
  for (let round = 1; round <= ROUNDS_MAX; round++) {
    const before = used.size;
    for (const one of await usesOf(context, await choose([...used.values()]), silent, named))
      used.set(`${one.prefix.value}/${one.prefix.length}`, one);
    if (used.size === before) break;
  }
  return [...used.values()];
}

/** Throws if a host uses one of the subnets that a plugin has chosen. */
export async function refuseUsed(context: Context, subnets: readonly IpamConfig[], silent: Set<string>): Promise<void> {
  const prefixes = subnets.map(({ subnet }) => parsePrefix(subnet));
  checkSubnets(prefixes, { networks: [], host: await usesOf(context, subnets, silent), joinsHost: false });
}

/** `onlyHere`: subnets that other hosts may use. */
async function usesOf(
  context: Context,
  subnets: readonly IpamConfig[],
  silent: Set<string>,
  onlyHere: readonly (string | undefined)[] = [],
): Promise<ReservedPrefix[]> {
  if (subnets.length === 0) return [];
  const texts = subnets.map(({ subnet }) => subnet).filter((text) => !onlyHere.includes(text));
  const prefixes = texts.map((text) => parsePrefix(text));
  const question: Question<readonly SubnetUse[]> = {
    ofRow: (row) => subnetsInRow(row, prefixes),
    objects: (uses) => uses.length > 0,
    ask: (link) => link.usedSubnets(texts),
    isForGood: true, // a network can't change its subnets when a host comes back
  };
  const all = subnets.map(({ subnet }) => parsePrefix(subnet));
  const [answers, own] = await Promise.all([texts.length === 0 ? [] : askHosts(context, question, silent), usedWithin(context, all)]);
  const others = answers.flatMap(({ answer }) => answer);
  return [...own, ...others.map(({ prefix, what }) => ({ prefix: parsePrefix(prefix), claim: "used" as const, what }))];
}
