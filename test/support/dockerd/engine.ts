// A simulated dockerd: what it does to start and stop containers, in the order of each version, with seeded delays. The order of its calls
// is that of the recordings in test/fixtures/dockerd. That of its writes follows libnetwork's sbJoin and setupDefaultGW.
import type { DockerEvent } from "../../../src/docker/mirror/api.ts";
import type { Random } from "../random.ts";
import type { SimTime } from "../sim/sim-time.ts";
import { described, isStub, namespaceOf, type SimContainer, SimDisk, type SimEndpoint } from "./disk.ts";
import type { SimKernel } from "./kernel.ts";
import type { Spec } from "./recorded-steps.ts";

// biome-ignore lint/suspicious/noExplicitAny: Docker reads the plugin's answers as JSON
export type Answer = any;

export interface Surroundings {
  readonly version: number;
  readonly time: SimTime;
  readonly dice: Random;
  readonly kernel: SimKernel;
  /** Sends a request to the plugin. Rejects with Docker's text. */
  call(method: string, message: object): Promise<Answer>;
  started(container: SimContainer): void;
  failed(container: SimContainer, sinceMs: number): void;
}

export const never = <T>(): Promise<T> => new Promise<T>(() => {});
export const dateAt = (ms: number): string => new Date(Date.UTC(2999, 0) + ms).toISOString();
const BRIDGE = "docker_gwbridge";
/** It has a /29. */
const BRIDGE_SIZE = 5;

let made = 0;
const newId = (): string => (++made).toString(16).padStart(12, "0").padEnd(64, "e");

export function newDisk(): SimDisk {
  const disk = new SimDisk();
  disk.addNetwork({ Id: newId(), Name: "none", Driver: "null", prefix: "0.0.0." });
  return disk;
}

/** One run of dockerd. After its end, none of its promises settles. */
export class SimDockerd {
  readonly pid = ++made;
  readonly disk: SimDisk;
  readonly events: DockerEvent[] = [];
  /** Called with each event, and with null when it has ended. */
  readonly followers = new Set<(event: DockerEvent | null) => void>();
  /** Resolves when its API answers. */
  readonly restored: Promise<unknown>;
  state: "starting" | "running" | "stopping" | "ended" = "starting";
  /** How long it takes for the next container's ports. */
  portsMs = 0;
  readonly #world: Surroundings;
  #isCreatingBridge = false;

  constructor(world: Surroundings, disk: SimDisk) {
    [this.#world, this.disk] = [world, disk];
    this.restored = this.#restore();
  }

  async #restore(): Promise<void> {
    const all = [...this.disk.all.values()];
    await this.#call("Plugin.Activate", {}).catch(() => {});
    for (const one of all) {
      one.lock = Promise.resolve();
      if (one.saved === null) this.disk.all.delete(one.id);
      else await this.#cleanUp(one);
    }
    await Promise.allSettled(all.filter(({ isWanted, status }) => isWanted && status === "exited").map((one) => this.start(one)));
    this.state = "running";
  }

  /** It closes its socket first, and ends its events last. */
  async shutDown(): Promise<void> {
    this.state = "stopping";
    await Promise.all(Array.from(this.disk.all.values(), (one) => this.stop(one)));
    this.crash();
  }

  crash(): void {
    this.state = "ended";
    for (const one of this.disk.all.values()) void this.#world.kernel.namespaces.delete(namespaceOf(one));
    for (const tell of this.followers) tell(null);
  }

  async step(ms = this.#world.dice.pick([1, 1, 2, 5, 20, 60])): Promise<void> {
    await this.#world.time.sleep(ms);
    if (this.state === "ended") await never();
  }

  locked<T>(container: SimContainer, work: () => T | Promise<T>): Promise<T> {
    const result = container.lock.then(work);
    container.lock = result.catch(() => {});
    return result;
  }

  async createNetwork(Name: string, isClaimed = false): Promise<void> {
    const [Id, prefix] = [newId(), `172.20.${Name.length}.`];
    const pool = isClaimed ? await this.#call("IpamDriver.RequestPool", { AddressSpace: "weft" }) : undefined;
    const IPv4Data = [{ Pool: pool?.Pool ?? `${prefix}0/24`, Gateway: pool?.Data["com.docker.network.gateway"] ?? `${prefix}1/24` }];
    const Options = { "com.docker.network.generic": isClaimed ? {} : { "weft.driver": "bridge" } };
    await this.#call("NetworkDriver.CreateNetwork", { NetworkID: Id, Options, IPv4Data });
    this.disk.addNetwork({ Id, Name, Driver: "weft", prefix, pool: pool?.PoolID });
    this.#tell("network", "create", Id, {});
  }

  async removeNetwork(name: string): Promise<void> {
    const { Id } = this.disk.networks.get(name)!;
    await this.#call("NetworkDriver.DeleteNetwork", { NetworkID: Id }).catch(() => {});
    this.disk.networks.delete(name);
    this.disk.write(`network/${Id}`, null);
    this.#tell("network", "destroy", Id, {});
  }

