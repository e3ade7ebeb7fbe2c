// Keeps a site closed unless it is protected as its containers' labels say.
//
//   a label can't be read, or may be a misspelt restriction      ─┐
//   one replica has a restriction that another lacks              ├─> the doors answer 503, and `weft domain ls` says why
//   the service doesn't have the restrictions of the labels yet  ─┘
//
// Each host works that out from the claims. A door may not have the newest one yet, so a container also stays out of a service that lacks
// one of its restrictions.

import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../base/errors.ts";
import { nearest } from "../base/nearest.ts";
import { OPTION_OF, RESTRICTIONS, type Restriction } from "../net/access.ts";
import { covering, type Domain, domainsOver, domainText, isSamePlace, parseDomains, placesIn, restrictedBy } from "../net/domain.ts";
import { isMeantAsId } from "../records/project-ids.ts";
import type { SandboxRecord } from "../records/records.ts";
import { SETTING_LABELS } from "../records/settings.ts";
import { COPIES_LABEL, DOMAIN_LABEL, isPod, OPTION_LABELS, SERVICE_LABEL } from "./labels.ts";
import type { ServiceClaim } from "./records.ts";

const HARMLESS: readonly string[] = [SERVICE_LABEL, COPIES_LABEL, ...OPTION_LABELS, ...SETTING_LABELS, "weft.egress"];

/** An image's author may choose the text, which ends up in terminals. */
const shown = (key: string): string => key.replace(/[^\w.-]/g, "?").slice(0, 40);

/** Why a label may have been meant to restrict visitors. `usedKeys`: those that policies use. Null: there is no such label. */
export function strayLabel(
  sandbox: Pick<SandboxRecord, "labels" | "doubtful" | "ingress" | "audit">,
  usedKeys: readonly string[],
): string | null {
  if (isPod(sandbox)) return null;
  const effective = [...usedKeys, "weft.audit", ...((sandbox.audit ?? sandbox).ingress === undefined ? [] : ["weft.ingress"])];
  const labels = Object.entries({ ...sandbox.doubtful?.labels, ...sandbox.labels }).filter(([key]) => !effective.includes(key));
  // YAML reads { weft.domain: a.example.com,from=lan } as two labels.
  const [cut] = labels.find(([key]) => /^(?!port=|redirect=)[\w-]+=/.test(key)) ?? [];
  if (cut !== undefined)
    return `${shown(cut.split("=")[0]!)}= has become a label of its own, because YAML splits { ... } at commas: put the value of ${DOMAIN_LABEL} in quotes`;
  const isStray = ([key, value]: [string, string]): boolean =>
    /^weft[._-]/i.test(key) &&
    value !== "" &&
    key !== DOMAIN_LABEL &&
    !isMeantAsId(key) &&
    !HARMLESS.includes(key) &&
    nearest(key, HARMLESS, key === "weft.ingress" ? 0 : 2) === null;
  const [key] = labels.find(isStray) ?? [];
  if (key === undefined) return null;
  const remove = Object.hasOwn(sandbox.labels, key) ? "remove it" : "set it to an empty value, because it comes from the image";
  return `the unknown label ${shown(key)} may be meant to restrict visitors: ${remove}. Restrictions are options in ${DOMAIN_LABEL}, such as NAME,from=lan or NAME,password=USER:HASH`;
}

/** The domains of a label, or why it can't be read. */
export function labelledOrMistake(text: string | undefined): Domain[] | string {
  try {
    return text ? parseDomains(text) : [];
  } catch (error) {
    if (error instanceof WeftError) return error.message;
    throw error;
  }
}

/** The kinds of restriction that a label's domains give the place. */
export const restrictedKinds = (domains: readonly Domain[], place: Domain): Restriction[] =>
  RESTRICTIONS.filter((kind) => restrictedBy(domains, place, kind) !== undefined);

/** The names and paths that a label restricts, without their options. A label that can't be read may restrict any of them. */
export function restrictedPlaces(label: string): Domain[] {
  const domains = labelledOrMistake(label);
  if (typeof domains === "string") return placesIn(label);
  const restricted = domains.filter((domain) => restrictedKinds(domains, domain).length > 0);
  return restricted.flatMap((domain) => placesIn(domainText(domain)));
}

