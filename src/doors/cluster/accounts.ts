// Whose ACME challenges a door answers. A worker's own door has its own account, also for the cluster's names (kinds.ts), and DNS may
// lead either account's challenge to the other's door. So both doors answer for both:
//
//   the cluster's account   at every door, for the cluster's names
//   a host's account        at its own door. Other doors answer for it as a guest, if the host may deploy and has containers at the name's
//                           root path. These could already answer such challenges themselves, and no key moves
//
// A token doesn't show its account, so they take turns. The cluster goes first.
import { mayDeploy } from "../../cluster/deploy.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { ServiceMemberView } from "../../controller/types.ts";
import { leadsToMembers } from "../../net/domain.ts";
import { type Challenges, challengeFiles, guestFile } from "../certificates/challenges.ts";
import { needsChallenge } from "../certificates/issuer.ts";
import type { Certificates } from "../certificates/rows.ts";
import { type ReportedAccount, reportOf } from "./host-reports.ts";
import type { DomainKinds } from "./kinds.ts";

type Controller = Pick<CnmController, "doors" | "services">;

/** The cluster's names whose root path leads to one of the members that `isMeant` selects. */
export function namesServedBy({ doors, services }: Controller, isMeant: (member: ServiceMemberView) => boolean): Set<string> {
  const served = doors.servicesWithDomains().filter((service) => service.cluster && services.members(service).some(isMeant));
  const roots = served.flatMap(({ domains = [] }) => domains.filter((one) => one.path === "" && leadsToMembers(one)));
  return new Set(roots.map(({ name }) => name));
}

/** The accounts of other hosts, each with the names that it may order. */
export function guestAccounts(controller: Controller, others: readonly NodeRow[]): ReportedAccount[] {
  return others.flatMap((node) => {
    const { account } = reportOf(node);
    if (account === undefined || !mayDeploy(node)) return [];
    const served = namesServedBy(controller, ({ host, isHere, laptop }) => !isHere && host === node.name && laptop === undefined);
    const names = account.names.filter((name) => served.has(name));
    return { thumbprint: account.thumbprint, names, ordering: account.ordering.filter((name) => names.includes(name)) };
  });
}

/** This host's account, with those of `names` that need a challenge. Undefined: it has none yet, or there are no such names. */
export function accountFor(own: Certificates, names: Iterable<string>): ReportedAccount | undefined {
  const thumbprint = own.publicPart("account");
  const asked = [...names].filter((name) => needsChallenge(name, own.forName(name))).sort();
  if (thumbprint === null || asked.length === 0) return undefined;
  return { thumbprint, names: asked, ordering: asked.filter((name) => own.orderOf(name).challenge === "http-01") };
}

export interface Accounts {
  readonly kinds: DomainKinds;
  readonly ofCluster: Certificates;
  /** Null: it is the cluster's door. */
  readonly ofHost: Certificates | null;
  readonly guests: readonly ReportedAccount[];
}

export interface Answers {
  readonly challenges: readonly Challenges[];
  readonly files: ReadonlyMap<string, string>;
}

/** What one door answers: its routes, and the files that they read. */
export function answersOf({ kinds, ofCluster, ofHost, guests }: Accounts): Answers {
  const shared = kinds.certified(true);
  const own = ofHost === null ? [] : [...kinds.certified(false)];
  const challenges: Challenges[] = [];
  const files: [string, string][] = [];
  const addOwner = (rows: Certificates, names: Iterable<string>): void => {
    const account = accountFor(rows, names);
    if (account === undefined) return;
    challenges.push({ thumbprint: account.thumbprint, names: account.names });
    for (const name of account.names) files.push(...challengeFiles(name, rows.orderOf(name), account.thumbprint));
  };
  const ownShared = own.filter((name) => shared.has(name));
  const ownOnly = own.filter((name) => !shared.has(name));
  const asGuest = ofHost === null ? undefined : accountFor(ofHost, ownShared);
  for (const { thumbprint, names, ordering } of [...(asGuest ? [asGuest] : []), ...guests]) {
    challenges.push({ thumbprint, names, isGuest: true });
    for (const name of ordering) if (ofCluster.orderOf(name).challenge !== "http-01") files.push([guestFile(thumbprint, name), ""]);
  }
  addOwner(ofCluster, shared);
  if (ofHost === null) return { challenges, files: new Map(files) };
  addOwner(ofHost, ownOnly);
  // A name has one answer for TLS-ALPN-01, which only works at the door that DNS leads to.
  for (const name of asGuest?.names ?? [])
    files.push(...challengeFiles(name, { ...ofHost.orderOf(name), challenge: null }, asGuest!.thumbprint));
  return { challenges, files: new Map(files) };
}

/** Reports whether a host waits with its own order for one of the cluster's names. `hasIssuer`: the cluster's could order it now. */
export function isClustersTurn(ofCluster: Certificates, name: string, hasIssuer: boolean, nowMs: number): boolean {
  const { challenge, notBefore, problem } = ofCluster.orderOf(name);
  if (!hasIssuer || !needsChallenge(name, ofCluster.forName(name))) return false;
  if (challenge === "http-01") return notBefore !== null && Date.parse(notBefore) > nowMs;
  return challenge === null && problem === null && ofCluster.forName(name) === undefined;
}
