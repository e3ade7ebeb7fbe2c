// What keeps a member of a service from serving, in the words that `ps`, `status` and diagnosis.ts all use.
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { Diagnosis } from "../../net/diagnosis.ts";
import { isDoor } from "../../records/doors.ts";
import type { SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { statusHere } from "../plan/member-states.ts";
import type { ViewContext } from "../state/context.ts";
import type { MemberStatus } from "../state/member-events.ts";
import { missedPorts } from "./closed-ports.ts";

/** The failure of a member whose container is paused. */
export const PAUSED = "it is paused";

/** For a member that gets no connections: "web-1 has ended", "web-1 is unhealthy (it is paused)". */
export function memberText({ sandbox: { name }, state, failure }: MemberStatus): string {
  if (state === "ended") return `${name} has ended`;
  if (state === "serving") return `${name} is at weight 0`;
  const hasReason = failure !== null && (state === "unhealthy" || state === "starting");
  return `${name} is ${state}${hasReason ? ` (${failure})` : ""}`;
}

/** Null: it isn't unhealthy. Doors, and members that have failed to wake, have warnings of their own. */
export function unhealthyMember(service: ServiceRecord, member: MemberStatus): (Diagnosis & Diagnostic) | null {
  if (member.state !== "unhealthy" || member.asleepSince !== undefined || isDoor(service)) return null;
  const text = `member ${memberText(member)}, so service ${service.name} sends it no connections`;
  const advice = member.failure === PAUSED ? remedy`unpause it` : remedy`repair the member, or correct the service's health check`;
  return { cause: "unhealthy", text, ...diagnostic("member-unhealthy", member.sandbox.name)`${text}: ${advice}` };
}

/** For any sandbox on this host. A closed port comes first, because it often is why a check fails. */
export function faultsOf(context: ViewContext, sandbox: SandboxRecord): Diagnostic[] {
  const service = context.state.services.get(sandbox.service?.id ?? "");
  const unhealthy = service && unhealthyMember(service, statusHere(context, service, sandbox));
  return [...missedPorts(context, sandbox), ...(unhealthy ? [unhealthy] : [])];
}
