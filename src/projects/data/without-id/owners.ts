// Computes the next row of owners for a project without an id. These are the rules of version 0.6.0, and they get no further cases.
//
// The leading manager stores the result. Every host computes it too, so a container that starts has its role before the row has changed.
// Time, crashes and drains aren't inputs. The owner only changes when its user has removed the container there, and then brings the project
// up on another host, or by `weft project move`.
import { compareText } from "../../../base/text.ts";
import type { Ownership } from "../../data-records.ts";
import { areOtherSites, defers, needsOwner, type ProjectOnHost, type ServiceCopy, sorted } from "../hosts.ts";

export interface OwnerFacts {
  readonly before: readonly Ownership[];
  readonly parts: readonly ProjectOnHost[];
  /** Whether a manager can store a change of the owner, and the parts are known to be all. */
  readonly mayMove: boolean;
  /** Reports whether a host is still in the cluster. */
  readonly isMember: (node: string) => boolean;
  /** Reports whether a host still has the project's network, which `docker compose down` removes and `rm` doesn't. */
  readonly hasNetwork: (node: string) => boolean;
  readonly now: string;
}

interface Holder {
  readonly part: ProjectOnHost;
  readonly copy: ServiceCopy;
}

/** The result is sorted by name. */
export function nextOwners(facts: OwnerFacts): Ownership[] {
  const { before, parts } = facts;
  const names = sorted([...before.map(({ name }) => name), ...parts.flatMap(({ copies }) => [...copies.keys()])]);
  return names.flatMap((name) => {
    const last = before.find((one) => one.name === name);
    // A laptop never owns data by itself, and never keeps a server from owning it.
    const holders = parts.flatMap((part): Holder | [] => {
      const copy = part.copies.get(name);
      return copy !== undefined && (part.mayDeploy || part.node === last?.owner) ? { part, copy } : [];
    });
    const isNeeded = holders.some(({ copy }) => needsOwner(copy));
    if (last === undefined && !isNeeded) return [];
    const next = refreshed(facts, last === undefined ? first(name, holders) : afterArrivals(facts, last, holders), holders);
    return isNeeded || next.hasData !== false || needsOwner(next) ? next : [];
  });
}

const ranBefore = ({ past }: Pick<ServiceCopy, "past">): boolean => past === "ran" || past === "replica";

/** Reports whether two copies are known to have answered side by side, or may have because both were down at the upgrade. */
const wereReplicas = (one: Pick<ServiceCopy, "past">, other: Pick<ServiceCopy, "past">): boolean =>
  (ranBefore(one) && ranBefore(other)) || (one.past === "down" && other.past === "down");

/** The order is the same for all services, so of two hosts that start at once, one gets everything. */
function first(name: string, holders: readonly Holder[]): Ownership {
  const rank = ({ copy }: Holder): number =>
    [copy.role === "sole" || copy.role === "lent", copy.past !== undefined, needsOwner(copy), true].indexOf(true);
  const [owner, ...others] = holders
    .filter(({ copy }) => !defers(copy.role) || copy.past === "replica")
    .sort((a, b) => rank(a) - rank(b) || compareText(a.part.upAt, b.part.upAt) || a.part.number - b.part.number);
  if (owner === undefined) return { name, owner: "", domains: [], had: [] };
  const ofSite = others.filter(({ part }) => !areOtherSites(part.domains, owner.part.domains));
  const isReplicated =
    ofSite.some(({ copy }) => wereReplicas(copy, owner.copy)) || (owner.copy.past === "replica" && ofSite.length === others.length);
  return {
    name,
    owner: owner.part.node,
    ...(owner.copy.past !== undefined && { past: owner.copy.past }),
    ...(isReplicated && { isReplicated }),
    domains: [],
    had: [],
  };
}

/** Reports whether the host has other domains, or the site's app without its domain. Outdated hosts list domains only after a start. */
const isOtherDeployment = ({ domains, copies, isOutdated }: ProjectOnHost, { sites = [], domains: served }: Ownership): boolean =>
  areOtherSites(domains, served) || (domains.length === 0 && !isOutdated && sites.some((name) => copies.has(name)));

