// The owners of a project with an id. The first server that starts a service with data owns it, and only `weft project move` changes that.
//
// The leading manager stores the result. Every host computes it too, so a container that starts has its role before the row has changed.
import { compareText } from "../../base/text.ts";
import type { Ownership } from "../data-records.ts";
import { defers, needsOwner, overlap, type ProjectOnHost, sorted } from "./hosts.ts";

/** `members`: the hosts that have containers of the project. The result is sorted by name. */
export function ownersOf(stored: readonly Ownership[], members: readonly ProjectOnHost[]): Ownership[] {
  const names = sorted([...stored.map(({ name }) => name), ...members.flatMap(({ copies }) => [...copies.keys()])]);
  const domains = sorted(members.flatMap((host) => (host.mayDeploy ? host.domains : [])));
  return names.flatMap((name): Ownership | [] => {
    const last = stored.find((one) => one.name === name);
    const holders = members.filter((host) => host.copies.has(name) && (host.mayDeploy || host.node === last?.owner));
    const heldSources = sorted(holders.flatMap(({ copies }) => copies.get(name)!.sources ?? []));
    const owner = last?.owner ?? ownerOfSources(stored, heldSources) ?? firstOwner(stored, name, holders);
    const ownersCopy = holders.find(({ node }) => node === owner)?.copies.get(name);
    // While the owner has no container, or Docker hasn't described it yet, it may still have data.
    const isOwnerKnown = ownersCopy?.hasData !== undefined && ownersCopy.copies !== undefined;
    const isNeeded = holders.some(({ copies }) => needsOwner(copies.get(name)!));
    if (!isNeeded && (last === undefined || isOwnerKnown)) return [];
    const sources = ownersCopy?.sources ?? last?.sources ?? heldSources;
    return {
      name,
      owner,
      ...(last?.since !== undefined && { since: last.since }),
      ...(last?.moved !== undefined && { moved: last.moved }),
      hasData: ownersCopy?.hasData ?? last?.hasData ?? true,
      copies: (ownersCopy?.copies ?? last?.copies) === "true" ? "true" : "false",
      ...(sources.length > 0 && { sources }),
      // Hosts of version 0.6.0 recognise a spare by these domains, and never take over from an owner that isn't in `had`.
      domains: domains.length > 0 ? domains : (last?.domains ?? []),
      had: [],
    };
  });
}

/** A renamed service, or a new one on another's volume, belongs where that data is in use. The latest decision counts. */
function ownerOfSources(stored: readonly Ownership[], sources: readonly string[]): string | undefined {
  const entries = stored.filter((entry) => entry.copies !== "true" && overlap(entry.sources ?? [], sources));
  return entries.sort((a, b) => compareText(a.since ?? "", b.since ?? "")).at(-1)?.owner;
}

/** A restored row may lack a service, so a copy that calls itself an owner or a spare stays one. Empty: there is no other. */
function firstOwner(stored: readonly Ownership[], name: string, holders: readonly ProjectOnHost[]): string {
  const roleOn = ({ copies }: ProjectOnHost): string | undefined => copies.get(name)!.role;
  const isNew = (host: ProjectOnHost): number => Number(roleOn(host) === undefined);
  const inOrder = [...holders].sort((a, b) => isNew(a) - isNew(b) || compareText(a.upAt, b.upAt) || a.number - b.number);
  const first = inOrder.find((host) => !defers(roleOn(host)));
  if (first !== undefined && !isNew(first)) return first.node;
  const starter = first ?? inOrder[0];
  const owner = starter === undefined ? undefined : ownerOfSpares(stored, starter);
  const isSpareThere = holders.some((host) => host.node === owner && defers(roleOn(host)));
  return (isSpareThere ? undefined : owner) ?? first?.node ?? "";
}

/** A host with nothing but spares starts the whole file, so that says nothing about where a release's new data belongs. */
function ownerOfSpares(stored: readonly Ownership[], { node, spares = [] }: ProjectOnHost): string | undefined {
  return stored.some(({ owner }) => owner === node) ? undefined : stored.find(({ name }) => spares.includes(name))?.owner;
}
