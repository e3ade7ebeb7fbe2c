// The plugin for netavark, which creates the networks of podman's containers. weft-cni passes on its first argument and its standard input.
import { z } from "zod";
import { invalidArgument } from "../base/errors.ts";
import { DRIVER_OPTION, LIMIT_OPTIONS, limitIn, NETWORK_OPTION, refuseMisspelt } from "../controller/views/engine-options.ts";
import { canonicalAddress } from "../net/address.ts";
import { bareAddress } from "../net/text.ts";
import { labelledLists } from "../records/labelled-lists.ts";
import { PROJECT_LABEL } from "../records/projects.ts";
import { parseConfig, publishedPorts } from "./config.ts";
import { type Attached, type Containers, NO_LIMIT } from "./containers.ts";
import type { Networks, WantedNetwork } from "./networks.ts";
import { addressesOf, dnsOf } from "./protocol.ts";

/** As in `cniOrder`. */
export const netavarkOrder = z.object({ command: z.string(), netns: z.string(), config: z.string(), repeated: z.boolean() });

export type NetavarkOrder = Readonly<z.output<typeof netavarkOrder>>;

/** podman's Docker API sets options with Docker's names by itself. */
const OPTION_NAMES: Readonly<Record<string, string>> = { mtu: "com.docker.network.driver.mtu" };
const DHCP_OPTION = "weft.dhcp";
const BRIDGE_OPTION = "com.docker.network.bridge.name";

/** Go writes null for an empty list. */
const listOf = <T extends z.ZodType>(type: T) =>
  z
    .array(type)
    .nullish()
    .transform((all) => all ?? []);
const texts = listOf(z.string());
const options = z
  .record(z.string(), z.string())
  .nullish()
  .transform((all) => all ?? {});

/**
 * All fields of a podman network (src/network/types.rs of netavark), so that each either has an effect or is refused. podman keeps labels
 * itself. It doesn't distinguish `--disable-dns` from what its Docker API always sends.
 */
const network = z.looseObject({
  name: z.string(),
  id: z.unknown().optional(),
  driver: z.unknown().optional(),
  created: z.unknown().optional(),
  labels: options,
  dns_enabled: z.unknown().optional(),
  network_interface: z.string().nullish(),
  subnets: listOf(z.object({ subnet: z.string(), gateway: z.string().nullish(), lease_range: z.unknown().optional() })),
  ipv6_enabled: z.boolean().default(false),
  internal: z.boolean().default(false),
  options,
  ipam_options: options,
  routes: listOf(z.object({ destination: z.string(), gateway: z.string().nullish() })),
  network_dns_servers: texts,
});
type PodmanNetwork = z.output<typeof network>;

const container = z.object({
  container_id: z.string().min(1),
  container_name: z.string().default(""),
  port_mappings: listOf(
    z.object({
      container_port: z.int(),
      host_port: z.int(),
      host_ip: z.string().default(""),
      protocol: z.string(),
      range: z.int().default(1),
    }),
  ),
  network,
  network_options: z.object({ interface_name: z.string(), aliases: texts, static_ips: texts, static_mac: z.string().nullish(), options }),
});
type PodmanContainer = z.output<typeof container>;

const ENGINE = "podman";

export class NetavarkPlugin {
  readonly #containers: Containers;
  readonly #networks: Networks;

  constructor(containers: Containers, networks: Networks) {
    this.#containers = containers;
    this.#networks = networks;
  }

  /** Returns what the plugin prints; an empty object: nothing. */
  async run({ command, netns, config, repeated }: NetavarkOrder): Promise<object> {
    const given = parseConfig(config);
    if (command === "create") return await this.#create(given);
    if (command === "setup") return await this.#setUp(netns, read(container, given), repeated);
    if (command !== "teardown") throw invalidArgument(`there is no command ${command}: use create, setup, teardown or info`);
    const { container_id: id, network_options } = read(container, given);
    await this.#containers.detach({ engine: ENGINE, id }, network_options.interface_name);
    return {};
  }

