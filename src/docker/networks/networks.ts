// Docker's networks. Each leads to one of Weft's:
//
//   -o weft.network=shop     the existing network shop, which others may use too
//   without                  one that is created for it, and removed with it
//
// On the latter, Docker itself chooses the addresses, always the lowest free one. So sandboxes get theirs from the other half of its
// subnets, or on a LAN from the end of the user's range (lan-ranges.ts).
//
// Containers expect the host at the gateway address that Docker has chosen. An overlay would reserve that address, and no host could claim
// it. So Weft's overlay has no gateway, and this host requests the address like any other, which managers of every version grant.
//
// Docker applies its `default-network-opts` only to its own bridge networks. Weft applies them to those that it creates for Docker.

import { addressInUse, forbidden, ifFound, invalidArgument, WeftError } from "../../base/errors.ts";
import { option, parted, say } from "../../base/phrase.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { shortId } from "../../base/text.ts";
import type { CreateNetworkRequest } from "../../controller/types.ts";
import { limitIn } from "../../controller/views/engine-options.ts";
import { forAProject } from "../../diagnostics/recreate.ts";
import { addressBits } from "../../net/address.ts";
import { formatPrefix, parsePrefix, prefixesOverlap, subPrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { isOnLan, unknownRange } from "../../records/docker-ranges.ts";
import { labelledLists } from "../../records/labelled-lists.ts";
import { laptopOf } from "../../records/laptops.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { DOCKER_NETWORK_LABEL } from "../../records/roles.ts";
import { ADDRESS_SPACES, findNetwork, HOW_TO_JOIN } from "../addresses/ipam.ts";
import { type DockerContext, networkOf } from "../host.ts";
import { BINDING_OPTION, DEFAULT_SETTINGS, type DockerSettings, isFalse } from "../mirror/settings.ts";
import type * as messages from "../protocol/messages.ts";
import { ENABLE_IPV6, GATEWAY_OPTION, GENERIC, type NetworkOptions, readNetworkOptions, usesDhcp } from "../protocol/options.ts";
import type { DockerNetwork } from "../records.ts";
import { bridgeChoice, type Choice, defaultChoice, hasValidOptions } from "./default-driver.ts";
import { checkShared, howToConfigure, isOfSwarm, withoutNetwork } from "./swarm.ts";

type CreateNetworkMessage = messages.Message<typeof messages.createNetwork>;

interface Pool {
  readonly space: string | null | undefined;
  readonly subnet: string;
  readonly gateway: string | undefined;
  readonly reserved: Readonly<Record<string, string>>;
}

type Created = { readonly network: NetworkRecord } & Pick<DockerNetwork, "whyBridge">;

export interface DockerNetworksOptions extends Pick<DockerContext, "host" | "records" | "log"> {
  /** The port that the hosts of Weft's cluster use to talk to each other. */
  readonly clusterPort: number;
  /** Absent: dockerd has its default settings. */
  readonly settings?: () => DockerSettings;
}

export class DockerNetworks {
  readonly #options: DockerNetworksOptions;
  readonly #queue = new SerialQueue();

  constructor(options: DockerNetworksOptions) {
    this.#options = options;
  }

  /** Returns for which families Docker needs no gateway address when it creates this network. */
  skippedGateways({ Options }: messages.Message<typeof messages.gatewayCheck>): object {
    const options = this.#withDefaults(readNetworkOptions(Options));
    const { existing, internal } = options;
    const { driver, rest } = this.#chosen(options);
    // On an existing Weft network, Weft assigns the addresses. On others Docker does, and must leave out the address of Weft's network.
    const skips =
      existing === undefined ? this.#options.host.engines.skippedGateways(driver, { options: rest, internal }) : { 4: true, 6: true };
    return { SkipIPv4: skips[4], SkipIPv6: skips[6] };
  }

  /** The driver that a new network with these options would keep. `name`: Docker's. */
  driverFor(name: string, given: NetworkOptions): string {
    const { host, records } = this.#options;
    const options = this.#withDefaults(given);
    const wasBridge = options.driver === undefined && records.kinds.has(name);
    return wasBridge && hasValidOptions(host.engines, bridgeChoice(host.engines, options.rest)) ? "bridge" : this.#chosen(options).driver;
  }

  create(message: CreateNetworkMessage): Promise<object> {
    return this.#queue.run(() => this.#create(message));
  }

  delete(id: string): Promise<object> {
    return this.#queue.run(async () => {
      const { records } = this.#options;
      const network = records.network(id);
      if (network?.isOwn) {
        // For Docker, it is removed in any case.
        await records.setNetwork(id, { ...network, isRemoved: true });
        await this.#removeOwn(id);
      } else if (network !== undefined || records.hasDamaged(`network/${id}`)) await records.setNetwork(id, null);
      return {};
    });
  }

  /**
   * Replaces the overlay that a network has got by default with a bridge, unless something is on it already. After a failure or a crash,
   * the next call continues.
   */
  replaceWithBridge(id: string): Promise<void> {
    return this.#queue.run(async () => {
      const { host, records } = this.#options;
      const record = records.network(id);
      if (record?.request === undefined || record.isRemoved || records.endpointsOf(id).length > 0) return;
      const message: CreateNetworkMessage = JSON.parse(record.request);
      const asked = this.#withDefaults(readNetworkOptions(message.Options));
      const found = this.#madeFor(id);
      if (!record.isReplaced && !this.isOverlayByDefault(id)) return;
      const bridge = bridgeChoice(host.engines, asked.rest);
      if (!hasValidOptions(host.engines, bridge) || (found !== undefined && host.networks.inspect(found.id).endpoints.length > 0)) return;
      await records.setNetwork(id, { ...record, isReplaced: true });
      if (found?.driver === "overlay") await host.networks.remove(found.id);
      await this.#createOwn(id, { ...asked, ...bridge }, poolsOf(message), record.request);
    });
  }

  /** Reports whether a network that isn't named yet is an overlay, although its user has chosen no driver. */
  isOverlayByDefault(id: string): boolean {
    const { request } = this.#options.records.network(id) ?? {};
    const isChosen = request === undefined || readNetworkOptions(JSON.parse(request).Options).driver !== undefined;
    return !isChosen && this.#madeFor(id)?.driver !== "bridge";
  }

  /**
   * Gives a new network the allowlists among its labels, as if Docker had sent them as options. They decide its driver and gateway, so its
   * Weft network is created again. After a failure or a crash, the next call continues.
   */
  applyLabels(id: string, labels: Readonly<Record<string, string>>): Promise<void> {
    return this.#queue.run(async () => {
      const { host, records } = this.#options;
      const record = records.network(id);
      if (record === undefined || record.isRemoved) return;
      const message: CreateNetworkMessage | undefined = record.request && JSON.parse(record.request);
      const given = message?.Options?.[GENERIC] ?? {};
      const lists = labelledLists(labels, given);
      if (limitIn(lists) === undefined) return;
      if (message === undefined) return host.engines.refuseOtherOptions(await this.find(id), lists);
      const labelled = { ...message, Options: { ...message.Options, [GENERIC]: { ...given, ...lists } } };
      const options = this.#withDefaults(readNetworkOptions(labelled.Options));
      const { driver, rest } = this.#chosen(options);
      host.engines.checkOptions(driver, rest);
      const found = this.#madeFor(id);
      if (records.endpointsOf(id).length > 0 || (found !== undefined && host.networks.inspect(found.id).endpoints.length > 0))
        throw forbidden("it was already in use when Weft could read them: remove the network, and create it again");
      await records.setNetwork(id, { ...record, isReplaced: true });
      if (found !== undefined) await host.networks.remove(found.id);
      await this.#createOwn(id, options, poolsOf(message), JSON.stringify(labelled));
    });
  }

  #madeFor(id: string): NetworkRecord | undefined {
    return this.#options.host.networks.list().find(({ labels }) => labels[DOCKER_NETWORK_LABEL] === id);
  }

  /** Removes networks that Docker removed while sandboxes were on them, if that is possible by now. */
  removeLeft(): Promise<void> {
    return this.#queue.run(() => this.#removeLeft());
  }

  /** The Weft network that Docker's network uses. Throws if there is none. */
  async find(id: string): Promise<NetworkRecord> {
    const { host, records } = this.#options;
    const record = records.network(id);
    if (record === undefined) throw unknownNetwork(id);
    const found = networkOf(host, record.network);
    if (found !== undefined) return found;
    const successor = host.networks.list().find(({ name }) => name === record.name);
    if (successor === undefined) throw unknownNetwork(id);
    await records.setNetwork(id, { ...record, network: successor.id });
    return successor;
  }

  /** Docker's default address for the ports of containers on this network. Null: it has none, or the network has its own. */
  defaultBinding({ options }: NetworkRecord): string | null {
    return options[BINDING_OPTION] === undefined ? this.#settings().binding : null;
  }

  #settings(): DockerSettings {
    return this.#options.settings?.() ?? DEFAULT_SETTINGS;
  }

  /** Adds those of Docker's defaults that the driver has. The address for ports is read at each start, so it also suits overlays. */
  #withDefaults(options: NetworkOptions): NetworkOptions {
    const { existing, driver = "bridge", rest } = options;
    if (existing !== undefined || !["bridge", "overlay"].includes(driver)) return options;
    const { [BINDING_OPTION]: _, ...all } = this.#settings().bridgeOptions;
    const defaults = Object.entries(all).filter(([key, text]) =>
      hasValidOptions(this.#options.host.engines, { driver, rest: { [key]: text } }),
    );
    return { ...options, rest: { ...Object.fromEntries(defaults), ...rest } };
  }

  /** The driver to try first, with its options. */
  #chosen({ driver, rest }: NetworkOptions): Choice {
    return driver === undefined ? defaultChoice(this.#options.host.engines, rest) : { driver, rest };
  }

  async #create(message: CreateNetworkMessage): Promise<object> {
    const { NetworkID: id, Options } = message;
    const { records } = this.#options;
    const known = records.network(id);
    if (known !== undefined) {
      // A node forgets networks of the swarm when Docker ends, and creates them again. This one mustn't be mistaken for the lost network.
      await records.setNetwork(id, { ...known });
      return {};
    }
    const options = this.#withDefaults(readNetworkOptions(Options));
    const pools = poolsOf(message);
    if (options.existing !== undefined) await this.#lead(id, options.existing, options, pools);
    else if (isOfSwarm(id)) throw withoutNetwork();
    else await this.#createOwn(id, options, pools, JSON.stringify(message));
    return {};
  }

  async #lead(id: string, name: string, options: NetworkOptions, pools: readonly Pool[]): Promise<void> {
    const { host, records, clusterPort } = this.#options;
    const { driver, rest } = options;
    const network = findNetwork(host, name);
    if (isOfSwarm(id)) checkShared(network, clusterPort);
    const remedy = `run \`${isOfSwarm(id) ? howToConfigure(name) : HOW_TO_JOIN(name)}\``;
    const other = pools.find(({ subnet }) => !network.ipam.some((one) => one.subnet === subnet));
    if (other !== undefined) {
      const has = network.ipam.map(({ subnet }) => subnet).join(", ");
      throw forbidden(`Weft network ${name} has ${has}, but Docker chose ${other.subnet}: ${remedy}`);
    }
    if (pools.some(({ space }) => space && !Object.values<string>(ADDRESS_SPACES).includes(space))) {
      throw forbidden(`Docker can't choose addresses on Weft network ${name}, because it doesn't know which are free: ${remedy}`);
    }
    if (driver !== undefined && driver !== network.driver) {
      throw invalidArgument(`Weft network ${name} has the driver ${network.driver}, not ${driver}: leave the option weft.driver out`);
    }
    host.engines.refuseOtherOptions(network, rest);
    if (usesDhcp(network.options) && host.engines.hasMadeUpSubnet(network)) {
      throw forbidden(
        say`Weft network ${name} gets its addresses by DHCP, which Docker can't use: create a network with the LAN's ${option("subnet")}, and an ${option("ip-range")} that the server doesn't use`,
      );
    }
    await records.setNetwork(id, {
      network: network.id,
      isOwn: false,
      name: network.name,
      isRemoved: false,
      ...(!isOfSwarm(id) && { isNamed: false }),
      ...(await this.gatewayOn(id, network, options)),
    });
  }

  /** Throws if containers can't have the gateway that they need. */
  async gatewayOn(
    id: string,
    network: NetworkRecord,
    options: NetworkOptions,
  ): Promise<Pick<DockerNetwork, "hasGateway" | "leavesByLan" | "isInternal">> {
    const hasParent = isLanDriver(network.driver);
    const hasGateway = limitIn(network.options) !== undefined || (options.hasGateway && !hasParent);
    if (hasGateway) await this.#options.host.engines.requireGateway(network);
    const keepsChoice = hasGateway || options.wantsDockerBridge || hasParent || network.internal || options.internal || isOfSwarm(id);
    const binding = keepsChoice ? null : this.defaultBinding(network);
    if (binding !== null) await this.#requireGatewayFor(network, binding);
    return { hasGateway, leavesByLan: hasParent && !options.wantsDockerBridge, isInternal: options.internal };
  }

  async #requireGatewayFor(network: NetworkRecord, binding: string): Promise<void> {
    try {
      await this.#options.host.engines.requireGateway(network);
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      throw forbidden(
        say`Docker's default-network-opts have ${BINDING_OPTION}=${binding}, which Weft can only apply as the containers' gateway, but ${parted(error.phrase)[0]}: add ${option(GATEWAY_OPTION, "false")}, and specify the address for each port`,
      );
    }
  }

  async #createOwn(id: string, options: NetworkOptions, pools: readonly Pool[], request: string): Promise<void> {
    const { host, records } = this.#options;
    await this.#removeLeft();
    // The daemon may have crashed before it stored the record.
    const found = this.#madeFor(id);
    const { network, ...why } = found === undefined ? await this.#createOrFallBack(id, options, pools) : { network: found };
    const gateway = await this.gatewayOn(id, network, options).catch(async (error) => {
      await host.networks.remove(network.id);
      throw error;
    });
    const lacksIpv6 = !options.enableIpv6 && !isFalse(options.rest[ENABLE_IPV6] ?? "false");
    const gateways = network.driver === "overlay" ? pools.flatMap(({ gateway }) => gateway ?? []) : [];
    const notes = { ...why, ...(lacksIpv6 && { lacksIpv6 }), ...(gateways.length > 0 && { gateways }), request };
    await records.setNetwork(id, { network: network.id, isOwn: true, name: "", isRemoved: false, isNamed: false, ...gateway, ...notes });
  }

  /** If the default overlay and the bridge are both refused, the user gets the overlay's reason. */
  async #createOrFallBack(id: string, options: NetworkOptions, pools: readonly Pool[]): Promise<Created> {
    const { host, log } = this.#options;
    const { networks, engines } = host;
    const first = this.#chosen(options);
    try {
      return { network: await networks.create(requestFor(id, first, options, pools)) };
    } catch (refusal) {
      if (!(refusal instanceof WeftError)) throw refusal;
      const taken = refusal.code === "ADDRESS_IN_USE" ? pools.find(({ subnet }) => refusal.facts.address === subnet) : undefined;
      if (options.driver === undefined && first.driver === "overlay") {
        const bridge = requestFor(id, bridgeChoice(engines, options.rest), options, pools);
        const network = await networks.create(bridge).catch(() => null);
        if (network !== null && taken === undefined)
          return { network, whyBridge: `${refusal.message}. Once that is solved, recreate the network` };
        if (network !== null) {
          log.info({ network: network.name, reason: parted(refusal.phrase)[0] }, "created a bridge instead of an overlay");
          return { network };
        }
      }
      throw taken === undefined ? refusal : await this.#explained(refusal, pools, first.driver, taken);
    }
  }

  /** Gives a remedy to Docker's users, who may not have chosen the subnet. A LAN's subnet isn't theirs to choose. */
  async #explained(refusal: WeftError, pools: readonly Pool[], driver: string, { subnet }: Pool): Promise<WeftError> {
    const [overlap, { engines }] = [this.#overlap(pools), this.#options.host];
    if (isLanDriver(driver)) return addressInUse(overlap ?? `${parted(refusal.phrase)[0]}; check that ${subnet} is the LAN's subnet`);
    const other = await engines.freeSubnet(driver, isIpv6(subnet) ? 6 : 4).catch(() => null);
    const free = say`choose another subnet${other === null ? "" : say`, as in ${option("subnet", other)}`}`;
    return addressInUse(overlap === null ? say`${parted(refusal.phrase)[0]}; ${free}` : say`${overlap}, or ${free}`);
  }

  /** Names the Weft network that has one of the subnets, and how containers can use it or how to remove it. */
  #overlap(pools: readonly Pool[]): string | null {
    const { host, records } = this.#options;
    for (const { subnet } of pools) {
      const prefix = parsePrefix(subnet);
      const other = host.networks.list().find(({ ipam }) => ipam.some((one) => prefixesOverlap(parsePrefix(one.subnet), prefix)));
      if (other === undefined) continue;
      const { id, name } = other;
      const has = `the Docker network can't use ${subnet}, because Weft network ${name} uses it`;
      const isLeft = [...records.networks.values()].some(({ network, isRemoved }) => isRemoved && network === id);
      const first = DOCKER_NETWORK_LABEL in other.labels ? "" : `run \`${HOW_TO_JOIN(name)}\`, and `;
      if (!isLeft)
        return `${has}: to share that network, ${first}use \`--network ${name}\` (in a Compose file: \`external: true, name: ${name}\`)`;
      const names = host.networks.inspect(id).endpoints.map(({ endpoint }) => endpoint.name);
      return `${has}. Docker removed that network, but ${names.join(" and ")} still use it: disconnect them and run \`weft network rm ${name}\``;
    }
    return null;
  }

  async #removeLeft(): Promise<void> {
    for (const [id, { isRemoved }] of [...this.#options.records.networks]) if (isRemoved) await this.#removeOwn(id);
  }

  async #removeOwn(id: string): Promise<void> {
    const { host, records, log } = this.#options;
    const { network: stored, isReplaced } = records.network(id)!;
    const network = (isReplaced && this.#madeFor(id)?.id) || stored;
    // They would keep the subnet from the project's next network, to which they then connect by themselves.
    const laptops = host.sandboxes
      .list()
      .filter(({ sandbox, endpoints }) => laptopOf(sandbox) !== null && endpoints.some((one) => one.network.id === network));
    // A session that sees its forwarder end removes its sandbox, too.
    await Promise.allSettled(laptops.map(({ sandbox }) => host.sandboxes.remove(sandbox.id, true)));
    try {
      await (isReplaced ? host.networks.remove(network) : host.projects.retireNetwork(network)).catch(ifFound);
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      const fields = { network: shortId(network), reason: error.message };
      return log.info(fields, "a network that Docker removed stays until its last sandbox leaves it");
    }
    await records.setNetwork(id, null);
  }
}

