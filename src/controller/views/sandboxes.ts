// Finds, lists and shows sandboxes.

import { join } from "node:path";
import { alreadyExists, notFound } from "../../base/errors.ts";
import { bootId } from "../../base/lifetime.ts";
import { OWN_NAMESPACE } from "../../base/paths.ts";
import type { Use } from "../../base/references.ts";
import { shortId } from "../../base/text.ts";
import { isOfHost } from "../../cluster/rows.ts";
import { bareAddress } from "../../net/text.ts";
import { shownServiceName } from "../../records/projects.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { sharedWith } from "../../records/stack.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { linkEnvironment, linkedSandboxes } from "../plan/links.ts";
import { statusHere } from "../plan/member-states.ts";
import { portPlaces } from "../plan/publications.ts";
import type { ViewContext } from "../state/context.ts";
import { byName, podReference, resolve } from "../state/names.ts";
import type { SandboxView, Sizes } from "../types.ts";
import { composeSandboxes, composeServices } from "./compose-names.ts";
import { unhealthyMember } from "./member-faults.ts";
import { onOtherHosts } from "./other-hosts-sandboxes.ts";

export const namespaceFolder = ({ stateDir }: Pick<ViewContext, "stateDir">): string => join(stateDir, "netns");

/** `reference`: see state/names.ts. */
export function findSandbox(context: Pick<ViewContext, "state" | "cluster">, reference: string, use?: Use): SandboxRecord {
  const { state } = context;
  const asService = (name: string): string | null => {
    const fullNames = state.serviceByName(name) === undefined ? composeServices({ state }, name).map(shownServiceName) : [name];
    if (fullNames.length !== 1) return null;
    return (
      `${name} is a service: \`weft service ps ${name}\` lists its sandboxes, \`weft service ls\` shows its ports, and ` +
      `\`weft service rm ${fullNames[0]}\` removes it`
    );
  };
  return resolve("sandbox", reference, state.sandboxes, (name) => state.sandboxByName(name), {
    matches: (text) => composeSandboxes({ state }, text),
    elsewhere: (text) => onOtherHosts(context, text) ?? asService(text),
    use,
  });
}

/** Like `findSandbox`, without sandboxes that are being created. */
export function findShownSandbox(context: Pick<ViewContext, "state" | "cluster" | "pending">, reference: string, use?: Use): SandboxRecord {
  const sandbox = findSandbox(context, reference, use);
  if (context.pending.has(sandbox.id)) throw notFound(`sandbox ${reference} not found`);
  return sandbox;
}

/** The address of another host's sandbox on one of the networks. Null: no sandbox there has the name. */
export function addressElsewhere({ cluster }: Pick<ViewContext, "cluster">, networks: readonly Id[], reference: string): string | null {
  const name = podReference(reference);
  const row = networks.flatMap((id) => cluster?.endpointsOf(id) ?? []).find((one) => one.name === name && !isOfHost(one));
  const address = row?.ipv4 ?? row?.ipv6;
  return address ? bareAddress(address) : null;
}

/**
 * The sandbox with this id, whose lock the caller holds. `reference` named it before the caller waited for the lock. It isn't looked up
 * again, because the sandbox may have been removed in the meantime, and another sandbox may have its name.
 */
export function heldSandbox({ state }: Pick<ViewContext, "state">, id: Id, reference: string): SandboxRecord {
  const sandbox = state.sandboxes.get(id);
  if (sandbox === undefined) throw notFound(`sandbox ${reference} not found`);
  return sandbox;
}

type Records = Pick<ViewContext, "members" | "cluster" | "state" | "pending" | "drivers">;

export function listSandboxes(context: Records): SandboxView[] {
  const sandboxes = [...context.state.sandboxes.values()].filter(({ id }) => !context.pending.has(id));
  return sandboxes.sort(byName).map((sandbox) => viewSandbox(context, sandbox));
}

export function inspectSandbox(context: Records, reference: string): SandboxView {
  return viewSandbox(context, findShownSandbox(context, reference, "show"));
}

export function viewSandbox(context: Records, sandbox: SandboxRecord): SandboxView {
  const linked = linkedSandboxes(context, sandbox.id);
  const service = context.state.services.get(sandbox.service?.id ?? "") ?? null;
  return {
    sandbox,
    portPlaces: portPlaces(context, sandbox),
    linked,
    linkEnvironment: linkEnvironment(sandbox.name, linked),
    service,
    unhealthy: service && unhealthyMember(service, statusHere(context, service, sandbox)),
    endpoints: viewEndpoints(context, sandbox)
      .filter(({ endpoint }) => !context.pending.has(endpoint.id))
      .map(({ endpoint, network, driver }) => {
        const { gatewayIpv4, gatewayIpv6 } = driver.join(network, endpoint);
        return { endpoint, network, gatewayIpv4, gatewayIpv6 };
      }),
  };
}

/** Throws if another sandbox has the name. */
export function refuseTakenName({ state }: Pick<ViewContext, "state">, name: string): void {
  const other = state.sandboxByName(name);
  if (other !== undefined) {
    throw alreadyExists(
      `Conflict. The sandbox name "${name}" is already in use by sandbox "${shortId(other.id)}". You have to remove (or rename) that sandbox to be able to reuse that name.`,
    );
  }
  state.setAside.refuseName("sandbox", name);
}

/** The sandbox whose network stack this one uses: itself, or the owner of a shared stack, unless the owner was removed. */
export function stackOwner({ state }: Pick<ViewContext, "state">, sandbox: SandboxRecord): SandboxRecord {
  return state.sandboxes.get(sharedWith(sandbox.stack) ?? sandbox.id) ?? sandbox;
}

/**
 * The inode of the sandbox's network namespace; null if the namespace is gone. A path supplied by the user may lead to another namespace:
 * after a reboot, `/proc/PID/ns/net` belongs to a different process, perhaps to the daemon. Attaching to that would change the host's
 * routes.
 */
export function stackInode({ state, namespaces }: Pick<ViewContext, "state" | "namespaces">, sandbox: SandboxRecord): number | null {
  const inode = namespaces.inode(sandbox.namespacePath);
  if (inode === null || sandbox.stack.kind !== "given") return inode;
  if (sandbox.container !== undefined) return inode === sandbox.container.inode && sandbox.container.boot === bootId() ? inode : null;
  if (inode === namespaces.inode(OWN_NAMESPACE)) return null;
  const others = [...state.sandboxes.values()].filter(({ id, stack }) => id !== sandbox.id && stack.kind !== "shared");
  return others.some((other) => namespaces.inode(other.namespacePath) === inode) ? null : inode;
}

/** Counts objects without computing their views. */
export function countObjects({ state, pending }: Pick<ViewContext, "state" | "pending">): Sizes {
  const isShown = ({ id }: { id: string }): boolean => !pending.has(id);
  const sandboxes = [...state.sandboxes.values()].filter(isShown);
  return {
    networks: [...state.networks.values()].filter(isShown).length,
    sandboxes: sandboxes.length,
    endpoints: sandboxes.reduce((sum, { id }) => sum + state.endpointsOfSandbox(id).filter(isShown).length, 0),
  };
}
