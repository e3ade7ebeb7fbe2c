// Keeps the name of a service with a writable volume on the host whose copy is in use. In a project that is split over hosts, a plain
// `docker compose up` starts a second database, with other data. As the nearest one, it would get the app's writes.
//
// Each host's claim has its role for each such service:
//
//   sole      it has the only copy                             remote    its containers use another host's copy
//   lent      the same, and other hosts have depended on it    second    it has started a copy all the same, which gets no names
//   replica   its copy began beside one that wasn't lent       removed   its copy is gone, but an updater may be replacing it
//
// A second copy never takes over by itself, because the real one may only be down for maintenance. A host forgets its roles with the
// project's last container, so its copy gets the name after `down` and `up`, unless another host's role is `lent`.
import type { Claim, Copy } from "./records.ts";

const REPLACED_MS = 60_000;

export interface CopyFacts {
  /** Absent: no time has passed since the last claim. */
  readonly now?: string | undefined;
  /** This host's last claim for the project. */
  readonly before: Claim | undefined;
  /** Those of the other hosts, as far as they are known. */
  readonly others: readonly Claim[];
  /** Its services that run here. `isBalanced`: their labels ask for load balancing, so copies are meant. */
  readonly running: ReadonlyMap<string, { readonly startedAt: string; readonly isBalanced: boolean }>;
  /** Those that have containers here, and whether these have a writable volume. Null: that is unknown. */
  readonly listed: ReadonlyMap<string, boolean> | null;
}

const copyIn = (claim: Claim | undefined, service: string): Copy | undefined => claim?.copies?.find(({ name }) => name === service);
export const roleIn = (claim: Claim | undefined, service: string): string | undefined => copyIn(claim, service)?.role;
export const isHeld = (role: string | undefined): boolean => role === "sole" || role === "lent" || role === "replica";

export function copiesOf(facts: CopyFacts): Copy[] {
  const { before, others, running } = facts;
  const known = [before, ...others].flatMap((claim) => claim?.copies?.map(({ name }) => name) ?? []);
  return [...new Set([...known, ...running.keys()])].sort().flatMap((name) => {
    const role = running.has(name) ? whileRunning(facts, name) : whileStopped(facts, name);
    const removedAt = roleIn(before, name) === "removed" ? copyIn(before, name)!.since : facts.now;
    const since = role === "removed" ? removedAt : running.get(name)?.startedAt;
    return role === undefined ? [] : { name, role, ...(since !== undefined && { since }) };
  });
}

function whileRunning({ before, others, running, listed }: CopyFacts, service: string): string | undefined {
  const role = roleIn(before, service);
  if (running.get(service)!.isBalanced) return undefined;
  const elsewhere = others.flatMap((claim) => copyIn(claim, service) ?? []);
  const has = (...roles: string[]): boolean => elsewhere.some((one) => roles.includes(one.role));
  if (role === "second" || role === "remote") return "second";
  // A copy that the last claim has without a role is from an earlier version.
  if (role === undefined && has("lent") && !before?.names.includes(service)) return "second";
  if (!(listed?.get(service) ?? role !== undefined)) return undefined;
  if (elsewhere.some((one) => isHeld(one.role) && one.since !== undefined)) return "replica";
  if (has("remote", "second") && !(role === "replica" && has("replica", "removed"))) return "lent";
  return isHeld(role) ? role : "sole";
}

function whileStopped({ before, others, running, listed, now = "" }: CopyFacts, service: string): string | undefined {
  const { role, since = "" } = copyIn(before, service) ?? {};
  if (role === "second" || role === "remote") return "remote";
  const holders = others.filter((claim) => isHeld(roleIn(claim, service)));
  const isGone = listed !== null && !listed.has(service);
  if (role === undefined) return holders.some((claim) => isGone || roleIn(claim, service) === "lent") ? "remote" : undefined;
  if (isGone || role === "removed") {
    const isFinal = role === "removed" && Date.parse(now) - Date.parse(since) > REPLACED_MS;
    return holders.some((claim) => isFinal || roleIn(claim, service) !== "replica") ? "remote" : "removed";
  }
  // Its user has stopped it, and started only this part of the project elsewhere.
  const isSplitOff = (claim: Claim): boolean =>
    roleIn(claim, service) === "sole" && [...running.keys()].some((one) => !claim.names.includes(one));
  return role === "sole" && holders.some(isSplitOff) ? "remote" : role;
}

const domainsOf = ({ services }: Claim): string[] => services.flatMap(({ domains }) => domains?.map(({ name }) => name) ?? []);
const haveCommonDomain = (own: Claim, other: Claim): boolean => domainsOf(own).some((name) => domainsOf(other).includes(name));

/**
 * Reports whether both hosts run a copy, although one seems to be meant: they share the visitors of a domain, or the other host runs
 * nothing that could be its copy's client.
 */
export function isRival(own: Claim, other: Claim, service: string): boolean {
  if (![own, other].every((claim) => roleIn(claim, service) === "replica" && copyIn(claim, service)!.since !== undefined)) return false;
  const looksSplit =
    other.names.every((name) => roleIn(other, name) !== undefined) && own.names.some((name) => roleIn(own, name) === undefined);
  return looksSplit || haveCommonDomain(own, other);
}

/**
 * Reports whether the other host's copy mustn't stand in for this one's. Hosts that serve different domains from copies of their own
 * probably run different projects, whose folders have the same name.
 */
export function isOfOtherSite(own: Claim | undefined, other: Claim, service: string): boolean {
  const role = roleIn(own, service) ?? (own?.names.includes(service) ? "replica" : "");
  if (roleIn(other, service) !== "replica" || !["replica", "removed"].includes(role)) return false;
  return domainsOf(own!).length > 0 && domainsOf(other).length > 0 && !haveCommonDomain(own!, other);
}
