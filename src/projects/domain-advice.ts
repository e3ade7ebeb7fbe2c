// The steps that change a service's domains, such as their port or who may visit, in the way in which the user has set them.
import { shellWord } from "../base/shell-word.ts";
import { command, label, type Phrase, say } from "../diagnostics/diagnostic.ts";
import { type Domain, domainSpec, domainsAround, domainText, isSamePlace, leadsToMembers, routeSpec, shownSpec } from "../net/domain.ts";
import { passwordsOf, portOf } from "../records/domains.ts";
import type { ServiceRecord } from "../records/records.ts";
import { DOMAIN_LABEL, labelledDomains } from "./labels.ts";

export interface DomainChange {
  readonly service: ServiceRecord;
  /** In a label, the others with its port and protocol change too. */
  readonly domain: Domain;
  readonly isByLabel: boolean;
  readonly to: Pick<Domain, "port" | "protocol">;
}

export function toChangeDomain({ service, domain, isByLabel, to }: DomainChange): Phrase {
  if (!isByLabel) return say`run ${command(`weft service update --domain-add ${routeSpec({ ...domain, ...to })} ${service.name}`)}`;
  const isAlike = (one: Domain): boolean =>
    leadsToMembers(one) && one.protocol === domain.protocol && portOf(service, one) === portOf(service, domain);
  const all = labelledDomains(service);
  // Messages have no hashes, and a pasted label would overwrite the user's.
  if (all.some(({ passwords }) => passwords !== undefined)) {
    const ofProtocol = to.protocol === domain.protocol ? "" : to.protocol === "https" ? " and https" : ", and remove https";
    return say`in the label ${DOMAIN_LABEL}, give ${all.filter(isAlike).map(domainText).join(" and ")} port=${to.port ?? ""}${ofProtocol}`;
  }
  return say`use ${label(DOMAIN_LABEL, all.map((one) => shownSpec(isAlike(one) ? { ...one, ...to } : one)).join(" "))}`;
}

/** `domain` has no restriction. It may be a path that the service only serves through a domain above it. */
export function toOpenDomain(service: ServiceRecord, domain: Domain): Phrase {
  const all = labelledDomains(service);
  const [outer] = domainsAround(service.domains ?? [], domain);
  const opened: Domain = { ...domain, isPublic: true };
  if (!all.some((one) => one === outer))
    return say`run ${command(`weft service update --domain-add ${shellWord(domainSpec(opened))} ${service.name}`)}`;
  if (all.some(({ passwords }) => passwords !== undefined)) return say`write ${domainSpec(opened)} in the label ${DOMAIN_LABEL}`;
  return say`use ${label(DOMAIN_LABEL, [...all.filter((one) => !isSamePlace(one, domain)), opened].map(domainSpec).join(" "))}`;
}

/** The flags of `weft service update` that remove the service's `--password` and `--auth`. */
export const toUnguard = (service: ServiceRecord): string[] => [
  ...Object.keys(passwordsOf(service)).map((user) => `--password-rm ${shellWord(user)}`),
  ...(service.auth === undefined ? [] : ["--no-auth"]),
];
