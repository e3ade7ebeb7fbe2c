// Which policies a container gets from the services that its own has replaced (src/projects/renames.ts).
import type { PolicyRecord, Selector } from "../records/policies.ts";
import { COMPOSE_SERVICE_LABEL } from "../records/projects.ts";
import { isSubject } from "./doubts.ts";
import { hasName, type Station } from "./stations.ts";

/** Reports whether the selector is for the Compose service with this name, as in `--to shop/db` and `--to db`. */
export const namesService = ({ name, labels }: Selector, service: string): boolean =>
  labels?.[COMPOSE_SERVICE_LABEL] === service || (name !== undefined && hasName([service], name));

const under = (station: Station, service: string): Station => ({
  ...station,
  names: [...station.names, service],
  label: (key) => (key === COMPOSE_SERVICE_LABEL ? service : station.label(key)),
});

/** Whether the policy only selects the station under a former name, and how sure that is. Null: it doesn't. */
export function inheritance({ subject }: PolicyRecord, station: Station): "certain" | "possible" | null {
  if (station.formerServices === undefined || isSubject(subject, station)) return null;
  const former = station.formerServices.filter(({ name }) => namesService(subject, name) && isSubject(subject, under(station, name)));
  if (former.length === 0) return null;
  return former.some(({ hasItsData }) => hasItsData) ? "certain" : "possible";
}

/** Those of them that close the station in this direction. A service that may be unrelated gains nothing from their rules. */
export const inheritedPolicies = (policies: readonly PolicyRecord[], direction: "ingress" | "egress", station: Station): PolicyRecord[] =>
  policies.flatMap((policy) => {
    const how = policy[direction] === undefined ? null : inheritance(policy, station);
    if (how === null) return [];
    return how === "certain" ? policy : { ...policy, [direction]: [] };
  });
