// How the simulated dockerd connects a container to a network, and disconnects it: its calls of the plugin, its writes to the store and to
// the hosts file, and its changes of the default route. Their order is that of libnetwork's sbJoin, sbLeave and setupDefaultGW.
import { GATEWAY_BRIDGE } from "../../../src/docker/mirror/files/container.ts";
import { isOfWeft, isStub, namespaceOf, newId, type SimContainer, type SimDisk, type SimEndpoint } from "./disk.ts";
import type { SimKernel } from "./kernel.ts";
import type { SimRoutes } from "./routes.ts";

// biome-ignore lint/suspicious/noExplicitAny: Docker reads the plugin's answers as JSON
export type Answer = any;

export interface Daemon {
  readonly version: number;
  readonly kernel: SimKernel;
  readonly disk: SimDisk;
  /** Sends a request to the plugin. Rejects with Docker's text. */
  call(method: string, message: object): Promise<Answer>;
  /** Lets time pass. Never resolves if dockerd has ended by then. */
  step(ms?: number): Promise<void>;
  /** The same for the binding of a container's ports. */
  stepForPorts(): Promise<void>;
  createGatewayBridge(): Promise<void>;
}

/** It has a /29. */
const GATEWAY_BRIDGE_SIZE = 5;
/** The least that it takes to create a veth, and to move an interface into a running container. */
const VETH_MS = 10;
const MOVE_MS = 20;
const ignore = (): void => {};

const portsOf = ({ port }: SimContainer): object[] => (port ? [{ Proto: 6, Port: 80, HostPort: port }] : []);
const joinedOf = ({ endpoints }: SimContainer): SimEndpoint[] => endpoints.filter(({ isJoined }) => isJoined);

/** The endpoint to which Docker gives the default route and the ports. */
const exitOf = (one: SimContainer): SimEndpoint | undefined =>
  joinedOf(one)
    .filter(({ gateway }) => gateway)
    .sort((a, b) => Number(isStub(a)) - Number(isStub(b)) || a.network.Name.localeCompare(b.network.Name))[0];

function needsStub(one: SimContainer): boolean {
  const others = joinedOf(one).filter((endpoint) => !isStub(endpoint));
  return others.length > 0 && others.every(({ gateway }) => !gateway);
}

export class SimLibnetwork {
  readonly #daemon: Daemon;

  constructor(daemon: Daemon) {
    this.#daemon = daemon;
  }

  /** The endpoint is one of the container's even if this fails, so that `remove` cleans it up. */
  async createEndpoint(one: SimContainer, networkName: string, name = one.name): Promise<SimEndpoint> {
    const { version, disk, kernel, call, step } = this.#daemon;
    const network = disk.networks.get(networkName)!;
    const taken = disk.endpointsOn(network).map(([, { address }]) => address);
    if (networkName === GATEWAY_BRIDGE && taken.length >= GATEWAY_BRIDGE_SIZE) throw new Error(`${GATEWAY_BRIDGE} has no address left`);
    let last = 2;
    while (taken.includes(`${network.prefix}${last}/24`)) last++;
    const address = network.pool ? "" : `${network.prefix}${last}/24`;
    const endpoint: SimEndpoint = { id: newId(), network, name, address, mac: "", link: "", isJoined: false };
    one.endpoints.push(endpoint);
    if (isOfWeft(endpoint)) {
      const Options = version >= 29 ? { "com.docker.network.endpoint.name": one.name } : {};
      if (network.pool) endpoint.address = (await call("IpamDriver.RequestAddress", { PoolID: network.pool, Options })).Address;
      const MacAddress = networkName === one.mode ? one.pinnedMac : undefined;
      const { Interface } = await this.#about(endpoint, "CreateEndpoint", { Interface: { Address: endpoint.address, MacAddress } });
      endpoint.mac = MacAddress ?? Interface.MacAddress;
    } else {
      endpoint.mac = `06${endpoint.id.slice(2, 12).replace(/../g, ":$&")}`;
      endpoint.link = `veth${endpoint.id.slice(5, 12)}`;
      kernel.addVeth(endpoint.link, endpoint.mac);
      await step(VETH_MS);
    }
    disk.saveEndpoint(one, endpoint);
    return endpoint;
  }

