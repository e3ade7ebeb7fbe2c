// Compares a network's definition in the files with Docker's network.
import { isDeepStrictEqual } from "node:util";
import { canonicalAddress } from "../../../net/address.ts";
import { bareAddress } from "../../../net/text.ts";
import { escaped, type NetworkConfig, type PoolConfig, unescaped } from "../config.ts";
import { type Labels, type Network, type Pool, subnetsOf } from "../docker.ts";

/** Docker also lists `enable_ipv4` and `enable_ipv6` among the options, and Compose adds labels. */
const isAdded = (key: string): boolean => /^com\.docker\.(network\.enable_ipv[46]$|compose\.)/.test(key);
const ownOf = (all: Labels | null | undefined, form: (value: string) => string): Labels =>
  Object.fromEntries(Object.entries(all ?? {}).flatMap(([key, value]) => (isAdded(key) ? [] : [[key, form(String(value))]])));

const canonical = (text = ""): string => (text === "" ? "" : `${canonicalAddress(bareAddress(text))}/${text.split("/")[1] ?? ""}`);
export const isSameSubnet = (a: string | undefined, b: string | undefined): boolean => canonical(a) === canonical(b);

/** Docker chooses a gateway if the files have none. */
function isAsDeclared({ subnet, gateway, ip_range: range, aux_addresses: reserved }: PoolConfig, pool: Pool): boolean {
  const hasGateway = gateway === undefined || isSameSubnet(gateway, bareAddress(pool.Gateway ?? ""));
  const hasReserved = isDeepStrictEqual({ ...reserved }, { ...pool.AuxiliaryAddresses });
  return isSameSubnet(subnet, pool.Subnet) && hasGateway && isSameSubnet(range, pool.IPRange) && hasReserved;
}

/** The pools in the files that Docker's network lacks, or has with other settings. */
const changedPools = ({ ipam }: NetworkConfig, { IPAM }: Network): PoolConfig[] =>
  (ipam?.config ?? []).filter((one) => one.subnet !== undefined && !(IPAM.Config ?? []).some((pool) => isAsDeclared(one, pool)));

const LABEL = "the label ";

function keyChanges(what: string, inFiles: Labels | undefined, live: Labels | null | undefined): string[] {
  const wanted = ownOf(inFiles, unescaped);
  const present = ownOf(live, String);
  return Object.keys({ ...present, ...wanted })
    .filter((key) => wanted[key] !== present[key])
    .map((key) => `${what}${key}: ${present[key] ?? "not set"} -> ${wanted[key] ?? "not set"}`);
}

/** Returns how the lines of `networkChanges` for this label start. */
export const labelChangePrefix = (key: string): string => `${LABEL}${key}: `;

function flagChange(key: string, wanted: boolean, present: boolean): string[] {
  return wanted === present ? [] : [`${key}: ${present} -> ${wanted}`];
}

/** The changes that would cut off a running container, or give it other addresses. */
export function addressChanges(defined: NetworkConfig, live: Network): string[] {
  return [
    ...flagChange("internal", defined.internal ?? false, live.Internal),
    ...changedPools(defined, live).map(({ subnet }) =>
      subnetsOf(live).some((one) => isSameSubnet(one, subnet))
        ? `the settings of the subnet ${subnet}`
        : `subnet: ${subnetsOf(live).join(" and ")} -> ${subnet}`,
    ),
  ];
}

/** Returns what recreating the network would change, apart from its drivers, such as "internal: false -> true". */
export function networkChanges(defined: NetworkConfig, live: Network): string[] {
  return [
    ...addressChanges(defined, live),
    ...flagChange("enable_ipv4", defined.enable_ipv4 ?? true, live.EnableIPv4 ?? true),
    ...flagChange("enable_ipv6", defined.enable_ipv6 ?? false, live.EnableIPv6 ?? false),
    ...flagChange("attachable", defined.attachable ?? live.Attachable ?? false, live.Attachable ?? false),
    ...keyChanges("", defined.driver_opts, live.Options),
    ...keyChanges(LABEL, defined.labels, live.Labels),
  ];
}

function poolConfigOf({ Subnet, Gateway, IPRange, AuxiliaryAddresses }: Pool): PoolConfig {
  return {
    subnet: Subnet!,
    ...(Gateway && { gateway: bareAddress(Gateway) }),
    ...(IPRange && { ip_range: IPRange }),
    ...(AuxiliaryAddresses && { aux_addresses: AuxiliaryAddresses }),
  };
}

/** Returns the definition with which Compose creates Docker's network again as it is now. */
export function networkAsRunning(defined: NetworkConfig, live: Network): NetworkConfig {
  const { enable_ipv4: hasIpv4, ...rest } = defined;
  const pools = changedPools(defined, live).length > 0 ? (live.IPAM.Config ?? []).map(poolConfigOf) : (defined.ipam?.config ?? []);
  return {
    ...rest,
    driver: live.Driver,
    driver_opts: ownOf(live.Options, escaped),
    labels: ownOf(live.Labels, escaped),
    internal: live.Internal,
    enable_ipv6: live.EnableIPv6 ?? false,
    // Older versions of Compose refuse this key.
    ...(live.EnableIPv4 === false && { enable_ipv4: false }),
    ipam: { ...defined.ipam, driver: live.IPAM.Driver, config: pools },
  };
}
