// Checks the addresses to which names outside lead. The owner of such a name could point it to this host's own ports, to sandboxes, or to
// the address where clouds keep a machine's credentials. So no name outside opens such an address.

import { isSameAddress, unmapped } from "../../net/address.ts";
import { containsAddress } from "../../net/prefix.ts";
import { isNeverOpened, placeOf } from "../../policy/rules.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { subnetsOf } from "./host-conflicts.ts";

/** Reports whether the address belongs to this host or its cloud, is link-local, or is in one of Weft's networks. */
export function isInside({ attached, state }: Pick<PlanContext, "attached" | "state">, text: string): boolean {
  const address = unmapped(placeOf(text));
  if (isNeverOpened(text) || attached.addresses.includes(text)) return true;
  const networks = [...state.networks.values()].filter((network) =>
    subnetsOf([network]).some(({ prefix }) => containsAddress(prefix, address)),
  );
  if (networks.length === 0) return false;
  // A macvlan has the same subnet as the machines around this host.
  if (!attached.subnets.some((subnet) => containsAddress(subnet, address))) return true;
  return networks.some(({ id }) =>
    state.endpointsOfNetwork(id).some(({ ipv4, ipv6 }) => [ipv4, ipv6].some((one) => isSameAddress(one, text))),
  );
}
