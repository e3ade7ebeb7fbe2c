// Reads from a sandbox's kernel settings whether it has IPv6. If its user disabled IPv6, its IPv6 addresses don't exist in the sandbox.
import type { EndpointRecord, NetworkRecord, SandboxRecord } from "./records.ts";

const SETTING = /^net[./]ipv6[./]conf[./](.+)[./]disable_ipv6$/;

/** Reports whether IPv6 is enabled on the interface. */
export function hasIpv6({ sysctls }: Pick<SandboxRecord, "sysctls">, interfaceName: string | null): boolean {
  const settings = Object.keys(sysctls).filter((name) => [interfaceName, "all"].includes(SETTING.exec(name)?.[1] ?? ""));
  // They are applied in this order, so the last one counts.
  const last = settings.sort().at(-1);
  return last === undefined || Number(sysctls[last]) === 0;
}

/** Reports whether a network on a LAN has IPv6 but no IPv6 subnet, so that addresses and routes only come from the LAN's routers. */
export const hasAdvertisedIpv6 = ({ driver, enableIpv6, ipam }: NetworkRecord): boolean =>
  enableIpv6 && ["macvlan", "ipvlan"].includes(driver) && !ipam.some(({ subnet }) => subnet.includes(":"));

/** The endpoint's IPv6 address with prefix length. Null: it has none, or IPv6 is disabled in the sandbox. */
export const ipv6Of = (sandbox: Pick<SandboxRecord, "sysctls">, endpoint: Pick<EndpointRecord, "interfaceName" | "ipv6">): string | null =>
  hasIpv6(sandbox, endpoint.interfaceName) ? endpoint.ipv6 : null;
