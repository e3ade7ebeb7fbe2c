// What a sandbox with an allowlist may look up, what the answers open, and which refused lookups its user hears of.

import type { LookupLimits } from "../../dns/names.ts";
import { asEnforced, auditedBy } from "../../policy/audit.ts";
import { serviceHost } from "../../policy/led-names.ts";
import { isGrantSession } from "../../records/laptops.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { hiddenBy, isLimited, mayAskKeys, mayLookUp, opensName } from "../plan/allowlists.ts";
import { isInside } from "../plan/dns-rebinding.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { ApplyContext } from "../state/context.ts";
import { namesOfHolders } from "../views/absent-servers.ts";
import { meaningOfQuery } from "../views/listed-names.ts";
import { openAddresses } from "./open-names.ts";
import { reportAttempt, reportLookup, reportResolved } from "./refused-attempts.ts";

/** A program tries its search domains within this time. */
const SEARCH_MS = 2000;

/** The names that a sandbox can look up, for its resolver. Null: all. */
export function lookupLimits(context: ApplyContext, id: Id): LookupLimits | null {
  const { askedNames, ledNames, refusals } = allowlistsOf(context);
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || !isLimited(context, asEnforced(sandbox))) return null;
  const isEnforced = isLimited(context, sandbox);
  const note = (name: string, by: string, isAudit: boolean): void => {
    refusals.add(id, { destination: name, by });
    reportAttempt(context, id, null, { isCaller: false, isAudit, address: "", name, protocol: "", port: 0 });
  };
  return {
    isEnforced,
    // The sandbox may be removed while another server answers.
    meaningOf: (name) => (context.state.sandboxes.has(id) ? meaningOfQuery(context, sandbox, name) : "outside"),
    mayAsk: (name, isForKeys) => {
      const isListed = mayResolve(context, sandbox, name, isForKeys);
      // A grant's db.shop means the network's db, even while that doesn't run and other servers know the name.
      if (isListed && !isGrantSession(sandbox)) return true;
      if (!isListed && isAbsentNeighbour(context, sandbox, name)) return false;
      const by = hiddenBy(context, sandbox, name);
      if (!isListed && isStepOfSearch(context, sandbox, name)) {
        if (mayBeMeant(context, sandbox, name)) refusals.add(id, { destination: name, by });
        return false;
      }
      note(name, by, false);
      if (!isListed) reportLookup(context, { sandbox: id, name, by });
      return false;
    },
    answered: (name, isForKeys) => {
      if (sandbox.audit && !mayResolve(context, asEnforced(sandbox), name, isForKeys)) note(name, auditedBy("egress", false), true);
    },
    open: async (asked, addresses, isLocal, targets = []) => {
      if (isLocal) noteResolved(context, sandbox, asked, addresses);
      const from = isLocal ? undefined : ledNames.from(id, asked);
      const name = from === undefined || opensName(context, sandbox, asked, false) ? asked : from;
      ledNames.note(id, name, targets);
      // The other addresses are only open if a list names the addresses themselves.
      const canOpen = (address: string): boolean => isLocal || !isInside(context, address);
      askedNames.note(id, serviceHost(name), addresses, Date.parse(context.clock.nowIso()), canOpen);
      // If a list has both names, the ports of both count.
      const opening = Array.from(new Set([name, from ?? name]), (one) => openAddresses(context, sandbox, one, addresses, isLocal));
      await (isEnforced ? Promise.all(opening) : Promise.allSettled(opening));
    },
  };
}

function mayResolve(context: ApplyContext, sandbox: SandboxRecord, name: string, isForKeys: boolean): boolean {
  const { ledNames } = allowlistsOf(context);
  if ([name, ledNames.from(sandbox.id, name)].some((one) => one !== undefined && mayLookUp(context, sandbox, one))) return true;
  return isForKeys && (mayAskKeys(context, sandbox, name) || ledNames.hasIn(sandbox.id, name));
}

const searchEndings = ({ names }: ApplyContext, { id }: SandboxRecord): string[] => [
  "",
  ...(names.searchOf?.(id).map((domain) => `.${domain}`) ?? []),
];

/**
 * Reports whether the name means a neighbour that isn't running, with or without a search domain. The lookup would fail without a list
 * too. If the list lacks that neighbour, the connection is refused later.
 */
function isAbsentNeighbour(context: ApplyContext, sandbox: SandboxRecord, name: string): boolean {
  const { neighbourNames } = allowlistsOf(context);
  // A name with dots may now be meant for the outside.
  const wasNeighbour = (typed: string): boolean => !typed.includes(".") && neighbourNames.has(sandbox.id, typed);
  return searchEndings(context, sandbox).some((ending) => {
    const typed = name.slice(0, name.length - ending.length);
    return name.endsWith(ending) && (wasNeighbour(typed) || context.names.isNeighbour?.(sandbox.id, typed) === true);
  });
}

/** Nothing knew the name before its container was created, so lookups until then have counted as refused. */
function noteResolved(context: ApplyContext, sandbox: SandboxRecord, name: string, addresses: readonly string[]): void {
  const { neighbourNames, refusals } = allowlistsOf(context);
  if (!neighbourNames.note(sandbox.id, name, () => namesOfHolders(context, sandbox, addresses))) return;
  const names = searchEndings(context, sandbox).map((ending) => name + ending);
  refusals.forget(sandbox.id, ({ destination }) => names.includes(destination));
  for (const one of names) reportResolved(context, { sandbox, name: one });
}

/** Reports whether the program also asks for this name with or without a search domain, and that is allowed or has just been reported. */
function isStepOfSearch(context: ApplyContext, sandbox: SandboxRecord, name: string): boolean {
  const endings = searchEndings(context, sandbox);
  const sinceMs = Date.parse(context.clock.nowIso()) - SEARCH_MS;
  const isReported = (destination: string): boolean =>
    allowlistsOf(context).refusals.lastMs(sandbox.id, { destination, by: hiddenBy(context, sandbox, destination) }) > sinceMs;
  return endings.some((ending) => {
    const typed = name.slice(0, name.length - ending.length);
    const others = name.endsWith(ending) ? endings.flatMap((one) => (one === ending ? [] : typed + one)) : [];
    // `*.lan` would otherwise hide every refusal, because it allows evil.example.lan.
    const isMeant = (one: string): boolean => one === typed || !typed.includes(".") || !mayLookUp(context, sandbox, `other-${one}`);
    return others.some((one) => isReported(one) || (isMeant(one) && mayResolve(context, sandbox, one, false)));
  });
}

/** The list has git.dev, but that has opened nothing, so the program may need git.dev.lan. Names with _ never have addresses. */
function mayBeMeant(context: ApplyContext, sandbox: SandboxRecord, name: string): boolean {
  const domain = context.names.searchOf?.(sandbox.id).find((one) => name.endsWith(`.${one}`));
  const typed = domain === undefined ? "" : name.slice(0, -domain.length - 1);
  const hasOpened = (): boolean => [...context.openNames.of(sandbox.id)].some((one) => one.name === typed);
  return sandbox.engine === "docker" && /^[^_]+\.[^_]+$/.test(typed) && opensName(context, sandbox, typed, false) && !hasOpened();
}
