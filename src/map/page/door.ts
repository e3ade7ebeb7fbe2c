// Which domains belong to which boxes. The engine sees only addresses and ports, and doors log no visitors. So the map shows where names
// lead, and never which name a visitor has used.
import type { MapDomain } from "../line.ts";
import type { Box, Graph } from "./graph.ts";
import { shortened } from "./names.ts";

const LETTERS_MAX = 32;

/** Returns the domains of the services that the boxes are or belong to. */
export function domainsOf({ domains }: Graph, boxes: readonly Box[]): MapDomain[] {
  const names = new Set(boxes.flatMap(({ ends }) => ends.flatMap(({ kind, name, services }) => (kind === "service" ? [name] : services))));
  return domains.filter(({ service }) => names.has(service));
}

/** Returns the key of the group or box of each service, by name. Other hosts may have services of their own with these names. */
export function serviceKeys({ boxes }: Graph): Map<string, string> {
  const services = [...boxes.values()].filter(({ kind, isHere }) => kind === "service" && isHere);
  return new Map(services.map(({ ends, group, key }) => [ends[0]!.name, group || key]));
}

/** "shop.example.com +2": the text on a line. */
export function domainLabel(domains: readonly MapDomain[]): string {
  const first = domains.find(({ open }) => open) ?? domains[0]!;
  const name = shortened(first.text, ({ length }) => length <= LETTERS_MAX);
  return `${name}${domains.length > 1 ? ` +${domains.length - 1}` : ""}${first.open ? "" : " (closed)"}`;
}
