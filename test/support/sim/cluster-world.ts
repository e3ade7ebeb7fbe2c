// Hosts of a cluster in one process, with virtual time and a simulated network. Each has a controller that is as plain as possible: it
// stores networks and endpoints in the host's own store, in the order of the real one, and has no datapath.
//
//   connect: claim at a manager ─> commit locally ─> published by the cluster      disconnect: commit locally ─> release
import { type Logger, pino } from "pino";
import { forbidden, notFound, unavailable } from "../../../src/base/errors.ts";
import { job } from "../../../src/base/jobs.ts";
import type { Machine } from "../../../src/base/machine.ts";
import { SerialQueue } from "../../../src/base/serial-queue.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import type { HostPath } from "../../../src/cluster/host-path.ts";
import { LINUX_TRAITS } from "../../../src/cluster/host-traits.ts";
import type { EndpointUse, NetworkAddress, PortAnswer, SubnetUse } from "../../../src/cluster/protocol.ts";
import type { ReplicaChanges } from "../../../src/cluster/replica.ts";
import { type InUse, readService, type ServiceRow } from "../../../src/cluster/rows.ts";
import type { ClusterHost, OwnEndpoint } from "../../../src/cluster/view.ts";
import { HostUnderlay } from "../../../src/daemon/underlay.ts";
import type { ChangingHost } from "../../../src/host/host-watch.ts";
import { bareAddress } from "../../../src/net/text.ts";
import type { EndpointRecord, Id, NetworkRecord, SandboxRecord, ServiceRecord } from "../../../src/records/records.ts";
import { endpointKey, networkKey, sandboxKey } from "../../../src/store/keys.ts";
import type { Change, Json, Store } from "../../../src/store/store.ts";
import type { MemoryStore } from "../fakes/memory-store.ts";
import type { Random } from "../random.ts";
import { SimEtcd } from "./sim-etcd.ts";
import { SimProcess, SimStore } from "./sim-process.ts";
import { SimTime } from "./sim-time.ts";
import { SECOND_CARDS, SimNetwork } from "./sim-wire.ts";

const NO_DATAPATH = { setUnderlay: async () => {} };

const json = (value: unknown): Json => value as Json;

export class World {
  readonly time = new SimTime();
  readonly random: Random;
  readonly network: SimNetwork;
  readonly etcd: SimEtcd;
  readonly hosts: SimHost[] = [];
  readonly logged: string[] = [];
  #ids = 0;

  constructor(random: Random) {
    this.random = random;
    this.network = new SimNetwork(this.time, random);
    this.etcd = new SimEtcd(this.network);
  }

  newId(): Id {
    return (++this.#ids).toString(16).padStart(64, "0");
  }

  log(host: string, text: string): void {
    this.logged.push(`${(this.time.nowMs / 1000).toFixed(3)} ${host} ${text}`);
  }

  /** Advances time until the promise settles. Throws if that takes longer than anybody would wait. */
  async finish<T>(what: string, work: Promise<T>, patienceMs = 120_000): Promise<T> {
    let isSettled = false;
    const settled = (): void => {
      isSettled = true;
    };
    work.then(settled, settled);
    const untilMs = this.time.nowMs + patienceMs;
    while (!isSettled) {
      if (this.time.nowMs > untilMs) throw new Error(`${what} waits for ever`);
      await this.time.pass(10);
    }
    return await work;
  }
}

export class SimHost {
  readonly world: World;
  readonly name: string;
  readonly address: string;
  /** What it has instead of `address` behind a NAT (sim-clouds.ts). */
  privateAddress: string | null = null;
  /** How far the host's wall clock is ahead of the world's time. */
  aheadMs = 0;
  process!: SimProcess;
  store!: SimStore;
  cluster: Cluster | null = null;
  controller: SimController | null = null;
  /** Its current addresses: on the link with the other hosts, and on a second card, which has the default route. */
  addresses: readonly string[];
  #addressesChanged = (): void => {};
  isFull: () => boolean = () => false;
  /** Of the next process. */
  traits: readonly string[] = LINUX_TRAITS;
  /** Of the next process. Undefined: clones aren't detected. */
  machine: Machine | undefined;
  /** What it tells the front doors of other hosts. */
  doorReport = "";
  relayMbit: number | null = null;
  /** The addresses in the settings of the next process. Empty: it chooses one. */
  setAddresses: readonly string[] = [];
  /** The kernel's host name. */
  nodeName: string;
  #mtuBytes = 1500;
  #nodeId = "";
  #underlayOf: HostUnderlay | null = null;

