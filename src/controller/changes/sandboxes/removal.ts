// Removes sandboxes, with their endpoints, namespace and files.

import { forbidden } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import { hasOwnFiles } from "../../../records/own-files.ts";
import type { Id, SandboxRecord } from "../../../records/records.ts";
import { sharedWith } from "../../../records/stack.ts";
import { endpointKey, sandboxKey } from "../../../store/keys.ts";
import { drain } from "../../apply/drain.ts";
import { endConnections } from "../../apply/host-rules.ts";
import { applyEndpoints, applySysctls, refreshLinkingSandboxes, withdrawEndpoints } from "../../apply/sandboxes.ts";
import { forgetMember } from "../../apply/services.ts";
import { settleRest } from "../../apply/settle.ts";
import { type EndpointView, viewEndpoints } from "../../plan/endpoints.ts";
import { isRunning } from "../../plan/programs.ts";
import { allowlistsOf } from "../../state/allowlists.ts";
import { attempt, commit, throwFirstFailure, withdrawThenCommit } from "../../state/commit.ts";
import { type Context, labelWarning, sleepWarning } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { lastAddressesOf } from "../../state/last-addresses.ts";
import { exclusive, sandboxLock } from "../../state/locks.ts";
import { findSandbox, heldSandbox, stackInode } from "../../views/sandboxes.ts";
import { kindOf } from "../../views/sleep.ts";
import { leaveUnused } from "../endpoints/host.ts";
import { releaseAddresses } from "../endpoints/reserve.ts";
import { endProgram } from "./programs.ts";

/** Kills the sandbox's processes. With `force`, even a running program, and removes the sandbox even if part of it can't be withdrawn. */
export async function removeSandbox(context: Context, reference: string, force: boolean): Promise<SandboxRecord> {
  const found = findSandbox(context, reference, "remove");
  const { id } = found;
  if (!force) refuseSleeper(found);
  // Outside the lock, because it may take as long as the service allows.
  if (!force && !isRunning(context, found)) await drain(context, found);
  const networks = new Set<Id>();
  const removed = await context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const sandbox = heldSandbox(context, id, reference);
    if (!force) refuseSleeper(sandbox);
    const endpoints = viewEndpoints(context, sandbox);
    for (const { network } of endpoints) networks.add(network.id);
    const hasStack = stackInode(context, sandbox) !== null;
    if (force || !isRunning(context, sandbox)) {
      context.members.leave(id);
      await settleRest(context);
    }
    // The supervisor of a stopped member is still waiting, and nobody else would let a paused machine continue.
    if (sandbox.asleep !== undefined) await context.sleepers.get(kindOf(sandbox))?.release(sandbox, sandbox.asleep.way);
    await endProgram(context, sandbox, force);
    const ids = endpoints.map(({ endpoint }) => endpoint.id);
    await withdrawThenCommit(context, {
      ids: [id, ...ids],
      withdraw: async () => {
        try {
          const closed = hasOwnFiles(sandbox) ? [context.names.close(sandbox, sandbox.stack.kind !== "own" && hasStack)] : [];
          throwFirstFailure(await Promise.allSettled([withdrawEndpoints(context, sandbox, endpoints, []), ...closed]));
          if (sandbox.stack.kind === "own") await context.namespaces.delete(sandbox.namespacePath);
        } catch (error) {
          // If the namespace is gone, so are its interfaces.
          if (!force && hasStack) throw error;
          context.log("warn", "sandbox removed by force", { name: sandbox.name, error: (error as Error).message });
        }
        // A process may have started during the removal. Without the namespace, no further one can.
        if (sandbox.stack.kind === "own") await context.programs?.kill(id, [], null);
      },
      commit: () => commit(context, [], [sandboxKey(id), ...ids.map(endpointKey)]),
      restore: () => attempt(context, `restoring sandbox ${sandbox.name}`, () => applySandbox(context, sandbox, endpoints)),
    });
    await releaseAddresses(context, endpoints);
    lastAddressesOf(context).forget(id);
    enginesOf(context).refusedContainers.delete(id);
    for (const subject of [labelWarning(id), sleepWarning(id)]) context.warnings.delete(subject);
    context.openNames.forget(id);
    allowlistsOf(context).ledNames.forget(id);
    allowlistsOf(context).neighbourNames.forget(id);
    context.programs?.forget(id);
    if (sandbox.machine !== undefined) context.machines?.removeFolder(sandbox.machine.folder);
    forgetMember(context, id);
    await settleRest(context);
    await endConnections(context, endpoints);
    context.log("info", "sandbox removed", { name: sandbox.name, id: shortId(id) });
    const sharing = [...context.state.sandboxes.values()].filter(({ stack }) => sharedWith(stack) === id).map((other) => other.name);
    if (sharing.length > 0) context.log("warn", "sandboxes have lost the network stack that they shared", { sandboxes: sharing });
    return sandbox;
  });
  await leaveUnused(context, networks);
  await refreshLinkingSandboxes(context, id);
  return removed;
}

/** A sleeping member is in use like a running one. Virtual machines have no program that would protect them while they are awake. */
function refuseSleeper({ name, asleep, machine }: SandboxRecord): void {
  if (asleep === undefined || machine !== undefined) return;
  throw forbidden(
    `cannot remove sandbox "${name}": it is asleep until a client connects to its service: run \`weft stop ${name}\` first, or force remove (-f)`,
  );
}

/** Applies a stored sandbox again after a failed removal. */
async function applySandbox(context: Context, sandbox: SandboxRecord, endpoints: readonly EndpointView[]): Promise<void> {
  if (stackInode(context, sandbox) === null) {
    if (sandbox.stack.kind !== "own") return;
    await context.namespaces.create(sandbox.namespacePath);
  }
  await applyEndpoints(context, sandbox, endpoints, []);
  await applySysctls(context, sandbox);
  if (hasOwnFiles(sandbox)) await context.names.open(sandbox);
  context.members.stay(sandbox.id);
  await settleRest(context);
}
