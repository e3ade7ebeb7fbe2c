// Finds out what the other hosts of the cluster use, before a network gets its subnets or a service its ports. Each host reports that in a
// row (plan/in-use.ts), so a command doesn't have to connect to all of them.
//
// A row may be some seconds old, so up to four hosts are asked anyway: all in a small cluster, and otherwise those whose rows show a
// conflict. Hosts that have no row yet are always asked. If they don't answer, they are named.

import { systemTimers, within } from "../../base/clock.ts";
import type { InUse, NodeRow } from "../../cluster/rows.ts";
import { isStationary } from "../../cluster/sites.ts";
import type { UseLink } from "../../cluster/wire.ts";
import { callPlace } from "../plan/other-hosts.ts";
import type { Context } from "../state/context.ts";

const CONFIRMED_MAX = 4;
/** A busy host may need seconds to answer. It gets less time if its row can answer for it. */
const ANSWER_MS = 5000;
const CONFIRM_MS = 1000;

export interface Question<T> {
  /** The answer that follows from a host's row. Null: the row doesn't tell. */
  readonly ofRow: (inUse: InUse) => T | null;
  /** Reports whether the answer says that something is in use. */
  readonly objects: (answer: T) => boolean;
  readonly ask: (link: UseLink) => Promise<T>;
  /** Whether hosts that are down count too. */
  readonly isForGood: boolean;
}

export interface HostAnswer<T> {
  readonly host: string;
  readonly answer: T;
}

/**
 * `unknown` receives the names of hosts about which nothing is known. Those that it has already aren't asked again. Laptops don't
 * count, because what they use changes with their place. Call this without locks, because two hosts may ask each other at the same time.
 */
export async function askHosts<T extends object>(context: Context, question: Question<T>, unknown: Set<string>): Promise<HostAnswer<T>[]> {
  const { cluster } = context;
  if (cluster === undefined) return [];
  const distances = cluster.distances();
  const isUp = ({ id }: NodeRow): boolean => distances.get(id) !== Number.POSITIVE_INFINITY;
  const hosts = cluster.otherNodes().filter((node) => isStationary(node) && !unknown.has(node.name) && (question.isForGood || isUp(node)));
  let confirmations = CONFIRMED_MAX;
  const answers = hosts.map(async (node): Promise<HostAnswer<T>[]> => {
    const inUse = cluster.inUseBy(node);
    const stored = inUse && question.ofRow(inUse);
    const isAsked = isUp(node) && (stored === null || ((hosts.length <= CONFIRMED_MAX || question.objects(stored)) && confirmations-- > 0));
    const answer = (isAsked ? await ask(context, node, question, stored === null ? ANSWER_MS : CONFIRM_MS) : null) ?? stored;
    if (answer === null && !node.isShortLived) unknown.add(node.name);
    return answer === null ? [] : [{ host: node.name, answer }];
  });
  return (await Promise.all(answers)).flat();
}

/** Null: the host doesn't answer in time. */
async function ask<T>(context: Context, node: NodeRow, question: Question<T>, ms: number): Promise<T | null> {
  const place = callPlace(context, node);
  if (place === null) return null;
  let link: UseLink | undefined;
  try {
    link = await context.cluster!.askUses(place);
    return await within(systemTimers, ms, question.ask(link));
  } catch {
    return null;
  } finally {
    link?.close();
  }
}
