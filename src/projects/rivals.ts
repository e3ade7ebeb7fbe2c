// A project that asks for a domain while another one has it may be a forgotten copy. It only gets the domain when the user hands that over.
import { alreadyExists, type WeftError } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { type Domain, domainText, isSamePlace } from "../net/domain.ts";
import { shownServiceName } from "../records/projects.ts";
import type { ServiceRecord } from "../records/records.ts";
import { hasDomain, referenceOf } from "./holds.ts";
import { type Ask, giverOf } from "./matching.ts";
import type { KeptService } from "./records.ts";

/** Docker reports the end of a container with a delay, and the clocks of hosts differ. */
const OVERLAP_MIN_MS = 2000;

/** Reports whether another project's claim already asked for the domain while the service had it, now or before its own `down`. */
function isRival({ record, since }: KeptService, domain: Domain, ask: Ask): boolean {
  const text = domainText(domain);
  // Several projects can serve in one service.
  const hasServed = record.givenDomains?.[giverOf(ask)]?.some((spec) => spec.split(",")[0] === text) ?? false;
  if (record.project === undefined || record.project === ask.project || hasServed || !hasDomain(record, domain)) return false;
  return record.rivals?.includes(giverOf(ask)) || Date.parse(ask.askedAt?.[text] ?? ask.startedAt) < Date.parse(since) - OVERLAP_MIN_MS;
}

/** Each preview of a pull request may be a project. */
const RIVALS_MAX = 100;

/** The next value of `ServiceRecord.rivals`. `holder.since`: when its last container has ended, or now. */
export function rivalsOf(holder: KeptService, asks: readonly Ask[]): string[] {
  const isWanted = (domain: Domain, ask: Ask): boolean =>
    ask.domains?.some((one) => isSamePlace(one, domain)) ?? ask.askedAt?.[domainText(domain)] !== undefined;
  const rivals = asks.filter((ask) => holder.record.domains?.some((domain) => isWanted(domain, ask) && isRival(holder, domain, ask)));
  return [...new Set([...(holder.record.rivals ?? []), ...rivals.map(giverOf)])].slice(0, RIVALS_MAX);
}

export const handOverCommand = (holder: ServiceRecord): string => `\`weft project rm ${shellWord(referenceOf(holder.project!, holder))}\``;

/** The error if the claim is a rival for the domain. */
export function rivalHold(holder: KeptService, domain: Domain, ask: Ask): WeftError | undefined {
  if (!isRival(holder, domain, ask)) return undefined;
  const { record } = holder;
  return alreadyExists(
    `${domainText(domain)} is kept for service ${shownServiceName(record)}, which had it when this project asked for it: start that service again, or hand the domain over with ${handOverCommand(record)}`,
  );
}
