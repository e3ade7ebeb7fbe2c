// Checks what a request for a network may combine, by Docker's rules and in its words: scope, ingress and configuration-only networks.
//
// A configuration-only network contains subnets, options and labels for other networks, which refer to it by name (`--config-from`). It
// reserves no addresses and may overlap other networks, and its options are only checked when a network is created from it.
import { DOMAIN_MAX } from "../../../wasm/shared/limits.ts";
import { alreadyExists, forbidden, invalidArgument, notFound } from "../../base/errors.ts";
import { option, say } from "../../base/phrase.ts";
import type { Driver } from "../../drivers/driver.ts";
import { boolean, COMMON_OPTIONS, ENABLE_IPV4, ENABLE_IPV6 } from "../../drivers/options.ts";
import { DEFAULT_IPAM, type SubnetRequest } from "../../ipam/ipam.ts";
import { planSubnets } from "../../ipam/subnets.ts";
import { formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { requestedWords } from "../../policy/words.ts";
import { labelledLists } from "../../records/labelled-lists.ts";
import type { IpamConfig, NetworkRecord } from "../../records/records.ts";
import type { CreateNetworkRequest } from "../types.ts";

/** The driver of configuration-only networks. */
export const CONFIGURATION_DRIVER = "null";

const isEmpty = (entries: Readonly<Record<string, string>> | undefined): boolean => Object.keys(entries ?? {}).length === 0;

/**
 * Reads `-o com.docker.network.enable_ipv4` and `..enable_ipv6`. As in Docker, --ipv4 and --ipv6 override them, and an overridden option
 * isn't stored.
 */
export function withFamilyOptions(request: CreateNetworkRequest): CreateNetworkRequest {
  const options = { ...request.options };
  const read = (key: string, flag: boolean | undefined): boolean | undefined => {
    const text = options[key];
    if (text === undefined) return flag;
    if (flag === undefined) return boolean(text, key);
    delete options[key];
    return flag;
  };
  const enableIpv4 = read(ENABLE_IPV4, request.enableIpv4);
  const enableIpv6 = read(ENABLE_IPV6, request.enableIpv6);
  return { ...request, ...(enableIpv4 === undefined ? {} : { enableIpv4 }), ...(enableIpv6 === undefined ? {} : { enableIpv6 }), options };
}

/** The request with its lists in the stored form, which has one spelling for each entry. */
export function withPlainLists(request: CreateNetworkRequest): CreateNetworkRequest {
  const options = { ...request.options, ...labelledLists(request.labels ?? {}, request.options ?? {}) };
  for (const list of ["egress", "ingress"] as const) {
    const { key } = COMMON_OPTIONS[list];
    if (options[key] !== undefined) options[key] = requestedWords(list, [options[key]]).join(",");
  }
  return { ...request, options };
}

/** Checks only the request, without the existing networks. */
export function checkRequest(request: CreateNetworkRequest): void {
  if (request.configOnly) {
    if (request.ingress || request.internal || request.attachable || request.scope) {
      throw forbidden(
        "configuration network can only contain network specific fields. Network operator fields like [ ingress | internal | attachable | scope ] are not supported.",
      );
    }
    if (request.configFrom) throw forbidden("a configuration network cannot depend on another configuration network");
  }
  if (request.configFrom && hasSettings(request)) {
    throw forbidden("user-specified configurations are not supported if the network depends on a configuration network");
  }
  if (request.configFrom && !isEmpty(request.options)) {
    throw forbidden("network driver options are not supported if the network depends on a configuration network");
  }
  if (request.ingress && request.attachable) throw invalidArgument("ingress network cannot be attachable");
  for (const family of [4, 6]) {
    const count = (request.ipam ?? []).filter(({ subnet }) => (subnet?.includes(":") ? 6 : 4) === family).length;
    if (count > DOMAIN_MAX) throw invalidArgument(`${count} IPv${family} subnets: a network has at most ${DOMAIN_MAX}`);
  }
}

function hasSettings(request: CreateNetworkRequest): boolean {
  return (
    (request.ipamDriver !== undefined && request.ipamDriver !== "" && request.ipamDriver !== DEFAULT_IPAM) ||
    request.enableIpv4 === false ||
    request.enableIpv6 === true ||
    (request.ipam ?? []).length > 0 ||
    !isEmpty(request.ipamOptions) ||
    !isEmpty(request.labels)
  );
}

export function checkScope(request: Pick<CreateNetworkRequest, "scope" | "ingress">, driver: Pick<Driver, "name" | "scope">): void {
  const { scope, ingress } = request;
  // Docker's name for the global scope is "swarm".
  const requested = scope === "swarm" ? "global" : scope || driver.scope;
  if (requested !== "local" && requested !== "global") throw invalidArgument(`invalid scope ${JSON.stringify(scope)}: use local or global`);
  if (requested === "local" && driver.scope === "global") {
    throw forbidden(`cannot downgrade network scope for ${driver.name} networks: leave out --scope`);
  }
  if (requested !== driver.scope)
    throw invalidArgument(`invalid scope ${scope}: networks of driver ${driver.name} have scope ${driver.scope}`);
  if (ingress && driver.scope !== "global")
    throw forbidden(say`Ingress network can only be global scope network: use ${option("driver", "overlay")}`);
}

/** Throws if an ingress network exists, because a host has at most one. */
export function checkOnlyIngress(networks: Iterable<NetworkRecord>): void {
  for (const network of networks) {
    if (network.ingress) throw alreadyExists(`ingress network (${network.name}) is already present: remove it first`);
  }
}

/** The request with the settings of the configuration network that it names. */
export function withConfiguration(request: CreateNetworkRequest, configuration: NetworkRecord | undefined): CreateNetworkRequest {
  if (!request.configFrom) return request;
  if (configuration?.configOnly !== true) throw notFound(`configuration network "${request.configFrom}" does not exist`);
  const { enableIpv4, enableIpv6, ipam, ipamDriver, ipamOptions, options, labels } = configuration;
  const subnets = ipam.map(({ subnet, ipRange, gateway, auxAddresses }) => ({
    subnet,
    ...(ipRange === null ? {} : { ipRange }),
    ...(gateway === null ? {} : { gateway }),
    auxAddresses,
  }));
  return { ...request, enableIpv4, enableIpv6, ipam: subnets, ipamDriver, ipamOptions, options, labels };
}

/** Throws if `network` is a configuration network and others were created from it. */
export function refuseUsedConfiguration(network: NetworkRecord, networks: Iterable<NetworkRecord>): void {
  if (!network.configOnly) return;
  const users = [...networks].filter(({ configFrom }) => configFrom === network.name).map(({ name }) => name);
  if (users.length > 0)
    throw forbidden(`configuration network "${network.name}" is in use: by ${users.sort().join(", ")}; remove them first`);
}

/**
 * The subnets of a configuration network. They are checked against all rules except those about other networks, and stored as requested.
 */
export function configurationSubnets(requests: readonly SubnetRequest[], enableIpv4: boolean, enableIpv6: boolean): IpamConfig[] {
  const given = requests.map((request) => {
    if (!request.subnet) throw invalidArgument(say`every ip-range or gateway must have a corresponding subnet: add ${option("subnet")}`);
    return { ...request, subnet: formatPrefix(parsePrefix(request.subnet)) };
  });
  if (given.length === 0) return [];
  const planned = planSubnets({
    space: "local",
    requests: given,
    // A family without a subnet gets one when a network is created from this one.
    enableIpv4: enableIpv4 && given.some(({ subnet }) => !subnet.includes(":")),
    enableIpv6: enableIpv6 && given.some(({ subnet }) => subnet.includes(":")),
    networks: [],
    host: [],
    joinsHost: false,
    ulaGlobalId: "0000000000",
  });
  return planned.map((config, index) => ({
    ...config,
    subnet: given[index]!.subnet,
    gateway: given[index]!.gateway ? config.gateway : null,
  }));
}
