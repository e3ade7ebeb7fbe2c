// Declares the endpoints of the cluster's other hosts to the data path, and withdraws them.
import type { EndpointRow } from "../../cluster/rows.ts";
import type { Declaration, VtepDeclaration } from "../../datapath/declarations.ts";
import type { Id } from "../../records/records.ts";
import { type RemoteContext, remoteDeclaration, remoteOwner } from "../plan/other-hosts.ts";
import type { ApplyContext, RemoteLocation } from "../state/context.ts";

type DeclaringContext = RemoteContext & Pick<ApplyContext, "remoteEndpoints" | "log">;

/** Overlays declare the same VTEP for all endpoints that a host has on a network, so these share their place as well. */
const places = new WeakMap<VtepDeclaration, RemoteLocation>();

function placeBehind(vtep: VtepDeclaration, networkId: Id): RemoteLocation {
  return places.getOrInsertComputed(vtep, () => ({ networkId, vtep: `${vtep.address} ${vtep.port}` }));
}

/** One endpoint that can't be declared mustn't hide the others. */
function guardedDeclaration(context: DeclaringContext, row: EndpointRow): Declaration | null {
  try {
    return remoteDeclaration(context, row);
  } catch (error) {
    const host = context.cluster?.node(row.node)?.name ?? row.node;
    context.log("warn", "a sandbox on another host can't be reached", { endpoint: row.name, host, error: (error as Error).message });
    return null;
  }
}

/** The declarations of these endpoints by owner; null withdraws. The endpoints are noted as declared. */
export function remoteDeclarations(
  context: DeclaringContext,
  rows: Iterable<readonly [id: Id, row: EndpointRow | null]>,
): Map<string, Declaration | null> {
  const declarations = new Map<string, Declaration | null>();
  for (const [id, row] of rows) {
    const declaration = row === null ? null : guardedDeclaration(context, row);
    const [vtep] = declaration?.vteps ?? [];
    if (row === null || vtep === undefined) context.remoteEndpoints.delete(id);
    else context.remoteEndpoints.set(id, placeBehind(vtep, row.networkId));
    declarations.set(remoteOwner(id), declaration);
  }
  return declarations;
}

/** Withdraws all endpoints of other hosts on the network, which is about to be removed from this one. */
export async function withdrawRemote(context: DeclaringContext & Pick<ApplyContext, "datapath">, networkId: Id): Promise<void> {
  const ids = [...context.remoteEndpoints].filter(([, place]) => place.networkId === networkId).map(([id]) => id);
  if (ids.length > 0)
    await context.datapath.declareAll(
      remoteDeclarations(
        context,
        ids.map((id) => [id, null]),
      ),
    );
}
