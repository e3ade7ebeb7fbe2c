// The addresses of a virtual machine's service interface. They are the same for each NIC, because no other station reaches it.

export const SERVICE_MAC = "0a:57:53:56:43:00";
/** The DHCP server and the resolver. */
export const SERVICE_IPV4 = "169.254.53.53";
/** The router on overlays. */
export const SERVICE_IPV6 = "fe80::53";
/** The resolver for IPv6. Programs would have to specify an interface to reach a link-local address, and can't always do so. */
export const SERVICE_RESOLVER_IPV6 = "fd57:4546:5400::53";
