// Removes the services and domains that labels made (domain-labels.ts), when no container asks for them any more.
//
// That takes some minutes, because a container that restarts or is created again is gone in between. The time isn't stored, so it begins
// again with each daemon.

import { WeftError } from "../../../base/errors.ts";
import { isOfHost } from "../../../cluster/rows.ts";
import type { Domain } from "../../../net/domain.ts";
import { DOOR } from "../../../records/doors.ts";
import type { Id, NetworkRecord, ServiceRecord } from "../../../records/records.ts";
import { isManaged } from "../../../records/traits.ts";
import type { Context } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import { exclusive, LABELS_LOCK } from "../../state/locks.ts";
import { hasMembers, isDisposable, isMadeByLabels, labelledDomains, madeLabel, unclaimedDomains } from "../../views/domain-labels.ts";
import { networksOf } from "../../views/membership.ts";
import { removeService, updateService } from "../services/change.ts";

/** When services that labels made were first seen without members, or with domains that none of them asks for. By id, in ms. */
export const unclaimedSinceOf = featureState(() => new Map<Id, number>());

const UNCLAIMED_MS = 5 * 60_000;

/** Removes these of its `labelledDomains`, or the whole service if that leaves it without domains and members. */
export async function takeDomains(context: Context, service: ServiceRecord, domainRemove: readonly Domain[]): Promise<void> {
  if (domainRemove.length === service.domains?.length && !hasMembers(context, service)) await removeService(context, service.id);
  else {
    const labelAdd = madeLabel(labelledDomains(service).filter((one) => !domainRemove.includes(one)));
    await updateService(context, service.id, { domainRemove, labelAdd });
  }
}

/** Removes services that have had no members for a while, and domains that none of the members has asked for. */
export function expireLabelled(context: Context): Promise<void> {
  const { state } = context;
  const unclaimedSince = unclaimedSinceOf(context);
  const isUnclaimed = (service: ServiceRecord | undefined): boolean =>
    service !== undefined &&
    isDisposable(context, service) &&
    (!hasMembers(context, service) || unclaimedDomains(context, service).length > 0);
  return context.locks.run([exclusive(LABELS_LOCK)], async () => {
    const nowMs = Date.parse(context.clock.nowIso());
    for (const id of new Set([...unclaimedSince.keys(), ...state.services.keys()])) {
      const service = state.services.get(id);
      if (!isUnclaimed(service)) unclaimedSince.delete(id);
      else if (!unclaimedSince.has(id)) unclaimedSince.set(id, nowMs);
      else if (nowMs - unclaimedSince.get(id)! >= UNCLAIMED_MS) await expire(context, service!);
    }
  });
}

async function expire(context: Context, service: ServiceRecord): Promise<void> {
  try {
    if (hasMembers(context, service)) await takeDomains(context, service, unclaimedDomains(context, service));
    else await removeService(context, service.id);
  } catch (error) {
    if (!(error instanceof WeftError)) throw error;
    // Another manager may have been faster.
    context.log("info", "cannot clean up after removed labels: retrying", { service: service.name, reason: error.message });
  }
}

/** Takes the services that labels made off a network that is about to be removed. Does nothing if something else keeps the network. */
export function vacateNetwork(context: Context, network: NetworkRecord): Promise<void> {
  const { state, cluster } = context;
  return context.locks.run([exclusive(LABELS_LOCK)], async () => {
    if (network.exposed !== undefined || (network.cluster && cluster?.whyNoManager())) return;
    if (cluster?.endpointsOf(network.id).some((row) => !isOfHost(row) && !row.aliases.includes(DOOR))) return;
    const services = new Set<ServiceRecord>();
    for (const endpoint of state.endpointsOfNetwork(network.id)) {
      const [service, sandbox] = [state.services.get(endpoint.service?.id ?? ""), state.sandboxes.get(endpoint.sandboxId ?? "")];
      if (service !== undefined && isMadeByLabels(service) && networksOf(context, service).some(({ id }) => id === network.id))
        services.add(service);
      else if (sandbox === undefined || !isManaged(sandbox)) return;
    }
    for (const service of services) {
      const isNeeded = hasMembers(context, service) && networksOf(context, service).length > 1;
      await (isNeeded ? updateService(context, service.id, { networkRemove: [network.id] }) : removeService(context, service.id));
    }
  });
}
