// Tracks the state of services' members on this host.
import { bareAddress } from "../../net/text.ts";
import { memberCheck } from "../../records/domains.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import type { Id, MemberState, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { programState } from "../plan/programs.ts";
import type { ApplyContext } from "../state/context.ts";
import { settleRest } from "./settle.ts";

/** Tracks the state of a sandbox that is a member of a service, from its creation on and after each change. */
export function followMember(context: ApplyContext, sandbox: SandboxRecord, restored = false): void {
  const service = context.state.services.get(sandbox.service?.id ?? "");
  if (service === undefined) return void context.members.forget(sandbox.id);
  const { state } = programState(context, sandbox);
  const program = context.namespaces.inode(sandbox.namespacePath) === null ? "ended" : programOf(sandbox, state);
  context.members.follow({ sandbox, program, check: memberCheck(service), address: memberAddress(context, service, sandbox), restored });
}

function programOf({ program }: SandboxRecord, state: "created" | "running" | "exited"): "starting" | "running" | "ended" {
  if (program === null || state === "running") return "running";
  return state === "created" ? "starting" : "ended";
}

/** The member's first address on a network of the service. */
export function memberAddress({ state }: Pick<ApplyContext, "state">, service: ServiceRecord, sandbox: SandboxRecord): string | null {
  const networks = state.endpointsOfService(service.id).flatMap(({ networkId, service: part }) => (part?.entrance ? [] : networkId));
  const endpoint = state.endpointsOfSandbox(sandbox.id).find(({ networkId }) => networks.includes(networkId));
  const address = endpoint === undefined ? null : (endpoint.ipv4 ?? ipv6Of(sandbox, endpoint));
  return address === null ? null : bareAddress(address);
}

/** Called when a member starts or stops serving by itself. */
export function memberChanged(context: ApplyContext, id: Id, state: MemberState, reason: string | null): void {
  const sandbox = context.state.sandboxes.get(id);
  const service = context.state.services.get(sandbox?.service?.id ?? "");
  if (sandbox === undefined || service === undefined) return;
  context.log("info", `a member of a service is ${state}`, { service: service.name, sandbox: sandbox.name, ...(reason && { reason }) });
  void settleRest(context);
}

/** Forgets a sandbox that is about to be removed, or has left its service. */
export function forgetMember({ members }: Pick<ApplyContext, "members">, id: Id): void {
  members.forget(id);
  members.setNotReady(id, null);
}
