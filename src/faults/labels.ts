// Labels in faults between hosts. Hosts only tell each other the labels that policies use, so each host is asked which of its sandboxes are
// selected. When the fault starts, their names replace the labels.
import { forbidden, invalidArgument, notFound } from "../base/errors.ts";
import { hasName, isSelected } from "../policy/stations.ts";
import type { Selector } from "../records/policies.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../records/projects.ts";
import { type Ends, type PlacedStation, textOf } from "./hits.ts";

/** Names of a host's sandboxes, for each selector. */
export type Found = readonly (readonly string[])[];

const keysOf = ({ labels = {}, expressions = [] }: Selector): string[] => [...Object.keys(labels), ...expressions.map(({ key }) => key)];
const hasLabels = (selector: Selector): boolean => keysOf(selector).length > 0;
const nameOf = ({ station }: PlacedStation): string => station.names[0]!;
const placeOf = (one: PlacedStation): string => (one.elsewhere === undefined ? "this host" : `host ${one.elsewhere.host}`);

/** The selectors that have labels. */
export const byLabels = ({ from, to }: Ends): Selector[] => [...from, ...to].filter(hasLabels);

/** The names of this host's own sandboxes that are selected. */
export const foundHere = (selectors: readonly Selector[], all: readonly PlacedStation[]): Found =>
  selectors.map((selector) => {
    const own = all.filter(
      ({ elsewhere, gateway, station }) => elsewhere === undefined && gateway === undefined && isSelected(selector, station),
    );
    return [...new Set(own.map(nameOf))];
  });

/** Reports whether the answer depends on a label that this host doesn't know. Compose gives containers their service's name as an alias. */
function isUnknown(selector: Selector, { station }: PlacedStation): boolean {
  const { labels = {} } = selector;
  const name = selector.name ?? (PROJECT_LABEL in labels ? labels[COMPOSE_SERVICE_LABEL] : undefined);
  return (name === undefined || hasName(station.names, name)) && keysOf(selector).some((key) => station.label(key) === undefined);
}

/** Sandboxes on other hosts that may have the labels, and are on a network of the other side. */
export function unlabelled({ from, to }: Ends, all: readonly PlacedStation[]): PlacedStation[] {
  const onSide = (side: readonly Selector[], other: readonly Selector[]): PlacedStation[] => {
    const near = new Set(all.flatMap(({ network, station }) => (other.some((one) => isSelected(one, station)) ? network : [])));
    const isNear = ({ network }: PlacedStation): boolean => near.has(network) || other.some(hasLabels);
    return all.filter((one) => one.elsewhere !== undefined && isNear(one) && side.some((selector) => isUnknown(selector, one)));
  };
  return [...onSide(from, to), ...onSide(to, from)];
}

/** Throws if sandboxes on other hosts might be selected too. */
export function checkLabels(ends: Ends, all: readonly PlacedStation[]): void {
  const [unknown] = unlabelled(ends, all);
  if (unknown === undefined) return;
  throw forbidden(
    `${nameOf(unknown)} is on another host, and only managers can find out whether it has the label ${byLabels(ends).flatMap(keysOf).join(", ")}: run the command on a manager, or use names of sandboxes instead of labels`,
  );
}

/** Replaces labels with names. `found`: each host's answer for `byLabels`, by its id; under "", the result of `foundHere`. */
export function withNames<Request extends Ends>(
  request: Request,
  all: readonly PlacedStation[],
  found: ReadonlyMap<string, Found>,
): Request {
  const selectors = byLabels(request);
  const named = (selector: Selector): Selector[] => {
    const at = selectors.indexOf(selector);
    if (at < 0) return [selector];
    const isFound = (one: PlacedStation): boolean => found.get(one.elsewhere?.node ?? "")?.[at]?.includes(nameOf(one)) === true;
    const names = new Set(all.filter(isFound).map(nameOf));
    if (names.size === 0) throw notFound(`no sandbox of the cluster is ${textOf(selector)}`);
    const other = all.find((one) => one.station.names.some((name) => names.has(name)) && !isFound(one));
    if (other !== undefined)
      throw invalidArgument(
        `${nameOf(other)} on ${placeOf(other)} isn't ${textOf(selector)}, but has the same name as a sandbox that is: rename one of them`,
      );
    return [...names].sort().map((name) => ({ name }));
  };
  return { ...request, from: request.from.flatMap(named), to: request.to.flatMap(named) };
}
