// What a reference means to commands that take several kinds of objects, or all containers of a Compose service.
import { ambiguous, notFound } from "../../base/errors.ts";
import { fromProjectOf, meantBy } from "../../policy/meant.ts";
import { composeReference } from "../../records/compose-references.ts";
import { type ComposeNames, composeNamesOf, shownNetworkName } from "../../records/projects.ts";
import type { Id, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { stationNetwork } from "../plan/policies.ts";
import type { ViewContext } from "../state/context.ts";
import { composeNetworks, composeServiceCalled, networkCalled } from "./compose-names.ts";
import { findNetwork } from "./networks.ts";

export type Kind = "sandbox" | "network" | "service";

export type Meaning =
  /** `kinds`: those with an object that has this very name or id. None: it may be the start of an id. */
  | { readonly kinds: readonly Kind[]; readonly network?: never; readonly containers?: never }
  | { readonly kinds?: never; readonly network: NetworkRecord; readonly containers?: never }
  | { readonly kinds?: never; readonly network?: never; readonly containers: ComposeNames };

/** A released name of any of the kinds comes before Compose's names. Throws INVALID_ARGUMENT if those mean several things. */
export function meaningOf(context: ViewContext, reference: string, among: readonly Kind[]): Meaning {
  const { state } = context;
  const exact = {
    sandbox: state.sandboxes.get(reference) ?? state.sandboxByName(reference),
    network: state.networks.get(reference) ?? networkCalled(context, reference),
    service: state.services.get(reference) ?? state.serviceByName(reference),
  };
  const kinds = among.filter((kind) => exact[kind] !== undefined);
  if (kinds.length > 0) return { kinds };
  const isNetwork = among.includes("network") && composeNetworks(context, reference).length > 0;
  const network = isNetwork ? findNetwork(context, reference) : null;
  const containers = among.some((kind) => kind !== "network") ? composeServiceCalled(context, reference) : null;
  if (network === null) return containers === null ? { kinds } : { containers };
  // "shop/db" is the service, although its project may have a network `db` too.
  if (containers !== null && reference.includes("/")) return { containers };
  if (containers !== null) throw ambiguous(reference, [shownNetworkName(network), composeReference(containers)]);
  return { network };
}

/**
 * The address of the container that a Compose name means to the client, on one of the networks and on any host. Null: it isn't such a
 * name there. Throws INVALID_ARGUMENT if it means several.
 */
export function composeAddress(context: ViewContext, client: SandboxRecord, networks: readonly Id[], reference: string): string | null {
  const all = networks.flatMap((id) => stationNetwork(context, findNetwork(context, id)).stations()).filter(({ isService }) => !isService);
  const compose = composeNamesOf(client);
  const name = fromProjectOf(compose === null ? undefined : { compose }, reference, all);
  const isOwn = context.state.sandboxByName(reference) !== undefined || all.some(({ names }) => names[0] === reference);
  if (isOwn && name === reference) return null;
  const found = meantBy(name, all).filter((one) => one.compose && [one.compose.composeName, composeReference(one.compose)].includes(name));
  const names = found.map((one) => one.names[0]!);
  if (new Set(names).size > 1) throw ambiguous(reference, names);
  if (found.length === 0) return null;
  const [address] = found.flatMap(({ addresses }) => addresses);
  if (address === undefined) throw notFound(`sandbox ${names[0]} has no address: use another destination`);
  return address;
}
