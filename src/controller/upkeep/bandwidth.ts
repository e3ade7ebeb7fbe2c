// Keeps the limits of `--bandwidth` in line with the labels of containers and services, which may change at any time and on other hosts.

import { BANDWIDTH_LABEL } from "../../records/settings.ts";
import { applyBandwidth, bandwidthsOf, isBandwidthDue } from "../apply/bandwidth.ts";
import { attempt } from "../state/commit.ts";
import type { Context } from "../state/context.ts";
import { exclusive, sandboxLock } from "../state/locks.ts";

/** `isFirst`: a service of the cluster may have lost its limit while no daemon ran. Limits that CNI has asked for stay. */
export async function followBandwidths(context: Context, isFirst = false): Promise<void> {
  const { state, locks } = context;
  const bandwidths = bandwidthsOf(context);
  for (const id of bandwidths.keys()) if (!state.sandboxes.has(id)) bandwidths.delete(id);
  for (const found of [...state.sandboxes.values()]) {
    const { id, name, service, engine, labels, doubtful } = found;
    if (service === null && labels[BANDWIDTH_LABEL] === undefined && doubtful === undefined && !bandwidths.has(id)) continue;
    const isUnknown = isFirst && engine !== "cni" && state.services.get(service?.id ?? "")?.cluster === true;
    if (!isUnknown && !isBandwidthDue(context, found)) continue;
    await locks.run([exclusive(sandboxLock({ id }))], async () => {
      const sandbox = state.sandboxes.get(id);
      if (sandbox !== undefined)
        await attempt(context, `limiting the bandwidth of ${name}`, () => applyBandwidth(context, sandbox, isUnknown));
    });
  }
}