  constructor(world: World, number: number) {
    this.world = world;
    this.name = `host${number}`;
    this.nodeName = this.name;
    this.address = `192.0.2.${number}`;
    this.addresses = [this.address, `${SECOND_CARDS}${number}`];
    world.hosts.push(this);
    this.#newProcess(null);
  }

  #newProcess(directory: MemoryStore | null): void {
    const { time, network, random } = this.world;
    const process = new SimProcess(() => {
      this.world.log(this.name, "died");
      for (const [address, one] of network.listening) if (one.process === process) network.listening.delete(address);
      network.reset(this.address);
    });
    this.process = process;
    this.store = new SimStore(process, time, random, directory);
    this.store.isFull = () => this.isFull();
  }

  /** Changes the host's address on the link, or removes it. */
  move(address: string | null): void {
    const { gone } = this.world.network;
    const [card] = this.addresses.slice(-1);
    for (const one of this.addresses) if (one !== card) gone.add(one);
    if (address !== null) gone.delete(address);
    this.addresses = [...(address === null ? [] : [address]), card!];
    this.world.log(this.name, `has ${this.addresses.join(" and ")}`);
    this.#addressesChanged();
  }

  /** Changes the MTU of the host's link. */
  setMtu(mtuBytes: number): void {
    this.#mtuBytes = mtuBytes;
    this.#addressesChanged();
  }

  /** Of the current process. */
  get underlay(): HostUnderlay {
    return this.#underlayOf!;
  }

  /** Lets the current process follow the host's addresses and MTU. */
  followUnderlay(adapted: (isMtuNew: boolean) => Promise<void>): void {
    const moving = { store: this.store, datapath: NO_DATAPATH, cluster: this.cluster!, log: this.#log() };
    this.underlay.follow(this.#watch(this.process), moving, adapted);
  }

  /** As in this host's row. */
  get knownAt(): readonly string[] {
    return this.cluster?.node(this.nodeId)?.addresses ?? [];
  }

  #underlay(process: SimProcess): HostUnderlay {
    const { time, network, random } = this.world;
    const isOnLink = (address: string): boolean => address.startsWith("192.0.2.");
    return new HostUnderlay(this.setAddresses, 4789, this.#mtuBytes, {
      managers: [],
      clock: { nowIso: () => "", monotonicMs: () => time.nowMs },
      timers: time.timersOf(process),
      random: () => random.below(1000) / 1000,
      interfaces: {
        present: async (all) => all.filter((one) => this.addresses.includes(one)),
        sourceTowards: async ([first = ""]) => this.addresses.find((one) => isOnLink(one) && isOnLink(first)) ?? this.addresses.at(-1)!,
        withOtherFamily: async (address) => [address],
        underlayMtu: async () => this.#mtuBytes,
        isAnswered: async (from, place) => {
          const to = place.replace(/:\d+$/, "");
          const isReached = !network.isCut(from, to) && !network.isCut(to, from) && network.listening.get(to)?.process.isAlive === true;
          await time.sleep(isReached ? 2 * network.latencyMs() : 2500);
          return isReached;
        },
      },
    });
  }

