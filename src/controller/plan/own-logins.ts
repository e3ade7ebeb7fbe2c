// A service of this host alone may have a service of the cluster as its `--auth`. The managers don't know that, and so admit members on
// all hosts (cluster/manager/deploy-rule.ts). This host applies their rule itself.
import { isAdmitted } from "../../cluster/deploy.ts";
import type { EndpointRow } from "../../cluster/rows.ts";
import type { ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";

/** The service's members on other hosts that mustn't decide on the logins of this host's visitors. */
export function untrustedLogins({ state, cluster }: Pick<PlanContext, "state" | "cluster">, service: ServiceRecord): EndpointRow[] {
  if (cluster === undefined || !service.cluster || !state.isOwnLogin(service.name)) return [];
  return cluster.membersOf(service.id).filter(({ node }) => !isAdmitted(cluster.node(node) ?? { role: "worker", labels: {} }, service));
}
