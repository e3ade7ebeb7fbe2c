// Which domains a service holds although no container asks for them, so that no other service gets its visitors by accident.
//
//   a user has added the domain, or a password or login protects it     until `weft project rm`
//   against a project that asked for it while the service had it        the same: see rivals.ts
//   otherwise, for a service of a Compose file                          five minutes after its last container, but not against its project
//
// A restricted domain may move to another service. Until then, or `weft project rm`, no shorter path or wildcard gets its visitors.

import { alreadyExists, type WeftError } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { type Domain, domainsAround, domainText, isSamePlace } from "../net/domain.ts";
import { hasPasswords, isGuarded, restrictionsOf } from "../records/domains.ts";
import { shownServiceName } from "../records/projects.ts";
import type { ServiceRecord } from "../records/records.ts";
import { labelledDomains } from "./labels.ts";
import type { KeptService } from "./records.ts";

/** How long a service and its domains wait for the next container. One that restarts or is created again is gone in between. */
export const GRACE_MS = 5 * 60_000;

export interface Kept extends KeptService {
  readonly project: string;
  /** Whether it is in the cluster's rows. */
  readonly isShared: boolean;
}

/** A service that is created from a kept one keeps its time of creation. */
export const isSameService = (one: ServiceRecord, other: ServiceRecord): boolean =>
  one.createdAt === other.createdAt &&
  (one.name === other.name || (one.composeName !== undefined && one.composeName === other.composeName && one.project === other.project));

/** What `weft project rm` takes to remove only this service. */
export const referenceOf = (project: string, { name, composeName }: ServiceRecord): string => `${project}/${composeName ?? name}`;

export const hasDomain = ({ domains = [] }: ServiceRecord, domain: Domain): boolean =>
  domains.some((one) => domainText(one) === domainText(domain));

/** Reports whether the domain was protected on this service. It would be open to everyone on another. */
export const guards = (service: ServiceRecord, domain: Domain): boolean =>
  isGuarded(service) && (hasDomain(service, domain) || (service.formerDomains?.includes(domainText(domain)) ?? false));

/** The restricted domains of a removed service that haven't moved to one of `served`, alone or with the path above them. */
export function leftRestricted(service: ServiceRecord, served: readonly Domain[]): Domain[] {
  const { domains = [] } = service;
  const hasMoved = (domain: Domain): boolean =>
    domainsAround(domains, domain).some((one) => served.some((other) => isSamePlace(one, other)));
  return domains.filter((domain) => domain.redirect === null && restrictionsOf(service, domain).length > 0 && !hasMoved(domain));
}

/** The error if a kept service holds the domain until a user frees it. */
export function lastingHold({ project, record }: Kept, domain: Domain): WeftError | undefined {
  const text = domainText(domain);
  const isByUser = hasDomain(record, domain) && !labelledDomains(record).some((one) => domainText(one) === text);
  if (!isByUser && !guards(record, domain)) return undefined;
  const what = isGuarded(record) ? `, with its ${hasPasswords(record) ? "password" : "login"}` : "";
  const renamed = record.composeName === undefined ? "" : ` (\`name: ${project}\` keeps the name of a moved project)`;
  const opens = isGuarded(record) ? ", after which the domain is open to everyone" : "";
  return alreadyExists(
    `${text} is kept for service ${shownServiceName(record)}${what}: start that service again${renamed}, or delete its settings with \`weft project rm ${shellWord(referenceOf(project, record))}\`${opens}`,
  );
}

/** The error if the service had a container so recently that another project can't have its domain yet. */
export function briefHold(holder: ServiceRecord, unusedMs: number, domain: Domain, project: string): WeftError | undefined {
  if (holder.composeName === undefined || holder.project === project || unusedMs >= GRACE_MS || !hasDomain(holder, domain))
    return undefined;
  return alreadyExists(
    `${domainText(domain)} is kept for service ${shownServiceName(holder)} for five minutes after its last container: wait, or run \`weft project rm ${shellWord(shownServiceName(holder))}\``,
  );
}