const isLanDriver = (driver: string): boolean => driver === "macvlan" || driver === "ipvlan";

const poolsOf = ({ IPv4Data, IPv6Data }: CreateNetworkMessage): Pool[] =>
  [...(IPv4Data ?? []), ...(IPv6Data ?? [])].flatMap(({ AddressSpace: space, Pool: subnet, Gateway, AuxAddresses }) => {
    const reserved = Object.fromEntries(Object.entries(AuxAddresses ?? {}).map(([name, text]) => [name, bareAddress(text)]));
    return subnet ? [{ space, subnet, gateway: Gateway ? bareAddress(Gateway) : undefined, reserved }] : [];
  });

function requestFor(id: string, { driver, rest }: Choice, options: NetworkOptions, pools: readonly Pool[]): CreateNetworkRequest {
  const { enableIpv4, enableIpv6, internal } = options;
  // Hosts have no address on an overlay with several subnets of one family.
  const isOneLink = new Set(pools.map(({ subnet }) => isIpv6(subnet))).size === pools.length;
  return {
    ...{ name: `docker-${shortId(id)}`, driver, enableIpv4, enableIpv6, internal },
    ...{ options: { ...rest }, labels: { [DOCKER_NETWORK_LABEL]: id } },
    ipam: pools.map(({ subnet, gateway, reserved }) => ({
      subnet,
      ipRange: isOnLan({ driver, options: rest }) ? unknownRange(subnet) : rangeOfSandboxes(subnet),
      auxAddresses: reserved,
      ...(gateway === undefined ? {} : driver === "overlay" && isOneLink ? { withoutGateway: true } : { gateway }),
    })),
  };
}

/** Networks that are too small to divide are shared. */
const HALVED_BITS_MIN = 3;

function rangeOfSandboxes(subnet: string): string {
  const prefix = parsePrefix(subnet);
  const isSmall = addressBits(prefix.family) - prefix.length < HALVED_BITS_MIN;
  return formatPrefix(isSmall ? prefix : subPrefix(prefix, prefix.length + 1, 1n));
}

const unknownNetwork = (id: string): WeftError =>
  forbidden(
    `Weft has no network for Docker's network ${shortId(id)}, perhaps because it or Weft's state directory was removed: remove the Docker network with \`docker network rm\`, and create it again with its containers. ${forAProject()}`,
  );
