// The names of a Compose project's services. In its containers, DNS leads them to that project or nowhere (src/dns/project-view.ts).
import { composeNamesOf } from "../../records/projects.ts";
import type { ViewContext } from "../state/context.ts";

/**
 * In lower case. DNS keeps the result until the `generation` of plan/name-records.ts changes, so that has to count everything that is read
 * here.
 */
export function declaredNames({ state, cluster }: Pick<ViewContext, "state" | "cluster">, project: string): ReadonlySet<string> {
  const here = Array.from(state.sandboxes.values(), composeNamesOf);
  const elsewhere = [...state.networks.keys()].flatMap((id) => cluster?.endpointsOf(id) ?? []);
  // A container that sleeps has lost its labels, but its service has them.
  const all = [...here, ...elsewhere, ...state.services.values()];
  return new Set(all.flatMap((one) => (one?.project === project ? (one.composeName?.toLowerCase() ?? []) : [])));
}
