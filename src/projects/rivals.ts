// A project that asks for a domain while another one has it may be a forgotten copy. It only gets the domain when the user hands that over.
import { alreadyExists, type WeftError } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { type Domain, domainText, isSamePlace } from "../net/domain.ts";
import { shownServiceName } from "../records/projects.ts";
import type { ServiceRecord } from "../records/records.ts";
import { hasDomain, referenceOf } from "./holds.ts";
import { type Ask, giverOf } from "./matching.ts";

/** Docker reports the end of a container with a delay, and the clocks of hosts differ. */
const OVERLAP_MIN_MS = 2000;

/** Reports whether another project's claim already asked for the domain while the service had it. `untilMs`: its last container's end. */
function isRival(holder: ServiceRecord, untilMs: number, domain: Domain, ask: Ask): boolean {
  const text = domainText(domain);
  // Several projects can serve in one service.
  const hasServed = holder.givenDomains?.[giverOf(ask)]?.some((spec) => spec.split(",")[0] === text) ?? false;
  if (holder.project === undefined || holder.project === ask.project || hasServed || !hasDomain(holder, domain)) return false;
  return Date.parse(ask.askedAt?.[text] ?? ask.startedAt) < untilMs - OVERLAP_MIN_MS;
}

/** Reports whether any claim would get a domain of the service if its record were forgotten. */
export function hasRivals(holder: ServiceRecord, untilMs: number, asks: readonly Ask[]): boolean {
  const isWanted = (domain: Domain, ask: Ask): boolean =>
    ask.domains?.some((one) => isSamePlace(one, domain)) ?? ask.askedAt?.[domainText(domain)] !== undefined;
  return asks.some((ask) => holder.domains?.some((domain) => isWanted(domain, ask) && isRival(holder, untilMs, domain, ask)));
}

export const handOverCommand = (holder: ServiceRecord): string => `\`weft project rm ${shellWord(referenceOf(holder.project!, holder))}\``;

/** The error if the claim is a rival for the domain. */
export function rivalHold(holder: ServiceRecord, untilMs: number, domain: Domain, ask: Ask): WeftError | undefined {
  if (!isRival(holder, untilMs, domain, ask)) return undefined;
  return alreadyExists(
    `${domainText(domain)} is kept for service ${shownServiceName(holder)}, which had it when this container asked for it: start that service again, or hand the domain over with ${handOverCommand(holder)}`,
  );
}
