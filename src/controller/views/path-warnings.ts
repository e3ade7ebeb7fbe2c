// Tells the owner of a path or name why it is closed below another service's site, or why it is still open (src/records/inheritance.ts).
import { render } from "../../base/phrase.ts";
import { shellWord } from "../../base/shell-word.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { covering, domainText } from "../../net/domain.ts";
import { toOpenDomain } from "../../projects/domain-advice.ts";
import { isMadeByLabels } from "../../projects/labels.ts";
import { restrictionsOf } from "../../records/domains.ts";
import { type Gap, gapsOf } from "../../records/inheritance.ts";
import { shownServiceName } from "../../records/projects.ts";
import type { ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { isSpared, surroundingSites } from "./inherited-access.ts";
import { syntaxOf } from "./syntax.ts";

type PathWarningContext = Pick<ViewContext, "state" | "cluster" | "features">;

const siteText = ({ site }: Gap): string => `${domainText(site)} of service ${shownServiceName(site.owner)}`;

const toDecide = (service: ServiceRecord, { domain }: Gap): Phrase =>
  remedy`give it from=, password= or auth= of its own. To open it to everyone instead, ${toOpenDomain(service, domain)}`;

function whyClosedBy(context: PathWarningContext, service: ServiceRecord, gap: Gap): Phrase {
  const { site, isInProject } = gap;
  if (isInProject) return say`it inherits from ${siteText(gap)}, which isn't ready, because ${site.reason!}`;
  // The advice repeats the service's own label, without what it inherits.
  const stored = context.state.services.get(service.id) ?? service;
  const state = site.reason === undefined ? "is restricted" : "is closed, and may be restricted";
  return say`${siteText(gap)} ${state}, and restrictions are only inherited within a project: ${toDecide(stored, gap)}`;
}

/** For `weft domain ls`. */
export const gapText = (context: PathWarningContext, service: ServiceRecord, gap: Gap): string =>
  render(whyClosedBy(context, service, gap), syntaxOf(context, { kind: "service", name: service.name }));

function toInherit(service: ServiceRecord): Phrase {
  const { composeName } = service;
  if (composeName === undefined) return remedy`create its containers again`;
  const recreating = command(`docker compose up -d --force-recreate --no-deps ${shellWord(composeName)}`);
  return remedy`run ${recreating} in that project, with your usual -f and -p options`;
}

function stillOpen(service: ServiceRecord, gap: Gap): Diagnostic {
  const warn = diagnostic("domain-path-unprotected", service.name);
  const advice = gap.isInProject && isMadeByLabels(service) ? toInherit(service) : toDecide(service, gap);
  return warn`${domainText(gap.domain)} doesn't have the restriction of ${siteText(gap)}, because service ${shownServiceName(service)} is from before the upgrade to Weft 0.8.0: ${advice}`;
}

function warningsOf(context: PathWarningContext, service: ServiceRecord, counts: (gap: Gap) => boolean): Diagnostic[] {
  const gaps = gapsOf(service, surroundingSites(context, [service])).filter(counts);
  if (gaps.length === 0) return [];
  if (isSpared(context, service)) return gaps.flatMap((gap) => (gap.site.reason === undefined ? stillOpen(service, gap) : []));
  const warn = diagnostic("domain-path-closed", service.name);
  // Within a project, a path is only closed with its site, or during an `up` that starts it first.
  return gaps.flatMap((gap) =>
    gap.isInProject ? [] : warn`${domainText(gap.domain)} answers 503, because ${whyClosedBy(context, service, gap)}`,
  );
}

/** Also those of the paths below the service's sites, so that whoever restricts a site learns of them. */
export function pathWarnings(context: PathWarningContext, service: ServiceRecord): Diagnostic[] {
  const { id, name, domains } = service;
  if (domains === undefined) return [];
  const restricted = domains.filter((domain) => restrictionsOf(service, domain).length > 0);
  const isBelow = (other: ServiceRecord): boolean =>
    other.id !== id && (other.domains ?? []).some((one) => covering(restricted, one.name).length > 0);
  const below = restricted.length === 0 ? [] : [...context.state.services.values()].filter(isBelow);
  return [
    ...warningsOf(context, service, () => true),
    ...below.flatMap((other) => warningsOf(context, other, ({ site }) => site.service?.name === name)),
  ];
}
