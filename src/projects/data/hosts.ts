// What one host runs of a project on the cluster's networks, read from its claim in the same form for all versions of Weft.
//
// A claim has a role for each service with data. One that version 0.5.0 has stored has nothing else, until its host is upgraded.
//
//   sole, lent   it has the only copy; other hosts depend on it      second    its copy mustn't answer
//   replica      its copy answers, and so does another               remote    it uses another host's copy
import { domainText } from "../../net/domain.ts";
import type { ListedCopy, Nature } from "../data-records.ts";
import type { Claim } from "../records.ts";

export interface Host {
  readonly node: string;
  readonly name: string;
  /** In the order of joining. */
  readonly number: number;
  readonly mayDeploy: boolean;
}

export interface ServiceCopy extends ListedCopy {
  readonly role: string | undefined;
  /** Only known for services with a role. */
  readonly isRunning: boolean;
  /** Identifies the `up` that brought it to a host without any container of the project. Empty: it came in another way. */
  readonly arrival: string;
}

export interface ProjectOnHost extends Host {
  /** Whether the claim is one of version 0.5.0, which doesn't know owners. */
  readonly isOutdated: boolean;
  readonly upAt: string;
  /** The services that have containers on the cluster's networks there, whether these run or not. */
  readonly copies: ReadonlyMap<string, ServiceCopy>;
  /** Its other services with data. */
  readonly local: readonly ListedCopy[];
  /** The services for which it uses another host's copy. */
  readonly uses: readonly string[];
  readonly own: readonly string[];
  readonly domains: readonly string[];
  /** The services that have run with one of these. */
  readonly sites: readonly string[];
  /** The services of which it has had a spare. */
  readonly spares?: readonly string[] | undefined;
  /** The project's id, if the host is a member. */
  readonly id?: string | undefined;
  /** Set if an id keeps it apart from the cluster's project. */
  readonly isKeptApart?: boolean;
  /** Set if that is because it has another id, or none. */
  readonly hasOtherId?: boolean;
  /** Set after `weft project separate`. */
  readonly isSeparate?: boolean;
}

export const holdsName = (role: string | undefined): boolean => role === "sole" || role === "lent" || role === "replica";
export const defers = (role: string | undefined): boolean => role === "second" || role === "remote";

export const overlap = (one: readonly string[], other: readonly string[]): boolean => one.some((text) => other.includes(text));
export const sorted = (texts: Iterable<string>): string[] => [...new Set(texts)].sort();

/** Reports whether both have domains, and none in common. */
export const areOtherSites = (one: readonly string[], other: readonly string[]): boolean =>
  one.length > 0 && other.length > 0 && !overlap(one, other);

/** Reports whether a copy of this kind may answer beside others. `isReplicated`: copies did so before the upgrade. */
export function asksForCopies({ copies, hasData }: Nature, isReplicated = false): boolean {
  if (copies === "true" || copies === "false") return copies === "true";
  return copies === "implied" || hasData === false || isReplicated;
}

export const needsOwner = ({ hasData, copies }: Nature): boolean => hasData === true || copies === "false";

export const domainsIn = ({ data, services }: Pick<Claim, "services" | "data">): readonly string[] =>
  data?.domains ?? sorted(services.flatMap(({ domains }) => domains?.map(domainText) ?? []));

export function projectOnHost(host: Host, claim: Pick<Claim, "names" | "services" | "copies" | "data">): ProjectOnHost {
  const { data, copies: roles = [] } = claim;
  const copies = new Map<string, ServiceCopy>();
  for (const listed of data?.services ?? claim.names.map((name) => outdatedCopy(claim, name))) {
    if (listed.isLocal) continue;
    const { role, since } = roles.find(({ name }) => name === listed.name) ?? {};
    // An outdated host has decided by itself whether its copy is new enough to take the name.
    const arrival = data === undefined ? (holdsName(role) ? "held" : "") : data.first?.includes(listed.name) ? (data.upAt ?? "") : "";
    // Before version 0.7, only the claims of services have domains.
    const domains = listed.domains ?? claim.services.find(({ composeName }) => composeName === listed.name)?.domains?.map(domainText);
    copies.set(listed.name, {
      ...listed,
      ...(domains && { domains }),
      role,
      isRunning: since !== undefined && role !== "removed",
      arrival,
    });
  }
  const own = data?.own ?? [];
  return {
    ...host,
    isOutdated: data === undefined,
    upAt: data?.upAt ?? "",
    copies,
    local: data?.services.filter(({ isLocal, hasData }) => isLocal && hasData) ?? [],
    uses: roles.flatMap(({ name, role }) => (defers(role) && !own.includes(name) ? name : [])),
    own,
    domains: domainsIn(claim),
    sites: claim.services.flatMap(({ composeName, domains }) => (composeName && domains?.length ? composeName : [])),
    spares: data?.spares,
    id: data?.id,
    isKeptApart: (data?.membership ?? "member") !== "member",
    hasOtherId: data?.membership === "other",
    isSeparate: data?.isSeparate === true,
  };
}

/** Without a role, the service has no volume, or its labels ask for load balancing. */
function outdatedCopy({ copies = [] }: Pick<Claim, "copies">, name: string): ListedCopy {
  const role = copies.find((one) => one.name === name)?.role;
  if (role === undefined) return { name, copies: "implied", past: "ran" };
  return { name, hasData: true, copies: "none", ...(!defers(role) && { past: role === "replica" ? "replica" : "ran" }) };
}
