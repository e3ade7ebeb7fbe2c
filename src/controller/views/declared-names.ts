// The names of a Compose project's services. In its containers, DNS leads them to that project or nowhere (src/dns/project-view.ts).
import { composeNamesOf, dependenciesOf } from "../../records/projects.ts";
import { placementOf } from "../plan/placements.ts";
import type { ViewContext } from "../state/context.ts";
import { otherClaims, projectsOf } from "../state/projects.ts";

/**
 * In lower case. DNS keeps the result until the `generation` of plan/name-records.ts changes, so that has to count everything that is read
 * here.
 */
export function declaredNames(context: Pick<ViewContext, "state" | "cluster" | "features">, project: string): ReadonlySet<string> {
  const { state, cluster } = context;
  const here = Array.from(state.sandboxes.values(), composeNamesOf);
  const elsewhere = [...state.networks.keys()].flatMap((id) => cluster?.endpointsOf(id) ?? []);
  // A container that sleeps has lost its labels, but its service has them.
  const running = [...here, ...elsewhere, ...state.services.values()].flatMap((one) =>
    one?.project === project ? (one.composeName ?? []) : [],
  );
  // Claims also have the stopped ones. A host that may not deploy could otherwise take any name away from the project.
  const claims = otherClaims(context).flatMap((one) => (one.project === project && one.mayDeploy ? one.claim.names : []));
  const { names = [], otherNames = [] } = projectsOf(context).claims.get(project) ?? {};
  const own = [...state.sandboxes.values()].filter((one) => composeNamesOf(one)?.project === project);
  const needed = own.flatMap((one) => [...dependenciesOf(one), ...(one.composeOutline?.neighbours ?? [])]);
  // While its owner is down, no claim has a service with data.
  const owned = placementOf(context, project).owners.map(({ name }) => name);
  return new Set([...running, ...claims, ...owned, ...names, ...otherNames, ...needed].map((name) => name.toLowerCase()));
}