  /** The name is taken from the start, but the network is only found at the end. */
  async createBridge(isByApi: boolean): Promise<void> {
    if (this.#isCreatingBridge || this.disk.networks.has(BRIDGE)) throw new Error(`network with name ${BRIDGE} already exists`);
    this.#isCreatingBridge = true;
    if (isByApi) await this.step(this.#world.dice.pick([100, 100, 8000]));
    const Id = newId();
    this.disk.addNetwork({ Id, Name: BRIDGE, Driver: "bridge", prefix: "172.19.0." }, 29);
    if (isByApi) this.#tell("network", "create", Id, {});
  }

  async create(spec: Spec & Pick<SimContainer, "owner" | "pinnedMac">): Promise<SimContainer> {
    const identity = { id: newId(), createdAt: dateAt(this.#world.time.nowMs) };
    const unstarted = { startedAt: "", error: "", isWanted: false, sandbox: "", endpoints: [], saved: null, lock: Promise.resolve() };
    const container: SimContainer = { ...spec, ...identity, ...unstarted, mode: spec.networks[0], lost: [], status: "created" };
    this.disk.all.set(container.id, container);
    await this.step(spec.owner ? 300 : 5);
    this.#save(container, "create");
    return container;
  }

  start(one: SimContainer): Promise<void> {
    return this.locked(one, async () => {
      if (one.status === "running" || !this.disk.all.has(one.id) || this.state === "stopping") return;
      const sinceMs = this.#world.time.nowMs;
      try {
        await this.#connectAll(one);
      } catch (error) {
        one.error = (error as Error).message;
        this.#world.failed(one, sinceMs);
        await this.#cleanUp(one);
        throw error;
      }
      Object.assign(one, { status: "running", error: "", isWanted: true, startedAt: dateAt(this.#world.time.nowMs) });
      this.#world.started(one);
      this.#save(one, "start");
    });
  }

  /** `how`: the user's command. Absent: its program ends. */
  stop(one: SimContainer, how?: "stop" | "destroy"): Promise<void> {
    return this.locked(one, async () => {
      const wasRunning = one.status === "running";
      if (how !== undefined && wasRunning) one.isWanted = false;
      if (wasRunning) await this.#cleanUp(one, "die");
      if (how === "destroy") this.disk.all.delete(one.id);
      if (how === "destroy" || (how === "stop" && wasRunning)) this.#save(one, how);
    });
  }

  async #connectAll(one: SimContainer): Promise<void> {
    const { version, kernel } = this.#world;
    one.sandbox = newId();
    this.disk.write(`sandbox/${one.sandbox}`, { ID: one.sandbox, Cid: one.id });
    if (version >= 28) kernel.namespaces.addForeign(namespaceOf(one));
    for (const name of one.networks) {
      await this.#askForPorts(one);
      await this.#connect(one, name);
      await this.#askForPorts(one);
    }
    if (version < 28) {
      await this.#askForPorts(one);
      await this.step(50);
      kernel.namespaces.addForeign(namespaceOf(one));
      kernel.wake();
      for (const endpoint of one.endpoints) this.#move(one, endpoint);
      kernel.wake();
    }
    await this.step();
  }

  /** Up to version 27, the stub answers for all endpoints. */
  async #askForPorts({ endpoints }: SimContainer): Promise<void> {
    if (this.#world.version < 28 && endpoints.some(isStub)) return;
    for (const one of endpoints) if (!isStub(one)) await this.#about(one, "EndpointOperInfo").catch(() => {});
  }

  #newEndpoint(one: SimContainer, networkName: string, name: string): SimEndpoint {
    const network = this.disk.networks.get(networkName)!;
    const taken = this.disk.endpointsOn(network).map(([, { address }]) => address);
    if (networkName === BRIDGE && taken.length >= BRIDGE_SIZE) throw new Error(`${BRIDGE} has no address left`);
    let last = 2;
    while (taken.includes(`${network.prefix}${last}/24`)) last++;
    const endpoint = { id: newId(), network, name, address: network.pool ? "" : `${network.prefix}${last}/24`, mac: "", link: "" };
    one.endpoints.push(endpoint);
    return endpoint;
  }

  async #connect(one: SimContainer, name: string): Promise<void> {
    const { version } = this.#world;
    const endpoint = this.#newEndpoint(one, name, one.name);
    const { pool: PoolID, Id } = endpoint.network;
    const named = version >= 29 ? { "com.docker.network.endpoint.name": one.name } : {};
    if (PoolID) endpoint.address = (await this.#call("IpamDriver.RequestAddress", { PoolID, Options: named })).Address;
    const MacAddress = name === one.mode ? one.pinnedMac : undefined;
    const { Interface } = await this.#about(endpoint, "CreateEndpoint", { Interface: { Address: endpoint.address, MacAddress } });
    endpoint.mac = MacAddress ?? Interface.MacAddress;
    this.disk.saveEndpoint(one, endpoint);
    try {
      await this.#join(one, endpoint);
    } catch (error) {
      // Docker 29 also rolls back what the container had before (connectToNetwork), so its next start succeeds without that network.
      if (version >= 29) {
        one.networks = one.networks.filter((other) => other !== name);
        one.lost.push(name);
      }
      throw error;
    }
    this.#tell("network", "connect", Id, { container: one.id });
  }

  async #join(one: SimContainer, endpoint: SimEndpoint): Promise<void> {
    const { version } = this.#world;
    const ports = one.port ? [{ Proto: 6, Port: 80, HostPort: one.port }] : [];
    const Options = { "com.docker.network.portmap": ports };
    const { InterfaceName, Gateway } = await this.#about(endpoint, "Join", { SandboxKey: namespaceOf(one), Options });
    [endpoint.link, endpoint.gateway] = [InterfaceName.SrcName, Gateway];
    if (version >= 28) this.#move(one, endpoint);
    this.disk.saveEndpoint(one, endpoint);
    const exit = one.endpoints.find(({ gateway }) => gateway);
    if (exit === undefined) await this.#addStub(one, ports);
    else if (exit === endpoint) await this.#about(endpoint, "ProgramExternalConnectivity", { Options });
  }

  async #addStub(one: SimContainer, ports: readonly object[]): Promise<void> {
    if (!this.disk.networks.has(BRIDGE)) await this.createBridge(false);
    const stub = this.#newEndpoint(one, BRIDGE, `gateway_${one.sandbox.slice(0, 12)}`);
    stub.mac = `06${stub.id.slice(2, 12).replace(/../g, ":$&")}`;
    [stub.link, stub.gateway] = [`veth${stub.id.slice(5, 12)}`, "172.19.0.1"];
    this.#world.kernel.addStub(stub.link, stub.mac);
    if (this.#world.version >= 28) this.#move(one, stub);
    this.disk.saveEndpoint(one, stub);
    const binding = this.step(this.portsMs || undefined);
    this.portsMs = 0;
    await binding;
    if (this.#world.kernel.programs.has(`tcp ${one.port}`)) throw new Error(`failed to bind host port ${one.port}: address already in use`);
    this.disk.write(`bridge-endpoint/${stub.id}`, { id: stub.id, PortMapping: ports.map((port) => ({ ...port, HostIP: "0.0.0.0" })) });
  }

  #move(one: SimContainer, endpoint: SimEndpoint): void {
    const { namespaces } = this.#world.kernel;
    if (!namespaces.hasHostLink(endpoint.link)) throw new Error(`failed to get link by name "${endpoint.link}"`);
    namespaces.moveHostLink(endpoint.link, namespaceOf(one), `eth${one.endpoints.indexOf(endpoint)}`, endpoint.mac);
  }

  /** Docker goes on if the plugin fails. */
  async #cleanUp(one: SimContainer, action?: string): Promise<void> {
    const { namespaces } = this.#world.kernel;
    const exit = one.endpoints.find(({ gateway }) => gateway);
    for (const endpoint of [...one.endpoints]) {
      const { id, link, mac, address: Address, network } = endpoint;
      const methods = [
        endpoint === exit && "RevokeExternalConnectivity",
        (link || (mac && this.#world.version >= 29)) && "Leave",
        mac && "DeleteEndpoint",
      ];
      if (isStub(endpoint)) namespaces.deleteLink(null, link);
      else for (const method of methods) if (method) await this.#about(endpoint, method).catch(() => {});
      if (network.pool && Address) await this.#call("IpamDriver.ReleaseAddress", { PoolID: network.pool, Address }).catch(() => {});
      one.endpoints = one.endpoints.filter((other) => other !== endpoint);
      for (const key of [`endpoint/${network.Id}/${id}`, `bridge-endpoint/${id}`]) this.disk.write(key, null);
      if (!isStub(endpoint)) this.#tell("network", "disconnect", network.Id, { container: one.id });
    }
    await namespaces.delete(namespaceOf(one));
    this.disk.write(`sandbox/${one.sandbox}`, null);
    if (one.status === "running") one.status = "exited";
    this.#save(one, action);
  }

  #about({ id, network }: SimEndpoint, method: string, more: object = {}): Promise<Answer> {
    return this.#call(`NetworkDriver.${method}`, { NetworkID: network.Id, EndpointID: id, ...more });
  }

  #call(method: string, message: object): Promise<Answer> {
    return this.#world.call(method, message).finally(() => this.step());
  }

  #save(one: SimContainer, action?: string): void {
    one.saved = described(one);
    if (action !== undefined) this.#tell("container", action, one.id, { name: one.name });
  }

  #tell(Type: string, Action: string, ID: string, Attributes: Record<string, string>): void {
    const event = { Type, Action, Actor: { ID, Attributes } };
    this.events.push(event);
    for (const tell of this.followers) tell(event);
  }
}
