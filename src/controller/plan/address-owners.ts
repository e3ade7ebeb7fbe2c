// Finds the owner of an address that is requested again.

import { isOfHost } from "../../cluster/rows.ts";
import { isSameAddress } from "../../net/address.ts";
import type { Id } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";

export type Holders = Pick<ViewContext, "state" | "cluster" | "leases">;

/** `text` is for messages: "sandbox ledger", "web on host b", "the network's gateway". */
export type AddressOwner =
  | { readonly kind: "sandbox"; readonly text: string; readonly name: string }
  | { readonly kind: "container" | "service" | "other"; readonly text: string };

const other = (text: string): AddressOwner => ({ kind: "other", text });

/** Returns the owner's name for messages. Null: unknown. */
export const holderOf = (holders: Holders, networkId: Id, address: string): string | null =>
  addressOwner(holders, networkId, address)?.text ?? null;

/** Only this host's own endpoints have a kind other than "other". Null: unknown. */
export function addressOwner({ state, cluster, leases }: Holders, networkId: Id, address: string): AddressOwner | null {
  const has = (...texts: readonly (string | null)[]): boolean => texts.some((text) => isSameAddress(text, address));
  const { host, ipam = [] } = state.networks.get(networkId) ?? {};
  if (has(host?.ipv4 ?? null, host?.ipv6 ?? null)) return other("this host itself");
  for (const { gateway, auxAddresses } of ipam) {
    if (has(gateway)) return other("the network's gateway");
    const reserved = Object.keys(auxAddresses).find((name) => has(auxAddresses[name]!));
    if (reserved !== undefined) return other(`auxiliary address ${reserved}`);
  }
  const endpoint = state.endpointsOfNetwork(networkId).find(({ ipv4, ipv6 }) => has(ipv4, ipv6));
  const engine = state.sandboxes.get(endpoint?.sandboxId ?? "")?.engine;
  if (endpoint?.service) return { kind: "service", text: `service ${state.services.get(endpoint.service.id)?.name ?? endpoint.name}` };
  if (endpoint !== undefined && engine) return { kind: "container", text: `container ${endpoint.name} of ${engine}` };
  if (endpoint !== undefined) return { kind: "sandbox", text: `sandbox ${endpoint.name}`, name: endpoint.name };
  const remote = cluster?.endpointsOf(networkId).find(({ ipv4, ipv6 }) => has(ipv4, ipv6));
  const node = cluster?.node(remote?.node ?? "")?.name ?? remote?.node;
  if (remote !== undefined) return other(isOfHost(remote) ? `host ${node} itself` : `${remote.name} on host ${node}`);
  return leases.asked.some((one) => one.network === networkId && has(one.address)) ? other("a container engine") : null;
}
