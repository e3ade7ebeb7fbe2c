// What `weft policy explain` can't check. Policies are the same on all hosts, but only a sandbox's own host knows its allowlists.
import { compareText } from "../../base/text.ts";
import { type EndpointRow, isOfHost } from "../../cluster/rows.ts";
import type { Direction } from "../../policy/policies.ts";
import { hasName, type Station, type StationNetwork } from "../../policy/stations.ts";
import { addressesOf } from "../plan/policies.ts";
import type { ViewContext } from "../state/context.ts";
import type { UncheckedLists } from "../types.ts";

/** One end of a connection. */
export interface NamedEnd {
  /** Its name or address, as given. */
  readonly text: string;
  /** What the text means. Null: it is outside the network. */
  readonly station: Station | null;
}

/** The sandboxes on other hosts whose lists also decide about the connection, with the clients first. */
export function uncheckedLists(
  { cluster, state }: Pick<ViewContext, "cluster" | "state">,
  network: StationNetwork,
  client: NamedEnd,
  server: NamedEnd,
): UncheckedLists[] {
  const rows = (cluster?.endpointsOf(network.id) ?? []).filter((row) => !isOfHost(row));
  const of = (direction: Direction, { text, station }: NamedEnd): UncheckedLists[] => {
    if (station === null || rows.length === 0) return [];
    const named = network.stations().filter((one) => one === station || hasName(one.names, text));
    // A service leads to its members on all hosts. Other names only lead to other hosts if this one has no such sandbox.
    const services = named.filter((one) => one.isService && (direction === "ingress" || station.isService));
    const isMember = ({ member }: EndpointRow): boolean =>
      services.some(({ names }) => names[0] === state.services.get(member?.service ?? "")?.name);
    const isElsewhere = rows.some((row) => addressesOf(row).some((address) => station.addresses.includes(address)));
    const replicas = isElsewhere ? named.filter(({ compose }) => compose?.project === station.compose?.project) : [];
    const addresses = new Set(replicas.flatMap((one) => one.addresses));
    return rows
      .filter((row) => addressesOf(row).some((one) => addresses.has(one)) || isMember(row))
      .map(({ name, node }) => ({ sandbox: name, direction, host: cluster!.node(node)?.name ?? node }))
      .sort((a, b) => compareText(a.host, b.host) || compareText(a.sandbox, b.sandbox));
  };
  return [...of("egress", client), ...of("ingress", server)];
}