  /** Reports changes as the kernel and a timer would. */
  #watch(process: SimProcess): ChangingHost {
    const timers = this.world.time.timersOf(process);
    return {
      follow: (_, what, work, pauseMs = 500) => {
        const calls = job(what, work, {
          everyMs: 60_000,
          pauseMs,
          timers,
          failed: (error) => this.world.log(this.name, `cannot follow ${what}: ${error.message}`),
        });
        this.#addressesChanged = () => calls.cause();
        return calls;
      },
    };
  }

  /** Remembered, because a dead host can't be queried. */
  get nodeId(): string {
    this.#nodeId = this.cluster?.self?.id ?? this.#nodeId;
    return this.#nodeId;
  }

  get isRunning(): boolean {
    return this.process.isAlive && this.controller !== null;
  }

  /** Starts a process, by default with the directory that the previous process left. */
  async start(directory: MemoryStore = this.store): Promise<void> {
    const cluster = await this.openCluster(directory);
    const controller = await SimController.open(this, this.store, cluster);
    await cluster.start(controller);
    this.followUnderlay(async () => {});
    this.controller = controller;
    this.world.log(this.name, "started");
  }

  /** Starts a process with a cluster that waits for its controller. */
  async openCluster(directory: MemoryStore = this.store): Promise<Cluster> {
    this.crash();
    this.#newProcess(directory);
    const { time, network, random } = this.world;
    const { process, store } = this;
    const underlay = this.#underlay(process);
    this.#underlayOf = underlay;
    const log = this.#log();
    await underlay.recall(store, log);
    const nodeName = (): string => this.nodeName;
    const cluster = new Cluster({
      store,
      clock: { nowIso: () => new Date(time.nowMs + this.aheadMs).toISOString(), monotonicMs: () => time.nowMs },
      timers: time.timersOf(process),
      random: () => random.below(1000) / 1000,
      randomBytes: (count) => random.bytes(count),
      log,
      wire: network.wireOf(this.address, process, () => this.addresses),
      chooseUnderlay: (advertised, towards) => underlay.choose(NO_DATAPATH, advertised, towards),
      ...{ traits: this.traits, relayMbit: this.relayMbit },
      ...(this.machine && { machine: this.machine, isOwnAddress: (address: string) => this.addresses.includes(address) }),
      doorReport: () => this.doorReport,
      openSharedStore: async ({ prefix }) => this.world.etcd.open(prefix, process),
      ...{ vxlanPort: 4789, clusterPort: 7946, version: "0.1.0", underlayAddresses: underlay.addresses },
      get nodeName() {
        return nodeName();
      },
    });
    await cluster.open();
    this.cluster = cluster;
    return cluster;
  }

  #log(): Logger {
    return pino({ level: "debug" }, { write: (line: string) => this.world.log(this.name, line.trim()) });
  }

  crash(): void {
    this.#nodeId = this.nodeId;
    this.process.kill();
    this.cluster = null;
    this.controller = null;
  }
}

interface Stored {
  readonly networks: Map<Id, NetworkRecord>;
  readonly endpoints: Map<Id, EndpointRecord>;
  readonly sandboxes: Map<Id, SandboxRecord>;
}

/** A service with one VIP. Fields that the cluster ignores have the values of a plain service. */
const serviceRow = (service: Pick<ServiceRecord, "id" | "name">, vip: Partial<EndpointRecord>): ServiceRow =>
  readService(
    json({
      service: {
        ...{
          ...service,
          createdAt: "",
          cluster: true,
          labels: {},
          mode: "vip",
          affinity: false,
          prefersNear: false,
          aliases: [],
          health: null,
        },
        ...{ drainMs: 0, ports: [] },
      },
      vips: [
        {
          ...{ sandboxId: null, mac: null, aliases: [], interfaceName: null, driverState: {}, driverOptions: {} },
          ...{ requested: { ipv4: null, ipv6: null, linkLocal: [] }, links: [], gwPriority: 0, ...vip },
        },
      ],
    }),
  );

export class SimController implements ClusterHost {
  grantNetwork: ClusterHost["grantNetwork"] = () => Promise.reject(new Error("only the real controller grants claims"));
  retireNetwork: ClusterHost["retireNetwork"] = () => Promise.reject(new Error("only the real controller grants claims"));
  readonly #host: SimHost;
  readonly #store: Store;
  readonly #cluster: Cluster;
  /** Replaces the real controller's locks: no network is removed while an endpoint on it is being stored. */
  readonly #queue = new SerialQueue();
  #isDue = false;
  readonly #members = new Map<Id, NonNullable<OwnEndpoint["member"]>>();
  readonly state: Stored = { networks: new Map(), endpoints: new Map(), sandboxes: new Map() };

