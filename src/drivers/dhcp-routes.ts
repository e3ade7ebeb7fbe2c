// The routes of an endpoint whose address is from a DHCP server, apart from the default route. Those that the server names (RFC 3442) are
// kept in the endpoint's driverState.
import { z } from "zod";
import { parseAddress, tryParseAddress } from "../net/address.ts";
import { containsAddress, formatPrefix, parseInterfaceAddress, tryParsePrefix } from "../net/prefix.ts";
import type { NetworkRecord } from "../records/records.ts";
import type { DriverState, Join, JoiningEndpoint } from "./driver.ts";

type Routes = NonNullable<Join["routes"]>;

const storedRoutes = z.array(
  z.object({
    destination: z.string().refine((text) => tryParsePrefix(text) !== null),
    gateway: z
      .string()
      .refine((text) => tryParseAddress(text) !== null)
      .exactOptional(),
  }),
);

export const withDhcpRoutes = ({ dhcpRoutes: _, ...rest }: DriverState, routes: Routes): DriverState =>
  routes.length === 0 ? rest : { ...rest, dhcpRoutes: routes };

/** Routes on the link come first: the kernel only accepts a router that it can reach. Hosters lease a /32, whose router is outside it. */
export function dhcpRoutes({ internal }: NetworkRecord, { ipv4, dhcp, driverState }: JoiningEndpoint): Pick<Join, "routes"> {
  if (dhcp === undefined || ipv4 === null || internal) return {};
  const { prefix } = parseInterfaceAddress(ipv4);
  const named = storedRoutes.safeParse(driverState?.dhcpRoutes).data ?? [];
  const routers = [dhcp.router, ...named.map(({ gateway }) => gateway)].flatMap((router) => router ?? []);
  const all = [
    ...routers.filter((router) => !containsAddress(prefix, parseAddress(router))).map((router) => ({ destination: `${router}/32` })),
    ...named.filter(({ gateway }) => gateway === undefined),
    ...named.filter(({ gateway }) => gateway !== undefined),
  ];
  const seen = new Set([formatPrefix(prefix)]);
  return { routes: all.filter(({ destination }) => !seen.has(destination) && seen.add(destination)) };
}
