// The network driver for Docker. A container is a sandbox like any other, even after a restart of either daemon.
//
//   CreateNetwork ─> an existing Weft network, or a new one        CreateEndpoint ─> noted        Join ─> an interface for the container
//
// Weft is the container's gateway and publishes its ports (gateway/). On macvlan and ipvlan, the gateway is the LAN's router.
//
// Docker repeats a request that it couldn't deliver, and asks for the removal of objects without knowing whether they exist. So each
// request may come twice, and missing objects aren't errors.

import { addressInUse, forbidden, hasCode, ifFound, invalidArgument } from "../base/errors.ts";
import { option, type Said, say } from "../base/phrase.ts";
import { shortId } from "../base/text.ts";
import type { AddressOwner } from "../controller/plan/address-owners.ts";
import { exclusive, KeyedLocks } from "../controller/state/locks.ts";
import type { SandboxView } from "../controller/types.ts";
import { canonicalAddress, parseAddress } from "../net/address.ts";
import { macFromAddress, macFromNumber } from "../net/mac.ts";
import { type PortSpec, PROTOCOL_NUMBERS, PROTOCOLS } from "../net/port-spec.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { sharesDockersRange } from "../records/docker-ranges.ts";
import type { NetworkRecord, SandboxRecord } from "../records/records.ts";
import { EGRESS_ADDRESS_LABEL } from "../records/settings.ts";
import type { Identity } from "./containers/identity.ts";
import { UNTIL_KNOWN } from "./containers/late-lists.ts";
import { containerLists, hasLists, listsIn, listsOfEndpoints, refusedFor } from "./containers/lists.ts";
import type { GatewayBridge } from "./gateway/bridge.ts";
import type { Gateways } from "./gateway/gateways.ts";
import { planJoin } from "./gateway/join.ts";
import { containerIn, type DockerContext } from "./host.ts";
import type { DockerNetworks } from "./networks/networks.ts";
import type * as messages from "./protocol/messages.ts";
import { PORT_MAP, type PortBinding } from "./protocol/messages.ts";
import { readEndpointOptions } from "./protocol/options.ts";
import type { DockerEndpoint } from "./records.ts";

const ENGINE = "docker";
const PINNED_MAX = 128;

export interface DockerDriverOptions extends Pick<DockerContext, "host" | "records" | "log"> {
  readonly networks: DockerNetworks;
  readonly gateways: Gateways;
  /** Called with the endpoint's id when a container has joined. */
  readonly joined: (endpointId: string) => void;
  /** See identity.ts. Absent: containers are unnamed until they run. */
  readonly identify?: (namespacePath: string, networkId: string, network: string) => Promise<Identity | null>;
  /** Creates docker_gwbridge. Absent: Docker does. */
  readonly gatewayBridge?: GatewayBridge;
  /** Returns the path under which this daemon finds a namespace that Docker names. Default: the same path. */
  readonly locate?: (sandboxKey: string) => string;
}

export class DockerDriver {
  readonly #options: DockerDriverOptions;
  /** One request at a time for each container, by its namespace. */
  readonly #locks = new KeyedLocks();

  constructor(options: DockerDriverOptions) {
    this.#options = options;
  }

  async deleteNetwork({ NetworkID: id }: messages.Message<typeof messages.network>): Promise<object> {
    const { records, networks } = this.#options;
    // Docker doesn't remove networks with containers, so these have ended while it couldn't report that.
    for (const [endpoint] of records.endpointsOf(id)) await this.deleteEndpoint({ NetworkID: id, EndpointID: endpoint });
    return await networks.delete(id);
  }

