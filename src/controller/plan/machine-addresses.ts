// The addresses of the interface that serves a virtual machine's NIC.
import { SERVICE_IPV4, SERVICE_IPV6, SERVICE_RESOLVER_IPV6 } from "../../net/service-addresses.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { EndpointView } from "./endpoints.ts";

/** The addresses of a service interface, and the routes to its machine where the subnet isn't enough. */
export function serviceInterface({ driver, network, endpoint }: EndpointView): { addresses: string[]; routes: { destination: string }[] } {
  const { ipv4, ipv6 } = endpoint;
  const asRouter = driver.routerAddresses?.(network, endpoint) ?? [];
  const addresses = [
    ...(ipv4 === null ? [] : [`${SERVICE_IPV4}/32`]),
    ...(ipv6 === null ? [] : [`${SERVICE_IPV6}/64`, `${SERVICE_RESOLVER_IPV6}/128`]),
    ...asRouter,
  ];
  const isOnSubnet = (address: string): boolean => asRouter.some((one) => isIpv6(one) === isIpv6(address));
  const hosts = [ipv4, ipv6].filter((address) => address !== null && !isOnSubnet(address)) as string[];
  return { addresses, routes: hosts.map((address) => ({ destination: hostRoute(address) })) };
}

const hostRoute = (address: string): string => `${bareAddress(address)}/${isIpv6(address) ? 128 : 32}`;
