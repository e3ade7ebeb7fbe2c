// What `--bandwidth`, `--egress-address` and `--advertise` mean for a sandbox (records/settings.ts).

import type { Departure } from "../../nat/types.ts";
import { isIpv6 } from "../../net/text.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { BANDWIDTH_LABEL, EGRESS_ADDRESS_LABEL, type SettingLabel, settingOf } from "../../records/settings.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { EndpointView } from "./endpoints.ts";
import { addressesOf, claimedServices } from "./policies.ts";
import { translationOf } from "./publications.ts";

type Records = Pick<PlanContext, "state">;

/** The sandbox's own setting, or else its service's. */
export function settingOfSandbox<Label extends SettingLabel>(
  { state }: Records,
  { labels, service }: SandboxRecord,
  label: Label,
): ReturnType<typeof settingOf<Label>> {
  return settingOf(label, labels, service === null ? undefined : state.services.get(service.id)?.labels);
}

/** Reports whether its packets begin and end in a namespace of its own, where the kernel can limit them. */
export const canBeLimited = ({ stack, machine }: SandboxRecord): boolean => machine === undefined && ["own", "given"].includes(stack.kind);

/** Bytes per second in each direction. Null: it has no limit. */
export function bandwidthOf(context: Records, sandbox: SandboxRecord): number | null {
  if (!canBeLimited(sandbox)) return null;
  // Labels that may come from an image can lower the service's limit, but not raise it.
  const others = BANDWIDTH_LABEL in sandbox.labels ? [] : [sandbox.doubtful, ...claimedServices(context, sandbox)];
  const rates = [settingOfSandbox(context, sandbox, BANDWIDTH_LABEL), ...others.map((one) => settingOf(BANDWIDTH_LABEL, one?.labels))];
  const set = rates.filter((rate) => rate !== undefined);
  return set.length === 0 ? null : Math.min(...set);
}

/** The sandbox's addresses that leave with another address of the host than their networks'. */
export function departuresOf(
  context: Pick<PlanContext, "drivers" | "state">,
  sandbox: SandboxRecord,
  endpoints: readonly EndpointView[],
): Departure[] {
  const chosen = settingOfSandbox(context, sandbox, EGRESS_ADDRESS_LABEL) ?? [];
  return chosen.flatMap((as) =>
    endpoints.flatMap(({ network, endpoint }) => {
      const translation = translationOf(context, network);
      const family = translation?.internal === false ? translation[isIpv6(as) ? "ipv6" : "ipv4"] : null;
      const isTranslated = family?.masquerade === true && family.mode.startsWith("nat");
      return isTranslated ? addressesOf(endpoint).flatMap((from) => (isIpv6(from) === isIpv6(as) ? { from, as } : [])) : [];
    }),
  );
}
