// Looks up a name as other programs on this host do, so /etc/hosts counts too.
import { lookup } from "node:dns/promises";
import { canonicalAddress } from "./address.ts";

/** A name server that doesn't answer blocks one of Node's few threads for each lookup, so lookups of one name share it. */
const pending = new Map<string, Promise<string[]>>();

/** Returns the name's addresses in canonical form. Empty: it has none, or no name server answers. */
export function resolveName(name: string): Promise<string[]> {
  return pending.getOrInsertComputed(name, () =>
    lookup(name, { all: true })
      .then((all) => [...new Set(all.map(({ address }) => canonicalAddress(address)))])
      .catch(() => [])
      .finally(() => pending.delete(name)),
  );
}
