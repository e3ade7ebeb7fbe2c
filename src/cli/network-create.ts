// weft network create.

import { type Command, Option } from "commander";
import type { CreateNetworkRequest } from "../api/generated/weft/v1/CreateNetworkRequest.ts";
import { invalidArgument } from "../base/errors.ts";
import { tryParseAddress } from "../net/address.ts";
import { comparePrefixes, containsAddress, containsPrefix, parsePrefix, tryParsePrefix } from "../net/prefix.ts";
import { bareAddress } from "../net/text.ts";
import { DOCKER_LABEL } from "../records/roles.ts";
import { addCommand, collect, collectList } from "./command.ts";
import { createNetworkIfMissing } from "./if-missing.ts";
import type { CliRun, CliSession } from "./session.ts";
import { labels, pairs, strictPairs } from "./values.ts";

interface IpamFlags {
  readonly subnet?: readonly string[];
  readonly ipRange?: readonly string[];
  readonly gateway?: readonly string[];
  readonly auxAddress?: readonly string[];
}

interface CreateFlags extends IpamFlags {
  readonly driver?: string;
  readonly ipv4?: boolean;
  readonly ipv6?: boolean;
  readonly internal?: boolean;
  readonly docker?: boolean;
  readonly attachable?: boolean;
  readonly scope?: string;
  readonly ingress?: boolean;
  readonly configOnly?: boolean;
  readonly configFrom?: string;
  readonly opt?: readonly string[];
  readonly label?: readonly string[];
  readonly ipamDriver?: string;
  readonly ipamOpt?: readonly string[];
  readonly hostPrefix?: string;
  readonly encapsulate?: string;
  readonly ifMissing?: boolean;
}

interface IpamEntry {
  subnet: string;
  ipRange: string;
  gateway: string;
  auxAddresses: Record<string, string>;
}

/** Reports whether the subnet contains the address. A malformed subnet contains nothing, and a malformed address is in no subnet. */
function contains(subnet: string, address: string): boolean {
  const outer = tryParsePrefix(subnet);
  const inner = tryParseAddress(bareAddress(address));
  return outer !== null && inner !== null && containsAddress(outer, inner);
}

/** Checks the subnets of a single command. The daemon compares them with those of other networks. */
function refuseOverlaps(subnets: readonly string[]): void {
  // Parses all subnets first, so a malformed one is reported before an overlap.
  const given = subnets.flatMap((text, at) => (text === "" ? [] : [{ text, at, prefix: parsePrefix(text) }]));
  given.sort((a, b) => comparePrefixes(a.prefix, b.prefix));
  for (const [place, one] of given.entries()) {
    const before = given[place - 1];
    if (before === undefined || !containsPrefix(before.prefix, one.prefix)) continue;
    const [first, second] = before.at < one.at ? [before, one] : [one, before];
    throw invalidArgument(`multiple overlapping subnet configuration is not supported: ${second.text} and ${first.text}`);
  }
}

/**
 * Assigns each range, gateway and auxiliary address to the subnet that contains it, as Docker does. There can be at most as many ranges and
 * gateways as subnets.
 */
export function ipamEntries(flags: IpamFlags): IpamEntry[] {
  const { subnet = [], ipRange = [], gateway = [] } = flags;
  const auxiliary = strictPairs("--aux-address", flags.auxAddress);
  const entries = subnet.map((one): IpamEntry => ({ subnet: one, ipRange: "", gateway: "", auxAddresses: Object.create(null) }));
  const orphan = ipRange[entries.length] ?? gateway[entries.length];
  if (orphan !== undefined)
    throw invalidArgument(`every ip-range or gateway must have a corresponding subnet: give --subnet for ${orphan}`);
  refuseOverlaps(subnet);
  const owner = (what: string, address: string): IpamEntry => {
    const found = entries.find((entry) => contains(entry.subnet, address));
    if (found === undefined) {
      const isAddress = tryParseAddress(bareAddress(address)) !== null;
      const remedy = isAddress ? "give a --subnet that contains it" : "that isn't an address, use one such as 10.0.0.1 or fd00::1";
      throw invalidArgument(`no matching subnet for ${what} ${address}: ${remedy}`);
    }
    return found;
  };
  for (const range of ipRange) {
    if (!/\/\d{1,3}$/.test(range) || tryParseAddress(bareAddress(range)) === null)
      throw invalidArgument(`invalid CIDR address: ${range}: write an address and a prefix length, such as 10.0.0.0/24`);
    const entry = owner("range", range);
    if (entry.ipRange !== "")
      throw invalidArgument(`cannot configure multiple ranges (${range}, ${entry.ipRange}) on the same subnet (${entry.subnet})`);
    entry.ipRange = range;
  }
  for (const address of gateway) {
    const entry = owner("gateway", address);
    if (entry.gateway !== "")
      throw invalidArgument(`cannot configure multiple gateways (${address}, ${entry.gateway}) for the same subnet (${entry.subnet})`);
    entry.gateway = address;
  }
  for (const [name, address] of Object.entries(auxiliary)) owner("aux-address", address).auxAddresses[name] = address;
  return entries;
}