  static async open(host: SimHost, store: Store, cluster: Cluster): Promise<SimController> {
    const controller = new SimController(host, store, cluster);
    store.watch("", (changes) => controller.#take(changes));
    controller.#take((await store.list("")).map((entry) => ({ ...entry, deleted: false })));
    return controller;
  }

  nodeEvent(): void {}

  async end(): Promise<void> {}

  private constructor(host: SimHost, store: Store, cluster: Cluster) {
    this.#host = host;
    this.#store = store;
    this.#cluster = cluster;
  }

  #take(changes: readonly Change[]): void {
    const { networks, endpoints, sandboxes } = this.state;
    for (const { key, value, deleted } of changes) {
      const [prefix = "", id = ""] = key.split("/");
      const map = ({ network: networks, endpoint: endpoints, sandbox: sandboxes } as Record<string, Map<Id, unknown> | undefined>)[prefix];
      if (deleted) map?.delete(id);
      else map?.set(id, value);
    }
  }

  endpointsOn(networkId: Id): EndpointRecord[] {
    return [...this.state.endpoints.values()].filter((endpoint) => endpoint.networkId === networkId);
  }

  // ── user actions ──

  async createNetwork(network: NetworkRecord): Promise<void> {
    await this.#cluster.createNetwork(network);
    try {
      await this.#store.commit({ puts: [{ key: networkKey(network.id), value: json(network) }] });
    } catch (error) {
      await this.#cluster.removeNetwork(network).catch(() => {});
      throw error;
    }
  }

