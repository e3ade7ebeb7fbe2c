// What hosts of 0.7.0 need to read in the rows about projects' data. Migration 007 is the other direction.
import { domainText } from "../net/domain.ts";

type Named = { readonly name: string };
type Copy = Named & { readonly hasData?: boolean; readonly role?: string; readonly isRunning?: true };
type Entry = Named & { readonly owner: string; readonly since?: string; readonly moved?: object };

interface PublishedClaim {
  readonly services: readonly { readonly domains: readonly { readonly name: string; readonly path: string }[] | null }[];
  readonly data?: { readonly membership: string; readonly services: readonly Copy[] };
}

const domainsIn = (claims: readonly PublishedClaim[]): string[] =>
  [...new Set(claims.flatMap(({ services }) => services.flatMap(({ domains }) => domains ?? []).map(domainText)))].sort();

/** 0.7.0 only asks whether a copy has this time. */
const RUNNING = { since: new Date(0).toISOString() };

function wordFor(copy: Copy | undefined): string {
  if (copy?.role === "owner") return "lent";
  if (copy?.role === "copy") return "replica";
  return copy?.isRunning ? "second" : "remote";
}

/** Adds the words for roles, and the fields that the schema of 0.7.0 requires. */
export function withPreviousWords<One extends PublishedClaim>(claim: One, owners: readonly Entry[]): One {
  if (claim.data === undefined) return claim;
  const { membership, services } = claim.data;
  const having = (role: string): string[] => services.filter((one) => one.role === role).map(({ name }) => name);
  const copies = owners.flatMap(({ name }) => {
    const copy = services.find((one) => one.name === name && one.role !== undefined);
    return copy === undefined && membership !== "member" ? [] : { name, role: wordFor(copy), ...(copy?.isRunning && RUNNING) };
  });
  const words = { domains: domainsIn([claim]), own: having("own"), spares: having("spare") };
  return { ...claim, copies, data: { ...claim.data, ...words, ...(membership === "separate" && { isSeparate: true }) } };
}

/**
 * Completes the entries of a row of owners. 0.7.0 recognises a spare by `domains`, and never takes over from an owner that isn't in `had`.
 * With `isChosen`, a former owner gives its clients up.
 */
export function withPreviousFields<One extends Entry>(
  entries: readonly One[],
  before: readonly Entry[],
  claims: readonly PublishedClaim[],
): One[] {
  const domains = domainsIn(claims.filter(({ data }) => data?.membership === "member"));
  return entries.map((entry) => {
    const last: (Entry & { domains?: string[]; isReplicated?: true }) | undefined = before.find(({ name }) => name === entry.name);
    const isSame = last?.since === entry.since;
    return {
      ...entry,
      ...(!isSame && entry.moved && { moved: { ...entry.moved, isChosen: true } }),
      ...(isSame && last?.isReplicated && { isReplicated: true }),
      domains: domains.length > 0 ? domains : (last?.domains ?? []),
      had: [],
    };
  });
}

/** To 0.7.0, a folder under /etc isn't data. If a service with such a mount got an owner, the copy on that host would become a spare. */
export function asPreviousReleaseSees<One extends Copy>(
  services: readonly One[],
  members: readonly { readonly awaitsUpgrade: boolean; readonly copies: ReadonlyMap<string, Copy> }[],
  owners: readonly Named[],
  { replicas = [] }: { readonly replicas?: readonly Named[] },
): One[] {
  return services.map((copy) => {
    const isIt = ({ name }: Named): boolean => name === copy.name;
    const isStateless = members.some(({ awaitsUpgrade, copies }) => awaitsUpgrade && copies.get(copy.name)?.hasData === false);
    return isStateless && replicas.some(isIt) && !owners.some(isIt) ? { ...copy, hasData: false } : copy;
  });
}
