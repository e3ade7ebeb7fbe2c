// What doesn't work for a sandbox on this host.

import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { roamingWarnings, sharedNames } from "../plan/other-hosts.ts";
import { hasRestrictedPort } from "../plan/port-restrictions.ts";
import { publishWarnings } from "../plan/publications.ts";
import { missedEntrance } from "../plan/service-ports.ts";
import type { ViewContext } from "../state/context.ts";
import { bypassWarnings } from "./bypasses.ts";
import { discoveryWarnings } from "./discovery.ts";
import { firewallWarnings } from "./firewalls.ts";
import { labelWarnings } from "./label-warnings.ts";
import { faultsOf } from "./member-faults.ts";
import { unseenProgram } from "./membership.ts";
import { olderRuleWarnings } from "./older-sandboxes.ts";
import { openingNotes, restrictionNotes } from "./restricted-ports.ts";
import { serviceOf } from "./services.ts";
import { settingWarnings } from "./settings.ts";

export function sandboxWarnings(context: ViewContext, sandbox: SandboxRecord): readonly Diagnostic[] {
  const warning = context.names.warning?.(sandbox.id) ?? null;
  const service = serviceOf(context, sandbox);
  const networks = viewEndpoints(context, sandbox).map(({ network }) => network);
  // Without health checks, that warning would have no remedy. And on a portable host, which starts no programs, every member would get it.
  const isExpected = !context.members.canCheck || (sandbox.machine !== undefined && context.programs === undefined);
  const unseen = service === null || isExpected ? null : unseenProgram(service, sandbox);
  const ofMember = service === null ? [] : [unseen, missedEntrance(context, service, sandbox)];
  return [
    ...[warning, ...ofMember].filter((one) => one !== null),
    ...faultsOf(context, sandbox),
    ...publishWarnings(context, sandbox, hasRestrictedPort(context, sandbox)),
    ...restrictionNotes(context, sandbox),
    ...openingNotes(context, sandbox),
    ...bypassWarnings(context, sandbox),
    ...firewallWarnings(context, networks),
    ...sharedNames(context, sandbox),
    ...roamingWarnings(context, sandbox),
    ...settingWarnings(context, sandbox),
    ...discoveryWarnings(context, sandbox),
    ...labelWarnings(context, sandbox),
    ...olderRuleWarnings(context, sandbox),
  ];
}