  async removeNetwork(id: Id): Promise<void> {
    const network = this.state.networks.get(id);
    if (network === undefined) throw notFound(`network ${id} not found`);
    await this.#queue.run(async () => {
      if (this.endpointsOn(id).length > 0) throw forbidden(`network ${network.name} has active endpoints`);
      await this.#cluster.removeNetwork(network);
      await this.#forgetNetwork(id);
    });
  }

  async createService(name: string, networkId: Id): Promise<Id> {
    const { pools } = this.#cluster;
    const lease = await pools.requestAddresses(networkId, { ipv4: null, ipv6: null, forService: true });
    const id = this.#host.world.newId();
    const vip = { id: this.#host.world.newId(), networkId, name, ipv4: lease.ipv4, ipv6: lease.ipv6, service: { id, entrance: false } };
    try {
      await this.#cluster.changeService({ before: null, after: serviceRow({ id, name }, vip) });
    } catch (error) {
      await pools.releaseAddresses(networkId, lease);
      throw error;
    }
    return id;
  }

  async removeService(id: Id): Promise<void> {
    const row = this.#cluster.services()?.find(({ service }) => service.id === id);
    if (row === undefined) throw notFound(`service ${id} not found`);
    await this.#cluster.changeService({ before: row, after: null });
  }

  /** Makes the endpoint a member of the service, or changes its state. Like the state of real members, none of this is stored. */
  serve(endpoint: Id, service: Id, state: "serving" | "unhealthy"): void {
    this.#members.set(endpoint, { service, weight: 1, state, reach: [4] });
    this.#cluster.membersChanged();
  }

  async connect(networkId: Id, ipv4: string | null): Promise<EndpointRecord> {
    const { pools } = this.#cluster;
    if (!this.state.networks.has(networkId)) throw notFound(`network ${networkId} not found`);
    const lease = await pools.requestAddresses(networkId, { ipv4, ipv6: null });
    const [id, sandboxId] = [this.#host.world.newId(), this.#host.world.newId()];
    const endpoint = {
      ...{ id, networkId, sandboxId, name: `s${id.slice(-5)}`, mac: "02:42:00:00:00:01", ipv4: lease.ipv4, ipv6: lease.ipv6 },
      ...{ requested: { ipv4, ipv6: null, linkLocal: [] }, aliases: [], links: [], interfaceName: "eth0", gwPriority: 0 },
      ...{ driverOptions: {}, driverState: {}, service: null },
    };
    const sandbox = { id: sandboxId, name: endpoint.name, hostname: endpoint.name, exposed: [], ports: [], sysctls: {} };
    try {
      await this.#queue.run(async () => {
        if (!this.state.networks.has(networkId)) throw notFound(`network ${networkId} was removed`);
        const puts = [
          { key: endpointKey(id), value: json(endpoint) },
          { key: sandboxKey(sandboxId), value: json(sandbox) },
        ];
        await this.#store.commit({ puts });
      });
    } catch (error) {
      await pools.releaseAddresses(networkId, lease);
      throw error;
    }
    return endpoint;
  }

  async disconnect(id: Id): Promise<void> {
    const endpoint = this.state.endpoints.get(id);
    if (endpoint === undefined) throw notFound(`endpoint ${id} not found`);
    await this.#store.commit({ deletes: [endpointKey(id), sandboxKey(endpoint.sandboxId!)] });
    await this.#cluster.pools.releaseAddresses(endpoint.networkId, endpoint);
  }

  // ── what the cluster calls ──

  paths(): ReadonlyMap<string, HostPath> {
    return new Map();
  }

  changed({ networks }: ReplicaChanges): void {
    if (this.#isDue || networks.size === 0) return;
    this.#isDue = true;
    void this.follow();
  }

  async follow(): Promise<void> {
    await this.#queue.run(async () => {
      this.#isDue = false;
      await this.#follow().catch((error: Error) => this.#host.world.log(this.#host.name, `can't follow: ${error.message}`));
    });
  }

  async #follow(): Promise<void> {
    const networks = this.#cluster.networks();
    if (networks === null) return;
    const wanted = new Set(networks.map(({ id }) => id));
    for (const { id, cluster } of [...this.state.networks.values()]) {
      if (!cluster || wanted.has(id) || !this.#cluster.isGone(id)) continue;
      for (const endpoint of this.endpointsOn(id)) await this.disconnect(endpoint.id);
      await this.#forgetNetwork(id);
    }
    for (const network of networks) {
      if (JSON.stringify(this.state.networks.get(network.id)) === JSON.stringify(network)) continue;
      await this.#store.commit({ puts: [{ key: networkKey(network.id), value: json(network) }] });
    }
  }

  async #forgetNetwork(id: Id): Promise<void> {
    await this.#store.commit({ deletes: [networkKey(id)] });
    this.#cluster.pools.closeNetwork(id);
  }

  link(): { attached: string[]; mtuBytes: number } {
    return { attached: [], mtuBytes: 1500 };
  }

  ownEndpoints(): readonly OwnEndpoint[] {
    return [...this.state.endpoints.values()].map((endpoint) => ({
      ...{ endpoint, sandbox: this.state.sandboxes.get(endpoint.sandboxId!)!, member: this.#members.get(endpoint.id) ?? null },
    }));
  }

  ownAddresses(): readonly NetworkAddress[] {
    return [...this.state.endpoints.values()].flatMap(({ networkId, ipv4 }) =>
      ipv4 === null ? [] : [{ networkId, address: bareAddress(ipv4) }],
    );
  }

  async uses(): Promise<readonly EndpointUse[]> {
    throw unavailable("simulated hosts have no engine");
  }

  async refusedPorts(): Promise<PortAnswer> {
    return { reasons: {}, addresses: [] };
  }

  async wake(): Promise<void> {}

  async usedSubnets(): Promise<readonly SubnetUse[]> {
    return [];
  }

  async inUse(): Promise<InUse> {
    return { subnets: [], ports: [], addresses: [] };
  }

  isUntried(): boolean {
    return false;
  }

  overlays(): readonly NetworkRecord[] {
    return [...this.state.networks.values()];
  }
}
