// Finds the hosts of a cluster whose version of Weft doesn't know an option of a domain.
import { someOf } from "../../base/text.ts";
import { DOMAIN_OPTIONS, REQUEST_OPTIONS } from "../../cluster/features.ts";
import { type Domain, domainText, hasLaterOptions, hasRequestOptions } from "../../net/domain.ts";
import type { ViewContext } from "../state/context.ts";

const NEEDED_FEATURES = { [DOMAIN_OPTIONS]: hasLaterOptions, [REQUEST_OPTIONS]: hasRequestOptions };

/** Says which hosts of the cluster don't know an option of these domains. Null: all do. */
export function whyIgnored(cluster: ViewContext["cluster"], domains: readonly Domain[]): string | null {
  for (const [feature, needs] of Object.entries(NEEDED_FEATURES)) {
    const domain = domains.find(needs);
    if (domain === undefined) continue;
    const lacking = cluster?.otherNodes().filter(({ features }) => !features?.includes(feature)) ?? [];
    const names = lacking.map(({ id }) => cluster!.node(id)?.name ?? id);
    if (names.length > 0) return `the version of Weft on ${someOf(names)} would ignore the options of ${domainText(domain)}`;
  }
  return null;
}
