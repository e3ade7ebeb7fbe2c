// Advice for data whose owner has left the cluster. A host that joins again has a new id, so it no longer owns its own data. Its copy is
// then newer than any backup, and all hosts advise the same move.

import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Phrase, say } from "../../../diagnostics/diagnostic.ts";
import { domainsOn, otherDomains } from "../../../projects/data/domains.ts";
import { areOtherSites, type ProjectOnHost } from "../../../projects/data/hosts.ts";
import type { Placement } from "../../../projects/data/placement.ts";
import type { Ownership } from "../../../projects/data-records.ts";
import { type PlacementContext, placementOf } from "../../plan/placements.ts";

/** Those of `services` whose owner has left. */
export function lostServices(context: PlacementContext, project: string, services: readonly string[]): string[] {
  const hasLeft = ({ owner }: Ownership): boolean => owner !== "" && context.cluster?.node(owner) === undefined;
  return placementOf(context, project).owners.flatMap((entry) => (services.includes(entry.name) && hasLeft(entry) ? entry.name : []));
}

/** "if b has the current data of db, run `weft project move shop b` on a manager". Data on the other hosts keeps its owner. */
export function toReclaim(context: PlacementContext, project: string, lost: readonly string[], host: string): Phrase {
  const isAll = placementOf(context, project).owners.every(({ name }) => lost.includes(name));
  const references = isAll ? [project] : lost.map((name) => `${project}/${name}`);
  const moves = references.map((reference): Phrase => [command(`weft project move ${shellWord(reference)} ${host}`)]);
  const allMoves = moves.reduce((earlier, move) => say`${earlier} and ${move}`);
  return say`if ${host} has the current data of ${someOf(lost)}, run ${allMoves} on a manager`;
}

/** The advice for the other servers on which a copy of a lost service is in use. Null: there is none. */
export function toReclaimElsewhere(context: PlacementContext, project: string, entry: Ownership): Phrase | null {
  const placement = placementOf(context, project);
  const ways = placement.others.flatMap((part): Phrase[] => {
    const inUse = part.own.filter((name) => part.copies.has(name));
    const lost = lostServices(context, project, inUse);
    const isCandidate = lost.includes(entry.name) && part.mayDeploy && !isOtherDeployment(placement, entry, part);
    return isCandidate ? [toReclaim(context, project, lost, part.name)] : [];
  });
  return ways.length === 0 ? null : ways.reduce((earlier, way) => say`${earlier}, or ${way}`);
}

/** Reports whether the host's choice, id or domains show that its data isn't the project's, as with a staging copy. */
function isOtherDeployment({ id, owners, domains = {} }: Placement, entry: Ownership, part: ProjectOnHost): boolean {
  if (part.isSeparate || part.hasOtherId) return true;
  if (id === undefined) return areOtherSites(part.domains, entry.domains);
  return otherDomains(domainsOn(part), {}, { owners, members: [], recorded: domains }) !== undefined;
}