  async join(one: SimContainer, endpoint: SimEndpoint): Promise<void> {
    const { version, disk } = this.#daemon;
    if (isOfWeft(endpoint)) {
      const message = { SandboxKey: namespaceOf(one), Options: { "com.docker.network.portmap": portsOf(one) } };
      const { InterfaceName, Gateway } = await this.#about(endpoint, "Join", message);
      endpoint.link = InterfaceName.SrcName;
      endpoint.gateway = Gateway;
    } else endpoint.gateway = `${endpoint.network.prefix}1`;
    if (version < 29) await this.writeHosts(one);
    const before = exitOf(one);
    endpoint.isJoined = true;
    if (this.#routesOf(one) !== null) await this.populate(one, endpoint);
    if (version < 29) disk.saveEndpoint(one, endpoint);
    if (needsStub(one) && !one.endpoints.some(isStub)) await this.#addStub(one);
    else if (exitOf(one) === endpoint) {
      if (before !== undefined) await this.#revoke(before);
      await this.#publish(one, endpoint);
    }
    await this.#clearStub(one);
    if (version >= 29) disk.saveEndpoint(one, endpoint);
  }

  /** Moves the interface into the namespace, and sets the default route. Only then does the sandbox's record list the endpoint. */
  async populate(one: SimContainer, endpoint: SimEndpoint): Promise<void> {
    const { version, kernel, disk, step } = this.#daemon;
    if (!kernel.namespaces.hasHostLink(endpoint.link)) throw new Error(`failed to get link by name "${endpoint.link}"`);
    const { links } = kernel.namespaces.at(namespaceOf(one));
    let number = 0;
    while (links.has(`eth${number}`)) number++;
    kernel.namespaces.moveHostLink(endpoint.link, namespaceOf(one), `eth${number}`, endpoint.mac);
    this.#routesOf(one)!.up.add(endpoint.mac);
    if (one.status === "running") await step(MOVE_MS);
    if (exitOf(one) === endpoint) this.#setGateway(one, endpoint);
    kernel.wake();
    if (version >= 29) await this.writeHosts(one);
    await step();
    disk.saveSandbox(one);
  }

  /** Takes the endpoint from a container that goes on running. */
  async leave(one: SimContainer, endpoint: SimEndpoint): Promise<void> {
    const { disk } = this.#daemon;
    const wasExit = exitOf(one) === endpoint;
    await this.#detach(one, endpoint, wasExit);
    const exit = wasExit ? exitOf(one) : undefined;
    try {
      if (exit !== undefined) this.#setGateway(one, exit);
    } catch {
      // Docker only logs it.
    }
    disk.saveSandbox(one);
    disk.saveEndpoint(one, endpoint);
    await this.writeHosts(one);
    try {
      if (needsStub(one) && !one.endpoints.some(isStub)) await this.#addStub(one);
      if (exit !== undefined) await this.#publish(one, exit).catch(ignore);
    } finally {
      await this.#delete(one, endpoint);
    }
  }

  /** Takes the endpoint from a container that has ended. Docker goes on if the plugin fails. */
  async remove(one: SimContainer, endpoint: SimEndpoint, wasExit: boolean): Promise<void> {
    await this.#detach(one, endpoint, wasExit);
    await this.#delete(one, endpoint);
  }

  /** Calls `removed` after each of the container's endpoints. */
  async removeAll(one: SimContainer, removed: (endpoint: SimEndpoint) => void): Promise<void> {
    const exit = exitOf(one);
    for (const endpoint of [...one.endpoints]) {
      await this.remove(one, endpoint, endpoint === exit);
      removed(endpoint);
    }
  }

  /** Up to version 27, the stub answers for all endpoints. */
  async askForPorts({ endpoints }: SimContainer): Promise<void> {
    if (this.#daemon.version < 28 && endpoints.some(isStub)) return;
    for (const one of endpoints.filter(isOfWeft)) await this.#about(one, "EndpointOperInfo").catch(ignore);
  }

  async writeHosts({ id }: SimContainer): Promise<void> {
    const { kernel, disk, step } = this.#daemon;
    await kernel.files.write(disk.pathOf(id, "hosts"));
    await step(0);
  }

  #routesOf(one: SimContainer): SimRoutes | null {
    const { kernel } = this.#daemon;
    return kernel.namespaces.inode(namespaceOf(one)) === null ? null : kernel.routesIn(namespaceOf(one));
  }

  /** Docker only deletes the route that it believes to be there. */
  #setGateway(one: SimContainer, { mac, gateway = "" }: SimEndpoint): void {
    const routes = this.#routesOf(one)!;
    routes.delete((route) => route.gateway === one.gateway);
    if (!routes.add({ mac, gateway, metric: 0 })) throw new Error("failed to set gateway while updating gateway: file exists");
    one.gateway = gateway;
  }