async function create(session: CliSession, name: string, flags: CreateFlags): Promise<void> {
  const { ipv4, ipv6 } = flags;
  if (flags.opt?.includes("parent"))
    throw invalidArgument("--opt parent needs a value: name an interface of the host, such as --opt parent=eth0");
  const request: CreateNetworkRequest = {
    name,
    driver: flags.driver ?? "",
    ipam: ipamEntries(flags),
    ipamDriver: flags.ipamDriver ?? "",
    ipamOptions: strictPairs("--ipam-opt", flags.ipamOpt),
    ...(ipv4 === undefined ? {} : { enableIpv4: ipv4 }),
    ...(ipv6 === undefined ? {} : { enableIpv6: ipv6 }),
    internal: flags.internal ?? false,
    attachable: flags.attachable ?? false,
    scope: flags.scope ?? "",
    ingress: flags.ingress ?? false,
    configOnly: flags.configOnly ?? false,
    configFrom: flags.configFrom ?? "",
    options: {
      ...pairs(flags.opt),
      ...(flags.hostPrefix === undefined ? {} : { "weft.range.ipv4": flags.hostPrefix }),
      ...(flags.encapsulate === undefined ? {} : { "weft.encapsulate": flags.encapsulate }),
    },
    labels: { ...labels(flags.label), ...(flags.docker && { [DOCKER_LABEL]: "true" }) },
  };
  const { network, warnings } = await (flags.ifMissing
    ? createNetworkIfMissing(session, request)
    : session.client.call("network", "Create", request));
  session.reportWarnings(warnings);
  session.print(`${network!.id}\n`);
}

export function registerCreate(parent: Command, host: CliRun): void {
  addCommand<CreateFlags>(parent, host, {
    usage: "create <name>",
    summary: "Create a network",
    examples: [
      "weft network create web                                           # a bridge network; Weft chooses the subnet",
      "weft network create --ipv6 --subnet fd00:1::/64 --internal lab    # IPv4 and IPv6, without access to the outside",
      "weft network create -d overlay prod                               # across hosts, encrypted",
      "weft network create -d overlay --opt encrypted=false bulk         # the same, in plain VXLAN",
      "weft network create -d overlay --docker shop                      # across hosts, and for Docker's containers",
      "weft network create -d routed --subnet 10.244.0.0/16 pods          # across hosts; each host gets its own 10.244.N.0/24",
      "weft network create -d routed --encapsulate never --subnet 10.245.0.0/16 plain    # the same, without VXLAN",
      "weft network create -d macvlan -o parent=eth0 -o weft.dhcp=true lan    # addresses from the LAN's DHCP server",
      "",
      "# on VLAN 100 of eth0, and on Wi-Fi with the MAC of wlan0: choose an --ip-range that the DHCP server doesn't assign",
      "weft network create -d macvlan -o parent=eth0.100 --subnet 10.4.0.0/24 --ip-range 10.4.0.224/27 vlan100",
      "weft network create -d ipvlan -o parent=wlan0 --subnet 192.168.1.0/24 --ip-range 192.168.1.224/27 wifi",
      "",
      "# an overlay on several hosts without a cluster: use the same VNI and MTU, and a different --ip-range on each",
      "weft network create -d overlay --subnet 10.2.0.0/24 --ip-range 10.2.0.64/26 \\",
      "     -o com.docker.network.driver.overlay.vxlanid_list=5000 -o com.docker.network.driver.mtu=1400 wide",
      "",
      "# the same settings for several networks",
      "weft network create --config-only --subnet 10.3.0.0/24 settings",
      "weft network create --config-from settings web",
    ],
    run: (session, [name], flags) => create(session, name!, flags),
  })
    .option("-d, --driver <driver>", "bridge, overlay, routed, macvlan or ipvlan (default: bridge)")
    .option("--subnet <cidr>", "subnet, such as 10.1.0.0/24; repeatable", collectList)
    .option("--host-prefix <length>", "with -d routed: prefix length of each host's range (default: 24)")
    .option("--encapsulate <when>", "with -d routed: use VXLAN between hosts: auto, always or never (default: auto)")
    .option("--ip-range <cidr>", "assign addresses only from this part of the subnet; repeatable", collectList)
    .option("--gateway <address>", "gateway of the subnet; repeatable", collectList)
    .option("--aux-address <name=address>", "reserve an address that another device uses; repeatable", collect)
    .option("--ipv4", "assign IPv4 addresses (default)")
    .option("--no-ipv4", "assign no IPv4 addresses")
    .option("--ipv6", "assign IPv6 addresses; without an IPv6 --subnet, Weft chooses one")
    .option("--no-ipv6", "assign no IPv6 addresses (default)")
    .option("--docker", "also create it in Docker, on every host that has the network")
    .option("--if-missing", "succeed if a network of this name already has these settings, and print its id")
    .option("--internal", "block traffic to and from the outside")
    .addOption(new Option("--no-internal").hideHelp())
    .option("--attachable", "accepted for compatibility with Docker: sandboxes can join any network")
    .addOption(new Option("--no-attachable").hideHelp())
    .option("--scope <scope>", "local or global (default: the driver's)")
    .option(
      "--ingress",
      "use this overlay for the routing mesh, which forwards services' published ports between hosts; at most one per cluster",
    )
    .option("--config-only", "only store the settings, for networks created with --config-from")
    .option("--config-from <network>", "use the settings that --config-only stored under this name")
    .option("-o, --opt <key=value>", "set a driver option; repeatable", collect)
    .option("--label <key=value>", "set a label; repeatable", collect)
    .option("--ipam-driver <driver>", "driver that assigns addresses: default, null for no addresses, or a plugin (default: default)")
    .option("--ipam-opt <key=value>", "set an IPAM driver option; repeatable", collect);
}
