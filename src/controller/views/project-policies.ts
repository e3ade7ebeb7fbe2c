// Warns of policies for a Compose service that its project no longer has, unless they have followed its data to a new name.
import { someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { isSubject } from "../../policy/doubts.ts";
import { inheritance } from "../../policy/renamed.ts";
import { composeReference } from "../../records/compose-references.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { stationNetwork } from "../plan/policies.ts";
import type { ViewContext } from "../state/context.ts";
import { otherClaims, projectsOf } from "../state/projects.ts";

/** Returns "shop/db" if the policy is for that service, and its project runs without it. */
function missingService(context: ViewContext, { subject }: PolicyRecord): string | null {
  const { [PROJECT_LABEL]: project, [COMPOSE_SERVICE_LABEL]: composeName } = subject.labels ?? {};
  if (project === undefined || composeName === undefined) return null;
  const others = otherClaims(context).flatMap((one) => (one.project === project ? one.claim : []));
  const claims = [projectsOf(context).claims.get(project) ?? [], ...others].flat();
  if (!claims.some(({ isRunning }) => isRunning) || claims.some(({ names }) => names.includes(composeName))) return null;
  return composeReference({ project, composeName });
}

export function orphanedPolicies(context: ViewContext, network: NetworkRecord): Diagnostic[] {
  const { stations } = stationNetwork(context, network);
  const warn = diagnostic("policy-orphaned", network.name);
  return (network.policies ?? []).flatMap((policy) => {
    const closed = stations().flatMap((one) =>
      one.compose && inheritance(policy, one) === "possible" ? composeReference(one.compose) : [],
    );
    if (closed.length > 0)
      return warn`policy ${policy.name} closes ${someOf([...new Set(closed)])}, which appeared when the policy's own service went: ${remedy`if you have renamed that service, write the policy again for its new name. Then remove this one`}`;
    const missing = missingService(context, policy);
    if (missing === null || stations().some((one) => isSubject(policy.subject, one) || inheritance(policy, one) !== null)) return [];
    return warn`policy ${policy.name} is for ${missing}, which has no container: ${remedy`if you have renamed that service, write the policy again for its new name`}`;
  });
}
