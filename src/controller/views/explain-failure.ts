// Adds to `weft policy explain` why a connection would fail even if lists and policies allow it.
import { formatAddress, tryParseAddress } from "../../net/address.ts";
import type { Diagnosis } from "../../net/diagnosis.ts";
import { hasName } from "../../policy/stations.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { stationNetwork } from "../plan/policies.ts";
import { isRunning } from "../plan/programs.ts";
import type { ViewContext } from "../state/context.ts";
import { cutByFault, diagnose, type Party } from "./diagnosis.ts";
import { listEnds } from "./ends.ts";
import { type ExplainRequest, explainedEnds } from "./explain.ts";
import { covers } from "./host-ports.ts";

/** `network`: the one that `explain` has chosen. Null: nothing is known that would make it fail. */
export async function explainFailure(context: ViewContext, request: ExplainRequest, network: NetworkRecord): Promise<Diagnosis | null> {
  const [{ port }, [from, to]] = [request, explainedEnds(context, request)];
  const ends = listEnds(context);
  const stations = stationNetwork(context, network).stations();
  /** A name may lead to several addresses. */
  const partiesOf = (text: string): Party[] => {
    const parsed = tryParseAddress(text);
    const named = stations.filter(({ names }) => hasName(names, text));
    // Members also have the name of their service.
    const service = named.find(({ isService, addresses }) => isService && addresses.length > 0);
    const addresses = parsed ? [formatAddress(parsed)] : (service ? [service] : named).flatMap((one) => one.addresses);
    return addresses.map((address) => {
      const owners = ends.filter((end) => end.address === address);
      const outside = { kind: "outside", id: "", name: address, host: "", network, address } as const;
      return owners.find((end) => end.network?.id === network.id) ?? owners[0] ?? outside;
    });
  };
  const [client] = partiesOf(from);
  const servers = partiesOf(to);
  if (client === undefined || servers.some(({ id }) => id !== "" && id === client.id)) return null;
  const wanted = { protocol: port?.protocol ?? "", port: port?.number ?? 0 };
  // A name on the internet.
  if (servers.length === 0)
    return cutByFault(context, { client, server: { kind: "outside", id: "", name: to, host: "", network, address: "" }, ...wanted });
  let first: Diagnosis | null = null;
  for (const server of servers) {
    const sandbox = context.state.sandboxes.get(server.id);
    // `weft exec` may have started its programs.
    const found = sandbox === undefined || isRunning(context, sandbox) ? undefined : await context.programs?.find(sandbox.id);
    const pid = found && { pid: found[0]?.pid ?? null };
    // A client that is given by its address may use a published port, from any network.
    const isPublished = tryParseAddress(from) !== null && sandbox?.ports.some((one) => covers(one, one.port, port));
    const caller = isPublished && client.network?.id !== server.network?.id ? { ...client, kind: "outside" as const, id: "" } : client;
    const failure = diagnose(context, { client: caller, server, ...wanted, ...pid });
    // Clients try the next address.
    if (failure === null) return null;
    first ??= failure;
  }
  return first;
}
