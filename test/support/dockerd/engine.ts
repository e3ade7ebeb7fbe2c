// A simulated dockerd: what it does to start and stop containers, in the order of each version, with seeded delays. The order of its calls
// is that of the recordings in test/fixtures/dockerd. libnetwork.ts has the steps for each endpoint.
import type { DockerEvent } from "../../../src/docker/mirror/api.ts";
import type { Random } from "../random.ts";
import type { SimTime } from "../sim/sim-time.ts";
import { described, isStub, namespaceOf, newId, type SimContainer, SimDisk } from "./disk.ts";
import type { SimKernel } from "./kernel.ts";
import { type Answer, SimLibnetwork } from "./libnetwork.ts";
import type { Spec } from "./recorded-steps.ts";

export interface Surroundings {
  readonly version: number;
  readonly time: SimTime;
  readonly dice: Random;
  readonly kernel: SimKernel;
  /** Sends a request to the plugin. Rejects with Docker's text. */
  call(method: string, message: object): Promise<Answer>;
  started(container: SimContainer, sinceMs: number): void;
  failed(container: SimContainer, sinceMs: number): void;
}

export const never = <T>(): Promise<T> => new Promise<T>(() => {});
export const dateAt = (ms: number): string => new Date(Date.UTC(2999, 0) + ms).toISOString();
const BRIDGE = "docker_gwbridge";
/** A network with Docker's own driver. Docker prefers it to "front" for the default route, but not to Weft's others. */
export const DOCKERS = "docks";

let lastPid = 0;

export function newDisk(): SimDisk {
  const disk = new SimDisk();
  disk.addNetwork({ Id: newId(), Name: "none", Driver: "null", prefix: "0.0.0." });
  disk.addNetwork({ Id: newId(), Name: DOCKERS, Driver: "bridge", prefix: "172.21.0." });
  return disk;
}

/** One run of dockerd. After its end, none of its promises settles. */
export class SimDockerd {
  readonly pid = ++lastPid;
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
  readonly #libnetwork: SimLibnetwork;
  #isCreatingBridge = false;

  constructor(world: Surroundings, disk: SimDisk) {
    [this.#world, this.disk] = [world, disk];
    disk.changed = () => world.kernel.files.storeChanged();
    this.#libnetwork = new SimLibnetwork({
      version: world.version,
      kernel: world.kernel,
      disk,
      call: (method, message) => this.#call(method, message),
      step: (ms) => this.step(ms),
      stepForPorts: () => {
        const binding = this.step(this.portsMs || undefined);
        this.portsMs = 0;
        return binding;
      },
      createGatewayBridge: () => this.createBridge(false),
    });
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

  async createNetwork(Name: string, isClaimed = false, options: Readonly<Record<string, string>> = {}): Promise<void> {
    const [Id, prefix] = [newId(), `172.20.${Name.length}.`];
    const pool = isClaimed ? await this.#call("IpamDriver.RequestPool", { AddressSpace: "weft" }) : undefined;
    const IPv4Data = [{ Pool: pool?.Pool ?? `${prefix}0/24`, Gateway: pool?.Data["com.docker.network.gateway"] ?? `${prefix}1/24` }];
    const Options = { "com.docker.network.generic": isClaimed ? {} : { "weft.driver": "bridge", ...options } };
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

  async create(spec: Spec & Pick<SimContainer, "owner" | "pinnedMac" | "hasNetAdmin" | "isVpn">): Promise<SimContainer> {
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
      this.#world.started(one, sinceMs);
      this.#save(one, "start");
    });
  }

  /** `docker network connect`, for a running container. */
  connect(one: SimContainer, name: string): Promise<void> {
    return this.locked(one, async () => {
      if (one.status !== "running" || one.networks.includes(name)) return;
      try {
        await this.#libnetwork.askForPorts(one);
        await this.#connect(one, name);
      } catch (error) {
        const endpoint = one.endpoints.find(({ network }) => network.Name === name);
        if (endpoint !== undefined) await this.#libnetwork.leave(one, endpoint);
        throw error;
      }
      this.#save(one);
    });
  }

  /** `docker network disconnect`, for a running container that has another network. */
  disconnect(one: SimContainer, name: string): Promise<void> {
    return this.locked(one, async () => {
      const endpoint = one.endpoints.find(({ network }) => network.Name === name);
      if (one.status !== "running" || endpoint === undefined || one.networks.length < 2) return;
      try {
        await this.#libnetwork.leave(one, endpoint);
        await this.#libnetwork.askForPorts(one);
      } finally {
        one.networks = one.networks.filter((other) => other !== name);
        this.#save(one);
        this.#tell("network", "disconnect", endpoint.network.Id, { container: one.id });
      }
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

  /** `docker network connect`, which only changes the record of a stopped container. */
  connectStopped(one: SimContainer, network: string): Promise<void> {
    return this.locked(one, async () => {
      if (one.status === "running") throw new Error("connecting a running container isn't simulated");
      one.networks = [...new Set([...one.networks, network])];
      one.lost.splice(0, one.lost.length, ...one.lost.filter((other) => other !== network));
      this.#save(one);
    });
  }

  async #connectAll(one: SimContainer): Promise<void> {
    const { version, kernel } = this.#world;
    one.sandbox = newId();
    one.gateway = undefined;
    this.disk.saveSandbox(one);
    if (version >= 28) kernel.namespaces.addForeign(namespaceOf(one));
    for (const name of one.networks) {
      await this.#libnetwork.askForPorts(one);
      await this.#connect(one, name);
    }
    if (version < 28) {
      await this.#libnetwork.askForPorts(one);
      await this.step(50);
      kernel.namespaces.addForeign(namespaceOf(one));
      kernel.wake();
      for (const endpoint of one.endpoints) await this.#libnetwork.populate(one, endpoint);
    }
    await this.step();
    // Its FinishConfig, once the runtime has applied the sysctls.
    if (version === 26) await this.#libnetwork.writeHosts(one);
  }

  async #connect(one: SimContainer, name: string): Promise<void> {
    const endpoint = await this.#libnetwork.createEndpoint(one, name);
    try {
      await this.#libnetwork.join(one, endpoint);
    } catch (error) {
      // Docker 29 also rolls back what the container had before (connectToNetwork), so its next start succeeds without that network.
      if (this.#world.version >= 29 && one.networks.includes(name)) {
        one.networks = one.networks.filter((other) => other !== name);
        one.lost.push(name);
      }
      throw error;
    }
    if (!one.networks.includes(name)) one.networks = [...one.networks, name];
    await this.#libnetwork.askForPorts(one);
    this.#tell("network", "connect", endpoint.network.Id, { container: one.id });
  }

  async #cleanUp(one: SimContainer, action?: string): Promise<void> {
    await this.#libnetwork.removeAll(one, (endpoint) => {
      if (!isStub(endpoint)) this.#tell("network", "disconnect", endpoint.network.Id, { container: one.id });
    });
    await this.#world.kernel.namespaces.delete(namespaceOf(one));
    this.disk.write(`sandbox/${one.sandbox}`, null);
    if (one.status === "running") one.status = "exited";
    this.#save(one, action);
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