  async createEndpoint(message: messages.Message<typeof messages.createEndpoint>): Promise<object> {
    const { NetworkID: networkId, EndpointID: id, Interface, Options } = message;
    const { records, networks } = this.#options;
    await networks.find(networkId);
    const lists = listsIn(Options);
    const chosen = { ...readEndpointOptions(Options), ...(hasLists(lists) && { lists }) };
    const [ipv4, ipv6] = [bareAddress(Interface?.Address ?? ""), bareAddress(Interface?.AddressIPv6 ?? "")];
    if (ipv4 === "" && ipv6 === "") throw invalidArgument("an endpoint needs an address: create the network with IPv4 or IPv6");
    const given = Interface?.MacAddress ?? "";
    const mac = await this.#inTurn(networkId, () => this.#macFor(networkId, ipv4 || ipv6, given));
    // Docker gives an address to one endpoint at a time, but doesn't always report that the previous one has ended.
    for (const [other, { ipv4: four, ipv6: six }] of records.endpointsOf(networkId)) {
      if (other !== id && ((ipv4 !== "" && ipv4 === four) || (ipv6 !== "" && ipv6 === six))) {
        await this.deleteEndpoint({ NetworkID: networkId, EndpointID: other });
      }
    }
    const { joined = null, stopSignal = null } = records.endpoint(id) ?? {};
    await records.setEndpoint(id, { networkId, ipv4, ipv6, mac, ...chosen, joined, stopSignal });
    // Values that Docker has chosen must not be in the answer.
    return { Interface: given === "" ? { MacAddress: mac } : {} };
  }

