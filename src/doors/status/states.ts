// What users are shown of domains: each one's certificate, and in words why it isn't open.
import { render } from "../../base/phrase.ts";
import { someOf } from "../../base/text.ts";
import { type Code, command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { Restriction } from "../../net/access.ts";
import { type Domain, domainText, isPlainAt, isPrivateName, isWildcard, leadsToMembers } from "../../net/domain.ts";
import { portOf, restrictionsOf } from "../../records/domains.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { type DnsZone, zoneOf } from "../certificates/dns-zones.ts";
import { day } from "../certificates/own-certificate.ts";
import type { Certificates, Held } from "../certificates/rows.ts";

/** Nobody renews a user's own certificate, so Weft warns this long before its end. */
const WARNING_MS = 14 * 86_400_000;
const STORE_ONE = command("weft domain cert --cert FILE --key FILE");

export interface DomainView {
  /** With the port that it leads to, unless it redirects. */
  readonly domain: Domain;
  readonly service: string;
  /** Those that apply, including the service's and those that it inherits. */
  readonly restrictions: readonly Restriction[];
  readonly certificate: Held | null;
  /** Whether visitors get an answer from the service by HTTPS, or with `plain` at least by HTTP. */
  readonly isOpen: boolean;
  /** Whether it only counts as open because a member's host hasn't reported otherwise. `problem` says so. */
  readonly isUnchecked: boolean;
  /** Why it isn't open, or what will close it. Null: all is well. */
  readonly problem: string | null;
  /** The problem, if it lasts until somebody does something about it. */
  readonly warning: Diagnostic | null;
}

export interface Situation {
  readonly services: readonly ServiceRecord[];
  /** Why a door gets no answer from the service at this port. Null: it gets one. */
  readonly whyUnanswered: (service: ServiceRecord, port: number) => string | null;
  /** Why the domain is closed, whatever members do. Null: it isn't. */
  readonly whyClosed: (service: ServiceRecord, domain: Domain) => string | null;
  /** Why a login service that the domain needs doesn't answer. Null: it does, or none is needed. */
  readonly whyNoLogin: (service: ServiceRecord, domain: Domain) => string | null;
  /** Why `whyUnanswered` isn't known. Null: it is. */
  readonly whyUnchecked: (service: ServiceRecord, port: number) => string | null;
  readonly certificates: Certificates;
  /** The zones that have a DNS provider. */
  readonly zones?: readonly DnsZone[];
  /** Null: a door serves, and visitors reach it. */
  readonly whyNoDoor: string | null;
  /** Null: there is an issuer. */
  readonly whyNoIssuer: string | null;
  readonly nowMs: number;
}

export function viewDomains(situation: Situation): DomainView[] {
  const { services, whyClosed, whyUnanswered, whyNoLogin, whyUnchecked, certificates, whyNoDoor, nowMs } = situation;
  const views = services.flatMap((service) =>
    (service.domains ?? []).map((domain): DomainView => {
      const certificate = certificates.forName(domain.name) ?? null;
      const isCertified = certificate !== null && Date.parse(certificate.notAfter) > nowMs;
      const uncertified = certificateProblem(domain.name, certificate, situation);
      const lack = uncertified && render(uncertified);
      const unanswered = leadsToMembers(domain) ? whyUnanswered(service, portOf(service, domain)) : null;
      // A site that is stopped itself needs no login.
      const noLogin = unanswered === null ? whyNoLogin(service, domain) : null;
      const idle = whyClosed(service, domain) ?? unanswered ?? noLogin;
      const whyNoHttps = isCertified ? null : (lack ?? "its certificate hasn't been issued yet");
      const isPlain = domain.redirect === null && isPlainAt(service.domains!, domain);
      const closed = whyNoDoor ?? (isPlain ? idle : (whyNoHttps ?? idle));
      const doubt = closed === null && leadsToMembers(domain) ? whyUnchecked(service, portOf(service, domain)) : null;
      const needsAttention = whyNoDoor === null && uncertified !== null && (closed === null || closed === lack);
      // Members have warnings of their own.
      const isTargetDown = idle !== null && domain.redirect === null && !leadsToMembers(domain);
      const ofTarget = isTargetDown ? domainWarning("domain-target-down", domain, say`${idle}`) : null;
      const ofLogin = noLogin === null ? null : domainWarning("domain-login-down", domain, say`${noLogin}`);
      return {
        ...{ domain: { ...domain, port: domain.redirect === null ? portOf(service, domain) : null }, service: service.name, certificate },
        ...{
          restrictions: restrictionsOf(service, domain),
          isOpen: closed === null,
          isUnchecked: doubt !== null,
          problem: closed ?? (whyNoHttps === null ? (lack ?? doubt) : `only by plain HTTP: ${whyNoHttps}`),
          warning: needsAttention ? domainWarning("domain-certificate", domain, uncertified) : (ofLogin ?? ofTarget),
        },
      };
    }),
  );
  return views.sort(byZone);
}

const keyOf = ({ domain: { name, path } }: DomainView): string => `${name.split(".").reverse().join(" ")}\0${path}`;

/** Names of one zone stand together. */
export const byZone = (a: DomainView, b: DomainView): number => (keyOf(a) < keyOf(b) ? -1 : 1);

function certificateProblem(name: string, held: Held | null, { certificates, zones = [], whyNoIssuer, nowMs }: Situation): Phrase | null {
  const leftMs = held === null ? 0 : Date.parse(held.notAfter) - nowMs;
  const end = held === null ? "" : `its certificate ${leftMs > 0 ? "expires" : "expired"} on ${day(held.notAfter)}`;
  if (held?.source === "own") return leftMs > WARNING_MS ? null : say`${end}: ${remedy`store a new one with ${STORE_ONE}`}`;
  if (isWildcard(name) && !isPrivateName(name) && zoneOf(zones, name) === undefined)
    return say`a wildcard needs DNS-01 or a certificate of your own: ${remedy`see ${command("weft domain dns set --help")}, or store one with ${STORE_ONE}`}`;
  const problem = certificates.orderOf(name).problem ?? (leftMs > WARNING_MS ? null : whyNoIssuer);
  if (problem === null) return null;
  return held === null ? say`${problem}` : say`${end}, and isn't renewed: ${problem}`;
}

/** All paths of a name share its warning. */
export function domainWarning(code: Code, { name }: Domain, problem: Phrase): Diagnostic {
  const shown = domainText({ name, path: "" });
  return diagnostic(code, shown)`domain ${shown}: ${problem}`;
}

const WARNINGS_MAX = 5;

/** For `weft status`. */
export function domainWarnings(views: readonly DomainView[]): Diagnostic[] {
  const byName = new Map(views.flatMap(({ warning }) => (warning === null ? [] : [[warning.subject.name, warning] as const])));
  const all = [...byName.values()];
  if (all.length <= WARNINGS_MAX) return all;
  const { code, subject } = all.find(({ severity }) => severity === "error") ?? all[0]!;
  const warn = diagnostic(code, subject.name);
  return [warn`domains ${someOf([...byName.keys()])} need attention: ${remedy`${command("weft domain ls")} says why`}`];
}