/** Each copy is considered once, when it appears. So a spare doesn't take over when the owner's container is removed later. */
function afterArrivals(facts: OwnerFacts, last: Ownership, holders: readonly Holder[]): Ownership {
  const { parts, mayMove, now } = facts;
  const arrivalOn = (node: string): string | undefined => last.had.find((one) => one.node === node)?.arrival;
  const ofSite = holders.filter(({ part }) => part.node !== last.owner && !part.own.includes(last.name) && !isOtherDeployment(part, last));
  // Nothing shows a replica before its host is upgraded if that had no claims, or if its project was down.
  const isLateReplica = ({ part, copy }: Holder): boolean =>
    !part.isOutdated && arrivalOn(part.node) === undefined && (copy.past === "replica" || wereReplicas(copy, last));
  if (last.moved === undefined && ofSite.some(isLateReplica)) return { ...last, isReplicated: true };

  const ownersPart = parts.find(({ node }) => node === last.owner);
  const isRemoved = last.owner === "" || (arrivalOn(last.owner) !== undefined && !ownersPart?.copies.has(last.name));
  if (!mayMove || !isRemoved) return last;
  // After `down`, the owner's volume is still the newest. An older copy only replaces it if the user has removed just this service.
  const hasContainers = ownersPart !== undefined && ownersPart.copies.size > 0;
  const successor = ofSite.find(({ part, copy }) => {
    const considered = arrivalOn(part.node);
    if (copy.arrival === "" || copy.arrival === considered || copy.past === "alone") return false;
    if (hasContainers && !hasOnlyLeftovers(ownersPart, last, part)) return true;
    const isDown = hasContainers || !facts.hasNetwork(last.owner);
    return considered === undefined && !(isDown && isRestart(facts, last, part));
  });
  if (successor === undefined) return last;
  return { ...last, owner: successor.part.node, domains: [], apps: [], moved: { from: last.owner, at: now } };
}

/** `down` leaves orphans and the services of other profiles. It shows in that the owner has also lost an app that `up` starts elsewhere. */
const hasOnlyLeftovers = (ownersPart: ProjectOnHost, { apps = [] }: Ownership, { copies }: ProjectOnHost): boolean =>
  apps.some((name) => copies.has(name) && !ownersPart.copies.has(name));

/** Reports whether a host that has used the owner's copy has merely come up first after `down` everywhere, with a plain `up`. */
function isRestart({ before, isMember }: OwnerFacts, { owner, clients = [] }: Ownership, part: ProjectOnHost): boolean {
  const hasApps = [...part.copies.keys()].some((name) => !before.some((entry) => entry.name === name));
  return clients.includes(part.node) && hasApps && !part.isOutdated && isMember(owner);
}

/** Takes over what the parts say now. What is unknown stays as it was. */
function refreshed({ before, parts, isMember }: OwnerFacts, entry: Ownership, holders: readonly Holder[]): Ownership {
  const { hasData = entry.hasData, copies = entry.copies } = holders.find(({ part }) => part.node === entry.owner)?.copy ?? {};
  const dependsOnIt = ({ mayDeploy, uses, copies }: ProjectOnHost): boolean =>
    mayDeploy && uses.includes(entry.name) && !copies.has(entry.name);
  const users = parts.filter((part) => part.node === entry.owner || dependsOnIt(part));
  const domains = sorted(users.flatMap((part) => part.domains));
  const sites = sorted(users.flatMap((part) => part.sites));
  const clients = sorted([...(entry.clients ?? []), ...parts.filter(dependsOnIt).map(({ node }) => node)]).filter(isMember);
  const ownersServices = holders.find(({ part }) => part.node === entry.owner)?.part.copies ?? [];
  const isApp = ([name, copy]: [string, ServiceCopy]): boolean => !needsOwner(copy) && !before.some((one) => one.name === name);
  const apps = sorted([...(entry.apps ?? []), ...[...ownersServices].filter(isApp).map(([name]) => name)]);
  const arrivals = new Map(entry.had.flatMap(({ node }) => (node === entry.owner || isMember(node) ? [[node, ""]] : [])));
  for (const { part, copy } of holders) arrivals.set(part.node, copy.arrival);
  return {
    ...entry,
    ...(hasData !== undefined && { hasData }),
    ...(copies !== undefined && { copies }),
    ...(domains.length > 0 && { domains }),
    ...(sites.length > 0 && { sites }),
    ...(clients.length > 0 && { clients }),
    ...(apps.length > 0 && { apps }),
    had: sorted(arrivals.keys()).map((node) => ({ node, arrival: arrivals.get(node)! })),
  };
}
