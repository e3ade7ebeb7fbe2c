// The sandboxes behind one of the host's gateways, for a NAT that judges their connections itself (src/portable/nat.ts).
import type { Sender } from "../../nat/types.ts";
import { bareAddress } from "../../net/text.ts";
import { readEgress } from "../../policy/words.ts";
import { translationOf } from "../plan/publications.ts";
import type { ViewContext } from "../state/context.ts";

/** Returns this host's sandboxes on the network of this interface, with one entry for each address. */
export function sendersAt(context: Pick<ViewContext, "drivers" | "state">, interfaceName: string): Sender[] {
  const { state } = context;
  const network = [...state.networks.values()].find((one) => translationOf(context, one)?.interfaceName === interfaceName);
  return state.endpointsOfNetwork(network?.id ?? "").flatMap(({ sandboxId, mac, ipv4, ipv6 }) => {
    const sandbox = state.sandboxes.get(sandboxId ?? "");
    if (sandbox === undefined || mac === null) return [];
    const { id, name, egress = [] } = sandbox;
    const named = readEgress(egress).filter((one) => one.kind === "prefix");
    return [ipv4, ipv6].flatMap((text) => (text === null ? [] : { id, name, mac, address: bareAddress(text), named }));
  });
}
