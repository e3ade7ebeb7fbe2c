// Which DHCP lease provides a sandbox's DNS servers and search domains.
import type { DhcpLease } from "../../records/records.ts";
import type { EndpointView } from "./endpoints.ts";
import { gatewayOrder } from "./interfaces.ts";

/**
 * The lease of the network with the default route, or any lease if there is no such route. Other leases don't count, because the server of
 * a VLAN for cameras may know no outside name. A virtual machine's resolver has no address on the LAN from which it could ask.
 */
export function leaseForNames(endpoints: readonly EndpointView[]): DhcpLease | undefined {
  if (endpoints.every(({ endpoint }) => endpoint.dhcp === undefined)) return undefined;
  const open = endpoints.filter(({ network, endpoint }) => !network.internal && endpoint.card === undefined).sort(gatewayOrder);
  const routed = open.find(
    ({ driver, network, endpoint }) => endpoint.ipv4 !== null && driver.join(network, endpoint).gatewayIpv4 !== null,
  );
  return (routed ?? open.find(({ endpoint }) => endpoint.dhcp !== undefined))?.endpoint.dhcp;
}
