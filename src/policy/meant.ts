// Which sandboxes a name means, where several Compose projects have it. The order is that of controller/state/names.ts.
import { ambiguous } from "../base/errors.ts";
import { composeReference } from "../records/compose-references.ts";
import { hasName, NAME_LABEL, SERVICE_LABEL, type Station } from "./stations.ts";

/** Reports whether the name is the sandbox's own or its service's, and not an alias. */
export const isOwnName = ({ names, label }: Station, name: string): boolean =>
  hasName([names[0]!, label(SERVICE_LABEL) ?? ""], name) || label(NAME_LABEL) === name;

/** Returns the stations that have the name. Throws INVALID_ARGUMENT if it is an alias in several projects, and nobody's own name. */
export function meantBy(name: string, stations: readonly Station[]): Station[] {
  const named = stations.filter(({ names }) => hasName(names, name));
  // The members of a service share its aliases, whatever their projects are.
  const services = named.filter(({ isService }) => isService).map(({ names }) => names[0]);
  const isOfService = (one: Station): boolean => one.isService || services.includes(one.label(SERVICE_LABEL) ?? undefined);
  const isOwned = (one: Station): boolean => isOwnName(one, name) || (!name.includes("/") && isOfService(one));
  if (named.some(isOwned)) return named.filter((one) => one.compose === undefined || isOwned(one));
  const composed = named.flatMap(({ compose }) => compose ?? []);
  if (new Set(composed.map(({ project }) => project)).size > 1) throw ambiguous(name, composed.map(composeReference));
  return named;
}

/** Returns "shop/db" for "db" if the client's project has such a service, because DNS leads there. Otherwise it returns the name. */
export function fromProjectOf(client: Pick<Station, "compose"> | undefined, name: string, stations: readonly Station[]): string {
  if (client?.compose === undefined) return name;
  const qualified = composeReference({ project: client.compose.project, composeName: name });
  const own = stations.filter(({ names }) => hasName(names, qualified));
  const isContested = stations.some((one) => hasName(one.names, name) && !own.includes(one));
  return own.length > 0 && isContested ? qualified : name;
}
