// Adds the registered domains by which the map groups servers: github.com for api.github.com.
import { getDomain } from "tldts";
import type { MapLine } from "./line.ts";

/** Returns the line with `domainOf` for its servers. */
export function withDomains(line: MapLine): MapLine {
  const names = new Set([
    ...(line.reading?.ends ?? []).flatMap(({ kind, name }) => (kind === "outside" && name !== "" ? name.split(", ") : [])),
    ...(line.history?.rows ?? []).flatMap(({ peerKind, peer }) => (peerKind === "name" ? peer : [])),
  ]);
  const domainOf = Array.from(names, (name) => [name, getDomain(name, { allowPrivateDomains: true }) ?? name] as const);
  return names.size === 0 ? line : { ...line, domainOf };
}
