// Tells a user who names a sandbox of another host where it is.
import { isOfHost } from "../../cluster/rows.ts";
import { composeNamesIn } from "../../records/compose-references.ts";
import type { ViewContext } from "../state/context.ts";
import { podReference } from "../state/names.ts";
import { fits } from "./compose-names.ts";

const HOSTS_NAMED = 5;

/** "it is on host b: ...". Null: this host knows of no such sandbox. A worker only knows those on the networks that it uses. */
export function onOtherHosts({ state, cluster }: Pick<ViewContext, "state" | "cluster">, reference: string): string | null {
  if (cluster === undefined) return null;
  const names = [reference, podReference(reference)];
  const rows = [...state.networks.keys()]
    .flatMap((id) => cluster.endpointsOf(id))
    .filter((row) => !isOfHost(row) && (names.includes(row.name) || fits(composeNamesIn(row), reference)));
  const hosts = [...new Set(rows.map(({ node }) => cluster.node(node)?.name ?? node))].sort();
  if (hosts.length === 0) return null;
  const more = hosts.length > HOSTS_NAMED ? ` and ${hosts.length - HOSTS_NAMED} more` : "";
  return `it is on ${hosts.length === 1 ? "host" : "hosts"} ${hosts.slice(0, HOSTS_NAMED).join(", ")}${more}, so run the command there, or use -H`;
}
