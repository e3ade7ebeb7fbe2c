// Finds the owner of each service with data. The first member that starts one owns it, and only `weft project move` changes that.
//
// The leading manager stores the result. Every host computes it too, so a container that starts has its role before the row has changed.
import { compareText } from "../../base/text.ts";
import type { Ownership, ServiceCopy } from "../data-records.ts";
import { overlap, type ProjectOnHost, sorted } from "./hosts.ts";
import { decisionOf } from "./moves.ts";

const needsOwner = ({ hasData, copies }: ServiceCopy): boolean => hasData === true || copies === "false";

/** `members`: the hosts that have containers of the project. `host`: the one that started it. The result is sorted by name. */
export function ownersOf(stored: readonly Ownership[], members: readonly ProjectOnHost[], host: string | undefined): Ownership[] {
  const names = sorted([...stored.map(({ name }) => name), ...members.flatMap(({ copies }) => [...copies.keys()])]);
  const inOrder = members.toSorted((a, b) => Number(b.node === host) - Number(a.node === host) || a.number - b.number);
  return names.flatMap((name): Ownership | [] => {
    const last = stored.find((one) => one.name === name);
    // A laptop that tries out a new service mustn't get the data of the servers' project.
    const holders = inOrder.filter(({ node, mayDeploy, copies }) => copies.has(name) && (mayDeploy || [host, last?.owner].includes(node)));
    const heldSources = sorted(holders.flatMap(({ copies }) => copies.get(name)!.sources ?? []));
    const owner = last?.owner ?? ownerOfSources(stored, heldSources) ?? firstOwner(name, holders);
    const ownersCopy = holders.find(({ node }) => node === owner)?.copies.get(name);
    // While the owner has no container, or Docker hasn't described it yet, it may still have data.
    const isOwnerKnown = ownersCopy?.hasData !== undefined && ownersCopy.copies !== undefined;
    const isNeeded = holders.some(({ copies }) => needsOwner(copies.get(name)!));
    if (!isNeeded && (last === undefined || isOwnerKnown)) return [];
    const sources = ownersCopy?.sources ?? last?.sources ?? heldSources;
    return {
      ...decisionOf(last ?? { name, owner }),
      hasData: ownersCopy?.hasData ?? last?.hasData ?? true,
      copies: ownersCopy?.copies ?? last?.copies ?? "none",
      ...(sources.length > 0 && { sources }),
    };
  });
}

/** A renamed service, or a new one on another's volume, belongs where that data is in use. The latest decision counts. */
function ownerOfSources(stored: readonly Ownership[], sources: readonly string[]): string | undefined {
  const entries = stored.filter((entry) => entry.copies !== "true" && overlap(entry.sources ?? [], sources));
  return entries.sort((a, b) => compareText(a.since ?? "", b.since ?? "")).at(-1)?.owner;
}

/** A restored row may lack a service, so a copy that calls itself an owner or a spare stays one. Empty: there is no other. */
function firstOwner(name: string, holders: readonly ProjectOnHost[]): string {
  const having = (role: ServiceCopy["role"]): ProjectOnHost[] => holders.filter(({ copies }) => copies.get(name)!.role === role);
  return [...having("owner"), ...having("copy"), ...having(undefined), ...having("own")][0]?.node ?? "";
}
