// An overlay's MTU is limited by this host's link to others (drivers/overlay). When the link's MTU changes, overlays and their sandboxes'
// interfaces are declared again, and the data path configures what is different.
import { settle } from "../apply/settle.ts";
import type { Context } from "../state/context.ts";

/** Throws the first failure, after everything else was updated. */
export async function followMtu(context: Context): Promise<void> {
  const { state, drivers } = context;
  const networks = [...state.networks.values()].filter(({ driver }) => drivers.get(driver).scope === "global");
  const endpoints = networks.flatMap(({ id }) => state.endpointsOfNetwork(id));
  await settle(
    context,
    [...networks, ...endpoints].map(({ id }) => id),
  );
}