  /** Weft assigns the addresses, which keeps them unique on all hosts, and answers DNS. */
  async #create(given: Readonly<Record<string, unknown>>): Promise<object> {
    const wanted = read(network, given);
    refuseIneffective(wanted);
    const lists = labelledLists(wanted.labels, wanted.options);
    const options = { ...wanted.options, ...lists };
    const { ipam, enableIpv6, internal } = await this.#networks.ensure(networkOf({ ...wanted, options }));
    const subnets = ipam.map(({ subnet, gateway }) => ({ subnet, ...(gateway === null ? {} : { gateway: bareAddress(gateway) }) }));
    // As received, because netavark refuses some fields even if they are empty.
    const stored = limitIn(lists) === undefined ? given : { ...given, options };
    return { ...stored, subnets, ipv6_enabled: enableIpv6, internal, dns_enabled: false, ipam_options: { driver: "none" } };
  }

  async #setUp(namespacePath: string, given: PodmanContainer, isRepeated: boolean): Promise<object> {
    const { container_id: id, container_name: name, port_mappings: ports, network_options: wanted } = given;
    const [option] = Object.keys(wanted.options);
    if (option !== undefined) {
      throw ineffective([`option ${option} of --network: leave it out. Weft supports ip, mac, alias and interface_name`]);
    }
    const attached = await this.#containers.attach(
      {
        ...{ container: { engine: ENGINE, id }, namespacePath, name, hostname: name, labels: {} },
        network: await this.#networks.ensureStored(networkOf(given.network)),
        ...{ interfaceName: wanted.interface_name, cniNetwork: given.network.name, aliases: wanted.aliases, mac: wanted.static_mac ?? "" },
        addresses: wanted.static_ips.map((one) => canonicalAddress(one)),
        publish: publishedPorts(
          ports.map((one) => ({
            hostPort: one.host_port,
            containerPort: one.container_port,
            protocol: one.protocol,
            hostIP: one.host_ip,
            count: one.range,
          })),
        ),
        dns: { servers: [], search: [], options: [] },
        limit: NO_LIMIT,
      },
      isRepeated,
    );
    return statusOf(attached);
  }
}

function read<T>(schema: z.ZodType<T>, given: object): T {
  const result = schema.safeParse(given);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  throw invalidArgument(`invalid ${issue!.path.join(".")} in netavark's request: ${issue!.message}`);
}

const RANGE = `--ip-range: create the network with \`weft network create --ip-range\`, and refer to it with -o ${NETWORK_OPTION}=`;
const ineffective = (options: readonly string[]): Error =>
  invalidArgument(`these options have no effect on Weft networks: ${options.join("; ")}`);
const hasRange = ({ subnets }: PodmanNetwork): boolean => subnets.some((one) => one.lease_range);

/** Throws for settings that podman would show, but no container would get. Containers on existing podman networks start anyway. */
function refuseIneffective(given: PodmanNetwork): void {
  refuseMisspelt(Object.keys(given.options), [NETWORK_OPTION, DRIVER_OPTION, ...LIMIT_OPTIONS]);
  const { routes, ipam_options: ipam, network_dns_servers: servers } = given;
  const isEmpty = (value: unknown): boolean => !value || (typeof value === "object" && Object.keys(value).length === 0);
  const commands = routes.map(({ destination, gateway }) => `\`ip route add ${destination}${gateway ? ` via ${gateway}` : ""}\``);
  const found = [
    ...(hasRange(given) ? [RANGE] : []),
    ...(routes.length > 0 ? [`--route: leave it out, and add the route on the host with ${commands.join(", ")}`] : []),
    ...(ipam.driver === "dhcp" && !given.options[NETWORK_OPTION] && !given.options.parent
      ? [`--ipam-driver dhcp: leave it out, or add -o ${DRIVER_OPTION}=macvlan -o parent=INTERFACE`]
      : []),
    ...(ipam.driver && !["host-local", "dhcp"].includes(ipam.driver)
      ? [`--ipam-driver ${ipam.driver}: leave it out, because Weft assigns the addresses`]
      : []),
    ...(servers.length > 0 ? ["--dns: leave it out. Weft uses the host's DNS servers, or those in its setting resolvConf"] : []),
    ...Object.keys(given)
      .filter((field) => !Object.hasOwn(network.shape, field) && !isEmpty(given[field]))
      .map((field) => `${field} ${JSON.stringify(given[field])}: create the network without it`),
  ];
  if (found.length > 0) throw ineffective(found);
}

function networkOf(given: PodmanNetwork): WantedNetwork {
  const { name, subnets, ipv6_enabled: ipv6, internal, network_interface: bridge } = given;
  const { [NETWORK_OPTION]: existing, [DRIVER_OPTION]: driver, ...rest } = given.options;
  if (hasRange(given)) throw ineffective([RANGE]);
  const renamed = Object.entries(rest).map(([key, value]) => [OPTION_NAMES[key] ?? key, value] as const);
  const dhcp = given.ipam_options.driver === "dhcp" ? [[DHCP_OPTION, "true"] as const] : [];
  return {
    ...{ existing, name, driver, ipv6, internal, project: given.labels[PROJECT_LABEL] },
    options: Object.fromEntries([...renamed, ...(bridge ? [[BRIDGE_OPTION, bridge] as const] : []), ...dhcp]),
    subnets: subnets.map(({ subnet, gateway }) => ({ subnet, gateway: gateway ?? undefined })),
  };
}

function statusOf(attached: Attached): object {
  const { interfaceName, mac } = attached.own.endpoint;
  const subnets = addressesOf(attached).map(({ address, gateway }) => ({
    ipnet: address,
    ...(gateway === null ? {} : { gateway: bareAddress(gateway) }),
  }));
  const { nameservers, search } = dnsOf(attached);
  return { interfaces: { [interfaceName!]: { mac_address: mac, subnets } }, dns_server_ips: nameservers, dns_search_domains: search };
}