  /**
   * A MAC that follows from the address keeps the neighbours' caches right. But panels copy a container's MAC into its replacement, which
   * may get another address. So no other container gets a MAC that one has asked for.
   */
  async #macFor(networkId: string, address: string, given: string): Promise<string> {
    const { records } = this.#options;
    const record = records.network(networkId)!;
    const { pinnedMacs = [] } = record;
    if (given !== "" && !pinnedMacs.includes(given))
      await records.setNetwork(networkId, { ...record, pinnedMacs: [...pinnedMacs, given].slice(-PINNED_MAX) });
    const others = records.endpointsOf(networkId).flatMap(([, { ipv4, ipv6, mac }]) => ((ipv4 || ipv6) === address ? [] : mac));
    let mac = macFromAddress(parseAddress(address));
    while ([...pinnedMacs, ...others].includes(mac))
      mac = `02${macFromNumber(Number.parseInt(mac.replaceAll(":", ""), 16) + 2 ** 32).slice(2)}`;
    return given || mac;
  }

  async join({ NetworkID: networkId, EndpointID: id, SandboxKey, Options }: messages.Message<typeof messages.join>): Promise<object> {
    const { host, records, networks, gateways, joined, locate, identify } = this.#options;
    const namespacePath = locate?.(SandboxKey) ?? SandboxKey;
    const [endpoint, network] = [records.endpoint(id), await networks.find(networkId)];
    if (endpoint === undefined) throw forbidden(`endpoint ${shortId(id)} was removed`);
    const identity = (await identify?.(namespacePath, networkId, network.id)) ?? null;
    if (identity !== null) await this.#endLastRun(identity.description.name, namespacePath);
    const name = `docker-${shortId(id)}`;
    const { labels = {}, firstStart } = identity ?? {};
    await host.projects.admit({ name: identity?.description.name ?? name, labels, network: network.id, ...(firstStart && { firstStart }) });
    const others = records.endpointsIn(namespacePath).flatMap(([other, one]) => (other === id ? [] : one));
    const all = [endpoint, ...others];
    const known =
      identity === null
        ? listsOfEndpoints(all)
        : await containerLists(records, all, identity).catch((error) => refusedFor(identity, error));
    // If it is on another of Weft's networks, it has its lists already.
    const awaitsLists = identify !== undefined && identity === null && others.every((one) => one.awaitsLists);
    const lists = awaitsLists ? { ...UNTIL_KNOWN, ...known } : known;
    const joining = { id, endpoint, network, namespacePath, Options, lists: known, createdAt: identity?.createdAt };
    const { prefix, mustClose, ...planned } = await planJoin(this.#options, joining);
    // Docker never asks an internal network to publish ports.
    const hasIdlePorts = (network.internal || records.network(networkId)?.isInternal) && (Options?.[PORT_MAP] ?? []).length > 0;
    // Stored before the interface exists, so a crash leaves nothing unknown behind.
    const flags = { ...(hasIdlePorts && { hasIdlePorts }), ...(awaitsLists && { awaitsLists }) };
    await records.setEndpoint(id, { ...endpoint, ...planned, ...flags, joined: namespacePath });
    const attach = { network: network.id, mac: endpoint.mac, ...addressesOf(endpoint) };
    const leavesByHost = planned.path === "stub" || planned.path === "gateway";
    const leavesByLan = network.driver === "ipvlan" || records.network(networkId)?.leavesByLan === true;
    const request = { engine: ENGINE, namespacePath, name, attach, leavesByHost, lists } as const;
    const SrcName = await this.#inTurn(namespacePath, () => host.containers.attach(request)).catch((error) =>
      this.#withHolder(error, network, endpoint).then((reason) => Promise.reject(reason)),
    );
    // The interface is still on the host: Docker moves it into the container when it has the answer.
    if (identity !== null) await host.containers.identify(containerIn(host, namespacePath)!.sandbox.id, identity.description);
    if (endpoint.egressAddress !== undefined) {
      const settings = { [EGRESS_ADDRESS_LABEL]: endpoint.egressAddress };
      await host.sandboxes.update(containerIn(host, namespacePath)!.sandbox.id, { settings });
    }
    if (mustClose) await gateways.close(id, SrcName);
    else if (awaitsLists) await gateways.closeIfPossible(id, SrcName);
    joined(id);
    const given = planned.path === "gateway" || leavesByLan ? this.#gatewaysOf(namespacePath, network.id) : {};
    const isCutOff = network.internal || (leavesByLan && network.driver !== "ipvlan" && Object.keys(given).length === 0);
    return {
      InterfaceName: { SrcName, DstPrefix: prefix ?? SrcName },
      ...given,
      // Otherwise Docker would give the container egress through its own bridge.
      ...(isCutOff ? { DisableGatewayService: true } : {}),
    };
  }

  /** Docker asks for an endpoint's details after each change to its container's networks, and has then added all interfaces. */
  async inspect({ EndpointID }: messages.Message<typeof messages.endpoint>): Promise<object> {
    const { records, gateways } = this.#options;
    const { joined = null } = records.endpoint(EndpointID) ?? {};
    if (joined !== null) await gateways.arrange(joined);
    return { Value: {} };
  }

  #gatewaysOf(namespacePath: string, network: string): object {
    const own = containerIn(this.#options.host, namespacePath)?.endpoints.find((one) => one.network.id === network);
    const { gatewayIpv4 = null, gatewayIpv6 = null, endpoint } = own ?? {};
    return {
      ...(gatewayIpv4 !== null && endpoint?.ipv4 ? { Gateway: gatewayIpv4 } : {}),
      ...(gatewayIpv6 !== null && endpoint?.ipv6 ? { GatewayIPv6: gatewayIpv6 } : {}),
    };
  }

  /** Docker also sends this request for some endpoints without a gateway. */
  async publish({ NetworkID, EndpointID, Options }: messages.Message<typeof messages.publish>): Promise<object> {
    const { host, records, networks } = this.#options;
    const [endpoint, record] = [records.endpoint(EndpointID), records.network(NetworkID)];
    const container = containerIn(host, endpoint?.joined);
    const wanted = Options?.[PORT_MAP] ?? [];
    if (endpoint === undefined || record === undefined || container === undefined || wanted.length === 0) return {};
    if (!this.#publishes(EndpointID)) {
      const isIdle = record.leavesByLan || (await networks.find(NetworkID)).driver === "ipvlan";
      if (isIdle) await records.setEndpoint(EndpointID, { ...endpoint, hasIdlePorts: true });
      return {};
    }
    const { id, ports } = container.sandbox;
    // Docker has released the ports on its own bridge. Or it repeats a request whose answer was lost.
    if (ports.some(({ isShared }) => isShared)) await host.containers.unpublish(id);
    else if (ports.length > 0) return {};
    const network = await networks.find(NetworkID);
    const binding = networks.defaultBinding(network);
    const specs = wanted.map(portSpec).map((spec) => ({
      ...spec,
      hostAddress: spec.hostAddress ?? binding,
      isDefaultAddress: spec.hostAddress === null,
      isOfDocker: !record.hasGateway,
    }));
    // If its last run ended while the daemon was down, that may still have the ports.
    await this.removeEnded();
    await host.containers.publish(id, specs, network.id);
    return {};
  }

  /** Reports whether Docker asks Weft to publish the ports if this endpoint has the default route. */
  #publishes(id: string): boolean {
    const { records } = this.#options;
    const endpoint = records.endpoint(id);
    return endpoint?.path === "gateway" || records.network(endpoint?.networkId ?? "")?.hasGateway === true;
  }

  async unpublish({ EndpointID }: messages.Message<typeof messages.endpoint>): Promise<object> {
    const { host, records } = this.#options;
    const container = containerIn(host, records.endpoint(EndpointID)?.joined ?? null);
    if (this.#publishes(EndpointID) && container !== undefined) await host.containers.unpublish(container.sandbox.id);
    const endpoint = records.endpoint(EndpointID);
    if (endpoint?.hasIdlePorts) {
      const { hasIdlePorts: _, ...rest } = endpoint;
      await records.setEndpoint(EndpointID, rest);
    }
    return {};
  }

  /** Docker doesn't say whether the user has chosen the address. If not, it would choose the same one again. */
  async #withHolder(error: Error, network: NetworkRecord, { ipv4, ipv6 }: DockerEndpoint): Promise<Error> {
    if (!hasCode(error, "ADDRESS_IN_USE")) return error;
    for (const address of [ipv4, ipv6]) {
      const holder = address === "" ? null : this.#options.host.engines.addressOwner(network.id, address);
      if (holder === null) continue;
      return addressInUse(say`Docker chose ${address}, which ${holder.text} already uses: ${await this.#remedy(holder, network, address)}`);
    }
    return error;
  }

  /** Docker assigns the lowest address that it considers free. A sandbox only has such an address if its user has chosen it. */
  async #remedy(holder: AddressOwner, network: NetworkRecord, address: string): Promise<Said> {
    const { id, name } = network;
    if (sharesDockersRange(network) && holder.kind !== "container")
      return "give the container another address, or recreate the Docker network with a larger ip_range (--ip-range)";
    const sandbox = holder.kind === "sandbox" ? holder.name : undefined;
    const { engines, doors } = this.#options.host;
    const [family, flag] = isIpv6(address) ? (["ipv6", "ip6"] as const) : (["ipv4", "ip"] as const);
    // Neither can be moved: the door would come back at once.
    if (holder.kind === "service" || doors.sandboxes().some((one) => one.name === sandbox))
      return say`the front door and services get their addresses from the subnet's upper half. If the container has ${option(flag)}, give it an address in the lower half of the subnet. Otherwise Docker has no lower address left: recreate the network with a larger subnet, or with its ${option("ip-range")} in the lower half`;
    if (sandbox === undefined) return "remove the Docker network with `docker network rm`, and create it again";
    // A sandbox that comes back without requesting an address gets its old one.
    const free = await engines.leaseAddress(id, family, null);
    await engines.returnAddress(id, free);
    const connect = `weft network connect --${flag} ${bareAddress(free)} ${name} ${sandbox}`;
    return `move it to another address with \`weft network disconnect ${name} ${sandbox}\` and \`${connect}\``;
  }

  async leave({ EndpointID: id }: messages.Message<typeof messages.endpoint>): Promise<object> {
    const { host, records, gateways } = this.#options;
    const endpoint = records.endpoint(id);
    const namespacePath = endpoint?.joined ?? null;
    if (endpoint === undefined || namespacePath === null) return {};
    await gateways.leave(id, async () => {
      const network = records.network(endpoint.networkId)?.network;
      if (network !== undefined) {
        const place = { network, ...addressesOf(endpoint) };
        await this.#inTurn(namespacePath, () => host.containers.detach({ engine: ENGINE, namespacePath }, place).catch(ifFound));
      }
      const { networkId, ipv4, ipv6, mac, interfaceName, stopSignal, egressAddress, lists } = endpoint;
      const kept = { networkId, ipv4, ipv6, mac, interfaceName, stopSignal, ...(egressAddress !== undefined && { egressAddress }) };
      await records.setEndpoint(id, { ...kept, ...(lists && { lists }), joined: null });
    });
    return {};
  }

  async deleteEndpoint(message: messages.Message<typeof messages.endpoint>): Promise<object> {
    const { records } = this.#options;
    await this.leave(message);
    if (records.endpoint(message.EndpointID) !== undefined) await records.setEndpoint(message.EndpointID, null);
    return {};
  }

  /** A container's endpoints are attached and detached one after another. */
  #inTurn<T>(namespacePath: string, work: () => Promise<T>): Promise<T> {
    return this.#locks.run([exclusive(namespacePath)], work);
  }

  /** Removes containers that ended while Docker couldn't report that. Returns how many. */
  async removeEnded(): Promise<number> {
    const { host, gateways } = this.#options;
    const isSlow = ({ sandbox, endpoints }: SandboxView): boolean =>
      endpoints.some(({ endpoint }) => endpoint.guest?.isMoved === false) && gateways.isStarting(sandbox.namespacePath);
    const all = host.sandboxes.list();
    const ended = all.filter((one) => one.sandbox.engine === ENGINE && host.containers.hasEnded(one.sandbox.id) && !isSlow(one));
    for (const { sandbox } of ended) await this.#end(sandbox);
    return ended.length;
  }

  /** Removes the sandbox of the container's previous run. If the disk was full when that ended, it still holds the name and the ports. */
  async #endLastRun(name: string, namespacePath: string): Promise<void> {
    const last = this.#options.host.containers.withoutNamespace(ENGINE, name);
    if (last !== undefined && last.namespacePath !== namespacePath) await this.#end(last);
  }

  async #end({ id, name, namespacePath }: SandboxRecord): Promise<void> {
    const { host, records, gateways, log } = this.#options;
    for (const [endpoint] of records.endpointsIn(namespacePath)) await gateways.leave(endpoint);
    await this.#inTurn(namespacePath, async () => {
      // Another call may have found it, too.
      if (containerIn(host, namespacePath)?.sandbox.id !== id) return;
      log.info({ sandbox: name }, "a container has stopped: removed its endpoints");
      await host.containers.end(id);
    });
    for (const [endpoint] of records.endpointsIn(namespacePath)) await records.setEndpoint(endpoint, null);
  }
}

function portSpec({ Proto, Port, HostIP, HostPort, HostPortEnd }: PortBinding): PortSpec {
  const protocol = PROTOCOLS.find((one) => PROTOCOL_NUMBERS[one] === Proto);
  if (protocol === undefined) throw invalidArgument(`protocol ${Proto} can't be published: use tcp, udp or sctp`);
  const hostAddress = HostIP ? canonicalAddress(HostIP) : null;
  const hostPorts = HostPort ? { first: HostPort, last: HostPortEnd || HostPort } : null;
  return { protocol, hostAddress, hostPorts, ports: { first: Port, last: Port } };
}

/** Only of the families that Docker has assigned. */
const addressesOf = ({ ipv4, ipv6 }: DockerEndpoint): { ipv4?: string; ipv6?: string } => ({
  ...(ipv4 === "" ? {} : { ipv4 }),
  ...(ipv6 === "" ? {} : { ipv6 }),
});
