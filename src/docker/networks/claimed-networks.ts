// Docker's networks with `ipam: { driver: weft }`, which lead to the overlay of their project on all hosts. That overlay is found by the
// network's name, which Docker only tells once it has created the network:
//
//   RequestPool ─> an open pool (open-pools.ts)        CreateNetwork ─> checked and stored, without a Weft network
//   the first RequestAddress ─> Docker's API: the name ─> the claim ─> from here on, like a network with `weft.network`
//   DeleteNetwork ─> the claim is withdrawn
//
// Later starts need neither Docker's API nor a claim, unless the overlay is gone, as after this host has left its cluster. Docker's
// `default-network-opts` don't apply, because they differ between hosts.
import { forbidden, invalidArgument, notFound, unavailable } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { shortId } from "../../base/text.ts";
import { DRIVER_OPTION, limitIn, NETWORK_OPTION } from "../../controller/views/engine-options.ts";
import { forAProject } from "../../diagnostics/recreate.ts";
import { formatAddress, isSameAddress, parseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { labelledLists } from "../../records/labelled-lists.ts";
import { isProjectNetwork, type NetworkClaim } from "../../records/network-claims.ts";
import type { ComposeNames } from "../../records/projects.ts";
import type { IpamConfig, NetworkRecord } from "../../records/records.ts";
import { ADDRESS_SPACES, type DockerIpam, findNetwork, GATEWAY } from "../addresses/ipam.ts";
import type { DockerContext } from "../host.ts";
import type { DockerMirror } from "../mirror/mirror.ts";
import type * as messages from "../protocol/messages.ts";
import {
  ENABLE_IPV4,
  ENABLE_IPV6,
  GATEWAY_OPTION,
  GENERIC,
  INTERNAL,
  type NetworkOptions,
  readNetworkOptions,
  readPoolOptions,
} from "../protocol/options.ts";
import type { DockerNetwork, OpenPool } from "../records.ts";
import { type ProjectOfNetwork, projectOfNetwork } from "./network-names.ts";
import type { DockerNetworks } from "./networks.ts";
import { isOpenPool, OpenPools, subnetInUse, subnetOfPool } from "./open-pools.ts";
import { isOfSwarm, withoutNetwork } from "./swarm.ts";

type CreateNetworkMessage = messages.Message<typeof messages.createNetwork>;

export interface ClaimedNetworksOptions extends Pick<DockerContext, "host" | "records" | "log"> {
  readonly docker: Pick<DockerMirror, "network">;
  /** They get all requests that concern no open pool. */
  readonly networks: Pick<DockerNetworks, "create" | "gatewayOn">;
  readonly ipam: Pick<DockerIpam, "requestPool" | "requestAddress" | "releaseAddress">;
}

export class ClaimedNetworks {
  readonly #options: ClaimedNetworksOptions;
  readonly #pools: OpenPools;
  /** A claim isn't in the records while it is being made, so `review` would withdraw it. */
  readonly #queue = new SerialQueue();

  constructor(options: ClaimedNetworksOptions) {
    this.#options = options;
    this.#pools = new OpenPools(options.records);
  }

  requestPool(request: messages.Message<typeof messages.requestPool>): object {
    const { host, ipam } = this.#options;
    const { Pool, Options, AddressSpace } = request;
    // Compose drops the options of pools, so a subnet may be all that names an existing network.
    const hasSubnet = (one: NetworkRecord): boolean => !isProjectNetwork(one) && one.ipam.some(({ subnet }) => subnet === Pool);
    const isNamed = readPoolOptions(Options) !== undefined || host.networks.list().some(hasSubnet);
    if (!isNamed && AddressSpace !== ADDRESS_SPACES.GlobalDefaultAddressSpace) return this.#pools.offer(request);
    this.#pools.withdraw(Pool ?? "");
    return ipam.requestPool(request);
  }

  async createNetwork(message: CreateNetworkMessage): Promise<object> {
    const { records, networks } = this.#options;
    const { NetworkID: id, IPv4Data, IPv6Data } = message;
    const data = [...(IPv4Data ?? []), ...(IPv6Data ?? [])];
    const taken = data.map((one) => this.#pools.take(one));
    const pools = taken.filter((one) => one !== null);
    if (pools.length === 0 || records.network(id) !== undefined) return await networks.create(message);
    const options = readNetworkOptions(message.Options);
    if (options.existing !== undefined) return await this.#lead(message, options.existing, pools);
    if (isOfSwarm(id)) throw withoutNetwork();
    const used = data.find((_, at) => taken[at] === null || this.#pools.networkOf(taken[at]!.id) !== undefined);
    if (used !== undefined) throw subnetInUse(used.Pool ?? "");
    this.#check(options, pools);
    const generic = Object.fromEntries(Object.entries(message.Options?.[GENERIC] ?? {}).map(([key, value]) => [key, String(value)]));
    await records.setNetwork(id, {
      ...{ network: "", isOwn: false, name: "", isRemoved: false, pools, claim: { options: generic } },
      ...{ hasGateway: options.hasGateway, leavesByLan: false, isInternal: options.internal },
    });
    return {};
  }

  #check(options: NetworkOptions, pools: readonly OpenPool[]): void {
    const { driver = "overlay", internal, hasGateway, rest } = options;
    if (driver !== "overlay") {
      throw invalidArgument(
        `a network with \`ipam: { driver: weft }\` is an overlay, not a ${driver} network: remove ${DRIVER_OPTION} from its driver_opts, or the driver from its ipam. If your Compose file has no such option, look in compose.override.yaml: \`weft policy suggest\` of version 0.4.0 wrote it there`,
      );
    }
    if (internal && hasGateway)
      throw forbidden(`no traffic leaves an internal network: remove \`internal: true\`, or ${limitIn(rest) ?? GATEWAY_OPTION}`);
    this.#options.host.projects.checkNetworkClaim(settingsOf(options, pools));
  }

  /** The user has named the Weft network, so its subnets can replace the placeholders at once. */
  async #lead(message: CreateNetworkMessage, name: string, pools: readonly OpenPool[]): Promise<object> {
    const { host, records, networks, ipam } = this.#options;
    const subnetFor = ({ isIpv6: V6, config }: OpenPool): string =>
      config?.subnet ?? configOf(findNetwork(host, name), { isIpv6: V6 }).subnet;
    // It refuses what can't be joined.
    for (const pool of pools)
      ipam.requestPool({ Pool: subnetFor(pool), SubPool: pool.config?.ipRange, V6: pool.isIpv6, Options: { [NETWORK_OPTION]: name } });
    const replaced = (data: CreateNetworkMessage["IPv4Data"], V6: boolean): CreateNetworkMessage["IPv4Data"] => {
      const open = pools.find((one) => one.isIpv6 === V6 && one.config === undefined);
      return open === undefined ? data : data?.map((one) => ({ ...one, Pool: subnetFor(open) }));
    };
    const answer = await networks.create({
      ...message,
      ...{ IPv4Data: replaced(message.IPv4Data, false), IPv6Data: replaced(message.IPv6Data, true) },
    });
    await records.setNetwork(message.NetworkID, { ...records.network(message.NetworkID)!, pools: [...pools] });
    return answer;
  }

  async requestAddress(request: messages.Message<typeof messages.requestAddress>): Promise<object> {
    const { PoolID, Address, Options } = request;
    if (!isOpenPool(PoolID)) return await this.#options.ipam.requestAddress(request);
    const [id, subnet] = [this.#pools.networkOf(PoolID), subnetOfPool(PoolID)];
    const isGateway = Options?.RequestAddressType === GATEWAY;
    // Docker reserves the gateway and the auxiliary addresses first, and CreateNetwork repeats them.
    if (subnet !== null && (isGateway || (Address && id === undefined && this.#pools.isOffered(PoolID)))) {
      const { family, value, length } = parsePrefix(subnet);
      return { Address: `${Address || formatAddress({ family, value: value + 1n })}/${length}`, Data: {} };
    }
    if (id === undefined) {
      throw notFound(
        `the IPAM driver weft has no network for these addresses: remove the Docker network, and create it with \`driver: weft\`, or with the subnet of a Weft network. ${forAProject()}`,
      );
    }
    const network = this.#networkOf(id) ?? (await this.#queue.run(() => this.#claimWithOthers(id)));
    const config = configOf(network, this.#poolOf(id, PoolID));
    return await this.#options.ipam.requestAddress({ ...request, PoolID: `${network.name} ${config.subnet}` });
  }

  async releaseAddress(request: messages.Message<typeof messages.releaseAddress>): Promise<object> {
    const { PoolID, Address } = request;
    if (!isOpenPool(PoolID)) return await this.#options.ipam.releaseAddress(request);
    const id = this.#pools.networkOf(PoolID);
    const network = id === undefined ? undefined : this.#networkOf(id);
    const address = bareAddress(Address);
    const config = network?.ipam.find(({ subnet }) => containsAddress(parsePrefix(subnet), parseAddress(address)));
    if (config === undefined || [config.gateway, ...Object.values(config.auxAddresses)].some((one) => isSameAddress(one, address)))
      return {};
    return await this.#options.ipam.releaseAddress({ ...request, PoolID: `${network!.name} ${config.subnet}` });
  }

  /** Withdraws the claims that no Docker network needs. Call this after Docker has removed one, and from time to time. Never rejects. */
  review(): Promise<void> {
    return this.#queue.run(() => this.#review());
  }

  async #review(): Promise<void> {
    const { host, records, log } = this.#options;
    // Such a record may lead to any of them.
    if (records.hasDamaged("network/")) return;
    try {
      await host.projects.keepNetworks(new Set(Array.from(records.networks.values(), ({ network }) => network)));
    } catch (error) {
      log.info({ reason: (error as Error).message }, "cannot give up the networks of removed projects yet");
    }
  }

  #poolOf(id: string, pool: string): OpenPool {
    return this.#record(id).pools!.find((one) => one.id === pool)!;
  }

  #record(id: string): DockerNetwork {
    const record = this.#options.records.network(id);
    if (record === undefined) throw notFound(`Docker's network ${shortId(id)} was removed`);
    return record;
  }

  /** Undefined: it has to be claimed. Only a claim finds out whether another network with the same name is the project's. */
  #networkOf(id: string): NetworkRecord | undefined {
    const { network, name, claim } = this.#record(id);
    const all = this.#options.host.networks.list();
    return all.find((one) => one.id === network) ?? all.find((one) => claim === undefined && one.name === name);
  }

  /** The first Join of a container chooses its gateway among all its networks (gateway/join.ts), so it has to know the project's others. */
  async #claimWithOthers(id: string): Promise<NetworkRecord> {
    const { host, records } = this.#options;
    const { claim, name } = this.#record(id);
    if (claim === undefined) return findNetwork(host, name);
    const known = this.#networkOf(id);
    if (known !== undefined) return known;
    // An earlier network with this name may still be claimed, with other settings.
    await this.#review();
    const names = await this.#namesOf(id);
    const network = await this.#claim(id, names);
    const others = [...records.networks].flatMap(([other, record]) => (record.claim !== undefined && record.network === "" ? other : []));
    for (const other of others) {
      try {
        const itsNames = await this.#namesOf(other);
        if (itsNames.project === names.project) await this.#claim(other, itsNames);
      } catch {
        // The first container there gets the error.
      }
    }
    return network;
  }

  async #namesOf(id: string): Promise<ProjectOfNetwork> {
    const { names, projectId } = this.#record(id).claim!;
    if (names !== undefined) return { ...names, projectId, labels: {}, wasUsed: true };
    return await projectOfNetwork(this.#options, id).catch(({ message }: Error) => {
      throw unavailable(`Weft can't get the name of network ${shortId(id)} from Docker's API: ${message}. Start the container again`);
    });
  }

  async #claim(id: string, { projectId, labels, wasUsed, ...names }: ProjectOfNetwork): Promise<NetworkRecord> {
    const { host, records, networks } = this.#options;
    const { claim, pools = [], isInternal } = this.#record(id);
    const lists = labelledLists(labels, claim!.options);
    const generic = { ...claim!.options, ...lists };
    const options = readNetworkOptions({ [GENERIC]: generic, [INTERNAL]: isInternal });
    if (limitIn(lists) !== undefined) this.#check(options, pools);
    try {
      const network = await host.projects.claimNetwork({ ...names, ...settingsOf(options, pools) }, projectId, wasUsed);
      const gateway = await networks.gatewayOn(id, network, options);
      await records.setNetwork(id, {
        ...this.#record(id),
        ...gateway,
        ...{ network: network.id, name: network.name, claim: { options: generic, names, ...(projectId !== undefined && { projectId }) } },
      });
      return network;
    } catch (error) {
      await this.#review();
      throw error;
    }
  }
}

/** The pools tell which families Docker has enabled. */
function settingsOf({ rest, internal }: NetworkOptions, pools: readonly OpenPool[]): Omit<NetworkClaim, keyof ComposeNames> {
  const { [ENABLE_IPV4]: _ipv4, [ENABLE_IPV6]: _ipv6, ...options } = rest;
  const [enableIpv4, enableIpv6] = [pools.some((one) => !one.isIpv6), pools.some((one) => one.isIpv6)];
  return { options, internal, enableIpv4, enableIpv6, subnets: pools.flatMap(({ config }) => config ?? []) };
}

function configOf({ name, ipam }: NetworkRecord, pool: Pick<OpenPool, "isIpv6" | "config">): IpamConfig {
  const wanted = pool.config?.subnet;
  const config = ipam.find(({ subnet }) => (wanted === undefined ? isIpv6(subnet) === pool.isIpv6 : subnet === wanted));
  if (config !== undefined) return config;
  const lacks = wanted === undefined ? `${pool.isIpv6 ? "IPv6" : "IPv4"} subnet` : `subnet ${wanted}`;
  throw notFound(`Weft network ${name} has no ${lacks}: create the Docker network without it`);
}