/** "password= for shop.example.com/admin" */
type Lack = string;

/** The first restriction of `wanted` that differs in `present`, at a place that both serve. */
function firstLack(
  present: readonly Domain[],
  wanted: readonly Domain[],
  isMet: (present: unknown, wanted: unknown) => boolean,
): Lack | null {
  const at = (domains: readonly Domain[], place: Domain, kind: Restriction): unknown => restrictedBy(domains, place, kind)?.[kind];
  const inherited = wanted.flatMap((one) =>
    covering(wanted, one.name).flatMap(({ name, path }) => (name === one.name ? [] : { ...one, path })),
  );
  for (const place of [...wanted, ...inherited]) {
    if (domainsOver(present, place).length === 0) continue;
    const kind = RESTRICTIONS.find(
      (one) => at(wanted, place, one) !== undefined && !isMet(at(present, place, one), at(wanted, place, one)),
    );
    if (kind !== undefined) return `${OPTION_OF[kind]} for ${domainText(place)}`;
  }
  return null;
}

/** The first kind of restriction that `wanted` has and `present` lacks. */
export const lackOf = (present: readonly Domain[], wanted: readonly Domain[]): Lack | null =>
  firstLack(present, wanted, (one) => one !== undefined);

/** The same, or that has another value. */
export const differenceOf = (present: readonly Domain[], wanted: readonly Domain[]): Lack | null =>
  firstLack(present, wanted, isDeepStrictEqual);

/** Reports whether `wanted` may refuse a visitor that `present` admits. More addresses or users don't. */
export function isNarrower(present: readonly Domain[], wanted: readonly Domain[]): boolean {
  const parts = (value: unknown): unknown[] =>
    typeof value === "string" || Array.isArray(value) ? [value].flat() : Object.entries(value!);
  const isWithin = (some: unknown, all: unknown): boolean =>
    parts(some).every((one) => parts(all).some((other) => isDeepStrictEqual(one, other)));
  return firstLack(present, wanted, (some, all) => some !== undefined && isWithin(some, all)) !== null;
}

type Replica = Pick<ServiceClaim, "container" | "domains" | "closed" | "isStopped"> & { readonly hostName?: string };

const nameOf = ({ container, hostName }: Replica): string => `container ${container}${hostName ? ` on host ${hostName}` : ""}`;

/** Why the containers of one service can't have visitors. Null: they can. A stopped one may sleep, so its restrictions count. */
export function whyClosedAmong(replicas: readonly Replica[]): string | null {
  const closed = replicas.find((one) => one.closed !== undefined);
  if (closed !== undefined) return `${closed.hostName ? `on host ${closed.hostName}, ` : ""}${closed.closed}`;
  for (const strict of replicas) {
    for (const other of replicas.filter((one) => one !== strict && !one.isStopped)) {
      // The other's paths below a restricted one may be `public`.
      const places = (other.domains ?? []).flatMap(({ name, path }): Domain[] => {
        const over = domainsOver(strict.domains ?? [], { name, path });
        return over.length === 0 || over.some((one) => isSamePlace(one, { name, path }))
          ? []
          : [{ name, path, port: null, protocol: "http", redirect: null }];
      });
      const lack = lackOf(other.domains ?? [], [...(strict.domains ?? []), ...places]);
      if (lack !== null)
        return `${nameOf(strict)} has ${lack}, but ${nameOf(other)} doesn't: give both the same label ${DOMAIN_LABEL}, or remove one`;
    }
  }
  return null;
}

/** Why the container mustn't get the visitors of a service with these domains. Null: it may. Labels from its image count too. */
export function whyKeptOut(
  sandbox: Pick<SandboxRecord, "labels" | "doubtful">,
  domains: readonly Domain[],
  usedKeys: readonly string[],
): string | null {
  if (domains.length === 0) return null;
  const given = labelledOrMistake(sandbox.labels[DOMAIN_LABEL] ?? sandbox.doubtful?.labels[DOMAIN_LABEL]);
  if (typeof given === "string") return given;
  const lack = lackOf(domains, given);
  return strayLabel(sandbox, usedKeys) ?? (lack && `its label has ${lack}, but the service doesn't: add that to the service's domain`);
}
