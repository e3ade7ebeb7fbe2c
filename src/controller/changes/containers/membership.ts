// Containers as members of services. Their engine starts and stops them, and reports it.

import { forbidden, notFound, WeftError } from "../../../base/errors.ts";
import { diagnostic } from "../../../diagnostics/diagnostic.ts";
import { whyKeptOut } from "../../../projects/access.ts";
import type { Id } from "../../../records/records.ts";
import { drain } from "../../apply/drain.ts";
import { memberChanged } from "../../apply/services.ts";
import { isHeldBack } from "../../plan/spares.ts";
import { type Context, labelWarning } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import type { NotReady } from "../../state/members.ts";
import { composeServices } from "../../views/compose-names.ts";
import { usedByPolicies } from "../../views/label-warnings.ts";
import { updateSandbox } from "../sandboxes/update.ts";

/**
 * Makes the container a member of the service that it names. Returns false if that isn't possible, for example because the service doesn't
 * exist; the container runs anyway.
 */
export async function enlistContainer(context: Context, id: Id, service: string): Promise<boolean> {
  const { refusedContainers } = enginesOf(context);
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined) return true;
  try {
    // The label `weft.service: web` must not lead into another project's `web`.
    if (context.state.serviceByName(service) === undefined && !service.includes("/") && composeServices(context, service).length > 0)
      throw notFound(`service ${service} not found; list all services with \`weft service ls\``);
    const found = context.state.serviceByName(service) ?? composeServices(context, service)[0];
    if (isHeldBack(context, sandbox, found)) throw forbidden("another host's copy has its data: see `weft project ls`");
    const keptOut = whyKeptOut(sandbox, found?.domains ?? [], usedByPolicies(context, id));
    context.warnings.delete(labelWarning(id));
    if (keptOut !== null) {
      context.warnings.set(
        labelWarning(id),
        diagnostic("labels-refused", sandbox.name)`container ${sandbox.name} can't join service ${service}: ${keptOut}`,
      );
      throw forbidden(keptOut);
    }
    await updateSandbox(context, id, { service });
    refusedContainers.delete(id);
    return true;
  } catch (error) {
    if (!(error instanceof WeftError)) throw error;
    const reason = `${error.message}; retrying every minute`;
    if (!refusedContainers.has(id)) {
      context.log("warn", "a container can't join the service in its label", { sandbox: sandbox.name, service, reason });
      context.memberEvents.report("refuse", id, { name: sandbox.name, service, serviceId: "", reason });
    }
    refusedContainers.set(id, service);
    return false;
  }
}

/** Lets containers join services that didn't exist before. Call this from time to time. */
export async function enlistRefused(context: Context): Promise<void> {
  for (const [id, service] of [...enginesOf(context).refusedContainers]) await enlistContainer(context, id, service);
}

/** Gives the container no new connections from its service, because its engine is about to stop it. */
export async function drainContainer(context: Context, id: Id): Promise<void> {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox !== undefined) await drain(context, sandbox);
}

/** Stops new connections from the service to the container while its engine reports that it isn't ready. Null: it is. */
export function setContainerNotReady(context: Context, id: Id, notReady: NotReady | null): void {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || !context.members.setNotReady(id, notReady)) return;
  const service = context.state.services.get(sandbox.service?.id ?? "");
  if (service !== undefined) memberChanged(context, id, context.members.state(sandbox, service.health), notReady?.reason ?? null);
}
