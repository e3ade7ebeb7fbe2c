// Compose's names in faults. A fault affects one project, although others have services of the same names.
import { isOwnName, meantBy } from "../policy/meant.ts";
import { hasName, NAME_LABEL, SERVICE_LABEL, type Station } from "../policy/stations.ts";
import { withComposeLabels } from "../records/compose-references.ts";
import type { Selector } from "../records/policies.ts";
import { PROJECT_LABEL } from "../records/projects.ts";
import { type Ends, OF_HOST, type PlacedStation } from "./hits.ts";
import { unlabelled } from "./labels.ts";

const mapped = <Request extends Ends>(request: Request, change: (selector: Selector) => Selector): Request => ({
  ...request,
  from: request.from.map(change),
  to: request.to.map(change),
});

/** The name of a selector that has nothing else, if projects may share it. */
const plainName = ({ name, labels, expressions }: Selector): string | undefined =>
  labels === undefined && expressions === undefined && !name?.startsWith(OF_HOST) ? name : undefined;

/**
 * Returns the request with selectors that leave out other projects, including those that start during the fault. Throws INVALID_ARGUMENT
 * if a name is ambiguous.
 */
export function withinProjects<Request extends Ends>(given: Request, all: readonly PlacedStation[]): Request {
  const stations = all.map(({ station }) => station);
  const request = mapped(mapped(given, withComposeLabels), (selector) => exactly(selector, stations));
  const pinned = mapped(request, (selector) => {
    const name = plainName(selector);
    const named = name === undefined ? [] : meantBy(name, stations);
    const project = named[0]?.compose?.project;
    const isAlias = project !== undefined && named.every((one) => one.compose?.project === project && !isOwnName(one, name!));
    return isAlias ? { ...selector, labels: { [PROJECT_LABEL]: project } } : selector;
  });
  // With labels, hosts that don't report projects would have to be asked, which only managers may do.
  return unlabelled(pinned, all).length === 0 ? pinned : request;
}

/** The name of a sandbox or service doesn't also select the containers that have it as an alias. */
function exactly(selector: Selector, stations: readonly Station[]): Selector {
  const name = plainName(selector);
  if (name === undefined) return selector;
  const named = stations.filter(({ names }) => hasName(names, name));
  const owner = named.find((one) => isOwnName(one, name));
  // Members of one service share its aliases, whatever their projects are.
  const services = new Set(named.map(({ label }) => label(SERVICE_LABEL)));
  const [service] = services;
  const projects = new Set(named.flatMap(({ compose }) => compose?.project ?? []));
  if (services.size === 1 && typeof service === "string" && projects.size > 1) return { name, labels: { [SERVICE_LABEL]: service } };
  if (owner === undefined || meantBy(name, stations).length === named.length) return selector;
  return { name, labels: { [owner.label(SERVICE_LABEL) === name ? SERVICE_LABEL : NAME_LABEL]: name } };
}
