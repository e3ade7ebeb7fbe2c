// The beginning and the end of a project's networks.
import type { ComposeNames } from "../../../records/projects.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { findNetwork } from "../../views/networks.ts";
import { vacateNetwork } from "../containers/labelled-services.ts";
import { changePolicies } from "../networks/policies.ts";
import { removeUserNetwork } from "../networks/removal.ts";

/** Call this before the first endpoint of a network that was created without `names`. */
export async function nameNetwork(context: Context, id: Id, names: ComposeNames): Promise<void> {
  await changePolicies(context, findNetwork(context, id), id, (policies) => policies, names);
}

/** Removes a network because its project no longer has it, as after `docker compose down`. */
export async function retireNetwork(context: Context, id: Id): Promise<NetworkRecord> {
  return await removeUserNetwork(context, id, vacateNetwork);
}

/** Reports whether any project has kept policies, which a network must get before its first endpoint. */
export const keepsPolicies = (_: Context): boolean => false;
