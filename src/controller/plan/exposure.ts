// How external clients reach the sandboxes of a network that this host exposes (changes/endpoints/expose.ts).
import { formatAddress, parseAddress } from "../../net/address.ts";
import { parsePrefix, prefixesOverlap } from "../../net/prefix.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { uplinkAddresses } from "./host-conflicts.ts";

/** A route that clients need: "10.2.0.0/24" via "192.0.2.1". */
export interface InboundRoute {
  readonly destination: string;
  readonly gateway: string;
}

/**
 * Returns a route for each subnet, through this host's address in the clients' own subnet, or else the address that other hosts use.
 * Families in which the host has no address, or no client is allowed, are left out.
 */
export async function inboundRoutes(
  context: Pick<ViewContext, "drivers" | "namespaces" | "state" | "underlay">,
  { exposed = [], ipam }: Pick<NetworkRecord, "exposed" | "ipam">,
): Promise<InboundRoute[]> {
  const known = context.underlay.addresses.map((text) => formatAddress(parseAddress(text)));
  const isKnown = (text: string): boolean => known.includes(text);
  const addresses = (await uplinkAddresses(context)).map(({ address, prefix }) => ({ text: formatAddress(address), prefix }));
  addresses.sort((a, b) => Number(isKnown(b.text)) - Number(isKnown(a.text)));
  const admitted = exposed.map((text) => parsePrefix(text));
  const clients = admitted.filter(({ length }) => length > 0);
  return ipam.flatMap(({ subnet }) => {
    const { family } = parsePrefix(subnet);
    if (!admitted.some((one) => one.family === family)) return [];
    const own = addresses.filter(({ prefix }) => prefix.family === family);
    const near = own.find(({ prefix }) => clients.some((one) => prefixesOverlap(one, prefix))) ?? own[0];
    return near === undefined ? [] : { destination: subnet, gateway: near.text };
  });
}
