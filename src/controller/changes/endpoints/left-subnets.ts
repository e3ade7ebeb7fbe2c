// A host also joins the overlay of another host's project for its front door. That is welcome, because Docker then chooses other subnets by
// itself. But a network of this host that names the subnet must still be possible, so the host leaves again, and the door stays.
import { WeftError } from "../../../base/errors.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, networkLock } from "../../state/locks.ts";
import type { CreateNetworkRequest } from "../../types.ts";
import { sharesSubnet } from "../networks/shared-subnets.ts";
import { leaveHeld } from "./host.ts";

/** Runs `create`, and once more if only this host's addresses on such overlays were in its way. */
export async function withSubnetsLeft<T>(context: Context, request: CreateNetworkRequest, create: () => Promise<T>): Promise<T> {
  const isInTheWay = ({ host, ...network }: NetworkRecord): boolean =>
    host !== undefined && network.exposed === undefined && sharesSubnet(context, network, request);
  try {
    return await create();
  } catch (error) {
    if (!(error instanceof WeftError) || error.code !== "ADDRESS_IN_USE") throw error;
    const overlays = [...context.state.networks.values()].filter(isInTheWay);
    if (overlays.length === 0 || context.drivers.get(request.driver || "bridge").scope !== "local") throw error;
    for (const { id } of overlays) {
      await context.locks.run([exclusive(networkLock({ id }))], async () => {
        const network = context.state.networks.get(id);
        if (network !== undefined && isInTheWay(network)) await leaveHeld(context, network);
      });
    }
    return await create();
  }
}