  async #addStub(one: SimContainer): Promise<void> {
    if (!this.#daemon.disk.networks.has(GATEWAY_BRIDGE)) await this.#daemon.createGatewayBridge();
    const stub = await this.createEndpoint(one, GATEWAY_BRIDGE, `gateway_${one.sandbox.slice(0, 12)}`);
    try {
      await this.join(one, stub);
    } catch (error) {
      await this.remove(one, stub, false);
      throw error;
    }
  }

  async #clearStub(one: SimContainer): Promise<void> {
    const stub = one.endpoints.find(isStub);
    if (stub !== undefined && !needsStub(one)) await this.leave(one, stub);
  }

  async #publish(one: SimContainer, endpoint: SimEndpoint): Promise<void> {
    const { kernel, disk, stepForPorts } = this.#daemon;
    const ports = portsOf(one);
    if (isOfWeft(endpoint))
      return await this.#about(endpoint, "ProgramExternalConnectivity", { Options: { "com.docker.network.portmap": ports } });
    await stepForPorts();
    if (kernel.programs.has(`tcp ${one.port}`)) throw new Error(`failed to bind host port ${one.port}: address already in use`);
    disk.write(`bridge-endpoint/${endpoint.id}`, { id: endpoint.id, PortMapping: ports.map((port) => ({ ...port, HostIP: "0.0.0.0" })) });
  }

  async #revoke(endpoint: SimEndpoint): Promise<void> {
    if (isOfWeft(endpoint)) await this.#about(endpoint, "RevokeExternalConnectivity");
    else this.#daemon.disk.write(`bridge-endpoint/${endpoint.id}`, null);
  }

  async #detach(one: SimContainer, endpoint: SimEndpoint, wasExit: boolean): Promise<void> {
    const { version, kernel } = this.#daemon;
    const { link, mac } = endpoint;
    if (wasExit) await this.#revoke(endpoint).catch(ignore);
    if (isOfWeft(endpoint) && (link || (mac && version >= 29))) await this.#about(endpoint, "Leave").catch(ignore);
    endpoint.isJoined = false;
    this.#routesOf(one)?.setDown(mac);
    const name = await kernel.namespaces.linkWithMac(namespaceOf(one), mac);
    if (name !== null) kernel.namespaces.deleteLink(namespaceOf(one), name);
  }

  async #delete(one: SimContainer, endpoint: SimEndpoint): Promise<void> {
    const { kernel, disk, call } = this.#daemon;
    const { id, link, mac, address: Address, network } = endpoint;
    if (!isOfWeft(endpoint)) kernel.namespaces.deleteLink(null, link);
    else if (mac) await this.#about(endpoint, "DeleteEndpoint").catch(ignore);
    if (network.pool && Address) await call("IpamDriver.ReleaseAddress", { PoolID: network.pool, Address }).catch(ignore);
    one.endpoints = one.endpoints.filter((other) => other !== endpoint);
    for (const key of [`endpoint/${network.Id}/${id}`, `bridge-endpoint/${id}`]) disk.write(key, null);
  }

  #about({ id, network }: SimEndpoint, method: string, more: object = {}): Promise<Answer> {
    return this.#daemon.call(`NetworkDriver.${method}`, { NetworkID: network.Id, EndpointID: id, ...more });
  }
}
